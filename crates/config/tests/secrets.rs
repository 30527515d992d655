//! Secrets are never printed, and unsafe file permissions are reported.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a failed unwrap in a helper is a failed test")]

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use xenon_config::{ClusterSecretSource, Findings, Loaded, SecretNotRead, explain, load, parse};

const GOOD: &str = "f3a9c1d47be8025613fa9d0e84c7b265";

fn file(dir: &Path, name: &str, text: &str, mode: u32) {
    fs::write(dir.join(name), text).unwrap();
    fs::set_permissions(dir.join(name), Permissions::from_mode(mode)).unwrap();
    // Root's files are rated differently, so the tests must not depend on who runs them.
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(dir.join(name), Some(1), None).unwrap();
    }
}

fn config(server: &str) -> String {
    format!(
        "{{\n\"server\": {{\"endpoint\": \"h:1\"{server}}},\n\"mysql\": {{\"passwd\": \"my-pass\"}},\n\"replication\": {{\"user\": \"u\", \"passwd\": \"re-pass\"}},\n\"backup\": {{\"ssh-passwd\": \"host-pass\"}}\n}}"
    )
}

/// Returns the findings of `load` without the directory name.
fn reported(dir: &Path, result: &Result<Loaded, Findings>) -> String {
    let findings = match result {
        Ok(loaded) => &loaded.warnings,
        Err(findings) => findings,
    };
    let lines = findings.to_string().replace(&format!("{}/", dir.display()), "");
    lines
        .lines()
        .filter(|line| !line.contains("backup.ssh-passwd: not used"))
        .map(|line| format!("{line}\n"))
        .collect()
}

#[test]
fn tokens_of_the_api_are_for_their_owner_only() {
    let dir = tempfile::tempdir().unwrap();
    let token = "0123456789abcdef0123456789abcdef";
    file(
        dir.path(),
        "xenon.json",
        &config(&format!(", \"secret\": \"{GOOD}\", \"api-tokens-file\": \"tokens\"")),
        0o600,
    );
    let load = || load(&dir.path().join("xenon.json"));
    let at = "xenon.json:2:77: server.api-tokens-file: tokens";
    assert_eq!(reported(dir.path(), &load()), format!("{at}: no such file; make it, or correct the path\n"));
    file(dir.path(), "tokens", &format!("operate {token} ann\n"), 0o644);
    assert_eq!(
        reported(dir.path(), &load()),
        format!(
            "{at}: tokens in a file that everybody on this host can read (mode 0644); chmod 600 tokens\n"
        )
    );
    file(dir.path(), "tokens", &format!("operator {token} ann\n"), 0o600);
    let findings = reported(dir.path(), &load());
    assert!(
        findings.starts_with(&format!("{at}: line 1 does not begin with a role; write ROLE")),
        "{findings}"
    );
    assert!(!findings.contains(token));
    file(dir.path(), "tokens", &format!("operate {token} ann\n"), 0o600);
    let loaded = load().unwrap();
    assert_eq!(loaded.config.api_tokens.len(), 1);
    assert!(!format!("{loaded:?}").contains(token));
}

#[test]
fn no_secret_is_ever_printed() {
    let loaded = parse(&config(&format!(", \"secret\": \"{GOOD}\"")), Path::new("f")).unwrap();
    let printed =
        format!(
            "{loaded:?} {:#?} {} {:?}",
            loaded.config,
            loaded.warnings,
            loaded.config.cluster_secret().unwrap()
        ) + &format!("{:?} {} {}", explain(&loaded), loaded.config.mysql.passwd, xenon_config::schema());
    for secret in [GOOD, "my-pass", "re-pass", "host-pass"] {
        assert!(!printed.contains(secret), "{secret} in {printed}");
    }
    let bytes = format!("{:?}", GOOD.as_bytes());
    assert!(!printed.contains(&bytes[1..20]));
    // An invalid secret is not printed either.
    for wrong in ["[\"my-pass\"]", "{\"my-pass\": 1}", "12345678"] {
        let text = format!("{{\"mysql\": {{\"passwd\": {wrong}}}, \"server\": {{\"secret\": {wrong}}}}}");
        let findings = parse(&text, Path::new("f")).unwrap_err().to_string();
        assert!(!findings.contains("my-pass") && !findings.contains("12345678"), "{findings}");
    }
}

