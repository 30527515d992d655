//! The part of a round in which an operator's command meets the faults.

use super::{Chaos, SERVES, WHOLE};
use crate::operations::{Command, Operation, run_all};
use crate::schedule::{Round, destroys_data};
use anyhow::{Result, bail};
use std::time::{Duration, Instant};

/// An operator repeats a refused command after this.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

impl Chaos<'_> {
    /// Begins an operation, and gives it a head start. A fault that destroys data needs all other nodes intact, so its
    /// round has no operation.
    pub(super) async fn begin_operation(
        &mut self,
        round: &Round,
        leader: usize,
    ) -> Result<Option<Operation>> {
        let has_faults = !round.faults.is_empty() || round.scenario.is_some();
        let Some(operations) = &mut self.operations else { return Ok(None) };
        if !has_faults || round.has(destroys_data) {
            return Ok(None);
        }
        let operation = operations.begin(self.cluster, self.round, leader)?;
        if let Some(operation) = &operation {
            self.say("request", &operation.name());
            tokio::time::sleep(operation.head_start).await;
        }
        Ok(operation)
    }

    /// Waits for the operation, and repeats it until it succeeds.
    pub(super) async fn complete_operation(&mut self, operation: Option<Operation>) -> Result<()> {
        let (Some(operations), Some(mut operation)) = (&mut self.operations, operation) else {
            return Ok(());
        };
        let name = operation.name();
        if let Some(why) = operations.end_first_run(&mut operation).await {
            self.say("repeat", &format!("{name}: {why}"));
            self.repeat(&name, operation.commands.clone()).await?;
        }
        self.repeat(&name, Vec::from_iter(operation.undo.clone())).await?;
        self.say("done", &name);
        Ok(())
    }

    async fn run_again(&self, mut commands: Vec<Command>) -> Result<()> {
        let primary = self.cluster.wait_for_leader(SERVES).await?.value;
        for command in &mut commands {
            command.follow_primary(self.cluster, primary)?;
        }
        run_all(commands).await
    }

    /// The cluster may still be recovering from the faults, so a command is repeated for as long as that may take.
    async fn repeat(&self, name: &str, commands: Vec<Command>) -> Result<()> {
        let until = Instant::now() + WHOLE;
        while let Err(error) = self.run_again(commands.clone()).await {
            if Instant::now() > until {
                bail!(
                    "{name} does not succeed within {} s: {error:#}{}",
                    WHOLE.as_secs(),
                    self.states().await
                );
            }
            self.say("repeat", &format!("{name}: {error:#}"));
            self.revive()?;
            tokio::time::sleep(REPEAT_INTERVAL).await;
        }
        Ok(())
    }
}
