//! The table of server capabilities, with the MySQL and MariaDB versions that have each.

use crate::{Dialect, Flavor, ServerVersion};
use std::ops::Range;

const ALWAYS: Range<ServerVersion> = since(0, 0, 0);
const NEVER: Range<ServerVersion> = before(0, 0, 0);

const fn since(major: u16, minor: u16, patch: u16) -> Range<ServerVersion> {
    ServerVersion::new(major, minor, patch)..ServerVersion::new(u16::MAX, 0, 0)
}

const fn before(major: u16, minor: u16, patch: u16) -> Range<ServerVersion> {
    ServerVersion::new(0, 0, 0)..ServerVersion::new(major, minor, patch)
}

/// Defines one method of [`Dialect`] for each row.
macro_rules! capabilities {
    ($($(#[$doc:meta])+ $name:ident: mysql $mysql:expr, mariadb $mariadb:expr;)+) => {
        impl Dialect {$(
            $(#[$doc])+
            pub fn $name(&self) -> bool {
                match self.flavor {
                    Flavor::MySql => $mysql.contains(&self.version),
                    Flavor::MariaDb => $mariadb.contains(&self.version),
                }
            }
        )+}
    };
}

capabilities! {
    /// The CLONE plugin copies the server without an external tool.
    has_clone: mysql since(8, 0, 17), mariadb NEVER;
    /// `SET PERSIST` keeps a variable across restarts.
    has_set_persist: mysql since(8, 0, 0), mariadb NEVER;
    /// `super_read_only` rejects writes from privileged accounts too.
    has_super_read_only: mysql ALWAYS, mariadb NEVER;
    /// `offline_mode` disconnects and refuses ordinary clients.
    has_offline_mode: mysql ALWAYS, mariadb NEVER;
    /// An empty transaction with an explicit GTID is written to the binary log.
    has_empty_transactions: mysql ALWAYS, mariadb NEVER;
    /// A commit can wait for more than one semi-sync acknowledgement.
    has_semi_sync_wait_count: mysql ALWAYS, mariadb NEVER;
    /// Any `KILL` except `KILL SOFT` releases a commit that waits for its acknowledgement.
    needs_soft_kill: mysql NEVER, mariadb ALWAYS;
    /// Replication statements take `FOR CHANNEL 'name'`, instead of a name after `SLAVE` or `MASTER`.
    has_for_channel: mysql ALWAYS, mariadb NEVER;
    /// Positions are GTID sets (`gtid_executed`, `gtid_purged`), instead of MariaDB's sequence numbers.
    has_gtid_sets: mysql ALWAYS, mariadb NEVER;
    /// The data dictionary replaces `mysql.proc`, `mysql.event` and the `INNODB_SYS_` views.
    has_data_dictionary: mysql since(8, 0, 0), mariadb NEVER;
    /// `mysql.global_grants` holds privileges such as `BACKUP_ADMIN`.
    has_dynamic_privileges: mysql since(8, 0, 0), mariadb NEVER;
    /// Killing an administrator's session needs the `SYSTEM_USER` privilege.
    has_system_user: mysql since(8, 0, 16), mariadb NEVER;
    /// `SUPER` implies the narrower administrative privileges that replaced it.
    has_broad_super: mysql ALWAYS, mariadb before(11, 0, 0);
    /// Queries can use `OVER ()`.
    has_window_functions: mysql since(8, 0, 0), mariadb ALWAYS;
    /// Transactions carry their original commit time, which gives the replication lag in microseconds.
    has_commit_timestamps: mysql since(8, 0, 0), mariadb NEVER;
    /// `performance_schema.data_lock_waits` lists row lock waits.
    has_data_lock_waits: mysql since(8, 0, 0), mariadb NEVER;
    /// `CREATE TABLESPACE` creates an InnoDB file for several tables.
    has_general_tablespaces: mysql ALWAYS, mariadb NEVER;
    /// `mysqld --initialize` creates the system schemas.
    has_initialize: mysql ALWAYS, mariadb NEVER;
    /// `JSON_TABLE` can read the binary JSON type.
    has_json_table: mysql since(8, 0, 0), mariadb NEVER;
    /// An index can hold the elements of a JSON array.
    has_multi_valued_indexes: mysql since(8, 0, 17), mariadb NEVER;
    /// `extra_port` listens on the same addresses as the main port.
    has_extra_port: mysql NEVER, mariadb ALWAYS;
    /// Replicas use several applier threads and preserve commit order by default.
    applies_in_parallel_by_default: mysql since(8, 0, 27), mariadb NEVER;
    /// `binlog_transaction_dependency_tracking` exists. Later versions always use write sets.
    has_dependency_tracking_option: mysql ServerVersion::new(5, 7, 22)..ServerVersion::new(8, 4, 0), mariadb NEVER;
    /// The server creates a TLS certificate if it is given none.
    generates_certificate: mysql ALWAYS, mariadb since(11, 4, 0);
    /// `innodb_redo_log_capacity` replaces `innodb_log_file_size`.
    has_redo_log_capacity: mysql since(8, 0, 30), mariadb NEVER;
    /// `mysqld --validate-config` checks the options, and exits.
    has_validate_config: mysql since(8, 0, 16), mariadb NEVER;
    /// `mysql_native_password` is loaded without an option.
    has_native_password_by_default: mysql before(8, 4, 0), mariadb ALWAYS;
    /// `mysql_native_password` exists, at least as an option.
    has_native_password: mysql before(9, 0, 0), mariadb ALWAYS;
    /// `SUPER` lets an account write on a server with `read_only`.
    lets_super_write: mysql ALWAYS, mariadb before(10, 11, 0);
    /// `SHOW CREATE USER` can print password hashes as hexadecimal literals.
    prints_hashes_as_hex: mysql since(8, 0, 17), mariadb NEVER;
    /// `ALTER DATABASE` takes `READ ONLY`.
    has_read_only_schemas: mysql since(8, 0, 22), mariadb NEVER;
    /// Community builds use yaSSL, which lacks TLS 1.2.
    may_use_yassl: mysql before(5, 7, 28), mariadb NEVER;
    /// `XA COMMIT` of a prepared transaction succeeds in spite of `read_only`.
    commits_xa_while_read_only: mysql ALWAYS, mariadb NEVER;
    /// A consistent snapshot reports its own binary log position, so a replica can stop there.
    has_snapshot_position: mysql NEVER, mariadb ALWAYS;
    /// The server's own backup tool is `mariadb-backup`.
    has_mariadb_backup: mysql NEVER, mariadb ALWAYS;
    /// `information_schema.FILES` lists InnoDB's tablespaces.
    lists_tablespaces_in_files: mysql ALWAYS, mariadb NEVER;
    /// A role is an account without a host, and `PUBLIC` is such a role.
    has_hostless_roles: mysql NEVER, mariadb ALWAYS;
    /// `max_statement_time` and the idle transaction timeouts replace `max_execution_time`.
    has_max_statement_time: mysql NEVER, mariadb ALWAYS;
    /// The default collation of `utf8mb4` is `utf8mb4_0900_ai_ci`.
    has_0900_collations: mysql since(8, 0, 0), mariadb NEVER;
    /// `sql_mode` accepts modes that MySQL 8.0 has removed, and that a copy into a later version must omit.
    has_retired_sql_modes: mysql before(8, 0, 0), mariadb NEVER;
    /// `ROLLBACK TO SAVEPOINT` releases metadata locks even with `sql_log_bin` on. MariaDB keeps them (seen on 10.11).
    releases_locks_while_logging: mysql ALWAYS, mariadb NEVER;
    /// A replica records a GTID together with its change, even for a non-transactional table.
    records_gtid_with_change: mysql ALWAYS, mariadb NEVER;
    /// An applier does not advance InnoDB's AUTO_INCREMENT counter for an updated row.
    leaves_auto_increment_behind: mysql before(8, 0, 0), mariadb NEVER;
    /// The Aria engine is built in, and ARCHIVE and BLACKHOLE are not.
    has_aria: mysql NEVER, mariadb ALWAYS;
    /// `information_schema.SYSTEM_VARIABLES` says where each value comes from.
    has_variable_origins: mysql NEVER, mariadb ALWAYS;
    /// Every directory in the data directory is a schema unless `ignore_db_dirs` names it.
    has_ignore_db_dirs_variable: mysql NEVER, mariadb ALWAYS;
    /// `BINLOG MONITOR`, `SLAVE MONITOR` and `READ_ONLY ADMIN` are privileges of their own.
    has_monitor_privileges: mysql NEVER, mariadb ALWAYS;
    /// `gtid_purged = '+…'` adds to the executed set.
    can_add_to_gtid_purged: mysql since(8, 0, 0), mariadb NEVER;
    /// `CHANGE REPLICATION FILTER` sets the filters of the server's channels.
    has_change_replication_filter: mysql ALWAYS, mariadb NEVER;
    /// The redo log is one file.
    has_single_redo_file: mysql NEVER, mariadb ALWAYS;
    /// A receiver that asks for TLS connects without it if the source offers none, unless it verifies the source.
    falls_back_from_tls: mysql NEVER, mariadb ALWAYS;
    /// Servers of this series often have no certificate, so a replica must find out whether its source offers TLS.
    often_lacks_certificate: mysql before(8, 0, 0), mariadb NEVER;
}
