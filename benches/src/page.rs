//! The page that a run writes, section by section.

use anyhow::Result;

/// What stands below this line in a page that is written again stays.
const KEPT: &str = "<!-- make bench writes this page down to here -->\n";

/// Markdown, and what could not be measured for it.
#[derive(Debug, Default)]
pub(crate) struct Page {
    text: String,
    pub(crate) failed: Vec<String>,
}

impl Page {
    pub(crate) fn paragraph(&mut self, text: &str) {
        self.text.push_str(text);
        self.text.push_str("\n\n");
    }

    pub(crate) fn section(&mut self, title: &str, method: &str) {
        self.paragraph(&format!("## {title}\n\n{method}"));
    }

    /// A table of names in its first column and numbers in the others.
    pub(crate) fn table(&mut self, head: &[&str], rows: &[Vec<String>]) {
        let mut lines =
            vec![format!("| {} |", head.join(" | ")), format!("|---|{}", "--:|".repeat(head.len() - 1))];
        lines.extend(rows.iter().map(|row| format!("| {} |", row.join(" | "))));
        let table = lines.join("\n");
        eprintln!("{table}");
        self.paragraph(&table);
    }

    /// The result, or a note of the failure, which costs its own cell and no more.
    pub(crate) fn keep<T>(&mut self, name: &str, result: Result<T>) -> Option<T> {
        let note = |error: anyhow::Error| {
            eprintln!("{name}: not measured: {error:?}");
            self.failed.push(format!("{name} ({})", format!("{error:#}").lines().next().unwrap_or_default()));
        };
        result.map_err(note).ok()
    }

    /// The whole of it, in place of the page that was there.
    pub(crate) fn over(&self, before: &str) -> String {
        let failed: String = self.failed.iter().map(|what| format!("Not measured: {what}\n\n")).collect();
        format!("{}{failed}{KEPT}{}", self.text, before.split_once(KEPT).map_or("", |(_, kept)| kept))
    }
}

/// A cell, bold where it misses its target.
pub(crate) fn judged(cell: String, is_met: bool) -> String {
    if is_met { cell } else { format!("**{cell}**") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_named_and_what_was_written_by_hand_stays() {
        let mut page = Page::default();
        assert_eq!(page.keep::<u8>("peer", Err(anyhow::anyhow!("it hangs\nits log"))), None);
        page.table(&["what", "ms"], &[vec!["ours".to_owned(), judged("9".to_owned(), false)]]);
        assert_eq!(
            page.over(&format!("old numbers\n{KEPT}by hand\n")),
            format!(
                "| what | ms |\n|---|--:|\n| ours | **9** |\n\nNot measured: peer (it hangs)\n\n{KEPT}by hand\n"
            )
        );
    }
}
