//! `xenoncli setup` as docs/install/install.md has it, and the server that it leaves.

use crate::cluster::{Cluster, SETTLES, administrator, documented};
use crate::host::Host;
use crate::server::{Release, Server};
use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use xenon_tests::STATEMENT_TIMEOUT;
use xenon_tests::workload::Deployment;

const DB1: Host = Host(1);
const DB2: Host = Host(2);
const DB3: Host = Host(3);
/// The hosts have neither a firewall nor AppArmor, so scripts record the calls of their programs.
const STAND_INS: &str = r#"
    echo 5f0c9a1e7b3d48e2a6c4f8091d2b7e35 >cluster.secret
    for name in ufw firewall-cmd apparmor_parser; do
        printf '#!/bin/sh\necho "${0##*/} $*" >>/root/calls\n' | install /dev/stdin /usr/local/bin/$name
    done
    mkdir -p /etc/apparmor.d/local
    echo '#include <local/usr.sbin.mysqld>' >/etc/apparmor.d/usr.sbin.mysqld"#;

/// The agent of the first host gets an override, which mysqld must not inherit.
const OVERRIDE: &str = r"printf '[Service]\nEnvironment=XENON_BACKUP__S3_REGION=unused\n' |
    install -D -m 644 /dev/stdin /etc/systemd/system/xenon.service.d/override.conf; systemctl daemon-reload";

pub(crate) fn setup_command() -> Result<String> {
    documented("install/install.md", "xenoncli setup --members")
}

