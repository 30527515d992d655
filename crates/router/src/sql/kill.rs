//! D6: turns a client's `KILL` into MariaDB's `KILL SOFT`, which leaves a waiting commit alone.

use xenon_dialect::lexer::{Lexer, Syntax, Token};

/// Returns the text with its leading `KILL` statements made soft, or `None` if it begins with another statement.
///
/// That statement could change the meaning of quotes, or define a routine. The rest of the text therefore stays as it is.
pub(crate) fn soften_kills(text: &[u8], syntax: Syntax) -> Option<Vec<u8>> {
    let mut lexer = Lexer::new(text, syntax);
    let mut softened = Vec::new();
    let mut uncopied = text;
    while lexer.accept(&["kill"]) {
        let after_kill = lexer.rest;
        // Both words have four letters, and a comment may precede them.
        let (kept, mode): (_, &[u8]) = if lexer.accept(&["hard", "soft"]) {
            (lexer.rest.len() + 4, b"SOFT")
        } else {
            (after_kill.len(), b" SOFT ")
        };
        softened.extend(&uncopied[..uncopied.len() - kept]);
        softened.extend(mode);
        uncopied = lexer.rest;
        while lexer.next_token() != Token::End {}
    }
    (!softened.is_empty()).then(|| [&softened, uncopied].concat())
}
