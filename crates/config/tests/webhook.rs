//! Validation of the webhook settings, and masking of the URL's path.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a failed unwrap in a helper is a failed test")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use xenon_config::{Loaded, WebhookUrl, explain, load, parse};

fn config(webhook: &str) -> String {
    format!(
        "{{server: {{endpoint: 'h:1'}}, mysql: {{}}, replication: {{user: 'u', passwd: 'p'}}, webhook: {{{webhook}}}}}"
    )
}

fn read(webhook: &str) -> Loaded {
    parse(&config(webhook), Path::new("f")).unwrap_or_else(|findings| panic!("{webhook}: {findings}"))
}

/// Returns errors and warnings without their positions.
fn reported(webhook: &str) -> String {
    let findings = match parse(&config(webhook), Path::new("f")) {
        Ok(loaded) => loaded.warnings,
        Err(findings) => findings,
    };
    findings.iter().map(|finding| format!("{finding}\n")).collect()
}

#[test]
fn urls() {
    for (text, shown, host, port, path) in [
        (
            "https://chat.example.com/a/b?key=c#d",
            "https://chat.example.com",
            "chat.example.com",
            443,
            "/a/b?key=c",
        ),
        ("HTTP://10.0.0.9:8080", "http://10.0.0.9:8080", "10.0.0.9", 8080, "/"),
        ("http://[fd00::1]?x=1", "http://[fd00::1]", "fd00::1", 80, "/?x=1"),
        ("https://[fd00::1]:80/", "https://[fd00::1]:80", "fd00::1", 80, "/"),
    ] {
        let url: WebhookUrl = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!((url.to_string().as_str(), url.host.as_str(), url.port), (shown, host, port), "{text}");
        assert_eq!(url.expose_path(), path);
    }
    for text in [
        "geheim",
        "ftp://geheim/",
        "https://",
        "https:///geheim",
        "https://geheim:0/",
        "https://geheim:x/",
        "https://geheim:pass@host/",
        "https://0.0.0.0/geheim",
        "https://host/geh eim",
        "https://host/\ngeheim",
        "https://host/geheim\u{e4}",
    ] {
        let reported = reported(&format!("url: {}", serde_json::Value::from(text)));
        assert!(reported.starts_with("webhook.url: ") && !reported.contains("geh"), "{text}: {reported}");
    }
}

#[test]
fn masks_url_path() {
    let loaded = read("url: 'https://chat.example.com/services/geheim?key=geheim'");
    let printed = format!("{loaded:?} {:?}", explain(&loaded));
    assert!(printed.contains("https://chat.example.com/***") && !printed.contains("geheim"), "{printed}");
}

#[test]
fn reports_invalid_settings() {
    for (webhook, wanted) in [
        ("", "warning: webhook: sends nothing without webhook.url; give it, or remove the section\n"),
        (
            "url: 'http://h/', events: []",
            "warning: webhook.events: is empty, so nothing is sent; name kinds of events, or remove the key\n",
        ),
        (
            "url: 'http://h/', events: ['primary', 'failover']",
            "webhook.events: \"failover\" is not known here; choose one of primary, election, step, mysqld, config, \
             handover, operator, hook, job, trouble, agent\n",
        ),
        (
            "url: 'http://h/', events: 'primary'",
            "webhook.events: expected a list of kinds of events, found text; write it like [\"primary\", \"trouble\"]\n",
        ),
        (
            "url: 'http://h/', 'token-file': 't'",
            "warning: webhook.token-file: the token is sent unencrypted; give a URL with https\n",
        ),
        ("url: 'http://127.0.0.1/', 'token-file': 't'", ""),
        (
            "url: 'http://h/', body: {text: '$text'}",
            "webhook.body: says nothing of what happened: no text in it holds {text}; write it like {\"text\": \"{node}: \
             {text}\"}\n",
        ),
        (
            "url: 'http://h/', body: 'text'",
            "webhook.body: expected an object or a list, found text; write it like {\"text\": \"{node}: {text}\"}\n",
        ),
        ("url: 'http://h/', body: [{text: '{text}'}]", ""),
        ("url: 'http://h/', proxy: 'https://p'", "webhook.proxy: is not the URL of an HTTP proxy"),
        ("ulr: 'http://h/'", "webhook.ulr: unknown key; did you mean \"url\"?\n"),
    ] {
        assert!(reported(webhook).contains(wanted), "{webhook}: {}", reported(webhook));
        assert!(!wanted.is_empty() || reported(webhook).is_empty(), "{webhook}: {}", reported(webhook));
    }
}

#[test]
fn the_token_comes_from_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("xenon.json");
    fs::write(&path, config("url: 'https://h/', 'token-file': 'token'")).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    let with = |token: &str, mode: u32| {
        fs::write(dir.path().join("token"), token).unwrap();
        fs::set_permissions(dir.path().join("token"), fs::Permissions::from_mode(mode)).unwrap();
        load(&path)
    };
    assert!(load(&path).unwrap_err().to_string().contains("no such file; make it, or correct the path"));
    let loaded = with("geheim\n", 0o600).unwrap();
    assert_eq!(loaded.config.webhook_token.as_ref().map(|token| token.expose()), Some("geheim"));
    assert!(loaded.warnings.is_empty() && !format!("{loaded:?}").contains("geheim"));
    let open = with("geheim\n", 0o644).unwrap();
    assert!(open.warnings.to_string().contains("everybody on this host can read"), "{}", open.warnings);
    for (text, wanted) in
        [("\n", "is empty; write the receiver's token"), ("Bearer geheim", "more than a token")]
    {
        let findings = with(text, 0o600).unwrap_err().to_string();
        assert!(findings.contains(wanted) && !findings.contains("geheim"), "{findings}");
    }
}
