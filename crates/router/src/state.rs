//! What of a session would be lost on another server, and what can be said there again.

use crate::link::{HEADER, header};
use crate::reply::{PreparedOk, SessionInfo};
use crate::statement::{Kind, Statement};
use mysql_common::constants::StatusFlags;
use std::collections::BTreeMap;

/// SET statements that are said again, and their length together.
const SETTINGS_MAX: usize = 32;
const SETTINGS_MAX_BYTES: usize = 8 << 10;
/// The texts of prepared statements together. The server bounds their number.
const PREPARED_MAX_BYTES: usize = 1 << 20;

/// The state of one session.
#[derive(Debug, Default)]
pub(crate) struct State {
    /// As the server has said last.
    pub(crate) in_transaction: bool,
    /// Why it stays where it is, for good.
    tied: Option<&'static str>,
    /// Why it stays until locks are released.
    locks: Option<&'static str>,
    /// The next statement belongs to the one before.
    once: bool,
    /// The default schema, where a statement has changed it.
    pub(crate) schema: Option<Vec<u8>>,
    settings: Vec<Vec<u8>>,
    pub(crate) last_insert_id: u64,
    prepared: BTreeMap<u32, Prepared>,
    last_prepared: u32,
}

/// A prepared statement, by the number that its client knows.
#[derive(Debug, Clone, Default)]
pub(crate) struct Prepared {
    pub(crate) text: Vec<u8>,
    parameters: usize,
    /// As the client has sent them last.
    types: Vec<u8>,
    /// The login at the server for which `id` counts.
    pub(crate) login: u64,
    pub(crate) id: u32,
    /// That server knows the types.
    typed: bool,
    /// It has a cursor, or parameters that were sent ahead.
    pub(crate) is_open: bool,
}

impl State {
    /// Why the session cannot be taken along now.
    pub(crate) fn stays(&self) -> Option<&'static str> {
        let transaction = self.in_transaction.then_some("a transaction");
        transaction.or_else(|| self.stays_without_transaction())
    }

    /// The same, if its transaction is rolled back.
    pub(crate) fn stays_without_transaction(&self) -> Option<&'static str> {
        let open = self.prepared.values().any(|prepared| prepared.is_open).then_some("an open cursor");
        let once = self.once.then_some("a setting for the next transaction");
        self.tied.or(self.locks).or(open).or(once)
    }

    /// A statement was answered without an error, in the end with `info`.
    pub(crate) fn on_done(&mut self, statement: Option<Statement>, text: Option<&[u8]>, info: &SessionInfo) {
        self.in_transaction = info.status.contains(StatusFlags::SERVER_STATUS_IN_TRANS);
        if info.last_insert_id != 0 {
            self.last_insert_id = info.last_insert_id;
        }
        if let Some(schema) = &info.schema {
            self.schema = Some(schema.clone());
        }
        let Some(statement) = statement else { return };
        self.once = statement.kind == Kind::SetOnce;
        if statement.unlocks {
            self.locks = None;
        }
        match (statement.leaves, text) {
            (Some(locks), _) if locks.starts_with("locks") => self.locks = Some(locks),
            (Some(other), _) => self.tied = Some(other),
            (None, Some(text)) if statement.kind == Kind::Set => self.keep(text),
            (None, _) if statement.sets_for_itself => {}
            (None, _) if info.changed && info.schema.is_none() && statement.kind != Kind::SetOnce => {
                self.tied = Some("temporary tables or variables");
            }
            (None, _) => {}
        }
    }

    fn keep(&mut self, text: &[u8]) {
        // Pools say the same with every use.
        self.settings.retain(|kept| kept != text);
        self.settings.push(text.to_vec());
        let bytes: usize = self.settings.iter().map(Vec::len).sum();
        if self.settings.len() > SETTINGS_MAX || bytes > SETTINGS_MAX_BYTES {
            self.settings.clear();
            self.tied = Some("many settings");
        }
    }

    /// What is to be executed on another server.
    pub(crate) fn settings(&self) -> &[Vec<u8>] {
        &self.settings
    }

    /// COM_RESET_CONNECTION: all but the default schema is as after a login.
    pub(crate) fn reset(&mut self) {
        *self = State { schema: self.schema.take(), last_prepared: self.last_prepared, ..State::default() };
    }

    /// A statement was prepared at the server. Returns the number by which its client knows it.
    pub(crate) fn prepare(&mut self, text: &[u8], ok: PreparedOk, login: u64) -> u32 {
        self.last_prepared = self.last_prepared.wrapping_add(1).max(1);
        let bytes: usize = self.prepared.values().map(|prepared| prepared.text.len()).sum();
        if bytes + text.len() > PREPARED_MAX_BYTES {
            self.tied = Some("many prepared statements");
        }
        let text = if self.tied.is_none() { text.to_vec() } else { Vec::new() };
        let prepared =
            Prepared { text, parameters: ok.parameters.into(), login, id: ok.id, ..Prepared::default() };
        self.prepared.insert(self.last_prepared, prepared);
        self.last_prepared
    }

    pub(crate) fn prepared(&mut self, number: u32) -> Option<&mut Prepared> {
        self.prepared.get_mut(&number)
    }

    pub(crate) fn close(&mut self, number: u32) -> Option<Prepared> {
        self.prepared.remove(&number)
    }
}

