//! `__complete`: prints node and context names for shell completion, and nothing if the lookup fails.

use crate::access::Access;
use crate::arguments::Arguments;
use crate::completion::{self, Kind};
use crate::contexts::Contexts;
use crate::failure::Outcome;
use crate::names::Names;
use crate::output;
use crate::session::Session;
use clap::CommandFactory;
use std::time::Duration;

/// Short, because the user is waiting at the shell prompt.
const TIMEOUT: Duration = Duration::from_millis(200);

pub(crate) async fn run(words: Vec<String>) -> Outcome {
    let mut root = Arguments::command();
    root.build();
    let Some((wanted, access)) = completion::wanted(&root, &words) else { return Ok(()) };
    let found: Vec<String> = match wanted.kind {
        Kind::Node => {
            let names = names(&access).await;
            let is_listed = |name: &&str| wanted.before.split(['=', ',']).any(|before| before == *name);
            let found = names.completed(wanted.typed).into_iter().filter(|name| !is_listed(name));
            found.map(str::to_owned).collect()
        }
        Kind::Context => {
            let names = Contexts::open().and_then(|contexts| contexts.names()).unwrap_or_default();
            names.iter().map(ToString::to_string).filter(|name| name.starts_with(wanted.typed)).collect()
        }
    };
    if found.is_empty() {
        return Ok(());
    }
    let lines: Vec<String> = found.iter().map(|name| format!("{}{name}", wanted.before)).collect();
    output::print(&lines.join("\n"))
}

/// Returns the members' names, or none after the timeout.
async fn names(access: &Access) -> Names {
    let asked = async {
        let session = Session::open(access).await?;
        Outcome::Ok(session.names().await)
    };
    match tokio::time::timeout(TIMEOUT, asked).await {
        Ok(Ok(names)) => names,
        _ => Names::default(),
    }
}
