//! `xenoncli adopt` as docs/migrate/move-in.md has it, on servers that their packages' units run.

use crate::cluster::{Cluster, SETTLES, documented};
use crate::host::Host;
use crate::packages::HOSTS;
use crate::server::Server;
use anyhow::Result;
use futures_util::future::try_join_all;
use xenon_testkit::Account;
use xenon_tests::workload::Deployment;

const PASSWORD: &str = "a-password-of-our-own";
const SECRET: &str = "5f0c9a1e7b3d48e2a6c4f8091d2b7e35";
/// Above the limit of xenon.service.
const LOCKED_MEMORY: &str = "123456789";

/// Builds a primary with two replicas, and adopts them. Returns the administrator's login.
pub(crate) async fn adopt(server: Server) -> Result<Account> {
    let [primary, second, third] = HOSTS;
    try_join_all(HOSTS.map(|host| configure_server(server, host))).await?;
    let grant = |user: &str, privileges: &str| {
        format!(
            "CREATE USER {user} IDENTIFIED BY '{PASSWORD}'; GRANT {privileges} ON *.* TO {user} WITH GRANT OPTION;"
        )
    };
    let accounts =
        [grant("admin", "ALL"), grant("xenon@localhost", "ALL"), grant("repl", "REPLICATION SLAVE")];
    primary.run(&format!("mysql -e \"{}\"", accounts.concat())).await?;
    let follow = match server {
        Server::Mariadb => format!(
            "CHANGE MASTER TO MASTER_HOST='10.0.0.1', MASTER_USER='repl', MASTER_PASSWORD='{PASSWORD}', MASTER_USE_GTID=slave_pos"
        ),
        Server::Mysql => format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST='10.0.0.1', SOURCE_USER='repl', SOURCE_PASSWORD='{PASSWORD}', \
             SOURCE_AUTO_POSITION=1, SOURCE_SSL=1"
        ),
    };
    for host in [second, third] {
        let has_accounts = "until mysql -Ne \"SHOW GRANTS FOR repl\" | grep REPLICATION; do sleep 0.2; done";
        host.run(&format!("mysql -e \"{follow}; START REPLICA; SET GLOBAL read_only = 1\"; {has_accounts}"))
            .await?;
    }
    // The third host's administrator forgets this step.
    for host in [primary, second] {
        host.run(&format!("systemctl disable {}", server.unit())).await?;
    }
    try_join_all(HOSTS.map(start_agent)).await?;

    let adopt = documented("migrate/move-in.md", "xenoncli adopt")?;
    let unit = server.unit();
    third.run(&format!("systemctl start xenon-host; rm /run/systemd/system/{unit}.d/xenon-*")).await?;
    primary.expect(&format!("{adopt} || true"), 0, &format!("mysqld belongs to {unit}")).await?;
    third.run("systemctl start xenon-host").await?;
    primary.expect(adopt.trim_end_matches(" --dry-run"), 0, "").await?;
    primary.expect("systemctl show -p LimitMEMLOCK xenon", 0, LOCKED_MEMORY).await?;
    Ok(Account { user: "admin".to_owned(), password: PASSWORD.to_owned() })
}

/// Gives the server the manual's option file, and a limit of its administrator's.
async fn configure_server(server: Server, host: Host) -> Result<()> {
    let (sample, dir, more, reset) = match server {
        Server::Mariadb => ("mariadb.cnf", "mariadb.conf.d", "", "RESET MASTER"),
        Server::Mysql => {
            ("mysql.cnf", "mysql.conf.d", "replica_parallel_workers = 6", "RESET BINARY LOGS AND GTIDS")
        }
    };
    let options = std::fs::read_to_string(format!("docs/samples/{sample}"))?;
    let number = host.0;
    let unit = server.unit();
    host.run(&format!(
        "cat >/etc/mysql/{dir}/zz-replication.cnf <<'END'\n{options}\nserver_id = {number}\nreport_host = 10.0.0.{number}\n{more}\nEND\n\
         printf '[Service]\\nLimitMEMLOCK={LOCKED_MEMORY}\\n' | install -D -m 644 /dev/stdin /etc/systemd/system/{unit}.d/limits.conf\n\
         systemctl daemon-reload; systemctl restart {unit}; mysql -e '{reset}'"
    ))
    .await
    .map(drop)
}

async fn start_agent(host: Host) -> Result<()> {
    let number = host.0;
    host.run(&format!(
        "echo {SECRET} >cluster.secret; echo {PASSWORD} >password; \
         xenoncli init --address 10.0.0.{number} --mysqluser xenon --socket /run/mysqld/mysqld.sock \
             --defaults-file /etc/mysql/my.cnf --secret-file cluster.secret --mysqlpwd-file password --replpwd-file password; \
         chown mysql:mysql /etc/xenon/xenon.json; chmod 600 /etc/xenon/xenon.json; systemctl enable --now xenon"
    ))
    .await
    .map(drop)
}

/// The first restart ends the server's former unit, which would delete /run/mysqld.
pub(crate) async fn restart_a_replica(cluster: &Cluster) -> Result<()> {
    let host = HOSTS[1];
    let is_active = format!("systemctl is-active {}", cluster.server.unit());
    host.run(&format!("{is_active}; xenoncli mysql restart")).await?;
    let has_moved = async || host.run("grep xenon.service /proc/$(pgrep -ox 'mysqld|mariadbd')/cgroup").await;
    cluster.eventually(SETTLES, "the agent has started mysqld", has_moved).await?;
    cluster.wait_until_healthy().await
}
