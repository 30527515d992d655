//! The `xenoncli` commands for accounts, variables, stack traces and `doctor`, against real servers.

use anyhow::{Context, Result, bail};
use assert_cmd::Command;
use serde_json::Value;
use std::path::Path;
use std::process::Output;
use std::time::{Duration, Instant};
use xenon_testkit::LocalCluster;
use xenon_tests::{COMES_UP, HEALS, STATEMENT_TIMEOUT, options, secrets};

/// Nothing else in the cluster is spelled so.
const PASSWORD: &str = "Hush-4711-hush-it";
const OTHER_PASSWORD: &str = "Hush-4712-hush-it";

/// Runs the program on a node's host; what is read from standard input is not in the list of processes.
fn xenoncli(cluster: &LocalCluster, node: usize, words: &[&str], input: &str) -> Result<Output> {
    let config = cluster.node(node)?.config();
    let mut command = Command::new(&cluster.bins().xenoncli);
    command.arg("-c").arg(config).args(words).write_stdin(input).timeout(Duration::from_secs(60));
    Ok(command.output()?)
}

fn run_ok(cluster: &LocalCluster, node: usize, words: &[&str], input: &str) -> Result<String> {
    let output = xenoncli(cluster, node, words, input)?;
    if !output.status.success() {
        bail!("{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// It is refused, in words that hold this, and something to try.
fn refused(cluster: &LocalCluster, node: usize, words: &[&str], says: &str) -> Result<()> {
    let output = xenoncli(cluster, node, words, &format!("{PASSWORD}\n"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.code() != Some(1)
        || !said.contains(says)
        || !said.contains("try:")
        || said.contains(PASSWORD)
    {
        bail!("{words:?}: {:?}, {said}", output.status);
    }
    Ok(())
}

async fn has_account(cluster: &LocalCluster, node: usize, user: &str) -> Result<bool> {
    let sql = format!("SELECT COUNT(*) FROM mysql.user WHERE User = '{user}'");
    Ok(cluster.admin(node).await?.row::<u64>(&sql, STATEMENT_TIMEOUT).await? > 0)
}

async fn wait_for_account(cluster: &LocalCluster, user: &str, there: bool) -> Result<()> {
    let what = format!("account {user} is {} on every node", if there { "there" } else { "gone" });
    let seen = async || {
        for node in 0..3 {
            if has_account(cluster, node, user).await.ok() != Some(there) {
                return None;
            }
        }
        Some(())
    };
    cluster.wait_until(HEALS, &what, seen).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn manages_accounts_variables_and_diagnostics() -> Result<()> {
    let cluster = LocalCluster::create(options(3)?)?;
    let leader = cluster.serve(COMES_UP).await?;
    let (replica, third) = ((leader + 1) % 3, (leader + 2) % 3);
    accounts(&cluster, leader, replica).await?;
    variables(&cluster, leader, replica).await?;
    stacks(&cluster, leader, replica).await?;
    check_doctor(&cluster, leader, replica, third).await?;

    // No node has a transaction of its own from any of it, and nobody took over.
    assert_eq!(cluster.wait_all_following(2, COMES_UP).await?.value, leader);
    for node in 0..3 {
        let status = cluster.status(node).await?;
        assert!(status.errant.is_empty(), "node{}: {}", node + 1, status.errant);
    }
    let executed: String =
        cluster.admin(leader).await?.row("SELECT @@global.gtid_executed", STATEMENT_TIMEOUT).await?;
    for node in [replica, third] {
        let sql = format!("SELECT GTID_SUBTRACT(@@global.gtid_executed, '{executed}')");
        let own: String = cluster.admin(node).await?.row(&sql, STATEMENT_TIMEOUT).await?;
        assert_eq!(own, "", "node{} has what the leader lacks", node + 1);
    }
    check_no_leaks(&cluster)?;
    cluster.end()
}

/// Asked for at a replica, made on the primary.
async fn accounts(cluster: &LocalCluster, leader: usize, replica: usize) -> Result<()> {
    let input = format!("{PASSWORD}\n");
    let said = run_ok(
        cluster,
        replica,
        &["mysql", "createuser", "o'brien", "%", "--passwd-stdin", "--ssl", "NO"],
        &input,
    )?;
    assert!(
        said.contains("'o'brien'@'%' created") && said.contains(&cluster.node(leader)?.endpoint),
        "{said}"
    );
    let name = "o\\'brien";
    wait_for_account(cluster, name, true).await?;
    let made = "SELECT COUNT(*) FROM mysql.user WHERE User = 'o\\'brien' AND plugin <> '' AND ssl_type = ''";
    assert_eq!(cluster.admin(replica).await?.row::<u64>(made, STATEMENT_TIMEOUT).await?, 1);

    let words =
        ["mysql", "createuserwithgrants", "--user=shop", "--host=127.%", "--database=my_shop", "--table=*"];
    let words = [&words[..], &["--privs=SELECT,INSERT", "--ssl=YES", "--passwd-stdin"]].concat();
    run_ok(cluster, replica, &words, &input)?;
    let grants: Vec<String> =
        cluster.admin(leader).await?.rows("SHOW GRANTS FOR 'shop'@'127.%'", STATEMENT_TIMEOUT).await?;
    assert!(grants.iter().any(|grant| grant.contains("SELECT, INSERT ON `my\\_shop`.*")), "{grants:?}");
    run_ok(
        cluster,
        leader,
        &["mysql", "createsuperuser", "dba", "localhost", "--passwd-stdin", "--ssl=NO"],
        &input,
    )?;
    let listed: Value =
        serde_json::from_str(&run_ok(cluster, replica, &["mysql", "getuser", "-o", "json"], "")?)?;
    let users = listed["users"].as_array().context("a list")?;
    assert!(users.iter().any(|user| user["user"] == "shop" && user["ssl"] == true), "{listed}");

    let stdin = "--passwd-stdin";
    refused(
        cluster,
        replica,
        &["mysql", "createuser", "dba", "localhost", stdin],
        "there is an account 'dba'@'localhost' already",
    )?;
    refused(cluster, replica, &["mysql", "dropuser", "nobody", "%"], "there is no account 'nobody'@'%'")?;
    refused(cluster, leader, &["mysql", "changepassword", "nobody", "%", stdin], "there is no account")?;
    refused(
        cluster,
        replica,
        &["mysql", "dropuser", &cluster.accounts().replication.user, "%"],
        "is the replication account",
    )?;
    refused(cluster, replica, &["mysql", "dropuser", "mysql.sys", "localhost"], "MySQL's own")?;
    // Rights that are refused leave no account behind.
    let words = [
        "mysql",
        "createuserwithgrants",
        "--user=half",
        "--database=shop",
        "--table=none",
        "--privs=SELECT",
        stdin,
    ];
    refused(cluster, replica, &words, "1146")?;
    wait_for_account(cluster, "half", false).await?;
    // A policy of the server's, on the primary alone and not in its binlog.
    let install = ["SET SESSION sql_log_bin = 0", "INSTALL COMPONENT 'file://component_validate_password'"];
    let mut admin = cluster.admin(leader).await?;
    for sql in install {
        admin.run(sql, STATEMENT_TIMEOUT).await?;
    }
    let output = xenoncli(cluster, replica, &["mysql", "createuser", "weak", "%", stdin], "abc\n")?;
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && said.contains("1819") && said.contains("stronger password"),
        "{said}"
    );
    admin.run("UNINSTALL COMPONENT 'file://component_validate_password'", STATEMENT_TIMEOUT).await?;

    run_ok(
        cluster,
        replica,
        &["mysql", "changepassword", "o'brien", "%", stdin],
        &format!("{OTHER_PASSWORD}\n"),
    )?;
    run_ok(cluster, replica, &["mysql", "dropuser", "o'brien", "%"], "")?;
    run_ok(cluster, replica, &["mysql", "dropuser", "shop", "127.%"], "")?;
    wait_for_account(cluster, name, false).await?;
    wait_for_account(cluster, "shop", false).await
}

async fn variables(cluster: &LocalCluster, leader: usize, replica: usize) -> Result<()> {
    run_ok(cluster, replica, &["mysql", "sysvar", "SET GLOBAL max_connections = 444"], "")?;
    let sql = "SELECT @@global.max_connections";
    assert_eq!(cluster.admin(replica).await?.row::<u64>(sql, STATEMENT_TIMEOUT).await?, 444);
    assert_ne!(
        cluster.admin(leader).await?.row::<u64>(sql, STATEMENT_TIMEOUT).await?,
        444,
        "on that node alone"
    );
    refused(
        cluster,
        replica,
        &["mysql", "sysvar", "SET GLOBAL read_only = 0"],
        "the agent decides who may write",
    )?;
    refused(
        cluster,
        leader,
        &["mysql", "sysvar", "SET GLOBAL rpl_semi_sync_source_timeout = 1"],
        "acknowledgement",
    )?;
    refused(cluster, leader, &["mysql", "sysvar", "SET GLOBAL no_such_thing = 1"], "1193")?;
    let usage = xenoncli(cluster, leader, &["mysql", "sysvar", "SET GLOBAL a = 1; DROP DATABASE mysql"], "")?;
    assert_eq!(usage.status.code(), Some(2));
    Ok(())
}

async fn stacks(cluster: &LocalCluster, leader: usize, replica: usize) -> Result<()> {
    let quick = |node: usize, words: &[&str]| -> Result<Value> {
        let words = [&["perf", "quickstack", "json"], words].concat();
        Ok(serde_json::from_str(&run_ok(cluster, node, &words, "")?)?)
    };
    let seen = quick(leader, &[])?;
    assert_eq!(seen["tool"], "proc", "nothing stops a primary unasked: {}", seen["note"]);
    assert_eq!(seen["pid"].as_u64(), cluster.status(leader).await?.mysqld.pid.map(u64::from));
    let threads = seen["threads"].as_array().context("threads")?;
    assert!(threads.iter().any(|thread| thread["name"] == "thread/sql/main"), "{seen}");
    refused(cluster, leader, &["perf", "quickstack", "--tool", "gdb"], "would stop this node's mysqld")?;
    if !xenon_skip::has("eu-stack") {
        return Ok(());
    }
    frames(cluster, replica, &[]).await?;
    // Where clients wait for the server, and nobody takes over from it.
    frames(cluster, leader, &["--stop"]).await
}

/// eu-stack sees what mysqld's threads do, and the server answers meanwhile.
async fn frames(cluster: &LocalCluster, node: usize, words: &[&str]) -> Result<()> {
    let config = cluster.node(node)?.config();
    let mut look = tokio::process::Command::new(&cluster.bins().xenoncli);
    look.arg("-c").arg(config).args(["perf", "quickstack", "json"]).args(words).kill_on_drop(true);
    let mut looking = std::pin::pin!(look.output());
    let mut admin = cluster.admin(node).await?;
    let (mut answers, mut longest) = (0, Duration::ZERO);
    let output = loop {
        let asked = Instant::now();
        tokio::select! {
            output = &mut looking => break output?,
            answer = admin.row::<u8>("SELECT 1", 2 * STATEMENT_TIMEOUT) => answer?,
        };
        answers += 1;
        longest = longest.max(asked.elapsed());
        tokio::time::sleep(Duration::from_millis(1)).await;
    };
    let seen: Value = serde_json::from_slice(&output.stdout)?;
    println!(
        "{} in {} ms, {answers} answers meanwhile, the longest after {longest:?}",
        seen["tool"], seen["took_ms"]
    );
    assert_eq!((&seen["tool"], &seen["note"]), (&"eu_stack".into(), &"".into()), "{seen}");
    // It is not stopped as a whole until the tool is done.
    assert!(answers >= 10, "{answers} answers, the longest after {longest:?}");
    let threads = seen["threads"].as_array().context("threads")?;
    let frames = |thread: &Value| thread["frames"].as_array().map_or(0, Vec::len);
    let main =
        threads.iter().find(|thread| thread["name"] == "thread/sql/main").context("the main thread")?;
    assert!(main["frames"].to_string().contains("mysqld_main("), "{main}");
    let with = threads.iter().filter(|thread| (2..=64).contains(&frames(thread))).count();
    // One that has begun or ended meanwhile has none.
    assert!(with * 10 >= threads.len() * 9, "{with} of {} threads have frames: {seen}", threads.len());
    Ok(())
}

async fn check_doctor(cluster: &LocalCluster, leader: usize, replica: usize, third: usize) -> Result<()> {
    let doctor = |node: usize, more: &[&str]| -> Result<(Option<i32>, Vec<Value>)> {
        let output = xenoncli(cluster, node, &[&["doctor", "-o", "json"], more].concat(), "")?;
        let json: Value = serde_json::from_slice(&output.stdout)?;
        Ok((output.status.code(), json["findings"].as_array().context("findings")?.clone()))
    };
    let count = |findings: &[Value], check: &str, level: &str| {
        findings.iter().filter(|finding| finding["check"] == check && finding["level"] == level).count()
    };
    let (_, findings) = doctor(replica, &[])?;
    for (check, wanted) in [
        ("reach-mysql", 6),
        ("gtid-mode", 3),
        ("binlog", 3),
        ("semi-sync", 3),
        ("admin-rights", 3),
        ("replication-account", 3),
        ("config-file", 3),
        ("cluster-secret", 3),
        ("names", 3),
        ("server-ids", 1),
        ("server-uuids", 1),
        ("clocks", 1),
        ("mysql-versions", 1),
        ("agent-versions", 1),
    ] {
        assert_eq!(count(&findings, check, "ok"), wanted, "{check}: {findings:#?}");
    }
    // A busy machine answers late.
    assert_eq!(
        count(&findings, "reach-agent", "ok") + count(&findings, "reach-agent", "warn"),
        6,
        "{findings:#?}"
    );
    // What is broken is found, and the exit code says so.
    run_ok(cluster, leader, &["mysql", "sysvar", "SET GLOBAL innodb_flush_log_at_trx_commit = 2"], "")?;
    set_mode(&cluster.node(third)?.config(), 0o644)?;
    let (code, findings) = doctor(replica, &["--nodes", "127.0.0.1:1"])?;
    set_mode(&cluster.node(third)?.config(), 0o600)?;
    assert_eq!(
        (code, count(&findings, "flush-at-commit", "error"), count(&findings, "config-file", "error")),
        (Some(1), 1, 1)
    );
    // The agents look for a node that is not there, too, and say what to do about that.
    assert_eq!(count(&findings, "reach-mysql", "unknown"), 4, "{findings:#?}");
    for finding in &findings {
        assert_eq!(finding["level"] == "ok", finding["cure"] == "", "what is not well has a cure: {finding}");
    }
    run_ok(cluster, leader, &["mysql", "sysvar", "SET GLOBAL innodb_flush_log_at_trx_commit = 1"], "")?;
    Ok(())
}

fn set_mode(path: &Path, mode: u32) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))?)
}

/// No password in any file of the cluster, of any process, or on a screen.
fn check_no_leaks(cluster: &LocalCluster) -> Result<()> {
    let mut known = secrets::of(cluster);
    known
        .extend([PASSWORD, OTHER_PASSWORD].map(|password| ("a new account".to_owned(), password.to_owned())));
    secrets::check_no_leaks(cluster, &known)?;
    for node in 0..3 {
        for words in [&["top", "--once"][..], &["events"], &["doctor", "--verbose"]] {
            let said = xenoncli(cluster, node, words, "")?;
            let said =
                String::from_utf8_lossy(&said.stdout).into_owned() + &String::from_utf8_lossy(&said.stderr);
            if let Some(whose) = secrets::found_in(&said, &known) {
                bail!("{words:?} shows the secret of {whose}");
            }
        }
    }
    Ok(())
}
