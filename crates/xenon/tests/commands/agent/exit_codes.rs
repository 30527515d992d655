//! The exit codes of `xenon`, and their description in docs/reference/http-api.md.

use std::process::Command;

#[test]
fn the_codes_are_those_of_the_reference() {
    let page = include_str!("../../../../../docs/reference/http-api.md");
    let section = page
        .split("\n## ")
        .find(|section| section.starts_with("Exit codes of xenon\n"))
        .expect("its section");
    let rows = section.lines().filter(|line| line.starts_with("| ")).skip(1);
    let codes: Vec<&str> = rows.filter_map(|row| row.split('|').nth(1)).map(str::trim).collect();
    assert_eq!(codes, ["0", "1", "other"]);
    for (words, code) in [
        (&["--help"][..], 0),
        (&["--version"], 0),
        (&[], 1),
        (&["--nonsense"], 1),
        (&["-c", "/nowhere/xenon.json"], 1),
        (&["--check", "/nowhere/xenon.json"], 1),
        (&["--check", concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/samples/xenon.json")], 0),
    ] {
        let ended = Command::new(env!("CARGO_BIN_EXE_xenon")).args(words).output().expect("it runs");
        assert_eq!(ended.status.code(), Some(code), "{words:?}");
        assert!(code == 0 || !ended.stderr.is_empty(), "{words:?}: standard error says why");
    }
}
