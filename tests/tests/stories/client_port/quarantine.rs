//! W3: the command in a quarantine's summary repeats a write on a replica, and no commit that a port has replayed.

use super::continuity::Held;
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use xenon_api::NodeState;
use xenon_election::Rejoin;
use xenon_testkit::{Direction, Fault, Flavor, Reach, Signal};
use xenon_tests::client_port::run;
use xenon_tests::{HEALS, REBUILT, Story};

/// Shuts the primary down under a commit, and rebuilds it. `commits` is the number of earlier commits of [`Held`].
pub(super) async fn repeats_only_what_a_client_has_lost(
    story: &Story,
    old: usize,
    commits: u32,
) -> Result<()> {
    let cluster = &story.cluster;
    story.rejoin(Rejoin::Ask).await?;
    let mut conn = Held::open(cluster, old).await?;
    // The replay generates another value, so only the advice prevents a second row.
    run(&mut conn, "INSERT INTO notes VALUES (UUID(), 'replayed')").await?;
    let cut = story.strike(Fault::Cut(old, Direction::Both, Reach::Nodes)).await?;
    let held = Held::commit(cluster, old, conn).await?;
    cluster.mysqld(old)?.signal(Signal::TERM)?;
    let is_replaced = async || cluster.followed_by(1).await.filter(|next| *next != old);
    let primary = cluster.wait_until(HEALS, "the others have a primary", is_replaced).await?.value;
    cluster.heal(cut).await?;
    held.wait_for_ok().await?;
    story
        .wait_for_status(old, "it is INVALID", |it| it.state == NodeState::Invalid && it.mysql.alive)
        .await?;

    let insert = "INSERT INTO app.notes VALUES (UUID(), 'by hand')";
    let by_hand = match cluster.base().flavor {
        Flavor::MySql => format!("SET GLOBAL super_read_only = 0; {insert}; SET GLOBAL super_read_only = 1"),
        Flavor::MariaDb => insert.to_owned(),
    };
    story.write_on_replica(old, &by_hand).await?;
    story.rejoin(Rejoin::Auto).await?;
    let kept = async || cluster.status(old).await.ok()?.kept.pop();
    let kept = cluster.wait_until(REBUILT, "the status names the quarantine", kept).await?.value;
    let summary = std::fs::read_to_string(kept.path.join("summary.txt"))?;
    println!("{summary}");
    ensure!(kept.commits.is_some_and(|commits| commits.count == 1), "{summary}");
    ensure!(summary.matches("left out: a client port has replayed it").count() == 1, "{summary}");

    let mut admin = cluster.admin(primary).await?;
    let withheld = match cluster.base().flavor {
        Flavor::MySql if cluster.base().version.starts_with("5.") => "FILE",
        Flavor::MySql => "SUPER, SYSTEM_VARIABLES_ADMIN, SESSION_VARIABLES_ADMIN",
        Flavor::MariaDb => "SUPER, BINLOG ADMIN, READ_ONLY ADMIN",
    };
    let password = cluster.accounts().admin.password;
    // The command must work for an account that cannot switch the binary log off.
    let account = format!(
        "CREATE USER operator IDENTIFIED BY '{password}'; GRANT ALL ON *.* TO operator; \
         REVOKE {withheld} ON *.* FROM operator"
    );
    admin.run(&account, HEALS).await?;
    run_printed_command(story, primary, &kept.path, &summary)?;
    let notes: Vec<(String,)> = admin.rows("SELECT note FROM app.notes ORDER BY note", HEALS).await?;
    ensure!(notes == [("by hand".to_owned(),), ("replayed".to_owned(),)], "{notes:?}");
    let count: u32 = admin.row("SELECT n FROM app.counters WHERE client = 0", HEALS).await?;
    ensure!(count == commits + 1, "{count}");
    story.wait_for_count(old, "app.notes", 2).await
}

/// Runs the summary's last command, with only the address and the login filled in.
fn run_printed_command(story: &Story, primary: usize, dir: &Path, summary: &str) -> Result<()> {
    let printed = summary.split("\n\n").find(|part| part.contains("--host=PRIMARY")).context("a command")?;
    let node = story.cluster.node(primary)?;
    let admin = story.cluster.accounts().admin;
    let command = printed
        .replace("PRIMARY", &format!("{} --port={}", node.address, node.mysql_port))
        .replace("--user=admin --password", "--user=operator");
    let client = story.cluster.base().client("mysql");
    let path = format!("{}:{}", client.parent().context("a directory")?.display(), std::env::var("PATH")?);
    let mut shell = Command::new("bash");
    shell.args(["-o", "pipefail", "-c", &command]).current_dir(dir);
    let output = shell.env("PATH", path).env("MYSQL_PWD", &admin.password).output()?;
    ensure!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
