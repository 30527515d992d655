//! Waits for the new node, and reports the outcome.

use super::SetupArguments;
use super::files::LOGIN_FILE;
use crate::commands::status;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output, note};
use crate::session::{Answer, Session};
use crate::views::Object;
use serde_json::json;
use std::time::Duration;
use xenon_config::{Config, DEFAULT_PATH};
use xenon_election::NodeId;
use xenon_operations::joining::{Joined, Joining};

pub(super) async fn wait_and_report(config: &Config, arguments: &SetupArguments, output: Output) -> Outcome {
    let session = Session::from_config(DEFAULT_PATH.into())?;
    let joining = Joining {
        members: arguments.members.iter().map(ToString::to_string).collect(),
        replaced: arguments.replace.as_ref().map(|old| NodeId::new(old.to_string())),
        imports: config.bootstrap.import_from.is_some(),
    };
    match joining.wait(&session, Duration::from_secs(arguments.wait.into())).await? {
        Joined::Importing => {
            output::done(output, session.local(), "all members import the source; see xenoncli import status")
        }
        Joined::Ready(answers) => report(config, &session, &answers, output),
        Joined::Late(answers, failure) => {
            note(&status::table(&session, &answers));
            Err(failure)
        }
    }
}

fn report(config: &Config, session: &Session, answers: &[Answer], output: Output) -> Outcome {
    let absent: Vec<(&str, &Failure)> = answers
        .iter()
        .filter_map(|answer| Some((answer.id.as_str(), answer.status.as_ref().err()?)))
        .collect();
    let is_mariadb = crate::commands::init::is_mariadb_installed_in(&config.mysql.basedir);
    let login = format!("{} --defaults-file={LOGIN_FILE}", if is_mariadb { "mariadb" } else { "mysql" });
    let message = if absent.is_empty() {
        "the cluster is ready"
    } else {
        "this host is set up, and waits for other members"
    };
    if output == Output::Json {
        let waiting_for = absent.iter().map(|(id, _)| *id).collect();
        let fields = vec![
            ("ok", json!(true)),
            ("message", json!(message)),
            ("login", json!(login)),
            ("waiting_for", waiting_for),
        ];
        return output::json(&Object::new(fields));
    }
    let details = if absent.is_empty() {
        format!("\n{}", status::table(session, answers))
    } else {
        let reasons: String = absent.iter().map(|(_, failure)| format!("  {}\n", failure.what())).collect();
        let (agent, mysql) = (config.server.endpoint.port(), config.mysql.port);
        format!(
            "{reasons}Run the same command there. Ports {agent} and {mysql} must be open between the hosts (--open-firewall)."
        )
    };
    let applications = match config.client_address() {
        Some(address) => format!("Connect applications to {address}, or to that port of another member.\n"),
        None => String::new(),
    };
    output::print(&format!("{message}\n{details}\n\n{applications}Log in to the primary with: {login}"))
}
