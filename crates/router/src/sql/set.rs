//! Finds the targets of a SET statement.

use super::{Effect, Statement, plain_name};
use crate::sessions::PinReason;
use xenon_dialect::lexer::{Lexer, Token};

pub(super) const ACCESS_MODE: [&str; 2] = ["transaction_read_only", "tx_read_only"];
const ISOLATION: [&str; 2] = ["transaction_isolation", "tx_isolation"];
const GLOBAL: [&str; 3] = ["global", "persist", "persist_only"];
const SESSION: [&str; 2] = ["session", "local"];
/// Prefixes of variables whose effect cannot be recreated from their value.
const NOT_COPYABLE: [&str; 8] =
    ["timestamp", "insert_id", "rand_seed", "gtid_", "pseudo_", "server_id", "profiling", "optimizer_trace"];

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
                    Some(dot) if Token::Word(&name[..dot]).is_any(&SESSION) => self.assign(&name[dot + 1..]),
                    _ => {
                        if Token::Word(name).is_any(&ACCESS_MODE) || Token::Word(name).is_any(&ISOLATION) {
                            self.add(Effect::NextTransaction);
                        }
                        self.assign(name);
                    }
                },
                _ if is_global => {}
                Token::Word(name) | Token::Quoted(name)
                    if matches!(rest.peek(), Token::Symbol(b'=' | b':')) =>
                {
                    self.assign(name)
                }
                _ => self.add(Effect::Pin(PinReason::Variable)),
            }
            if !rest.skip_past(|token| token == Token::Symbol(b',')) {
                return;
            }
        }
    }

    fn assign(&mut self, name: &[u8]) {
        self.allows_writes |= name.is_empty() || Token::Word(name).is_any(&ACCESS_MODE);
        match plain_name(name) {
            // Every reply carries the first; the others are read before every move.
            Some(name) if ["autocommit", "last_insert_id", "identity"].contains(&name.as_str()) => {}
            Some(name) if !NOT_COPYABLE.iter().any(|prefix| name.starts_with(prefix)) => {
                self.add(Effect::SystemVariable(name))
            }
            _ => self.add(Effect::Pin(PinReason::Variable)),
        }
    }
}
