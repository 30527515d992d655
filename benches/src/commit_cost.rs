//! Commit throughput and latency of a single server, asynchronous replication, Xenon and Group Replication.

use crate::load::{ANSWER_TIMEOUT, LoadResults, TABLE};
use crate::page::Page;
use crate::system::{Kind, System};
use anyhow::Result;
use xenon_testkit::Options;

const CLIENTS: [usize; 3] = [1, 16, 64];
const ROUNDS: usize = 5;

pub(crate) async fn measure(page: &mut Page, options: &Options) -> Result<()> {
    let mut running = Vec::new();
    for kind in [Kind::Single, Kind::Asynchronous, Kind::Agents, Kind::Group] {
        let system = System::of(kind, options);
        let started = async {
            let cluster = system.start().await?;
            let primary = system.primary(&cluster).await?;
            cluster.admin(primary).await?.run(TABLE, ANSWER_TIMEOUT).await?;
            Ok((system.name.clone(), cluster, primary, CLIENTS.map(|_| LoadResults::default())))
        };
        running.extend(page.keep(&system.name, started.await));
    }
    for (column, clients) in CLIENTS.into_iter().enumerate() {
        for _ in 0..ROUNDS {
            for (name, cluster, primary, mut served) in std::mem::take(&mut running) {
                if page.keep(&name, served[column].commits(&cluster, primary, clients).await).is_some() {
                    running.push((name, cluster, primary, served));
                }
            }
        }
    }
    let mut rows = Vec::new();
    for (name, .., served) in &running {
        for (clients, served) in CLIENTS.iter().zip(served) {
            rows.push(vec![
                name.clone(),
                clients.to_string(),
                served.rate.counts(),
                format!("{:.1} ms", served.usual_ms.median()),
                format!("{:.1} ms", served.slow_ms.median()),
            ]);
        }
    }
    page.section(
        "Commit throughput and latency",
        "Clients commit single-row inserts continuously, in five alternating rounds of one second. All servers sync the binary log and redo log,\n\
         but not the relay log. The replicas share the primary's cores and disk, so asynchronous replication is the fair baseline.",
    );
    page.table(&["", "clients", "commits/s", "median latency", "99th percentile"], &rows);
    Ok(())
}
