//! Prepared statements. A client keeps the ids that the port gave it, while each server has its own.

use super::settings::Settings;
use crate::command::{ARGUMENT, BULK_EXECUTE, CLOSE, Command, EXECUTE, FETCH, LONG_DATA, PREPARE, RESET};
use crate::link::{HEADER, Link, PAYLOAD_MAX};
use crate::reply::{self, PreparedOk, Shape, Summary};
use crate::server::{Failure, Server};
use crate::sql::Statement;
use mysql_common::constants::StatusFlags;
use mysql_common::io::ParseBuf;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The limit for the texts of one session. Further statements work, but do not survive a move.
const TEXT_BYTES_MAX: usize = 4 << 20;
/// Statements are prepared again in batches of this size, which fits the socket buffers while no reply is read.
const BATCH_BYTES: usize = 16 << 10;
/// MariaDB's id for the statement that was prepared last.
const LATEST: u32 = u32::MAX;

#[derive(Debug)]
struct Prepared {
    /// Empty if it was not kept.
    text: Box<[u8]>,
    context: Arc<Settings>,
    statement: Option<Arc<Statement>>,
    parameters: u16,
    /// The parameter types that the client sent last. It does not repeat them.
    types: Vec<u8>,
    server_has_types: bool,
    has_moved: bool,
    /// The server may have parsed the text again under other settings.
    may_be_reparsed: bool,
    /// `None` if the statement could not be prepared again.
    server_id: Option<u32>,
}

#[derive(Debug, Default)]
pub(crate) struct PreparedStatements {
    by_id: BTreeMap<u32, Box<Prepared>>,
    /// The statements that the client has closed, and that a replay of its transaction needs.
    retained: BTreeMap<u32, Box<Prepared>>,
    /// The statements with an open cursor or with long data on the server.
    open: BTreeSet<u32>,
    counter: u32,
    /// 0 if the last preparation failed.
    latest: u32,
    text_bytes: usize,
}

