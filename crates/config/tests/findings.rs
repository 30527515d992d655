//! Every problem with its exact line: place, key, what is wrong, what to do.

use std::path::Path;
use xenon_config::parse;

/// Returns a valid file with one extra key in a section.
fn with(section: &str, member: &str) -> String {
    let plain = [
        ("server", r#""endpoint": "10.0.0.1:8801""#),
        ("raft", ""),
        ("mysql", r#""admin": "root""#),
        ("replication", r#""user": "r", "passwd": "p""#),
        ("backup", ""),
        ("rpc", ""),
        ("log", ""),
    ];
    let sections = plain.map(|(name, members)| {
        let parts: Vec<&str> = [members, if name == section { member } else { "" }]
            .into_iter()
            .filter(|p| !p.is_empty())
            .collect();
        format!("\"{name}\": {{\n{}\n}}", parts.join(",\n"))
    });
    format!("{{\n{}\n}}", sections.join(",\n"))
}

/// Returns errors and warnings, one per line, without the file name.
fn reported(text: &str) -> String {
    let findings = match parse(text, Path::new("f")) {
        Ok(loaded) => loaded.warnings,
        Err(findings) => findings,
    };
    findings
        .to_string()
        .lines()
        .map(|line| line.strip_prefix("f:").unwrap_or(line).trim_start().to_owned() + "\n")
        .collect()
}

fn check(table: &[(&str, &str, &str)]) {
    for (section, member, wanted) in table {
        let text = with(section, member);
        assert_eq!(reported(&text).trim_end(), *wanted, "{section} {{ {member} }}\n{text}");
    }
}

#[test]
fn valid_file_has_no_findings() {
    assert_eq!(reported(&with("", "")), "");
}

#[test]
fn unknown_keys_and_sections() {
    check(&[
        (
            "raft",
            r#"    "electon-timeout": 1000"#,
            r#"6:5: warning: raft.electon-timeout: unknown key, ignored; did you mean "election-timeout"?"#,
        ),
        (
            "raft",
            r#""hearbeat_timeout": 1000"#,
            r#"6:1: warning: raft.hearbeat_timeout: unknown key, ignored; did you mean "heartbeat-timeout"?"#,
        ),
        (
            "raft",
            r#""ping-timeout": 1000"#,
            r#"6:1: warning: raft.ping-timeout: unknown key, ignored; it belongs in the section "mysql""#,
        ),
        (
            "raft",
            r#""passwd": "x""#,
            r#"6:1: warning: raft.passwd: unknown key, ignored; it belongs in the section "mysql" or "replication""#,
        ),
        (
            "rpc",
            r#""defaults-fiel": "x""#,
            r#"18:1: warning: rpc.defaults-fiel: unknown key, ignored; did you mean "defaults-file" of the section "mysql"?"#,
        ),
        (
            "rpc",
            r#""colour": "x""#,
            r#"18:1: warning: rpc.colour: unknown key, ignored; the keys of "rpc" are request-timeout"#,
        ),
        (
            "raft",
            r#""election timeout": 1000"#,
            r#"6:1: warning: raft."election timeout": unknown key, ignored; did you mean "election-timeout"?"#,
        ),
        (
            "raft",
            "\"election\u{2013}timeout\": 1000",
            "6:1: warning: raft.election\u{2013}timeout: unknown key, ignored; did you mean \"election-timeout\"?",
        ),
        ("mysql", r#""Port": 3307"#, r#"10:1: warning: mysql.Port: capital letters; write "port""#),
    ]);
    let table = [
        (r#"{"sever": {}}"#, r#"1:2: warning: sever: unknown section, ignored; did you mean "server"?"#),
        (
            r#"{"endpoint": "h:1"}"#,
            r#"1:2: warning: endpoint: unknown key, ignored; it belongs in the section "server""#,
        ),
        (
            r#"{"binlog": {}}"#,
            r#"1:2: warning: binlog: unknown section, ignored; the sections are server, raft, address, mysql, bootstrap, replication, flow-control, client, backup, rpc, log, webhook, failover, mha"#,
        ),
    ];
    for (text, wanted) in table {
        assert!(reported(text).lines().any(|line| line == wanted), "{text}\n{}", reported(text));
    }
}

/// No file of the Go tool has these keys, and ignoring a misspelled one could disable a safety setting.
#[test]
fn typos_of_new_keys_are_errors() {
    check(&[
        ("server", r#""secert": "x""#, r#"4:1: server.secert: unknown key; did you mean "secret"?"#),
        ("raft", r#""witnes": true"#, r#"6:1: raft.witnes: unknown key; did you mean "witness"?"#),
        ("raft", r#""secret": "x""#, r#"6:1: raft.secret: unknown key; it belongs in the section "server""#),
    ]);
    for (text, wanted) in [
        (r#"{"sever": {"secret": "x"}}"#, r#"1:2: sever: unknown section; did you mean "server"?"#),
        (
            r#"{"adress": {"service-address": []}}"#,
            r#"1:2: adress: unknown section; did you mean "address"?"#,
        ),
        (r#"{"secret": "x"}"#, r#"1:2: secret: unknown key; it belongs in the section "server""#),
    ] {
        assert!(reported(text).lines().any(|line| line == wanted), "{text}\n{}", reported(text));
    }
}

#[test]
fn ignores_comment_keys() {
    let notes = r#""MySQL启动的配置文件": "", "备注": 1, "comment": "x", "Port-Comment": 2, "note1": 3, "see the wiki page": 4"#;
    for section in ["server", "raft", "mysql", "replication", "backup", "rpc", "log"] {
        assert_eq!(reported(&with(section, notes)), "", "{section}");
    }
    let text = with("", "").replacen('{', r#"{"说明": {"谁": "我"}, "Remark": 1, "who wrote this": "x","#, 1);
    assert_eq!(reported(&text), "");
}

#[test]
fn keys_given_twice() {
    check(&[
        (
            "log",
            "\"level\": \"INFO\",\n\"level\": \"DEBUG\"",
            "22:1: warning: log.level: given twice, first on line 21; this one counts; keep one of them",
        ),
        (
            "raft",
            "\"priority\": 1,\n\"Priority\": 2",
            "7:1: warning: raft.Priority: capital letters; write \"priority\"\n7:1: warning: raft.priority: given twice, first on line 6; this one counts; keep one of them",
        ),
    ]);
    let text = "{\"log\": {\"level\": \"DEBUG\", \"format\": \"json\"},\n \"log\": {\"format\": \"text\"}}";
    let wanted = "2:2: warning: log: given twice, first on line 1; this one counts; keep one of them\n";
    assert!(reported(text).contains(wanted), "{}", reported(text));
    let log = parse(text, Path::new("f")).expect("it loads").config.log;
    assert_eq!(log, xenon_config::Log::default(), "nothing of the first is left");
}

#[test]
fn values_of_the_wrong_type() {
    check(&[
        (
            "raft",
            r#""election-timeout": "3000""#,
            r#"6:21: raft.election-timeout: expected a whole number, found the text "3000"; write 3000 without quotes"#,
        ),
        (
            "raft",
            r#""election-timeout": "soon""#,
            r#"6:21: raft.election-timeout: is not a duration; write a number of milliseconds, or a text such as "5s""#,
        ),
        (
            "raft",
            r#""election-timeout": -1"#,
            "6:21: raft.election-timeout: expected a whole number, not below 0, found -1; correct it",
        ),
        (
            "raft",
            r#""election-timeout": 1.5e3, "heartbeat-timeout": 0.5"#,
            "6:49: raft.heartbeat-timeout: expected a whole number, not below 0, found 0.5; correct it",
        ),
        (
            "raft",
            r#""super-idle": "true""#,
            r#"6:15: raft.super-idle: expected true or false, found the text "true"; write true without quotes"#,
        ),
        (
            "raft",
            r#""super-idle": 1"#,
            "6:15: raft.super-idle: expected true or false, found a number; write true or false without quotes",
        ),
        (
            "raft",
            r#""leader-start-command": ["a"]"#,
            "6:25: raft.leader-start-command: expected text, found a list; write text in double quotes",
        ),
        (
            "raft",
            r#""priority": 99999999999"#,
            "6:13: raft.priority: 99999999999 is too large; give at most 4294967295",
        ),
        ("raft", r#""priority": 101"#, "6:13: raft.priority: 101 is too high; give 0 (last resort) to 100"),
        (
            "mysql",
            r#""passwd": 213456"#,
            "10:11: mysql.passwd: expected text, found a number; put it in double quotes",
        ),
        ("mysql", r#""port": 0"#, "10:9: mysql.port: 0 is not a valid port; give a port from 1 to 65535"),
        (
            "mysql",
            r#""port": 70000"#,
            "10:9: mysql.port: 70000 is not a valid port; give a port from 1 to 65535",
        ),
        (
            "mysql",
            r#""mysqld-args": "--x""#,
            r#"10:16: mysql.mysqld-args: expected a list of texts, found text; write it like ["--first", "--second"]"#,
        ),
        ("mysql", r#""basedir": "a\u0000b""#, "10:12: mysql.basedir: holds a NUL character; remove it"),
        (
            "log",
            r#""level": "verbose""#,
            r#"21:10: warning: log.level: "verbose" is not known here, so it is ignored; choose one of DEBUG, INFO, WARNING, ERROR, PANIC, FATAL, WARN"#,
        ),
        (
            "log",
            r#""format": "xml""#,
            r#"21:11: log.format: "xml" is not known here; choose one of text, json"#,
        ),
    ]);
    assert!(
        reported(r#"{"raft": []}"#)
            .contains(r#"1:10: raft: expected an object with keys, found a list; write "raft": { … }"#)
    );
    assert_eq!(
        reported("[]").lines().next(),
        Some("1:1: expected an object with sections, found a list; begin with { and end with }")
    );
}

#[test]
fn timeouts_that_cannot_work() {
    check(&[
        (
            "raft",
            r#""heartbeat-timeout": 1000, "election-timeout": 1500"#,
            "6:22: warning: raft.heartbeat-timeout: a heartbeat every 1000 ms is too rare for an election timeout of 1500 ms, since one lost heartbeat would use up the leader's lease of 1200 ms; there is one every 500 ms instead; give that, or raise raft.election-timeout to 3000",
        ),
        (
            "raft",
            r#""heartbeat-timeout": 500, "election-timeout": 1000"#,
            "6:22: warning: raft.heartbeat-timeout: a heartbeat every 500 ms is too rare for an election timeout of 1000 ms, since one lost heartbeat would use up the leader's lease of 800 ms; there is one every 333 ms instead; give that, or raise raft.election-timeout to 1500",
        ),
        ("raft", r#""heartbeat-timeout": 499, "election-timeout": 1000"#, ""),
        (
            "raft",
            r#""heartbeat-timeout": 0"#,
            "6:22: raft.heartbeat-timeout: is 0, so heartbeats would never pause; give milliseconds, like 200",
        ),
        (
            "raft",
            r#""election-timeout": 0"#,
            "6:21: raft.election-timeout: 0 ms is so short that any pause of the host would depose the leader; give at least 100",
        ),
        (
            "raft",
            r#""election-timeout": 7200000"#,
            "6:21: raft.election-timeout: 7200000 ms is more than an hour without a primary; the unit is milliseconds: give seconds times 1000",
        ),
        (
            "raft",
            r#""heartbeat-timeout": 18446744073709551615"#,
            "6:22: raft.heartbeat-timeout: 18446744073709551615 ms is more than an hour without a primary; the unit is milliseconds: give seconds times 1000",
        ),
        ("raft", r#""heartbeat-timeout": 1000"#, ""),
        ("raft", r#""election-timeout": 100"#, ""),
        (
            "raft",
            r#""purge-binlog-wait": 300000"#,
            "6:22: raft.purge-binlog-wait: 300000 ms is less than two rounds of purging (raft.purge-binlog-interval); give at \
             least 600000, or make the interval shorter",
        ),
        ("raft", r#""purge-binlog-wait": 604800000"#, ""),
        ("raft", r#""hook-timeout": 0"#, "6:17: raft.hook-timeout: is 0; give milliseconds, like 1000"),
        ("raft", r#""purge-binlog-interval": 604800000"#, ""),
        (
            "raft",
            r#""purge-binlog-interval": 604800000000"#,
            "6:26: raft.purge-binlog-interval: 604800000000 ms is more than a month; the unit is milliseconds",
        ),
        ("mysql", r#""ping-timeout": 0"#, "10:17: mysql.ping-timeout: is 0; give milliseconds, like 1000"),
        (
            "mysql",
            r#""admit-defeat-ping-count": 0"#,
            "10:28: warning: mysql.admit-defeat-ping-count: is 0, but at least one probe must fail; using 1; give at least 1",
        ),
    ]);
}

#[test]
fn reports_invalid_value_once() {
    check(&[
        (
            "raft",
            r#""heartbeat-timeout": 1000, "election-timeout": true"#,
            "6:48: raft.election-timeout: expected a whole number, found true or false; write digits without quotes",
        ),
        (
            "server",
            r#""secret": 1"#,
            "4:11: server.secret: expected text, found a number; put it in double quotes",
        ),
        (
            "server",
            r#""tls-ca": 1, "tls-cert": "c", "tls-key": "k""#,
            "4:11: server.tls-ca: expected text, found a number; put it in double quotes",
        ),
    ]);
}

/// Names are only for display, so an invalid one must not prevent a start.
#[test]
fn bad_names_are_not_used() {
    let hint = "write a short word of letters, digits, -, _ and ., like db1";
    let text = with("server", r#""name": "my db", "cluster-name": "10.0.0.1""#);
    let wanted = format!(
        "4:9: warning: server.name: \"my db\" contains invalid characters, so it is not used; {hint}\n\
         4:34: warning: server.cluster-name: \"10.0.0.1\" is an address, so it is not used; {hint}\n"
    );
    assert_eq!(reported(&text), wanted);
    let server = parse(&text, Path::new("f")).expect("it starts").config.server;
    assert_eq!((server.name, server.cluster_name), (None, None));
}

#[test]
fn ports_that_collide() {
    check(&[
        (
            "server",
            r#""enable-apis": true, "peer-address": ":8801""#,
            "4:38: server.peer-address: port 8801 is the port of server.endpoint too; give the HTTP API a port of its own",
        ),
        (
            "server",
            r#""enable-apis": true, "peer-address": "10.0.0.1:8801""#,
            "4:38: server.peer-address: port 8801 is the port of server.endpoint too; give the HTTP API a port of its own",
        ),
        (
            "server",
            r#""peer-address": "0.0.0.0:8801""#,
            "4:17: warning: server.peer-address: port 8801 is the port of server.endpoint too; give the HTTP API a port of its own",
        ),
        ("server", r#""enable-apis": true, "peer-address": "127.0.0.1:8801""#, ""),
        (
            "mysql",
            r#""port": 8801"#,
            "3:13: warning: server.endpoint: port 8801 is the port of mysqld (mysql.port) too; give the agent a port of its own",
        ),
    ]);
}

#[test]
fn secrets_certificates_and_accounts() {
    check(&[
        (
            "server",
            r#""secret": """#,
            "4:11: server.secret: is empty; give a random text of 32 characters, or remove the key",
        ),
        (
            "server",
            r#""secret": "hunter2""#,
            "4:11: warning: server.secret: is short or repetitive, so an eavesdropper could guess it offline; give a random text of 32 characters, like the output of: openssl rand -hex 16",
        ),
        (
            "server",
            r#""secret": "00000000000000000000000000000000""#,
            "4:11: warning: server.secret: is short or repetitive, so an eavesdropper could guess it offline; give a random text of 32 characters, like the output of: openssl rand -hex 16",
        ),
        (
            "server",
            r#""secret": "f3a9c1d47be8025613fa9d0e84c7b265", "secret-file": "s""#,
            "4:62: server.secret-file: given together with server.secret; keep one of them",
        ),
        (
            "server",
            r#""tls-cert": "c""#,
            "4:13: server.tls-cert: given without server.tls-ca and server.tls-key; give all three, or none to let server.secret make the certificates",
        ),
        ("replication", r#""host": """#, ""),
        ("replication", r#""host": "fd00::1""#, ""),
        (
            "replication",
            r#""host": "10.0.0.1:3306""#,
            r#"13:9: replication.host: "10.0.0.1:3306" is neither an address nor a host name; use an address, or a name of letters, digits, - and ."#,
        ),
        (
            "replication",
            r#""host": "::""#,
            r#"13:9: replication.host: "::" is a wildcard address; write the host's own address"#,
        ),
        ("mysql", r#""host": "", "basedir": "", "defaults-file": """#, ""),
        (
            "mysql",
            r#""version": "mariadb""#,
            r#"10:12: warning: mysql.version: "mariadb" is unknown; the agent detects the server's version; known are mysql56, mysql57, mysql80, mysql84, mysql9"#,
        ),
        (
            "raft",
            r#""leader-start-command": "up""#,
            "6:25: warning: raft.leader-start-command: nothing undoes it, because raft.leader-stop-command is not given; give the command that takes the address away, so that two nodes never hold it",
        ),
        (
            "raft",
            r#""leader-start-command": " nop ", "leader-stop-command": "down""#,
            "6:57: warning: raft.leader-stop-command: it undoes nothing, because raft.leader-start-command is not given; give both commands, or none",
        ),
        ("raft", r#""leader-start-command": "", "leader-stop-command": "nop""#, ""),
        (
            "backup",
            r#""backupdir": "data""#,
            r#"15:14: warning: backup.backupdir: "data" is relative, and it names the server's data directory; give the data directory's full path"#,
        ),
        (
            "backup",
            r#""max-allowed-local-trx-count": 5"#,
            "15:32: warning: backup.max-allowed-local-trx-count: not used: a node is rebuilt by itself however many \
             errant transactions it has, which are kept aside; to have an operator decide: xenoncli cluster set \
             --rejoin ask",
        ),
    ]);
    let table = [
        (
            r#"{"replication": {"user": " ", "passwd": ""}}"#,
            "1:26: replication.user: is empty; give the name of an account",
        ),
        (
            r#"{"replication": {"user": " ", "passwd": ""}}"#,
            "1:41: replication.passwd: is empty, although the account can read all data; give a random password",
        ),
        (
            r#"{"replication": {"user": "r"}}"#,
            "warning: replication.passwd: not given, so the public default password is used; give a random password",
        ),
        (
            r#"{"mysql": {"admin": "abcdefghijklmnopqrstuvwxyz0123456"}}"#,
            "1:21: mysql.admin: is longer than the 32 characters that a server allows; shorten it",
        ),
        (r#"{"mysql": {"admin": "a\nb"}}"#, "1:21: mysql.admin: holds a control character; remove it"),
    ];
    for (text, wanted) in table {
        assert!(reported(text).lines().any(|line| line == wanted), "{text}\n{}", reported(text));
    }
}

#[test]
fn reports_all_findings_in_line_order() {
    let text = r#"{
  "server": {"endpoint": "0.0.0.0:8801"},
  "raft": {
    "electon-timeout": 1000,
    "heartbeat-timeout": "1",
  },
  "mysql": {"port": 99999, "master-sysvars": "a=1;b=(select 1);c"},
  "replication": {"user": "", "passwd": "p"},
  "log": {"level": "LOUD"}
}"#;
    assert_eq!(
        reported(text),
        r#"2:26: server.endpoint: "0.0.0.0:8801" is a wildcard address, but other nodes connect to this endpoint; write this host's own address, like "192.168.0.11:8801"
4:5: warning: raft.electon-timeout: unknown key, ignored; did you mean "election-timeout"?
5:26: raft.heartbeat-timeout: expected a whole number, found the text "1"; write 1 without quotes
7:21: mysql.port: 99999 is not a valid port; give a port from 1 to 65535
7:46: warning: mysql.master-sysvars: "(select 1)" as the value of b is not one plain value, and is left out; give a number, a word, or a text in single quotes
7:46: warning: mysql.master-sysvars: "c" has no value, and is left out; write name=value, with ; between them
8:27: replication.user: is empty; give the name of an account
9:20: warning: log.level: "LOUD" is not known here, so it is ignored; choose one of DEBUG, INFO, WARNING, ERROR, PANIC, FATAL, WARN
"#
    );
}

#[test]
fn reports_syntax_errors() {
    let deep = "[".repeat(100_000);
    let table = [
        ("", "1:1: the file ends where a value should be; add what is missing at the end"),
        (
            "{\n \"log\": {}\n",
            "3:1: the file ends inside an object (the innermost bracket is open since line 1); add the missing }",
        ),
        (
            "{\n \"log\": {}\n \"rpc\": {}}",
            "3:2: expected a comma or } here; look for a comma missing before this place",
        ),
        ("{\"log\" {}}", "1:8: expected a colon between key and value here; write \"key\": value"),
        (
            "{\"log\": info}",
            "1:9: expected a value here; put text in double quotes; otherwise a number, true or false",
        ),
        (
            "{\"log\": {},,}",
            "1:12: expected a key here; put keys in double quotes, and look for an extra comma",
        ),
        ("{,}", "1:2: expected a key here; put keys in double quotes, and look for an extra comma"),
        ("{} {}", "1:4: something follows the end of the object; remove it, or the } that ends it too early"),
        (
            "{\"log\": \"a\nb\"}",
            "1:11: the line ends inside a text; add the closing quote before the end of the line",
        ),
        (
            "{\"log\": \"a",
            "1:11: the file ends inside a text (the innermost bracket is open since line 1); add the closing quote",
        ),
        (
            "{/* \n",
            "2:1: the file ends inside a comment (the innermost bracket is open since line 1); add the closing */",
        ),
        ("{\"a\": \"\\x1\"}", "1:8: \\ begins an unknown escape here; write \\\\ for a backslash"),
        ("{\"a\": 010}", "1:7: a number begins with 0; remove the zeros before it"),
        (deep.as_str(), "1:100000: brackets nested deeper than 32; a configuration has three levels"),
    ];
    for (text, wanted) in table {
        let short: String = text.chars().take(60).collect();
        assert_eq!(reported(text).trim_end(), wanted, "{short}");
    }
    let large = " ".repeat(xenon_config::TEXT_LIMIT_BYTES + 1);
    assert_eq!(
        reported(&large).trim_end(),
        "the file has 1048577 bytes, more than 1048576; name the right file"
    );
}

#[test]
fn nesting_up_to_the_limit_is_read() {
    for (depth, wanted) in [(30, "unknown key"), (31, "nested deeper than 32")] {
        let text = format!("{{\"raft\": {{\"x\": {}{}}}}}", "[".repeat(depth), "]".repeat(depth));
        assert!(reported(&text).contains(wanted), "{depth}: {}", reported(&text));
    }
}

#[test]
fn a_replication_ca_needs_tls_and_an_absolute_path() {
    for (keys, expected) in
        [("ssl: false, 'ssl-ca': '/ca.pem'", "needs TLS"), ("'ssl-ca': 'ca.pem'", "is relative")]
    {
        let text = format!("{{replication: {{{keys}}}}}");
        let findings = parse(&text, Path::new("xenon.json")).expect_err("an error").to_string();
        assert!(findings.contains(&format!("replication.ssl-ca: {expected}")), "{findings}");
    }
}
