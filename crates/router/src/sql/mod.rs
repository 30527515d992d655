//! Finds the session state that a statement names.
//!
//! The text is read only for what a server does not show: the names of user variables, temporary tables and locks, and the
//! statements that a drain must wait for. Values always come from the server.

mod definition;
mod expressions;
mod functions;
mod kill;
mod lock_name;
mod set;
#[cfg(test)]
mod tests;

use crate::reason::PinReason;
pub(crate) use definition::{changes_session, state_used_by};
pub(crate) use kill::soften_kills;
pub(crate) use lock_name::LockName;
pub(crate) use xenon_dialect::lexer::Syntax;
use xenon_dialect::lexer::{Lexer, Token};

/// A text with more effects pins its session.
const EFFECTS_MAX: usize = 1000;
/// A COMMIT with longer comments might not fit the server's smallest packet together with its tag.
const PLAIN_COMMIT_BYTES_MAX: usize = 900;

/// Bits for the values that a statement leaves for later ones.
pub(crate) mod leftover {
    pub(crate) const WARNINGS: u16 = 1;
    pub(crate) const ROW_COUNT: u16 = 2;
    pub(crate) const FOUND_ROWS: u16 = 4;
    pub(crate) const INSERT_ID: u16 = 8;
    pub(crate) const SEQUENCE: u16 = 16;
    /// Locks and user variables that a trigger or view may have created without a report from the server.
    pub(crate) const HIDDEN_LOCKS: u16 = 32;
    pub(crate) const HIDDEN_VARIABLES: u16 = 64;
    /// Settings that a routine may have changed and that no variable shows: `SET TRANSACTION` and the random seed.
    pub(crate) const HIDDEN_SETTINGS: u16 = 128;
    /// Variables and temporary tables that a view or a trigger has changed in a statement whose reply could not report it.
    pub(crate) const VIEW_CHANGES: u16 = 256;
    pub(crate) const TRIGGER_CHANGES: u16 = 512;
    pub(crate) const DIAGNOSTICS: u16 = WARNINGS | ROW_COUNT | FOUND_ROWS;
}

/// How a text relates to transactions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Reads rows, and never commits an open transaction.
    Read,
    /// Changes rows, and never commits an open transaction.
    Write,
    Set,
    Begin,
    Commit,
    /// Rolls the whole transaction back.
    Rollback,
    /// Runs several statements, some of which may commit before another fails.
    Compound,
    /// Any other single statement. It may commit implicitly.
    #[default]
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TableName {
    pub(crate) schema: Option<Vec<u8>>,
    pub(crate) name: Vec<u8>,
}

/// A statement's effect on its session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Changes the schema, the role or a system variable.
    Settings,
    /// Sets `session_track_state_change`, whose reports the client then expects.
    TracksChanges,
    UserVariable {
        name: String,
        access: Access,
    },
    /// Sets characteristics for the next transaction only.
    NextTransaction,
    CreateTemporary(TableName),
    DropTable(TableName),
    RenameTable,
    GetLock(LockName),
    ReleaseLock(LockName),
    ReleaseAllLocks,
    LockTables,
    /// `FLUSH TABLES WITH READ LOCK`. Unlike `LOCK TABLES`, it outlasts the start of a transaction.
    LockAllTables,
    UnlockTables,
    /// Takes a lock whose release the port does not follow.
    OtherLock(PinReason),
    BeginXa,
    EndXa,
    Pin(PinReason),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    /// An argument of a procedure, in either direction.
    Argument,
}

/// What a text does to `sql_log_bin`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Binlog {
    /// The text switches it on, or leaves it alone.
    #[default]
    Kept,
    /// Only the server knows the new value.
    Computed,
    Off,
}

/// A `KILL` with a literal id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Kill {
    pub(crate) id: u32,
    /// The id's offset and length in the text.
    pub(crate) at: usize,
    pub(crate) len: usize,
    pub(crate) query_only: bool,
}

