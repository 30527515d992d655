//! Splits SQL text into tokens, so that strings and comments are never mistaken for code.

/// The session settings that change how a server splits text.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Syntax {
    pub(crate) no_backslash_escapes: bool,
    pub(crate) ansi_quotes: bool,
    /// The character set has characters whose second byte looks like a backslash or a backtick.
    pub(crate) double_byte: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, name or number.
    Word(&'a [u8]),
    /// A string or a quoted name, without the quotes.
    Quoted(&'a [u8]),
    UserVariable(&'a [u8]),
    /// The text after `@@`, including any scope.
    SystemVariable(&'a [u8]),
    Symbol(u8),
    /// A semicolon or the end of the text.
    End,
}

impl Token<'_> {
    pub(super) fn is(self, keyword: &str) -> bool {
        matches!(self, Token::Word(word) if word.eq_ignore_ascii_case(keyword.as_bytes()))
    }

    pub(super) fn is_any(self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is(keyword))
    }
}

#[derive(Clone, Copy)]
pub(super) struct Lexer<'a> {
    pub(super) rest: &'a [u8],
    syntax: Syntax,
    in_executable_comment: bool,
    /// The text had an executable comment that some supported servers skip.
    pub(super) is_conditional: bool,
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a [u8], syntax: Syntax) -> Lexer<'a> {
        Lexer { rest: text, syntax, in_executable_comment: false, is_conditional: false }
    }

    pub(super) fn next(&mut self) -> Token<'a> {
        loop {
            match *self.rest {
                [] => return Token::End,
                [first, ..] if is_word(first) => return Token::Word(self.take_while(is_word)),
                [..=b' ', ..] => _ = self.take(1),
                [b'#', ..] | [b'-', b'-', ..=b' ', ..] => _ = self.take_while(|byte| byte != b'\n'),
                [b'/', b'*', b'!', ..] | [b'/', b'*', b'M', b'!', ..] => {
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
        }
    }

    pub(super) fn peek(mut self) -> Token<'a> {
        self.next()
    }

    /// Consumes the next token if it is one of the keywords.
    pub(super) fn accept(&mut self, keywords: &[&str]) -> bool {
        let found = self.peek().is_any(keywords);
        if found {
            self.next();
        }
        found
    }

    /// Returns whether the rest of the current statement has one of the keywords.
    pub(super) fn has(mut self, keywords: &[&str]) -> bool {
        std::iter::repeat_with(|| self.next())
            .take_while(|token| *token != Token::End)
            .any(|token| token.is_any(keywords))
    }

    /// Consumes the statement up to and including a token outside parentheses. Returns false if there is none.
    pub(super) fn skip_past(&mut self, is_wanted: impl Fn(Token<'_>) -> bool) -> bool {
        let mut depth = 0_i32;
        loop {
            match self.next() {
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

    fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'a [u8] {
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
        self.take(1);
        content
    }
}
