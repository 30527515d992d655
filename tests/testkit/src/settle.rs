//! Waits for the work that agents do after their replicas have begun to replicate.

use crate::checker::connect_and_catch_up;
use crate::{Flavor, LocalCluster, dialect};
use anyhow::Result;
use std::time::{Duration, Instant};
use xenon_api::{Code, NodeStatus};
use xenon_election::Standing;

/// MariaDB waits for one acknowledgement only, so further members stay learners.
const MARIADB_VOTERS_MAX: usize = 3;

impl LocalCluster {
    /// Waits until all nodes replicate, vote and acknowledge, and their agents have finished setting up the servers.
    /// Returns the leader's index. Every node must be a running member with data that is not configured as idle.
    ///
    /// # Errors
    /// A wait exceeds `bound`. The error includes the logs.
    pub async fn wait_until_settled(&self, bound: Duration) -> Result<usize> {
        let nodes = self.nodes().len();
        self.wait_all_following(nodes - 1, bound).await?;
        // MariaDB and MySQL 5.7 have no persisted variables, and skip the versioned comment.
        let query = format!(
            "SELECT EXISTS (SELECT 1 FROM mysql.user WHERE User = '{}') /*!80000 AND (@@performance_schema = 0 \
             OR EXISTS (SELECT 1 FROM performance_schema.persisted_variables)) */",
            self.accounts().replication.user
        );
        for index in 0..nodes {
            let is_set_up = async || {
                let found: u8 = self.admin(index).await.ok()?.row(&query, bound).await.ok()?;
                (found == 1).then_some(())
            };
            let what = format!("node{} has the replication account and its persisted settings", index + 1);
            self.wait_until(bound, &what, is_set_up).await?;
        }
        let voters_max = match self.base().flavor {
            Flavor::MySql => nodes,
            Flavor::MariaDb => MARIADB_VOTERS_MAX,
        };
        let settled = async || {
            let leader = self.followed_by(nodes - 1).await?;
            let statuses = self.statuses().await.into_iter().collect::<Option<Vec<_>>>()?;
            let primary = statuses.get(leader)?;
            let voters = statuses.iter().filter(|status| status.site == primary.site).count().min(voters_max);
            is_settled(primary, &statuses, voters).then_some(leader)
        };
        Ok(self.wait_until(bound, "all voters know the leader and acknowledge", settled).await?.value)
    }

    /// Waits until every other node has applied the transactions that the primary has committed so far. The position
    /// comes from the server, because an agent's status is up to a second old.
    ///
    /// # Errors
    /// The primary does not answer, or the wait times out.
    pub async fn wait_for_replication(&self, primary: usize, bound: Duration) -> Result<()> {
        let query = dialect::executed(self.base().flavor);
        let executed: String = self.admin(primary).await?.row(query, bound).await?;
        let until = Instant::now() + bound;
        for index in (0..self.nodes().len()).filter(|index| *index != primary) {
            connect_and_catch_up(self, index, Some(executed.as_str()), until).await?;
        }
        Ok(())
    }
}

fn is_settled(leader: &NodeStatus, statuses: &[NodeStatus], voters: usize) -> bool {
    let acknowledging = leader.mysql.semi_sync_source.map_or(0, |(_, _, clients)| clients as usize);
    let is_ready = |status: &NodeStatus| {
        status.leader.as_ref() == Some(&leader.id)
            && status.members.iter().filter(|member| member.standing == Standing::Voter).count() >= voters
            && status.possible_loss.is_none()
            // The grants follow the account's creation, and each one turns `super_read_only` off and on.
            && !status.doing.iter().any(|step| step.contains("replication account"))
    };
    acknowledging + 1 >= voters && !leader.warns_of(&[Code::Degraded]) && statuses.iter().all(is_ready)
}
