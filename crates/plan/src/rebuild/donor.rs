//! Chooses the donor of a rebuild, preferring a recent replica to the primary. A member is excluded if it is in doubt,
//! lagging or busy, or lacks transactions of the recipient or tables of the primary.

use std::collections::BTreeSet;
use std::fmt;
use xenon_dialect::{ServerVersion, server_name};
use xenon_gtid::GtidSet;

/// The donor's maximum lag, which limits the catch-up. The Go version of Xenon has the same limit.
const LAG_MAX_S: u64 = 100;
/// After this many failed attempts, another donor is preferred to the last one, even the primary.
const FAILURES_BEFORE_OTHER_DONOR: u32 = 2;
/// A replica that applies XA transactions will probably fail too, so it gets none of the attempts with a short pause. A donor
/// that has only given way to its clients would otherwise wait five minutes for its next turn.
const FAILURES_BEFORE_XA_REPLICA: u32 = 4;
const TABLES_SHOWN: usize = 3;

/// A possible donor's reported state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Candidate {
    /// The endpoint of its agent.
    pub id: String,
    /// The name of the member's state, if that state rules it out, such as LEARNER or INVALID.
    pub unfit_state: Option<&'static str>,
    /// The server answers.
    pub alive: bool,
    /// The member is the leader.
    pub leads: bool,
    /// The member never leads, so slowing it down does no harm.
    pub idle: bool,
    /// G6: the member is in another site than the recipient.
    pub is_far: bool,
    /// The member is a replica whose XA transactions can deadlock with CLONE, or fail a copy by mariadb-backup.
    pub clone_may_deadlock: bool,
    /// `gtid_executed`, which a copy would have.
    pub executed: GtidSet,
    /// The part of the leader's `gtid_purged` that the member lacks: a copy of it could never replicate.
    pub missing_purged: GtidSet,
    /// The primary's databases and tables that the member is known to lack. GTIDs do not show those that were loaded
    /// without the binary log.
    pub missing_tables: BTreeSet<String>,
    /// Receiver and applier run; true of a leader.
    pub follows: bool,
    /// Seconds behind its source; `None` = not known.
    pub lag_s: Option<u64>,
    /// Transactions received and not applied.
    pub unapplied: u64,
    /// S3: the reason why the member may lack transactions that it acknowledged.
    pub possible_loss: Option<String>,
    /// The member's running rebuild, backup or outgoing copy.
    pub busy: Option<String>,
    /// `@@version` of its server.
    pub version: String,
    /// Why nothing is known of the member.
    pub silent: Option<String>,
}

/// The node that is to be rebuilt.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recipient {
    /// The endpoint of its agent.
    pub id: String,
    /// The recipient's last observed received set, without errant transactions; empty if its data is lost.
    pub received: GtidSet,
    /// The version of its mysqld; empty when not known.
    pub version: String,
    /// The donor of the last failed attempt of this rebuild.
    pub failed_donor: Option<String>,
    /// The number of failed attempts.
    pub failures: u32,
    /// The last attempt made a logical copy, which XA transactions do not endanger.
    pub copies_logically: bool,
}

/// No member can be the donor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoDonor {
    /// Each member, with the reason.
    pub reasons: Vec<(String, String)>,
    /// The server of a member that is ruled out only by its series.
    pub other_series: Option<String>,
}

impl fmt::Display for NoDonor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.reasons.is_empty() {
            return f.write_str("there is no other member to copy from");
        }
        let list: Vec<_> = self.reasons.iter().map(|(id, why)| format!("{id} {why}")).collect();
        write!(f, "no member can be copied from: {}", list.join("; "))?;
        let Some(server) = &self.other_series else { return Ok(()) };
        write!(
            f,
            ". A copy needs the same series on both hosts: run xenoncli mysql shutdown here, install {server}, and then \
             run xenoncli rebuild"
        )
    }
}

/// Returns the release series of a server or backup tool, such as `(8, 4)`.
pub(super) fn series(version: &str) -> Option<(u16, u16)> {
    ServerVersion::parse(version).map(ServerVersion::series)
}

/// Returns whether CLONE supports these versions: the same series, and before 8.0.37 the same point release. The
/// servers check unknown versions themselves.
pub(crate) fn can_clone(donor: &str, recipient: &str) -> bool {
    let Some((from, to)) = ServerVersion::parse(donor).zip(ServerVersion::parse(recipient)) else {
        return true;
    };
    from.series() == to.series() && (from.series() != (8, 0) || from == to || from.min(to).patch >= 37)
}

