//! A1: samples the primary's position, and waits until the election core confirms each sample.

use crate::Context;
use crate::clock::millis;
use std::time::Instant;
use xenon_plan::archive::{Committed, logged_form};
use xenon_plan::is_promoted;

/// Tracks the newest committed position of an open primary. Each position has the start of its observation.
#[derive(Default)]
pub(super) struct CommitWatch {
    /// The unconfirmed sample. A newer one does not replace it, because replicas under load always lag behind the newest.
    pending: Option<(Committed, Instant)>,
    committed: Option<(Committed, Instant)>,
}

impl CommitWatch {
    pub(super) fn committed(&self) -> Option<&(Committed, Instant)> {
        self.committed.as_ref()
    }

    /// Takes the observation that started at `began`. Returns a newly confirmed position.
    pub(super) fn on_observation(&mut self, cx: &Context, began: Instant) -> Option<&Committed> {
        let Some(current) = sample(cx, began) else {
            *self = Self::default();
            return None;
        };
        self.pending
            .take_if(|(it, _)| it.term != current.term || !current.executed.contains_set(&it.executed));
        let confirmed = self.pending.take_if(|(it, _)| cx.core.has_committed(&it.executed));
        self.pending.get_or_insert((current, began));
        Some(&self.committed.insert(confirmed?).0)
    }
}

fn sample(cx: &Context, began: Instant) -> Option<Committed> {
    let (server, config, term) = (cx.server.observed()?, cx.core.config()?, cx.core.record().term);
    (cx.core.is_confirmed_leader() && is_promoted(server, term, &config.cluster)).then(|| Committed {
        cluster: config.cluster,
        forced_in: config.forced_in().unwrap_or(0),
        term,
        executed: logged_form(&server.executed),
        purged: server.purged.clone(),
        unix_ms: cx.unix_ms.saturating_sub(millis(cx.now - began) + 1),
        server_version: server.version.to_string(),
    })
}
