//! W4: remembers that this node's backup tool has proved unsuitable, so that the next attempt of a rebuild is a logical copy.

use super::JobError;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use xenon_backup::CopyError;

/// Long enough for the remaining attempts of a rebuild, and for the rebuild of another node.
const REMEMBERED_FOR: Duration = Duration::from_secs(600);

/// The last failure that another run of the tool would probably repeat.
#[derive(Debug, Clone, Default)]
pub(crate) struct ToolFailure(watch::Sender<Option<(Instant, String)>>);

impl ToolFailure {
    /// Takes the error of a copy by any method.
    pub(super) fn record(&self, error: &JobError) {
        match error {
            JobError::Copy(cause) if cause.rules_out_tool() => {
                self.0.send_replace(Some((Instant::now(), error.to_string())));
            }
            // The logical copy has given way too. Under frequent schema changes only the tool can succeed.
            JobError::Copy(CopyError::DonorBusy { .. }) => {
                self.0.send_replace(None);
            }
            _ => {}
        }
    }

    /// Returns the reason not to use the tool now, if there is one.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let (failed_at, why) = self.0.borrow().clone()?;
        let left = REMEMBERED_FOR.checked_sub(failed_at.elapsed())?;
        Some(format!(
            "its backup tool is not used for another {} s, after this failure: {why}",
            left.as_secs()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use xenon_backup::StreamError;

    #[tokio::test(start_paused = true)]
    async fn only_failures_that_would_recur_are_remembered_for_a_while() {
        let failure = ToolFailure::default();
        failure.record(&JobError::RecipientLeft);
        assert_eq!(failure.obstacle(), None);
        failure.record(&StreamError::GaveWay { blocker: None }.into());
        assert!(failure.obstacle().is_some_and(|why| why.contains("clients waited")));
        tokio::time::advance(2 * REMEMBERED_FOR).await;
        assert_eq!(failure.obstacle(), None);
    }

    #[test]
    fn the_methods_alternate_while_both_give_way() {
        let failure = ToolFailure::default();
        let record = |error: CopyError| failure.record(&JobError::Copy(error));
        record(StreamError::GaveWay { blocker: None }.into());
        assert!(failure.obstacle().is_some());
        record(StreamError::AppliedXa.into());
        assert!(failure.obstacle().is_some());
        record(CopyError::DonorBusy {
            what: "copying".to_owned(),
            cause: "a schema change waited".to_owned(),
        });
        assert_eq!(failure.obstacle(), None);
    }
}
