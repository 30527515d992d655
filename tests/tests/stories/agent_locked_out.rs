//! The agent's password is changed on the primary only. The primary keeps serving, and is fenced when it loses
//! leadership.

use anyhow::{Result, ensure};
use std::time::Instant;
use xenon_testkit::{Account, LocalCluster, Sql};
use xenon_tests::{COMES_UP, HEALS, OUTAGE_TIMEOUT, STATEMENT_TIMEOUT, Story, http, options};

/// On this server only.
async fn change_password(sql: &mut Sql, to: &str) -> Result<()> {
    sql.run("SET sql_log_bin = 0", STATEMENT_TIMEOUT).await?;
    sql.run(&format!("ALTER USER USER() IDENTIFIED BY '{to}'"), STATEMENT_TIMEOUT).await
}

/// As after a timeout, or a network that was gone: the agent has to come in anew.
async fn end_agents_sessions(sql: &mut Sql) -> Result<()> {
    let own = "SELECT DISTINCT processlist_id FROM performance_schema.session_connect_attrs \
               WHERE attr_name = 'program_name' AND attr_value = 'xenon'";
    for id in sql.rows::<u64>(own, STATEMENT_TIMEOUT).await? {
        // One that has ended meanwhile is what is wanted.
        let _ = sql.run(&format!("KILL {id}"), STATEMENT_TIMEOUT).await;
    }
    Ok(())
}

/// Gives the account with its new password.
async fn lock_agent_out(cluster: &LocalCluster, node: usize) -> Result<Account> {
    let account = Account { password: "another-one-than-before".to_owned(), ..cluster.accounts().admin };
    let mut dba = cluster.admin(node).await?;
    change_password(&mut dba, &account.password).await?;
    end_agents_sessions(&mut dba).await?;
    Ok(account)
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_primary_keeps_serving() -> Result<()> {
    let mut options = options(3)?;
    options.agent_keys.push(("server".to_owned(), "enable-apis".to_owned(), true.into()));
    let (story, leader) = Story::begin_with(options, COMES_UP).await?;
    let term = story.cluster.status(leader).await?.view_id;
    let at = Instant::now();
    let account = lock_agent_out(&story.cluster, leader).await?;
    story.warning(leader, "does not let this agent in", at, HEALS).await?;
    story.wait_for_writes().await?;
    let got = http::ask(&story.cluster.node(leader)?, None, "GET", "/primary", "", STATEMENT_TIMEOUT).await?;
    ensure!(got.status == 200, "it serves, and load balancers are told otherwise: {got:?}");
    for node in 0..3 {
        let status = story.cluster.status(node).await?;
        let state = if node == leader { "LEADER" } else { "FOLLOWER" };
        ensure!(status.state.word() == state && status.view_id == term, "node{}: {status:?}", node + 1);
    }
    let mut dba = Sql::connect(&story.cluster.node(leader)?, &account).await?;
    change_password(&mut dba, &story.cluster.accounts().admin.password).await?;
    let over = async || story.cluster.status(leader).await.ok()?.warnings.is_empty().then_some(());
    story.cluster.wait_until(HEALS, "the agent is let in again", over).await?;
    if let Some(gap) = story.longest_gap(at) {
        println!("longest gap: {:.1} ms", gap.as_secs_f64() * 1e3);
    }
    story.end(2, Vec::new()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_kills_deposed_primary() -> Result<()> {
    let (mut story, leader) = Story::begin(3).await?;
    let mysqld = story.cluster.mysqld(leader)?;
    let account = lock_agent_out(&story.cluster, leader).await?;
    // Nobody can close it before it has been tried for some seconds. Nobody acknowledges its commits meanwhile.
    story.allow_unfenced_old_primary();
    let at = Instant::now();
    story.cluster.kill_agent(leader)?;
    story.wait_for_recovery(at, OUTAGE_TIMEOUT).await?;
    story.cluster.start_agent(leader)?;
    story
        .event(leader, "it denies this agent access, so it cannot be closed any other way", at, HEALS)
        .await?;
    ensure!(mysqld.wait_dead(HEALS), "it might have been open");
    story.warning(leader, "does not let this agent in", at, HEALS).await?;
    // Started again it is read-only, and stays.
    let mysqld = story.cluster.mysqld(leader)?;
    let mut dba = Sql::connect(&story.cluster.node(leader)?, &account).await?;
    let (closed,) = dba.row::<(u8,)>("SELECT @@super_read_only", STATEMENT_TIMEOUT).await?;
    ensure!(closed == 1, "it was started open");
    dba.run("SET GLOBAL super_read_only = 0", STATEMENT_TIMEOUT).await?;
    change_password(&mut dba, &story.cluster.accounts().admin.password).await?;
    story.cluster.wait_all_following(2, HEALS).await?;
    ensure!(story.cluster.mysqld(leader)? == mysqld, "it was ended again");
    story.end_with_returned(leader).await?;
    Ok(())
}
