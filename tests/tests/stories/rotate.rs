//! `xenoncli rotate`, and credentials that are changed in the configuration.

mod missed;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::Path;
use std::time::Instant;
use xenon_testkit::{Account, Flavor, LocalCluster, Signal, Sql};
use xenon_tests::{
    COMES_UP, HEALS, STATEMENT_TIMEOUT, Story, make_private, options_of, options_of_any_family, secrets,
    xenoncli,
};

const SECRET: &str = "5f0c9a1e7b3d48e2a6c4f8091d2b7e35";
const OTHER_SECRET: &str = "0d6b8e3f1a9c47d2b5e8f7a6c4193d20";
const COMPLETE: &str = "all members use the new credentials";

/// Runs the command on one node, and checks its exit code and output.
async fn rotate(story: &Story, node: usize, secret: &str, wait_s: u32, expected: (i32, &str)) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, format!("{secret} \r\n"))?;
    let path = file.path().display().to_string();
    let wait = wait_s.to_string();
    let output = story.xenoncli(node, &["rotate", "--secret-file", &path, "--wait", &wait]).await?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        output.status.code() == Some(expected.0) && text.contains(expected.1),
        "node{}: {text}",
        node + 1
    );
    Ok(())
}

async fn rotate_all(story: &Story, nodes: usize) -> Result<()> {
    for node in 0..nodes {
        let expected = if node + 1 == nodes { COMPLETE } else { "run the same command on" };
        rotate(story, node, SECRET, 60, (0, expected)).await?;
    }
    Ok(())
}

fn read_config(path: &Path) -> Result<Value> {
    Ok(serde_json::from_slice(&std::fs::read(path)?)?)
}

fn write_config(path: &Path, config: &Value) -> Result<()> {
    std::fs::write(path, serde_json::to_vec_pretty(config)?)?;
    make_private(path)
}

/// Returns the agent's and the replication account, as the last node's configuration has them.
fn configured_accounts(cluster: &LocalCluster) -> Result<[Account; 2]> {
    let config = read_config(&cluster.nodes().last().context("a node")?.config())?;
    let password =
        |section: &str| config[section]["passwd"].as_str().map(str::to_owned).context("a password");
    let accounts = cluster.accounts();
    Ok([
        Account { password: password("mysql")?, ..accounts.admin },
        Account { password: password("replication")?, ..accounts.replication },
    ])
}

async fn expect_logins(cluster: &LocalCluster, valid: &[Account], invalid: &[Account]) -> Result<()> {
    for node in cluster.nodes() {
        for account in valid {
            Sql::connect(&node, account).await?;
        }
        for account in invalid {
            ensure!(Sql::connect(&node, account).await.is_err(), "{} accepts {}", node.name, account.user);
        }
    }
    Ok(())
}

