//! The outage tables for MySQL, with Group Replication as a comparison, and for MariaDB.

use crate::Arguments;
use crate::chart::Row;
use crate::outage::{Fault, Outages, measure_alternately};
use crate::page::Page;
use crate::phases::Phases;
use crate::samples::Samples;
use crate::system::{Kind, System};
use anyhow::{Context, Result};
use xenon_testkit::{Flavor, Installation, Options};

/// The `--only` value that selects Group Replication.
pub(crate) const PEER: &str = "group-replication";

/// Writes the MySQL tables, and returns the rows of the chart. The previous release's outages only serve as targets.
pub(crate) async fn on_mysql(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<Vec<Row>> {
    let mut systems = vec![System::of(Kind::Agents, options)];
    if arguments.wants(PEER) {
        systems.push(System::of(Kind::Group, options));
    }
    if let Some(beside) = &arguments.beside {
        let (name, program) = beside.split_once('=').context("--beside takes NAME=PATH")?;
        systems.push(other_build(name, program.as_ref(), options)?);
    }
    let previous = arguments
        .previous
        .as_ref()
        .map(|program| other_build("previous release", program, options))
        .transpose()?;
    let (mut rows, mut chart_rows, mut phases, mut acknowledged) = (Vec::new(), Vec::new(), Vec::new(), 0);
    for fault in Fault::ALL.into_iter().filter(|fault| arguments.wants(fault.name())) {
        let mut compared = systems.clone();
        if fault.is_compared_with_previous() {
            compared.extend(previous.clone());
        }
        let mut gaps = measure_alternately(page, fault, fault.runs(arguments), arguments, &compared).await;
        let previous = gaps.split_off(systems.len()).pop();
        let peer = gaps
            .get(1)
            .filter(|_| arguments.wants(PEER))
            .map(|peer| peer.numbers.clone())
            .unwrap_or_default();
        let ours = &gaps[0];
        let target_ms = previous.map(|previous| previous.numbers.median()).or(fault.target_ms());
        if let Some(target_ms) = target_ms {
            let name = format!("MySQL at light load, {}", fault.title());
            page.check_at_most(&name, ours.numbers.median(), target_ms, "ms");
        }
        let mut row = vec![fault.title().to_owned()];
        row.extend(gaps.iter().map(Outages::cell));
        rows.push(row);
        if matches!(fault, Fault::Switchover | Fault::Killed) {
            phases.push((fault.title(), ours.phases.clone()));
        }
        acknowledged += ours.acknowledged;
        if matches!(fault, Fault::Switchover | Fault::Killed | Fault::Hung | Fault::HostLost) {
            let title = format!("light load: {}", fault.title());
            chart_rows.push(Row { title, series: [ours.numbers.clone(), peer, Samples::default()] });
        }
    }
    if rows.is_empty() {
        return Ok(chart_rows);
    }
    page.section(
        "Failover at light load",
        &format!(
            "A probe client without TLS is connected to all nodes, and inserts a row every 10 ms on the node that accepts writes. The outage\n\
             lasts from its last OK on the old primary to its first OK on another node, so it includes the client's own pause. The systems\n\
             alternate: {} runs of each switchover without other clients, and {} of the rest. Group Replication has its default settings.\n\
             A primary that accepts no new connections still serves the probe, so that row has the time from the fault to its replacement.\n\
             All {acknowledged} rows that Xenon's clusters acknowledged were found on the surviving servers.",
            Fault::Switchover.runs(arguments),
            arguments.runs,
        ),
    );
    page.table(&head(&systems), &rows);
    if !phases.is_empty() {
        let (titles, phases): (Vec<_>, Vec<_>) = phases.into_iter().unzip();
        page.paragraph("The steps of the promotion, in milliseconds on the new leader's clock:");
        page.table(&[&["step"], &titles[..]].concat(), &Phases::rows(&phases));
    }
    Ok(chart_rows)
}

pub(crate) async fn on_mariadb(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let mut systems = Vec::new();
    for dir in ["MARIADB_BASEDIR", "MARIADB_NEWER_BASEDIR"].into_iter().filter_map(std::env::var_os) {
        let Some(base) = page.keep("MariaDB", Installation::of(Flavor::MariaDb, dir.as_ref())) else {
            continue;
        };
        let name = base.version.clone();
        systems.push(System { name, kind: Kind::Agents, options: Options { base, ..options.clone() } });
    }
    anyhow::ensure!(!systems.is_empty(), "MARIADB_BASEDIR names no server");
    let mut rows = Vec::new();
    for (fault, target_ms) in
        [(Fault::Switchover, 50.0), (Fault::Killed, 250.0), (Fault::Hung, 2_500.0), (Fault::CutOff, 2_200.0)]
    {
        let gaps = measure_alternately(page, fault, arguments.runs, arguments, &systems).await;
        let mut row = vec![fault.title().to_owned()];
        for (system, outages) in systems.iter().zip(&gaps) {
            let name = format!("MariaDB {} at light load, {}", system.name, fault.title());
            page.check_at_most(&name, outages.numbers.median(), target_ms, "ms");
            row.push(outages.cell());
        }
        rows.push(row);
    }
    page.section(
        "MariaDB at light load",
        &format!(
            "The same probe, {} runs. A stopping receiver thread connects to its source once more, and waits a second for a silent host.\n\
             On 11.8 a replica can change its source only after that.",
            arguments.runs
        ),
    );
    page.table(&head(&systems), &rows);
    Ok(())
}

fn other_build(name: &str, program: &std::path::Path, options: &Options) -> Result<System> {
    let mut other = System { name: name.to_owned(), ..System::of(Kind::Agents, options) };
    other.options.bins.xenon =
        std::fs::canonicalize(program).with_context(|| format!("the agent of {name}"))?;
    Ok(other)
}

fn head(systems: &[System]) -> Vec<&str> {
    std::iter::once("what happens").chain(systems.iter().map(|system| system.name.as_str())).collect()
}