impl PreparedStatements {
    pub(crate) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the first parameter of an execution if it is a string in the command itself.
    pub(super) fn first_text<'a>(&self, command: &'a Command) -> Option<&'a [u8]> {
        const STRING_TYPES: [u8; 4] = [0x0F, 0xFC, 0xFD, 0xFE];
        const NULL_BITMAP: usize = ARGUMENT + 9;
        let id = command.prepared.filter(|id| command.code == EXECUTE && !self.open.contains(id))?;
        let prepared = self.by_id.get(&id)?;
        let place = TypesPosition::find(command, prepared.parameters)?;
        if command.packet.get(NULL_BITMAP)? & 1 != 0 || !STRING_TYPES.contains(prepared.types.first()?) {
            return None;
        }
        let values_at = place.at + if place.is_filled { prepared.types.len() } else { 0 };
        ParseBuf(command.packet.get(values_at..)?).checked_eat_lenenc_str()
    }

    /// MySQL parses a statement again, under the current settings, when the type of a parameter changes. If these differ
    /// from the original ones, the result depends on earlier executions that a new server has not seen.
    pub(super) fn has_same_meaning(&mut self, id: u32, current: &Arc<Settings>) -> bool {
        let Some(prepared) = self.any_mut(id).filter(|prepared| prepared.parameters > 0) else {
            return true;
        };
        prepared.may_be_reparsed |=
            !Arc::ptr_eq(&prepared.context, current) && !prepared.context.parses_like(current);
        !(prepared.may_be_reparsed && prepared.has_moved)
    }

    /// Forgets all statements without reusing their ids.
    pub(super) fn cleared(&self) -> PreparedStatements {
        PreparedStatements { counter: self.counter, ..PreparedStatements::default() }
    }

    /// Records a new statement and returns the client's id for it.
    pub(super) fn add(&mut self, command: &Command, ok: PreparedOk, context: Arc<Settings>) -> u32 {
        loop {
            self.counter = self.counter % (LATEST / 2) + 1;
            if !self.by_id.contains_key(&self.counter) {
                break;
            }
        }
        let text = Some(command.argument()).filter(|text| self.text_bytes + text.len() <= TEXT_BYTES_MAX);
        let prepared = Prepared {
            text: text.unwrap_or_default().into(),
            context,
            statement: command.statement.clone(),
            parameters: ok.parameters,
            types: Vec::new(),
            server_has_types: false,
            has_moved: false,
            may_be_reparsed: false,
            server_id: Some(ok.id),
        };
        self.text_bytes += prepared.text.len();
        self.by_id.insert(self.counter, Box::new(prepared));
        self.latest = self.counter;
        self.counter
    }

    /// Finds a command's statement and notes its parameter types, whether or not the command will reach a server.
    pub(super) fn resolve(&mut self, command: &mut Command) {
        if command.code == PREPARE {
            self.latest = 0;
        }
        if !matches!(command.code, EXECUTE | BULK_EXECUTE | LONG_DATA | CLOSE | RESET | FETCH) {
            return;
        }
        command.prepared = command.id().map(|id| if id == LATEST { self.latest } else { id });
        if matches!(command.code, EXECUTE | BULK_EXECUTE)
            && let Some(prepared) = command.prepared.and_then(|id| self.by_id.get_mut(&id))
        {
            command.statement.clone_from(&prepared.statement);
            if let Some(place) = TypesPosition::find(command, prepared.parameters)
                && place.is_filled
                && let Some(types) =
                    command.packet.get(place.at..place.at + 2 * usize::from(prepared.parameters))
            {
                types.clone_into(&mut prepared.types);
                prepared.server_has_types = false;
            }
        }
    }

    /// Queues a command for the server, with the server's statement id and any types that the server lacks. Returns `None`
    /// if this server cannot run the command.
    pub(crate) fn forward(&mut self, command: &mut Command, server: &mut Link) -> Option<()> {
        if let Some(id) = command.prepared {
            let Some(prepared) = self.by_id.get_mut(&id) else {
                // No statement has the id 0, so the server gives its own error.
                command.overwrite(0, &[0; 4]);
                server.put(&command.packet);
                return Some(());
            };
            command.overwrite(0, &prepared.server_id?.to_le_bytes());
            if command.code == LONG_DATA {
                self.open.insert(id);
            }
            if let Some(place) = TypesPosition::find(command, prepared.parameters)
                && !std::mem::replace(&mut prepared.server_has_types, true)
                && !place.is_filled
                && !prepared.types.is_empty()
            {
                let content = place.fill(command, &prepared.types)?;
                return (content.len() < PAYLOAD_MAX).then(|| server.put_payload(0, &content));
            }
        }
        server.put(&command.packet);
        Some(())
    }

    pub(super) fn on_reply(&mut self, command: &Command, summary: &Summary) {
        let Some(id) = command.prepared else { return };
        let has_cursor = summary.status.is_some_and(|status| {
            status.contains(StatusFlags::SERVER_STATUS_CURSOR_EXISTS)
                && !status.contains(StatusFlags::SERVER_STATUS_LAST_ROW_SENT)
        });
        if has_cursor && command.code == EXECUTE {
            self.open.insert(id);
        } else if command.code != FETCH || !has_cursor && !summary.failed {
            self.open.remove(&id);
        }
    }

    /// Drops the long data and the cursor of a statement whose execution the port rejects, as a failed execution would.
    pub(crate) async fn reset(&mut self, id: u32, server: &mut Server) -> Result<(), Failure> {
        if self.open.remove(&id)
            && let Some(server_id) = self.by_id.get(&id).and_then(|prepared| prepared.server_id)
        {
            server.call(RESET, &server_id.to_le_bytes()).await?;
        }
        Ok(())
    }

    /// Forgets a statement and returns the server's id for it.
    pub(crate) fn close(&mut self, id: u32) -> Option<u32> {
        self.open.remove(&id);
        let prepared = self.by_id.remove(&id)?;
        self.text_bytes -= prepared.text.len();
        prepared.server_id
    }

    /// Closes a statement for the client, and keeps it for a replay. Returns the id to close on the server, unless the
    /// replay is about to use it there.
    pub(crate) fn retain(&mut self, id: u32, awaits_replay: bool) -> Option<u32> {
        self.open.remove(&id);
        let mut prepared = self.by_id.remove(&id)?;
        self.text_bytes -= prepared.text.len();
        let server_id = prepared.server_id.take_if(|_| !awaits_replay);
        self.retained.insert(id, prepared);
        server_id
    }

    /// Forgets the retained statements, and returns the ids of those that the server has.
    pub(crate) fn release_retained(&mut self) -> impl Iterator<Item = u32> + use<> {
        std::mem::take(&mut self.retained).into_values().filter_map(|prepared| prepared.server_id)
    }

    fn any_mut(&mut self, id: u32) -> Option<&mut Box<Prepared>> {
        self.by_id.get_mut(&id).or(self.retained.get_mut(&id))
    }

    /// Returns `None` if the text was not kept.
    pub(crate) fn text_of(&self, id: u32) -> Option<&[u8]> {
        let prepared = self.by_id.get(&id).or(self.retained.get(&id))?;
        Some(&*prepared.text).filter(|text| !text.is_empty())
    }

    /// Returns the memory that a statement takes.
    pub(crate) fn bytes_of(&self, id: u32) -> usize {
        self.by_id.get(&id).map_or(0, |it| size_of::<Prepared>() + it.text.len() + it.types.len())
    }

    /// Returns a command's payload in a form that does not depend on the types of earlier executions.
    pub(crate) fn with_types(&self, command: &Command) -> Box<[u8]> {
        let filled = command.prepared.and_then(|id| {
            let prepared = self.by_id.get(&id)?;
            let place = TypesPosition::find(command, prepared.parameters).filter(|place| !place.is_filled)?;
            place.fill(command, &prepared.types)
        });
        filled.map_or_else(|| command.packet[HEADER..].into(), Vec::into_boxed_slice)
    }

    /// Gives a recorded execution the server's id. Returns `None` if this server cannot run it.
    pub(crate) fn address_replay(&mut self, command: &mut Command) -> Option<()> {
        let prepared = self.any_mut(command.prepared?)?;
        // The execution brings its own types, which need not be those that the client has sent last.
        prepared.server_has_types = false;
        command.overwrite(0, &prepared.server_id?.to_le_bytes());
        Some(())
    }

    /// Prepares all statements on a new server, each with the settings of its first preparation. A statement that fails,
    /// for example because its table was dropped, closes the session only if the client uses it again.
    pub(super) async fn restore(
        &mut self,
        server: &mut Server,
        current: &mut Settings,
    ) -> Result<(), Failure> {
        let statements: Vec<_> = self.by_id.values_mut().chain(self.retained.values_mut()).collect();
        let mut statements = statements.into_iter().peekable();
        while let Some(first) = statements.next() {
            let (context, mut bytes) = (Arc::clone(&first.context), first.text.len());
            let mut batch = vec![first];
            while let Some(next) =
                statements.next_if(|next| next.context == context && bytes + next.text.len() < BATCH_BYTES)
            {
                bytes += ARGUMENT + next.text.len();
                batch.push(next);
            }
            current.change_to(&context, server).await?;
            batch.iter().for_each(|prepared| server.queue(PREPARE, &prepared.text));
            for prepared in batch {
                let ok = match server.answer(Shape::Prepared).await {
                    Err(refusal @ Failure::Refused(_)) if !refusal.is_temporary() => None,
                    answer => reply::prepared(&answer?.first),
                };
                prepared.server_id = ok
                    .filter(|ok| ok.parameters == prepared.parameters && !prepared.text.is_empty())
                    .map(|ok| ok.id);
                prepared.has_moved = true;
                prepared.server_has_types = false;
            }
        }
        Ok(())
    }
}

/// The place of the parameter types in an execution's packet, and the flag that announces them.
struct TypesPosition {
    at: usize,
    flag_at: usize,
    flag: u8,
    is_filled: bool,
}

impl TypesPosition {
    fn find(command: &Command, parameters: u16) -> Option<TypesPosition> {
        let (flag_at, flag, flag_len) = match command.code {
            // The id, the cursor type, the iteration count and the NULL bitmap come first.
            EXECUTE if parameters > 0 => (ARGUMENT + 9 + usize::from(parameters).div_ceil(8), 1, 1),
            BULK_EXECUTE => (ARGUMENT + 4, 0x80, 2),
            _ => return None,
        };
        let is_filled = command.packet.get(flag_at)? & flag != 0;
        Some(TypesPosition { at: flag_at + flag_len, flag_at, flag, is_filled })
    }

    /// Returns the command's payload with these types.
    fn fill(&self, command: &Command, types: &[u8]) -> Option<Vec<u8>> {
        let (before, after) = command.packet.split_at_checked(self.at)?;
        let mut content = [&before[HEADER..], types, after].concat();
        content[self.flag_at - HEADER] |= self.flag;
        Some(content)
    }
}
