//! Chooses the accounts of new or restored data. The running agent maintains the replication account.

use std::net::IpAddr;
use xenon_config::Config;
use xenon_mysql::Administrator;

const ROOT: &str = "root";

/// Returns the agent's account, and the administrator if one is configured.
pub(super) fn configured(config: &Config) -> Vec<Administrator> {
    let (mysql, bootstrap) = (&config.mysql, &config.bootstrap);
    let is_loopback =
        mysql.host == "localhost" || mysql.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let hosts: &[&str] = match mysql.socket {
        Some(_) => &["localhost"],
        None if is_loopback => &["localhost", "127.0.0.1", "::1"],
        // A rebuild copies the account to a node with another address.
        None => &["%"],
    };
    let account = |user: &str, password: &str, hosts| Administrator {
        user: user.to_owned(),
        password: password.into(),
        hosts,
        locked: false,
    };
    let mut accounts = vec![account(&mysql.admin, mysql.passwd.expose(), hosts)];
    accounts.extend(
        bootstrap
            .admin_passwd
            .iter()
            .map(|password| account(&bootstrap.admin_user, password.expose(), &["%"])),
    );
    accounts
}

/// Also locks root, unless it is a configured user. Root is not dropped, because dumps name it as a definer.
pub(super) fn for_new_data(config: &Config) -> Vec<Administrator> {
    let mut accounts = configured(config);
    if accounts.iter().all(|account| account.user != ROOT) {
        let password = format!("{:032x}", rand::random::<u128>()).into();
        accounts.push(Administrator { user: ROOT.to_owned(), password, hosts: &["localhost"], locked: true });
    }
    accounts
}
