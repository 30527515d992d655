//! Lets the other nodes copy from the founder and compare themselves with it, so that the source is read only once.
//!
//! The founder writes no GTID of its own (M1), so each of its snapshots is at a position of the source. It also has the
//! import's account. A node that cannot copy from it reads the source instead.

use super::check::status_of;
use super::{Import, SEE_STATUS, TIMEOUT};
use crate::io::Context;
use anyhow::{Result, anyhow, bail};
use std::time::Duration;
use xenon_api::{MysqlStatus, NodeStatus, Refusal, SourceLogin};
use xenon_backup::logical_copy_obstacle;
use xenon_config::Endpoint;
use xenon_election::NodeId;
use xenon_mysql::{MysqlClient, MysqlClientOptions, PeerTls};

const ATTEMPTS_MAX: u32 = 3;
/// The source must keep its logs from the founder's position on, so that position should be recent.
const LAG_MAX_S: u64 = 60;
const CHECK_TIMEOUT: Duration = Duration::from_secs(80);

/// The founder's server, which has a whole copy.
pub(super) struct Donor {
    pub(super) id: NodeId,
    pub(super) server: MysqlStatus,
    login: SourceLogin,
    /// The differences between its copy and the source.
    pub(super) notes: Vec<String>,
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
        let import = status.import.as_ref();
        let import =
            import.ok_or_else(|| Refusal::new(format!("{founder} has left the import"), SEE_STATUS))?;
        let is_ready = import.problem.is_none() && import.lag_s.is_some_and(|lag_s| lag_s <= LAG_MAX_S);
        Ok(is_ready.then(|| Donor::of(status, login)))
    }

    pub(super) fn of(founder: NodeStatus, login: &SourceLogin) -> Donor {
        let notes = founder.import.map(|import| import.notes).unwrap_or_default();
        Donor { id: founder.id, server: founder.mysql, login: login.clone(), notes }
    }

    /// Returns a client that can read all tables.
    pub(super) async fn reader(&self, cx: &Context) -> Result<MysqlClient> {
        let client = self.client(cx).await?;
        // If the founder has kept an account of this name, that one may not see everything.
        if logical_copy_obstacle(&client, CHECK_TIMEOUT).await?.is_some() {
            bail!("the import's account cannot copy all tables there");
        }
        Ok(client)
    }

    /// The connection is protected like the replication between the nodes.
    pub(super) async fn client(&self, cx: &Context) -> Result<MysqlClient> {
        let address = &self.server.address;
        let endpoint: Endpoint = address.parse().map_err(|_| anyhow!("'{address}' is no address"))?;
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
