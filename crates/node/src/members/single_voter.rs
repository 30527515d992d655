//! Reports a primary whose commits wait for no replica, because no other member with data has a vote (L4).

use crate::Context;
use xenon_api::{Code, Command, Warning};
use xenon_election::{NodeId, Standing};

/// Returns the warning, with the command that gives idle members a vote.
pub(crate) fn warning(cx: &Context) -> Option<Warning> {
    let config = cx.core.config()?;
    let takes_writes = cx.server.observed().is_some_and(|server| cx.server.takes_writes(server));
    // C5: the election core reports a voter that was demoted beside a witness.
    if !takes_writes || !cx.leads() || !cx.core.has_the_only_data() || cx.core.degraded().is_some() {
        return None;
    }
    let with_standing = |standing| {
        let members = config
            .members
            .iter()
            .filter(move |(_, member)| member.standing == standing && !member.witness && !member.standby);
        members.map(|(id, _)| id)
    };
    let joining: Vec<_> = with_standing(Standing::Joining).map(NodeId::as_str).collect();
    let (configured, idle): (Vec<_>, Vec<_>) =
        with_standing(Standing::Idle).partition(|id| cx.core.is_configured_idle(id));
    let warning = |text: String| Code::NoVotingReplica.warning(format!("commits wait for no replica{text}"));
    if !idle.is_empty() {
        let command = Command::GiveVotes { nodes: idle.iter().map(ToString::to_string).collect() };
        let text = format!(", because idle members do not acknowledge them; to give those a vote: {command}");
        return Some(warning(text).with_command(command));
    }
    if !joining.is_empty() {
        return Some(warning(format!(" until {} has caught up and votes", joining.join(" or "))));
    }
    let node = configured.first()?;
    Some(warning(format!(
        ", because idle members do not acknowledge them; remove raft.super-idle on {node}, restart its agent, and run: {}",
        Command::AddMember { node: node.to_string() }
    )))
}
