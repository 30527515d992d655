//! The real server packages: their upgrades, their units and their log rotation, on hosts from `setup` and from `adopt`.

use crate::cluster::{Cluster, SETTLES, administrator, documented};
use crate::host::Host;
use crate::server::{Release, Server};
use crate::{adoption, operations};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use futures_util::future::try_join_all;
use std::time::{Duration, SystemTime};
use xenon_tests::workload::{Deployment, Workload};

pub(crate) const HOSTS: [Host; 3] = [Host(1), Host(2), Host(3)];
const PAUSE_MAX: Duration = Duration::from_secs(2);
const SERVER_PID: &str = "pgrep -ox 'mysqld|mariadbd'";
/// The hosts have no route out, and nobody answers questions.
const APT_DEFAULTS: &str = r#"echo 'APT::Get::Assume-Yes "true"; APT::Get::Download "false"; quiet "2";' >/etc/apt/apt.conf.d/offline"#;

/// How the hosts come under Xenon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Origin {
    Setup,
    Adoption,
}

pub(crate) async fn run(server: Server, origin: Origin, seed: u64) -> Result<()> {
    try_join_all(HOSTS.map(|host| provision(server, host))).await?;
    let administrator = match origin {
        Origin::Setup => set_up(server).await?,
        Origin::Adoption => adoption::adopt(server).await?,
    };
    let cluster =
        Cluster { server, release: Release::First, hosts: HOSTS.to_vec(), administrator, last_host: 3 };
    match Box::pin(operate(&cluster, origin, seed)).await {
        Ok(()) => Ok(()),
        Err(error) => Err(error.context(cluster.describe().await)),
    }
}

async fn operate(cluster: &Cluster, origin: Origin, seed: u64) -> Result<()> {
    cluster.wait_until_healthy().await?;
    let mut workload = Workload::start(cluster, seed).await?;
    workload.wait_for_progress(cluster, SETTLES).await?;
    if origin == Origin::Adoption {
        adoption::restart_a_replica(cluster).await?;
    }
    upgrade_all_at_once(cluster, &workload).await?;
    refuse_while_a_replica_is_down(cluster).await?;
    if origin == Origin::Setup {
        kill_a_waiting_upgrade(cluster).await?;
        reboot_during_an_upgrade(cluster).await?;
    }
    if cluster.server == Server::Mysql {
        check_a_new_series_first(cluster).await?;
    }
    rotate_logs(cluster).await?;
    operations::reboot(cluster).await?;
    for host in HOSTS {
        host.expect(&format!("cat /proc/$({SERVER_PID})/cgroup"), 0, "xenon.service").await?;
    }
    workload.wait_for_progress(cluster, SETTLES).await?;
    println!("{origin:?}: {}", workload.check(cluster, SETTLES).await?);
    if origin == Origin::Setup {
        upgrade_after_uninstall(cluster).await?;
    }
    Ok(())
}

/// Boots a host, and installs both packages with the install guide's command.
async fn provision(server: Server, host: Host) -> Result<()> {
    let variable = if server == Server::Mysql { "XENON_UNSTABLE_ROOT" } else { "XENON_DEBIAN_ROOT" };
    host.control("create", &[&host.name(), &std::env::var(variable).context(variable)?]).await?;
    host.control("boot", &[]).await?;
    let mut install = documented("install/install.md", "apt install mysql-server")?;
    let file = install.rsplit(' ').next().context("the package's file")?.to_owned();
    if server == Server::Mariadb {
        install = install.replace("mysql-server", "mariadb-server mariadb-backup");
    }
    host.run(&format!("{APT_DEFAULTS}; cp xenon.deb {file}; cp xenon.deb /var/cache/apt/archives/xenon_0_$(dpkg --print-architecture).deb; {install}")).await.map(drop)
}

/// Runs the other commands of the install guide's main path.
async fn set_up(server: Server) -> Result<xenon_testkit::Account> {
    let page = "install/install.md";
    let [first, ..] = HOSTS;
    let secret = first.run(&format!("{}; cat cluster.secret", documented(page, "openssl rand")?)).await?;
    let setup =
        format!("echo {} >cluster.secret; {}", secret.trim(), documented(page, "xenoncli setup --members")?);
    first.run(&unpack_command(server)).await?;
    first.expect(&setup, 1, "is not completely installed").await?;
    first.run("dpkg --configure -a").await?;
    for host in HOSTS {
        host.expect(&setup, 0, "xenon.service is enabled and running").await?;
    }
    let login = documented(page, "mysql --defaults-file=")?;
    let statements = "CREATE DATABASE shop; SHOW CREATE DATABASE shop";
    first.expect(&format!("{login} -e '{statements}'"), 0, "utf8mb4").await?;
    administrator(first).await
}

