//! Translates the tests' SQL from current MySQL syntax for older versions and MariaDB.

use crate::Flavor;

/// The three numbers of a version. Those of MariaDB begin with 10 or more.
type Version = (u16, u16, u16);

/// The MySQL version that introduced a term, the term, and its equivalent on older versions and MariaDB.
const RENAMED: [(Version, &str, &str); 18] = [
    ((8, 0, 22), "SHOW REPLICA", "SHOW SLAVE"),
    ((8, 0, 22), "START REPLICA", "START SLAVE"),
    ((8, 0, 22), "STOP REPLICA", "STOP SLAVE"),
    ((8, 0, 22), "RESET REPLICA", "RESET SLAVE"),
    ((8, 0, 22), "performance_schema.processlist", "information_schema.processlist"),
    ((8, 0, 23), "CHANGE REPLICATION SOURCE", "CHANGE MASTER"),
    ((8, 0, 23), " SOURCE_", " MASTER_"),
    ((8, 0, 23), "GET_SOURCE_", "GET_MASTER_"),
    ((8, 0, 26), "_semi_sync_source_", "_semi_sync_master_"),
    ((8, 0, 26), "_semi_sync_replica_", "_semi_sync_slave_"),
    ((8, 0, 26), "wait_for_replica_count", "wait_for_slave_count"),
    ((8, 2, 0), "RESET BINARY LOGS AND GTIDS", "RESET MASTER"),
    (ALWAYS, "MASTER_AUTO_POSITION = 1", "MASTER_USE_GTID = slave_pos"),
    (ALWAYS, ", GET_MASTER_PUBLIC_KEY = 1", ""),
    (ALWAYS, "super_read_only", "read_only"),
    (ALWAYS, "@@server_uuid", "@@server_id"),
    (ALWAYS, "performance_schema.global_status", "information_schema.global_status"),
    (ALWAYS, "LOCK INSTANCE FOR BACKUP", "BACKUP STAGE START; BACKUP STAGE BLOCK_DDL"),
];
const ALWAYS: Version = (0, 0, 0);

pub(crate) fn translate(server: Version, statements: &str) -> String {
    let lacked = RENAMED.iter().filter(|(since, ..)| server < *since || server.0 >= 10);
    lacked.fold(statements.to_owned(), |text, (_, today, before)| text.replace(today, before))
}

/// An expression that tells the servers of a cluster apart.
pub(crate) fn server_name(flavor: Flavor) -> &'static str {
    match flavor {
        Flavor::MySql => "@@server_uuid",
        Flavor::MariaDb => "@@server_id",
    }
}

/// A query that returns `(0, 0)` on a writable server. MariaDB lacks `super_read_only`.
pub(crate) fn read_only(flavor: Flavor) -> &'static str {
    match flavor {
        Flavor::MySql => "SELECT @@read_only, @@super_read_only",
        Flavor::MariaDb => "SELECT @@read_only, @@read_only",
    }
}

/// A query for the primary's GTID position, as input for [`wait_for`].
pub(crate) fn executed(flavor: Flavor) -> &'static str {
    match flavor {
        Flavor::MySql => "SELECT @@GLOBAL.gtid_executed",
        Flavor::MariaDb => "SELECT @@GLOBAL.gtid_binlog_pos",
    }
}

/// A query for a replica's applied GTID position.
pub(crate) fn applied(flavor: Flavor) -> &'static str {
    match flavor {
        Flavor::MySql => "SELECT @@GLOBAL.gtid_executed",
        Flavor::MariaDb => "SELECT @@GLOBAL.gtid_slave_pos",
    }
}

/// A query that waits for a replica to apply `executed`, and returns 0 on success.
pub(crate) fn wait_for(flavor: Flavor, executed: &str, seconds: u64) -> String {
    match flavor {
        Flavor::MySql => format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', {seconds})"),
        Flavor::MariaDb => format!("SELECT MASTER_GTID_WAIT('{executed}', {seconds})"),
    }
}
