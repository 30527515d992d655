//! Damaged objects are reported as such, and failed uploads leave nothing that looks complete.

use crate::support::{KEY, Store, error_of, large, read_backup, read_piece};
use anyhow::Result;
use std::fs;
use xenon_archive::{ArchiveError, BackupInfo};

#[tokio::test]
async fn detects_every_changed_byte_and_truncation() -> Result<()> {
    for key in [None, Some(KEY)] {
        let store = Store::new(key).await?;
        store.append(1, b"a customer's row").await?;
        let intact = fs::read(store.entry_path(1))?;
        assert_eq!(String::from_utf8_lossy(&intact).contains("customer"), key.is_none());
        for offset in 0..intact.len() {
            let mut changed = intact.clone();
            changed[offset] ^= 1;
            for bytes in [&changed, &intact[..offset]] {
                fs::write(store.entry_path(1), bytes)?;
                let error = error_of(read_piece(&store.archive, 1).await)?;
                assert!(matches!(error, ArchiveError::Damaged { .. }), "offset {offset}: {error}");
            }
        }
        fs::write(store.entry_path(2), intact)?;
        assert!(matches!(error_of(read_piece(&store.archive, 2).await)?, ArchiveError::Damaged { .. }));
    }
    Ok(())
}

#[tokio::test]
async fn detects_missing_and_misplaced_parts() -> Result<()> {
    for key in [None, Some(KEY)] {
        let store = Store::new(key).await?;
        let backup = store.back_up("1", 0, 1, &large(1)).await?;
        store.back_up("1", 0, 5000, &large(2)).await?;
        let parts = store.files("1/backup-parts");
        fs::copy(&parts[2], &parts[0])?;
        assert!(matches!(
            error_of(read_backup(&store.archive, &backup).await)?,
            ArchiveError::Damaged { .. }
        ));
        fs::remove_file(&parts[0])?;
        assert!(matches!(error_of(read_backup(&store.archive, &backup).await)?, ArchiveError::Missing(_)));
    }
    Ok(())
}

#[tokio::test]
async fn unreadable_source_is_not_stored_as_a_backup() -> Result<()> {
    let store = Store::new(None).await?;
    let info = BackupInfo { history: "1".to_owned(), ..BackupInfo::default() };
    let outcome = store.archive.upload_backup(&store.dir.path().join("absent"), info, 0, &|_| ()).await;
    assert!(matches!(outcome, Err(ArchiveError::Local(_))), "{outcome:?}");
    assert_eq!(store.archive.catalog("1").await?.backups, []);
    Ok(())
}

#[tokio::test]
async fn failing_store_ends_an_upload_with_its_own_error() -> Result<()> {
    let store = Store::new(None).await?;
    fs::write(store.path("1"), "not a directory")?;
    let error = error_of(store.back_up("1", 0, 1, &large(1).repeat(5)).await)?;
    assert!(matches!(error, ArchiveError::Unavailable { .. }), "{error}");
    Ok(())
}

#[tokio::test]
async fn losing_writer_removes_its_parts() -> Result<()> {
    let store = Store::new(None).await?;
    store.append(1, &large(1)).await?;
    let parts = store.files("1/log-parts");
    store.append(1, &large(1)).await?;
    assert_eq!((parts.len(), store.files("1/log-parts")), (2, parts));
    Ok(())
}

#[tokio::test]
async fn other_users_can_read_no_object_of_a_shared_directory() -> Result<()> {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("README"), "")?;
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o755))?;
    let location = xenon_archive::Location { url: dir.path().display().to_string(), ..Default::default() };
    let store = Store::at(location, None).await?;
    store.back_up("1", 0, 1, &large(1)).await?;
    for path in [store.files("1/backups"), store.files("1/backup-parts"), vec![store.path("1")]].concat() {
        assert_eq!(path.metadata()?.mode() & 0o007, 0, "{path:?}");
    }
    Ok(())
}

#[tokio::test]
async fn an_upload_obeys_its_throttle() -> Result<()> {
    let store = Store::new(None).await?;
    let source = tempfile::tempdir()?;
    fs::write(source.path().join("table"), vec![0; 2 << 20])?;
    let info = BackupInfo { history: "1".to_owned(), ..BackupInfo::default() };
    let began = std::time::Instant::now();
    store.archive.upload_backup(source.path(), info, 2, &|_| ()).await?;
    assert!(began.elapsed().as_secs() >= 1);
    Ok(())
}
