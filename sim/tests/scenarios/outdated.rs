//! Agents before 0.4.0 are refused.

use crate::{SECOND, of_three, others, serves_for, status};
use serde_json::{Value, json};
use xenon_api::{Code, NodeStatus};
use xenon_node::Input;

/// Returns a message from a later term, which deposes a leader that reads it.
fn from_later_term(sender: &NodeStatus, lease: Value) -> Input {
    let message = json!({"type": "vote_reply", "term": sender.view_id + 1, "refusal": {"why": "old_term"}});
    let envelope = json!({"version": 1, "from": sender.id, "cluster": sender.cluster, "message": message, "lease": lease});
    let envelope = serde_json::from_value(envelope).unwrap_or_else(|error| panic!("{error}"));
    Input::Peer(envelope, [10, 0, 0, 1].into())
}

#[test]
fn l8_a_message_without_a_lease_note_is_ignored_and_reported() {
    of_three(|cluster, leader| {
        let (replica, _) = others(leader);
        let sender = status(cluster, replica);
        cluster.fault(&format!("agent-kill n{replica} 10000"));
        cluster.run_for(SECOND);
        cluster.inject(leader, from_later_term(&sender, Value::Null));
        serves_for(cluster, 2 * SECOND);
        let own = status(cluster, leader);
        assert_eq!(own.view_id, sender.view_id);
        let finding = own.warning(Code::AgentTooOld).unwrap_or_else(|| panic!("{:?}", own.warnings));
        assert!(finding.message.contains(sender.id.as_str()), "{finding:?}");
        assert!(finding.message.contains("Upgrade all agents to 0.4.0 first"), "{finding:?}");

        // The same message counts when it has a note, and ends the finding.
        cluster.inject(leader, from_later_term(&sender, json!({})));
        cluster.run_for(SECOND);
        let own = status(cluster, leader);
        assert!(own.view_id > sender.view_id && !own.warns_of(&[Code::AgentTooOld]), "{own:?}");
    });
}

#[test]
fn the_finding_ends_when_the_old_agent_stays_silent() {
    of_three(|cluster, leader| {
        let removed = NodeStatus { id: "10.9.9.9:8801".into(), ..status(cluster, leader) };
        cluster.inject(leader, from_later_term(&removed, Value::Null));
        cluster.run_for(SECOND);
        assert!(status(cluster, leader).warns_of(&[Code::AgentTooOld]));
        cluster.run_for(30 * SECOND);
        assert!(!status(cluster, leader).warns_of(&[Code::AgentTooOld]));
    });
}
