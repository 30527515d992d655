//! The pause of a planned switchover while sysbench saturates the primary.

use super::cluster::ProbedCluster;
use crate::page::Page;
use crate::samples::Samples;
use crate::system::{self, Kind, System};
use anyhow::Result;
use std::time::Duration;
use xenon_testkit::Options;

const SWITCHOVERS: usize = 3;
const LOAD_S: u64 = 10;

pub(crate) async fn measure(page: &mut Page, options: &Options) -> Result<()> {
    let mariadb = system::on_mariadb(options)?;
    let mut pauses = async |kind, options| {
        let system = System::of(kind, options);
        page.keep(&system.name, pauses_ms(&system).await).unwrap_or_default()
    };
    let group = pauses(Kind::Group, options).await;
    let ours = pauses(Kind::Agents, options).await;
    let ours_on_mariadb = pauses(Kind::Agents, &mariadb).await;
    page.check_at_most("MySQL at full load, switchover", ours.median(), group.median(), "ms");
    page.section(
        "Switchover at full load",
        &format!(
            "Each of {SWITCHOVERS} switchovers follows {LOAD_S} s of the same load. Xenon runs without `--wait`; `group_replication_set_as_primary` gets a\n\
             timeout of one second for running transactions. The pause is the probe's longest wait after the request."
        ),
    );
    let rows = [
        vec![format!("MySQL {}", options.base.version), ours.times(), group.times()],
        vec![format!("MariaDB {}", mariadb.base.version), ours_on_mariadb.times(), "–".to_owned()],
    ];
    page.table(&["", "Xenon", "Group Replication"], &rows);
    Ok(())
}

async fn pauses_ms(system: &System) -> Result<Samples> {
    let (mut cluster, mut pauses) = (ProbedCluster::start(system).await?, Samples::default());
    for _ in 0..SWITCHOVERS {
        let load = cluster.saturate().await?;
        load.throughput(Duration::from_secs(LOAD_S)).await?;
        pauses.push(cluster.switch_over(load).await?);
        eprintln!("{}, switchovers at saturation: {}", system.name, pauses.times());
    }
    cluster.verify().await?;
    Ok(pauses)
}
