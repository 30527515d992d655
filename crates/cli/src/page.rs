//! Text layout for terminals: columns, truncation and wrapping.

use crate::output::printable;

/// Aligns the cells and returns the header line and the rows. Omits empty columns.
pub(crate) fn columns(names: &[&str], rows: &[Vec<String>]) -> (String, Vec<String>) {
    let widths: Vec<usize> = (0..names.len())
        .map(|place| rows.iter().filter_map(|row| row.get(place)).map(|cell| cell.chars().count()).max())
        .zip(names)
        .map(|(widest, name)| widest.filter(|it| *it > 0).map_or(0, |it| it.max(name.chars().count())))
        .collect();
    let line = |cells: &mut dyn Iterator<Item = &str>| {
        let shown = cells.zip(&widths).filter(|(_, width)| **width > 0);
        let line: String = shown.map(|(cell, width)| format!("{cell:<width$}  ")).collect();
        line.trim_end().to_owned()
    };
    let below = rows.iter().map(|row| line(&mut row.iter().map(String::as_str))).collect();
    (line(&mut names.iter().copied()), below)
}

/// Replaces control characters and line breaks with spaces.
pub(crate) fn one_line(text: &str) -> String {
    printable(text).replace('\n', " ")
}

/// Cuts a text that is longer than this many columns.
pub(crate) fn cut(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let mut cut: String = text.chars().take(width.saturating_sub(1)).collect();
    cut.push('\u{2026}');
    cut
}

/// Breaks a text at spaces, indents the lines after the first, and cuts a word that fits no line.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    break_lines(text, width, "  ").iter().map(|line| cut(line, width)).collect()
}

/// Breaks a text at spaces. The lines after the first begin with `indent`.
pub(crate) fn break_lines(text: &str, width: usize, indent: &str) -> Vec<String> {
    let mut words = text.split_whitespace();
    let mut lines = vec![words.next().unwrap_or_default().to_owned()];
    for word in words {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(format!("{indent}{word}")),
        }
    }
    lines
}
