//! Restorable windows and gaps.

use crate::support::{Store, error_of, header, set, windows};
use anyhow::Result;
use std::fs;
use xenon_archive::ArchiveError;

async fn with_pieces(count: u64) -> Result<Store> {
    let store = Store::new(None).await?;
    store.back_up("1", 0, 1, b"").await?;
    for number in 1..=count {
        store.append(number, b"piece").await?;
    }
    Ok(store)
}

#[tokio::test]
async fn gap_ends_the_window_until_the_archive_covers_a_new_backup() -> Result<()> {
    let store = with_pieces(1).await?;
    store.archive.append_gap("1", header(2, 0), "purged").await?;
    store.back_up("1", 25, 25, b"").await?;
    let catalog = store.archive.catalog("1").await?;
    assert!(!catalog.is_current);
    assert_eq!(catalog.gaps[0].missing, set(20).subtract(&set(10)));
    store.append(3, b"piece").await?;
    assert_eq!(windows(&store.archive).await?, [(1, 10), (25, 30)]);
    Ok(())
}

#[tokio::test]
async fn gap_that_loses_to_a_piece_is_not_reported() -> Result<()> {
    let store = with_pieces(3).await?;
    store.archive.append_gap("1", header(2, 0), "purged").await?;
    assert_eq!(windows(&store.archive).await?, [(1, 30)]);
    Ok(())
}

#[tokio::test]
async fn missing_piece_is_a_gap() -> Result<()> {
    let store = with_pieces(3).await?;
    fs::remove_file(store.entry_path(2))?;
    assert_eq!(store.archive.catalog("1").await?.gaps.len(), 1);
    assert_eq!(windows(&store.archive).await?, [(1, 10)]);
    Ok(())
}

#[tokio::test]
async fn reads_only_the_ends_of_consecutive_entries() -> Result<()> {
    let store = with_pieces(9).await?;
    // Reading any of these headers would shorten the window.
    (2..9).try_for_each(|number| fs::write(store.entry_path(number), "unreadable"))?;
    assert_eq!(windows(&store.archive).await?, [(1, 90)]);
    Ok(())
}

#[tokio::test]
async fn idle_record_extends_the_window_and_reveals_a_lost_tail() -> Result<()> {
    let store = with_pieces(2).await?;
    store.archive.put_idle("1", &set(20), 99).await?;
    assert_eq!(windows(&store.archive).await?, [(1, 99)]);
    fs::write(store.entry_path(2), "")?;
    assert!(matches!(error_of(windows(&store.archive).await)?, ArchiveError::Damaged { .. }));
    fs::remove_file(store.entry_path(2))?;
    assert!(matches!(error_of(windows(&store.archive).await)?, ArchiveError::Truncated(_)));
    fs::remove_file(store.path("1/idle"))?;
    assert_eq!(windows(&store.archive).await?, [(1, 10)]);
    Ok(())
}
