//! Lets the other nodes copy from the founder, so that the source is read only once.
//!
//! The founder writes no GTID of its own (M1), so each of its snapshots is at a position of the source. It also has the
//! import's account. A node that cannot copy from it reads the source instead.

use super::check::status_of;
use super::{Import, SEE_STATUS, TIMEOUT};
use crate::io::Context;
use anyhow::{Result, anyhow, bail};
use std::time::Duration;
use xenon_api::{Refusal, SourceLogin};
use xenon_backup::{ImportCopy, import_data, logical_copy_obstacle};
use xenon_config::Endpoint;
use xenon_election::NodeId;
use xenon_mysql::{MysqlClient, MysqlClientOptions, PeerTls};

const ATTEMPTS_MAX: u32 = 3;
/// The source must keep its logs from the founder's position on, so that position should be recent.
const LAG_MAX_S: u64 = 60;
const CHECK_TIMEOUT: Duration = Duration::from_secs(80);

/// The founder's server, which has a whole copy.
pub(super) struct Donor {
    address: String,
    login: SourceLogin,
    /// The differences between its copy and the source.
    notes: Vec<String>,
}

impl Import {
    /// Returns the node from which this one copies instead of the source.
    pub(super) fn donor(&self) -> Option<&NodeId> {
        let record = &self.record;
        let is_used =
            record.copies_from_founder && !record.is_copied && self.follower.donor_failures < ATTEMPTS_MAX;
        is_used.then_some(&record.plan.founder)
    }
}

impl Donor {
    /// Returns `None` while the founder is still copying or catching up.
    pub(super) async fn when_ready(
        cx: &Context,
        founder: &NodeId,
        login: &SourceLogin,
    ) -> Result<Option<Donor>, Refusal> {
        let status = status_of(cx, founder).await?;
        let import = status
            .import
            .ok_or_else(|| Refusal::new(format!("{founder} has left the import"), SEE_STATUS))?;
        let is_ready = import.problem.is_none() && import.lag_s.is_some_and(|lag_s| lag_s <= LAG_MAX_S);
        Ok(is_ready.then(|| Donor {
            address: status.mysql.address,
            login: login.clone(),
            notes: import.notes,
        }))
    }

    /// Copies the founder's data into this node's server, and returns the notes of both copies.
    pub(super) async fn copy(self, cx: &Context, options: ImportCopy) -> Result<Vec<String>> {
        let client = self.client(cx).await?;
        // If the founder has kept an account of this name, that one may not see everything.
        if logical_copy_obstacle(&client, CHECK_TIMEOUT).await?.is_some() {
            bail!("the import's account cannot copy all tables there");
        }
        let mut notes = import_data(&client, &cx.mysql_client, options).await?;
        notes.retain(|note| !self.notes.contains(note));
        Ok([self.notes, notes].concat())
    }

    /// The connection is protected like the replication between the nodes.
    async fn client(&self, cx: &Context) -> Result<MysqlClient> {
        let endpoint: Endpoint =
            self.address.parse().map_err(|_| anyhow!("'{}' is no address", self.address))?;
        let host = cx.server_host(endpoint.host());
        let port = endpoint.port();
        let falls_back = cx.replication_tls == PeerTls::Preferred
            && PeerTls::is_offered_at(&host, port, TIMEOUT).await == Some(false);
        let options = MysqlClientOptions {
            host,
            port,
            socket: None,
            user: self.login.user.clone(),
            password: self.login.password.expose().into(),
            connect_deadline: TIMEOUT,
        };
        Ok(MysqlClient::remote(options, if falls_back { &PeerTls::Off } else { &cx.replication_tls }))
    }
}
