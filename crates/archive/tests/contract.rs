//! Behaviour that a directory and a bucket have in common.

use crate::support::{KEY, Store, large, read_backup, read_piece, windows};
use anyhow::{Context, Result};
use xenon_archive::{Archive, ArchiveError, Created, Expired, Location};
use xenon_testkit::Minio;

#[tokio::test]
async fn directory_keeps_the_contract() -> Result<()> {
    keeps_the_contract(&Store::new(None).await?).await
}

#[tokio::test]
async fn server_minio_keeps_the_contract() -> Result<()> {
    let minio = Minio::start(&xenon_skip::require("minio")).await?;
    let secret = tempfile::NamedTempFile::new()?;
    std::fs::write(&secret, format!("{}\n", minio.keys.password))?;
    let location = Location {
        url: format!("s3://{}/team/shop/", Minio::BUCKET),
        s3_endpoint: Some(format!("http://{}", minio.address)),
        s3_access_key: Some(minio.keys.user.clone()),
        s3_secret_key_file: Some(secret.path().to_owned()),
        ..Location::default()
    };
    let store = Store::at(location.clone(), Some(KEY)).await?;
    keeps_the_contract(&store).await?;
    // Each probe has writes refused, after which MinIO closes their connections.
    for _ in 0..200 {
        store.archive.probe().await?;
    }

    let no_bucket = Location { url: "s3://absent/shop".to_owned(), ..location.clone() };
    let error = Archive::open_or_create(&no_bucket).await.unwrap_err();
    assert!(error.to_string().contains("bucket does not exist"), "{error}");
    std::fs::write(&secret, "mistyped")?;
    let error = Archive::open(&location).await.unwrap_err();
    assert!(matches!(&error, ArchiveError::Unavailable { why, .. } if why.contains("signature")), "{error}");
    Ok(())
}

async fn keeps_the_contract(store: &Store) -> Result<()> {
    let reader = Archive::open(&store.location).await?;
    assert_eq!(reader.id(), store.archive.id());
    reader.probe().await?;
    assert_eq!(store.begin("1", 5).await?, Created::Exists);
    assert_eq!(reader.last_entry("1").await?, None);

    let rivals = [large(10), large(20), large(30)];
    let outcomes =
        futures_util::future::try_join_all(rivals.iter().map(|data| store.append(1, data))).await?;
    assert_eq!(outcomes.iter().filter(|outcome| **outcome == Created::Stored).count(), 1);
    let winner = outcomes.iter().position(|outcome| *outcome == Created::Stored).context("a winner")?;
    assert!(read_piece(&reader, 1).await? == rivals[winner]);

    // The search for a bucket's last entry reads 100 names at a time.
    for number in 2..=205 {
        store.append(number, b"piece").await?;
        if [2, 100, 101, 200, 205].contains(&number) {
            assert_eq!(reader.last_entry("1").await?.map(|entry| entry.header.number), Some(number));
        }
    }
    store.back_up("1", 5, 5, &large(40)).await?;
    let backup = store.back_up("1", 1005, 1005, &large(50)).await?;
    assert_eq!(windows(&reader).await?, [(5, 2050)]);
    assert_eq!(reader.expire(2050, 1000).await?, Expired { backups: 1, entries: 99 });
    assert_eq!(windows(&reader).await?, [(1005, 2050)]);
    assert_eq!(reader.last_entry("1").await?.map(|entry| entry.header.number), Some(205));
    assert!(read_backup(&reader, &backup).await? == large(50));
    assert!(store.append(50, b"from a writer whose position has expired").await.is_err());
    Ok(())
}
