//! Shows an import on all nodes, and waits for their copies and comparisons.

use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output, note};
use crate::session::{Answer, Session};
use crate::views::Object;
use serde_json::json;
use xenon_api::{CopyMethod, ImportPhase, ImportRequest, ImportStatus, Verification};
use xenon_diagnosis::text::span;
use xenon_operations::import::{Progress, Survey, demand, import_of, wait_for_nodes};

pub(super) async fn survey(session: &Session) -> Outcome<Survey> {
    Survey::take(session, *session.entry().await?).await
}

pub(super) fn names(session: &Session, survey: &Survey) -> Names {
    session.names_of(survey.answers.iter().filter_map(Answer::status))
}

fn text(session: &Session, survey: &Survey) -> String {
    let mut lines = vec![format!("import from {}", survey.own.source)];
    for answer in &survey.answers {
        lines.push(format!("{}: {}", answer.id, state_of(answer)));
        lines.extend(import_of(answer).into_iter().flat_map(details).map(|line| format!("  {line}")));
    }
    lines.extend(survey.own.notes.iter().map(|note| format!("Note: {note}")));
    output::printable(&names(session, survey).substitute(&lines.join("\n")))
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
        _ if import.is_stopped => "stopped".to_owned(),
        (ImportPhase::Copying, _) => copying(import),
        (ImportPhase::Following, Some(lag_s)) => format!("following, {lag_s} s behind"),
        (ImportPhase::Following, None) if import.verification.is_some() && import.problem.is_none() => {
            "compared, and resuming replication".to_owned()
        }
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

fn copying(import: &ImportStatus) -> String {
    if let (Some(donor), 0) = (&import.donor, import.bytes_done) {
        return format!("waits to copy from {donor}");
    }
    let done_mib = import.bytes_done >> 20;
    let total_mib = import.bytes_total >> 20;
    if done_mib > total_mib {
        return format!("copying, {done_mib} MiB, which is more than the source's statistics predicted");
    }
    let left = import.eta_s.map(|seconds| format!(", about {} left", span(seconds))).unwrap_or_default();
    match import.method {
        Some(CopyMethod::Logical) if import.bytes_checked > 0 => {
            format!("checking the copy, {} of {done_mib} MiB{left}", import.bytes_checked >> 20)
        }
        Some(CopyMethod::Logical) | None => format!("copying, {done_mib} of about {total_mib} MiB{left}"),
        Some(method) => format!("copying by {}, {done_mib} of about {total_mib} MiB{left}", method.word()),
    }
}

fn details(import: &ImportStatus) -> Vec<String> {
    let mut lines: Vec<String> =
        import.problem.iter().chain(&import.warning).chain(&import.divergence).cloned().collect();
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
    let survey = survey(session).await?;
    if output == Output::Table {
        return output::print(&text(session, &survey));
    }
    let nodes = survey.answers.iter().map(|answer| json!({"node": answer.id, "import": import_of(answer)}));
    output::json(&Object::new(vec![("source", json!(survey.own.source)), ("nodes", nodes.collect())]))
}

/// Reports the progress until every node's import satisfies `is_done`. Fails on a problem that lasts.
async fn wait(session: &Session, is_done: impl Fn(&ImportStatus) -> bool) -> Outcome<Survey> {
    let report = |survey: &Survey| {
        let states: Vec<_> = survey.answers.iter().map(|it| format!("{}: {}", it.id, state_of(it))).collect();
        note(&names(session, survey).substitute(&states.join("; ")));
        let warning = survey.answers.iter().find_map(|answer| import_of(answer)?.warning.as_ref());
        warning.iter().for_each(|text| note(&output::printable(text)));
    };
    match wait_for_nodes(async || survey(session).await, is_done, report).await? {
        Progress::Done(survey) => Ok(survey),
        Progress::Stuck(survey) if survey.is_stopped() => {
            Err(Failure::new(format!("the import has stopped:\n{}", text(session, &survey)))
                .hint("the agents do not try again by themselves"))
        }
        Progress::Stuck(survey) => {
            Err(Failure::new(format!("the import makes no progress:\n{}", text(session, &survey)))
                .hint("the agents keep trying; see xenoncli import status"))
        }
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

pub(super) async fn verify(session: &Session, accept: &[String], output: Output) -> Outcome {
    let before = survey(session).await?;
    // The founder is the first node of the plan. The others wait for its result, and then compare themselves with it.
    for node in &before.own.nodes {
        demand(session, node.as_str(), ImportRequest::Verify { accept: accept.to_vec() }).await?;
    }
    let survey = wait(session, |import| import.phase == ImportPhase::Following).await?;
    let is_equal = |import: &ImportStatus| matches!(import.verification, Some(Verification::Equal { .. }));
    match survey.own.verification {
        Some(Verification::Equal { tables }) if survey.all(is_equal) => {
            let message = format!(
                "all {tables} table(s) are equal on {} and on every node, and so are the definitions and grants",
                survey.own.source
            );
            let but = if accept.is_empty() { "" } else { " that you have not accepted" };
            output::done(output, session.local(), &format!("{message}{but}"))
        }
        _ => Err(Failure::new(format!(
            "the nodes are not known to equal the source:\n{}",
            text(session, &survey)
        ))
        .hint("remove the cause, and repeat the command")),
    }
}
