//! `/metrics`, for Prometheus.

use super::App;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};

/// An agent that does not answer in time gives an error instead of a page: Prometheus' own `up` is 0 then.
pub(super) async fn metrics(app: App, headers: HeaderMap) -> Response {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let health = app.cached_health().await.ok();
    match app.inner.agent_client.metrics(accept, health).await {
        Ok((kind, page)) => ([(header::CONTENT_TYPE, HeaderValue::from_static(kind))], page).into_response(),
        Err(problem) => problem.into_response(),
    }
}
