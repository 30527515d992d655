//! What is wrong with the cluster: each thing once, with what to do about it.

use super::state::State;
use crate::failure::Failure;
use crate::session::Answer;
use crate::warnings::{self, Trouble};
use crate::words;
use serde::Serialize;
use std::fmt;
use xenon_api::{AgentDown, MemberStatus, NodeStatus};
use xenon_election::{Rejoin, Standing};
use xenon_gtid::GtidSet;

/// Words with which an agent's warning begins to say the same as another text.
const SAME_WORDS: usize = 5;

/// An outage before the present primary is told of for so long, seconds.
const OUTAGE_TOLD_S: u64 = 6 * 3_600;
/// A shorter one is what a switchover takes, milliseconds.
const OUTAGE_TOLD_MS: f64 = 1_000.0;

/// More than this many transactions are not just on their way to a replica, however much clients write. No switchover
/// goes there.
const ON_THE_WAY_MAX: u64 = 10_000;

/// How an agent's warning begins that the node's data has to be replaced.
const REBUILD: &str = "this node must be rebuilt";

/// One thing that is wrong, or that somebody who looks should know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// [`State::Healthy`]: nothing is wrong.
    pub(super) state: State,
    /// Where; nobody: it concerns the cluster as a whole.
    nodes: Vec<String>,
    text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.state == State::Healthy {
            f.write_str("Note: ")?;
        }
        if !self.nodes.is_empty() {
            write!(f, "{}: ", self.nodes.join(", "))?;
        }
        f.write_str(&self.text)
    }
}

/// Findings as they are made; the same of several nodes is one.
#[derive(Debug, Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn add(&mut self, state: State, node: Option<&str>, text: String) {
        let node = node.map(str::to_owned);
        match self.0.iter_mut().find(|finding| finding.state == state && finding.text == text) {
            Some(finding) => finding.nodes.extend(node),
            None => self.0.push(Finding { state, nodes: node.into_iter().collect(), text }),
        }
    }
}

/// What is wrong, worst first, and then what is only worth a note.
pub(super) fn of(local: &str, answers: &[Answer], members: &[MemberStatus]) -> Vec<Finding> {
    let mut found = Findings::default();
    let no_primary = warnings::no_primary(local, answers).is_some();
    for answer in answers {
        let node = Some(answer.id.as_str());
        match &answer.status {
            Ok(status) => {
                let member = members.iter().find(|member| member.id.as_str() == answer.id);
                if warnings::is_foreign(status, local, answers) {
                    found.add(State::Attention, node, "belongs to another cluster".to_owned());
                }
                of_node(status, member, answers, no_primary, &mut found);
            }
            Err(failure) => match warnings::agent_down(answer, answers) {
                _ if let Some(it) = warnings::maintenance(&answer.id, answers) => {
                    let state = if no_primary { State::NodeDown } else { State::Healthy };
                    found.add(state, node, words::maintenance(it, 0));
                }
                Some(down) => found.add(State::AgentDown, node, agent_down(down).to_owned()),
                None => found.add(State::NodeDown, node, silence(answer, failure)),
            },
        }
    }
    let told = answers.iter().filter_map(Answer::status).flat_map(|status| &status.warnings);
    // Only the leader knows when it ends.
    let pauses = told.filter_map(|text| text.strip_prefix(NodeStatus::PAUSED));
    if let Some(pause) = pauses.max_by_key(|text| text.len()) {
        found.add(State::Paused, None, pause.trim_start_matches([':', ' ']).to_owned());
    }
    let opens = warnings::leader(answers).filter(|leader| !leader.mysql.writable);
    if let Some((leader, step)) = opens.and_then(|leader| Some((leader, leader.doing.first()?))) {
        let text = format!("{step}; if that lasts: xenoncli events --since 5m");
        found.add(State::NoPrimary, Some(leader.id.as_str()), text);
    }
    if let ([_], [_]) = (members, answers) {
        let text = "no other node can take over; to add some: xenoncli cluster add NODE,NODE".to_owned();
        found.add(State::Healthy, None, text);
    }
    if let Some(text) = warnings::leader(answers).and_then(past_outage) {
        found.add(State::Healthy, None, text);
    }
    // What is wrong elsewhere is why commits wait for nobody.
    if let Some(why) = degraded(answers).filter(|_| found.0.iter().all(|it| it.state == State::Healthy)) {
        found.add(State::Degraded, None, why.to_owned());
    }
    found.0.sort_by_key(|finding| finding.state);
    found.0
}

/// The outage that this primary has ended, for some hours.
fn past_outage(leader: &NodeStatus) -> Option<String> {
    let promotion = leader.last_promotion.as_ref().filter(|promotion| promotion.term == leader.view_id)?;
    let ms = promotion.outage_ms.filter(|ms| *ms >= OUTAGE_TOLD_MS)?;
    (leader.mysql.writable && leader.state_uptime_s < OUTAGE_TOLD_S).then(|| {
        let seconds = ms / 1e3;
        format!("before that, clients could not write for {seconds:.1} s; why: xenoncli failover show")
    })
}