/// Returns the command that upgrades the server. Debian has only one version of MySQL, whose scripts treat a reinstallation
/// as an upgrade.
fn upgrade_command(server: Server) -> &'static str {
    match server {
        Server::Mysql => "apt-get install --reinstall mysql-server mysql-server-core",
        Server::Mariadb => {
            "apt-get install --reinstall -t bookworm-security mariadb-server mariadb-server-core mariadb-backup"
        }
    }
}

/// Returns the command that unpacks the installed version of the server again, and leaves it unconfigured.
fn unpack_command(server: Server) -> String {
    let version = "$(dpkg-query -Wf '${Version}' $name | sed 's/:/%3a/')";
    let name = if server == Server::Mysql { "mysql-server" } else { "mariadb-server" };
    format!("name={name}; dpkg --unpack /var/cache/apt/archives/{name}_{version}_*.deb")
}

async fn term(host: Host) -> Result<u64> {
    let term = host.run("journalctl -u xenon | grep -oP ' term \\K[0-9]+' | sort -n | tail -n 1").await?;
    Ok(term.trim().parse()?)
}

async fn upgrade_all_at_once(cluster: &Cluster, workload: &Workload) -> Result<()> {
    let pids = try_join_all(HOSTS.map(|host| host.run(SERVER_PID))).await?;
    let term_before = term(HOSTS[0]).await?;
    let began = SystemTime::now();
    // The same run replaces the agent, which must not start the server in the meantime.
    let upgrade = format!("{} ./xenon.deb", upgrade_command(cluster.server));
    try_join_all(HOSTS.map(|host| host.expect(&upgrade, 0, "has caught up"))).await?;
    workload.wait_for_progress(cluster, SETTLES).await?;
    let pause = workload.longest_pause_since(began);
    println!(
        "All hosts upgraded in {} s. The longest pause of writes: {pause:?}",
        began.elapsed()?.as_secs()
    );
    ensure!(pause < PAUSE_MAX, "{}", workload.disruption());
    ensure!(term(HOSTS[0]).await? == term_before + 1, "there was not exactly one switchover");
    for (host, pid) in HOSTS.into_iter().zip(pids) {
        ensure!(host.run(SERVER_PID).await? != pid, "{} runs the old server", host.name());
        ensure!(host.run("dpkg --audit").await?.is_empty(), "dpkg has not ended cleanly");
        host.expect("stat -c %a /run/mysqld", 0, "755").await?;
        host.run(
            "[[ ! -e /etc/mysql/conf.d/xenon-package-upgrade.cnf && ! -e /var/lib/xenon/package-upgrade ]]",
        )
        .await?;
        let local_login =
            "[[ ! -e /etc/mysql/xenon-local.cnf ]] || mysql --defaults-file=/etc/mysql/debian.cnf -e 'DO 1'";
        host.run(local_login).await?;
    }
    cluster.wait_until_healthy().await
}

async fn replicas(cluster: &Cluster) -> Result<Vec<Host>> {
    let primary = cluster.primary_host().await?;
    Ok(HOSTS.into_iter().filter(|host| *host != primary).collect())
}

async fn refuse_while_a_replica_is_down(cluster: &Cluster) -> Result<()> {
    let [stopped, needed] = replicas(cluster).await?[..].try_into()?;
    let upgrade = upgrade_command(cluster.server);
    stopped.run(&format!("xenoncli mysql shutdown; while {SERVER_PID}; do sleep 0.2; done")).await?;
    let state = format!("{SERVER_PID}; cksum /var/log/dpkg.log");
    let before = needed.run(&state).await?;
    needed.expect(upgrade, 100, "the cluster cannot spare this server").await?;
    ensure!(needed.run(&state).await? == before, "the refused upgrade has changed something");
    // Other packages are not affected.
    needed.expect("dpkg -i xenon.deb", 0, "restarting the agent").await?;
    stopped.expect(&format!("{upgrade} ./xenon.deb; ! {SERVER_PID}"), 0, "stays stopped").await?;
    stopped.run("xenoncli mysql start").await?;
    cluster.wait_until_healthy().await
}

