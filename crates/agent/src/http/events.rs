//! Streams the event log as server-sent events: `id` is the sequence number, `data` the event.

use super::App;
use super::bodies::QueryParams;
use super::event_search::kinds;
use super::problem::Problem;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream::unfold;
use serde::Deserialize;
use std::convert::Infallible;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use xenon_api::{EventKind, EventPage, Request, Response as AgentResponse};

/// An idle stream sends a comment at this interval to detect disconnected clients.
const KEEPALIVE_INTERVAL_MS: u64 = 5_000;
/// Time allowed for the event loop's reply, in addition to the long-poll wait.
const LOOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Lifetime of a stream. Clients reconnect automatically with their last event ID.
const STREAM_MAX: Duration = Duration::from_secs(3600);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct StreamQuery {
    /// The last sequence number seen, or 0 for all events.
    #[serde(default)]
    pub(crate) after: u64,
    /// A comma-separated list of event kinds.
    #[serde(default)]
    pub(crate) kind: Option<String>,
}

struct Stream {
    app: App,
    /// The stream ends when these credentials are revoked.
    authorization: Option<HeaderValue>,
    /// Empty means all kinds.
    kinds: Vec<EventKind>,
    after: u64,
    until: Instant,
    /// Preamble that is sent before any event.
    first: &'static str,
    _slot: OwnedSemaphorePermit,
}

pub(super) async fn stream(
    app: App,
    headers: HeaderMap,
    QueryParams(query): QueryParams<StreamQuery>,
) -> Result<Response, Problem> {
    let kinds = query.kind.as_deref().map(kinds).transpose()?.unwrap_or_default();
    let after = match headers.get("last-event-id") {
        None => query.after,
        Some(id) => id.to_str().ok().and_then(|id| id.trim().parse().ok()).ok_or_else(|| {
            Problem::bad_request("Last-Event-ID is not a number", "send the id of the last event, or nothing")
        })?,
    };
    let slot = Arc::clone(&app.inner.streams)
        .try_acquire_owned()
        .map_err(|_| Problem::unavailable("too many clients read this agent's events"))?;
    let mut stream = Stream {
        app,
        authorization: headers.get(header::AUTHORIZATION).cloned(),
        kinds,
        after,
        until: Instant::now() + STREAM_MAX,
        first: "retry: 1000\n",
        _slot: slot,
    };
    // An unknown sequence number means that the agent has restarted its numbering.
    if after > 0 && stream.page(after - 1, 0).await?.events.is_empty() {
        stream.after = 0;
        stream.first = "retry: 1000\nevent: restart\ndata: {}\n\n";
    }
    let body = Body::from_stream(unfold(stream, |stream| async { stream.next().await }));
    let kind = HeaderValue::from_static("text/event-stream");
    // Disables response buffering in proxies.
    let proxies = ("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(([(header::CONTENT_TYPE, kind)], [proxies], body).into_response())
}

impl Stream {
    async fn page(&self, after: u64, wait_ms: u64) -> Result<EventPage, Problem> {
        let deadline = LOOP_TIMEOUT + Duration::from_millis(wait_ms);
        let request = Request::Events { after, wait_ms };
        match self.app.inner.agent_client.here(request, "http", deadline).await? {
            AgentResponse::Events(page) => Ok(page),
            _ => Err(super::agent_client::unexpected_response(self.app.inner.agent_client.me())),
        }
    }

    async fn next(mut self) -> Option<(Result<String, Infallible>, Stream)> {
        if !self.first.is_empty() {
            // Send the preamble immediately, so that the client knows it is connected.
            let first = std::mem::take(&mut self.first).to_owned();
            return Some((Ok(format!("{first}: events\n\n")), self));
        }
        if Instant::now() >= self.until {
            return None;
        }
        // An agent that stops, or hangs, ends the stream: the client reconnects.
        let page = self.page(self.after, KEEPALIVE_INTERVAL_MS).await.ok()?;
        let authorization = self.authorization.as_ref().map(HeaderValue::as_bytes);
        self.app.inner.logins.is_still_valid(authorization).then(|| (Ok(self.write(&page)), self))
    }

    fn write(&mut self, page: &EventPage) -> String {
        let mut text = String::new();
        if page.gap {
            text.push_str("event: gap\ndata: {}\n\n");
        }
        let mut last_sent = self.after;
        for event in &page.events {
            self.after = self.after.max(event.seq);
            if !self.kinds.is_empty() && !self.kinds.contains(&event.kind) {
                continue;
            }
            if let Ok(json) = serde_json::to_string(event) {
                // Compact JSON has no line breaks, so one `data` line is enough.
                let _ = write!(text, "id: {}\ndata: {json}\n\n", event.seq);
                last_sent = event.seq;
            }
        }
        if last_sent < self.after {
            // Send the ID of filtered events too. Otherwise the client would reconnect with an old ID and see a gap.
            let _ = write!(text, "id: {}\n\n", self.after);
        }
        if text.is_empty() {
            text.push_str(": quiet\n\n");
        }
        text
    }
}
