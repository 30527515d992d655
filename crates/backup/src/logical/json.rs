//! Keeps and compares the values in JSON documents, as MySQL prints them.
//!
//! MySQL's JSON parser reads every fraction as a double, and can miss the nearest one. It also turns times and binary
//! values into strings. Its SQL parser is exact.

use std::collections::HashMap;

use super::rows::append_literal;

/// A fraction of this length is the quotient of two exact doubles, so the JSON parser rounds it correctly.
const EXACT_LENGTH: usize = 15;

/// Splits a document into strings, numbers and single other bytes.
fn tokens(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = match *rest.first()? {
            b'"' => {
                let mut end = 1;
                while end < rest.len() && rest[end] != b'"' {
                    end += if rest[end] == b'\\' { 2 } else { 1 };
                }
                rest.len().min(end + 1)
            }
            b'-' | b'0'..=b'9' => rest
                .iter()
                .take_while(|byte| matches!(**byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e'))
                .count(),
            _ => 1,
        };
        let (token, tail) = rest.split_at(length);
        rest = tail;
        Some(token)
    })
}

fn as_number(token: &[u8]) -> Option<&str> {
    match token {
        [b'-' | b'0'..=b'9', ..] => std::str::from_utf8(token).ok(),
        _ => None,
    }
}

/// Returns one spelling for all numbers of equal value, without rounding.
fn normalize_number(number: &str) -> String {
    let (mantissa, exponent) = number.split_once('e').unwrap_or((number, "0"));
    let Ok(exponent) = exponent.parse::<i32>() else { return number.to_owned() };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let padded = format!("{whole}{fraction}");
    let digits = padded.trim_end_matches('0');
    let exponent = i64::from(exponent) + whole.len() as i64 - digits.len() as i64;
    let sign = if number.starts_with('-') { "-" } else { "" };
    match digits.trim_start_matches(['-', '0']) {
        "" => "0".to_owned(),
        digits => format!("{sign}{digits}e{exponent}"),
    }
}

/// Returns the text to compare. The server already prints keys, strings and white space in one way.
pub(super) fn normalize(document: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(document.len());
    for token in tokens(document) {
        match as_number(token) {
            Some(number) => text.extend_from_slice(normalize_number(number).as_bytes()),
            None => text.extend_from_slice(token),
        }
    }
    text
}

fn parses_exactly(number: &str) -> bool {
    (number.len() <= EXACT_LENGTH && !number.contains('e')) || number.parse::<i64>().is_ok()
}

/// SQL reads a fraction without an exponent as a decimal. It stays one only if a double would lose digits.
fn needs_exponent(number: &str) -> bool {
    let is_equal = |double: f64| normalize_number(&format!("{double:e}")) == normalize_number(number);
    number.contains('.') && !number.contains('e') && number.parse::<f64>().is_ok_and(is_equal)
}

/// Returns an expression that lists the values of a JSON column whose text does not show their type, as pairs of a type
/// and a value. A TIMESTAMP compares like a DATETIME, and a whole decimal like an integer.
pub(super) fn typed_values_of(column: &str) -> String {
    format!(
        "(SELECT JSON_ARRAYAGG(JSON_ARRAY(REPLACE(JSON_TYPE(xenon_value), 'TIMESTAMP', 'DATETIME'), xenon_value)) \
         FROM JSON_TABLE(JSON_EXTRACT(JSON_ARRAY({column}), '$**.*', '$**[*]'), '$[*]' \
         COLUMNS (xenon_value JSON PATH '$')) AS xenon_values \
         WHERE JSON_TYPE(xenon_value) IN ('DATE', 'TIME', 'DATETIME', 'TIMESTAMP', 'BLOB', 'BIT', 'OPAQUE') \
         OR JSON_TYPE(xenon_value) = 'DECIMAL' AND CAST(xenon_value AS CHAR) LIKE '%.%')"
    )
}

