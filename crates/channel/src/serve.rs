//! Serves one authenticated connection, within the size and time limits.

use crate::frames::STREAM_TYPE;
use crate::handler::{Answer, Handler, Incoming, Outgoing, Peer};
use crate::limits::Limits;
use crate::log_throttle::LogThrottle;
use crate::messages;
use crate::phase::{Phase, PhaseClock, PhaseTrackingIo};
use crate::slots::Slots;
use crate::stream_writer::StreamBody;
use http_body_util::{BodyExt, Either, Full};
use hyper::body::{Body, Bytes, Incoming as HttpBody};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::fmt::Display;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, sleep_until};

/// An oversized body is read and thrown away up to this many times the limit before it is answered: closing at once
/// would reset the connection, and the caller might lose the answer with the reason.
const DRAIN_FACTOR: u64 = 4;

/// State shared by all connections of a server.
pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) handler: Arc<dyn Handler>,
    /// One permit per byte of [`Limits::max_bodies_bytes`].
    pub(crate) bodies: Semaphore,
    /// One slot per stream in progress.
    pub(crate) streams: Arc<Slots>,
    /// Throttles the logging of refused link messages, whose sender gets no reply.
    pub(crate) refusals: LogThrottle,
}

impl Shared {
    pub(crate) fn new(limits: Limits, handler: Arc<dyn Handler>) -> Arc<Shared> {
        let bodies = limits.max_bodies_bytes.max(limits.max_body_bytes).min(Semaphore::MAX_PERMITS);
        Arc::new(Shared {
            bodies: Semaphore::new(bodies),
            streams: Slots::new(limits.max_streams, limits.max_streams_per_peer),
            refusals: LogThrottle::default(),
            limits,
            handler,
        })
    }

    /// Counts a body of this length until the permit is dropped; `None` when too many large ones are held.
    pub(crate) fn reserve_body(&self, length: u32) -> Option<SemaphorePermit<'_>> {
        let is_small = length as usize <= self.limits.small_body_bytes;
        self.bodies.try_acquire_many(if is_small { 0 } else { length }).ok()
    }
}

/// Serves `io` until it closes, breaks a limit, or `stop` turns true and the request in progress is answered.
pub(crate) async fn serve_requests<IO>(io: IO, peer: Peer, shared: Arc<Shared>, stop: watch::Receiver<bool>)
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let clock = PhaseClock::new();
    let service = service_fn(|request| {
        let (shared, peer, clock) = (shared.clone(), peer.clone(), clock.clone());
        async move { Ok::<_, Infallible>(answer(request, peer, &shared, &clock).await) }
    });
    let io = TokioIo::new(PhaseTrackingIo { io, clock: clock.clone() });
    let mut connection = pin!(
        hyper::server::conn::http1::Builder::new()
            .header_read_timeout(None)
            .max_buf_size(shared.limits.max_head_bytes.max(8192))
            .auto_date_header(false)
            .serve_connection(io, service)
    );

    let mut stopping = pin!(stopped(stop));
    let mut shutdown_started = false;
    let served = poll_fn(|cx| {
        if !shutdown_started && stopping.as_mut().poll(cx).is_ready() {
            shutdown_started = true;
            connection.as_mut().graceful_shutdown();
        }
        connection.as_mut().poll(cx)
    });
    run_with_deadlines(served, &peer, &clock, &shared.limits).await;
}

