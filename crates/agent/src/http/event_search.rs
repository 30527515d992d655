//! `GET /api/v1/events`: searches the events of one node or all by sequence number, time, kind and text.

use super::App;
use super::agent_client::{STATUS_TIMEOUT, unexpected_response};
use super::bodies::{QueryParams, endpoint};
use super::problem::{Problem, json};
use axum::response::Response;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use xenon_api::{Event, EventKind, EventPage, EventQuery, Request, Response as AgentResponse, merged_events};
use xenon_election::NodeId;

/// Events in one page.
const PAGE_MAX: usize = EventQuery::LIMIT_MAX as usize;
/// Longer than for a status: agents search their disks for older events.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
const SEARCH_BYTES_MAX: usize = 200;
/// The caller's name in calls that are not logged.
const WHO: &str = "http";

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct EventsQuery {
    /// The last sequence number seen, or 0 for all events. Not allowed with `all`, because each node has its own
    /// numbers.
    #[serde(default)]
    pub(crate) after: u64,
    /// The page size, at most 500.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(min = 1, max = 500)))]
    pub(crate) limit: Option<usize>,
    /// The start time: `2026-11-28T10:00:00Z`, an age (`90s`, `30m`, `1h`, `2d`), or Unix milliseconds.
    #[serde(default)]
    pub(crate) since: Option<String>,
    /// The exclusive end time, in the same formats as `since`.
    #[serde(default)]
    pub(crate) until: Option<String>,
    /// A comma-separated list of kinds: election, step, mysqld, config, handover, operator, hook, job, trouble, agent.
    #[serde(default)]
    pub(crate) kind: Option<String>,
    /// Text to search for, ignoring case; at most 200 bytes.
    #[serde(default)]
    pub(crate) grep: Option<String>,
    /// Selects the newest matches instead of the oldest. The order remains oldest first.
    #[serde(default)]
    pub(crate) newest: bool,
    /// The member to query, `host:port`. Defaults to the answering node.
    #[serde(default)]
    pub(crate) node: Option<String>,
    /// Merges the events of all members by time.
    #[serde(default)]
    pub(crate) all: bool,
}

/// `GET /api/v1/events`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Events {
    /// Oldest first.
    pub(crate) events: Vec<Event>,
    /// The queried agent's start time, in Unix milliseconds.
    pub(crate) agent_started_unix_ms: u64,
    /// Some requested events before this page are no longer stored.
    pub(crate) gap: bool,
    /// With `all`: the members that did not answer.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) unanswered: Vec<NodeId>,
}

impl EventsQuery {
    /// Returns whether the query only pages through one node's events. Such queries are served from memory and need no
    /// search permit.
    fn is_plain(&self) -> bool {
        let plain = EventsQuery {
            after: self.after,
            limit: self.limit,
            node: self.node.clone(),
            ..EventsQuery::default()
        };
        *self == plain
    }

    fn limit(&self) -> Result<usize, Problem> {
        match self.limit {
            None => Ok(PAGE_MAX),
            Some(limit) if (1..=PAGE_MAX).contains(&limit) => Ok(limit),
            Some(_) => Err(Problem::bad_request("limit is out of bounds", "give 1 to 500, or leave it out")),
        }
    }

    /// Converts the query to the form that agents accept.
    fn to_agents(&self, now_unix_ms: u64) -> Result<EventQuery, Problem> {
        let at = |name, text: &Option<String>| {
            text.as_deref().map(|text| time(name, text, now_unix_ms)).transpose()
        };
        let words = self.grep.as_deref().unwrap_or_default().to_lowercase();
        if words.len() > SEARCH_BYTES_MAX {
            return Err(Problem::bad_request(
                format!("grep has more than {SEARCH_BYTES_MAX} bytes"),
                "use a shorter search text",
            ));
        }
        Ok(EventQuery {
            after: self.after,
            since_unix_ms: at("since", &self.since)?.unwrap_or(0),
            until_unix_ms: at("until", &self.until)?,
            kinds: self.kind.as_deref().map(kinds).transpose()?.unwrap_or_default(),
            words,
            newest: self.newest,
            limit: u32::try_from(self.limit()?).unwrap_or(EventQuery::LIMIT_MAX),
        })
    }
}

/// Parses a comma-separated list of event kinds.
pub(super) fn kinds(text: &str) -> Result<Vec<EventKind>, Problem> {
    let known =
        |word: &str| EventKind::ALL.into_iter().find(|kind| kind.word().eq_ignore_ascii_case(word.trim()));
    text.split(',').map(known).collect::<Option<_>>().ok_or_else(|| {
        let words = EventKind::ALL.map(EventKind::word).join(", ");
        Problem::bad_request("kind names an unknown kind of event", format!("kinds are {words}"))
    })
}