impl Prepared {
    /// The statement was prepared again, at another server.
    pub(crate) fn again(&mut self, ok: PreparedOk, login: u64) {
        (self.id, self.login, self.typed) = (ok.id, login, false);
    }

    /// Makes a whole COM_STMT_EXECUTE fit for the server: with its number for the statement, and with the types of the
    /// parameters, which a client sends only once.
    pub(crate) fn address(&mut self, packet: &mut Vec<u8>) {
        const NUMBER: usize = HEADER + 1;
        const PARAMETERS: usize = HEADER + 10;
        if let Some(number) = packet.get_mut(NUMBER..NUMBER + 4) {
            number.copy_from_slice(&self.id.to_le_bytes());
        }
        if self.parameters == 0 {
            return;
        }
        let flag = PARAMETERS + self.parameters.div_ceil(8);
        let types = flag + 1..flag + 1 + 2 * self.parameters;
        match packet.get(flag) {
            Some(1) => {
                let Some(given) = packet.get(types) else { return };
                self.types = given.to_vec();
                self.typed = true;
            }
            Some(0) if !self.typed && !self.types.is_empty() => {
                packet.splice(flag..=flag, std::iter::once(1).chain(self.types.iter().copied()));
                let (len, number) = (packet.len() - HEADER, packet.get(HEADER - 1).copied().unwrap_or(0));
                packet.splice(..HEADER, header(len, number));
                self.typed = true;
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done(state: &mut State, text: &str, info: &SessionInfo) {
        state.on_done(Some(Statement::of(text.as_bytes())), Some(text.as_bytes()), info);
    }

    #[test]
    fn settings_are_taken_along_and_variables_are_not() {
        let mut state = State::default();
        let changed = SessionInfo { changed: true, ..SessionInfo::default() };
        for text in ["SET NAMES latin1", "SET autocommit=1", "SET NAMES latin1", "INSERT INTO t VALUES (1)"] {
            let info = if text.starts_with("SET") { &changed } else { &SessionInfo::default() };
            done(&mut state, text, info);
        }
        assert_eq!(state.settings(), [b"SET autocommit=1".to_vec(), b"SET NAMES latin1".to_vec()]);
        assert_eq!(state.stays(), None);
        done(&mut state, "SET STATEMENT max_statement_time=5 FOR DELETE FROM t", &changed);
        assert_eq!((state.stays(), state.settings().len()), (None, 2));
        let moved = SessionInfo { changed: true, schema: Some(b"shop".to_vec()), ..SessionInfo::default() };
        done(&mut state, "USE shop", &moved);
        assert_eq!((state.stays(), state.schema.as_deref()), (None, Some(&b"shop"[..])));

        done(&mut state, "CREATE TEMPORARY TABLE x (i INT)", &changed);
        assert_eq!(state.stays(), Some("temporary tables or variables"));
        state.reset();
        assert_eq!((state.stays(), state.settings().len(), state.schema.is_some()), (None, 0, true));
    }

    #[test]
    fn every_result_of_an_answer_counts() {
        let changed = SessionInfo { changed: true, ..SessionInfo::default() };
        let moved = SessionInfo { schema: Some(b"shop".to_vec()), ..changed.clone() };
        for (text, first, second, stays) in [
            ("CREATE TEMPORARY TABLE x (i INT); DO 1", &changed, &SessionInfo::default(), true),
            ("USE shop; CREATE TEMPORARY TABLE x (i INT)", &moved, &changed, true),
            ("USE shop; DO 1", &moved, &SessionInfo::default(), false),
        ] {
            let mut state = State::default();
            done(&mut state, text, &first.clone().and_then(second.clone()));
            assert_eq!((state.stays().is_some(), state.schema.is_some()), (stays, !stays), "{text}");
        }
    }

    #[test]
    fn some_things_end_by_themselves() {
        let mut state = State::default();
        let none = SessionInfo::default();
        done(&mut state, "LOCK TABLES t READ", &none);
        assert!(state.stays().is_some());
        done(&mut state, "UNLOCK TABLES", &none);
        assert_eq!(state.stays(), None);
        done(&mut state, "SET TRANSACTION READ ONLY", &none);
        assert!(state.stays().is_some());
        let begun = SessionInfo { status: StatusFlags::SERVER_STATUS_IN_TRANS, ..SessionInfo::default() };
        done(&mut state, "BEGIN", &begun);
        assert_eq!((state.stays(), state.stays_without_transaction()), (Some("a transaction"), None));
        done(&mut state, "COMMIT", &none);
        assert_eq!(state.stays(), None);
        for number in 0..=SETTINGS_MAX {
            done(&mut state, &format!("SET SESSION lock_wait_timeout={number}"), &none);
        }
        assert_eq!(state.stays(), Some("many settings"));
    }

    /// Two parameters: bitmap, whether types follow, types, values.
    #[test]
    fn a_server_that_has_not_seen_the_types_is_told_them() {
        let mut state = State::default();
        let number = state.prepare(b"INSERT INTO t VALUES (?, ?)", PreparedOk { id: 70, parameters: 2 }, 1);
        let prepared = state.prepared(number).expect("it is there");
        let head = |len: u8, id: u8| vec![len, 0, 0, 0, 0x17, id, 0, 0, 0, 0, 1, 0, 0, 0];
        let first = [&[0, 1, 3, 0, 8, 0][..], &[5; 12]].concat();
        let mut packet = [head(28, 1), first.clone()].concat();
        prepared.address(&mut packet);
        assert_eq!(packet, [head(28, 70), first].concat());

        let later = [&[0, 0][..], &[6; 12]].concat();
        let mut packet = [head(24, 1), later.clone()].concat();
        prepared.address(&mut packet);
        assert_eq!(packet, [head(24, 70), later.clone()].concat(), "this server knows them");

        prepared.again(PreparedOk { id: 3, parameters: 2 }, 2);
        let mut packet = [head(24, 1), later].concat();
        prepared.address(&mut packet);
        assert_eq!(packet, [head(28, 3), [&[0, 1, 3, 0, 8, 0][..], &[6; 12]].concat()].concat());
        assert!(state.close(number).is_some() && state.close(number).is_none());
    }

    proptest::proptest! {
        #[test]
        fn any_packet_will_do(mut packet: Vec<u8>, parameters: u16, types: Vec<u8>) {
            let mut prepared = Prepared { parameters: parameters.into(), types, ..Prepared::default() };
            prepared.address(&mut packet);
        }
    }
}
