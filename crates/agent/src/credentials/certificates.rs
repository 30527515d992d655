//! Lists the certificates on which this node's connections depend.

use crate::io::Context;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;
use xenon_channel::{CertificateError, authority_validity, chain_validity, parse_openssl_time};
use xenon_mysql::ServerCertificate;

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// The origin of a certificate's validity.
pub(crate) enum Certificate {
    /// A file with a certificate and its chain.
    Chain(PathBuf),
    /// A file of authorities, and the chain that one of them has signed.
    Authority { file: PathBuf, chain: Option<PathBuf> },
    /// The server has reported the validity. A renewed file that it has not loaded does not count.
    Loaded(Range<i64>),
}

impl Certificate {
    /// Returns the validity in Unix seconds. Blocking.
    pub(crate) fn validity(&self) -> Result<Range<i64>, CertificateError> {
        match self {
            Self::Chain(file) => chain_validity(file),
            Self::Authority { file, chain } => authority_validity(file, chain.as_deref()),
            Self::Loaded(valid) => Ok(valid.clone()),
        }
    }
}

/// Returns the certificates with the names of their settings. The server's is missing while it does not answer.
pub(crate) async fn list(context: &Context) -> Vec<(&'static str, Certificate)> {
    let config = &context.config;
    let server = match config.raft.witness {
        true => ServerCertificate::default(),
        false => context.mysql_client.certificate(QUERY_TIMEOUT).await.unwrap_or_default(),
    };
    let chain = |file: &Option<PathBuf>| file.clone().map(Certificate::Chain);
    let authority = |file: &Option<PathBuf>, chain: &Option<PathBuf>| {
        Some(Certificate::Authority { file: file.clone()?, chain: chain.clone() })
    };
    let loaded = parse_openssl_time(&server.not_before).zip(parse_openssl_time(&server.not_after));
    let loaded = loaded.map(|(start, end)| Certificate::Loaded(start..end));
    let all = [
        ("server.tls-cert", chain(&config.server.tls_cert)),
        ("server.tls-ca", authority(&config.server.tls_ca, &config.server.tls_cert)),
        ("server.api-tls-cert", chain(&config.server.api_tls_cert)),
        ("client.tls-cert", chain(&config.client.tls_cert)),
        ("replication.ssl-ca", authority(&config.replication.ssl_ca, &server.file)),
        ("mysqld's ssl_cert", loaded.or_else(|| chain(&server.file))),
    ];
    all.into_iter().filter_map(|(name, certificate)| Some((name, certificate?))).collect()
}
