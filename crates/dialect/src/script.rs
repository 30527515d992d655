//! Splits an SQL script into statements, as the `mysql` client does.

use crate::lexer::{Lexer, Syntax};

/// One statement of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Statement<'a> {
    /// The number of its first line.
    pub line: usize,
    /// The text without the delimiter, and without the comments before it.
    pub text: &'a str,
}

/// Returns the statements. `DELIMITER` is the only command of the client that a script may use.
pub fn statements(script: &str) -> Vec<Statement<'_>> {
    let mut found = Vec::new();
    let mut delimiter = ";";
    let mut line = 1;
    let mut rest = script;
    while !rest.is_empty() {
        let length = if let Some(length) = blank_length(rest.as_bytes()) {
            length
        } else if let Some((new, length)) = delimiter_command(rest) {
            delimiter = new;
            length
        } else {
            let length = statement_length(rest.as_bytes(), delimiter.as_bytes());
            let text = rest.get(..length).unwrap_or(rest).trim_end();
            if !text.is_empty() {
                found.push(Statement { line, text });
            }
            length + delimiter.len()
        };
        let (read, unread) = rest.split_at_checked(length).unwrap_or((rest, ""));
        line += read.matches('\n').count();
        rest = unread;
    }
    found
}

/// Returns the length of the space or comment with which the text begins. Executable comments are code.
fn blank_length(text: &[u8]) -> Option<usize> {
    let through = |from: usize, end: &[u8]| {
        let at = text.get(from..).and_then(|rest| rest.windows(end.len()).position(|bytes| bytes == end));
        Some(at.map_or(text.len(), |at| from + at + end.len()))
    };
    match text {
        [..=b' ', ..] => Some(1),
        [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ', ..] => through(0, b"\n"),
        [b'/', b'*', b'!', ..] | [b'/', b'*', b'M', b'!', ..] => None,
        [b'/', b'*', ..] => through(2, b"*/"),
        _ => None,
    }
}

/// Returns the new delimiter, and the length of the command's line.
fn delimiter_command(text: &str) -> Option<(&str, usize)> {
    let (command, argument) = text.split_at_checked("DELIMITER".len())?;
    if !command.eq_ignore_ascii_case("DELIMITER") || !argument.starts_with([' ', '\t']) {
        return None;
    }
    let argument = argument.lines().next()?;
    Some((argument.split_whitespace().next()?, command.len() + argument.len()))
}

fn statement_length(text: &[u8], delimiter: &[u8]) -> usize {
    let mut at = 0;
    while let Some(rest @ [first, ..]) = text.get(at..)
        && !rest.starts_with(delimiter)
    {
        at += if matches!(first, b'\'' | b'"' | b'`') {
            let mut lexer = Lexer::new(rest, Syntax::default());
            lexer.next_token();
            rest.len() - lexer.rest.len()
        } else {
            blank_length(rest).unwrap_or(1)
        };
    }
    at
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_at_delimiters_outside_quotes_and_comments() {
        let cases: [(&str, &[(usize, &str)]); 7] = [
            ("DO 1; DO 'ü;''x' ;;\nDO 3", &[(1, "DO 1"), (1, "DO 'ü;''x'"), (2, "DO 3")]),
            ("-- a;\r\n# it's\r\n/* b;\n */ DO 1 /* ; */;\r\n--", &[(4, "DO 1 /* ; */")]),
            ("/*!40101 SET NAMES utf8 */;", &[(1, "/*!40101 SET NAMES utf8 */")]),
            (
                "delimiter $$\r\nBEGIN DO 1; END$$\r\nDELIMITER ;\r\nDO 2;",
                &[(2, "BEGIN DO 1; END"), (4, "DO 2")],
            ),
            ("SELECT\ndelimiter FROM t;", &[(1, "SELECT\ndelimiter FROM t")]),
            ("DO 'open;", &[(1, "DO 'open;")]),
            (" \n", &[]),
        ];
        for (script, expected) in cases {
            let found: Vec<_> = statements(script).iter().map(|it| (it.line, it.text)).collect();
            assert_eq!(found, expected, "{script}");
        }
    }
}