/// Why commits wait for no replica; `None` when they do.
pub(super) fn degraded(answers: &[Answer]) -> Option<&str> {
    let leader = warnings::leader(answers)?;
    leader.warnings.iter().find_map(|text| text.strip_prefix(NodeStatus::DEGRADED))
}

fn of_node(
    status: &NodeStatus,
    member: Option<&MemberStatus>,
    answers: &[Answer],
    no_primary: bool,
    found: &mut Findings,
) {
    let is_witness = member.is_some_and(|member| member.witness);
    let state = condition(status, is_witness);
    let says = |start: &str| status.warnings.iter().any(|warning| warning.starts_with(start));
    // Its agent's warning has the reason why it is not rebuilt though it should be.
    let is_refused = says(REBUILD) && status.rejoin == Rejoin::Auto;
    let is_errant = !status.errant.is_empty();
    let node = Some(status.id.as_str());
    let has_primary = warnings::leader(answers).is_some_and(|leader| leader.mysql.writable);
    for trouble in warnings::of_node(status) {
        match trouble {
            // Its server may be the one that clients wait for.
            Trouble::Maintenance(text) if no_primary && !status.mysql.alive => {
                found.add(State::ServerDown, node, format!("its server is down and needed: {text}"));
            }
            Trouble::Maintenance(text) => found.add(State::Healthy, node, text),
            Trouble::Repair(text) => {
                // After a failed attempt somebody may have to remove the cause.
                let failed = status.job.as_ref().is_some_and(|job| job.again_in_s.is_some());
                let rest = if failed { "" } else { "; nothing to do" };
                found.add(State::Repairing, node, format!("{text}{rest}"));
            }
            Trouble::Removed => found.add(
                State::Attention,
                node,
                format!("is no longer a member; to have it back: xenoncli cluster add {}", status.id),
            ),
            Trouble::Errant(_) if is_refused => {}
            Trouble::Errant(errant) => {
                found.add(
                    state,
                    node,
                    errant_text(status.id.as_str(), errant, warnings::leader(answers).is_some()),
                );
            }
            Trouble::Unfit(why) if is_known(why, status, member) => {}
            Trouble::Unfit(why) => found.add(State::Weakened, node, format!("may not lead: {why}")),
            // How much is in the table.
            Trouble::Lag(_) => {
                let text = "lags: normal after a large change; else look for locks there (SHOW PROCESSLIST)";
                found.add(State::Attention, node, text.to_owned());
            }
            Trouble::Planned(text) => found.add(State::Healthy, None, text),
            // Whoever gets the copy tells it.
            Trouble::Donor(_) if answers.iter().filter_map(Answer::status).any(gets_copy) => {}
            Trouble::Donor(text) => found.add(State::Healthy, node, text),
            Trouble::Warning(text) if NodeStatus::is_mode(text) => {}
            Trouble::Warning(text) if is_errant && text.starts_with("INVALID") => {}
            Trouble::Warning(text) if is_errant && !is_refused && text.starts_with(REBUILD) => {}
            Trouble::Warning(text) => found.add(state, node, text.to_owned()),
            Trouble::Down(_) | Trouble::NoAnswer(_) if is_witness => {}
            Trouble::Down(error) | Trouble::NoAnswer(error) if is_said(error, &status.warnings) => {}
            Trouble::Down(error) => found.add(state, node, down(error, status.mysqld.monitor)),
            Trouble::NoAnswer(_) => {
                let text = "mysqld does not answer: it is starting, or hangs; its error log says which";
                found.add(state, node, text.to_owned());
            }
            // Without a primary there is nobody to connect to.
            Trouble::Replication(error) if cannot_connect(error) && !has_primary => {}
            Trouble::Replication(error) => {
                let what_to_do = match cannot_connect(error) {
                    true => "it tries again by itself; if that lasts: xenoncli doctor".to_owned(),
                    false => format!("repair the cause, or: xenoncli rebuild {}", status.id),
                };
                found.add(state, node, format!("does not replicate: {error}; {what_to_do}"));
            }
        }
    }
    // Its delay is that of what it has received. A node that is joining has much to receive.
    let votes = member.is_some_and(|member| member.standing == Standing::Voter);
    let not_received = not_received(status, answers).filter(|count| votes && *count > ON_THE_WAY_MAX);
    if let Some(count) = not_received {
        let text = format!(
            "has yet to receive {count} transactions, and a failover may wait until it has: its disk or the network is too \
             slow for what clients write (SHOW PROCESSLIST there; sync_relay_log)"
        );
        found.add(State::Attention, node, text);
    }
    // What the table shows as wrong is never without a word below it.
    let is_told = found.0.iter().any(|finding| finding.nodes.iter().any(|node| *node == status.id.as_str()));
    if state == State::Weakened && !is_told && warnings::leader(answers).is_some() {
        let text = "does not replicate yet; if it stays so: xenoncli events --since 5m";
        found.add(state, node, text.to_owned());
    }
}

