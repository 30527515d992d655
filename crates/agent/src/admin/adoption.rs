//! `xenoncli adopt`: describes this node's server, and makes the changes that `xenon_plan::adoption` has planned.

use super::QUERY_TIMEOUT;
use crate::io::Context;
use anyhow::{Context as _, Result};
use std::time::Duration;
use xenon_api::{AdoptRequest, Reply, Response};
use xenon_host::units::{is_server_unit, override_file, owning_service};
use xenon_mysqld::Defaults;
use xenon_options::{SETTINGS, Setting, Template};
use xenon_plan::adoption::{Channel, LogPosition, ServerFacts};
use xenon_plan::import::Risk;
use xenon_plan::import::write_paths::Closing;
use xenon_plan::observation::{ReceiverState, Replication};

/// Stopping replication waits for the running transaction.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) async fn answer(context: &Context, pid: Option<i32>, request: AdoptRequest) -> Reply {
    let result = match request {
        AdoptRequest::Facts => {
            Box::pin(facts(context, pid)).await.map(|facts| Response::Adoption(Box::new(facts)))
        }
        AdoptRequest::Change(change) => {
            let changed = async {
                context
                    .mysql_client
                    .control(QUERY_TIMEOUT)
                    .await?
                    .prepare_for_adoption(&change, CHANGE_TIMEOUT)
                    .await
            };
            changed
                .await
                .map(|()| Response::Done { message: change.to_string(), target: None })
                .map_err(Into::into)
        }
    };
    result.map_or_else(
        |error| Reply::refused(format!("{error:#}"), "see xenoncli doctor on that node"),
        Reply::Ok,
    )
}

async fn facts(context: &Context, pid: Option<i32>) -> Result<ServerFacts> {
    let client = &context.mysql_client;
    let settings = client.settings(QUERY_TIMEOUT).await?;
    // The end of the log is read last, so that it is behind every transaction without a GTID that has ended.
    let (applied, anonymous_transactions) = client.adoption_progress(QUERY_TIMEOUT).await?;
    let server = client.observe(QUERY_TIMEOUT).await?;
    let options = context.mysqld_options(None);
    let paths = client.writers(QUERY_TIMEOUT).await?.paths_after(Closing::Switchover);
    let user = &context.replication_user;
    let hosts =
        client.hosts_with_other_password(user, &context.replication_password(), QUERY_TIMEOUT).await?;
    let can_restart = !context.config.mysql.monitor_disabled;
    let mut facts = ServerFacts {
        node: context.me.to_string(),
        server_uuid: server.server_uuid,
        gtid_mode: settings.variables.get("gtid_mode").cloned(),
        anonymous_transactions,
        is_writable: server.is_writable(),
        logged: LogPosition { file: server.binlog_file, offset: server.binlog_position },
        channel: server.replication.map(|replication| channel_of(replication, applied)),
        executed: server.executed,
        option_file: options.defaults_file.display().to_string(),
        can_restart,
        competing_unit: if can_restart { pid.and_then(competing_unit) } else { None },
        is_process_unknown: can_restart && pid.is_none(),
        write_paths: paths.lasting.into_iter().chain(paths.passing).collect(),
        log_sessions: client.log_sessions(QUERY_TIMEOUT).await?,
        collision: Risk::of_collision("replication.user", user, &hosts),
        ..ServerFacts::default()
    };
    let template = Template::of(&settings.dialect());
    let mut wrong = Vec::new();
    for setting in SETTINGS.iter().filter(|setting| setting.is_required_on(template)) {
        let found = setting.names().find_map(|name| Some((name, settings.variables.get(name)?)));
        wrong.extend(found.filter(|(_, value)| !setting.accepts(value)).map(|(name, _)| (name, setting)));
    }
    if wrong.is_empty() {
        return Ok(facts);
    }
    let file = tokio::task::spawn_blocking(move || Defaults::of(&options)).await?;
    let file = file.with_context(|| format!("mysqld cannot read {}", facts.option_file))?;
    let relay_log = file.value("relay_log");
    facts.renames_relay_logs =
        relay_log.is_some() && relay_log != settings.variables.get("relay_log").map(String::as_str);
    for (name, setting) in wrong {
        if setting.changes_online() {
            facts.online.push((name.to_owned(), setting.value.to_owned()));
        } else {
            facts.at_restart.push(name.to_owned());
        }
        if !is_in_file(setting, &file) {
            facts.missing_lines.push(format!("{name} = {}", setting.value));
        }
    }
    Ok(facts)
}

/// Returns the server's own unit, unless xenon-host.service has taken it over.
fn competing_unit(pid: i32) -> Option<String> {
    owning_service(pid).filter(|unit| is_server_unit(unit) && !override_file(unit).exists())
}

fn is_in_file(setting: &Setting, file: &Defaults) -> bool {
    // An option without a value switches its feature on.
    let mut values =
        setting.names().filter(|name| file.has(name)).map(|name| file.value(name).unwrap_or("ON"));
    values.next().is_some_and(|value| setting.accepts(value))
}

fn channel_of(replication: Replication, applied: LogPosition) -> Channel {
    let errors = [replication.applier_error, replication.receiver_error];
    Channel {
        source: replication.source.to_string(),
        source_uuid: replication.source_uuid,
        runs: replication.receiver != ReceiverState::Stopped && replication.applier_running,
        error: errors.into_iter().find(|error| !error.is_empty()).unwrap_or_default(),
        uses_gtids: replication.auto_position,
        is_restricted: replication.delay_s > 0 || !replication.left_out.is_empty(),
        applied,
    }
}
