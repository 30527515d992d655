//! Checks that `make test-all` compares every documented output with real output.

use crate::story;
use xenon_tests::manual::markdown::{Document, documents};
use xenon_tests::manual::{QUICK_START, comparison, root};

/// These pages must show output.
const TASK_PAGES: [&str; 9] = [
    "learn/quick-start",
    "install/install",
    "operate/switchover",
    "operate/maintenance",
    "operate/members",
    "backups/back-up",
    "backups/restore",
    "monitor/status",
    "repair/rebuild",
];

#[test]
fn every_documented_output_is_compared() {
    let steps = story::parse(story::GUIDES).unwrap();
    let compared: Vec<_> = steps.iter().filter_map(|step| step.example.as_ref()).collect();
    for (path, text) in documents(root()).unwrap() {
        for command in Document::parse(&text).command_lines().iter().filter(|it| !it.output.trim().is_empty())
        {
            let place = format!("{}:{}", path.display(), command.line);
            let is_compared = path.ends_with(QUICK_START)
                || compared
                    .iter()
                    .any(|example| path.ends_with(&example.page) && example.line == command.line);
            assert!(is_compared, "{place}: no step of guides.story checks this output");
            assert!(
                comparison::missing_line(&command.output, "").is_some(),
                "{place}: any output would match"
            );
        }
    }
}

#[test]
fn task_pages_show_output() {
    for page in TASK_PAGES {
        let text = std::fs::read_to_string(root().join(format!("docs/{page}.md"))).unwrap();
        assert!(
            Document::parse(&text).command_lines().iter().any(|it| !it.output.trim().is_empty()),
            "{page}.md"
        );
    }
}
