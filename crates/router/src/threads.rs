//! Reports this port's threads to the primary's agent, which ends them when the reports stop. Otherwise the row locks of
//! a lost host would stay on the primary until TCP gives up, which takes hours.

use crate::listener::Shared;
use crate::routes::Target;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::ThreadReport;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between complete lists. The reports in between name only new threads.
const COMPLETE_INTERVAL: Duration = Duration::from_secs(10);

/// Never returns. A new thread is reported at once, so that the agent knows it before its client can take a lock.
pub(crate) async fn keep_reported(shared: &Shared) {
    let mut primary: Option<Target> = None;
    // The term and the time of the last complete list that has arrived.
    let mut completed: Option<(u64, Instant)> = None;
    let mut has_threads = false;
    loop {
        tokio::select! {
            () = shared.sessions.has_opened.notified() => {}
            () = sleep(RENEWAL_INTERVAL), if has_threads => {}
        }
        let opened = shared.sessions.take_opened();
        // Sessions stay on their server while the agent knows no leader.
        primary = shared.routes.borrow().primary.clone().or(primary);
        let (Some(primary), Some(peers)) = (&primary, &shared.options.peers) else { continue };
        let is_complete =
            completed.is_none_or(|(term, at)| term != primary.term || at.elapsed() > COMPLETE_INTERVAL);
        let listed = if is_complete { shared.sessions.threads() } else { opened };
        let on_primary = listed.into_iter().filter(|(server, _)| server.is_same_server(primary));
        let threads: Vec<u32> = on_primary.map(|(_, thread)| thread).collect();
        has_threads = !is_complete || !threads.is_empty();
        let server = (primary.host.clone(), primary.port);
        let report = ThreadReport { port: shared.id, server, threads, is_complete };
        if peers.report_threads(report).await.is_none() {
            completed = None;
            // An agent that is down must not get a complete list for every login.
            sleep(RENEWAL_INTERVAL).await;
            if has_threads {
                shared.sessions.has_opened.notify_one();
            }
        } else if is_complete {
            completed = Some((primary.term, Instant::now()));
        }
    }
}
