//! `xenoncli failover`: reports of failovers and switchovers.

use crate::access::Access;
use crate::failure::{Failure, Outcome};
use crate::gather;
use crate::local_time;
use crate::names::Names;
use crate::output::{self, Output};
use crate::session::{REQUEST_TIMEOUT, Session};
use crate::table::{Table, wrap_text};
use clap::Subcommand;
use serde_json::json;
use xenon_api::{EventQuery, Report, ReportHead, ReportOutcome, Request, Response};

mod mha;
mod report_text;

#[derive(Debug, Subcommand)]
pub(crate) enum FailoverCommand {
    /// List failovers and switchovers, newest first.
    #[command(
        after_help = "Examples:\n  xenoncli failover list\n  xenoncli failover list --limit 5 --output json"
    )]
    List {
        /// Maximum number of reports to list.
        #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
    },
    /// Summarize one failover or switchover: its cause, the outage, and what to do now.
    #[command(after_help = "Examples:\n  \
        xenoncli failover show                 the latest report\n  \
        xenoncli failover show --verbose       with votes, step timings and events\n  \
        xenoncli failover show 20261128T0943   the report whose ID has this prefix\n\n\
        --output json always prints the complete report.")]
    Show {
        /// Report ID, a unique prefix of it, or `last`.
        #[arg(value_name = "ID", default_value = "last")]
        id: String,
        /// Also show the evidence, votes, step timings and events.
        #[arg(long, short)]
        verbose: bool,
        /// Show MHA's name beside each phase. Implies --verbose.
        #[arg(long)]
        mha: bool,
    },
}

/// Events from this long before and after a report are shown with it, milliseconds.
const BEFORE_MS: u64 = 500;
const AFTER_MS: u64 = 5_000;

pub(crate) async fn run(command: FailoverCommand, access: &Access, output: Output) -> Outcome {
    let session = Session::open(access).await?;
    let (nodes, names) = gather::nodes(&session).await?;
    let heads = all_heads(&session, &nodes).await;
    match command {
        FailoverCommand::List { limit } => {
            let heads: Vec<_> = heads.into_iter().map(|(_, head)| head).collect();
            match output {
                Output::Table => {
                    output::print(&table(&names.substitute_all(heads), limit as usize).to_string())
                }
                Output::Json => {
                    let heads: Vec<_> = heads.into_iter().take(limit as usize).collect();
                    output::print(&json!({ "reports": heads }).to_string())
                }
            }
        }
        FailoverCommand::Show { id, verbose, mha } => {
            let (node, id) = select_report(&heads, &id)?;
            let request = Request::Report { id };
            let Response::Report(report) = session.ask(&node, request, REQUEST_TIMEOUT).await? else {
                return Err(Failure::unexpected_response(&node));
            };
            let parts: Vec<_> =
                heads.iter().map(|(_, head)| head).filter(|head| is_part(head, &report)).collect();
            match output {
                Output::Table if verbose || mha => {
                    show_details(&session, &nodes, &names, *report, &parts, mha).await
                }
                Output::Table => output::print(&report_text::summary(&names.substitute_all(*report), &parts)),
                Output::Json => output::print(&serde_json::to_string(&report)?),
            }
        }
    }
}

/// Fetches all report summaries, newest first, each with the node that stores it.
async fn all_heads(session: &Session, nodes: &[String]) -> Vec<(String, ReportHead)> {
    let mut heads: Vec<(String, ReportHead)> = Vec::new();
    for (node, answer) in gather::ask_all(session, nodes, &Request::Reports).await {
        match answer {
            Ok(Response::Reports { reports }) => {
                let unseen: Vec<_> = reports
                    .into_iter()
                    .filter(|head| heads.iter().all(|(_, known)| known.id != head.id))
                    .map(|head| (node.clone(), head))
                    .collect();
                heads.extend(unseen);
            }
            Ok(_) => output::note(&format!(
                "cannot get the reports of {node}: {}",
                Failure::unexpected_response(&node).what()
            )),
            Err(failure) => output::note(&format!("cannot get the reports of {node}: {}", failure.what())),
        }
    }
    heads.sort_by(|(_, a), (_, b)| (b.began_unix_ms, &b.id).cmp(&(a.began_unix_ms, &a.id)));
    let (nodes, mut heads): (Vec<_>, Vec<_>) = heads.into_iter().unzip();
    ReportHead::join(&mut heads);
    nodes.into_iter().zip(heads).collect()
}