/// The analysis of one command's text, which can have several statements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) kind: Kind,
    pub(crate) effects: Vec<Effect>,
    pub(crate) kills: Vec<Kill>,
    /// The [`leftover`] values of earlier commands that the text reads, and those that it replaces.
    pub(crate) reads: u16,
    pub(crate) renews: u16,
    pub(crate) calls_procedure: bool,
    /// The names after `CALL`, each split at its dots and in lower case.
    pub(crate) called: Vec<Vec<String>>,
    /// The text runs statements that the port cannot see, and that need not be in any stored object.
    pub(crate) is_dynamic: bool,
    pub(crate) may_call_function: bool,
    /// The text may change rows, definitions or accounts.
    pub(crate) changes_data: bool,
    /// The text has a locking read.
    pub(crate) locks_rows: bool,
    pub(crate) binlog: Binlog,
    /// The statement adds one to the session's counters of created tables, table locks or flushes.
    pub(crate) is_counted: bool,
    /// The only result is that of one `GET_LOCK()`.
    pub(crate) returns_lock_result: bool,
    /// The last statement names a table.
    pub(crate) uses_tables: bool,
    /// The text has a keyword after which a table can follow, in any form.
    pub(crate) may_read_tables: bool,
    /// The text accounts for a state change that the server reports.
    pub(crate) explains_change: bool,
    /// Every statement is a SET or a USE.
    pub(crate) only_sets: bool,
    pub(crate) calculates_found_rows: bool,
    /// The text can make transactions READ WRITE.
    pub(crate) allows_writes: bool,
    /// The text begins with CREATE, so its semicolons may belong to the body of a stored program.
    pub(crate) may_define_program: bool,
    pub(crate) prepares_xa: bool,
    /// The text writes a file, draws from a sequence or fixes a snapshot. A second execution would not be the same.
    pub(crate) depends_on_first_run: bool,
    pub(crate) only_shows: bool,
    /// The text commits without chaining or releasing, and means the same behind another statement.
    pub(crate) is_plain_commit: bool,
    pub(crate) sets_savepoint: bool,
    /// The text has `RETURNING`.
    pub(crate) returns_changed_rows: bool,
}

impl Statement {
    /// Returns the analysis of a text that the port cannot read.
    pub(crate) fn opaque() -> Statement {
        let effects = vec![Effect::Pin(PinReason::UnknownState)];
        Statement { kind: Kind::Compound, effects, changes_data: true, ..Statement::default() }
    }

    pub(crate) fn parse(text: &[u8], syntax: Syntax) -> Statement {
        let (mut statement, mut lexer, mut count) = (Statement::default(), Lexer::new(text, syntax), 0);
        let mut open_blocks = 0;
        while !lexer.rest.is_empty() {
            let earlier_binlog = statement.binlog;
            let earlier_calls = statement.called.len();
            let mut first = lexer.next_token();
            if first.is("set") && lexer.accept(&["statement"]) {
                // MariaDB reports the variables of SET STATEMENT … FOR, although it restores them afterwards.
                statement.explains_change = true;
                statement.allows_writes |= lexer.has(&set::ACCESS_MODE);
                let mut assignments = lexer;
                if assignments.skip_past(|token| token.is_any(&["for", "sql_log_bin"]))
                    && assignments.peek() == Token::Symbol(b'=')
                {
                    statement.assign(b"sql_log_bin", assignments);
                }
                lexer.skip_past(|token| token.is("for"));
                first = lexer.next_token();
            }
            if first != Token::End {
                count += 1;
                statement.only_sets = (count == 1 || statement.only_sets) && first.is_any(&["set", "use"]);
                statement.kind = statement.classify(first, lexer, text.len());
                statement.may_define_program |=
                    count == 1 && first.is("create") && statement.effects.is_empty();
                // The body of a stored program does not run now.
                if open_blocks > 0 {
                    statement.binlog = earlier_binlog;
                    statement.called.truncate(earlier_calls);
                }
                open_blocks = blocks_after(open_blocks, first, lexer);
                statement.scan(first, &mut lexer);
            }
        }
        if count > 1 || lexer.is_conditional {
            statement.kind = Kind::Compound;
        }
        // The server may have skipped the GLOBAL that seems to apply to a later assignment.
        if lexer.is_conditional && statement.only_sets {
            statement.add(Effect::Settings);
        }
        let is_ambiguous =
            syntax.double_byte && text.windows(2).any(|pair| matches!(pair, [0x80..=0xFF, b'\\' | b'`']));
        if is_ambiguous || statement.effects.len() >= EFFECTS_MAX {
            statement.kind = Kind::Compound;
            statement.effects = Statement::opaque().effects;
        }
        let lock_calls = statement.effects.iter().filter(|effect| matches!(effect, Effect::GetLock(_)));
        statement.is_plain_commit &= statement.kind == Kind::Commit
            && !statement.explains_change
            && text.len() <= PLAIN_COMMIT_BYTES_MAX
            && !text.trim_ascii_end().split_last().is_some_and(|(_, start)| start.contains(&b';'));
        statement.returns_lock_result &= statement.kind == Kind::Read && lock_calls.count() == 1;
        statement
    }

