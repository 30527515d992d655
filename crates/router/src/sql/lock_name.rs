//! Finds the name of a named lock, so that the server can be asked who holds it.

use xenon_dialect::lexer::{Lexer, Token};

/// The first argument of `GET_LOCK()` or `RELEASE_LOCK()`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LockName {
    /// A string that means the same in every character set and SQL mode.
    Plain(String),
    /// The first parameter of a prepared statement.
    FirstParameter,
    Unknown,
}

impl LockName {
    /// MySQL's limit.
    const LENGTH_MAX: usize = 64;

    pub(crate) fn of(name: &[u8]) -> LockName {
        let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !b"'\\".contains(byte);
        if (1..=Self::LENGTH_MAX).contains(&name.len()) && name.iter().all(is_plain) {
            LockName::Plain(String::from_utf8_lossy(name).into_owned())
        } else {
            LockName::Unknown
        }
    }

    pub(super) fn parse(mut arguments: Lexer<'_>, follows_parameter: bool) -> LockName {
        // Other quotes can enclose the name of a column.
        let is_string = arguments.rest.trim_ascii_start().starts_with(b"'");
        match (arguments.next_token(), arguments.next_token()) {
            (Token::Quoted(name), Token::Symbol(b',' | b')')) if is_string => LockName::of(name),
            (Token::Symbol(b'?'), Token::Symbol(b',' | b')')) if !follows_parameter => {
                LockName::FirstParameter
            }
            _ => LockName::Unknown,
        }
    }
}

/// Returns whether the arguments of a call are followed by nothing but `AS` and an alias.
pub(super) fn is_only_column(arguments: Lexer<'_>) -> bool {
    let mut rest = arguments;
    let mut tokens_outside = 0;
    while rest.skip_past(|_| true) {
        tokens_outside += 1;
    }
    rest = arguments;
    tokens_outside == 0 || tokens_outside == 2 && rest.skip_past(|token| token.is("as"))
}