pub(crate) async fn form_cluster(server: Server) -> Result<Cluster> {
    // The third host can recognize only its address.
    let names = [(DB1, "db1"), (DB2, "db2"), (DB3, "other")];
    try_join_all(names.map(|(host, name)| server.provision(host, name, Release::First))).await?;
    try_join_all(names.map(|(host, _)| host.run(STAND_INS))).await?;
    DB1.run(OVERRIDE).await?;
    let setup = setup_command()?;
    refuses_without_changes(server, &setup).await?;

    // The former files then stay inside the data directory, as on a disk of its own.
    DB2.run("mkdir -p /var/lib/mysql.before-xenon/taken").await?;
    DB2.interrupt(&setup, "stopped and masked").await?;
    let with_umask = format!("umask 077; {setup}");
    let as_json = format!("{setup} --open-firewall --output json");
    tokio::try_join!(
        DB1.expect(&with_umask, 0, "waits for other members"),
        DB2.expect(&as_json, 0, r#""db3:8801"]"#)
    )?;
    DB3.run("ln -sf /bin/false /usr/local/bin/firewall-cmd").await?;
    DB3.expect(&format!("{setup} --open-firewall"), 0, "the cluster is ready").await?;

    let administrator = administrator(DB1).await?;
    let cluster =
        Cluster { server, release: Release::First, hosts: vec![DB1, DB2, DB3], administrator, last_host: 5 };
    cluster.wait_until_healthy().await?;
    DB1.expect("ls /var/lib/mysql.before-xenon", 0, "ibdata1").await?;
    DB1.expect(
        "stat -c %U:%a /etc/xenon/{admin.cnf,xenon.json} /etc/mysql/xenon-local.cnf | xargs",
        0,
        "root:600 mysql:600 root:600",
    )
    .await?;
    DB1.expect(&format!("echo $(systemctl is-enabled {} xenon)", server.unit()), 0, "masked enabled").await?;
    DB1.expect("grep -c XENON_BACKUP__ /proc/$(pgrep -ox xenon)/environ", 0, "1").await?;
    DB1.expect("grep -c XENON_BACKUP__ /proc/$(pgrep -ox 'mysqld|mariadbd')/environ", 1, "0").await?;
    DB1.expect("cat calls", 0, "apparmor_parser -r").await?;
    DB2.expect("grep permanent calls", 0, "source address=10.0.0.3 port port=3306").await?;
    DB3.expect("grep ufw calls", 0, "from 10.0.0.1 to any port 8801").await?;
    is_a_production_server(&cluster).await?;
    Ok(cluster)
}

async fn refuses_without_changes(server: Server, setup: &str) -> Result<()> {
    let from_stdin = setup.replace("cluster.secret", "/dev/stdin");
    DB1.run("mysql -e 'CREATE DATABASE shop'").await?;
    DB1.expect(setup, 1, "holds the database shop").await?;
    DB1.run("mysql -e 'DROP DATABASE shop'").await?;
    for (line, code, text) in [
        (
            format!("printf '[mysqld]\\ndatadir=/other\\n' >other.cnf; {setup} --defaults-file other.cnf"),
            1,
            "is running, but not on /other",
        ),
        (setup.replace("db1,", ""), 2, "no member has this host"),
        (setup.replace("db3", "db2"), 2, "listed twice"),
        (setup.replace("db3", "db9"), 1, "db9 does not resolve"),
        (format!("{setup} --replace db3"), 2, "both replaced and listed"),
        (format!("echo short | {from_stdin}"), 2, "fewer than 32 characters"),
        (
            format!(
                "{{ echo '# A comment that is longer than 32 characters'; cat cluster.secret; }} | {from_stdin}"
            ),
            1,
            "several lines",
        ),
        (format!("XENON_MYSQL__PORT=1 {setup}"), 2, "XENON_MYSQL__PORT is set"),
        ("xenoncli uninstall".to_owned(), 1, "not set up"),
    ] {
        DB1.expect(&line, code, text).await?;
    }
    let unit = server.unit();
    DB1.run(&format!(
        "systemctl is-active {unit}; [[ ! -e calls && -z $(ls /etc/xenon) ]]; systemctl stop {unit}"
    ))
    .await?;
    let in_home =
        format!("printf '[mysqld]\\ndatadir=/home/mysql\\n' >other.cnf; {setup} --defaults-file other.cnf");
    DB1.expect(&in_home, 1, "ProtectHome=no").await?;
    DB1.run(&format!("systemctl start {unit}")).await.map(drop)
}

async fn is_a_production_server(cluster: &Cluster) -> Result<()> {
    let query = "SELECT @@innodb_buffer_pool_size, @@innodb_log_file_size, \
         CAST(CONVERT_TZ('2030-07-01 12:00', 'UTC', 'Europe/Berlin') AS CHAR)";
    let redo = if cluster.server == Server::Mariadb { 256 << 20 } else { 128 << 20 };
    for node in 0..cluster.size() {
        let found: (u64, u64, String) = cluster.admin(node).await?.row(query, STATEMENT_TIMEOUT).await?;
        ensure!(found == (1 << 30, redo, "2030-07-01 14:00:00".to_owned()), "{found:?}");
    }
    let login = documented("install/install.md", "mysql --defaults-file=")?;
    DB1.run(&format!("{login} -e \"CREATE USER app@'10.0.0.%' IDENTIFIED BY 'secret' REQUIRE SSL\"")).await?;
    let tls = if cluster.server == Server::Mariadb { "--ssl" } else { "--ssl-mode=REQUIRED" };
    for (host, port) in [("db2", 3306), ("db2", 6446), ("db2", 6447), ("db3", 6446), ("db3", 6447)] {
        let line = format!("MYSQL_PWD=secret mysql -u app -h {host} -P {port} {tls} -e 'DO 1'");
        cluster
            .eventually(SETTLES, "an account that requires TLS logs in", async || DB1.run(&line).await)
            .await?;
    }
    DB2.expect("ls -A /var/lib/mysql", 0, ".xenon-before-setup-1").await?;
    DB2.run("mysqldump --defaults-file=/etc/mysql/xenon-local.cnf --all-databases --single-transaction >/dev/null").await?;
    let doctor = DB1.expect("xenoncli doctor", 0, "").await?;
    ensure!(
        !doctor.contains("mysqld_safe") && !doctor.contains("buffer pool"),
        "doctor warns of setup's own choices"
    );
    rotates_logs(cluster, DB2).await
}

pub(crate) const ENABLE_SLOW_LOG: &str = "xenoncli mysql sysvar \"SET GLOBAL slow_query_log_file = '/var/log/mysql/slow.log', GLOBAL slow_query_log = ON\"";

/// The server must reopen its log, with the login that the package's rotation uses.
pub(crate) async fn rotates_logs(cluster: &Cluster, host: Host) -> Result<()> {
    let rotate = match cluster.server {
        Server::Mariadb => "logrotate --force /etc/logrotate.d/mariadb",
        Server::Mysql => {
            "mv /var/log/mysql/slow.log{,.1}; mysqladmin --defaults-file=/etc/mysql/xenon-local.cnf flush-logs"
        }
    };
    host.run("rm -rf /var/log/mysql; install -d -o mysql -g mysql /var/log/mysql").await?;
    host.run(ENABLE_SLOW_LOG).await?;
    host.expect(&format!("{rotate}; ls /var/log/mysql | xargs"), 0, "slow.log slow.log.1").await?;
    host.run("xenoncli mysql sysvar 'SET GLOBAL slow_query_log = OFF'").await.map(drop)
}

pub(crate) async fn repeat() -> Result<()> {
    let setup = setup_command()?;
    let other_secret = format!("tr 0 1 <cluster.secret | {}", setup.replace("cluster.secret", "/dev/stdin"));
    DB1.expect(&setup, 0, "exists and is not changed").await?;
    DB1.expect(&setup.replace(",db3", ""), 1, "another value of raft.members").await?;
    DB1.expect(&other_secret, 1, "another value of server.secret").await?;
    runs_with_a_shared_file().await
}

async fn runs_with_a_shared_file() -> Result<()> {
    let others = "XENON_RAFT__MEMBERS=db1:8801,db2:8801";
    DB3.run(r#"grep -v '"endpoint":' /etc/xenon/xenon.json >shared.json"#).await?;
    DB3.expect("xenoncli -c shared.json -o json xenon ping", 0, "db3:8801").await?;
    DB3.expect(&format!("{others} xenon --check shared.json"), 1, "set server.endpoint").await?;
    DB3.expect(&format!("{others} xenoncli -c shared.json primary"), 0, ":6446").await?;
    DB3.expect(&format!("{others} xenoncli -c shared.json mysql start"), 2, "--on NODE").await.map(drop)
}
