//! Parsing and validation of the service address.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::path::Path;
use xenon_config::{Config, explain, parse};

fn text(address: &str, raft: &str) -> String {
    format!(
        r#"{{
"server": {{"endpoint": "10.0.0.1:8801"}},
"address": {{{address}}},
"raft": {{{raft}}},
"mysql": {{"admin": "root"}},
"replication": {{"user": "r", "passwd": "p"}}
}}"#
    )
}

fn read(address: &str) -> Config {
    parse(&text(address, ""), Path::new("f")).unwrap_or_else(|findings| panic!("{findings}")).config
}

fn reported(address: &str, raft: &str) -> String {
    let findings = match parse(&text(address, raft), Path::new("f")) {
        Ok(loaded) => loaded.warnings,
        Err(findings) => findings,
    };
    findings.to_string()
}

#[test]
fn accepts_any_number_of_addresses() {
    let list = |address: &str| -> Vec<String> {
        read(address).address.service_address.iter().map(ToString::to_string).collect()
    };
    assert_eq!(
        list(r#""service-address": ["10.0.0.100/24", "fd00::100/64"]"#),
        ["10.0.0.100/24", "fd00::100/64"]
    );
    assert_eq!(list(r#""service-address": "10.0.0.100""#), ["10.0.0.100/32"]);
    for none in ["", r#""service-address": []"#, r#""service-address": """#, r#""service-address": null"#] {
        assert_eq!(list(none), [""; 0], "{none}");
    }
    let loaded = parse(&text(r#""service-address": ["10.0.0.100/24"]"#, ""), Path::new("f")).unwrap();
    let shown =
        explain(&loaded).into_iter().find(|setting| setting.key == "address.service-address").unwrap();
    assert_eq!(shown.value.to_string(), r#"["10.0.0.100/24"]"#);
}

#[test]
fn rejects_invalid_address_with_position() {
    let table = [
        (r#""service-address": ["10.0.0"]"#, "\"10.0.0\" is not an IP address"),
        (r#""service-address": ["10.0.0.100/33"]"#, "is not an IP address"),
        (r#""service-address": [7]"#, "expected text"),
        (r#""service-address": {}"#, "expected a list of addresses"),
        (r#""service-address": ["127.0.0.1/8"]"#, "cannot be used as a service address"),
        (r#""service-address": ["224.0.0.1/24"]"#, "cannot be used as a service address"),
        (r#""service-address": ["10.0.0.1/24"]"#, "this node's own address"),
        (r#""service-address": ["10.0.0.9/0"]"#, "prefix length of 0"),
        (r#""service-address": ["10.0.0.9/24", "10.0.0.9/32"]"#, "given twice"),
        (
            r#""service-address": ["10.0.0.9/24"], "service-interface": "eth0; reboot""#,
            "not a valid interface name",
        ),
    ];
    for (address, wanted) in table {
        let reported = reported(address, "");
        assert!(reported.contains(wanted) && reported.contains("f:3:"), "{address}: {reported}");
    }
    let many: Vec<String> = (1..=9).map(|last| format!("\"10.1.0.{last}/24\"")).collect();
    assert!(
        reported(&format!("\"service-address\": [{}]", many.join(",")), "")
            .contains("9 addresses are too many")
    );
}

#[test]
fn warns_of_suspicious_settings() {
    let both = reported(
        r#""service-address": ["10.0.0.9/24"]"#,
        r#""leader-start-command": "ip addr add 10.0.0.9/24 dev eth0", "leader-stop-command": "true""#,
    );
    assert!(both.contains("warning") && both.contains("10.0.0.9 is moved by the agent and by"), "{both}");
    let other = reported(
        r#""service-address": ["10.0.0.9/24"]"#,
        r#""leader-start-command": "curl http://10.0.0.99/", "leader-stop-command": "true""#,
    );
    assert_eq!(other, "", "another address that begins like it");
    assert!(reported(r#""service-interface": "eth0""#, "").contains("does nothing without service-address"));
    assert!(
        reported(r#""service-address": ["10.0.0.9/24"]"#, r#""witness": true"#)
            .contains("a witness never holds it")
    );
}
