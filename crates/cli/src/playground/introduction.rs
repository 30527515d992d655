//! The text that a playground starts with: the cluster, how to connect, and what to try.

use super::start::dashboard;
use super::{dir_option, quoted};
use crate::commands::status;
use crate::session::{Answer, Session};
use std::path::Path;
use xenon_playground::{Executables, Installation, Node};

/// The status table and what to try with these nodes.
pub(super) async fn text(
    dir: &Path,
    base: &Installation,
    bins: &Executables,
    nodes: &[Node],
    outside: Option<&Node>,
    session: &Session,
) -> String {
    if let Some(outside) = outside {
        return super::outside::hints(dir, base, bins, nodes, outside);
    }
    let answers = session.cluster().await;
    format!("{}\n\n{}", status::table(session, &answers), hints(dir, base, bins, nodes, &answers))
}

fn hints(dir: &Path, base: &Installation, bins: &Executables, nodes: &[Node], answers: &[Answer]) -> String {
    let state = |node: &Node| answers.iter().find(|answer| answer.id == node.endpoint)?.status();
    let is_primary = |node: &&Node| state(node).is_some_and(|status| status.mysql.writable);
    let Some(primary) = nodes.iter().find(is_primary).or(nodes.first()) else { return String::new() };
    let site = |node: &Node| state(node)?.site.as_deref();
    let mut others = nodes.iter().filter(|node| node.name != primary.name && site(node) == site(primary));
    let (next, last) = (others.next().unwrap_or(primary), others.next_back().unwrap_or(primary));
    let pid =
        |process: Option<xenon_playground::Process>| process.map_or("PID".to_owned(), |p| p.pid.to_string());
    let (cli, mysql) = (quoted(&bins.xenoncli), quoted(&base.client("mysql")));
    let standby = nodes.iter().find(|node| site(node) != site(primary));
    let sites =
        standby.and_then(|node| Some((node, site(node)?))).map_or(String::new(), |(standby, name)| {
            let active = nodes.iter().filter(|node| site(node) == site(primary));
            let pids: Vec<String> = active.flat_map(|node| [pid(node.agent()), pid(node.mysqld())]).collect();
            format!(
                "
  4. Move to the other site without loss. Or lose this site, and promote the other:
    {cli} switchover --site {name}
    kill -9 {pids}
    {cli} -c {config} site promote {name}
",
                pids = pids.join(" "),
                config = quoted(&standby.config()),
            )
        });
    format!(
        "\
In another terminal:
  export XENON_CONFIG={config}

  1. Write as an application. This login uses the port of an agent, which leads to the primary:
    {mysql} --defaults-file={app} app

  2. Kill the primary's server. A replica takes over, and your session goes on. The killed one comes back as a replica.
    kill -9 {mysqld}

  3. Hand over to {next_name}. No client loses a row.
    {cli} switchover {next_name}
{sites}
  Who leads, and what is wrong:
    {cli} status

  The same in a browser, already logged in:
    {dashboard}

  The administrator's login at this server, and the process IDs, which change:
    {mysql} --defaults-file={admin}
    {cli} playground status{dir_flag}

All its files are in {dir}; those with passwords can be read by you only.",
        config = quoted(&primary.config()),
        app = quoted(&last.app_login()),
        admin = quoted(&primary.admin_login()),
        dashboard = dashboard(primary),
        mysqld = pid(primary.mysqld()),
        next_name = next.name,
        dir_flag = dir_option(dir),
        dir = dir.display(),
    )
}