    pub(crate) fn runs_program(&self) -> bool {
        self.calls_procedure || self.may_call_function
    }

    pub(crate) fn may_write(&self) -> bool {
        self.changes_data || self.may_call_function
    }

    /// Returns whether the text shows no effect that outlasts a rollback. Stored objects can still have one.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.effects.is_empty() && self.kills.is_empty() && !self.runs_program() && !self.depends_on_first_run
    }

    /// Returns whether the text is one statement that changes nothing.
    pub(crate) fn only_reads(&self) -> bool {
        let is_read = self.kind == Kind::Read || self.kind == Kind::Other && self.only_shows;
        is_read && !self.changes_data && !self.sets_savepoint && self.is_repeatable()
    }

    pub(crate) fn releases_lock(&self) -> bool {
        self.effects.iter().any(|effect| matches!(effect, Effect::ReleaseLock(_) | Effect::ReleaseAllLocks))
    }

    /// Returns whether a drain would have to wait for further statements after this one, even with autocommit.
    pub(crate) fn opens_work(&self) -> bool {
        use Effect::{BeginXa, GetLock, LockAllTables, LockTables, NextTransaction};
        let opens = |effect: &Effect| {
            matches!(effect, BeginXa | GetLock(_) | LockAllTables | LockTables | NextTransaction)
        };
        matches!(self.kind, Kind::Begin | Kind::Compound) || self.effects.iter().any(opens)
    }

    fn add(&mut self, effect: Effect) {
        if self.effects.len() < EFFECTS_MAX {
            self.effects.push(effect);
        }
    }

    /// Adds an effect that servers report as a state change.
    fn add_reported(&mut self, effect: Effect) {
        self.explains_change = true;
        self.add(effect);
    }

    fn read(&mut self, values: u16) {
        self.reads |= values & !self.renews;
    }

    /// Interprets the first words of one statement.
    fn classify(&mut self, first: Token<'_>, mut rest: Lexer<'_>, text_len: usize) -> Kind {
        let mut buffer = [0; 12];
        let keyword = match first {
            Token::Symbol(b'(') => return Kind::Read,
            Token::Word(word) if word.len() <= buffer.len() => {
                buffer[..word.len()].copy_from_slice(word);
                buffer.make_ascii_lowercase();
                &buffer[..word.len()]
            }
            _ => &[],
        };
        // MySQL reports the variables of a SET_VAR hint, although it restores them afterwards.
        self.explains_change |= rest.rest.trim_ascii_start().starts_with(b"/*+");
        self.changes_data |= changes_data(first, rest);
        self.only_shows = matches!(keyword, b"show" | b"describe" | b"desc");
        self.sets_savepoint |= keyword == b"savepoint";
        match keyword {
            b"select" if rest.accept(&["get_lock"]) => {
                self.returns_lock_result = lock_name::is_only_column(rest);
                return Kind::Read;
            }
            b"select" | b"with" | b"do" | b"savepoint" | b"release" => return Kind::Read,
            b"insert" | b"update" | b"delete" | b"replace" => return Kind::Write,
            b"set" => {
                self.set(rest);
                return Kind::Set;
            }
            b"start" if rest.accept(&["transaction"]) => {
                self.allows_writes |= rest.has(&["write"]);
                return Kind::Begin;
            }
            b"begin" if rest.peek() == Token::End || rest.accept(&["work"]) => return Kind::Begin,
            b"commit" if is_plain_commit(rest) || !rest.has(&["chain"]) => {
                self.is_plain_commit = is_plain_commit(rest);
                return Kind::Commit;
            }
            b"rollback" if rest.has(&["to"]) => return Kind::Read,
            b"rollback" => return Kind::Rollback,
            b"call" => {
                self.note_step(first, rest);
                self.calls_procedure = true;
                return Kind::Compound;
            }
            b"show" if rest.peek().is_any(&["warnings", "errors", "count"]) => self.read(leftover::WARNINGS),
            b"show" if rest.has(&["variables"]) && !rest.peek().is("global") => {
                self.read(leftover::INSERT_ID)
            }
            b"get" => self.read(leftover::WARNINGS | leftover::ROW_COUNT),
            b"use" => self.add_reported(Effect::Settings),
            b"prepare" => self.dynamic_sql(rest),
            b"deallocate" | b"drop" if rest.accept(&["prepare"]) => self.explains_change = true,
            b"create" | b"drop" => self.definition(keyword == b"create", rest),
            b"rename" => self.add(Effect::RenameTable),
            b"alter" if rest.has(&["rename"]) => self.add(Effect::RenameTable),
            b"lock" if rest.accept(&["table", "tables"]) => {
                self.is_counted = true;
                self.add(Effect::LockTables);
            }
            // This resets the counters that reveal what stored programs have done.
            b"flush" if rest.has(&["status"]) => self.add(Effect::Pin(PinReason::UnknownState)),
            b"flush" => {
                self.is_counted = true;
                if rest.has(&["lock", "export"]) {
                    self.add(Effect::LockAllTables);
                }
            }
            b"unlock" if rest.accept(&["table", "tables"]) => self.add(Effect::UnlockTables),
            b"lock" | b"backup" => self.add(Effect::OtherLock(PinReason::TableLock)),
            b"handler" => self.add(Effect::Pin(PinReason::Cursor)),
            b"xa" if rest.accept(&["start", "begin"]) => self.add(Effect::BeginXa),
            b"xa" if rest.accept(&["commit", "rollback"]) => self.add(Effect::EndXa),
            b"xa" if rest.accept(&["prepare"]) => self.prepares_xa = true,
            b"kill" => self.kill(rest, text_len),
            _ if first
                .is_any(&["execute", "begin", "if", "case", "for", "while", "loop", "repeat", "declare"])
                || first.is_any(&["else", "elseif", "when"])
                || rest.peek() == Token::Symbol(b':') =>
            {
                self.dynamic_sql(rest);
                self.is_dynamic = true;
                self.changes_data = true;
                self.calls_procedure = true;
                return Kind::Compound;
            }
            _ => {}
        }
        Kind::Other
    }

    /// Notes a SET or a CALL, also one inside a block or a string. Either can switch the binary log off.
    fn note_step(&mut self, first: Token<'_>, mut rest: Lexer<'_>) {
        if first.is("set") {
            rest.accept(&["statement"]);
            let mut set = Statement::default();
            set.set(rest);
            self.binlog = self.binlog.max(set.binlog);
        } else if first.is("call") {
            let mut parts = Vec::new();
            while let Token::Word(part) | Token::Quoted(part) = rest.next_token() {
                parts.push(String::from_utf8_lossy(part).to_lowercase());
                if rest.next_token() != Token::Symbol(b'.') {
                    break;
                }
            }
            self.called.push(parts);
        }
    }

    /// Searches the strings of PREPARE and EXECUTE IMMEDIATE like the definition of a routine.
    fn dynamic_sql(&mut self, mut rest: Lexer<'_>) {
        self.explains_change = true;
        loop {
            let token = rest.next_token();
            self.note_step(token, rest);
            match token {
                Token::End => return,
                Token::Quoted(text) => {
                    let mut inner = Lexer::new(text, Syntax::default());
                    let first = inner.next_token();
                    self.note_step(first, inner);
                    let used = state_used_by(&String::from_utf8_lossy(text));
                    self.read(used & (leftover::DIAGNOSTICS | leftover::SEQUENCE));
                    if used & leftover::HIDDEN_SETTINGS != 0 {
                        self.add(Effect::Pin(PinReason::StoredProgram));
                    }
                }
                _ => {}
            }
        }
    }

    fn definition(&mut self, creates: bool, mut rest: Lexer<'_>) {
        while rest.accept(&["or", "replace"]) {}
        let is_temporary = rest.accept(&["temporary"]);
        if !creates && rest.accept(&["database", "schema"]) {
            return self.add_reported(Effect::Settings);
        }
        self.is_counted = creates && rest.peek().is("table");
        if creates && !is_temporary || !rest.accept(&["table", "tables", "sequence"]) {
            return;
        }
        while rest.accept(&["if", "not", "exists"]) {}
        while let Some(table) = table_name(&mut rest) {
            self.add_reported(if creates {
                Effect::CreateTemporary(table)
            } else {
                Effect::DropTable(table)
            });
            if rest.next_token() != Token::Symbol(b',') {
                break;
            }
        }
    }

    fn kill(&mut self, mut rest: Lexer<'_>, text_len: usize) {
        rest.accept(&["hard", "soft"]);
        let query_only = rest.accept(&["query"]);
        rest.accept(&["connection"]);
        if let Token::Word(digits) = rest.next_token()
            && let Some(id) = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok())
            && rest.peek() == Token::End
            && self.kills.len() < EFFECTS_MAX
        {
            let len = digits.len();
            self.kills.push(Kill { id, at: text_len - rest.rest.len() - len, len, query_only });
        }
    }
}

