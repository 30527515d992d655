//! Chooses the accounts of new or restored data. The running agent maintains the replication account.

use xenon_config::Config;
use xenon_mysql::Administrator;
use xenon_mysql::AdministratorRole::{Locked, Operator};

const ROOT: &str = "root";

/// Returns the agent's account, and the administrator if one is configured.
pub(super) fn configured(config: &Config) -> Vec<Administrator> {
    let mut accounts = vec![xenon_restore::agent_account(config)];
    if let Some(password) = &config.bootstrap.admin_passwd {
        let user = config.bootstrap.admin_user.clone();
        accounts.push(Administrator {
            user,
            password: password.expose().into(),
            hosts: &["%"],
            role: Operator,
        });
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
