//! Shows an import on all nodes, and waits for their copies and comparisons.

use super::demand;
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output, note};
use crate::session::{Answer, REQUEST_TIMEOUT, Session};
use crate::views::Object;
use serde_json::json;
use std::time::{Duration, Instant};
use xenon_api::{ImportPhase, ImportRequest, ImportStatus, Verification};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// A restart of an agent or a server passes within this, and the import then goes on by itself.
const PROBLEM_TOLERATED: Duration = Duration::from_secs(30);

/// The state of all nodes of an import.
pub(super) struct Survey {
    pub(super) own: ImportStatus,
    pub(super) answers: Vec<Answer>,
}

impl Survey {
    pub(super) async fn take(session: &Session) -> Outcome<Survey> {
        let status = session.entry().await?;
        let Some(own) = status.import else {
            return Err(
                Failure::new("this node has no import, or it is finished").hint("see xenoncli import --help")
            );
        };
        let members = status.members.iter().filter(|member| !member.witness).map(|member| &member.id);
        let ids: Vec<_> =
            if status.members.is_empty() { own.nodes.iter().collect() } else { members.collect() };
        let mut nodes: Vec<String> = ids.into_iter().map(ToString::to_string).collect();
        nodes.sort();
        Ok(Survey { answers: session.ask_each(&nodes, REQUEST_TIMEOUT).await, own: *own })
    }

    pub(super) fn names(&self, session: &Session) -> Names {
        session.names_of(self.answers.iter().filter_map(Answer::status))
    }

    fn all(&self, holds: impl Fn(&ImportStatus) -> bool) -> bool {
        self.answers.iter().all(|answer| import_of(answer).is_some_and(&holds))
    }

    fn has_problem(&self) -> bool {
        !self.all(|import| import.problem.is_none())
    }

    fn text(&self, session: &Session) -> String {
        let mut lines = vec![format!("import from {}", self.own.source)];
        for answer in &self.answers {
            lines.push(format!("{}: {}", answer.id, state_of(answer)));
            lines.extend(import_of(answer).into_iter().flat_map(details).map(|line| format!("  {line}")));
        }
        lines.extend(self.own.notes.iter().map(|note| format!("Note: {note}")));
        output::printable(&self.names(session).substitute(&lines.join("\n")))
    }
}

fn import_of(answer: &Answer) -> Option<&ImportStatus> {
    answer.status()?.import.as_deref()
}

fn state_of(answer: &Answer) -> String {
    let Some(import) = import_of(answer) else {
        return match &answer.status {
            Ok(status) if status.cluster.is_some() => "is a member".to_owned(),
            Ok(_) => "takes no part; repeat xenoncli import start".to_owned(),
            Err(failure) => failure.what().to_owned(),
        };
    };
    let leads = answer.status().is_some_and(|status| status.leads());
    match (import.phase, import.lag_s) {
        (ImportPhase::Copying, _) => {
            format!(
                "copying, {} of about {} MiB",
                import.bytes_done >> 20,
                import.bytes_total.max(import.bytes_done) >> 20
            )
        }
        (ImportPhase::Following, Some(lag_s)) => format!("following, {lag_s} s behind"),
        (ImportPhase::Following, None) => "copied, and not replicating yet".to_owned(),
        (ImportPhase::CutOver, _) if leads && import.is_source_current => {
            "leads, and the source has its commits".to_owned()
        }
        (ImportPhase::CutOver, _) if leads && import.has_way_back => {
            "leads, and the source is behind".to_owned()
        }
        (ImportPhase::CutOver, _) if leads => "leads; there is no way back".to_owned(),
        (ImportPhase::CutOver, _) => "is a member".to_owned(),
        (phase, _) => phase.word().to_owned(),
    }
}

fn details(import: &ImportStatus) -> Vec<String> {
    let mut lines: Vec<String> = import.problem.iter().chain(&import.divergence).cloned().collect();
    match import.verification.as_ref().filter(|_| import.phase == ImportPhase::Following) {
        Some(Verification::Equal { tables }) => {
            lines.push(format!("all {tables} table(s) were equal at the last comparison"))
        }
        Some(Verification::Different { differences }) => lines.extend(differences.iter().cloned()),
        Some(Verification::Failed { error }) => {
            lines.push(format!("the last comparison has failed: {error}"))
        }
        None => {}
    }
    lines
}

pub(super) async fn show(session: &Session, output: Output) -> Outcome {
    let survey = Survey::take(session).await?;
    if output == Output::Table {
        return output::print(&survey.text(session));
    }
    let nodes = survey.answers.iter().map(|answer| json!({"node": answer.id, "import": import_of(answer)}));
    output::json(&Object::new(vec![("source", json!(survey.own.source)), ("nodes", nodes.collect())]))
}

/// Reports the progress until every node's import satisfies `is_done`. Fails on a problem that lasts.
async fn wait(session: &Session, is_done: impl Fn(&ImportStatus) -> bool) -> Outcome<Survey> {
    let mut reported = Instant::now();
    let mut untroubled = Instant::now();
    loop {
        let survey = Survey::take(session).await?;
        if survey.all(&is_done) {
            return Ok(survey);
        }
        if survey.all(|import| import.phase == ImportPhase::CutOver) {
            return Err(Failure::new("the cutover is over").hint("see xenoncli status"));
        }
        if !survey.has_problem() {
            untroubled = Instant::now();
        } else if untroubled.elapsed() > PROBLEM_TOLERATED {
            return Err(Failure::new(format!("the import makes no progress:\n{}", survey.text(session)))
                .hint("the agents keep trying; see xenoncli import status"));
        }
        if reported.elapsed() >= REPORT_INTERVAL {
            reported = Instant::now();
            let states: Vec<_> =
                survey.answers.iter().map(|it| format!("{}: {}", it.id, state_of(it))).collect();
            note(&survey.names(session).substitute(&states.join("; ")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn await_copies(session: &Session, output: Output) -> Outcome {
    let survey = wait(session, |import| import.lag_s.is_some() && import.problem.is_none()).await?;
    survey.own.notes.iter().for_each(|text| note(&format!("Note: {text}")));
    let message = format!(
        "all nodes have the data, and follow {}. Next: xenoncli import verify, then xenoncli import cutover",
        survey.own.source
    );
    output::done(output, session.local(), &message)
}

pub(super) async fn verify(session: &Session, output: Output) -> Outcome {
    for answer in Survey::take(session).await?.answers {
        demand(session, &answer.id, ImportRequest::Verify).await?;
    }
    let survey = wait(session, |import| import.phase == ImportPhase::Following).await?;
    let is_equal = |import: &ImportStatus| matches!(import.verification, Some(Verification::Equal { .. }));
    match survey.own.verification {
        Some(Verification::Equal { tables }) if survey.all(is_equal) => {
            let message =
                format!("all {tables} table(s) are equal on {} and on every node", survey.own.source);
            output::done(output, session.local(), &message)
        }
        _ => Err(Failure::new(format!("the tables are not known to be equal:\n{}", survey.text(session)))
            .hint("remove the cause, and repeat the command")),
    }
}