/// Matches the end of `COMMIT [WORK] [AND NO CHAIN] [NO RELEASE]`.
fn is_plain_commit(mut rest: Lexer<'_>) -> bool {
    for words in [&["work"][..], &["and", "no", "chain"], &["no", "release"]] {
        let mut after = rest;
        if words.iter().all(|word| after.accept(&[word])) {
            rest = after;
        }
    }
    rest.peek() == Token::End
}

/// Returns how many blocks of a stored program are open after this part of a text. It may count too few.
fn blocks_after(open: usize, first: Token<'_>, rest: Lexer<'_>) -> usize {
    if first.is("end") {
        let ends_block = !rest.peek().is_any(&["if", "case", "loop", "while", "repeat", "for"]);
        return open.saturating_sub(usize::from(ends_block));
    }
    let is_in_program = open > 0 || first.is_any(&["create", "alter"]) && names_program(rest);
    open + usize::from(is_in_program && (first.is("begin") || rest.has(&["begin"])))
}

/// Returns whether a CREATE or ALTER concerns a stored program.
fn names_program(mut rest: Lexer<'_>) -> bool {
    let mut words = std::iter::repeat_with(|| rest.next_token())
        .take_while(|token| *token != Token::End && !token.is_any(&["table", "view", "index", "database"]));
    words.any(|token| token.is_any(&["procedure", "function", "trigger", "event", "package"]))
}

