//! `xenoncli mysql …`: this host's server.

use crate::access::Access;
use crate::arguments::MysqlCommand;
use crate::commands::{accounts, backup, rebuild};
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::session::Session;
use crate::status_text;
use crate::views::Object;
use serde_json::json;
use xenon_api::{NodeStatus, Request, Rights, parse_set};
use xenon_operations::stop::Stop;

/// `wanted`: the output format, if given.
pub(crate) async fn run(command: MysqlCommand, access: &Access, wanted: Option<Output>) -> Outcome {
    let output = wanted.unwrap_or(Output::Table);
    let session = match &command {
        // Account commands concern the whole cluster, so they need no `--on`.
        MysqlCommand::Getuser
        | MysqlCommand::Createuser(_)
        | MysqlCommand::Createsuperuser(_)
        | MysqlCommand::Createuserwithgrants(_)
        | MysqlCommand::Dropuser { .. }
        | MysqlCommand::Changepassword { .. } => Session::open(access).await?,
        _ => Session::open_node(access).await?,
    };
    let request = match command {
        MysqlCommand::Status => return output::json(&status_json(&*session.status(session.local()).await?)),
        MysqlCommand::Start => Request::MysqlStart,
        MysqlCommand::Shutdown(it) => return stop(&session, Request::MysqlShutdown, it.asks(), output).await,
        MysqlCommand::Restart(it) => return stop(&session, Request::MysqlRestart, it.asks(), output).await,
        MysqlCommand::Kill(it) => return stop(&session, Request::MysqlKill, it.asks(), output).await,
        MysqlCommand::Startmonitor => Request::Monitor { on: true },
        MysqlCommand::Stopmonitor => Request::Monitor { on: false },
        MysqlCommand::Rebuildme(options) => return rebuild::run(&session, options, output).await,
        MysqlCommand::Backup(options) => return backup::backup(&session, options, output).await,
        MysqlCommand::Cancelbackup => Request::CancelBackup,
        MysqlCommand::Sysvar { statement } => Request::SetGlobals {
            assignments: parse_set(&statement).map_err(|why| {
                Failure::new(format!("the statement is not accepted: {why}"))
                    .hint("xenoncli mysql sysvar 'SET GLOBAL max_connections = 500'")
                    .usage()
            })?,
        },
        MysqlCommand::Getuser => return accounts::list(&session, wanted).await,
        MysqlCommand::Createuser(options) => {
            return accounts::create(&session, options, Rights::None, output).await;
        }
        MysqlCommand::Createsuperuser(options) => {
            return accounts::create(&session, options, Rights::All, output).await;
        }
        MysqlCommand::Createuserwithgrants(options) => {
            return accounts::create_with_grants(&session, options, output).await;
        }
        MysqlCommand::Dropuser { user, host } => {
            return accounts::execute(&session, Request::DropAccount { user, host }, output).await;
        }
        MysqlCommand::Changepassword { user, host, password } => {
            return accounts::change_password(&session, user, host, password, output).await;
        }
    };
    session.execute_local(request, output).await
}

/// Stops the server. If that disturbs writes or other work, a terminal is asked first, and a script is told afterwards.
async fn stop(session: &Session, request: Request, asks: bool, output: Output) -> Outcome {
    let stop = Stop::announce(session, session.local()).await;
    if asks && !stop.warnings.is_empty() {
        let names = session.names().await;
        let question = names.substitute(&format!("Warning: {}. Go on", stop.warnings.join("; ")));
        if let Err(declined) = names.confirm(&question) {
            stop.cancel().await;
            return Err(declined);
        }
    }
    let message = stop.carry_out(request).await?;
    output::done(output, session.local(), &message)
}

/// Returns the Go tool's JSON, regardless of `--output`. The extra key `gives` appears only on a donor.
fn status_json(status: &NodeStatus) -> Object {
    let (receiver, applier) = status_text::threads(status);
    let mut parts = vec![
        ("slave_io_running", json!(receiver)),
        ("slave_sql_running", json!(applier)),
        ("mysqld_running", json!(status.mysqld.running)),
        ("mysql_working", json!(status.mysql.alive)),
        ("seconds_behind_master", json!(status_text::seconds_behind(&status.mysql))),
        ("last_error", json!(status_text::last_error(&status.mysql))),
        ("monitor", json!(status_text::monitor(status))),
    ];
    parts.extend(status_text::gives(status).map(|text| ("gives", json!(text))));
    Object::new(parts)
}
