//! Chooses the accounts of new or restored data. The running agent maintains the replication account.

use std::net::IpAddr;
use xenon_config::Config;
use xenon_mysql::Administrator;
use xenon_mysql::AdministratorRole::{Agent, Locked, Operator};

const ROOT: &str = "root";

/// Returns the agent's account, and the administrator if one is configured.
pub(super) fn configured(config: &Config) -> Vec<Administrator> {
    let (mysql, bootstrap) = (&config.mysql, &config.bootstrap);
    let is_loopback =
        mysql.host == "localhost" || mysql.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    // The agent falls back to TCP while the socket is missing. Its own address would not suit a rebuilt node.
    let hosts: &[&str] = if is_loopback { &["localhost", "127.0.0.1", "::1"] } else { &["%"] };
    let account = |user: &str, password: &str, hosts, role| Administrator {
        user: user.to_owned(),
        password: password.into(),
        hosts,
        role,
    };
    let mut accounts = vec![account(&mysql.admin, mysql.passwd.expose(), hosts, Agent)];
    if let Some(password) = &bootstrap.admin_passwd {
        accounts.push(account(&bootstrap.admin_user, password.expose(), &["%"], Operator));
    }
    accounts
}

/// Also locks root, unless it is a configured user. Root is not dropped, because dumps name it as a definer.
pub(super) fn for_new_data(config: &Config) -> Vec<Administrator> {
    let mut accounts = configured(config);
    if accounts.iter().all(|account| account.user != ROOT) {
        let password = format!("{:032x}", rand::random::<u128>()).into();
        accounts.push(Administrator { user: ROOT.to_owned(), password, hosts: &["localhost"], role: Locked });
    }
    accounts
}