/// Resolves an ID, an ID prefix or `last` to the node that stores the report and the full ID.
fn select_report(heads: &[(String, ReportHead)], id: &str) -> Outcome<(String, String)> {
    let Some(newest) = heads.first() else {
        return Err(Failure::new("no failover is reported yet").hint(
            "each report is stored on the promoted node; check with xenoncli status that all agents answer",
        ));
    };
    if id == "last" {
        // A losing candidate writes a report too, so prefer the winner's.
        let ended = |head: &ReportHead| head.outcome == ReportOutcome::Promoted && head.part_of.is_none();
        let promoted = heads.iter().find(|(_, head)| ended(head));
        let (node, head) = promoted.unwrap_or(newest);
        return Ok((node.clone(), head.id.clone()));
    }
    if let Some((node, head)) = heads.iter().find(|(_, head)| head.id == id) {
        return Ok((node.clone(), head.id.clone()));
    }
    let begins: Vec<_> = heads.iter().filter(|(_, head)| head.id.starts_with(id)).collect();
    match begins.as_slice() {
        [(node, head)] => Ok((node.clone(), head.id.clone())),
        [] => Err(Failure::new(format!("there is no report {id}")).hint("list them: xenoncli failover list")),
        several => Err(Failure::new(format!("{} reports begin with {id}", several.len()))
            .hint("give more of the ID: xenoncli failover list")),
    }
}

fn outcome(outcome: ReportOutcome) -> &'static str {
    match outcome {
        ReportOutcome::Promoted => "promoted",
        ReportOutcome::GivenUp => "given up",
    }
}

/// `143 ms`, `2.31 s`.
fn took(ms: f64) -> String {
    if ms < 1000.0 { format!("{ms:.0} ms") } else { format!("{:.2} s", ms / 1000.0) }
}

/// Returns whether `head` is an earlier report about the same outage.
fn is_part(head: &ReportHead, report: &Report) -> bool {
    head.part_of.as_ref() == Some(&report.head.id)
}

/// Builds a table of the newest `limit` outages.
fn table(heads: &[ReportHead], limit: usize) -> Table {
    let rows = heads.iter().filter(|head| head.part_of.is_none()).take(limit).map(|head| {
        let from = head.old_primary.as_ref().map_or("-", |old| old.as_str());
        vec![
            head.id.clone(),
            local_time::second(head.began_unix_ms),
            head.kind_word().to_owned(),
            format!("{from} → {}", head.node),
            took(head.took_ms),
            outcome(head.outcome).to_owned(),
            wrap_text(&output::printable(head.outage_cause.as_ref().unwrap_or(&head.cause)), 48),
        ]
    });
    Table::new(&["ID", "WHEN", "KIND", "FROM → TO", "TOOK", "OUTCOME", "CAUSE"], rows.collect())
}

/// Shows a report with the events of all nodes around it, as far as they answer.
async fn show_details(
    session: &Session,
    nodes: &[String],
    names: &Names,
    mut report: Report,
    parts: &[&ReportHead],
    mha: bool,
) -> Outcome {
    let ended = report.head.began_unix_ms.saturating_add(report.head.took_ms as u64);
    let query = EventQuery {
        since_unix_ms: report.head.began_unix_ms.saturating_sub(BEFORE_MS),
        until_unix_ms: Some(ended.saturating_add(AFTER_MS)),
        limit: EventQuery::LIMIT_MAX,
        ..EventQuery::default()
    };
    let events = gather::events(session, nodes, &query).await.unwrap_or_default();
    // Keep the report's own events if its node has since rotated them out.
    if events.iter().any(|event| event.node == report.head.node) {
        report.events = events;
    }
    output::print(
        &(report_text::details(&names.substitute_all(report), parts, mha) + &report_text::legend(names)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_election::NodeId;

    fn head(id: &str, began: u64, outcome: ReportOutcome) -> (String, ReportHead) {
        let head = ReportHead {
            id: id.to_owned(),
            node: NodeId::from("10.0.0.2:8801"),
            kind: xenon_api::ReportKind::Failover,
            outcome,
            term: 5,
            began_unix_ms: began,
            took_ms: 12.0,
            cause: String::new(),
            old_primary: None,
            by: None,
            last_good_unix_ms: None,
            outage_at_most_ms: None,
            part_of: None,
            outage_cause: None,
            trigger: None,
        };
        ("10.0.0.2:8801".to_owned(), head)
    }

    #[test]
    fn last_selects_the_newest_promotion() {
        use ReportOutcome::{GivenUp, Promoted};
        let heads = [
            head("20261128T2-c", 3, GivenUp),
            head("20261128T1-b", 2, Promoted),
            head("2025-a", 1, Promoted),
        ];
        let of = |id| select_report(&heads, id).map(|(_, id)| id);
        assert_eq!(of("last").as_deref(), Ok("20261128T1-b"));
        assert_eq!(of("2025").as_deref(), Ok("2025-a"));
        assert_eq!(of("20261128T2-c").as_deref(), Ok("20261128T2-c"));
        assert!(of("20261128").is_err() && of("x").is_err() && select_report(&[], "last").is_err());
        assert_eq!((took(12.4), took(2311.0)), ("12 ms".to_owned(), "2.31 s".to_owned()));
        assert_eq!(wrap_text("one two three", 8), "one two\nthree");
    }
}
