//! Simulates direct access to log files: scans (F2), rewinds (W1) and rescues (W2).

use super::ReplyTo;
use crate::mutants::Mutant;
use crate::mysqld::{Process, Tx, mariadb};
use crate::world::World;
use crate::world::queue::{Event, MS};
use std::path::PathBuf;
use xenon_gtid::{GtidSet, Uuid};
use xenon_node::{
    Caller, GtidReuseOutcome, Input, Rewind, RewindOutcome, ScanScope, ServedStream, TailFound, TailSource,
    TruncateError,
};
use xenon_plan::rewind::{Tail, TransactionLabel};
use xenon_plan::xa::LoggedDecision;
use xenon_plan::{Classification, HostError, Search};

/// An agent's progress in rewinding a dead server.
#[derive(Default)]
pub(crate) struct RewindState {
    /// The binlog index at which the last found tail begins.
    tail: Option<usize>,
    /// The rewind journal, which survives an agent restart.
    pub(crate) rewind: Option<Rewind>,
    /// The server's process number when the tail was quarantined.
    kept_after: u64,
}

fn named(tx: &Tx) -> TransactionLabel {
    TransactionLabel { gtid: Some(tx.gtid), what: "changes of rows".to_owned() }
}

impl World {
    /// F2: classifies transactions by whether they change rows.
    pub(super) fn classify(&mut self, at: usize, reading: ScanScope, wanted: &GtidSet, search: &Search) {
        let server = &self.nodes[at].mysqld;
        let from = match search {
            Search::Since(place) => usize::try_from(place.position).unwrap_or(0),
            Search::Everywhere => 0,
        };
        let log = server.binlog.get(from.max(server.purged_until)..).unwrap_or_default();
        let found: GtidSet = log.iter().map(|tx| tx.gtid).filter(|gtid| wanted.contains(gtid)).collect();
        let harmless = found.intersect(&server.harmless);
        let decided =
            self.history.xa_decisions.keys().filter(|gtid| gtid.uuid == server.uuid && found.contains(gtid));
        let xa_decisions =
            decided.map(|gtid| LoggedDecision { gtid: *gtid, file: String::new(), offset: 0 }).collect();
        let judged = match server.is_mariadb {
            true => mariadb::classify(server, wanted),
            false => Classification {
                others: found.subtract(&harmless),
                harmless,
                set_up: GtidSet::new(),
                xa_decisions,
            },
        };
        let delay = self.rng.skewed(MS, if reading == ScanScope::Recent { 20 * MS } else { 300 * MS });
        self.send_input(at, delay, Input::Classified { reading, judged: Ok(judged) });
    }

    /// Returns the index of the first transaction in a dead server's binlog that `set` lacks.
    fn tail_outside(&self, at: usize, set: &GtidSet) -> Result<Option<usize>, String> {
        let server = &self.nodes[at].mysqld;
        if server.process != Process::Down {
            return Err("mysqld runs".to_owned());
        }
        // The header of the oldest file names the purged transactions. MariaDB's also names those of a copy.
        let (purged, log) = server.binlog.split_at(server.purged_until);
        let lacks_copied = server.is_mariadb && !set.contains_set(&server.purged);
        if lacks_copied || purged.iter().any(|tx| !set.contains(&tx.gtid)) {
            return Err("transactions that are missing elsewhere were in files that are purged".to_owned());
        }
        Ok(log.iter().position(|tx| !set.contains(&tx.gtid)).map(|first| first + server.purged_until))
    }

    pub(super) fn find_tail(&mut self, at: usize, set: &GtidSet) {
        let first = self.tail_outside(at, set);
        self.nodes[at].rewind_state.tail = first.clone().ok().flatten();
        let server = &self.nodes[at].mysqld;
        let tail = first.map(|first| {
            let log = server.binlog.get(first?..)?;
            let earlier = server.binlog.get(first?..server.in_earlier_files).unwrap_or_default();
            let outside = || log.iter().filter(|tx| !set.contains(&tx.gtid));
            Some(Tail {
                gtids: outside().map(|tx| tx.gtid).collect(),
                empty: outside().filter(|tx| tx.is_empty()).map(|tx| tx.gtid).collect(),
                count: outside().count() as u64,
                inside_after: log.iter().map(|tx| tx.gtid).find(|gtid| set.contains(gtid)),
                in_use: !server.ended_cleanly,
                in_earlier_file: earlier
                    .iter()
                    .find(|tx| !tx.is_empty() && !set.contains(&tx.gtid))
                    .map(named),
                not_undone: None,
                unverified: None,
            })
        });
        let found = TailFound { tail: tail.map_err(HostError::from), shut_down: server.shutdown_had_begun };
        let delay = self.rng.skewed(MS, 50 * MS);
        self.send_input(at, delay, Input::Tail(found));
    }

    /// W3: quarantines the tail.
    pub(super) fn quarantine_tail(&mut self, at: usize, new_server_uuid: Uuid) {
        let more = usize::from(self.setup.mutant == Some(Mutant::CutOneTooMany));
        let node = &self.nodes[at];
        let tail = node.rewind_state.tail.map(|first| first.saturating_sub(more));
        let kept = match tail.and_then(|first| node.mysqld.binlog.get(first..)) {
            None => Err("the tail is not known any more".to_owned()),
            Some(log) => {
                let gtids: GtidSet = log.iter().map(|tx| tx.gtid).collect();
                let expected = node.mysqld.in_binlog.subtract(&gtids);
                let quarantine = PathBuf::from("/quarantine");
                Ok(Box::new(Rewind {
                    quarantine,
                    gtids,
                    expected,
                    new_server_uuid,
                    cut: false,
                    kept: (0, 1),
                }))
            }
        };
        self.nodes[at].rewind_state.kept_after = self.nodes[at].mysqld.number;
        self.nodes[at].rewind_state.rewind = kept.as_ref().ok().map(|rewind| Rewind::clone(rewind));
        self.send_input(at, 5 * MS, Input::Rewind(RewindOutcome::Quarantined(kept.map_err(HostError::from))));
    }

