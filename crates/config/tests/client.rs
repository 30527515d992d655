//! Validation of the client ports.

use std::path::Path;
use xenon_config::parse;

/// Returns errors and warnings without their positions.
fn reported(client: &str) -> String {
    let text = format!(
        "{{server: {{endpoint: 'h:8801'}}, mysql: {{port: 3306}}, replication: {{user: 'u', passwd: 'p'}}, client: {{{client}}}}}"
    );
    let findings = match parse(&text, Path::new("f")) {
        Ok(loaded) => loaded.warnings,
        Err(findings) => findings,
    };
    findings.iter().map(|finding| format!("{finding}\n")).collect()
}

#[test]
fn validates_client_settings() {
    for good in [
        "listen: ':6446', 'read-listen': ':6447'",
        "'read-listen': '10.0.0.1:6447'",
        // mysqld listens at 127.0.0.1 there.
        "listen: '10.0.0.1:3306'",
        "listen: ':6446', 'tls-cert': 'c', 'tls-key': 'k'",
    ] {
        assert_eq!(reported(good), "", "{good}");
    }
    for (bad, what) in [
        ("wait: 5", "client: has no effect without client.listen"),
        ("listen: ':3306'", "client.listen: its port 3306 is that of mysql.port"),
        ("'read-listen': ':8801'", "client.read-listen: its port 8801 is that of server.endpoint"),
        ("listen: ':1', 'read-listen': ':1'", "its port 1 is that of the other port for clients"),
        ("listen: ':1', 'tls-cert': 'c'", "client.tls-cert: has no effect without tls-key"),
        ("listen: ':1', 'tls-key': 'k'", "client.tls-key: has no effect without tls-cert"),
        ("listen: ':1', 'max-connections': 0", "client.max-connections: 0 would refuse all clients"),
        ("listen: 'x'", "client.listen"),
    ] {
        assert!(reported(bad).contains(what), "{bad}\n{}", reported(bad));
    }
}