/// Why `candidate` cannot be the donor; `None` when it can.
fn objection(candidate: &Candidate, recipient: &Recipient) -> Option<String> {
    if candidate.id == recipient.id {
        return Some("is this node itself".to_owned());
    }
    if let Some(why) = &candidate.silent {
        return Some(format!("does not answer: {why}"));
    }
    if !candidate.alive {
        return Some("has no server that answers".to_owned());
    }
    if let Some(state) = candidate.unfit_state {
        return Some(format!("is {state}"));
    }
    if let Some(possible_loss) = &candidate.possible_loss {
        return Some(format!("may itself lack transactions: {possible_loss}"));
    }
    if let Some(busy) = &candidate.busy {
        return Some(format!("is busy: {busy}"));
    }
    if !candidate.missing_purged.is_empty() {
        return Some(format!(
            "lacks transactions that the primary has in no binary log: {}",
            crate::brief(&candidate.missing_purged)
        ));
    }
    if !candidate.missing_tables.is_empty() {
        let names = crate::brief_list(candidate.missing_tables.iter().map(String::as_str), TABLES_SHOWN);
        return Some(format!("lacks what the primary has in {names}"));
    }
    if !candidate.leads && !candidate.follows {
        return Some("does not replicate".to_owned());
    }
    if let Some(lag) = candidate.lag_s.filter(|lag| *lag > LAG_MAX_S) {
        return Some(format!("lags by {lag} s, more than {LAG_MAX_S} s"));
    }
    let (theirs, ours) = (series(&candidate.version), series(&recipient.version));
    if ours.is_some() && theirs.is_some() && theirs != ours {
        let (theirs, ours) = (server_name(&candidate.version), server_name(&recipient.version));
        return Some(format!("runs {theirs}, and this node {ours}"));
    }
    let lacks = recipient.received.subtract(&candidate.executed);
    if !lacks.is_empty() {
        return Some(format!(
            "has not applied {} transaction(s) that this node has: {}",
            recipient.received.count_beyond(&candidate.executed),
            crate::brief(&lacks)
        ));
    }
    None
}

/// Chooses an idle node, then the replica with the least lag, then the primary, and last a replica on which CLONE may
/// deadlock. Among the replicas, the recipient's own site comes first. A donor named in `from` must meet the same conditions.
///
/// # Errors
/// No member qualifies. The error has the reason for each.
pub fn choose<'a>(
    candidates: &'a [Candidate],
    recipient: &Recipient,
    from: Option<&str>,
) -> Result<&'a Candidate, NoDonor> {
    if from == Some(recipient.id.as_str()) {
        return Err(NoDonor {
            reasons: vec![(recipient.id.clone(), "is this node itself".to_owned())],
            other_series: None,
        });
    }
    let asked = candidates.iter().filter(|candidate| from.is_none_or(|from| candidate.id == from));
    let mut reasons = Vec::new();
    let mut best: Option<&Candidate> = None;
    for candidate in asked {
        match objection(candidate, recipient) {
            Some(_) if candidate.id == recipient.id && from.is_none() => {}
            Some(why) => reasons.push((candidate.id.clone(), why)),
            None if best.is_none_or(|best| rank(candidate, recipient) < rank(best, recipient)) => {
                best = Some(candidate);
            }
            None => {}
        }
    }
    if let (Some(from), None, true) = (from, best, reasons.is_empty()) {
        reasons.push((from.to_owned(), "is not a member of this cluster, or has no data".to_owned()));
    }
    best.ok_or_else(|| {
        let of_any_series = Recipient { version: String::new(), ..recipient.clone() };
        let is_fit = |candidate: &&Candidate| objection(candidate, &of_any_series).is_none();
        let has_other_series = |candidate: &&Candidate| objection(candidate, recipient).is_some();
        let other = candidates.iter().filter(is_fit).find(has_other_series);
        NoDonor { reasons, other_series: other.map(|candidate| server_name(&candidate.version)) }
    })
}

/// Lower is better. A donor that CLONE does not support would need a backup tool on both hosts.
fn rank<'a>(candidate: &'a Candidate, recipient: &Recipient) -> impl Ord + use<'a> {
    let lag = candidate.lag_s.unwrap_or(0);
    let has_failed = recipient.failed_donor.as_ref() == Some(&candidate.id);
    // A logical copy of the primary gives way to each schema change, whereas a replica's applier can wait.
    let may_deadlock = candidate.clone_may_deadlock && !recipient.copies_logically;
    (
        !can_clone(&candidate.version, &recipient.version),
        may_deadlock && recipient.failures < FAILURES_BEFORE_XA_REPLICA,
        has_failed && recipient.failures >= FAILURES_BEFORE_OTHER_DONOR,
        may_deadlock,
        candidate.leads,
        candidate.is_far,
        !candidate.idle,
        lag,
        candidate.unapplied,
        candidate.id.as_str(),
    )
}
