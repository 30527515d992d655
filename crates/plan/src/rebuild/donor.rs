//! Which member is the donor: a recent replica rather than the primary, and none that has possibly lost transactions,
//! is behind or busy, or lacks what this node has.

use std::fmt;
use xenon_gtid::GtidSet;

/// A donor that lags more, seconds, has more to catch up than need be. The Go tool's bound, too.
const LAG_MAX_S: u64 = 100;

/// A member as it described itself.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Candidate {
    /// The endpoint of its agent.
    pub id: String,
    /// LEADER, FOLLOWER, IDLE, LEARNER, INVALID …
    pub state: String,
    /// The server answers.
    pub alive: bool,
    /// The member is the leader.
    pub leads: bool,
    /// The member follows for ever and never leads: nobody misses its speed.
    pub idle: bool,
    /// `gtid_executed`: that is what a copy of the member has.
    pub executed: GtidSet,
    /// The part of the leader's `gtid_purged` that the member lacks: a copy of it could never replicate.
    pub lacked_purged: GtidSet,
    /// Receiver and applier run; true of a leader.
    pub follows: bool,
    /// Seconds behind its source; `None` = not known.
    pub lag_s: Option<u64>,
    /// Transactions received and not applied.
    pub unapplied: u64,
    /// S3: why it may lack what it has acknowledged.
    pub possible_loss: Option<String>,
    /// What the member is busy with: a rebuild or backup of its own, or a copy that it serves to another.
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
    /// What it had received when it was observed last, without what is errant; empty when its data is lost.
    pub received: GtidSet,
    /// The version of its mysqld; empty when not known.
    pub version: String,
    /// The last donor of a rebuild that keeps failing. Any other donor is preferred, even the primary.
    pub failed_donor: Option<String>,
}

/// Nobody can be copied from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoDonor {
    /// Each member, with the reason.
    pub reasons: Vec<(String, String)>,
}

impl fmt::Display for NoDonor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.reasons.is_empty() {
            return f.write_str("there is no other member to copy from");
        }
        let list: Vec<_> = self.reasons.iter().map(|(id, why)| format!("{id} {why}")).collect();
        write!(f, "no member can be copied from: {}", list.join("; "))
    }
}

/// A server by its `@@version`: `MySQL 9.7.4`, `MariaDB 10.11.19`.
pub fn server_name(version: &str) -> String {
    match version.split_once("-MariaDB") {
        Some((number, _)) => format!("MariaDB {number}"),
        None => format!("MySQL {version}"),
    }
}

/// `8.0`, `8.4`, `9.7`: the servers' own CLONE copies within one series only.
pub fn series(version: &str) -> &str {
    let mut dots = version.match_indices('.').map(|(at, _)| at);
    match (dots.next(), dots.next()) {
        (Some(_), Some(second)) => version.get(..second).unwrap_or(version),
        _ => version.split('-').next().unwrap_or(version),
    }
}

/// The servers' own CLONE copies from one to the other: within a series, and before 8.0.37 within a point release.
/// What is not known is left to the servers.
pub(super) fn clones(donor: &str, recipient: &str) -> bool {
    let point = |version: &str| -> Option<u32> {
        version.split(['.', '-', '+']).nth(2).and_then(|number| number.parse().ok())
    };
    if donor.is_empty() || recipient.is_empty() {
        return true;
    }
    let is_alike = series(donor) == series(recipient);
    match (point(donor), point(recipient)) {
        (Some(from), Some(to)) if series(donor) == "8.0" => is_alike && (from == to || from.min(to) >= 37),
        _ => is_alike,
    }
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
    if !matches!(candidate.state.as_str(), "LEADER" | "FOLLOWER" | "IDLE") {
        return Some(format!("is {}", candidate.state));
    }
    if let Some(possible_loss) = &candidate.possible_loss {
        return Some(format!("may itself lack transactions: {possible_loss}"));
    }
    if let Some(busy) = &candidate.busy {
        return Some(format!("is busy: {busy}"));
    }
    if !candidate.lacked_purged.is_empty() {
        return Some(format!(
            "lacks transactions that the primary has in no binary log: {}",
            crate::brief(&candidate.lacked_purged)
        ));
    }
    if !candidate.leads && !candidate.follows {
        return Some("does not replicate".to_owned());
    }
    if let Some(lag) = candidate.lag_s.filter(|lag| *lag > LAG_MAX_S) {
        return Some(format!("lags by {lag} s, more than {LAG_MAX_S} s"));
    }
    let (theirs, ours) = (series(&candidate.version), series(&recipient.version));
    if !ours.is_empty() && !theirs.is_empty() && theirs != ours {
        let (theirs, ours) = (server_name(&candidate.version), server_name(&recipient.version));
        return Some(format!("runs {theirs}, and this node {ours}"));
    }
    let lacks = recipient.received.subtract(&candidate.executed);
    if !lacks.is_empty() {
        return Some(format!(
            "has not applied {} transaction(s) that this node has: {}",
            lacks.count(),
            crate::brief(&lacks)
        ));
    }
    None
}

/// The best one: an idle node, then the replica with the least left to apply, the primary only when there is nobody
/// else. `from` is checked against the same conditions.
///
/// # Errors
/// Nobody can: with each one's reason.
pub fn choose<'a>(
    candidates: &'a [Candidate],
    recipient: &Recipient,
    from: Option<&str>,
) -> Result<&'a Candidate, NoDonor> {
    if from == Some(recipient.id.as_str()) {
        return Err(NoDonor { reasons: vec![(recipient.id.clone(), "is this node itself".to_owned())] });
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
        reasons.push((from.to_owned(), "is no member of this cluster, or has no data".to_owned()));
    }
    best.ok_or(NoDonor { reasons })
}

/// Lower is better. One that CLONE cannot copy from needs a tool on both hosts.
fn rank<'a>(candidate: &'a Candidate, recipient: &Recipient) -> (bool, bool, bool, bool, u64, u64, &'a str) {
    let lag = candidate.lag_s.unwrap_or(0);
    (
        !clones(&candidate.version, &recipient.version),
        recipient.failed_donor.as_ref() == Some(&candidate.id),
        candidate.leads,
        !candidate.idle,
        lag,
        candidate.unapplied,
        &candidate.id,
    )
}
