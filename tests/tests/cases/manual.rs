//! Generates the end of docs/operate/pitfalls.md from the tables of cases.

use crate::Case;
use anyhow::{Context, Result, ensure};
use std::fmt::Write;
use std::path::Path;

const WRITE: &str = "XENON_UPDATE";
/// A heading and its table.
const TABLES: &[(&str, &[Case])] = &[
    ("Scheduled events and external channels", crate::duties::CASES),
    ("Server settings", crate::settings::CASES),
    ("Administrative statements", crate::statements::CASES),
    ("Locks that clients hold", crate::locks::CASES),
    ("On MariaDB", crate::mariadb::CASES),
];

/// The page is written by hand down to here, and made of the tables below it.
const MARK: &str = "<!-- Written from tests/tests/cases: XENON_UPDATE=1 cargo nextest run -p xenon-tests --test cases manual -->\n";

fn tables() -> Result<String> {
    let mut text = String::new();
    for (heading, cases) in TABLES {
        write!(text, "\n### {heading}\n\n| case | result |\n|---|---|\n")?;
        for case in *cases {
            writeln!(text, "| {} | {} |", case.setting, case.outcome)?;
        }
    }
    Ok(text)
}

#[test]
fn manual_is_made_of_the_tables() -> Result<()> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .context("the workspace's directory")?
        .join("docs/operate/pitfalls.md");
    let there = std::fs::read_to_string(&path)?;
    let (by_hand, _) = there.split_once(MARK).with_context(|| format!("{} lacks {MARK}", path.display()))?;
    let page = format!("{by_hand}{MARK}{}", tables()?);
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(&path, &page)?;
    }
    let there = std::fs::read_to_string(&path)?;
    ensure!(there == page, "{} is not current: run this test with {WRITE}=1", path.display());
    Ok(())
}
