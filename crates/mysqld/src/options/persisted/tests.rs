//! Tests the correction of unsafe values in `mysqld-auto.cnf`.

use super::*;
use std::os::unix::fs::PermissionsExt;

fn variable(value: &str) -> Value {
    json!({ "Value": value, "Metadata": { "Timestamp": 1_797_802_712_972_389_u64, "User": "root", "Host": "localhost" } })
}

/// Returns the resulting file content and the reported corrections.
fn corrected(name: &str, text: &str) -> (Value, Vec<String>) {
    let dir = tempfile::tempdir().expect("directory");
    let path = dir.path().join(name);
    std::fs::write(&path, text).expect("write");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).expect("mode");
    let corrected = correct(dir.path()).expect("corrected");
    assert_eq!(std::fs::metadata(&path).expect("there").permissions().mode() & 0o777, 0o640);
    assert_eq!(std::fs::read_dir(dir.path()).expect("directory").count(), 1, "nothing is left beside it");
    (serde_json::from_slice(&std::fs::read(&path).expect("read")).expect("json"), corrected)
}

#[test]
fn corrects_only_unsafe_values_in_every_format() {
    let today = json!({
        "Version": 2,
        "mysql_static_variables": { "skip_replica_start": variable("OFF"), "relay_log_recovery": variable("1") },
        "mysql_dynamic_variables": { "read_only": variable("OFF"), "super_read_only": variable("ON"), "sync_binlog": variable("0") },
    });
    let (now, found) = corrected(FILE, &today.to_string());
    assert_eq!(found, ["read_only=OFF", "relay_log_recovery=1", "skip_replica_start=OFF"]);
    assert_eq!(
        now,
        json!({
            "Version": 2,
            "mysql_static_variables": { "skip_replica_start": variable("ON"), "relay_log_recovery": variable("OFF") },
            "mysql_dynamic_variables": { "read_only": variable("ON"), "super_read_only": variable("ON"), "sync_binlog": variable("0") },
        })
    );

    let first = json!({ "Version": 1, "mysql_server": {
        "super_read_only": variable("0"),
        "mysql_server_static_options": { "group_replication_start_on_boot": variable("ON") },
    }});
    let (now, found) = corrected(FILE, &first.to_string());
    assert_eq!(found, ["group_replication_start_on_boot=ON", "super_read_only=0"]);
    assert_eq!(now.pointer("/mysql_server/super_read_only"), Some(&variable("ON")));

    let earliest = r#"{ "mysql_server": {"read_only": "OFF" , "mysql_server_static_options": {"skip_slave_start": "0"} } }"#;
    assert_eq!(corrected(FILE, earliest).1, ["skip_slave_start=0", "read_only=OFF"]);
}

#[test]
fn a_file_that_is_right_is_not_touched() {
    let text = r#"{"Version":2,  "mysql_dynamic_variables":{}}"#;
    let dir = tempfile::tempdir().expect("directory");
    assert!(correct(dir.path()).expect("none is there").is_empty());
    std::fs::write(dir.path().join(FILE), text).expect("write");
    assert!(correct(dir.path()).expect("right").is_empty());
    assert_eq!(std::fs::read_to_string(dir.path().join(FILE)).expect("read"), text);
}

#[test]
fn the_server_reads_its_backup_first_and_a_damaged_one_not_at_all() {
    let dir = tempfile::tempdir().expect("directory");
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("write");
    let open =
        json!({ "Version": 2, "mysql_dynamic_variables": { "read_only": variable("OFF") } }).to_string();
    write(FILE, "{ \"Version\": 2, torn");
    write(BACKUP, &open);
    assert_eq!(correct(dir.path()).expect("the backup counts"), ["read_only=OFF"]);
    write(BACKUP, "torn");
    let error = correct(dir.path()).expect_err("mysqld would not start either").to_string();
    assert!(error.contains("mysqld-auto.cnf") && error.contains("damaged"), "{error}");
    write(FILE, &open);
    assert_eq!(correct(dir.path()).expect("the file counts"), ["read_only=OFF"]);
}

#[test]
fn adds_read_only_for_a_copy() {
    let dir = tempfile::tempdir().expect("directory");
    let path = dir.path().join(FILE);
    let value = |pointer: &str| {
        let text = std::fs::read(&path).expect("there");
        let all: Value = serde_json::from_slice(&text).expect("json");
        all.pointer(pointer).and_then(Value::as_str).map(str::to_owned)
    };
    persist_read_only(dir.path()).expect("made");
    assert_eq!(value("/mysql_server/super_read_only/Value").as_deref(), Some("ON"));
    let today = json!({ "Version": 2, "mysql_dynamic_variables": { "read_only": variable("OFF") } });
    std::fs::write(&path, today.to_string()).expect("write");
    persist_read_only(dir.path()).expect("corrected and added");
    assert_eq!(value("/mysql_dynamic_variables/read_only/Value").as_deref(), Some("ON"));
    assert_eq!(value("/mysql_dynamic_variables/super_read_only/Value").as_deref(), Some("ON"));
    std::fs::write(&path, r#"{"Version": 3}"#).expect("write");
    assert!(persist_read_only(dir.path()).is_err(), "a form that nobody knows");
}

#[test]
fn a_variable_is_found_in_whichever_group() {
    let dir = tempfile::tempdir().expect("directory");
    assert_eq!(value(dir.path(), "gtid_mode"), None);
    let text = json!({ "Version": 1, "mysql_server": { "mysql_server_static_options": { "gtid_mode": variable("ON") } } });
    std::fs::write(dir.path().join(FILE), text.to_string()).expect("write");
    assert_eq!(value(dir.path(), "gtid_mode").as_deref(), Some("ON"));
    assert_eq!(value(dir.path(), "read_only"), None);
}