/// What the primary has, and a replica whose receiver runs has not.
fn not_received(status: &NodeStatus, answers: &[Answer]) -> Option<u64> {
    let leader =
        warnings::leader(answers).filter(|leader| leader.id != status.id && leader.mysql.writable)?;
    let replication = status.mysql.replication.as_ref().filter(|it| status.mysql.alive && it.io_running)?;
    let received = status.mysql.executed.union(&replication.retrieved);
    Some(leader.mysql.executed.subtract(&received).count())
}

/// The receiver does not reach its source: no new data would help. All servers say so in these words.
fn cannot_connect(error: &str) -> bool {
    error.to_ascii_lowercase().contains("connecting to ")
}

/// How bad it is what a node's agent warns of: it does not say so.
fn condition(status: &NodeStatus, is_witness: bool) -> State {
    let mysql = &status.mysql;
    let replicates = mysql.replication.as_ref().is_some_and(|it| it.io_running && it.sql_running);
    match status.state.as_str() {
        _ if is_witness => State::Attention,
        _ if !mysql.alive => State::ServerDown,
        "INVALID" => State::Invalid,
        "LEADER" => State::Attention,
        _ if !replicates => State::Weakened,
        _ => State::Attention,
    }
}

/// Whether the reason why a node may not lead is meant to be so, or told otherwise.
fn is_known(why: &str, status: &NodeStatus, member: Option<&MemberStatus>) -> bool {
    let is_meant = member.is_none_or(|member| {
        let never_leads = member.priority == 0 && why.starts_with("its priority is 0");
        member.witness || never_leads || member.standing != Standing::Voter
    });
    is_meant || !status.mysql.alive || status.possible_loss.is_some() || is_said(why, &status.warnings)
}

/// Whether one of an agent's warnings says the same, and what to do.
fn is_said(what: &str, warnings: &[String]) -> bool {
    let what = what.strip_prefix("its ").or_else(|| what.strip_prefix("the ")).unwrap_or(what);
    let start = what.split(' ').take(SAME_WORDS).collect::<Vec<_>>().join(" ");
    !start.is_empty() && warnings.iter().any(|warning| warning.contains(&start))
}

/// What the loss of an agent means beside its server, which the table shows.
fn agent_down(down: &AgentDown) -> &'static str {
    match down.replicating {
        true => "cannot take over until its agent is back; run there: systemctl restart xenon",
        false => {
            "clients may wait there for ever until its agent is back; run there: systemctl restart xenon"
        }
    }
}

/// Why a node does not answer, and what to do there.
fn silence(answer: &Answer, failure: &Failure) -> String {
    // Without its name, so that two nodes make one line.
    let what = warnings::silence(answer, failure).replace(&format!(" by {}", answer.id), "");
    if let Some(reason) = what.strip_prefix("cannot be reached: ") {
        return format!("no answer ({reason}); run there: systemctl start xenon");
    }
    if let Some((_, rest)) = what.strip_prefix("did not answer ").and_then(|rest| rest.split_once(" within "))
    {
        let bound = rest.split(" (").next().unwrap_or(rest);
        return format!("no answer within {bound}: its agent hangs, or its host is overloaded or cut off");
    }
    // The other ways to start it are in what every other command says.
    let hint = failure.hint_text().and_then(|hint| hint.split(", or").next());
    hint.map_or(what.clone(), |hint| format!("{what}; {hint}"))
}

fn gets_copy(status: &NodeStatus) -> bool {
    status.job.as_ref().is_some_and(|job| job.is_active() && job.donor.is_some())
}

fn errant_text(node: &str, errant: &GtidSet, has_leader: bool) -> String {
    let (what, kept) = match errant.exact_count() {
        None => (format!("errant transactions, up to {errant}"), "they are"),
        Some(1) => ("1 errant transaction".to_owned(), "it is"),
        Some(count) => (format!("{count} errant transactions"), "they are"),
    };
    // Without a leader there is nothing to rebuild it from, and its data may be the best that is left.
    match has_leader {
        true => format!("has {what}; to repair it: xenoncli rebuild {node} ({kept} kept aside)"),
        false => format!("has {what}"),
    }
}

fn down(error: &str, is_monitored: bool) -> String {
    match (is_monitored, error) {
        (false, _) => {
            "mysqld does not run, and its monitor is off; run there: xenoncli mysql start".to_owned()
        }
        (true, "") => "mysqld does not run; its agent starts it again".to_owned(),
        (true, error) => format!("mysqld does not run ({error}); its agent starts it again"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use xenon_channel::ChannelError;

    #[test]
    fn a_node_that_hangs() {
        let id = "10.0.0.2:8801".to_owned();
        let (path, after) = ("/peer/v1/call".to_owned(), Duration::from_millis(900));
        let error = ChannelError::Timeout { peer: id.clone(), path, after, stage: "waiting for its answer" };
        let failure = Failure::call(&error);
        assert_eq!(
            silence(&Answer { id, status: Err(failure.clone()) }, &failure),
            "no answer within 900 ms: its agent hangs, or its host is overloaded or cut off"
        );
    }
}