/// Parses Unix milliseconds, an age such as `30m`, or an RFC 3339 time into Unix milliseconds.
fn time(name: &str, text: &str, now_unix_ms: u64) -> Result<u64, Problem> {
    let ago = || {
        // `10:00:00` is a valid duration, but the caller probably means a time of day.
        let age = xenon_duration::parse(text).filter(|_| !text.contains(':'))?;
        Some(now_unix_ms.saturating_sub(age.as_millis().try_into().ok()?))
    };
    let moment = || {
        // An unescaped + in a query string is decoded as a space.
        let moment: Timestamp = text.replace(' ', "+").parse().ok()?;
        u64::try_from(moment.as_millisecond()).ok()
    };
    text.parse().ok().or_else(ago).or_else(moment).ok_or_else(|| {
        Problem::bad_request(
            format!("{name} is not a valid time"),
            "use a timestamp such as 2026-11-28T10:00:00Z, an age such as 90s, 30m, 1h or 2d, or milliseconds since \
             1970",
        )
    })
}

pub(super) async fn events(
    app: App,
    QueryParams(query): QueryParams<EventsQuery>,
) -> Result<Response, Problem> {
    let agent_client = &app.inner.agent_client;
    let limit = query.limit()?;
    let wanted = query.to_agents(xenon_host::unix_ms())?;
    if query.all && (query.after > 0 || query.node.is_some()) {
        return Err(Problem::bad_request(
            "all cannot be combined with after or node: each node numbers its own events",
            "use since to page through the events of all nodes",
        ));
    }
    let node = query.node.as_deref().map(endpoint).transpose()?.unwrap_or_else(|| agent_client.me().clone());
    if query.is_plain() {
        let in_memory = Request::Events { after: query.after, wait_ms: 0 };
        let AgentResponse::Events(page) = agent_client.node(&node, in_memory, WHO, STATUS_TIMEOUT).await?
        else {
            return Err(unexpected_response(&node));
        };
        // A client that pages on from events found on disk may need events that are no longer in memory.
        if !page.gap {
            return Ok(answer(page, limit));
        }
    }
    let _permit = app.search().await?;
    let request = Request::FindEvents(wanted.clone());
    let AgentResponse::Events(page) = agent_client.node(&node, request.clone(), WHO, SEARCH_TIMEOUT).await?
    else {
        return Err(unexpected_response(&node));
    };
    let EventPage { mut events, agent_started_unix_ms, mut gap } = page;
    if query.is_plain() {
        // The event files are bounded too.
        gap |= events.first().is_some_and(|event| event.seq > query.after + 1);
    }
    let mut unanswered = Vec::new();
    if query.all {
        let own = agent_client.status().await?;
        let mut of_nodes = vec![events];
        for (id, answer) in agent_client.others_within(&own, &request, WHO, SEARCH_TIMEOUT).await {
            match answer {
                Ok(AgentResponse::Events(page)) => {
                    gap |= page.gap;
                    of_nodes.push(page.events);
                }
                _ => unanswered.push(id),
            }
        }
        events = merged_events(of_nodes);
    }
    if query.newest {
        events.drain(..events.len().saturating_sub(limit));
    }
    events.truncate(limit);
    Ok(json(&Events { events, agent_started_unix_ms, gap, unanswered }))
}

fn answer(page: EventPage, limit: usize) -> Response {
    let EventPage { mut events, agent_started_unix_ms, gap } = page;
    events.truncate(limit);
    json(&Events { events, agent_started_unix_ms, gap, unanswered: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_absolute_and_relative_times() {
        let now = 1_000_000_000;
        let ms = |text: &str| time("since", text, now).ok();
        for (text, wanted) in [
            ("0", 0),
            ("1795860000000", 1_795_860_000_000),
            ("90s", now - 90_000),
            ("30m", now - 1_800_000),
            ("1h", now - 3_600_000),
            ("2d", now - 172_800_000),
            ("99999d", 0),
            ("1970-01-01T00:00:01Z", 1000),
            ("1970-01-02T01:00:00+01:00", 86_400_000),
            ("1970-01-02T01:00:00 01:00", 86_400_000),
        ] {
            assert_eq!(ms(text), Some(wanted), "{text}");
        }
        for wrong in [
            "",
            "s",
            "-1",
            "-1h",
            "1w",
            "10:00:00",
            "yesterday",
            "1970-01-02",
            "1969-01-01T00:00:00Z",
            "99999999999999999999d",
            "\u{e9}",
        ] {
            assert_eq!(ms(wrong), None, "{wrong}");
        }
    }
}
