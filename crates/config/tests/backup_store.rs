//! The settings of the backup store and its schedule.

use std::path::Path;
use xenon_config::parse;

#[test]
fn reads_the_schedule() {
    let text = "{backup: {to: '/b', every: '90m', at: '3:30', 'key-file': 'key'}}";
    let backup = parse(text, Path::new("/etc/xenon.json")).unwrap().config.backup;
    assert_eq!((backup.every.ms, backup.at.unwrap().ms), (5_400_000, 12_600_000));
    assert_eq!(backup.key_file.unwrap(), Path::new("/etc/key"));
}

#[test]
fn rejects_invalid_values_without_showing_secrets() {
    for (key, value) in [
        ("to", "'backups'"),
        ("to", "'s3://user:hush@bucket'"),
        ("keep", "14"),
        ("keep", "'0d'"),
        ("at", "'24:00'"),
        ("archive-interval", "5"),
        ("s3-endpoint", "'https://user:hush@host'"),
        ("s3-secret-key", "'hush'"),
        ("s3-secret-key-file", "'secret'"),
    ] {
        let findings =
            parse(&format!("{{backup: {{'{key}': {value}}}}}"), Path::new("f")).unwrap_err().to_string();
        assert!(findings.contains(&format!("backup.{key}")) && !findings.contains("hush"), "{findings}");
    }
}
