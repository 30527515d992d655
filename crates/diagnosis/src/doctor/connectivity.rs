//! Doctor findings for failed connections. Each names both ends, because the findings of all nodes are shown together.

use super::Findings;
use std::time::Duration;
use xenon_api::Level;
use xenon_config::Endpoint;
use xenon_election::NodeId;
use xenon_plan::SqlError;

/// The reason why another agent gave no answer.
#[derive(Debug)]
pub enum AgentSilence {
    /// No connection could be opened, for this reason.
    Unreachable(String),
    /// The agent did not answer in time.
    Timeout {
        /// The time that was allowed.
        after: Duration,
        /// The stage of the request that timed out.
        stage: &'static str,
    },
    /// The agents cannot communicate, for example because their secrets differ.
    Incompatible(String),
}

/// `me` got no answer from the agent of `peer`.
pub fn agent_unreachable(me: &NodeId, peer: &NodeId, silence: AgentSilence, found: &mut Findings) {
    let (why, hint) = match silence {
        AgentSilence::Unreachable(reason) => (
            reason,
            format!("if other nodes reach it, {}; if none does, start xenon there", firewall_hint(me, peer)),
        ),
        AgentSilence::Timeout { after, stage } => (
            format!("the connection timed out after {} ms while {stage}", after.as_millis()),
            "check that host: its agent hangs or is overloaded".to_owned(),
        ),
        AgentSilence::Incompatible(reason) => (
            reason,
            "compare server.secret, the certificates and the version of xenon on both hosts".to_owned(),
        ),
    };
    found.add("reach-agent", Level::Error, format!("{me} cannot reach the agent of {peer}: {why}"), hint);
    found.add(
        "reach-mysql",
        Level::Unknown,
        format!("{me} cannot ask the agent of {peer} where its server is"),
        "make that agent reachable, and run xenoncli doctor again",
    );
}

/// The replication account of `me` cannot log in to the server of `peer`, which answers its own agent.
pub fn server_unreachable(me: &NodeId, peer: &NodeId, at: &Endpoint, error: &SqlError, found: &mut Findings) {
    let why = match error {
        SqlError::Timeout { after_ms, .. } => format!("no answer within {after_ms} ms"),
        SqlError::Unreachable { cause, .. } => cause.clone(),
        // The full error text would wrongly name the admin account.
        SqlError::AccessDenied { message, .. } => message.clone(),
        other => other.to_string(),
    };
    let hint = match error {
        SqlError::Timeout { .. } | SqlError::Unreachable { .. } => {
            format!("{}; check bind_address of that server and replication.host of {peer}", firewall_hint(me, at))
        }
        SqlError::AccessDenied { .. } => {
            "compare replication.user and replication.passwd on all nodes, and the hosts from which that server \
             accepts the account"
                .to_owned()
        }
        SqlError::Unsupported { .. } => "check the version and the TLS setup of that server; see docs/install/security.md".to_owned(),
        _ => "check the error log of that server, and run xenoncli doctor again".to_owned(),
    };
    let text = format!(
        "the replication account of {me} cannot log in to the server of {peer} at {at}, which answers its own agent: \
         {why}"
    );
    found.add("reach-mysql", Level::Error, text, hint);
}

fn firewall_hint(me: &NodeId, to: impl std::fmt::Display) -> String {
    format!("open the firewalls for connections from the host of {me} to {to}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> (NodeId, NodeId) {
        (NodeId::new("10.0.0.1:8801"), NodeId::new("10.0.0.2:8802"))
    }

    #[test]
    fn reports_unreachable_agent() {
        let (me, peer) = nodes();
        let told = |silence: AgentSilence| {
            let mut found = Findings::default();
            agent_unreachable(&me, &peer, silence, &mut found);
            let (_, _, text, hint) = found.0.swap_remove(0);
            format!("{text} | {hint}")
        };
        assert_eq!(
            told(AgentSilence::Unreachable("connection refused".to_owned())),
            "10.0.0.1:8801 cannot reach the agent of 10.0.0.2:8802: connection refused | if other nodes reach it, \
             open the firewalls for connections from the host of 10.0.0.1:8801 to 10.0.0.2:8802; if none does, start xenon there"
        );
        let hangs = AgentSilence::Timeout { after: Duration::from_secs(2), stage: "waiting for its answer" };
        assert!(told(hangs).ends_with("| check that host: its agent hangs or is overloaded"));
        assert!(
            told(AgentSilence::Incompatible("wrong secret".to_owned())).contains("| compare server.secret")
        );
    }

    #[test]
    fn reports_connection_and_login_failures() {
        let (me, peer) = nodes();
        let at: Endpoint = "10.0.0.2:3306".parse().unwrap();
        let mut found = Findings::default();
        server_unreachable(
            &me,
            &peer,
            &at,
            &SqlError::Timeout { what: "x".to_owned(), after_ms: 4000 },
            &mut found,
        );
        let denied =
            SqlError::AccessDenied { what: "x".to_owned(), code: 1045, message: "no 'repl'".to_owned() };
        server_unreachable(&me, &peer, &at, &denied, &mut found);
        let (_, _, text, hint) = &found.0[0];
        assert!(
            text.contains("10.0.0.1:8801 cannot log in to the server of 10.0.0.2:8802 at 10.0.0.2:3306,"),
            "{text}"
        );
        assert!(
            hint.starts_with(
                "open the firewalls for connections from the host of 10.0.0.1:8801 to 10.0.0.2:3306;"
            ),
            "{hint}"
        );
        let (_, _, text, hint) = &found.0[1];
        assert!(text.ends_with("no 'repl'") && hint.contains("replication.passwd"), "{text}: {hint}");
    }
}
