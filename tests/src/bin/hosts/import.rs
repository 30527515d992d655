//! `xenoncli setup --import-from`: three new hosts import the server of a fourth, as docs/migrate/move-in.md has it.

use crate::cluster::{Cluster, SETTLES, administrator, documented};
use crate::host::Host;
use crate::server::{Release, Server};
use crate::setup::setup_command;
use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use xenon_tests::workload::Deployment;

const NODES: [Host; 3] = [Host(1), Host(2), Host(3)];
const SOURCE: Host = Host(4);
/// This host joins after the cutover, in another site.
const STANDBY: Host = Host(5);
const FILES: &str = r"
    echo 5f0c9a1e7b3d48e2a6c4f8091d2b7e35 >cluster.secret
    printf '%s\n' '[client]' host=db4 user=mover password=a-password-of-our-own >old.cnf";
const DATA: &str = r#"mysql -e "
    CREATE USER mover IDENTIFIED BY 'a-password-of-our-own'; GRANT ALL ON *.* TO mover WITH GRANT OPTION;
    CREATE USER web@localhost IDENTIFIED BY 'web';
    CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY); INSERT INTO shop.orders VALUES (1)""#;
const ROWS: &str = "-Ne 'SELECT GROUP_CONCAT(id ORDER BY id) FROM shop.orders'";
const DOCTOR: &str = "xenoncli doctor -o json || true";
const LOGIN: &str = "mysql --defaults-file=/etc/xenon/admin.cnf";

pub(crate) async fn move_in_and_back(server: Server) -> Result<()> {
    let hosts = NODES.into_iter().chain([SOURCE]);
    try_join_all(hosts.map(async |host| server.provision(host, &host.name(), Release::First).await)).await?;
    prepare_source(server).await?;
    try_join_all(NODES.map(|host| host.run(FILES))).await?;

    let setup = format!("{} --import-from old.cnf", setup_command()?);
    tokio::try_join!(NODES[0].expect(&setup, 0, ""), NODES[1].expect(&setup, 0, ""))?;
    NODES[2].expect(&setup, 0, "all members import the source").await?;
    let administrator = administrator(NODES[0]).await?;
    let cluster =
        Cluster { server, release: Release::First, hosts: NODES.to_vec(), administrator, last_host: 3 };
    // The repeated command waits for the copies.
    NODES[0].expect("xenoncli import start --from old.cnf", 0, "").await?;
    let verify = async || NODES[1].expect("xenoncli import verify", 0, "").await;
    cluster.eventually(SETTLES, "the copies are equal", verify).await?;

    SOURCE.run("mysql -e 'INSERT INTO shop.orders VALUES (2)'").await?;
    NODES[1].expect(&documented("migrate/move-in.md", "xenoncli import cutover --dry-run")?, 0, "").await?;
    NODES[1].expect("xenoncli import cutover", 0, "").await?;
    NODES[2].run(&format!("{LOGIN} -e 'INSERT INTO shop.orders VALUES (3)'")).await?;
    NODES[0].expect(&format!("{LOGIN} {ROWS}"), 0, "1,2,3").await?;
    has_the_settings_of_the_source(server, NODES[0]).await?;
    add_standby_site(&cluster).await?;

    let revert = async || NODES[2].expect("xenoncli import revert", 0, "accepts writes").await;
    cluster.eventually(SETTLES, "the import is reverted", revert).await?;
    SOURCE.run("mysql -e 'INSERT INTO shop.orders VALUES (4)'").await?;
    SOURCE.expect(&format!("mysql {ROWS}"), 0, "1,2,3,4").await.map(drop)
}

async fn has_the_settings_of_the_source(server: Server, host: Host) -> Result<()> {
    host.expect(&format!("{} -Ne 'SELECT CURRENT_USER()'", plugin_account(server).1), 0, "daemon@").await?;
    let settings =
        "-Ne 'SELECT CONCAT(@@time_zone, @@sql_mode, @@innodb_ft_min_token_size, @@global.wait_timeout)'";
    let line = format!("mysql --no-defaults -h127.0.0.1 -uweb -pweb {settings}");
    host.expect(&line, 0, "+08:002999").await.map(drop)
}

