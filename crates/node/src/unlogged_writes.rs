//! Remembers that sessions at the client ports have written to this server with `sql_log_bin=0`. No GTID shows such a
//! write, so the replicas look complete, and a switchover would hide the data. Only a comparison of all tables can tell
//! that they have it.

use crate::{Action, Context, Out, StateFile, StateWrite, printable};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use xenon_api::{Code, EventKind, Refusal, Reply, Warning};
use xenon_plan::brief_list;

/// Further users are not recorded.
const USERS_MAX: usize = 5;

#[derive(Default, Serialize, Deserialize)]
struct Saved {
    users: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct UnloggedWrites {
    saved: Saved,
    /// The time of the last write, or of the agent's start if that is later. `None` without a finding.
    last: Option<Instant>,
}

impl UnloggedWrites {
    /// A damaged file keeps the finding, without its users.
    pub(crate) fn new(now: Instant, saved: Option<Vec<u8>>) -> UnloggedWrites {
        let Some(text) = saved else { return UnloggedWrites::default() };
        UnloggedWrites { saved: serde_json::from_slice(&text).unwrap_or_default(), last: Some(now) }
    }

    pub(crate) fn exist(&self) -> bool {
        self.last.is_some()
    }

    pub(crate) fn on_write(
        &mut self,
        cx: &Context,
        out: &mut Out,
        (host, port): (String, u16),
        user: &str,
    ) -> Reply {
        if host != cx.config.replication_host() || port != cx.config.mysql.port {
            return Reply::refused("the session is on another server", "ask another member");
        }
        self.last = Some(cx.now);
        if self.saved.users.len() < USERS_MAX && self.saved.users.insert(printable(user)) {
            let text = serde_json::to_vec(&self.saved).unwrap_or_default();
            out.act(Action::WriteState(StateWrite::new(StateFile::UnloggedWrites, text).awaited()));
            out.log_warning(format!("{}: {}", self.problem(), remedy(cx)));
        }
        Reply::done("the write is recorded")
    }

    /// Ends the finding, unless a write may have come after the comparison had read its table.
    pub(crate) fn on_replicas_equal(&mut self, cx: &Context, out: &mut Out, began_ago: Duration) -> Reply {
        match self.last {
            Some(last) if cx.now - last < began_ago => Reply::refused(
                "a session has written with sql_log_bin=0 during the comparison, or the agent was restarted",
                "compare again when the session has ended",
            ),
            Some(_) => {
                out.log(
                    EventKind::Mysqld,
                    "a comparison has found the replicas complete after the unlogged writes",
                );
                self.forget(out);
                Reply::done("the finding has ended")
            }
            None => Reply::done("there was no finding"),
        }
    }

    /// Ends the finding, for example because a rebuild has replaced the data.
    pub(crate) fn forget(&mut self, out: &mut Out) {
        if std::mem::take(self).exist() {
            out.act(Action::WriteState(StateWrite::removed(StateFile::UnloggedWrites)));
        }
    }

    pub(crate) fn warning(&self, cx: &Context) -> Option<Warning> {
        self.exist().then(|| Code::UnloggedWrites.warning(format!("{}: {}", self.problem(), remedy(cx))))
    }

    pub(crate) fn blocker(&self, cx: &Context) -> Option<Refusal> {
        self.exist().then(|| Refusal::new(self.problem(), remedy(cx)))
    }

    fn problem(&self) -> String {
        let users = if self.saved.users.is_empty() {
            "a client".to_owned()
        } else {
            brief_list(&self.saved.users, USERS_MAX)
        };
        format!("{users} wrote to this server with sql_log_bin=0, so the other nodes may lack those changes")
    }
}

fn remedy(cx: &Context) -> String {
    if cx.leads() {
        format!(
            "run xenoncli rebuild NODE --from {} for each replica, or undo the changes with sql_log_bin=0 and repeat them \
             with the binary log on (myloader --enable-binlog). Then run: xenoncli cluster compare",
            cx.core.id()
        )
    } else {
        "copy what the primary lacks from this server to it before you rebuild this node. Then run: xenoncli cluster compare"
            .to_owned()
    }
}
