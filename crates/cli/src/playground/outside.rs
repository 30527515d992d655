//! `playground --outside`: a server with a small shop, which the nodes can import.

use super::{dir_option, quoted};
use crate::failure::{Failure, Outcome};
use std::path::Path;
use std::time::Duration;
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_playground::{Cluster, Executables, Installation, Node, start_without_agent};

const TIMEOUT: Duration = Duration::from_secs(30);
const SHOP: &str = "CREATE TABLE app.orders (id INT AUTO_INCREMENT PRIMARY KEY, item VARCHAR(40) NOT NULL); \
     INSERT INTO app.orders (item) VALUES ('tea'), ('rice'), ('salt')";

pub(super) async fn start(cluster: &Cluster) -> Outcome {
    let (node, admin) = cluster.create_outside(cluster.base(), &[])?;
    start_without_agent(&node, cluster.base(), |command| Ok(command.spawn()?))?;
    let client = MysqlClient::new(MysqlClientOptions {
        host: node.address.to_string(),
        port: node.mysql_port,
        socket: None,
        user: admin.user,
        password: admin.password.into(),
        connect_deadline: TIMEOUT,
    });
    let filled = client.query_once("filling the outside server", |_| SHOP.to_owned(), TIMEOUT).await;
    filled.map(drop).map_err(|error| Failure::new(error.to_string()))
}

/// Returns what to try.
pub(super) fn hints(
    dir: &Path,
    base: &Installation,
    bins: &Executables,
    nodes: &[Node],
    outside: &Node,
) -> String {
    let Some((first, others)) = nodes.split_first() else { return String::new() };
    let others: Vec<&str> = others.iter().map(|node| node.endpoint.as_str()).collect();
    let cli = quoted(&bins.xenoncli);
    format!(
        "\
The {count} node(s) are empty and form no cluster yet. The outside server, {address}:{port}, has the table app.orders.

In another terminal:
  export XENON_CONFIG={config}

  1. Write to the outside server, before and during the import:
    {mysql} --defaults-file={app} app

  2. Copy it to the nodes, and compare:
    {cli} import start --from {login} {others}
    {cli} import verify

  3. Move the writes to the cluster, and back if you like:
    {cli} import cutover
    {cli} import revert

  The nodes' endpoints and process IDs:
    {cli} playground status{dir_flag}

All its files are in {dir}; those with passwords can be read by you only.",
        count = nodes.len(),
        address = outside.address,
        port = outside.mysql_port,
        config = quoted(&first.config()),
        mysql = quoted(&base.client("mysql")),
        app = quoted(&outside.app_login()),
        login = quoted(&outside.admin_login()),
        others = others.join(","),
        dir_flag = dir_option(dir),
        dir = dir.display(),
    )
}
