//! Turns a physical copy of another server into what a logical import yields: the source's data and accounts beside
//! the node's own accounts and plugins, with no enabled event.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use xenon_mysql::MysqlClient;
use xenon_mysql::literal::quoted;

use super::accounts::AccountName;
use super::catalog;
use super::connection::{Connection, Server};
use super::definition::Definition;
use super::rows::RowFormat;
use crate::backup_dir::files::tidy;
use crate::task::blocking;
use crate::{CopyError, Scratch, ScratchOptions};

const TIMEOUT: Duration = Duration::from_secs(300);
/// The tables whose rows belong to the account in their columns `User` and `Host`, on either family.
const GRANT_TABLES: [&str; 11] = [
    "user",
    "global_priv",
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "proxies_priv",
    "global_grants",
    "default_roles",
    "password_history",
    "roles_mapping",
];
/// The source's plugins could conflict with those that the agent loads, as its semi-sync plugins do.
const PLUGIN_TABLES: [&str; 2] = ["plugin", "component"];

/// Gives the copy in `data` the accounts `kept` and the plugins of the running server `node`, and disables its events.
/// `random` is as for [`Scratch::start_for_replay`].
pub async fn keep_node_accounts(
    options: &ScratchOptions,
    data: &Path,
    node: &MysqlClient,
    kept: &BTreeSet<AccountName>,
    random: u128,
) -> Result<(), CopyError> {
    let mut node = Server::of(node).await?.connect().await?;
    let statements = statements(&mut node, kept).await?;
    let scratch = Box::pin(Scratch::start_for_replay(options, data, 1, random, TIMEOUT)).await?;
    scratch.disable_events().await?;
    let mut copy = Server::of(scratch.mysql_client()).await?.connect().await?;
    "giving the copy this node's accounts".clone_into(&mut copy.what);
    for statement in statements {
        copy.run(statement).await?;
    }
    drop(copy);
    scratch.remove_replay_account(TIMEOUT).await?;
    scratch.stop(TIMEOUT).await?;
    let data = data.to_owned();
    blocking(move || tidy(&data)).await
}

/// Rows can be copied as they are, because a physical copy is of the node's series.
async fn statements(node: &mut Connection, kept: &BTreeSet<AccountName>) -> Result<Vec<Vec<u8>>, CopyError> {
    "reading this node's accounts".clone_into(&mut node.what);
    let accounts: Vec<_> =
        kept.iter().map(|(user, host)| format!("({}, {})", quoted(user), quoted(host))).collect();
    let accounts = accounts.join(", ");
    let mut statements = Vec::new();
    for table in catalog::tables(node, "TABLE_SCHEMA = 'mysql'").await? {
        let condition = match table.names.1.as_str() {
            name if GRANT_TABLES.contains(&name) => format!("(User, Host) IN ({accounts})"),
            "role_edges" => format!("(TO_USER, TO_HOST) IN ({accounts})"),
            name if PLUGIN_TABLES.contains(&name) => "TRUE".to_owned(),
            _ => continue,
        };
        let rows = format!("{} WHERE {condition}", table.name);
        statements.push(format!("DELETE FROM {rows}").into_bytes());
        let format = RowFormat::of(&table.name, &Definition::read(node, &table.name).await?, node.dialect);
        let mut insert = Vec::new();
        for row in node.rows(format.select_from(&rows, None)).await? {
            format.append(&row, false, &mut insert);
        }
        if !insert.is_empty() {
            statements.push(insert);
        }
    }
    Ok(statements)
}
