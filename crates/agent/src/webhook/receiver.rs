//! The webhook's HTTP client: sends one POST, with optional TLS and proxy.

use super::service;
use anyhow::Context;
use base64::prelude::{BASE64_STANDARD, Engine};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{
    AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, PROXY_AUTHORIZATION, RETRY_AFTER, USER_AGENT,
};
use hyper::http::request::Builder;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use xenon_config::{Config, Secret, WebhookService, WebhookUrl};

/// Timeout for one attempt, from name lookup to response.
const ATTEMPT_TIMEOUT: Duration = if cfg!(test) { Duration::from_secs(5) } else { Duration::from_secs(10) };
/// The longest `Retry-After` that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// The longest reply that is searched for an error code, bytes.
const REPLY_MAX: usize = 64 << 10;

/// The webhook's endpoint and credentials.
pub(super) struct Receiver {
    pub(super) url: WebhookUrl,
    pub(super) token: watch::Sender<Option<Secret>>,
    pub(super) service: WebhookService,
    proxy: Option<WebhookUrl>,
    proxy_login: Option<Secret>,
    /// Replaces the host's CA certificates in tests.
    pub(super) authorities: Option<Vec<CertificateDer<'static>>>,
}

/// A failed delivery.
#[derive(Debug)]
pub(super) struct Failure {
    /// Contains no secret from the request or the response.
    pub(super) why: String,
    /// A retry cannot succeed.
    pub(super) is_final: bool,
    /// The pause that the receiver has asked for.
    pub(super) retry_after: Duration,
}

impl Failure {
    fn temporary(why: String) -> Self {
        Self { why, is_final: false, retry_after: Duration::ZERO }
    }
}

impl Receiver {
    /// Returns `None` if no webhook is configured.
    pub(super) fn new(config: &Config) -> Option<Receiver> {
        let url = config.webhook.url.clone()?;
        Some(Receiver {
            url,
            token: watch::Sender::new(config.webhook_token.clone()),
            service: service::detect(&config.webhook),
            proxy: config.webhook.proxy.clone(),
            proxy_login: config.webhook.proxy_login.clone(),
            authorities: None,
        })
    }

    /// Sends a message once. It may have been delivered despite an error, because the response can be lost.
    pub(super) async fn post(&self, message: String) -> Result<(), Failure> {
        // Drives the connections, and closes them when this call ends.
        let mut connections = JoinSet::new();
        // The handshake future is large, so it is boxed.
        let response = timeout(ATTEMPT_TIMEOUT, Box::pin(self.exchange(message, &mut connections)))
            .await
            .map_err(|_| Failure::temporary(format!("no answer within {} ms", ATTEMPT_TIMEOUT.as_millis())))?
            .map_err(|error| Failure::temporary(format!("{error:#}")))?;
        let status = response.status();
        let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        let retry_after = header.and_then(|value| retry_after(value, Timestamp::now())).unwrap_or_default();
        let may_pass = status.is_server_error()
            || matches!(
                status,
                StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_EARLY | StatusCode::TOO_MANY_REQUESTS
            );
        let (why, is_final) = if status.is_success() {
            // A reply that is too long or incomplete does not contradict its status.
            let body =
                timeout(ATTEMPT_TIMEOUT, Limited::new(response.into_body(), REPLY_MAX).collect()).await;
            let code = body.ok().and_then(|body| service::error_code(self.service, &body.ok()?.to_bytes()));
            let Some(code) = code else { return Ok(()) };
            // Rate limits are reported in this way too, so the message is retried.
            (format!("it answers {status} with error code {code}"), false)
        } else if status.is_redirection() {
            (format!("it answers {status}, which is not followed"), true)
        } else {
            (format!("it answers {status}"), !may_pass)
        };
        Err(Failure { why, is_final, retry_after })
    }

    async fn exchange(
        &self,
        message: String,
        connections: &mut Connections,
    ) -> anyhow::Result<Response<Incoming>> {
        let request = match self.proxy.is_some() && !self.url.is_tls {
            true => self.with_proxy_login(Request::post(format!("{}{}", self.url, self.url.expose_path()))),
            false => Request::post(self.url.expose_path()),
        };
        let mut request = request
            .header(HOST, self.url.authority())
            .header(USER_AGENT, concat!("xenon/", env!("CARGO_PKG_VERSION")))
            .header(CONTENT_TYPE, "application/json");
        if let Some(token) = &*self.token.borrow() {
            let mut value = HeaderValue::try_from(format!("Bearer {}", token.expose()))?;
            value.set_sensitive(true);
            request = request.header(AUTHORIZATION, value);
        }
        let request = request.body(Full::new(Bytes::from(message)))?;
        let stream = match &self.proxy {
            Some(proxy) => TcpStream::connect((proxy.host.as_str(), proxy.port))
                .await
                .with_context(|| format!("proxy {proxy}"))?,
            None => TcpStream::connect((self.url.host.as_str(), self.url.port)).await?,
        };
        if !self.url.is_tls {
            return send(stream, request, connections).await;
        }
        let (tls, name) =
            (TlsConnector::from(self.tls().await?), ServerName::try_from(self.url.host.clone())?);
        let Some(proxy) = &self.proxy else {
            return send(tls.connect(name, stream).await?, request, connections).await;
        };
        // CONNECT needs the port even if it is the default.
        let target = self.url.authority() + if self.url.port == 443 { ":443" } else { "" };
        let connect = self.with_proxy_login(Request::connect(&target).header(HOST, &target));
        let response = send(stream, connect.body(Full::default())?, connections).await?;
        anyhow::ensure!(response.status().is_success(), "proxy {proxy} answers {}", response.status());
        let tunnel = TokioIo::new(hyper::upgrade::on(response).await?);
        send(tls.connect(name, tunnel).await?, request, connections).await
    }

    fn with_proxy_login(&self, request: Builder) -> Builder {
        match &self.proxy_login {
            Some(login) => request
                .header(PROXY_AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(login.expose()))),
            None => request,
        }
    }

    /// Reloads the host's CA certificates for each message, so that a new certificate needs no restart.
    async fn tls(&self) -> anyhow::Result<Arc<ClientConfig>> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.authorities {
            Some(certificates) => certificates.clone(),
            None => tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await?.certs,
        });
        anyhow::ensure!(
            !roots.is_empty(),
            "this host has no CA certificates: install the package ca-certificates, or check SSL_CERT_FILE"
        );
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Arc::new(config))
    }
}

type Connections = JoinSet<hyper::Result<()>>;

async fn send<IO>(
    stream: IO,
    request: Request<Full<Bytes>>,
    connections: &mut Connections,
) -> anyhow::Result<Response<Incoming>>
where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    connections.spawn(connection.with_upgrades());
    Ok(sender.send_request(request).await?)
}

/// Parses a `Retry-After` header, which holds seconds or a date.
pub(super) fn retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    let seconds = match value.parse() {
        Ok(seconds) => seconds,
        Err(_) => DateTimeParser::new().parse_timestamp(value).ok()?.duration_since(now).as_secs_f64(),
    };
    Some(Duration::try_from_secs_f64(seconds).ok()?.min(RETRY_AFTER_MAX))
}