/// Returns the type of each printed value in the result of [`typed_values_of`].
fn types(typed: &[u8]) -> HashMap<&[u8], &[u8]> {
    let scalars: Vec<_> =
        tokens(typed).filter(|token| token.starts_with(b"\"") || as_number(token).is_some()).collect();
    scalars.chunks_exact(2).map(|pair| (pair[1], pair[0])).collect()
}

/// Returns the SQL around a string that gives it this type.
fn conversion(kind: Option<&[u8]>) -> (&'static str, &'static str) {
    match kind {
        None => ("", ""),
        Some(b"\"DATE\"") => ("CAST(", " AS DATE)"),
        Some(b"\"TIME\"") => ("CAST(", " AS TIME(6))"),
        Some(b"\"DATETIME\"") => ("CAST(", " AS DATETIME(6))"),
        // The text is `base64:typeN:DATA`.
        Some(_) => ("FROM_BASE64(SUBSTRING_INDEX(", ", ':', -1))"),
    }
}

/// Appends a document as a string, or as an SQL expression if the JSON parser could change one of its values. `typed` is
/// the result of [`typed_values_of`].
pub(super) fn append(document: &[u8], typed: &[u8], sql: &mut Vec<u8>) {
    let types = types(typed);
    if types.is_empty() && tokens(document).filter_map(as_number).all(parses_exactly) {
        append_literal(b"'", document, sql);
        return;
    }
    sql.extend_from_slice(b"CAST(");
    let mut tokens = tokens(document).peekable();
    while let Some(token) = tokens.next() {
        let is_key = tokens.peek().is_some_and(|next| *next == b":");
        let kind = if is_key { None } else { types.get(token).copied() };
        match token {
            b"{" => sql.extend_from_slice(b"JSON_OBJECT("),
            b"[" => sql.extend_from_slice(b"JSON_ARRAY("),
            b"}" | b"]" => sql.push(b')'),
            b":" => sql.push(b','),
            [b'"', ..] => {
                let (before, after) = conversion(kind);
                sql.extend_from_slice(before.as_bytes());
                append_literal(b"JSON_UNQUOTE('", token, sql);
                sql.push(b')');
                sql.extend_from_slice(after.as_bytes());
            }
            _ => sql.extend_from_slice(token),
        }
        if kind.is_none() && as_number(token).is_some_and(needs_exponent) {
            sql.extend_from_slice(b"e0");
        }
    }
    sql.extend_from_slice(b" AS JSON)");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_spelling_of_numbers_is_ignored() {
        for (one, other, is_equal) in [
            ("[1.50, 100, -0.0012, 0.00]", "[1.5, 1e2, -1.2e-3, 0]", true),
            ("10.0", "10", true),
            ("10", "1", false),
            ("-1", "1", false),
            ("0.9187219868413551", "0.9187219868413552", false),
            ("0.10000000000000000001", "0.1", false),
            (r#""\"1.50""#, r#""\"1.5""#, false),
        ] {
            assert_eq!(normalize(one.as_bytes()) == normalize(other.as_bytes()), is_equal, "{one}, {other}");
        }
    }

    #[test]
    fn long_numbers_bypass_the_json_parser() {
        for (document, wanted) in [
            ("[1.50, true]", "'[1.50, true]'"),
            ("7e23", "CAST(7e23 AS JSON)"),
            (
                r#"{"a:'": [0.30000000000000004, 0.10000000000000000001, 2, null]}"#,
                r#"CAST(JSON_OBJECT(JSON_UNQUOTE('"a:\'"'), JSON_ARRAY(0.30000000000000004e0, 0.10000000000000000001, 2, null)) AS JSON)"#,
            ),
        ] {
            let mut sql = Vec::new();
            append(document.as_bytes(), b"", &mut sql);
            assert_eq!(String::from_utf8(sql).unwrap(), wanted);
        }
    }
}
