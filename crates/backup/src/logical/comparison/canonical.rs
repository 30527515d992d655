//! Reduces a definition to words that are equal on the source and on its copy.
//!
//! A server prints a reloaded definition differently: it adds character sets and parentheses. The next series also
//! quotes other names, and omits the widths of integers.

use xenon_dialect::lexer::{Lexer, Syntax, Token};

const INTEGER_TYPES: [&str; 6] = ["tinyint", "smallint", "mediumint", "int", "bigint", "year"];

/// Splits SQL into words. Names and keywords are in lower case and unquoted, and a string begins with `'`.
pub(super) fn words(sql: &[u8], syntax: Syntax) -> Vec<String> {
    let mut lexer = Lexer::new(sql, syntax);
    let mut words = Vec::new();
    while !lexer.rest.is_empty() {
        let token = lexer.next_token();
        let last_byte = sql.len().checked_sub(lexer.rest.len() + 1).and_then(|at| sql.get(at));
        let is_name = last_byte == Some(&b'`') || last_byte == Some(&b'"') && syntax.ansi_quotes;
        match token {
            Token::Quoted(string) if !is_name => words.push(string_word(&unescape(string, syntax))),
            Token::Word([b'0', b'x', digits @ ..]) => words.push(string_word(&from_hex(digits))),
            Token::Quoted(name) | Token::Word(name) => words.push(lower_case(name)),
            Token::UserVariable(name) => words.push(format!("@{}", lower_case(name))),
            Token::SystemVariable(name) => words.push(format!("@@{}", lower_case(name))),
            Token::Symbol(symbol) => words.push(char::from(symbol).to_string()),
            Token::End => {}
        }
    }
    words
}

fn string_word(value: &[u8]) -> String {
    format!("'{}", value.escape_ascii())
}

/// Decodes the escapes that a server prints. MySQL 5.7 prints a password's hash as a string, and later series as digits.
fn unescape(string: &[u8], syntax: Syntax) -> Vec<u8> {
    let mut value = Vec::new();
    let mut bytes = string.iter().copied();
    while let Some(byte) = bytes.next() {
        let is_escape = byte == b'\\' && !syntax.no_backslash_escapes || byte == b'\'';
        value.extend(match is_escape.then(|| bytes.next()) {
            None => Some(byte),
            Some(Some(b'0')) => Some(0),
            Some(Some(b'n')) => Some(b'\n'),
            Some(Some(b'r')) => Some(b'\r'),
            Some(Some(b'Z')) => Some(0x1a),
            Some(escaped) => escaped,
        });
    }
    value
}

fn from_hex(digits: &[u8]) -> Vec<u8> {
    let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    digits.chunks(2).map(|pair| byte(pair).unwrap_or(b'?')).collect()
}

pub(super) fn lower_case(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    name.replace("utf8mb3", "utf8").replace("geomcollection", "geometrycollection")
}

/// Returns the words of a definition in `schema`, without character sets, parentheses and that schema's name.
pub(super) fn canonical(sql: &[u8], schema: &str, syntax: Syntax) -> Vec<String> {
    let mut words = words(sql, syntax);
    if !words.iter().any(|word| word == "zerofill") {
        for name in INTEGER_TYPES {
            replace(&mut words, &[name, "(", ANY, ")"], &[name]);
        }
    }
    let schema = lower_case(schema.as_bytes());
    for phrase in [&["character", "set", ANY][..], &["charset", ANY], &["collate", ANY], &[&schema, "."]] {
        remove(&mut words, phrase);
    }
    let is_introducer =
        |pair: &[String]| matches!(pair, [word, next] if word.starts_with('_') && next.starts_with('\''));
    let kept = (0..words.len()).filter(|at| !words.get(*at..at + 2).is_some_and(is_introducer));
    kept.map(|at| words[at].clone()).filter(|word| word != "(" && word != ")").collect()
}

/// Stands for any word in a phrase.
pub(super) const ANY: &str = "";

/// Stands for any string in a phrase.
pub(super) const ANY_STRING: &str = "'*";

/// Removes each occurrence of a phrase.
pub(super) fn remove(words: &mut Vec<String>, phrase: &[&str]) {
    replace(words, phrase, &[]);
}

pub(super) fn replace(words: &mut Vec<String>, phrase: &[&str], replacement: &[&str]) {
    let mut result = Vec::with_capacity(words.len());
    let mut rest = words.as_slice();
    while let Some((first, others)) = rest.split_first() {
        if starts_with(rest, phrase) {
            result.extend(replacement.iter().map(|word| (*word).to_owned()));
            rest = &rest[phrase.len()..];
        } else {
            result.push(first.clone());
            rest = others;
        }
    }
    *words = result;
}

pub(super) fn starts_with(words: &[String], phrase: &[&str]) -> bool {
    let matches = |(word, wanted): (&String, &&str)| match *wanted {
        ANY => true,
        ANY_STRING => word.starts_with('\''),
        _ => word == wanted,
    };
    words.len() >= phrase.len() && words.iter().zip(phrase).all(matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spellings_are_removed() {
        let of = |sql: &str| canonical(sql.as_bytes(), "shop", Syntax::default());
        for (one, other, are_equal) in [
            ("`a` int(11) NOT NULL", "`a` int NOT NULL", true),
            ("`a` int(5) zerofill", "`a` int(6) zerofill", false),
            ("`a` varchar(5)", "`a` varchar(6)", false),
            ("`a` text CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", "`a` text", true),
            (
                "trigger x after insert on shop.t /* why */ DO 1;",
                "TRIGGER `x` AFTER INSERT ON `t` DO 1",
                true,
            ),
            ("SELECT * FROM other.t", "SELECT * FROM t", false),
            ("CHECK ((`a` <> _utf8mb4'x'))", "CHECK (a <> 'x')", true),
            ("AS 'a\\0\\''", "AS 0x610027", true),
            ("AS 0x610027", "AS 0x610028", false),
            ("DEFAULT 'x'", "DEFAULT 'X'", false),
            ("DEFAULT 'null'", "DEFAULT NULL", false),
            ("BEGIN DO 1; DO 2; END", "BEGIN DO 1; DO 3; END", false),
        ] {
            assert_eq!(of(one) == of(other), are_equal, "{one} and {other}");
        }
    }
}
