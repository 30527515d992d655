//! Administrative statements.

use crate::Step::{Gives, Kill, NoRebuild, Only, Served, Sql};
use crate::{On, cases};
use xenon_testkit::Flavor::MySql;

cases! {
    flush_logs: SharedCase {
        setting: "`FLUSH LOGS`, `FLUSH BINARY LOGS`, `mysqladmin flush-logs` on every node (log rotation)",
        outcome: "Nothing: a replica writes no transaction of its own for them.",
        options: &[],
        steps: &[
            Sql(On::Replicas, "FLUSH LOGS; FLUSH BINARY LOGS"),
            Kill(On::Primary),
            Served,
            NoRebuild,
        ],
    },
    flush_of_what_is_written_down: SharedCase {
        setting: "`FLUSH STATUS`, `TABLES`, `PRIVILEGES`, `ERROR LOGS` and the like, `mysqladmin refresh` on replicas",
        outcome: "MySQL writes transactions for them that change no rows. No node becomes INVALID or is rebuilt.",
        options: &[],
        steps: &[
            Sql(On::Replicas, "FLUSH STATUS; FLUSH TABLES; FLUSH PRIVILEGES; FLUSH ERROR LOGS; FLUSH SLOW LOGS"),
            Kill(On::Primary),
            Served,
            NoRebuild,
        ],
    },
    a_primary_that_is_persisted_as_open: Case {
        setting: "`SET PERSIST read_only = 0`, by a person or by MySQL Shell",
        outcome: "The server still starts read-only, and its agent opens the primary.",
        options: &[],
        steps: &[
            Only(MySql),
            Sql(On::Primary, "SET PERSIST read_only = 0; SET PERSIST super_read_only = 0"),
            Kill(On::Primary),
            Served,
            Gives(On::Former, "SELECT CAST(@@global.super_read_only AS CHAR)", "1"),
        ],
    },
    a_replication_account_of_an_older_server: SharedCase {
        setting: "A replication account with `mysql_native_password`, which MySQL 8.4 and 9 lack",
        outcome: "The agent gives it `caching_sha2_password` there.",
        options: &[],
        steps: &[
            Only(MySql),
            Sql(
                On::Primary,
                "UPDATE mysql.user SET plugin = 'mysql_native_password', authentication_string = '' WHERE user = 'repl'; \
                 FLUSH PRIVILEGES",
            ),
            Kill(On::Primary),
            Served,
        ],
    },
    a_replication_account_that_is_gone: SharedCase {
        setting: "`DROP USER`, `ACCOUNT LOCK` or another password for the replication account",
        outcome: "The primary's agent repairs it within seconds.",
        options: &[],
        steps: &[Sql(On::Primary, "DROP USER repl@'%'"), Kill(On::Primary), Served],
    },
}

#[test]
fn shared_cases() -> anyhow::Result<()> {
    crate::run::run(CASES.iter().filter(|case| case.is_shared))
}
