//! `xenoncli raft …`: this node in elections.

use crate::access::Access;
use crate::arguments::RaftCommand;
use crate::commands::change::{self, Change};
use crate::commands::handover;
use crate::failure::Outcome;
use crate::output::{self, Output};
use crate::session::Session;
use crate::status_text;
use crate::table::Table;
use crate::views::Object;
use serde_json::json;
use xenon_api::{NodeStatus, Request};

/// The Go tool's agent switches semi-sync off when too few replicas acknowledge, unless that check is disabled. This
/// agent has no such check: a commit is acknowledged to its client only when enough replicas have it (L4, D2).
const SEMI_SYNC_STAYS: &str = "nothing was changed: a commit always waits for its acknowledgement, or a crash of the \
primary could lose it. The primary of two nodes goes on without its replica after about a second (DEGRADED)";

pub(crate) async fn run(command: RaftCommand, access: &Access, output: Output) -> Outcome {
    let command = match command {
        RaftCommand::Add(options) => return change::add(options, access, output).await,
        RaftCommand::Remove(options) => return change::run(Change::Remove, options, access, output).await,
        other => other,
    };
    let session = Session::open_node(access).await?;
    let local = session.local();
    let request = match command {
        RaftCommand::Status => return output::json(&status_json(&*session.status(local).await?)),
        RaftCommand::Nodes => {
            let status = session.status(local).await?;
            return output::answer(
                output,
                || nodes_table(&status),
                || Object::new(vec![("nodes", nodes(&status))]),
            );
        }
        RaftCommand::Trytoleader { no_wait, with_errant: false } => {
            return handover::run(&session, no_wait, output).await;
        }
        RaftCommand::Trytoleader { no_wait, with_errant: true } => {
            return handover::with_errant(&session, no_wait, output).await;
        }
        RaftCommand::Enable => Request::RaftEnable,
        RaftCommand::Disable => Request::RaftDisable,
        RaftCommand::Add(_) | RaftCommand::Remove(_) => return Ok(()),
        RaftCommand::Enablechecksemisync => {
            return semi_sync(&session, "nothing was changed: the agent always manages semi-sync", output)
                .await;
        }
        RaftCommand::Disablechecksemisync => {
            return semi_sync(&session, SEMI_SYNC_STAYS, output).await;
        }
        RaftCommand::Enablepurgebinlog => Request::PurgeBinlog { on: true },
        RaftCommand::Disablepurgebinlog => Request::PurgeBinlog { on: false },
    };
    session.execute_local(request, output).await
}

/// Changes nothing, and fails when the agent does not answer.
async fn semi_sync(session: &Session, message: &str, output: Output) -> Outcome {
    session.status(session.local()).await?;
    output::done(output, session.local(), message)
}

/// Returns the Go tool's JSON, regardless of `--output`.
fn status_json(status: &NodeStatus) -> Object {
    Object::new(vec![
        ("state", json!(status.state)),
        ("leader", json!(status_text::leader(status))),
        ("nodes", nodes(status)),
    ])
}

fn nodes(status: &NodeStatus) -> serde_json::Value {
    json!(status.members.iter().map(|member| &member.id).collect::<Vec<_>>())
}

fn nodes_table(status: &NodeStatus) -> Table {
    Table::new(&["Nodes"], status.members.iter().map(|member| vec![member.id.to_string()]).collect())
}