fn changes_data(first: Token<'_>, rest: Lexer<'_>) -> bool {
    const ALWAYS: [&str; 12] = [
        "insert", "update", "delete", "replace", "load", "call", "alter", "truncate", "rename", "grant",
        "revoke", "import",
    ];
    first.is_any(&ALWAYS)
        || first.is_any(&["create", "drop"]) && !rest.peek().is_any(&["temporary", "prepare"])
        || first.is("set") && rest.peek().is_any(&["password", "default"])
        || first.is("with") && rest.has(&["update", "delete"])
}

/// Returns the name of a system variable without its scope.
fn unscoped(name: &[u8]) -> &[u8] {
    name.rsplit(|byte| *byte == b'.').next().unwrap_or(name)
}

fn table_name(rest: &mut Lexer<'_>) -> Option<TableName> {
    let part = |token| match token {
        Token::Word(name) | Token::Quoted(name) => Some(name.to_vec()),
        _ => None,
    };
    let name = part(rest.next_token())?;
    if rest.peek() != Token::Symbol(b'.') {
        return Some(TableName { schema: None, name });
    }
    rest.next_token();
    Some(TableName { schema: Some(name), name: part(rest.next_token())? })
}

/// Returns a variable's name in lower case, if it can be written into SQL without quotes in any character set.
pub(crate) fn plain_name(name: &[u8]) -> Option<String> {
    let is_plain = name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_$.".contains(byte));
    (is_plain && (1..=64).contains(&name.len())).then(|| String::from_utf8_lossy(name).to_ascii_lowercase())
}