async fn rotates_under_writes(flavor: Flavor) -> Result<()> {
    let (story, leader) = Story::begin_with(options_of(flavor, 3)?, COMES_UP).await?;
    let cluster = &story.cluster;
    let old_config: Vec<Value> =
        cluster.nodes().iter().map(|it| read_config(&it.config())).collect::<Result<_>>()?;
    let old = configured_accounts(cluster)?;
    let [first, second] = [(leader + 1) % 3, (leader + 2) % 3];
    let began = Instant::now();

    // The old values stay in use, also after a restart, until the last member has the same new ones.
    rotate(&story, first, SECRET, 60, (0, "run the same command on")).await?;
    cluster.kill_agent(first)?;
    rotate(&story, leader, SECRET, 60, (1, "nothing was changed")).await?;
    cluster.start_agent(first)?;
    story.warning(first, "the new value is not configured on", began, HEALS).await?;
    rotate(&story, leader, OTHER_SECRET, 60, (1, "another secret")).await?;
    rotate(&story, leader, SECRET, 60, (0, "run the same command on")).await?;
    expect_logins(cluster, &old, &[]).await?;
    rotate(&story, second, SECRET, 60, (0, COMPLETE)).await?;
    rotate(&story, first, SECRET, 60, (0, COMPLETE)).await?;
    story.wait_for_writes().await?;
    ensure!(story.served_by(began) == [leader], "another node became the primary");
    println!("rotate: longest gap {:?}", story.longest_gap(began));

    let new = configured_accounts(cluster)?;
    expect_logins(cluster, &new, &old).await?;
    ensure!(cluster.status(leader).await.is_err(), "the old secret is accepted");
    story.wait_for_output(leader, &["status"], "HEALTHY").await?;
    // The doctor logs in to the other servers, and these agents have started with the old password.
    let doctor = String::from_utf8(story.xenoncli(leader, &["doctor"]).await?.stdout)?;
    ensure!(doctor.contains(" passed") && !doctor.contains("cannot log in"), "{doctor}");
    let mut leaks: Vec<_> = new.iter().map(|it| (it.user.clone(), it.password.clone())).collect();
    leaks.push(("the cluster".to_owned(), SECRET.to_owned()));
    for node in cluster.nodes() {
        let log = std::fs::read_to_string(node.agent_log())?;
        ensure!(secrets::found_in(&log, &leaks).is_none(), "{} has logged a secret", node.name);
        let (_, since_switch) = log.split_once(" is in use").context("the event of the switch")?;
        ensure!(!since_switch.contains("cannot connect"), "a receiver was refused: {since_switch}");
    }

    let killed = Instant::now();
    cluster.mysqld(leader)?.signal(Signal::KILL)?;
    story.taken_over(killed, HEALS).await?;
    story.wait_for_output(first, &["status"], "HEALTHY").await?;

    // A rollout restarts one agent after the other with changed files.
    let began = Instant::now();
    for (node, config) in old_config.iter().enumerate() {
        write_config(&cluster.node(node)?.config(), config)?;
        cluster.stop_agent(node, HEALS)?;
        cluster.start_agent(node)?;
        let expected = if node == 2 { "HEALTHY" } else { "the new value is not configured on" };
        story.wait_for_output(node, &["status"], expected).await?;
        story.wait_for_writes().await?;
    }
    println!("rollout: longest gap {:?}", story.longest_gap(began));
    expect_logins(cluster, &old, &new).await?;
    if flavor == Flavor::MySql {
        changes_the_replication_user(&story).await?;
    }
    story.end(2, Vec::new()).await.map(drop)
}

