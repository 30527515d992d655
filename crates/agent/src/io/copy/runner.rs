//! Runs a step of a rebuild, restore or backup, and passes its progress on. Dropping a future aborts the step.

use std::pin::pin;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

const QUEUE_CAPACITY: usize = 16;
/// The shortest time between two reports of a counter.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the step that `start` returns. Every progress report reaches `report` before the result is returned.
pub(crate) async fn run<P, Step: Future, Report: Future<Output = ()>>(
    start: impl FnOnce(mpsc::Sender<P>) -> Step,
    report: impl Fn(P) -> Report,
) -> Step::Output {
    let (sender, mut reports) = mpsc::channel(QUEUE_CAPACITY);
    let mut step = Box::pin(start(sender));
    let outcome = loop {
        tokio::select! {
            outcome = &mut step => break outcome,
            Some(progress) = reports.recv() => report(progress).await,
        }
    };
    while let Ok(progress) = reports.try_recv() {
        report(progress).await;
    }
    outcome
}

/// Runs `work`, and reports the latest value of its counter at intervals. A short phase may get no report.
pub(super) async fn sample<T, C, P>(
    work: impl Future<Output = T>,
    mut counter: watch::Receiver<C>,
    reports: &mpsc::Sender<P>,
    describe: impl Fn(&C) -> P,
) -> T {
    let reporting = async move {
        while counter.changed().await.is_ok() {
            let progress = describe(&counter.borrow_and_update());
            let _ = reports.send(progress).await;
            tokio::time::sleep(PROGRESS_INTERVAL).await;
        }
    };
    let mut work = pin!(work);
    tokio::select! {
        outcome = &mut work => outcome,
        () = reporting => work.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    #[tokio::test]
    async fn all_reports_precede_the_result() {
        let seen = Mutex::new(Vec::new());
        let step = |sender: mpsc::Sender<usize>| async move {
            for number in 0..3 * QUEUE_CAPACITY {
                sender.send(number).await.expect("sent");
            }
        };
        let report = |number| {
            seen.lock().expect("lock").push(number);
            std::future::ready(())
        };
        run(step, report).await;
        assert_eq!(*seen.lock().expect("lock"), Vec::from_iter(0..3 * QUEUE_CAPACITY));
    }
}