/// Returns the statements that create an account whose plugin a new server does not load, and a client that uses it.
fn plugin_account(server: Server) -> (&'static str, &'static str) {
    match server {
        Server::Mariadb => (
            "INSTALL SONAME 'auth_ed25519'; CREATE USER daemon IDENTIFIED VIA ed25519 USING PASSWORD('secret')",
            "mysql --no-defaults -h127.0.0.1 -udaemon -psecret",
        ),
        Server::Mysql => (
            "INSTALL PLUGIN auth_socket SONAME 'auth_socket.so'; CREATE USER daemon@localhost IDENTIFIED WITH auth_socket",
            "runuser -u daemon -- mysql --no-defaults --socket=/run/mysqld/mysqld.sock -udaemon",
        ),
    }
}

/// Follows docs/operate/sites.md. The new host must get the imported settings, although its command does not name the source.
async fn add_standby_site(cluster: &Cluster) -> Result<()> {
    cluster.server.provision(STANDBY, &STANDBY.name(), Release::First).await?;
    STANDBY.run(FILES).await?;
    let setup = documented("operate/sites.md", "xenoncli setup --members")?.replace("db4,db5,db6", "db5");
    STANDBY.expect(&setup, 1, "has no site; nothing was changed").await?;
    for host in NODES {
        host.run(
            r#"sed -i 's/^  "server": {/& "site": "east",/' /etc/xenon/xenon.json; systemctl restart xenon"#,
        )
        .await?;
        let has_failover =
            async || host.run(r#"xenoncli status -o json | grep '"failover": *"ready"'"#).await;
        cluster.eventually(SETTLES, "the cluster can fail over", has_failover).await?;
    }
    STANDBY.expect(&setup, 0, "the cluster is ready").await?;
    STANDBY.expect("xenoncli status", 0, "standby").await?;
    STANDBY.expect(&setup.replace("west", "north"), 1, "another value of server.site").await?;
    let has_the_settings = async || has_the_settings_of_the_source(cluster.server, STANDBY).await;
    cluster.eventually(SETTLES, "the new host has the settings", has_the_settings).await?;

    // The package's hook must not wait until a standby member may lead.
    cluster.server.install(STANDBY, Release::First).await?;
    cluster.eventually(SETTLES, "the server is back", has_the_settings).await?;

    let report = STANDBY.run(DOCTOR).await?;
    ensure!(report.contains("server-ids") && !report.contains("server-variables"), "{report}");
    STANDBY.run("xenoncli mysql sysvar 'SET GLOBAL group_concat_max_len = 77'").await?;
    let report = STANDBY.run(DOCTOR).await?;
    ensure!(report.contains("'77' on db5"), "{report}");
    Ok(())
}

/// Gives the source the options of a server that has replicas, and some data.
async fn prepare_source(server: Server) -> Result<()> {
    let (file, own_options) = match server {
        Server::Mariadb => ("/etc/mysql/mariadb.conf.d/99-source.cnf", ""),
        Server::Mysql => ("/etc/mysql/my.cnf", "gtid-mode=ON enforce-gtid-consistency=ON"),
    };
    let options = "bind-address=0.0.0.0 server-id=99 log-bin=binlog binlog-format=ROW log-slave-updates \
                   default-time-zone=+08:00 sql-mode= innodb-ft-min-token-size=2 wait-timeout=999";
    let unit = server.unit();
    SOURCE
        .run(&format!(
            "printf '%s\\n' '[mysqld]' {options} {own_options} >>{file}; sed -i /skip-log-bin/d {file}; systemctl restart {unit}"
        ))
        .await?;
    SOURCE.run(&format!(r#"mysql -e "{}""#, plugin_account(server).0)).await?;
    SOURCE.run(DATA).await.map(drop)
}
