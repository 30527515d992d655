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

/// Breaks a text at spaces, and indents the lines after the first.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    const INDENT: &str = "  ";
    let mut lines: Vec<String> = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace() {
        let begun = !line.trim().is_empty();
        if begun && line.chars().count() + 1 + word.chars().count() > width {
            lines.push(std::mem::replace(&mut line, INDENT.to_owned()));
        } else if begun {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines.iter().map(|line| cut(line, width)).collect()
}