    /// W1: truncates the binlog.
    pub(super) fn cut_tail(&mut self, at: usize) {
        // MariaDB's recovery also rolls back the last unflushed rows, even acknowledged ones.
        let unsynced = if self.nodes[at].mysqld.is_mariadb { self.rng.index(3) } else { 0 };
        let node = &mut self.nodes[at];
        let server = &mut node.mysqld;
        let cut = match &mut node.rewind_state.rewind {
            _ if server.process != Process::Down => Err("mysqld runs"),
            None => Err("no rewind was begun"),
            Some(_) if node.rewind_state.kept_after != server.number => {
                Err("a mysqld was started there meanwhile")
            }
            Some(rewind) => {
                let first = server.binlog.iter().position(|tx| rewind.gtids.contains(&tx.gtid));
                let first = first.unwrap_or(server.binlog.len());
                let committed = server.binlog[first..].iter().take(server.survived.saturating_sub(first));
                let committed: GtidSet = committed.filter(|tx| !tx.is_empty()).map(|tx| tx.gtid).collect();
                let before =
                    server.binlog[..first].iter().skip(server.in_earlier_files.max(server.purged_until));
                let is_own_row = |tx: &&Tx| !tx.is_empty() && tx.gtid.uuid == server.uuid;
                let first = first - before.rev().take(unsynced).take_while(is_own_row).count();
                let gtids: GtidSet = server.binlog.drain(first..).map(|tx| tx.gtid).collect();
                server.in_binlog = server.in_binlog.subtract(&gtids);
                server.harmless = server.harmless.intersect(&server.in_binlog);
                server.executed = server.in_binlog.clone();
                server.committed = first;
                server.in_earlier_files = server.in_earlier_files.min(first);
                if self.setup.mutant != Some(Mutant::PassOverOwn) {
                    server.uuid = rewind.new_server_uuid;
                }
                rewind.cut = true;
                self.check_cut(at, &gtids, &committed);
                Ok(())
            }
        };
        let cut = cut.map_err(|why| TruncateError { why: why.to_owned(), may_repeat: false });
        let delay = self.rng.skewed(MS, 20 * MS);
        self.send_input(at, delay, Input::Rewind(RewindOutcome::Truncated(cut)));
    }

    /// I4: reports whether the server was shut down cleanly.
    pub(super) fn ask_end(&mut self, at: usize) {
        let in_order = self.nodes[at].mysqld.ended_cleanly;
        self.send_input(at, 5 * MS, Input::GtidReuse(GtidReuseOutcome::Ended { in_order }));
    }

    pub(super) fn rename_server(&mut self, at: usize, server_uuid: Uuid) {
        let server = &mut self.nodes[at].mysqld;
        let result = match server.is_mariadb {
            true => Err("a MariaDB server has no server_uuid".to_owned()),
            false => {
                server.uuid = server_uuid;
                Ok(())
            }
        };
        let event = GtidReuseOutcome::Renamed { server_uuid, result: result.map_err(HostError::from) };
        self.send_input(at, 2 * MS, Input::GtidReuse(event));
    }

    /// W2: sends the requested log tail, or the reason for a refusal.
    pub(super) fn stream(&mut self, at: usize, caller: Caller, stream: Result<ServedStream, String>) {
        let tail = match stream {
            Err(why) => Err(why),
            Ok(ServedStream::Tail(order)) => match &order.source {
                TailSource::DeadServer => self.whole_tail(at, &order.skipped),
                TailSource::Replica { required } => self.replica_tail(at, &order.skipped, required),
            },
            Ok(_) => Err("nothing else is given here".to_owned()),
        };
        let delay = self.rng.skewed(2 * MS, 400 * MS);
        let served = tail.as_ref().map(|tail| (tail.len() as u64, 100)).map_err(Clone::clone);
        self.send_input(at, delay, Input::TailServed(served.map_err(HostError::from)));
        if let Some(ReplyTo::Tail { at, op }) = self.callers.remove(&caller) {
            self.enqueue(delay, Event::Tail { at, op, tail: Box::new(tail) });
        }
    }

    fn replica_tail(&self, at: usize, skipped: &GtidSet, required: &GtidSet) -> Result<Vec<Tx>, String> {
        let server = &self.nodes[at].mysqld;
        let unapplied = server.relay.iter().filter(|tx| !server.in_binlog.contains(&tx.gtid));
        let logs = server.binlog[server.purged_until..].iter().chain(unapplied);
        let tail: Vec<Tx> = logs.filter(|tx| !skipped.contains(&tx.gtid)).copied().collect();
        let found: GtidSet = tail.iter().map(|tx| tx.gtid).collect();
        match skipped.contains_set(&server.purged) && self.visible_set(at, &found).contains_set(required) {
            true => Ok(tail),
            false => Err("its logs no longer hold all that the candidate lacks".to_owned()),
        }
    }

    fn whole_tail(&self, at: usize, received: &GtidSet) -> Result<Vec<Tx>, String> {
        let first = self.tail_outside(at, received)?.ok_or("there is nothing that it lacks")?;
        let log = &self.nodes[at].mysqld.binlog[first..];
        match log.iter().any(|tx| received.contains(&tx.gtid)) {
            true => Err("the log does not end in what it lacks".to_owned()),
            false => Ok(log.to_vec()),
        }
    }
}
