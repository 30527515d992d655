//! I4: a server that did not sync its binary log, and whose host lost power, has forgotten the last GTIDs that it gave
//! out. Others may have them: a learner, or a node that is away. The server would reuse them, and those nodes would
//! skip what is new.
//!
//! Where others have data, such a node does not lead before its data is theirs (S3). Where nobody else has, it leads
//! on, under a `server_uuid` that has given out nothing yet; what others have of the old one beyond that is errant
//! then, as it is.

use super::{ForRecovery, Recovery};
use crate::action::Action;
use crate::chance::Chance;
use crate::{Context, Out};
use xenon_api::EventKind;
use xenon_election::{Event, Replaced};
use xenon_gtid::{Uuid, mariadb};
use xenon_plan::{LogPaths, may_reuse_gtids};

/// The state of that check, for a dead server that is to be started.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Numbers {
    #[default]
    Unasked,
    Asking,
    /// The record is to expect this `server_uuid`.
    Renaming(Uuid),
    Settled,
}

/// A result about the GTIDs of a dead server.
#[derive(Debug, Clone)]
pub enum NumbersOutcome {
    /// How mysqld ended last.
    Ended {
        /// It ended by a shutdown.
        in_order: bool,
    },
    /// The server has another `server_uuid`, or could not get it.
    Renamed {
        /// The new `server_uuid`.
        server_uuid: Uuid,
        /// Why it could not get that, if so.
        result: Result<(), String>,
    },
}

impl Recovery {
    /// Whether the dead server may be started, as far as its GTIDs are concerned.
    pub(super) fn has_own_numbers(&mut self, cx: &Context, out: &mut Out, places: &LogPaths) -> bool {
        if self.crash.numbers == Numbers::Unasked {
            let (history, boot) = (cx.server.history().last_run(), cx.agent.boot.clone());
            // MariaDB's numbers begin anew with each term.
            let is_mariadb = places.server_uuid.is_some_and(|uuid| mariadb::server_of(&uuid).is_some());
            if is_mariadb
                || !cx.core.has_the_only_data()
                || !may_reuse_gtids(history.as_ref(), boot.as_deref())
            {
                self.crash.numbers = Numbers::Settled;
                return true;
            }
            self.crash.numbers = Numbers::Asking;
            out.act(Action::AskEnd(Box::new(places.clone())));
        }
        if let Numbers::Renaming(server_uuid) = self.crash.numbers {
            self.rename_server(cx, out, server_uuid);
        }
        self.crash.numbers == Numbers::Settled
    }

    #[must_use]
    pub(crate) fn on_numbers(
        &mut self,
        out: &mut Out,
        chance: &mut Chance,
        news: NumbersOutcome,
    ) -> Option<ForRecovery> {
        match news {
            NumbersOutcome::Ended { in_order: true } => self.crash.numbers = Numbers::Settled,
            NumbersOutcome::Ended { in_order: false } => {
                let server_uuid = chance.uuid();
                self.crash.numbers = Numbers::Renaming(server_uuid);
                let reason = "its host went down while mysqld did not sync its binary log".to_owned();
                // S3 first: the record must expect it.
                return Some(ForRecovery::Step(Event::DataReplaced {
                    by: Replaced::Rewound { server_uuid },
                    reason,
                }));
            }
            NumbersOutcome::Renamed { server_uuid, result: Ok(()) } => {
                let text = format!(
                    "server_uuid changed to {server_uuid}: the host went down while sync_binlog was not 1, so mysqld \
                     might reuse GTIDs that others have"
                );
                out.log(EventKind::Mysqld, text);
                self.crash.numbers = Numbers::Settled;
            }
            NumbersOutcome::Renamed { result: Err(why), .. } => self.keeps_its_name(out, &why),
        }
        None
    }

    /// Gives the server its new name, if the record expects that.
    fn rename_server(&mut self, cx: &Context, out: &mut Out, server_uuid: Uuid) {
        let (true, Some(places)) =
            (cx.core.record().server_uuid == Some(server_uuid) && cx.core.is_saved(), cx.server.log_paths())
        else {
            return self.keeps_its_name(out, "the agent's record cannot be saved");
        };
        self.crash.numbers = Numbers::Asking;
        out.act(Action::RenameServer { data_dir: places.data_dir.clone(), server_uuid });
    }

    /// Nobody else can serve, so it starts all the same.
    fn keeps_its_name(&mut self, out: &mut Out, why: &str) {
        self.crash.numbers = Numbers::Settled;
        let text = format!(
            "mysqld may reuse GTIDs from before its host went down: its server_uuid could not be changed ({why}). \
             Rebuild each node that replicates from it: xenoncli mysql rebuildme"
        );
        out.log(EventKind::Warning, text);
    }
}
