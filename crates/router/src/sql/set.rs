//! Finds the targets of a SET statement.

use super::definition::is_random_seed;
use super::{Binlog, Effect, Statement};
use crate::reason::PinReason;
use xenon_dialect::lexer::{Lexer, Token};

pub(super) const ACCESS_MODE: [&str; 2] = ["transaction_read_only", "tx_read_only"];
const ISOLATION: [&str; 2] = ["transaction_isolation", "tx_isolation"];
const GLOBAL: [&str; 3] = ["global", "persist", "persist_only"];
const SESSION: [&str; 2] = ["session", "local"];

impl Statement {
    pub(super) fn set(&mut self, mut rest: Lexer<'_>) {
        self.explains_change = true;
        // A scope keyword applies to the following assignments too.
        let mut is_global = false;
        loop {
            let names_session = rest.accept(&SESSION);
            is_global = rest.accept(&GLOBAL) || is_global && !names_session;
            match rest.next_token() {
                Token::End => return,
                Token::UserVariable(_) => {}
                target if target.is("transaction") => {
                    self.allows_writes |= rest.has(&["write"]);
                    return self.add(if names_session || is_global {
                        Effect::Settings
                    } else {
                        Effect::NextTransaction
                    });
                }
                target if target.is_any(&["role", "default", "password"]) => {
                    return self.add(Effect::Settings);
                }
                target if target.is_any(&["names", "character", "char", "charset"]) => {
                    self.add(Effect::Settings)
                }
                Token::SystemVariable(name) => match name.iter().position(|byte| *byte == b'.') {
                    Some(dot) if Token::Word(&name[..dot]).is_any(&GLOBAL) => {}
                    Some(dot) if Token::Word(&name[..dot]).is_any(&SESSION) => {
                        self.assign(&name[dot + 1..], rest)
                    }
                    _ => {
                        if Token::Word(name).is_any(&ACCESS_MODE) || Token::Word(name).is_any(&ISOLATION) {
                            self.add(Effect::NextTransaction);
                        }
                        self.assign(name, rest);
                    }
                },
                _ if is_global => {}
                Token::Word(name) | Token::Quoted(name)
                    if matches!(rest.peek(), Token::Symbol(b'=' | b':')) =>
                {
                    self.assign(name, rest)
                }
                _ => self.add(Effect::Pin(PinReason::Variable)),
            }
            if !rest.skip_past(|token| token == Token::Symbol(b',')) {
                return;
            }
        }
    }

    pub(super) fn assign(&mut self, name: &[u8], mut rest: Lexer<'_>) {
        let word = Token::Word(name);
        self.allows_writes |= name.is_empty() || word.is_any(&ACCESS_MODE);
        // Every reply carries the first; the others are read before every move.
        if word.is_any(&["autocommit", "last_insert_id", "identity"]) {
            return;
        }
        self.add(Effect::Settings);
        if is_random_seed(name) {
            self.add(Effect::Pin(PinReason::Variable));
        } else if word.is("session_track_state_change") {
            self.add(Effect::TracksChanges);
        } else if word.is("sql_log_bin") {
            rest.skip_past(|token| token == Token::Symbol(b'='));
            let value = match rest.next_token() {
                Token::Quoted(text) => Token::Word(text),
                token => token,
            };
            let is_whole = matches!(rest.peek(), Token::End | Token::Symbol(b',')) || rest.peek().is("for");
            let binlog = if is_whole && value.is_any(&["1", "on", "true"]) {
                Binlog::Kept
            } else if is_whole && value.is_any(&["0", "off", "false"]) {
                Binlog::Off
            } else {
                Binlog::Computed
            };
            self.binlog = self.binlog.max(binlog);
        }
    }
}
