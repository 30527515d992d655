//! Checks that messages quoted in the manual occur in the source code.

use std::path::Path;
use xenon_tests::manual::markdown::{Document, code_spans};
use xenon_tests::manual::root;

/// Shorter fragments between placeholders are too generic to check.
const FRAGMENT_LENGTH_MIN: usize = 14;
/// Options and statements that the pages quote.
const NO_MESSAGES: [&str; 3] = [
    "--confirm NAME",
    "replica_exec_mode = IDEMPOTENT",
    "SET sql_log_bin = 0; XA COMMIT 'a'; XA COMMIT 'b';",
];

/// Appends all Rust source below a directory, with continued string literals joined.
fn sources(dir: &Path, into: &mut String) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            sources(&path, into)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path)?;
            let mut pieces = text.split("\\\n");
            into.push_str(pieces.next().unwrap_or_default());
            pieces.for_each(|piece| into.push_str(piece.trim_start()));
        }
    }
    Ok(())
}

/// Splits a quotation at its placeholders: `…`, `N`, `M` and `X`.
fn fragments(span: &str) -> Vec<String> {
    let words = span.split(' ').map(|word| {
        let bare = word.trim_matches(|letter: char| ".,;:()".contains(letter));
        if matches!(bare, "N" | "M" | "X") { "…" } else { word }
    });
    let text = words.collect::<Vec<_>>().join(" ");
    let pieces =
        text.split('…').map(|piece| piece.trim_matches(|letter| " ,;:()".contains(letter)).to_owned());
    pieces.filter(|piece| piece.len() >= FRAGMENT_LENGTH_MIN && piece.contains(' ')).collect()
}

fn missing_quotes(text: &str, source: &str) -> Vec<String> {
    let mut all = Vec::new();
    for (index, line) in Document::parse(text).prose.iter().enumerate() {
        // Only the first column of a table holds quotations.
        let quoted = line.strip_prefix('|').and_then(|row| row.split('|').next()).unwrap_or(line);
        for (_, span) in code_spans(quoted).into_iter().filter(|(_, span)| !span.starts_with("xenoncli")) {
            let missing = fragments(span).into_iter().filter(|piece| !source.contains(piece.as_str()));
            all.extend(missing.map(|piece| format!("{}: {piece}", index + 1)));
        }
    }
    all
}

/// Returns the source of all crates.
pub(super) fn product_source() -> std::io::Result<String> {
    let mut source = String::new();
    for dir in std::fs::read_dir(root().join("crates"))? {
        sources(&dir?.path().join("src"), &mut source)?;
    }
    Ok(source)
}

#[test]
fn quoted_messages_exist_in_source() {
    let source = product_source().unwrap() + &NO_MESSAGES.join("\n");
    for page in [
        "repair/troubleshooting",
        "repair/node",
        "repair/no-primary",
        "repair/rebuild",
        "reference/backup-tools",
    ]
    .map(|name| format!("docs/{name}.md"))
    {
        let text = std::fs::read_to_string(root().join(&page)).unwrap();
        let wrong = missing_quotes(&text, &source);
        assert!(wrong.is_empty(), "{page} quotes messages that are not in the source:\n{}", wrong.join("\n"));
    }
}

#[test]
fn a_planted_quote_is_found() {
    let source = "the applier has stopped: {error}. This node falls behind";
    let text = "| `the applier has stopped: … This node falls behind` | `whatever we say here` |\n| `the applier went away` | |\n\
                `mysqld has eaten N files within M s`\n";
    assert_eq!(missing_quotes(text, source), ["2: the applier went away", "3: mysqld has eaten"]);
}
