//! The tables of how long clients wait: on MySQL beside the peer, and on MariaDB.

use crate::Arguments;
use crate::gaps::{Fault, Gaps, in_turns};
use crate::numbers::shown;
use crate::page::{Page, judged};
use crate::picture::Row;
use crate::system::{Kind, System};
use anyhow::{Context, Result};
use xenon_testkit::{Base, Family, Options};

/// The peer's name on the command line.
pub(crate) const PEER: &str = "group-replication";

/// Gives the rows of the picture.
pub(crate) async fn on_mysql(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<Vec<Row>> {
    let mut systems = vec![System::of(Kind::Agents, options)];
    if arguments.wants(PEER) {
        systems.push(System::of(Kind::Group, options));
    }
    if let Some(beside) = &arguments.beside {
        let (name, program) = beside.split_once('=').context("--beside takes NAME=PATH")?;
        let mut other = System { name: name.to_owned(), ..System::of(Kind::Agents, options) };
        other.options.bins.xenon = std::fs::canonicalize(program).context("the program of --beside")?;
        systems.push(other);
    }
    let (mut rows, mut picture, mut phases, mut acknowledged) = (Vec::new(), Vec::new(), String::new(), 0);
    for fault in Fault::ALL.into_iter().filter(|fault| arguments.wants(fault.name())) {
        let gaps = in_turns(page, fault, fault.runs(arguments), arguments, &systems).await;
        let peer = gaps
            .get(1)
            .filter(|_| arguments.wants(PEER))
            .map(|peer| peer.numbers.clone())
            .unwrap_or_default();
        let ours = &gaps[0];
        let (target, is_met) = match fault.is_planned() && !peer.values().is_empty() {
            true => (
                "the peer's".to_owned(),
                ours.numbers.median() <= peer.median() && ours.numbers.max() <= peer.max(),
            ),
            false => (shown(fault.target_ms()), ours.numbers.is_within(fault.target_ms())),
        };
        let mut row = vec![fault.title().to_owned(), target, judged(ours.cell(), is_met)];
        row.extend(gaps[1..].iter().map(Gaps::cell));
        rows.push(row);
        if matches!(fault, Fault::Switchover | Fault::Killed) {
            phases += &format!("\n- {}: {}", fault.title(), ours.phases.told());
        }
        acknowledged += ours.acknowledged;
        picture.push(Row { title: fault.title(), ours: ours.numbers.clone(), peer });
    }
    if rows.is_empty() {
        return Ok(picture);
    }
    page.section(
        "How long clients wait",
        &format!(
            "A client without TLS inserts a row every 10 ms, is connected to all three nodes, and uses the one that takes its rows. The gap\n\
             runs from its last OK before the fault to the first OK from another node, so its own pause is in it. The systems take turns:\n\
             {} runs of the first two rows, {} of the others. Group Replication has its defaults. All {acknowledged} rows that Xenon's clusters\n\
             acknowledged were found on the servers that were not struck.",
            Fault::Switchover.runs(arguments),
            arguments.runs,
        ),
    );
    page.table(&head(&systems), &rows);
    page.paragraph(&format!("Where the time goes, in milliseconds by the new leader's clock:\n{phases}"));
    Ok(picture)
}

pub(crate) async fn on_mariadb(page: &mut Page, arguments: &Arguments, options: &Options) -> Result<()> {
    let mut systems = Vec::new();
    for folder in ["MARIADB_BASEDIR", "MARIADB_NEWER_BASEDIR"].into_iter().filter_map(std::env::var_os) {
        let Some(base) = page.keep("MariaDB", Base::of(Family::MariaDb, folder.as_ref())) else { continue };
        let name = base.version.clone();
        systems.push(System { name, kind: Kind::Agents, options: Options { base, ..options.clone() } });
    }
    anyhow::ensure!(!systems.is_empty(), "MARIADB_BASEDIR names no server");
    let mut rows = Vec::new();
    for (fault, target_ms) in
        [(Fault::Switchover, 50.0), (Fault::Killed, 250.0), (Fault::Hung, 2_500.0), (Fault::CutOff, 2_200.0)]
    {
        let gaps = in_turns(page, fault, arguments.runs, arguments, &systems).await;
        let cells = gaps.iter().map(|gaps| judged(gaps.cell(), gaps.numbers.is_within(target_ms)));
        rows.push([fault.title().to_owned(), shown(target_ms)].into_iter().chain(cells).collect());
    }
    page.section(
        "MariaDB",
        &format!(
            "The same client, {} runs. A receiver that ends logs in at its source once more, and gives a silent host a second to answer.\n\
             On 11.8 a replica follows another source only after that.",
            arguments.runs
        ),
    );
    page.table(&head(&systems), &rows);
    Ok(())
}

fn head(systems: &[System]) -> Vec<&str> {
    ["what happens", "target"].into_iter().chain(systems.iter().map(|system| system.name.as_str())).collect()
}
