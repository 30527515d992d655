//! Checks that the tests named in tests/README.md exist.

use anyhow::{Result, ensure};
use std::path::{Path, PathBuf};

/// The directories that contain tests.
const DIRS: [&str; 5] = ["crates", "tests", "sim", "checks", "fuzz"];

fn sources(dir: &Path, found: &mut Vec<(PathBuf, String)>) -> Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() && !path.ends_with("node_modules") && !path.ends_with("target") {
            sources(&path, found)?;
        } else if path.extension().is_some_and(|end| end == "rs") {
            let text = std::fs::read_to_string(&path)?;
            found.push((path, text));
        }
    }
    Ok(())
}

/// Returns the file stem and test name of each `file.rs::test` in the page.
fn named(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    page.match_indices(".rs::").filter_map(move |(at, mark)| {
        let file = page.get(..at)?.rsplit(|letter| !is_name(letter)).next()?;
        let test = page.get(at + mark.len()..)?.split(|letter| !is_name(letter)).next()?;
        Some((file, test))
    })
}

#[test]
fn named_tests_exist() -> Result<()> {
    let root = xenon_tests::manual::root();
    let page = std::fs::read_to_string(root.join("tests/README.md"))?;
    let mut found = Vec::new();
    for dir in DIRS {
        sources(&root.join(dir), &mut found)?;
    }
    let mut count = 0;
    let mut missing = Vec::new();
    for (file, test) in named(&page) {
        count += 1;
        let is_file = |path: &Path| {
            let dir = path.parent().and_then(Path::file_name);
            path.file_stem().is_some_and(|stem| stem == file) || dir.is_some_and(|dir| dir == file)
        };
        // The tables in tests/cases define tests through a macro.
        let defines_test = |text: &str| {
            let forms =
                [format!("fn {test}("), format!("\n    {test}: Case"), format!("\n    {test}: SharedCase")];
            forms.iter().any(|form| text.contains(form))
        };
        if !found.iter().any(|(path, text)| is_file(path) && defines_test(text)) {
            missing.push(format!("{file}.rs::{test}"));
        }
    }
    ensure!(count > 100, "only {count} test names were found");
    ensure!(missing.is_empty(), "tests/README.md names tests that do not exist: {missing:?}");
    Ok(())
}
