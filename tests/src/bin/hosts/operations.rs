//! The operations of a running cluster, with the commands of the manual.

use crate::cluster::{Cluster, MYSQL_PORT, SETTLES, administrator, documented};
use crate::host::Host;
use crate::server::{Release, Server};
use crate::setup::{rotates_logs, setup_command};
use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use xenon_testkit::{Account, Sql};
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

const LOCAL_CLIENT: &str = "mysql --defaults-file=/etc/mysql/xenon-local.cnf";
/// Sets an option in the distribution's file that setup has chosen too.
const TUNE: &str =
    r"sed -i --follow-symlinks '1i [mysqld]\ninnodb_buffer_pool_size = 768M' /etc/mysql/my.cnf";
const UNDO_TUNING: &str = "sed -i --follow-symlinks 1,2d /etc/mysql/my.cnf";
const TUNED_POOL_BYTES: u64 = 768 << 20;
const SETUP_POOL_BYTES: u64 = 1 << 30;

pub(crate) async fn rotate(cluster: &mut Cluster) -> Result<()> {
    let rotate = documented("install/security.md", "xenoncli rotate --secret-file")?;
    let [first, second, last] = cluster.hosts[..].try_into()?;
    for host in &cluster.hosts {
        host.run("echo 0d6b8e3f1a9c47d2b5e8f7a6c4193d20 >new.secret; cp /etc/xenon/admin.cnf old.cnf")
            .await?;
    }
    first.expect(&rotate, 0, "the same command on db2:8801, db3:8801").await?;
    second.expect(&rotate, 0, "the same command on db3:8801").await?;
    first.expect("mysql --defaults-file=old.cnf -Ne 'SELECT 42'", 0, "42").await?;
    last.interrupt(&rotate, "wrote /etc/xenon/xenon.json").await?;
    last.expect(&rotate, 0, "all members use the new credentials").await?;
    cluster.administrator = administrator(first).await?;
    for host in &cluster.hosts {
        host.expect("mysql --defaults-file=/etc/xenon/admin.cnf -Ne 'SELECT 42'", 0, "42").await?;
        host.expect("mysql --defaults-file=old.cnf -P 3306 -e 'DO 1'", 1, "Access denied").await?;
        host.run("mv new.secret cluster.secret; ! journalctl -u xenon | grep 'found open for writes'")
            .await?;
    }
    first.expect("stat -c %U:%a /etc/xenon/{admin.cnf,xenon.json} | xargs", 0, "root:600 mysql:600").await?;
    first.expect(&setup_command()?, 0, "the cluster is ready").await?;
    rotates_logs(cluster, second).await
}

pub(crate) async fn upgrade_minor(cluster: &mut Cluster) -> Result<()> {
    let upgrade = documented("operate/upgrade.md", "xenoncli rolling upgrade")?;
    let first = cluster.hosts[0];
    first.expect(&upgrade, 0, "all servers run the installed version").await?;
    install(cluster, Release::Minor, &cluster.hosts).await?;
    cluster.release = Release::Minor;
    if cluster.server == Server::Mariadb {
        // apt has restarted the servers.
        first.expect("xenoncli status -o json | grep -c restart-pending || true", 0, "0").await?;
        return cluster.wait_until_healthy().await;
    }
    let is_reported = async || first.run("xenoncli status -o json | grep restart-pending").await;
    cluster.eventually(SETTLES, "the status reports the replaced files", is_reported).await?;
    first.expect("xenoncli status --check", 5, "xenoncli rolling upgrade").await?;
    first.interrupt(&upgrade, "mysqld restarts").await?;
    first.expect(&upgrade, 0, "all servers run the installed version").await?;
    cluster.wait_until_healthy().await
}

