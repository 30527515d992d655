//! Splits SQL text into tokens, so that strings and comments are never mistaken for code.
//!
//! The text may be truncated anywhere and need not be UTF-8. Executable comments (`/*!…*/`, `/*M!…*/`) are read as code.

/// The session settings that change how a server splits text.
#[derive(Debug, Clone, Copy, Default)]
pub struct Syntax {
    /// `sql_mode` has `NO_BACKSLASH_ESCAPES`.
    pub no_backslash_escapes: bool,
    /// `sql_mode` has `ANSI_QUOTES`.
    pub ansi_quotes: bool,
    /// The character set has characters whose second byte looks like a backslash or a backtick. The lexer does not
    /// decode them, so the caller must distrust a text that has one.
    pub double_byte: bool,
}

/// A token, borrowed from the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Token<'a> {
    /// A keyword, name or number.
    Word(&'a [u8]),
    /// A string or a quoted name, without the outer quotes. Escapes are not decoded.
    Quoted(&'a [u8]),
    /// The name after `@`.
    UserVariable(&'a [u8]),
    /// The text after `@@`, including any scope.
    SystemVariable(&'a [u8]),
    /// Any other byte.
    Symbol(u8),
    /// A semicolon or the end of the text.
    End,
}

impl Token<'_> {
    /// Returns whether the token is this keyword, ignoring case.
    pub fn is(self, keyword: &str) -> bool {
        matches!(self, Token::Word(word) if word.eq_ignore_ascii_case(keyword.as_bytes()))
    }

    /// Returns whether the token is one of the keywords.
    pub fn is_any(self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is(keyword))
    }
}

/// A position in SQL text. Copy the lexer to look ahead.
#[derive(Clone, Copy, Default)]
pub struct Lexer<'a> {
    /// The unread text.
    pub rest: &'a [u8],
    syntax: Syntax,
    in_executable_comment: bool,
    /// The text had an executable comment that some supported servers skip.
    pub is_conditional: bool,
    /// The text had a comment of any kind.
    pub has_comment: bool,
    /// The text ended inside quotes.
    pub has_unclosed_quote: bool,
    /// Set this to skip `/*M!…*/` as an ordinary comment, as MySQL does.
    pub skips_mariadb_comments: bool,
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

impl<'a> Lexer<'a> {
    /// Starts at the beginning of `text`.
    pub fn new(text: &'a [u8], syntax: Syntax) -> Lexer<'a> {
        Lexer { rest: text, syntax, ..Lexer::default() }
    }

    /// Consumes the next token, and any whitespace and comments before it.
    pub fn next_token(&mut self) -> Token<'a> {
        loop {
            match *self.rest {
                [] => return Token::End,
                [first, ..] if is_word(first) => return Token::Word(self.take_while(is_word)),
                [..=b' ', ..] => {
                    self.take(1);
                    continue;
                }
                [b'#', ..] | [b'-', b'-', ..=b' ', ..] => _ = self.take_while(|byte| byte != b'\n'),
                [b'/', b'*', mark @ b'!', ..] | [b'/', b'*', mark @ b'M', b'!', ..]
                    if mark == b'!' || !self.skips_mariadb_comments =>
                {
                    let is_for_mariadb = self.take_while(|byte| byte != b'!').len() > 2;
                    self.take(1);
                    let version = self.take_while(|byte| byte.is_ascii_digit());
                    self.is_conditional |= is_for_mariadb || version.len() > 5 || version >= &b"50700"[..];
                    self.in_executable_comment = true;
                }
                [b'/', b'*', ref comment @ ..] => {
                    self.take(
                        comment.windows(2).position(|pair| pair == b"*/").map_or(usize::MAX, |at| at + 4),
                    );
                }
                [b'*', b'/', ..] if self.in_executable_comment => {
                    self.take(2);
                    self.in_executable_comment = false;
                }
                [quote @ (b'\'' | b'"' | b'`'), ..] => return Token::Quoted(self.quoted(quote)),
                [b'@', b'@', ..] => return Token::SystemVariable(self.variable(2)),
                [b'@', ..] => return Token::UserVariable(self.variable(1)),
                [symbol, ..] => {
                    self.take(1);
                    return if symbol == b';' { Token::End } else { Token::Symbol(symbol) };
                }
            }
            self.has_comment = true;
        }
    }

    /// Returns the next token without consuming it.
    pub fn peek(mut self) -> Token<'a> {
        self.next_token()
    }

    /// Consumes the next token if it is one of the keywords.
    pub fn accept(&mut self, keywords: &[&str]) -> bool {
        let found = self.peek().is_any(keywords);
        if found {
            self.next_token();
        }
        found
    }

    /// Returns whether the rest of the current statement has one of the keywords.
    pub fn has(mut self, keywords: &[&str]) -> bool {
        std::iter::repeat_with(|| self.next_token())
            .take_while(|token| *token != Token::End)
            .any(|token| token.is_any(keywords))
    }

    /// Consumes the statement up to and including a token outside parentheses. Returns false if there is none.
    pub fn skip_past(&mut self, is_wanted: impl Fn(Token<'_>) -> bool) -> bool {
        let mut depth = 0_i32;
        loop {
            match self.next_token() {
                Token::End => return false,
                Token::Symbol(b'(') => depth += 1,
                Token::Symbol(b')') => depth -= 1,
                token if depth == 0 && is_wanted(token) => return true,
                _ => {}
            }
        }
    }

    fn take(&mut self, count: usize) -> &'a [u8] {
        let taken;
        (taken, self.rest) = self.rest.split_at(count.min(self.rest.len()));
        taken
    }

    /// Consumes raw bytes, without interpreting quotes or comments.
    pub fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'a [u8] {
        self.take(self.rest.iter().position(|byte| !belongs(*byte)).unwrap_or(usize::MAX))
    }

    fn variable(&mut self, signs: usize) -> &'a [u8] {
        self.take(signs);
        match *self.rest {
            [quote @ (b'\'' | b'"' | b'`'), ..] => self.quoted(quote),
            _ => self.take_while(|byte| is_word(byte) || byte == b'.'),
        }
    }

    fn quoted(&mut self, quote: u8) -> &'a [u8] {
        let is_name = quote == b'`' || quote == b'"' && self.syntax.ansi_quotes;
        let escapes = !is_name && !self.syntax.no_backslash_escapes;
        self.take(1);
        let mut at = 0;
        while let Some(&byte) = self.rest.get(at) {
            if byte == quote && self.rest.get(at + 1) != Some(&quote) {
                break;
            }
            at += if byte == quote || escapes && byte == b'\\' { 2 } else { 1 };
        }
        let content = self.take(at);
        self.has_unclosed_quote = self.take(1).is_empty();
        content
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    /// Pieces of SQL with the token that each must produce, wherever it stands.
    const PIECES: &[(&[u8], Option<Token<'static>>)] = &[
        (b"select", Some(Token::Word(b"select"))),
        (b"t\xff$1", Some(Token::Word(b"t\xff$1"))),
        (b"'/* ; \xfe'", Some(Token::Quoted(b"/* ; \xfe"))),
        (br"'a\'b''c'", Some(Token::Quoted(br"a\'b''c"))),
        (br"`a\`", Some(Token::Quoted(br"a\"))),
        (b"@'a b'", Some(Token::UserVariable(b"a b"))),
        (b"@@global.a", Some(Token::SystemVariable(b"global.a"))),
        (b"-", Some(Token::Symbol(b'-'))),
        (b"/*!40005 TEMPORARY*/", Some(Token::Word(b"TEMPORARY"))),
        (b"/*M!100100 COMMIT */", Some(Token::Word(b"COMMIT"))),
        (b"/*/ COMMIT ' */", None),
        (b"/**/", None),
        (b"-- COMMIT '\n", None),
        (b"# /*\n", None),
    ];

    fn tokens(mut lexer: Lexer<'_>) -> Vec<Token<'_>> {
        std::iter::repeat_with(|| lexer.next_token()).take_while(|token| *token != Token::End).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn truncation_keeps_the_tokens_before_the_cut(pieces in prop::collection::vec(select(PIECES), 0..12)) {
            let (mut text, mut expected) = (Vec::new(), Vec::new());
            for (piece, token) in pieces {
                for byte in piece.iter().chain(b" ") {
                    text.push(*byte);
                    prop_assert!(tokens(Lexer::new(&text, Syntax::default())).starts_with(&expected));
                }
                expected.extend(token);
                prop_assert_eq!(&tokens(Lexer::new(&text, Syntax::default())), &expected);
            }
        }

        #[test]
        fn every_token_consumes_input(
            text in prop::collection::vec(select(&b"/*!M5-# \n'\"`\\@;a\0\xff"[..]), 0..200),
            no_backslash_escapes: bool,
            ansi_quotes: bool,
        ) {
            let mut lexer = Lexer::new(&text, Syntax { no_backslash_escapes, ansi_quotes, double_byte: false });
            while let before @ 1.. = lexer.rest.len() {
                lexer.next_token();
                prop_assert!(lexer.rest.len() < before);
            }
        }
    }
}
