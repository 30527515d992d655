//! Clients that repeat their work while the primary changes.

use super::stage::{SWITCHOVERS, Stage};
use anyhow::Result;
use std::cell::{Cell, RefCell};
use std::time::Duration;
use xenon_tests::HEALS;

/// Join the futures of [`Load::repeat`] with one disruption. The clients stop when the disruption has ended.
#[derive(Default)]
pub(super) struct Load {
    /// The number of rounds that each client has finished.
    rounds: RefCell<Vec<u64>>,
    is_stopped: Cell<bool>,
}

impl Load {
    /// Runs one client, which pauses between its rounds to leave CPU time for the cluster.
    pub(super) async fn repeat(
        &self,
        pause: Duration,
        mut round: impl AsyncFnMut() -> Result<()>,
    ) -> Result<()> {
        let client = self.rounds.borrow().len();
        self.rounds.borrow_mut().push(0);
        while !self.is_stopped.get() {
            Box::pin(round()).await?;
            self.rounds.borrow_mut()[client] += 1;
            tokio::time::sleep(pause).await;
        }
        Ok(())
    }

    pub(super) async fn switch_over_repeatedly(&self, stage: &Stage) -> Result<()> {
        self.wait_for_whole_round(stage).await?;
        for _ in 0..SWITCHOVERS {
            Box::pin(stage.switch_over()).await?;
            self.wait_for_whole_round(stage).await?;
        }
        self.is_stopped.set(true);
        Ok(())
    }

    pub(super) async fn crash(&self, stage: &Stage) -> Result<()> {
        self.wait_for_whole_round(stage).await?;
        Box::pin(stage.crash()).await?;
        self.wait_for_whole_round(stage).await?;
        self.is_stopped.set(true);
        Ok(())
    }

    /// Waits until every client has finished a round that began after this call.
    async fn wait_for_whole_round(&self, stage: &Stage) -> Result<()> {
        // Every joined client registers at its first poll.
        tokio::task::yield_now().await;
        let before = self.rounds.borrow().clone();
        let has_advanced = async || {
            self.rounds.borrow().iter().zip(&before).all(|(now, before)| *now >= before + 2).then_some(())
        };
        stage.story.cluster.wait_until(HEALS, "every client finishes a round", has_advanced).await.map(drop)
    }
}