pub(crate) async fn upgrade_major(cluster: &mut Cluster) -> Result<()> {
    let upgrade = documented("operate/upgrade.md", "xenoncli rolling upgrade")?;
    let first = cluster.hosts[0];
    install(cluster, Release::Major, &cluster.hosts[..1]).await?;
    first.expect(&upgrade, 1, "different series installed").await?;
    install(cluster, Release::Major, &cluster.hosts[1..]).await?;
    first.run("echo option_of_an_old_version = 1 >>/etc/mysql/xenon.cnf").await?;
    first.expect(&upgrade, 1, "option_of_an_old_version").await?;
    first.run("sed -i '$d' /etc/mysql/xenon.cnf").await?;
    let old = Account { user: "old".to_owned(), password: "secret".to_owned() };
    if cluster.server == Server::Mysql {
        let mut sql = cluster.admin(cluster.primary().await?).await?;
        sql.run("CREATE USER old IDENTIFIED WITH mysql_native_password BY 'secret'", STATEMENT_TIMEOUT)
            .await?;
        first.expect(&upgrade, 1, "which use mysql_native_password: 'old'@'%'").await?;
        for host in &cluster.hosts {
            host.run("echo loose_mysql_native_password = ON >>/etc/mysql/xenon.cnf").await?;
        }
    }
    first.expect(&format!("{upgrade} --dry-run"), 0, "is installed").await?;
    first.interrupt(&upgrade, "the primary in place of").await?;
    first.expect(&upgrade, 0, "all servers run the installed version").await?;
    cluster.release = Release::Major;
    for host in &cluster.hosts {
        // A client of the new series has stricter defaults for TLS.
        host.expect("mysql --defaults-file=/etc/xenon/admin.cnf -Ne 'SELECT 42'", 0, "42").await?;
        match cluster.server {
            Server::Mysql => drop(Sql::connect_to(host.port(MYSQL_PORT), &old).await?),
            Server::Mariadb => {
                host.run(&format!(
                    "{LOCAL_CLIENT} -e 'SELECT Show_create_routine_priv FROM mysql.db LIMIT 0'"
                ))
                .await?;
            }
        }
    }
    cluster.wait_until_healthy().await
}

async fn install(cluster: &Cluster, release: Release, hosts: &[Host]) -> Result<()> {
    for host in hosts {
        cluster.server.install(*host, release).await?;
    }
    Ok(())
}

/// Replaces the third host, which loses its power as a replica.
pub(crate) async fn replace_host(cluster: &mut Cluster) -> Result<()> {
    let replace = documented("operate/members.md", "xenoncli setup --members")?;
    let without_flag = replace.split(" --replace").next().context("the command")?;
    let first = cluster.hosts[0];
    let lost = cluster.hosts[2];
    let new = Host(4);
    if cluster.primary_host().await? == lost {
        first.run("xenoncli switchover --wait 60").await?;
    }
    lost.require_clean_shutdowns().await?;
    lost.control("destroy", &[]).await?;
    cluster.hosts[2] = new;
    provision_like_the_others(cluster, new).await?;
    let primary = cluster.primary_host().await?;
    primary
        .run("xenoncli mysql sysvar 'SET GLOBAL max_sort_length = 555, GLOBAL max_connections = 333'")
        .await?;
    new.expect(&format!("{replace} --site west"), 1, "has no site; nothing was changed").await?;
    new.expect(without_flag, 1, "repeat the command with --replace db3:8801").await?;
    new.interrupt(&replace, "is removed when").await?;
    new.expect(&replace, 0, "the cluster is ready").await?;
    first.expect(without_flag, 0, "the cluster is ready").await?;
    cluster.wait_until_healthy().await?;
    let limits = format!("{LOCAL_CLIENT} -Ne 'SELECT @@max_sort_length, @@max_connections'");
    new.expect(&limits, 0, "555\t333").await?;
    // The new host must be able to take over. On MySQL 8.4, that needs the plugin of the account `old`.
    first.expect("xenoncli switchover db4 --wait 60", 0, "db4").await?;
    new.expect(&replace, 0, "db3:8801 is not a member").await.map(drop)
}

/// Replaces the primary while it runs, with a host that was first set up with the wrong secret.
pub(crate) async fn replace_primary(cluster: &mut Cluster) -> Result<()> {
    let old = cluster.hosts[2];
    let new = Host(5);
    if cluster.primary_host().await? != old {
        old.run(&format!("xenoncli switchover {} --wait 60", old.name())).await?;
    }
    provision_like_the_others(cluster, new).await?;
    let replace =
        format!("xenoncli setup --members db1,db2,{} --replace {} --secret-file", new.name(), old.name());
    let wrong_secret = "<(echo 0b7e41c95d2a4f6883e1a9c07d5f2b64)";
    new.expect(&format!("{replace} {wrong_secret}"), 1, "another cluster secret").await?;
    new.run("[[ -z $(ls /etc/xenon) ]]").await?;
    // Setup cannot know better if no member answers.
    let alone = format!("xenoncli setup --members db3,{} --secret-file {wrong_secret}", new.name());
    new.expect(&alone, 0, "waits for other members").await?;
    new.expect("xenoncli uninstall", 0, "is writable").await?;
    new.expect(&format!("{replace} cluster.secret"), 0, "the primary in place of").await?;
    new.run(&format!("{LOCAL_CLIENT} -e 'DO 1'")).await?;
    old.require_clean_shutdowns().await?;
    old.control("destroy", &[]).await?;
    cluster.hosts[2] = new;
    cluster.wait_until_healthy().await
}