#[test]
fn where_the_cluster_secret_comes_from() {
    let dir = tempfile::tempdir().unwrap();
    let secret = |server: &str| {
        file(dir.path(), "xenon.json", &config(server), 0o600);
        load(&dir.path().join("xenon.json")).unwrap().config.cluster_secret().unwrap()
    };
    file(dir.path(), "key", &format!("{GOOD}\n"), 0o600);

    let explicit = secret(&format!(", \"secret\": \"{GOOD}\""));
    assert_eq!(
        (explicit.bytes.as_slice(), explicit.source),
        (GOOD.as_bytes(), ClusterSecretSource::Explicit)
    );
    let from_file = secret(", \"secret-file\": \"key\"");
    assert_eq!((from_file.bytes, from_file.source), (explicit.bytes, ClusterSecretSource::File));
    let derived = secret("");
    assert_eq!(derived.bytes, b"xenon replication account\0u\0re-pass");
    assert_eq!(derived.source, ClusterSecretSource::DerivedFromReplicationAccount);
    assert!(derived.warning().is_some_and(|text| text.contains("server.secret")));
    assert_eq!(explicit.source, ClusterSecretSource::Explicit);

    let unread =
        parse(&config(", \"secret-file\": \"key\""), Path::new("f")).unwrap().config.cluster_secret();
    assert_eq!(unread, Err(SecretNotRead));
}

#[test]
fn files_that_others_can_read() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("xenon.json");
    let inline = format!(", \"secret\": \"{GOOD}\"");
    let table = [
        (inline.as_str(), 0o600, ""),
        (
            inline.as_str(),
            0o644,
            "xenon.json:2:31: warning: server.secret: a secret in a file that everybody on this host can read (mode 0644); chmod 600 xenon.json\n",
        ),
        (
            inline.as_str(),
            0o640,
            "xenon.json:2:31: note: server.secret: a secret in a file that its group can read (mode 0640); chmod 600 xenon.json\n",
        ),
        (
            "",
            0o604,
            "xenon.json:3:11: warning: mysql.passwd: a secret in a file that everybody on this host can read (mode 0604); chmod 600 xenon.json\n",
        ),
        (
            "",
            0o620,
            "xenon.json: warning: its group can change it (mode 0620), and the agent runs the commands in it; chmod go-w xenon.json\n",
        ),
        (
            "",
            0o602,
            "xenon.json: warning: everybody on this host can change it (mode 0602), and the agent runs the commands in it; chmod go-w xenon.json\n",
        ),
    ];
    for (server, mode, wanted) in table {
        file(dir.path(), "xenon.json", &config(server), mode);
        let result = load(&path);
        assert!(result.is_ok());
        assert_eq!(reported(dir.path(), &result), wanted, "{mode:o} {server}");
    }
    // A file without secrets may be world-readable.
    file(dir.path(), "xenon.json", "{server: {endpoint: 'h:1'}, mysql: {}, replication: {}}", 0o644);
    assert!(!reported(dir.path(), &load(&path)).contains("mode"));
}

