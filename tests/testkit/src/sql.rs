//! A MySQL connection with a timeout on every operation. A timeout closes the connection.

use crate::{Account, Node};
use anyhow::{Context, Result, anyhow};
use mysql_async::prelude::{FromRow, Queryable};
use mysql_async::{Conn, Opts, OptsBuilder};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection.
#[derive(Debug)]
pub struct Sql {
    /// `None` after a deadline passed: the next statement would read the old answer.
    conn: Option<Conn>,
    name: String,
}

impl Sql {
    /// Connects to a node's server.
    ///
    /// # Errors
    /// The server is unreachable, rejects the account, or takes longer than three seconds.
    pub async fn connect(node: &Node, account: &Account) -> Result<Self> {
        Self::connect_within(node, account, CONNECT_TIMEOUT)
            .await
            .with_context(|| format!("connecting to {}", node.name))
    }

    /// Connects to a server or a client port.
    ///
    /// # Errors
    /// See [`Sql::connect`].
    pub async fn connect_to(address: SocketAddr, account: &Account) -> Result<Self> {
        let conn = tokio::time::timeout(CONNECT_TIMEOUT, Conn::new(options(address, account))).await;
        let conn =
            conn.unwrap_or_else(|_| Err(timed_out())).with_context(|| format!("connecting to {address}"))?;
        Ok(Self { conn: Some(conn), name: address.to_string() })
    }

    /// Connects to a server's Unix socket.
    ///
    /// # Errors
    /// The server is unreachable, rejects the account, or does not answer in time.
    pub async fn connect_socket(socket: &Path, account: &Account, bound: Duration) -> Result<Self> {
        let name = socket.display().to_string();
        let options = OptsBuilder::default()
            .socket(Some(&name))
            .user(Some(&account.user))
            .pass(Some(&account.password));
        let conn = tokio::time::timeout(bound, Conn::new(options)).await?;
        Ok(Self { conn: Some(conn.with_context(|| format!("connecting to {name}"))?), name })
    }

    pub(crate) async fn connect_within(
        node: &Node,
        account: &Account,
        bound: Duration,
    ) -> mysql_async::Result<Self> {
        let conn =
            tokio::time::timeout(bound, Conn::new(options((node.address, node.mysql_port).into(), account)))
                .await
                .map_err(|_| timed_out())??;
        Ok(Self { conn: Some(conn), name: node.name.clone() })
    }

    /// Runs a query and returns its rows.
    ///
    /// # Errors
    /// The server returns an error, the connection breaks, or the deadline passes. The last two close the connection.
    pub async fn rows<T: FromRow + Send + 'static>(
        &mut self,
        statement: &str,
        deadline: Duration,
    ) -> Result<Vec<T>> {
        self.ask(statement, deadline).await.map_err(|error| anyhow!("{}: {statement}: {error}", self.name))
    }

    /// Runs a query and returns its first row.
    ///
    /// # Errors
    /// The query fails or returns no row.
    pub async fn row<T: FromRow + Send + 'static>(
        &mut self,
        statement: &str,
        deadline: Duration,
    ) -> Result<T> {
        let rows = self.rows(statement, deadline).await?;
        rows.into_iter().next().ok_or_else(|| anyhow!("{}: {statement}: no row", self.name))
    }

    /// Runs one or more statements and discards their results.
    ///
    /// # Errors
    /// See [`Sql::rows`].
    pub async fn run(&mut self, statement: &str, deadline: Duration) -> Result<()> {
        self.rows::<mysql_async::Row>(statement, deadline).await.map(drop)
    }

    /// Returns the replication source and the receiver's state, such as `127.0.1.2:3306 ON`.
    ///
    /// # Errors
    /// The query fails, or the server is not a replica.
    pub async fn source(&mut self, deadline: Duration) -> Result<String> {
        let row: mysql_async::Row = self.row("SHOW REPLICA STATUS", deadline).await?;
        // Column names differ between servers, but their positions do not.
        let [host, port, receives] =
            [1, 3, 10].map(|column| row.get::<String, _>(column).unwrap_or_default());
        Ok(format!("{host}:{port} {}", if receives == "Yes" { "ON" } else { "OFF" }))
    }

    /// Like [`Sql::rows`], but returns the driver's error, which has the server's error code.
    ///
    /// # Errors
    /// See [`Sql::rows`].
    pub async fn ask<T: FromRow + Send + 'static>(
        &mut self,
        statement: &str,
        deadline: Duration,
    ) -> mysql_async::Result<Vec<T>> {
        // Take the connection out of `self`, so that a cancelled query closes it.
        let Some(mut conn) = self.conn.take().map(|conn| CloseOnDrop(Some(conn))) else {
            return Err(mysql_async::DriverError::ConnectionClosed.into());
        };
        let Some(open) = conn.0.as_mut() else {
            return Err(mysql_async::DriverError::ConnectionClosed.into());
        };
        let statement = crate::dialect::translate(open.server_version(), statement);
        match tokio::time::timeout(deadline, open.query(statement)).await {
            Ok(Err(mysql_async::Error::Server(error))) => {
                self.conn = conn.0.take();
                Err(mysql_async::Error::Server(error))
            }
            Ok(Err(error)) => Err(error),
            Ok(Ok(rows)) => {
                self.conn = conn.0.take();
                Ok(rows)
            }
            Err(_) => Err(timed_out()),
        }
    }

    /// Returns the connection id of the greeting, with which a driver cancels a statement.
    pub fn id(&self) -> Option<u32> {
        self.conn.as_ref().map(Conn::id)
    }

    pub(crate) fn is_usable(&self) -> bool {
        self.conn.is_some()
    }
}

impl Drop for Sql {
    fn drop(&mut self) {
        drop(CloseOnDrop(self.conn.take()));
    }
}

/// Drops a connection on a thread outside the runtime, which just closes the socket. Inside the runtime, a task would
/// first drain the result, and never finish if the server hangs.
struct CloseOnDrop(Option<Conn>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if let Some(conn) = self.0.take() {
            // If no thread can be made, it is dropped here after all.
            let _ = std::thread::Builder::new().name("hang-up".to_owned()).spawn(move || drop(conn));
        }
    }
}

fn timed_out() -> mysql_async::Error {
    std::io::Error::from(std::io::ErrorKind::TimedOut).into()
}

/// Without TLS, whose handshake takes longer than a switchover.
fn options(address: SocketAddr, account: &Account) -> Opts {
    OptsBuilder::default()
        .ip_or_hostname(address.ip().to_string())
        .tcp_port(address.port())
        .user(Some(account.user.clone()))
        .pass(Some(account.password.clone()))
        .prefer_socket(false)
        // Setting both avoids a query during connection setup.
        .max_allowed_packet(Some(64 << 20))
        .wait_timeout(Some(28_800))
        .stmt_cache_size(0)
        .into()
}
