//! Locks that clients hold when a primary is needed.

use crate::Step::{Gives, Hold, Kill, Served, Sql, Status};
use crate::{On, cases};

/// The applier of a replica, or one of its workers.
pub(crate) const WAITS: &str = "SELECT IF(COUNT(*) > 0, 'waits', 'works') FROM performance_schema.processlist \
     WHERE USER = 'system user' AND STATE LIKE 'Waiting for % lock'";
const WAITS_FOR_A_ROW: &str = "SELECT IF(VARIABLE_VALUE > 0, 'waits', 'works') FROM performance_schema.global_status \
     WHERE VARIABLE_NAME = 'Innodb_row_lock_current_waits'";
/// A session has got its lock, and sleeps with it.
pub(crate) const HELD: &str = "SELECT IF(COUNT(*) > 0, 'held', 'free') FROM performance_schema.processlist \
     WHERE INFO IN ('SELECT SLEEP(110)', 'SELECT SLEEP(15)')";
pub(crate) const ENDED: &str =
    "The agent kills the session only if the promotion of a new primary waits for it. The events name it.";

cases! {
    a_read_lock_on_all_replicas: SharedCase {
        setting: "`FLUSH TABLES WITH READ LOCK` on a replica (`mysqldump` without `--single-transaction`, `mydumper`)",
        outcome: ENDED,
        options: &[],
        steps: &[
            Hold(On::Replicas, "FLUSH TABLES WITH READ LOCK; SELECT SLEEP(110)"),
            Gives(On::Replicas, WAITS, "waits"),
            Kill(On::Primary),
            Served,
        ],
    },
    locked_tables_on_all_replicas: SharedCase {
        setting: "`LOCK TABLES … READ` on a replica",
        outcome: ENDED,
        options: &[],
        steps: &[
            Gives(On::Replicas, "SELECT IF(COUNT(*) > 0, 'applied', 'empty') FROM app.history", "applied"),
            Hold(On::Replicas, "LOCK TABLES app.history READ; SELECT SLEEP(110)"),
            Gives(On::Replicas, WAITS, "waits"),
            Kill(On::Primary),
            Served,
        ],
    },
    a_backup_lock_on_all_replicas: SharedCase {
        setting: "`LOCK INSTANCE FOR BACKUP` on a replica (`xtrabackup`)",
        outcome: ENDED,
        options: &[],
        steps: &[
            Hold(On::Replicas, "LOCK INSTANCE FOR BACKUP; SELECT SLEEP(110)"),
            Gives(On::Replicas, HELD, "held"),
            Kill(On::Primary),
            Served,
        ],
    },
    a_backup_lock_before_a_new_table: SharedCase {
        setting: "`LOCK INSTANCE FOR BACKUP` on a replica, and a `CREATE` or `ALTER` on the primary meanwhile",
        outcome: ENDED,
        options: &[],
        steps: &[
            Hold(On::Replicas, "LOCK INSTANCE FOR BACKUP; SELECT SLEEP(110)"),
            Gives(On::Replicas, HELD, "held"),
            Sql(On::Primary, "CREATE TABLE app.created (id INT PRIMARY KEY, n INT); INSERT INTO app.created VALUES (1, 1)"),
            Gives(On::Replicas, WAITS, "waits"),
            Kill(On::Primary),
            Served,
            Gives(On::Primary, "SELECT CAST(COUNT(*) AS CHAR) FROM app.created", "1"),
        ],
    },
    a_long_report_before_an_alter: SharedCase {
        setting: "A long query, or a transaction that stays open, on a replica, and an `ALTER` of that table on the primary meanwhile",
        outcome: ENDED,
        options: &[],
        steps: &[
            Sql(On::Primary, "CREATE TABLE app.altered (id INT PRIMARY KEY, n INT); INSERT INTO app.altered VALUES (1, 1)"),
            Gives(On::Replicas, "SELECT CAST(COUNT(*) AS CHAR) FROM app.altered", "1"),
            Hold(On::Replicas, "BEGIN; SELECT * FROM app.altered; SELECT SLEEP(110)"),
            Gives(On::Replicas, HELD, "held"),
            Sql(On::Primary, "ALTER TABLE app.altered ADD m INT"),
            Gives(On::Replicas, WAITS, "waits"),
            Kill(On::Primary),
            Served,
        ],
    },
    locked_rows_on_all_replicas: SharedCase {
        setting: "`SELECT … FOR SHARE`, or a `SERIALIZABLE` one, in a transaction that stays open on a replica",
        outcome: ENDED,
        options: &[],
        steps: &[
            Sql(On::Primary, "CREATE TABLE app.locked (id INT PRIMARY KEY, n INT); INSERT INTO app.locked VALUES (1, 1)"),
            Gives(On::Replicas, "SELECT CAST(COUNT(*) AS CHAR) FROM app.locked", "1"),
            Hold(On::Replicas, "BEGIN; SELECT * FROM app.locked LOCK IN SHARE MODE; SELECT SLEEP(110)"),
            Gives(On::Replicas, HELD, "held"),
            Sql(On::Primary, "UPDATE app.locked SET n = 2"),
            Gives(On::Replicas, WAITS_FOR_A_ROW, "waits"),
            Kill(On::Primary),
            Served,
            Gives(On::Primary, "SELECT CAST(n AS CHAR) FROM app.locked", "2"),
        ],
    },
    a_read_lock_on_the_primary: SharedCase {
        setting: "`FLUSH TABLES WITH READ LOCK` on the primary",
        outcome: "Writes wait until it is released. `cluster status` names the session, and the agent does not kill it.",
        options: &[],
        steps: &[
            Hold(On::Primary, "FLUSH TABLES WITH READ LOCK; SELECT SLEEP(15)"),
            Status(On::Primary, "which holds FLUSH TABLES WITH READ LOCK"),
            Gives(On::Primary, HELD, "free"),
            Served,
        ],
    },
}

#[test]
fn shared_cases() -> anyhow::Result<()> {
    crate::run::run(CASES.iter().filter(|case| case.is_shared))
}
