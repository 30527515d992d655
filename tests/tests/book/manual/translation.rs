//! Checks that the Chinese README has the same commands as the English pages that it translates.

use xenon_tests::manual::markdown::Document;
use xenon_tests::manual::root;

#[test]
fn chinese_commands_match_the_english_ones() {
    let read = |page: &str| Document::parse(&std::fs::read_to_string(root().join(page)).unwrap());
    let blocks = |page: &str| read(page).commands().into_iter().map(|command| command.words);
    let inline = |page: &str| {
        read(page)
            .inline_commands(&["xenon", "xenoncli", "make", "kill"])
            .into_iter()
            .map(|command| command.words)
    };
    let originals = ["README.md", "docs/learn/quick-start.md", "docs/migrate/go-tool.md"];

    let english: Vec<_> = originals.into_iter().flat_map(blocks).collect();
    assert!(english.len() > 10, "only {} commands were found", english.len());
    assert_eq!(blocks("README.zh-CN.md").collect::<Vec<_>>(), english);

    let english: Vec<_> = originals.into_iter().flat_map(inline).collect();
    for command in inline("README.zh-CN.md") {
        assert!(english.contains(&command), "no English original has `{}`", command.join(" "));
    }
}
