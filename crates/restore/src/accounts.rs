//! The agent's account in new or restored data.

use std::net::IpAddr;
use xenon_config::Config;
use xenon_mysql::{Administrator, AdministratorRole};

/// Returns the agent's account.
pub fn agent_account(config: &Config) -> Administrator {
    let mysql = &config.mysql;
    let is_loopback =
        mysql.host == "localhost" || mysql.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    Administrator {
        user: mysql.admin.clone(),
        password: mysql.passwd.expose().into(),
        // The agent falls back to TCP while the socket is missing. Its own address would not suit a rebuilt node.
        hosts: if is_loopback { &["localhost", "127.0.0.1", "::1"] } else { &["%"] },
        role: AdministratorRole::Agent,
    }
}
