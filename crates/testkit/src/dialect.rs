//! Translates the tests' SQL from current MySQL syntax for older versions and MariaDB.

/// The three numbers of a version. Those of MariaDB begin with 10 or more.
type Version = (u16, u16, u16);

/// The MySQL version that introduced a term, the term, and its equivalent on older versions and MariaDB.
const RENAMED: [(Version, &str, &str); 17] = [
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
