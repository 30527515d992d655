//! Finds the session state that the definition of a stored object uses.

use super::leftover::{
    FOUND_ROWS, HIDDEN_LOCKS, HIDDEN_SETTINGS, HIDDEN_VARIABLES, INSERT_ID, ROW_COUNT, SEQUENCE, WARNINGS,
};
use super::unscoped;
use xenon_dialect::lexer::{Lexer, Syntax, Token};

/// Returns the [`super::leftover`] values that the definition may read from earlier statements or create unreported.
pub(crate) fn state_used_by(definition: &str) -> u16 {
    let text = as_code(definition);
    let mut lexer = Lexer::new(text.as_bytes(), Syntax::default());
    let (mut used, mut renewing, mut renewed) = (0, 0, 0);
    let (mut previous, mut in_targets) = (Token::End, false);
    let mut sets_next_transaction = false;
    while !lexer.rest.is_empty() {
        let token = lexer.next_token();
        let is_call = lexer.peek() == Token::Symbol(b'(');
        used |= !renewed
            & match token {
                Token::UserVariable(_) if in_targets || lexer.peek() == Token::Symbol(b':') => {
                    HIDDEN_VARIABLES
                }
                Token::SystemVariable(name) | Token::Word(name) if is_random_seed(unscoped(name)) => {
                    HIDDEN_SETTINGS
                }
                Token::SystemVariable(name) => state_in_variable(name),
                _ if is_call && token.is("row_count") => ROW_COUNT,
                _ if is_call && token.is("found_rows") => FOUND_ROWS,
                _ if is_call && token.is("last_insert_id") => INSERT_ID,
                _ if is_call && token.is("get_lock") => HIDDEN_LOCKS,
                _ if is_call && token.is("lastval") => SEQUENCE,
                _ if !is_call && token.is("currval") && previous == Token::Symbol(b'.') => SEQUENCE,
                _ if token.is("value") && previous.is("previous") => SEQUENCE,
                _ => 0,
            };
        // A program that counts the rows of its own statement does not depend on the session's counts.
        if token == Token::End {
            renewed = renewing;
        } else if token.is_any(&["select", "execute", "call"]) {
            renewing |= ROW_COUNT | FOUND_ROWS;
        } else if !is_call && token.is_any(&["insert", "update", "delete", "replace"]) {
            renewing |= ROW_COUNT;
        }
        if token.is("transaction") && previous.is_any(&["set", "start"]) {
            sets_next_transaction = previous.is("set");
        }
        let continues_list = token == Token::Symbol(b',') || lexer.peek() == Token::Symbol(b',');
        in_targets = token.is("into") || in_targets && continues_list;
        previous = token;
    }
    if sets_next_transaction { used | HIDDEN_SETTINGS } else { used }
}

/// Returns whether the definition may set a variable or create a temporary table. `settings` are the names of the server's
/// system variables.
pub(crate) fn changes_session(definition: &str, settings: &[&str]) -> bool {
    let text = as_code(definition);
    let mut lexer = Lexer::new(text.as_bytes(), Syntax::default());
    let mut previous = Token::End;
    let mut in_call = false;
    let mut in_write = false;
    let mut in_set = false;
    while !lexer.rest.is_empty() {
        let token = lexer.next_token();
        let is_target = previous.is("set") || in_set && previous == Token::Symbol(b',');
        let is_assigned = matches!(lexer.peek(), Token::Symbol(b'=' | b':'));
        let is_change = match token {
            Token::UserVariable(_) => in_call || is_target && is_assigned,
            Token::SystemVariable(_) => is_target && is_assigned,
            _ if is_target && is_assigned => in_set && token.is_any(settings),
            _ if is_target => token.is_any(&["session", "local", "names", "character", "charset", "role"]),
            _ => token.is("table") && previous.is("temporary"),
        };
        if is_change {
            return true;
        }
        if token == Token::End {
            in_call = false;
            in_set = false;
        }
        in_call |= token.is("call");
        // The SET of a write assigns columns, which can have the name of a variable.
        in_set |= token.is("set") && !in_write;
        in_write |= token.is_any(&["insert", "update", "replace"]);
        in_write &= token != Token::End && !token.is_any(&["then", "else", "do", "begin"]);
        previous = token;
    }
    false
}

/// Servers do not preserve the escapes in a definition, so strings and comments are searched like code.
fn as_code(definition: &str) -> String {
    definition.replace(['\'', '"', '`', '#', '-', '/'], " ")
}

pub(super) fn is_random_seed(name: &[u8]) -> bool {
    Token::Word(name).is_any(&["rand_seed1", "rand_seed2"])
}

/// Returns the [`super::leftover`] value that a system variable shows. The name may include a scope.
pub(super) fn state_in_variable(name: &[u8]) -> u16 {
    match Token::Word(unscoped(name)) {
        name if name.is_any(&["warning_count", "error_count"]) => WARNINGS,
        name if name.is_any(&["identity", "last_insert_id"]) => INSERT_ID,
        name if name.is("last_gtid") => SEQUENCE,
        _ => 0,
    }
}
