//! The syntax of MHA's configuration files. Errors name the line and never quote it, since it may hold a password.

use crate::failure::{Failure, Outcome};
use std::path::Path;

pub(super) const DEFAULTS: &str = "server default";

pub(super) struct Entry {
    pub(super) section: String,
    pub(super) key: String,
    pub(super) value: String,
    /// `file:line`.
    pub(super) place: String,
}

impl Entry {
    pub(super) fn invalid(&self, problem: &str) -> Failure {
        Failure::new(format!("{}: {} {problem}", self.place, self.key)).usage()
    }

    pub(super) fn port(&self) -> Outcome<u16> {
        self.value
            .parse()
            .ok()
            .filter(|port| *port > 0)
            .ok_or_else(|| self.invalid("must be a number from 1 to 65535"))
    }

    pub(super) fn flag(&self) -> Outcome<bool> {
        self.value.parse::<u32>().map(|number| number > 0).map_err(|_| self.invalid("must be 0 or 1"))
    }
}

pub(super) fn read(path: &Path) -> Outcome<Vec<Entry>> {
    let text =
        xenon_config::read_text(path).map_err(|why| Failure::new(format!("{}: {why}", path.display())))?;
    let (mut section, mut entries) = (None, Vec::new());
    for (index, line) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
        // DOS editors end a file with Ctrl-Z, and concatenated files have byte order marks in the middle.
        let line = line.trim_matches(|it: char| it.is_whitespace() || matches!(it, '\u{1a}' | '\u{feff}'));
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let place = format!("{}:{}", path.display(), index + 1);
        let expected = |what: &str| Failure::new(format!("{place}: expected {what}")).usage();
        // This is the only inline comment that MHA knows.
        let line = before_comment(line, |rest| {
            rest.strip_prefix(';').is_some_and(|it| it.starts_with(char::is_whitespace))
        });
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            let name = name.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
            if !name.starts_with("server") && !name.starts_with("binlog") {
                return Err(expected("an MHA section: [server default], [serverN] or [binlogN]"));
            }
            section = Some(name);
            continue;
        }
        let is_key = |key: &str| {
            !key.is_empty() && key.chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it))
        };
        let (key, value) = line
            .split_once('=')
            .filter(|(key, _)| is_key(key.trim()))
            .ok_or_else(|| expected("key=value, a [section] or a # comment"))?;
        let section = section.clone().ok_or_else(|| expected("[server default] before the first setting"))?;
        let key = key.trim().to_lowercase();
        // MHA removes the quotes around a value, but takes # literally, and a password may contain it.
        let value = match key.ends_with("password") {
            true => unquoted_password(value.trim()),
            false => unquoted(before_comment(value, |rest| rest.starts_with('#')).trim()),
        };
        entries.push(Entry { section, key, value: value.to_owned(), place });
    }
    Ok(entries)
}

/// Cuts `text` at the first whitespace that is followed by a comment.
fn before_comment(text: &str, is_comment: impl Fn(&str) -> bool) -> &str {
    let found =
        text.match_indices(char::is_whitespace).find(|(at, space)| is_comment(&text[at + space.len()..]));
    found.map_or(text, |(at, _)| &text[..at])
}

/// Keeps quotes inside the value, as `parse_server` in MHA's Config.pm does.
fn unquoted_password(value: &str) -> &str {
    let inner = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    inner('"').or_else(|| inner('\'')).unwrap_or(value)
}

fn unquoted(value: &str) -> &str {
    let inner = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote).filter(|it| !it.contains(quote));
    inner('"').or_else(|| inner('\'')).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_loses_only_the_quotes_around_it() {
        for (value, expected) in
            [("\"secret\"", "secret"), ("'it's #1'", "it's #1"), ("a\"b", "a\"b"), ("\"", "\"")]
        {
            assert_eq!(unquoted_password(value), expected);
        }
    }
}
