//! `xenoncli status` and `xenoncli primary`: who leads, every node, and what is wrong.

mod backups;
mod overview;

use crate::access::Access;
use crate::arguments::StatusArguments;
use crate::exit::Exit;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::paint::Paint;
use crate::screen::{self, Page};
use crate::session::{Answer, Session};
use crate::views::Object;
use overview::Overview;
use serde_json::json;
use std::time::Duration;
use xenon_diagnosis::State;
use xenon_operations::Kind;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Line width when standard output is not a terminal.
const WIDTH: usize = 100;

pub(crate) async fn run(options: &StatusArguments, access: &Access, output: Output) -> Outcome<Exit> {
    let session = Session::open(access).await?;
    if options.watch && output == Output::Table && screen::is_live() {
        let page = async || {
            let overview = overview(&session, &session.cluster().await);
            let page: Page = Box::new(move |width, height, paint| {
                let mut lines = overview.lines(width, paint);
                lines.truncate(height);
                lines
            });
            page
        };
        return screen::repeat(WATCH_INTERVAL, page).await.map(|()| Exit::Done);
    }
    let answers = session.cluster().await;
    let overview = overview(&session, &answers);
    let state = overview.state();
    if state == State::NoAnswer && !options.check {
        return Err(silence(&session, answers));
    }
    match output {
        Output::Json => output::print(&serde_json::to_string(&overview)?)?,
        Output::Table if options.check => output::print(&overview.line())?,
        Output::Table => {
            let width = screen::width().unwrap_or(WIDTH);
            output::print(&overview.lines(width, Paint::stdout()).join("\n"))?;
        }
    }
    Ok(if options.check { exit(state) } else { Exit::Done })
}

/// The exit code of `status --check`.
fn exit(state: State) -> Exit {
    match state {
        State::NoAnswer | State::NoCluster => Exit::Failed,
        State::TwoWritable | State::NoPrimary => Exit::NoPrimary,
        State::Attention => Exit::Attention,
        State::Healthy | State::Maintenance => Exit::Done,
        _ => Exit::Weakened,
    }
}

/// Renders the status table for other commands.
pub(crate) fn table(session: &Session, answers: &[Answer]) -> String {
    overview(session, answers).lines(screen::width().unwrap_or(WIDTH), Paint::stdout()).join("\n")
}

fn overview(session: &Session, answers: &[Answer]) -> Overview {
    let names = session.names_of(answers.iter().filter_map(Answer::status));
    Overview::of(session.local(), answers, names)
}

/// Prints where applications reach the primary.
pub(crate) async fn primary(access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    let answers = session.cluster().await;
    let Some(primary) = overview::primary(&crate::warnings::cluster(session.local(), &answers)) else {
        let overview = overview(&session, &answers);
        return Err(match overview.state() {
            State::NoAnswer => silence(&session, answers),
            State::NoPrimary => Failure::new(overview.text()).of_kind(Kind::NoPrimary),
            _ => Failure::new(format!("no primary: {}", overview.text())).of_kind(Kind::NoPrimary),
        });
    };
    match output {
        Output::Table => output::print(&primary.address),
        Output::Json => output::json(&Object::new(vec![
            ("node", json!(primary.node)),
            ("address", json!(primary.address)),
            ("server", json!(primary.server)),
        ])),
    }
}

/// Returns the local agent's error, for use when no agent answers.
pub(super) fn silence(session: &Session, answers: Vec<Answer>) -> Failure {
    let own = answers.into_iter().find(|answer| answer.id == session.local());
    own.and_then(|answer| answer.status.err()).unwrap_or_else(|| Failure::new("no agent answers"))
}