/// Takes the messages of a link until it closes, breaks a limit, or `stop` turns true.
pub(crate) async fn serve_link<IO>(io: IO, peer: Peer, shared: &Shared, stop: watch::Receiver<bool>)
where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    let clock = PhaseClock::new();
    let served = async {
        tokio::select! {
            biased;
            end = messages::receive(io, &peer, shared, &clock) => end,
            () = stopped(stop) => Ok(()),
        }
    };
    run_with_deadlines(served, &peer, &clock, &shared.limits).await;
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    // An error means that the server is gone, which is a stop too.
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Runs a connection until it ends or its current phase times out.
async fn run_with_deadlines<E: Display>(
    served: impl Future<Output = Result<(), E>>,
    peer: &Peer,
    clock: &PhaseClock,
    limits: &Limits,
) {
    let mut served = pin!(served);
    let mut timer = pin!(sleep_until(clock.deadline(limits)));
    poll_fn(|cx| {
        if let Poll::Ready(end) = served.as_mut().poll(cx) {
            if let Err(error) = end {
                tracing::debug!(peer = %peer.addr(), %error, "a connection ended in an error");
            }
            return Poll::Ready(());
        }
        loop {
            let deadline = clock.deadline(limits);
            // A later deadline needs no reset, because it is checked again when the timer fires.
            if deadline < timer.deadline() {
                timer.as_mut().reset(deadline);
            }
            ready!(timer.as_mut().poll(cx));
            if deadline <= Instant::now() {
                let phase = clock.phase();
                if phase != Phase::Idle {
                    tracing::warn!(peer = %peer.addr(), names = peer.names(), ?phase, "closed a connection that took \
                                                                                       too long");
                }
                return Poll::Ready(());
            }
            timer.as_mut().reset(deadline);
        }
    })
    .await;
}

async fn answer(
    request: Request<HttpBody>,
    peer: Peer,
    shared: &Shared,
    clock: &PhaseClock,
) -> Response<Either<Full<Bytes>, StreamBody>> {
    clock.enter(Phase::Body);
    let certificate = peer.certificate().clone();
    let answer = match receive(request, peer, shared).await {
        Ok((incoming, _bodies)) => {
            clock.enter(Phase::Handling);
            shared.handler.handle(incoming).await
        }
        Err(refusal) => refusal.into(),
    };
    let outgoing = match answer {
        Answer::Whole(outgoing) => outgoing,
        Answer::Stream(stream) => match shared.streams.take(&certificate) {
            Ok(slot) => {
                clock.enter(Phase::Streaming);
                let mut response = Response::new(Either::Right(StreamBody::new(stream, clock.clone(), slot)));
                let kind = HeaderValue::from_static(STREAM_TYPE);
                response.headers_mut().insert(CONTENT_TYPE, kind);
                return response;
            }
            Err(_) => Outgoing::text(503, "too many streams at once; try again later"),
        },
    };
    clock.enter(Phase::Responding);
    respond(outgoing).map(Either::Left)
}

/// Reads a request within the limits; the permit counts its body until the handler is done.
async fn receive<'a>(
    request: Request<HttpBody>,
    peer: Peer,
    shared: &'a Shared,
) -> Result<(Incoming, SemaphorePermit<'a>), Outgoing> {
    if request.method() != Method::POST {
        return Err(Outgoing::text(405, "requests to this port are made with POST"));
    }
    let path = request.uri().path().to_owned();
    let mut body = request.into_body();
    let Some(length) = body.size_hint().exact() else {
        return Err(Outgoing::text(411, "the request needs a Content-Length header"));
    };
    let limit = shared.limits.max_body_bytes;
    let length = match u32::try_from(length) {
        Ok(within) if length <= limit as u64 => within,
        _ => {
            if length <= (limit as u64).saturating_mul(DRAIN_FACTOR) {
                while let Some(Ok(_)) = body.frame().await {}
            }
            let sentence = format!("the request has {length} bytes; this node's limit is {limit}");
            return Err(Outgoing::text(413, sentence));
        }
    };
    let Some(bodies) = shared.reserve_body(length) else {
        return Err(Outgoing::text(503, "too many large requests at once; try again"));
    };
    let body = body
        .collect()
        .await
        .map_err(|error| Outgoing::text(400, format!("the body of the request is broken: {error}")))?
        .to_bytes();
    Ok((Incoming { peer, path, body }, bodies))
}

fn respond(outgoing: Outgoing) -> Response<Full<Bytes>> {
    // Hyper writes no final answer below 200; a handler that asks for one has a bug.
    let status = StatusCode::from_u16(outgoing.status)
        .ok()
        .filter(|status| !status.is_informational())
        .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let content_type = if status.is_success() { "application/json" } else { "text/plain; charset=utf-8" };
    let mut response = Response::new(Full::new(Bytes::from(outgoing.body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
