//! `xenoncli version`: the versions of this program and, if it answers, of this host's agent.

use crate::access::Access;
use crate::failure::Outcome;
use crate::output::{self, Output};
use crate::session::Session;
use crate::views::Object;
use serde_json::json;

const CLI_VERSION: &str = env!("CARGO_PKG_VERSION");

pub(crate) async fn run(access: &Access, output: Output) -> Outcome {
    // On a host without an agent it shows this program's version alone.
    let agent = match Session::open(access).await {
        Ok(session) => session.status(session.local()).await.map(|status| status.version),
        Err(failure) => Err(failure),
    };
    let known = agent.as_ref().ok();
    match output {
        Output::Table => {
            let theirs = known.map_or("unknown", String::as_str);
            output::print(&format!("xenoncli {CLI_VERSION}\nxenon    {theirs}"))?;
        }
        Output::Json => {
            output::json(&Object::new(vec![("xenoncli", json!(CLI_VERSION)), ("xenon", json!(known))]))?
        }
    }
    match &agent {
        Ok(theirs) if theirs != CLI_VERSION => {
            output::note("versions differ between xenoncli and this host's agent: install the same for both");
        }
        Ok(_) => {}
        Err(failure) => output::note(&format!("the agent's version is unknown: {}", failure.what())),
    }
    Ok(())
}