async fn kill_a_waiting_upgrade(cluster: &Cluster) -> Result<()> {
    let [busy, waiting] = replicas(cluster).await?[..].try_into()?;
    busy.run("xenoncli maintenance --for 1h").await?;
    let pid = waiting.run(SERVER_PID).await?;
    let upgrade = upgrade_command(cluster.server);
    let until_logged = |text: &str| format!("until grep '{text}' apt.log; do sleep 0.2; done");
    let (waits, gives_up) = (until_logged("waiting:"), until_logged("the package manager has ended"));
    waiting.run(&format!("{upgrade} >apt.log 2>&1 & {waits}; kill -KILL $!; {gives_up}")).await?;
    busy.run("xenoncli maintenance --end").await?;
    cluster.wait_until_healthy().await?;
    ensure!(waiting.run(SERVER_PID).await? == pid, "mysqld was stopped for no upgrade");
    Ok(())
}

/// The host goes down between the unpacking and the configuration of the package.
async fn reboot_during_an_upgrade(cluster: &Cluster) -> Result<()> {
    let host = replicas(cluster).await?[0];
    host.expect(&unpack_command(cluster.server), 0, "is not completely installed").await?;
    host.control("poweroff", &[]).await?;
    host.control("boot", &[]).await?;
    let end_maintenance = async || host.run("xenoncli maintenance --end").await;
    cluster.eventually(SETTLES, "the agent answers", end_maintenance).await?;
    let is_explained = async || host.run("journalctl -b -u xenon | grep 'dpkg --configure -a'").await;
    cluster.eventually(SETTLES, "the agent refuses to start mysqld", is_explained).await?;
    host.run(&format!("! {SERVER_PID}")).await?;
    host.expect("dpkg --configure -a", 0, "has caught up").await?;
    cluster.wait_until_healthy().await
}

async fn upgrade_after_uninstall(cluster: &Cluster) -> Result<()> {
    let host = replicas(cluster).await?[0];
    host.expect("xenoncli uninstall", 0, "is read-only").await?;
    host.run(&format!("apt-get remove xenon; {}", upgrade_command(cluster.server))).await?;
    let query = "mysql --defaults-file=/etc/mysql/xenon-local.cnf -Ne 'SELECT @@read_only'";
    host.expect(query, 0, "1").await.map(drop)
}

/// Uses dpkg without apt. The package of the new series is the installed one under another version.
async fn check_a_new_series_first(cluster: &Cluster) -> Result<()> {
    let host = replicas(cluster).await?[0];
    let repack = "dpkg-deb -R /var/cache/apt/archives/mysql-server-core_*.deb next; \
                  sed -i 's/^Version: .*/Version: 9.9.0-1/' next/DEBIAN/control; dpkg-deb -Znone -b next next.deb; rm -r next";
    host.run(repack).await?;
    let file = "/etc/mysql/conf.d/old.cnf";
    host.run(&format!("printf '[mysqld]\\noption_of_an_old_version = 1\\n' >{file}")).await?;
    host.expect("dpkg -i next.deb", 2, "option_of_an_old_version").await?;
    host.run(&format!("rm {file} next.deb")).await?;
    host.expect("dpkg -i /var/cache/apt/archives/mysql-server_*.deb", 0, "has caught up").await?;
    cluster.wait_until_healthy().await
}

/// Runs the package's own rotation, and expects the server to write to the new files.
async fn rotate_logs(cluster: &Cluster) -> Result<()> {
    let host = HOSTS[0];
    host.run("[[ -d /var/log/mysql ]] || install -d -o mysql -g adm /var/log/mysql").await?;
    host.run(crate::setup::ENABLE_SLOW_LOG).await?;
    let (rules, log) = match cluster.server {
        Server::Mysql => ("mysql-server", "/var/log/mysql/error.log"),
        Server::Mariadb => ("mariadb", "/var/log/mysql/slow.log"),
    };
    host.expect(&format!("logrotate --force /etc/logrotate.d/{rules}; ls /var/log/mysql"), 0, ".log.1")
        .await?;
    let is_reopened = async || {
        host.run(&format!("readlink /proc/$({SERVER_PID})/fd/* >open || true; grep -Fx {log} open")).await
    };
    cluster.eventually(SETTLES, "the server has reopened its log", is_reopened).await.map(drop)
}
