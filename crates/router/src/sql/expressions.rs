//! Finds the variables and functions in a statement.

use super::{
    Access, Effect, Kind, LockName, Statement, definition, functions, leftover, plain_name, unscoped,
};
use crate::reason::PinReason;
use xenon_dialect::lexer::{Lexer, Token};

/// Tables that show the session's system variables.
const VARIABLE_TABLES: [&str; 3] = ["session_variables", "system_variables", "variables_by_thread"];

impl Statement {
    /// Consumes the rest of one statement and notes the variables and functions in it.
    pub(super) fn scan(&mut self, first: Token<'_>, lexer: &mut Lexer<'_>) {
        let is_call = first.is("call");
        // In these statements `@` introduces the host of an account, and functions are not called.
        let mut is_definition = self.kind == Kind::Other
            && first.is_any(&["create", "alter", "drop", "grant", "revoke", "rename", "show"])
            && !lexer.peek().is_any(&["table", "temporary"]);
        let mut expects_columns = first.is_any(&["insert", "replace", "create", "alter"]);
        let (mut previous, mut in_targets) = (first, first.is_any(&["get", "load"]));
        let mut uses_tables = self.kind == Kind::Write;
        let mut follows_parameter = false;
        let mut checks_lock = false;
        let mut before_previous = Token::End;
        self.may_read_tables |= first.is_any(&["table", "handler"]);
        loop {
            let token = lexer.next_token();
            match token {
                Token::End => break,
                // A client that has seen ids may use one later, when it belongs to a session on another server.
                Token::Word(name) | Token::Quoted(name)
                    if (first.is("show") || previous == Token::Symbol(b'.') || previous.is("from"))
                        && Token::Word(name).is("processlist") =>
                {
                    self.add(Effect::Pin(PinReason::ConnectionId));
                }
                // The condition of SHOW can call functions.
                Token::Word(_) if first.is("show") && token.is("where") => is_definition = false,
                _ if is_definition => {}
                Token::Symbol(b'(') if previous.is("connection_id") => {
                    // `IS_USED_LOCK(name) = CONNECTION_ID()` does not show the id.
                    if !checks_lock || before_previous != Token::Symbol(b'=') {
                        self.add(Effect::Pin(PinReason::ConnectionId));
                    }
                }
                Token::Symbol(b'(') if !expects_columns && !names_result_columns(*lexer) => {
                    // With its schema, a stored function can have the name of a built-in one.
                    self.may_call_function |= before_previous == Token::Symbol(b'.');
                    checks_lock |= previous.is("is_used_lock");
                    self.function(previous, *lexer, follows_parameter);
                }
                Token::Symbol(b'?') => follows_parameter = true,
                Token::UserVariable(name) => {
                    let next = lexer.peek();
                    let is_assigned = first.is("set")
                        && (previous == first || previous == Token::Symbol(b','))
                        && next == Token::Symbol(b'=');
                    let access = match () {
                        () if in_targets || is_assigned || next == Token::Symbol(b':') => Access::Write,
                        () if is_call => Access::Argument,
                        () => Access::Read,
                    };
                    self.add(plain_name(name).map_or(Effect::Pin(PinReason::Variable), |name| {
                        Effect::UserVariable { name, access }
                    }));
                }
                Token::SystemVariable(name) if Token::Word(unscoped(name)).is("pseudo_thread_id") => {
                    self.add(Effect::Pin(PinReason::ConnectionId));
                }
                Token::SystemVariable(name) => self.read(definition::state_in_variable(name)),
                Token::Word(name) | Token::Quoted(name) if Token::Word(name).is_any(&VARIABLE_TABLES) => {
                    self.read(leftover::INSERT_ID)
                }
                Token::Word(_) => {
                    in_targets = token.is("into") || first.is_any(&["get", "load"]);
                    expects_columns = expects_columns && !token.is_any(&["values", "value", "select", "set"]);
                    uses_tables |= previous.is("from") && !token.is("dual");
                    self.may_read_tables |= token.is("table") || token.is("from") && !lexer.peek().is("dual");
                    self.locks_rows |= previous.is("for") && token.is_any(&["update", "share"])
                        || previous.is("share") && token.is("mode");
                    self.depends_on_first_run |= previous.is("into")
                        && token.is_any(&["outfile", "dumpfile"])
                        || previous.is("next") && token.is("value")
                        || token.is("nextval")
                        || previous.is("consistent") && token.is("snapshot");
                    self.returns_changed_rows |= token.is("returning");
                    self.calculates_found_rows |= token.is("sql_calc_found_rows");
                    if token.is("currval") || token.is("value") && previous.is("previous") {
                        self.read(leftover::SEQUENCE);
                    }
                }
                Token::Quoted(_) => uses_tables |= previous.is("from"),
                Token::Symbol(_) => {}
            }
            before_previous = std::mem::replace(&mut previous, token);
        }
        self.uses_tables = uses_tables;
        self.renews |= leftover::ROW_COUNT;
        if first.is("select") {
            self.renews |= leftover::FOUND_ROWS;
        }
        if uses_tables {
            self.renews |= leftover::WARNINGS;
        }
    }

    fn function(&mut self, name: Token<'_>, arguments: Lexer<'_>, follows_parameter: bool) {
        let (Token::Word(text) | Token::Quoted(text)) = name else { return };
        match Token::Word(text) {
            name if name.is("row_count") => self.read(leftover::ROW_COUNT),
            name if name.is("found_rows") => self.read(leftover::FOUND_ROWS),
            name if name.is("last_insert_id") => self.read(leftover::INSERT_ID),
            name if name.is("lastval") => self.read(leftover::SEQUENCE),
            name if name.is("get_lock") => {
                self.add(Effect::GetLock(LockName::parse(arguments, follows_parameter)))
            }
            name if name.is("release_lock") => {
                self.add(Effect::ReleaseLock(LockName::parse(arguments, follows_parameter)))
            }
            name if name.is("release_all_locks") => self.add(Effect::ReleaseAllLocks),
            name if name.is_any(&["service_get_read_locks", "service_get_write_locks"]) => {
                self.add(Effect::OtherLock(PinReason::NamedLock))
            }
            _ => self.may_call_function = self.may_call_function || !functions::is_built_in(text),
        }
    }
}

/// Returns whether an opening parenthesis begins the column list of `WITH name (a, b) AS (…)`.
fn names_result_columns(mut lexer: Lexer<'_>) -> bool {
    while matches!(lexer.next_token(), Token::Word(_) | Token::Quoted(_)) {
        match lexer.next_token() {
            Token::Symbol(b',') => {}
            Token::Symbol(b')') => return lexer.accept(&["as"]) && lexer.peek() == Token::Symbol(b'('),
            _ => return false,
        }
    }
    false
}
