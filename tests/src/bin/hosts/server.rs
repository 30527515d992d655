//! Installs the server: Debian's MariaDB packages, or the MySQL releases that the scripts fetch.

use crate::host::Host;
use anyhow::{Context, Result};
use clap::ValueEnum;

/// The variables with the MySQL installations, in the order of [`Release`].
const MYSQL_VARIABLES: [&str; 3] = ["MYSQL_8020_BASEDIR", "MYSQL_80_BASEDIR", "MYSQL_84_BASEDIR"];
/// MySQL as its archive's guide installs it. The options are those of a server that has never replicated.
const MYSQL_SERVICE: &str = r#"
    mkdir -p /etc/mysql
    printf '%s\n' '[mysqld]' basedir=/usr/local/mysql plugin_dir=/usr/local/mysql/lib/plugin \
        lc_messages_dir=/usr/local/mysql/share/mysql datadir=/var/lib/mysql socket=/run/mysqld/mysqld.sock \
        bind-address=127.0.0.1 server-id=1 skip-log-bin loose-mysqlx=OFF loose-replica_parallel_workers=6 \
        '[client]' socket=/run/mysqld/mysqld.sock >/etc/mysql/my.cnf
    printf '%s\n' '[Service]' User=mysql RuntimeDirectory=mysqld \
        'ExecStart=/usr/local/mysql/bin/mysqld --defaults-file=/etc/mysql/my.cnf' \
        'ExecStartPost=/bin/sh -c "until /usr/local/bin/mysqladmin ping; do sleep 0.2; done"' \
        '[Install]' WantedBy=multi-user.target >/lib/systemd/system/mysql.service
    ln -s /usr/local/mysql/bin/mysql{,admin,dump} /usr/local/bin
    install -d -o mysql -g mysql -m 700 /var/lib/mysql
    /usr/local/mysql/bin/mysqld --defaults-file=/etc/mysql/my.cnf --user=mysql --initialize-insecure
    systemctl enable --now mysql.service"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Server {
    Mariadb,
    Mysql,
}

/// The versions that the cluster runs one after the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    First,
    Minor,
    Major,
}

impl Server {
    pub(crate) fn unit(self) -> &'static str {
        match self {
            Server::Mariadb => "mariadb.service",
            Server::Mysql => "mysql.service",
        }
    }

    /// Boots a new host, and installs Xenon and a running server.
    pub(crate) async fn provision(self, host: Host, hostname: &str, release: Release) -> Result<()> {
        host.control("create", &[hostname]).await?;
        if self == Server::Mysql {
            for (index, variable) in MYSQL_VARIABLES.into_iter().enumerate() {
                let dir = std::env::var(variable).context(variable)?;
                host.control("share", &[&dir, &format!("/opt/mysql-{index}")]).await?;
            }
        }
        host.control("boot", &[]).await?;
        self.install(host, release).await?;
        host.run("dpkg -i xenon.deb").await?;
        if self == Server::Mysql {
            host.run(MYSQL_SERVICE).await?;
        }
        Ok(())
    }

    pub(crate) async fn install(self, host: Host, release: Release) -> Result<()> {
        let line = match self {
            Server::Mysql => format!("ln -sfn /opt/mysql-{} /usr/local/mysql", release as usize),
            Server::Mariadb => {
                let suite = ["bookworm", "bookworm-security", "trixie"][release as usize];
                // After a point release of Debian, the first two suites have the same version.
                format!(
                    "apt-get -qq install --no-download --reinstall -o Dpkg::Options::=--force-confold -t {suite} \
                     mariadb-server mariadb-server-core mariadb-backup"
                )
            }
        };
        host.run(&line).await.map(drop)
    }
}
