//! Chooses the copy method of a backup.

use std::time::Duration;

use xenon_dialect::Dialect;
use xenon_mysql::MysqlClient;
use xenon_plan::SqlError;

use crate::donor::physical_copy_obstacle;
use crate::logical::support::logical_copy_obstacle;
use crate::{BackupToolPaths, CopyError};
use xenon_plan::rebuild::CopyMethod;

/// Classifying 100,000 tables can take minutes.
const QUERY_TIMEOUT: Duration = Duration::from_secs(600);
const ENCRYPTED_FLAG: u32 = 1 << 13;

/// Returns the server's physical copy method if it copies all data, and otherwise the logical copy.
///
/// # Errors
/// Neither method is possible, or the server does not answer.
pub async fn backup_method(client: &MysqlClient, places: &BackupToolPaths) -> Result<CopyMethod, CopyError> {
    let version = client.facts(QUERY_TIMEOUT).await?.version;
    let physical = match Dialect::of(&version).map_err(xenon_plan::SqlError::from)? {
        dialect if dialect.has_clone() => CopyMethod::Clone,
        dialect if dialect.has_mariadb_backup() => CopyMethod::Mariabackup,
        _ => CopyMethod::Xtrabackup,
    };
    let obstacle = match physical_copy_obstacle(client, physical, QUERY_TIMEOUT).await? {
        None if physical != CopyMethod::Clone => {
            super::stream::matching_tools(places, &version).await.err().map(|error| error.to_string())
        }
        obstacle => obstacle,
    };
    let Some(obstacle) = obstacle else { return Ok(physical) };
    let Some(why) = logical_backup_obstacle(client).await? else { return Ok(CopyMethod::Logical) };
    Err(CopyError::impossible(
        "making a backup",
        format!("by {}: {obstacle}; by logical: {why}", physical.word()),
    ))
}

/// Returns the reason why the server cannot be backed up by a logical copy, if there is one.
pub(super) async fn logical_backup_obstacle(client: &MysqlClient) -> Result<Option<String>, SqlError> {
    let obstacle = logical_copy_obstacle(client, QUERY_TIMEOUT).await?;
    if obstacle.is_some() || client.server_dialect(QUERY_TIMEOUT).await?.has_mariadb_backup() {
        return Ok(obstacle);
    }
    encryption_obstacle(client).await
}

/// The scratch server would add its own master key to the keyring, where the running server could overwrite it.
async fn encryption_obstacle(client: &MysqlClient) -> Result<Option<String>, SqlError> {
    let sql = |dialect: &Dialect| {
        let table =
            if dialect.has_data_dictionary() { "INNODB_TABLESPACES" } else { "INNODB_SYS_TABLESPACES" };
        format!("SELECT NAME FROM information_schema.{table} WHERE FLAG & {ENCRYPTED_FLAG} LIMIT 1")
    };
    let sets = client.query_once("looking for encrypted tablespaces", sql, QUERY_TIMEOUT).await?;
    let name = sets.iter().flatten().find_map(|row| xenon_mysql::link::text(row, 0));
    Ok(name.map(|name| format!("the tablespace {name} is encrypted")))
}
