//! The page that a run writes, section by section.
//!
//! The page is for users, so it shows no speed targets. A missed target is reported to the person who runs the benchmark.

use anyhow::Result;

/// The measured sections as Markdown, and the measurements that failed or missed their targets.
#[derive(Debug, Default)]
pub(crate) struct Page {
    text: String,
    pub(crate) failed: Vec<String>,
    pub(crate) missed: Vec<String>,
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

    /// Returns the value, or records the error so that the other measurements can continue.
    pub(crate) fn keep<T>(&mut self, name: &str, result: Result<T>) -> Option<T> {
        let note = |error: anyhow::Error| {
            eprintln!("{name}: not measured: {error:?}");
            self.failed.push(format!("{name} ({})", format!("{error:#}").lines().next().unwrap_or_default()));
        };
        result.map_err(note).ok()
    }

    /// Records a miss if the figure is above its target. NaN, which stands for "not measured", is never a miss.
    pub(crate) fn check_at_most(&mut self, name: &str, figure: f64, target: f64, unit: &str) {
        if figure > target {
            self.missed.push(format!("{name}: {figure:.2} {unit}, target at most {target:.2} {unit}"));
        }
    }

    /// Records a miss if the ratio is below its target. NaN is never a miss.
    pub(crate) fn check_ratio_at_least(&mut self, name: &str, ratio: f64, target: f64) {
        if ratio < target {
            self.missed.push(format!("{name}: {ratio:.3}, target at least {target}"));
        }
    }

    /// Returns `before` with the measured sections replaced or appended, each ending with `stamp`. Other sections stay.
    pub(crate) fn merge_into(&self, before: &str, stamp: &str) -> String {
        const HEADING: &str = "\n## ";
        let mut sections: Vec<String> = before.split(HEADING).map(str::to_owned).collect();
        for measured in format!("\n{}", self.text).split(HEADING).skip(1) {
            let section = format!("{}\n\n{stamp}\n", measured.trim_end());
            match sections.iter_mut().find(|old| old.lines().next() == measured.lines().next()) {
                Some(old) => *old = section,
                None => sections.push(section),
            }
        }
        sections.join(HEADING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_only_the_measured_sections() {
        let mut page = Page::default();
        assert_eq!(page.keep::<u8>("peer", Err(anyhow::anyhow!("it hangs\nits log"))), None);
        assert_eq!(page.failed, ["peer (it hangs)"]);
        page.section("A", "method");
        page.table(&["what", "ms"], &[vec!["ours".to_owned(), "9".to_owned()]]);
        page.section("C", "new");
        assert_eq!(
            page.merge_into("# Title\n\n## A\n\nold\n\n## B\n\nkept\n", "today"),
            "# Title\n\n## A\n\nmethod\n\n| what | ms |\n|---|--:|\n| ours | 9 |\n\ntoday\n\n## B\n\nkept\n\n## C\n\nnew\n\ntoday\n"
        );
    }

    #[test]
    fn a_miss_is_recorded_outside_the_page() {
        let mut page = Page::default();
        for ms in [100.0, 175.0, f64::NAN] {
            page.check_at_most("outage", ms, 100.0, "ms");
        }
        for ratio in [0.7, 0.667, f64::NAN] {
            page.check_ratio_at_least("share", ratio, 0.7);
        }
        assert_eq!(
            page.missed,
            ["outage: 175.00 ms, target at most 100.00 ms", "share: 0.667, target at least 0.7"]
        );
        assert_eq!(page.merge_into("# Title\n", "today"), "# Title\n");
    }
}