#[test]
fn reads_secret_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("xenon.json");
    file(dir.path(), "xenon.json", &config(", \"secret-file\": \"key\""), 0o600);
    let at = "xenon.json:2:31";
    let result = load(&path);
    assert!(result.is_err());
    assert_eq!(
        reported(dir.path(), &result),
        format!("{at}: server.secret-file: key: no such file; make it, or correct the path\n")
    );

    let table = [
        (
            "\n",
            0o600,
            false,
            format!("{at}: server.secret-file: key: is empty; write a random text of 32 characters\n"),
        ),
        (GOOD, 0o600, true, String::new()),
        (
            GOOD,
            0o644,
            true,
            format!(
                "{at}: warning: server.secret-file: key: a file that everybody on this host can read (mode 0644); chmod 600 key\n"
            ),
        ),
        (
            GOOD,
            0o640,
            true,
            format!(
                "{at}: note: server.secret-file: key: a file that its group can read (mode 0640); chmod 600 key\n"
            ),
        ),
        (
            "short",
            0o600,
            true,
            format!(
                "{at}: warning: server.secret-file: is short or repetitive, so an eavesdropper could guess it offline; give a random text of 32 characters, like the output of: openssl rand -hex 16\n"
            ),
        ),
    ];
    for (text, mode, loads, wanted) in table {
        file(dir.path(), "key", text, mode);
        let result = load(&path);
        assert_eq!((result.is_ok(), reported(dir.path(), &result)), (loads, wanted), "{text:?} {mode:o}");
    }
    fs::remove_file(dir.path().join("key")).unwrap();
    fs::create_dir(dir.path().join("key")).unwrap();
    assert_eq!(
        reported(dir.path(), &load(&path)),
        format!("{at}: server.secret-file: key: is a directory; name the file\n")
    );
}

#[test]
fn files_that_cannot_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let tell = |name: &str| reported(dir.path(), &load(&at(name)));

    assert_eq!(
        tell("absent.json"),
        "absent.json: no such file; name the file with -c, or make one with xenoncli init\n"
    );
    fs::create_dir(at("d.json")).unwrap();
    assert_eq!(tell("d.json"), "d.json: is a directory; name the file\n");
    assert_eq!(
        load(Path::new("/dev/null")).unwrap_err().to_string(),
        "/dev/null: is not a regular file; name the file"
    );
    fs::write(at("large.json"), vec![b' '; (1 << 20) + 5]).unwrap();
    assert_eq!(
        tell("large.json"),
        "large.json: the file has 1048581 bytes, more than 1048576; name the right file\n"
    );
    fs::write(at("file"), "").unwrap();
    assert!(tell("file/x.json").contains("cannot read it: Not a directory"), "{}", tell("file/x.json"));
    // A byte order mark is accepted.
    fs::write(at("bom.json"), "\u{feff}{}").unwrap();
    assert!(load(&at("bom.json")).is_ok());
}

/// The Go tool tolerated comments in another encoding. A password in one must be rejected, because decoding changes
/// it.
#[test]
fn reads_other_encodings() {
    let dir = tempfile::tempdir().unwrap();
    let text = format!("{{\"备注\": \"主库\",\r\n{}", &config("").replace('\n', "\r\n")[1..]);
    let utf16 = |unit: fn(u16) -> [u8; 2]| {
        std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(unit).collect::<Vec<u8>>()
    };
    let plain = parse(&text, Path::new("")).unwrap().config;
    for (name, bytes) in [
        ("marked", ["\u{feff}", &text].concat().into_bytes()),
        ("little", utf16(u16::to_le_bytes)),
        ("big", utf16(u16::to_be_bytes)),
    ] {
        file(dir.path(), name, "", 0o600);
        fs::write(dir.path().join(name), bytes).unwrap();
        let loaded = load(&dir.path().join(name));
        assert_eq!(reported(dir.path(), &loaded), "", "{name}");
        assert_eq!(loaded.unwrap().config, plain, "{name}");
    }

    let gbk = |section: &str| {
        let mut bytes = b"{\"log\": {\"\xb1\xb8\xd7\xa2\": 1},\n".to_vec();
        bytes.extend(section.bytes().chain(config("").bytes().skip(1)));
        bytes
    };
    file(dir.path(), "gbk", "", 0o600);
    fs::write(dir.path().join("gbk"), gbk("")).unwrap();
    let loaded = load(&dir.path().join("gbk"));
    assert_eq!(
        reported(dir.path(), &loaded),
        "gbk:1:11: warning: not UTF-8 from here on; save it as UTF-8\n"
    );
    assert_eq!(loaded.unwrap().config, plain);

    fs::write(dir.path().join("gbk"), b"{\"mysql\": {\"passwd\": \"\xc3\xdc\"}}").unwrap();
    let wanted = "gbk:1:22: mysql.passwd: holds characters that are not UTF-8; save the file as UTF-8\n";
    let reported = reported(dir.path(), &load(&dir.path().join("gbk")));
    assert!(reported.contains(wanted), "{reported}");
}

