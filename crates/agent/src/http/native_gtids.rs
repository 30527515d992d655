//! Writes MariaDB's GTIDs as the server does, for a caller that shows the answer to people.

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header;
use axum::middleware::Next;
use axum::response::Response;
use futures_util::TryStreamExt;
use xenon_gtid::with_native_gtids;

/// Converts the answer to a request with the header `Xenon-Gtids: native`. No set is split between two pieces of a body,
/// because a piece is a whole document or whole events.
pub(super) async fn convert(request: Request, next: Next) -> Response {
    let is_wanted = request.headers().get("xenon-gtids").is_some_and(|format| format == "native");
    let mut response = next.run(request).await;
    if !is_wanted {
        return response;
    }
    response.headers_mut().remove(header::CONTENT_LENGTH);
    let native = |piece: Bytes| with_native_gtids(&String::from_utf8_lossy(&piece)).into_owned();
    response.map(|body| Body::from_stream(body.into_data_stream().map_ok(native)))
}
