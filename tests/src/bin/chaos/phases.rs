//! Divides a slow recovery into phases, by the events of all agents.

use crate::uptime::Period;
use jiff::Timestamp;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};
use xenon_api::{EventQuery, Request, Response};
use xenon_testkit::LocalCluster;
use xenon_tests::STATEMENT_TIMEOUT;

/// Events that follow each other more closely belong to the same phase.
const PAUSE_MIN: Duration = Duration::from_millis(300);
const PAUSES_SHOWN: usize = 8;

/// Returns the events before and after the longest pauses of a period, with the seconds since its start.
pub(crate) async fn describe(cluster: &LocalCluster, period: Range<Instant>, runs: &[Period]) -> Vec<String> {
    let start = Timestamp::now() - period.start.elapsed();
    let length = period.end - period.start;
    let mut marks = vec![(Duration::ZERO, format!("the wait begins at {start:.3}"))];
    for run in runs.iter().filter(|run| period.contains(&run.from)) {
        marks.push((run.from - period.start, format!("node{}: mysqld accepts a login", run.node + 1)));
    }
    let query = EventQuery {
        since_unix_ms: start.as_millisecond().unsigned_abs(),
        until_unix_ms: Some((start + length).as_millisecond().unsigned_abs()),
        limit: EventQuery::LIMIT_MAX,
        ..EventQuery::default()
    };
    let mut lines = Vec::new();
    for node in cluster.nodes() {
        let request = Request::FindEvents(query.clone());
        let answer = cluster.caller().demand(&node.endpoint, request, STATEMENT_TIMEOUT).await;
        let Ok(Response::Events(page)) = answer else {
            lines.push(format!("the events of {} are only in its log", node.name));
            continue;
        };
        for event in page.events {
            let after = Duration::from_millis(event.unix_ms.saturating_sub(query.since_unix_ms));
            marks.push((after, format!("{}: {}", node.name, event.text)));
        }
    }
    marks.push((length, "the wait ends".to_owned()));
    lines.extend(around_longest_pauses(marks));
    lines
}

fn around_longest_pauses(mut marks: Vec<(Duration, String)>) -> Vec<String> {
    marks.sort_by_key(|(after, _)| *after);
    // A step that is retried would otherwise divide its phase into many short ones.
    let mut seen = BTreeSet::new();
    marks.retain(|(_, text)| seen.insert(text.clone()));
    let pause_before = |index: &usize| marks[*index].0 - marks[*index - 1].0;
    let mut ends: Vec<usize> = (1..marks.len()).filter(|index| pause_before(index) >= PAUSE_MIN).collect();
    ends.sort_by_key(|index| Reverse(pause_before(index)));
    let mut shown = BTreeSet::from([0, marks.len() - 1]);
    shown.extend(ends.into_iter().take(PAUSES_SHOWN).flat_map(|end| [end - 1, end]));
    let line = |(after, text): &(Duration, String)| format!("{:>+8.2} s  {text:.200}", after.as_secs_f64());
    shown.into_iter().map(|index| line(&marks[index])).collect()
}
