//! Application sessions on the client port.

use crate::{COMES_UP, STATEMENT_TIMEOUT, Story, options};
use anyhow::{Context, Result, bail};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, SslOpts};
use tokio::time::timeout;
use xenon_testkit::{Flavor, LocalCluster};

/// Forms a cluster of three nodes with client ports. Also returns the leader's index.
///
/// # Errors
/// The cluster does not start.
pub async fn begin() -> Result<(Story, usize)> {
    let mut options = options(3)?;
    options.has_client_ports = true;
    Story::begin_with(options, COMES_UP).await
}

/// Logs in at a port, as an application that stays connected.
///
/// # Errors
/// The login fails or times out.
pub async fn connect(cluster: &LocalCluster, address: &str, encrypted: bool) -> Result<Conn> {
    let (host, port) = address.rsplit_once(':').context("host and port")?;
    let app = cluster.accounts().app;
    // The port offers TLS only if the server does, and MariaDB before 11.4 generates no certificate.
    let encrypted = encrypted && cluster.base().flavor == Flavor::MySql;
    let tls =
        SslOpts::default().with_danger_accept_invalid_certs(true).with_danger_skip_domain_validation(true);
    let options = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port.parse()?)
        .user(Some(app.user))
        .pass(Some(app.password))
        .db_name(Some("app"))
        .prefer_socket(false)
        .ssl_opts(encrypted.then_some(tls));
    Ok(timeout(STATEMENT_TIMEOUT, Conn::new(options)).await??)
}

/// Runs a query and returns its only value.
///
/// # Errors
/// The query fails, times out or returns no row.
pub async fn value<T: mysql_async::prelude::FromValue + Send + 'static>(
    conn: &mut Conn,
    sql: &str,
) -> Result<T> {
    let row =
        timeout(STATEMENT_TIMEOUT, conn.query_first(sql)).await.context("no answer").and_then(|row| Ok(row?));
    row.with_context(|| sql.to_owned())?.with_context(|| format!("{sql}: no row"))
}

/// Runs a statement and discards its result.
///
/// # Errors
/// The statement fails or times out.
pub async fn run(conn: &mut Conn, sql: &str) -> Result<()> {
    let done = timeout(STATEMENT_TIMEOUT, conn.query_drop(sql))
        .await
        .context("no answer")
        .and_then(|done| Ok(done?));
    done.with_context(|| sql.to_owned())
}

/// Returns the number of the server's error that a statement ended with.
///
/// # Errors
/// The statement succeeded, or failed for another reason.
pub fn code(outcome: Result<()>) -> Result<u16> {
    match outcome {
        Ok(()) => bail!("no error"),
        Err(error) => match error.downcast_ref::<mysql_async::Error>() {
            Some(mysql_async::Error::Server(error)) => Ok(error.code),
            _ => Err(error),
        },
    }
}