#[test]
fn passwords_are_read_from_their_own_files() {
    let dir = tempfile::tempdir().unwrap();
    let load_with = |mysql: &str| {
        let path = dir.path().join("xenon.json");
        std::fs::write(&path, format!("{{mysql: {{{mysql}}}, replication: {{'passwd-file': 'repl'}}}}"))
            .unwrap();
        xenon_config::load(&path).map_err(|findings| findings.to_string())
    };
    std::fs::write(dir.path().join("admin"), "first secret\r\n").unwrap();
    std::fs::write(dir.path().join("repl"), "second secret").unwrap();
    let config = load_with("'passwd-file': 'admin'").unwrap().config;
    assert_eq!(config.mysql.passwd.expose(), "first secret");
    assert_eq!(config.replication.passwd.expose(), "second secret");
    assert!(load_with("'passwd-file': 'missing'").unwrap_err().contains("no such file"));
    assert!(load_with("'passwd-file': 'admin', passwd: 'x'").unwrap_err().contains("keep one of them"));
}

/// Kubernetes mounts each secret as a link to a file of root, with mode 0440 and the pod's group.
#[test]
fn reads_every_secret_from_a_kubernetes_volume() {
    let dir = tempfile::tempdir().unwrap();
    let (path, data) = (dir.path().join("xenon.json"), dir.path().join("..data"));
    let is_root = rustix::process::geteuid().is_root();
    fs::create_dir(&data).unwrap();
    for (name, prefix) in [("key", ""), ("tokens", "read "), ("url", "https://chat/")] {
        file(&data, name, &format!("{prefix}{GOOD}\n"), if is_root { 0o440 } else { 0o400 });
        if is_root {
            std::os::unix::fs::chown(data.join(name), Some(0), Some(999)).unwrap();
        }
        std::os::unix::fs::symlink(data.join(name), dir.path().join(name)).unwrap();
    }
    let text = "{server: {endpoint: 'h:1', 'secret-file': 'key', 'api-tokens-file': 'tokens'},
        mysql: {'passwd-file': 'key'}, replication: {'passwd-file': 'key'},
        bootstrap: {initialize: true, 'admin-passwd-file': 'key'},
        backup: {'s3-access-key-file': 'key', 's3-secret-key-file': 'key'},
        webhook: {'url-file': 'url', 'token-file': 'key', 'proxy-login-file': 'key'}}";
    file(dir.path(), "xenon.json", text, 0o644);
    let Loaded { config, warnings, .. } = load(&path).unwrap();
    assert_eq!(warnings.to_string(), "");
    assert_eq!(config.bootstrap.admin_passwd.unwrap().expose(), GOOD);
    assert_eq!(config.webhook.proxy_login.unwrap().expose(), GOOD);
    assert_eq!(config.backup.s3_access_key.unwrap(), GOOD);
    assert!(config.webhook.url.is_some() && config.api_tokens.len() == 1);

    use xenon_config::Exposure::{Harmless, Readable, Writable};
    for (text, mode, wanted) in [
        (text, 0o644, Harmless),
        (text, 0o666, Writable(0o666)),
        ("{bootstrap: {'admin-passwd': 'x'}}", 0o644, Readable(0o644)),
        ("{not JSON", 0o644, Readable(0o644)),
    ] {
        file(dir.path(), "xenon.json", text, mode);
        assert_eq!(xenon_config::exposure(&path).unwrap(), wanted, "{text}");
    }
}