/// The operator creates the account, and restarts the agents with its name and password.
async fn changes_the_replication_user(story: &Story) -> Result<()> {
    let cluster = &story.cluster;
    let leader = cluster.wait_all_following(2, HEALS).await?.value;
    let create = "CREATE USER 'followers'@'%' IDENTIFIED BY 'a-new-secret-of-theirs'; \
                  GRANT REPLICATION SLAVE ON *.* TO 'followers'@'%'";
    cluster.admin(leader).await?.run(create, STATEMENT_TIMEOUT).await?;
    for node in cluster.nodes() {
        let mut config = read_config(&node.config())?;
        config["replication"]["user"] = "followers".into();
        config["replication"]["passwd"] = "a-new-secret-of-theirs".into();
        write_config(&node.config(), &config)?;
    }
    for node in (0..3).map(|offset| (leader + offset) % 3) {
        cluster.stop_agent(node, HEALS)?;
        cluster.start_agent(node)?;
        cluster.wait_all_following(2, HEALS).await?;
        story.wait_for_writes().await?;
    }
    let leader_of_new_user = async || {
        let leader = cluster.leader().await?;
        for node in (0..3).filter(|node| *node != leader) {
            let query = "SELECT USER FROM performance_schema.replication_connection_configuration";
            let user: String = cluster.admin(node).await.ok()?.row(query, STATEMENT_TIMEOUT).await.ok()?;
            (user == "followers").then_some(())?;
        }
        Some(leader)
    };
    let leader = cluster.wait_until(HEALS, "all replicas use the new user", leader_of_new_user).await?.value;
    let drop_old = format!("DROP USER '{}'@'%'", cluster.accounts().replication.user);
    cluster.admin(leader).await?.run(&drop_old, STATEMENT_TIMEOUT).await?;
    story.wait_for_writes().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn rotates_under_writes_on_mysql() -> Result<()> {
    rotates_under_writes(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn rotates_under_writes_on_mariadb() -> Result<()> {
    rotates_under_writes(Flavor::MariaDb).await
}

/// Somebody has changed the agent's password with SQL, and nobody knows it any more.
async fn recovers_from_a_lost_password(flavor: Flavor) -> Result<()> {
    let (story, leader) = Story::quiet_on(LocalCluster::create(options_of(flavor, 3)?)?).await?;
    let cluster = &story.cluster;
    story.insert_ids(leader, 0..5).await?;
    let account: String =
        cluster.admin(leader).await?.row("SELECT CURRENT_USER()", STATEMENT_TIMEOUT).await?;
    let account = account.replace('@', "'@'");
    story.run_on(leader, &format!("ALTER USER '{account}' IDENTIFIED BY 'nobody-knows-this-one'")).await?;
    for node in 0..3 {
        let is_refused = async || cluster.admin(node).await.err();
        cluster.wait_until(HEALS, "the change has replicated", is_refused).await?;
        cluster.kill_agent(node)?;
    }
    cluster.start_agents()?;
    for node in 0..3 {
        story.warning(node, "does not let this agent in", Instant::now(), HEALS).await?;
    }
    for node in 0..2 {
        rotate(&story, node, SECRET, 60, (0, "run the same command on")).await?;
    }
    rotate(&story, 2, SECRET, 0, (1, "not complete")).await?;
    story.wait_for_output(0, &["status"], "xenoncli mysql restart").await?;
    for node in 0..3 {
        let log = cluster.node(node)?.agent_log();
        let has_switched = async || std::fs::read_to_string(&log).ok()?.find("mysql.passwd is in use");
        cluster.wait_until(HEALS, "the agent has the new password", has_switched).await?;
        story.wait_for_output(node, &["mysql", "restart"], "mysqld").await?;
    }
    rotate(&story, 0, SECRET, 60, (0, COMPLETE)).await?;
    story.wait_for_output(0, &["status"], "HEALTHY").await?;
    let [agent, _] = configured_accounts(cluster)?;
    for node in cluster.nodes() {
        let rows: u64 =
            Sql::connect(&node, &agent).await?.row("SELECT COUNT(*) FROM app.t", STATEMENT_TIMEOUT).await?;
        ensure!(rows == 5 && !node.meta().join("reset-account").exists(), "{}", node.name);
    }
    cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn recovers_from_a_lost_password_on_mysql() -> Result<()> {
    recovers_from_a_lost_password(Flavor::MySql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_recovers_from_a_lost_password_on_mariadb() -> Result<()> {
    recovers_from_a_lost_password(Flavor::MariaDb).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_a_backup_from_before_the_rotation() -> Result<()> {
    let leaked = Account { user: "dba".to_owned(), password: "the leaked password".to_owned() };
    let mut options = options_of(Flavor::MariaDb, 3)?;
    let bootstrap = [
        ("initialize", true.into()),
        ("admin-user", leaked.user.as_str().into()),
        ("admin-passwd", leaked.password.as_str().into()),
    ];
    options.agent_keys.extend(bootstrap.map(|(key, value)| ("bootstrap".to_owned(), key.to_owned(), value)));
    let (story, leader) = Story::quiet_on(LocalCluster::create(options)?).await?;
    let cluster = &story.cluster;
    let replica = (leader + 1) % 3;
    let dir = tempfile::tempdir()?;
    let backup = dir.path().canonicalize()?.join("backup").display().to_string();
    let [old_agent, _] = configured_accounts(cluster)?;
    story.run_on(leader, &format!("CREATE USER dba IDENTIFIED BY '{}'", leaked.password)).await?;
    story.insert_ids(leader, 0..5).await?;
    story.wait_for_count(replica, "app.t", 5).await?;
    xenoncli(cluster, replica, &["mysql", "backup", "--to", &backup])?;
    rotate_all(&story, 3).await?;
    let restored = story.xenoncli(replica, &["restore", "--from", &backup, "--force"]).await?;
    let said = String::from_utf8([restored.stdout, restored.stderr].concat())?;
    ensure!(restored.status.success() && said.contains("'dba'@'%'"), "{said}");
    story.wait_for_output(replica, &["status"], "HEALTHY").await?;
    let [agent, _] = configured_accounts(cluster)?;
    let config = read_config(&cluster.node(0)?.config())?;
    let password = config["bootstrap"]["admin-passwd"].as_str().context("a password")?.to_owned();
    let valid = [agent.clone(), Account { password, ..leaked.clone() }];
    let invalid = [old_agent, leaked.clone()];
    expect_logins(cluster, &valid, &invalid).await?;

    // The claim rests on the servers' accounts, although no configuration has changed.
    let mut sql = Sql::connect(&cluster.node(leader)?, &agent).await?;
    sql.run(&format!("ALTER USER dba IDENTIFIED BY '{}'", leaked.password), STATEMENT_TIMEOUT).await?;
    let has_replicated = async || expect_logins(cluster, &invalid[1..], &[]).await.ok();
    cluster.wait_until(HEALS, "all servers have the leaked password", has_replicated).await?;
    rotate(&story, replica, SECRET, 60, (0, "and refuse the old ones")).await?;
    expect_logins(cluster, &valid, &invalid).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sample_secret_forms_no_cluster_and_stops_none() -> Result<()> {
    let story = Story::without_clients(LocalCluster::create(options_of_any_family(1)?)?)?;
    let node = story.cluster.node(0)?;
    let mut config = read_config(&node.config())?;
    let mut set_secret = |secret: &str| {
        config["server"]["secret"] = secret.into();
        write_config(&node.config(), &config)
    };
    let sample = "CHANGE ME: the same random text on every node";
    let add = ["cluster", "add", node.endpoint.as_str()];
    set_secret(sample)?;
    story.cluster.start_agent(0)?;
    story
        .wait_for_output(0, &add, "no cluster is formed, because the cluster secret is the placeholder")
        .await?;

    set_secret(SECRET)?;
    node.agent().context("the agent")?.signal(Signal::USR1)?;
    story.wait_for_output(0, &add, "formed with").await?;
    set_secret(sample)?;
    node.agent().context("the agent")?.signal(Signal::USR1)?;
    story.wait_for_output(0, &["status"], "can control the cluster").await?;
    story.wait_for_output(0, &["primary"], &format!("{}:{}", node.address, node.mysql_port)).await?;
    story.cluster.end()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unusable_replication_password_changes_nothing() -> Result<()> {
    let (story, _) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 2)?)?).await?;
    let old = configured_accounts(&story.cluster)?;
    for (password, problem) in
        [("x".repeat(97), "longer than the 96 bytes"), ("a\nb".to_owned(), "line break")]
    {
        for node in story.cluster.nodes() {
            let mut config = read_config(&node.config())?;
            config["replication"]["passwd"] = password.as_str().into();
            write_config(&node.config(), &config)?;
            node.agent().context("the agent")?.signal(Signal::USR1)?;
        }
        for node in 0..2 {
            story.warning(node, problem, Instant::now(), HEALS).await?;
        }
        expect_logins(&story.cluster, &old, &[]).await?;
    }
    story.cluster.end()
}

/// Kubernetes updates a mounted Secret by swapping a link, and sends no signal.
#[tokio::test(flavor = "multi_thread")]
async fn follows_files_that_are_swapped() -> Result<()> {
    const KEYS: [(&str, &str); 3] = [("server", "secret"), ("mysql", "passwd"), ("replication", "passwd")];
    let (story, _) = Story::quiet_on(LocalCluster::create(options_of(Flavor::MariaDb, 3)?)?).await?;
    let cluster = &story.cluster;
    let volume = tempfile::tempdir()?;
    let publish = |name: &str, secret: &str, [agent, replication]: &[Account; 2]| {
        std::fs::create_dir(volume.path().join(name))?;
        for ((section, _), value) in KEYS.into_iter().zip([secret, &agent.password, &replication.password]) {
            let file = volume.path().join(name).join(section);
            std::fs::write(&file, value)?;
            make_private(&file)?;
        }
        std::os::unix::fs::symlink(name, volume.path().join("next"))?;
        anyhow::Ok(std::fs::rename(volume.path().join("next"), volume.path().join("current"))?)
    };
    let old = configured_accounts(cluster)?;
    publish("old", &cluster.accounts().secret, &old)?;
    for (index, node) in cluster.nodes().iter().enumerate() {
        let mut config = read_config(&node.config())?;
        for (section, key) in KEYS {
            let keys = config[section].as_object_mut().context("a section")?;
            keys.remove(key);
            keys.insert(format!("{key}-file"), volume.path().join("current").join(section).to_str().into());
        }
        write_config(&node.config(), &config)?;
        cluster.stop_agent(index, HEALS)?;
        cluster.start_agent(index)?;
        cluster.wait_all_following(2, HEALS).await?;
    }

    let new =
        old.clone().map(|account| Account { password: format!("new '{}' #é", account.user), ..account });
    publish("new", SECRET, &new)?;
    let has_changed = async || expect_logins(cluster, &new, &old).await.ok();
    cluster.wait_until(HEALS, "all servers have the new passwords", has_changed).await?;
    for node in 0..3 {
        let is_refused = async || cluster.status(node).await.err();
        cluster.wait_until(HEALS, "the old secret is refused", is_refused).await?;
    }
    story.wait_for_output(0, &["status"], "HEALTHY").await?;
    cluster.end()
}