async fn provision_like_the_others(cluster: &Cluster, new: Host) -> Result<()> {
    cluster.server.provision(new, &new.name(), cluster.release).await?;
    let secret = cluster.hosts[0].run("cat cluster.secret").await?;
    new.run(&format!("echo {} >cluster.secret", secret.trim())).await.map(drop)
}

pub(crate) async fn reboot(cluster: &Cluster) -> Result<()> {
    try_join_all(cluster.hosts.iter().map(|host| host.control("poweroff", &[]))).await?;
    try_join_all(cluster.hosts.iter().map(|host| host.control("boot", &[]))).await?;
    cluster.wait_until_healthy().await
}

/// Reboots hosts whose shutdowns are checked afterwards.
pub(crate) async fn reboot_under_writes(cluster: &Cluster) -> Result<()> {
    reboot(cluster).await?;
    // A stopping agent hands over, so any host may have been the last primary.
    try_join_all(cluster.hosts.iter().map(|host| host.accept_kill_of_waiting_commits())).await.map(drop)
}

/// A value in the distribution's option file replaces the one that setup has chosen.
pub(crate) async fn tune(cluster: &Cluster) -> Result<()> {
    let tuned = cluster.hosts[0];
    tuned.run(TUNE).await?;
    tuned.run(&format!("xenoncli rolling restart {} --wait 60", tuned.name())).await?;
    let pool = format!("{LOCAL_CLIENT} -Ne 'SELECT @@innodb_buffer_pool_size'");
    tuned.expect(&pool, 0, &TUNED_POOL_BYTES.to_string()).await?;
    tuned.run(UNDO_TUNING).await.map(drop)
}

/// Takes the primary out twice, and then the last member.
pub(crate) async fn remove_all(cluster: &mut Cluster) -> Result<()> {
    let uninstall = documented("install/install.md", "xenoncli uninstall")?;
    for step in ["the primary in place of", "has left the cluster"] {
        let host = cluster.primary_host().await?;
        host.run(TUNE).await?;
        // A host that was uninstalled before has inherited its size from a file that is read later.
        let has_inherited = host.run("ls /etc/mysql").await?.contains("xenon-standalone.cnf");
        let pool_bytes = if has_inherited { SETUP_POOL_BYTES } else { TUNED_POOL_BYTES };
        host.interrupt(&uninstall, step).await?;
        host.expect(&uninstall, 0, "does not replicate, and is read-only").await?;
        cluster.hosts.retain(|other| *other != host);
        host.require_clean_shutdowns().await?;
        runs_without_xenon(cluster, host, 1, pool_bytes).await?;
    }
    let last = cluster.hosts[0];
    last.interrupt(&uninstall, "shutting mysqld down").await?;
    last.expect(&uninstall, 0, "is writable").await?;
    last.expect(&uninstall, 0, "is writable").await?;
    runs_without_xenon(cluster, last, 0, SETUP_POOL_BYTES).await
}

/// Purges the package, and reboots.
async fn runs_without_xenon(cluster: &Cluster, host: Host, read_only: u8, pool_bytes: u64) -> Result<()> {
    host.run("dpkg --purge xenon").await?;
    host.control("poweroff", &[]).await?;
    host.control("boot", &[]).await?;
    host.run(&format!("systemctl is-active {}", cluster.server.unit())).await?;
    let query = "SELECT @@read_only, @@log_bin, @@server_id > 1, @@innodb_buffer_pool_size, EXISTS (SELECT 1 FROM bank.ledger)";
    host.expect(&format!("{LOCAL_CLIENT} -Ne '{query}'"), 0, &format!("{read_only}\t1\t1\t{pool_bytes}\t1"))
        .await?;
    let source = host.run(&format!("{LOCAL_CLIENT} -e 'SHOW REPLICA STATUS'")).await?;
    ensure!(!source.contains("repl"), "the server still has a source: {source}");
    if cluster.server == Server::Mariadb {
        host.expect("mariadb -Ne 'SELECT CURRENT_USER()'", 0, "root@localhost").await?;
    }
    Ok(())
}
