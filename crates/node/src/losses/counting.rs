//! A removed member counts the commits that only it has. The leader asks every few seconds, so the binary log is read
//! again only when the server's transactions have changed.

use crate::{Action, Caller, Context, LossAction, Out};
use xenon_api::{Reply, Response};
use xenon_gtid::{GtidSet, Uuid};
use xenon_plan::HostError;
use xenon_plan::lost_commits::LostCommits;
use xenon_plan::observation::ServerState;

/// Further callers are refused while the log is read.
const WAITING_MAX: usize = 16;

/// What a count depends on.
#[derive(PartialEq, Eq)]
struct Basis {
    /// The server's transactions that the cluster lacks; `None` while the server does not answer.
    extra: Option<GtidSet>,
    /// Those of them that are not in its binary log yet.
    unapplied: Option<GtidSet>,
    server_starts: u64,
}

#[derive(Default)]
pub(crate) struct Counting {
    running: Option<(Basis, Vec<Caller>)>,
    last: Option<(Basis, LostCommits)>,
}

impl Counting {
    /// Returns the reply, unless the caller has to wait until the log is read. `known` has the cluster's transactions.
    pub(crate) fn on_request(
        &mut self,
        cx: &Context,
        out: &mut Out,
        cluster: Uuid,
        known: GtidSet,
        caller: Caller,
    ) -> Option<Reply> {
        if cx.core.cluster() != Some(cluster) {
            return Some(Reply::refused("it has no record of this cluster", "see xenoncli status there"));
        }
        let extra =
            cx.server.observed().map(|server| server.received().subtract(&known).without_uuid(&cluster));
        if cx.config.raft.witness || extra.as_ref().is_some_and(GtidSet::is_empty) {
            return Some(counted(LostCommits::default()));
        }
        let unapplied = cx.server.observed().map(ServerState::unapplied);
        let basis = Basis { extra, unapplied, server_starts: cx.server.starts() };
        if let Some((last, commits)) = &self.last
            && *last == basis
        {
            return Some(counted(commits.clone()));
        }
        if let Some((_, callers)) = &mut self.running {
            if callers.len() >= WAITING_MAX {
                return Some(Reply::retry_later("its binary log is being read"));
            }
            callers.push(caller);
            return None;
        }
        let Some(paths) = cx.server.log_paths().cloned() else {
            return Some(Reply::refused("the place of its binary log is not known", "start its mysqld"));
        };
        let expected = basis.extra.clone().unwrap_or_default();
        out.act(Action::Loss(Box::new(LossAction::Count { paths, known, expected })));
        self.running = Some((basis, vec![caller]));
        None
    }

    pub(super) fn on_counted(&mut self, out: &mut Out, result: Result<LostCommits, HostError>) {
        let Some((basis, callers)) = self.running.take() else { return };
        let reply = match &result {
            Ok(commits) => counted(commits.clone()),
            Err(error) => Reply::refused(error.to_string(), "see xenoncli status there"),
        };
        callers.into_iter().for_each(|caller| out.answer(caller, reply.clone()));
        self.last = result.ok().map(|commits| (basis, commits));
    }
}

fn counted(commits: LostCommits) -> Reply {
    Reply::Ok(Response::LostCommits(Box::new(commits)))
}
