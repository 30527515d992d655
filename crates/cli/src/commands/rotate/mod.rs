//! `xenoncli rotate`: gives this host new credentials. The agents begin to use them when all members have them.
//!
//! The command runs on each host, because the new secret must not travel over connections that the old one protects.

mod files;

use crate::access::{self, Access, Found};
use crate::failure::{Failure, Outcome};
use crate::master_secret;
use crate::output::{self, Output};
use crate::session::{self, Session};
use crate::views::Object;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Duration;
use xenon_channel::secret_digest;
use xenon_config::Keyring;
use xenon_operations::rotation;

/// Arguments of `xenoncli rotate`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  \
        xenoncli rotate --secret-file new.secret\n\n\
        Run the same command as root on every host, in any order. It replaces the cluster secret, and derives new passwords \
        for the agent's account, the replication account and the administrator that setup has created. The old values stay \
        in use until the last host has the new ones. Nothing restarts, and the command is safe to repeat.\n\
        With --output json: {\"ok\":true,\"message\":\u{2026},\"waiting_for\":[\u{2026}]}")]
pub(crate) struct RotateArguments {
    /// File with the new cluster secret, the same on every host.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// How long to wait for the agents, once all hosts have the new secret.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = crate::arguments::time::timeout)]
    wait: u32,
}

pub(crate) async fn run(arguments: RotateArguments, access: &Access, output: Output) -> Outcome {
    let (Found::Config(path), None) = (access.find()?, &access.on) else {
        return Err(Failure::new("rotate changes the files of the host on which it runs")
            .hint("run it on each node, without --context and --on")
            .usage());
    };
    access::refuse_overrides("the agent may not read its credentials from the files that rotate changes")?;
    let secret = master_secret::read(&arguments.secret_file)?;
    let changes = files::prepare(&path, &secret)?;
    let connect = || Session::from_config(path.clone());
    let members = rotation::members(&connect()?).await?;
    for change in changes {
        change.write()?;
    }
    let limit = Duration::from_secs(arguments.wait.into());
    let awaited = rotation::follow(connect, &members, &digests(&path)?, limit).await?;
    let message = if awaited.is_empty() {
        "all members use the new credentials, and refuse the old ones".to_owned()
    } else {
        format!("the old credentials stay in use until you run the same command on {}", awaited.join(", "))
    };
    if output == Output::Json {
        let fields = vec![("ok", json!(true)), ("message", json!(message)), ("waiting_for", json!(awaited))];
        return output::json(&Object::new(fields));
    }
    output::print(&message)
}

/// Returns the name and the digest of each credential in the configuration.
fn digests(path: &Path) -> Outcome<Vec<(String, String)>> {
    let keys = Keyring::new(&session::configuration(path)?).keys;
    Ok(keys
        .iter()
        .map(|(name, key)| (name.to_string(), secret_digest(key.wanted.expose().as_bytes())))
        .collect())
}
