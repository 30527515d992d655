//! Retention frees space, and never makes a point within the period unrestorable.

use crate::support::{CLUSTER, Store, header, large, read_backup};
use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::fs;
use xenon_archive::{Archive, Expired, History};
use xenon_gtid::Uuid;

const DAY_MS: u64 = 86_400_000;

#[tokio::test]
async fn random_histories_stay_restorable() -> Result<()> {
    let mut deleted = 0;
    for seed in 0..25 {
        deleted += run(&mut StdRng::seed_from_u64(seed)).await.with_context(|| format!("seed {seed}"))?;
    }
    assert!(deleted > 30, "only {deleted} backups expired");
    Ok(())
}

/// Mixes pieces, gaps, forks, backups of lagging nodes and retention runs. Returns the number of deleted backups.
async fn run(random: &mut StdRng) -> Result<usize> {
    let store = Store::new(None).await?;
    let (mut history, mut start, mut number, mut deleted) = (1, 0, 0, 0);
    for _ in 0..40 {
        let (id, now) = (history.to_string(), start + 10 * number);
        match random.random_range(0..20) {
            0 => {
                (history, start, number) = (history + 1, now, 0);
                store.begin(&history.to_string(), start).await?;
            }
            1..3 => {
                number += 1;
                store.archive.append_gap(&id, header(number, start), "purged").await?;
            }
            3..9 => {
                let position = (now + 5).saturating_sub(5 * random.random_range(0..6));
                store.back_up(&id, position, now + random.random_range(5..10), b"").await?;
            }
            9..12 => deleted += expire_and_check(&store.archive, now + 9, random.random_range(0..40)).await?,
            _ => {
                number += 1;
                store.archive.append_piece(&id, header(number, start), &b"piece"[..]).await?;
            }
        }
    }
    Ok(deleted)
}

async fn expire_and_check(archive: &Archive, now: u64, keep: u64) -> Result<usize> {
    let before = restorable(archive).await?;
    let expired = archive.expire(CLUSTER, now, keep).await?;
    let after = restorable(archive).await?;
    let lost: Vec<_> = before.difference(&after).filter(|(_, point)| point + keep >= now).collect();
    ensure!(lost.is_empty(), "lost {lost:?} at {now}, keeping {keep}");
    ensure!(before.last() == after.last(), "lost the latest point {:?}", before.last());
    ensure!(archive.expire(CLUSTER, now, keep).await? == Expired::default(), "a second run deleted more");
    Ok(expired.backups)
}

/// Returns the histories and positions that a backup leads to. Reads every header, and checks the catalog against them.
async fn restorable(archive: &Archive) -> Result<BTreeSet<(u64, u64)>> {
    let mut points = BTreeSet::new();
    for history in archive.histories().await? {
        let (id, catalog) = (history.id.parse()?, archive.catalog(&history.id).await?);
        let (mut committed, mut archived) = (BTreeSet::from([history.start.count()]), BTreeSet::new());
        for entry in archive.entries(&history.id, &catalog.numbers).await? {
            let (before, after) = (entry.header.before.count(), entry.header.after.count());
            committed.insert(after);
            if entry.gap.is_none() {
                committed.extend(before..after);
                archived.extend(before + 1..=after);
            }
        }
        for backup in &catalog.backups {
            let first = backup.info.executed.count();
            ensure!(backup.is_usable() == committed.contains(&first), "{backup:?} in {catalog:?}");
            if committed.contains(&first) {
                points.extend(
                    (first..)
                        .take_while(|point| *point == first || archived.contains(point))
                        .map(|point| (id, point)),
                );
            }
        }
        ensure!(catalog.is_current == points.contains(&(id, catalog.end.count())), "{catalog:?}");
        let mut shown =
            catalog.windows.iter().flat_map(|window| window.from_unix_ms + 1..=window.until_unix_ms);
        ensure!(shown.all(|point| points.contains(&(id, point))), "a window is too long: {catalog:?}");
    }
    Ok(points)
}

#[tokio::test]
async fn incomplete_backup_does_not_replace_a_complete_one() -> Result<()> {
    let store = Store::new(None).await?;
    let complete = store.back_up("1", 0, 1, b"rows").await?;
    store.back_up("1", 0, 2, &large(1)).await?;
    fs::remove_file(&store.files("1/backup-parts")[0])?;
    let catalog = store.archive.catalog("1").await?;
    assert!(!catalog.backups[1].is_usable());
    store.archive.expire(CLUSTER, DAY_MS, 1).await?;
    assert_eq!(read_backup(&store.archive, &complete).await?, b"rows");
    Ok(())
}

#[tokio::test]
async fn keeps_a_history_until_its_successor_has_a_backup() -> Result<()> {
    let store = Store::new(None).await?;
    store.back_up("1", 0, 1, &large(1)).await?;
    store.append(1, &large(1)).await?;
    store.begin("2", 10).await?;
    assert_eq!(store.archive.expire(CLUSTER, DAY_MS, 1).await?, Expired::default());
    store.back_up("2", 10, 11, b"").await?;
    assert_eq!(store.archive.expire(CLUSTER, DAY_MS, 1).await?, Expired { backups: 1, entries: 1 });
    assert!(
        ["1/backups", "1/backup-parts", "1/log", "1/log-parts"].iter().all(|dir| store.files(dir).is_empty())
    );
    Ok(())
}

#[tokio::test]
async fn leaves_the_history_of_another_cluster_alone() -> Result<()> {
    let store = Store::new(None).await?;
    let first = store.back_up("1", 0, 1, b"").await?;
    let last = store.back_up("1", 0, 2, b"rows").await?;
    let successor = History { id: "2".to_owned(), cluster: Uuid::from_bytes([2; 16]), ..History::default() };
    store.archive.create_history(&successor).await?;
    store.back_up("2", 0, 3, b"").await?;
    store.archive.expire(successor.cluster, DAY_MS, 1).await?;
    assert_eq!(store.archive.catalog("1").await?.backups, [first, last]);
    Ok(())
}

#[tokio::test]
async fn deletes_abandoned_uploads_but_not_running_ones() -> Result<()> {
    let store = Store::new(None).await?;
    store.back_up("1", 0, 1, &large(1)).await?;
    let complete = store.files("1/backup-parts");
    for name in ["crashed.00000001", "crashed.00000002#1"] {
        fs::write(store.path("1/backup-parts").join(name), "part")?;
    }
    let now = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    store.archive.expire(CLUSTER, now, 1).await?;
    assert_eq!(store.files("1/backup-parts").len(), complete.len() + 2);
    store.archive.expire(CLUSTER, now + DAY_MS, 1).await?;
    assert_eq!(store.files("1/backup-parts"), complete);
    Ok(())
}
