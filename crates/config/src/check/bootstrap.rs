//! Checks the settings of a cluster that forms itself: `raft.members` and the section `bootstrap`.

use super::Check;
use crate::Config;
use std::collections::BTreeSet;

impl Check<'_> {
    pub(super) fn members(&mut self, config: &Config) {
        const KEY: &str = "raft.members";
        let (members, own) = (&config.raft.members, &config.server.endpoint);
        let mut seen = BTreeSet::new();
        for member in members {
            if !seen.insert((member.host().trim_end_matches('.').to_ascii_lowercase(), member.port())) {
                self.error(KEY, format!("{member} is listed twice"), "list each node once");
            }
        }
        if let Some(loopback) = members.iter().find(|member| member.is_loopback())
            && let Some(remote) = members.iter().find(|member| member.is_remote_address())
        {
            let what = format!("{remote} cannot reach the loopback address {loopback}");
            self.error(KEY, what, "list each node by an address that all others can reach");
        }
        // This is no error, because a node that is being removed may restart with the shorter list.
        if !members.is_empty() && self.gives("server.endpoint") && !members.contains(own) {
            let what = format!("{own} is not in raft.members, so this node joins no cluster by itself");
            self.warn("server.endpoint", what, "list it with the same spelling, unless it is being removed");
        }
        if (config.raft.witness || config.raft.super_idle) && members == std::slice::from_ref(own) {
            self.error(KEY, "lists only this node, which can never be the primary", "list all nodes");
        }
    }

    pub(super) fn bootstrap(&mut self, config: &mut Config) {
        self.restore(config);
        self.application(config);
        let Config { bootstrap, mysql, replication, raft, .. } = config;
        let password_key = match (&bootstrap.admin_passwd, &bootstrap.admin_passwd_file) {
            (Some(_), _) => Some("bootstrap.admin-passwd"),
            (None, Some(_)) => Some("bootstrap.admin-passwd-file"),
            (None, None) => None,
        };
        if !bootstrap.initialize {
            if let Some(key) = password_key {
                self.warn(key, "has no effect", "set bootstrap.initialize");
            }
            return;
        }
        // A witness may share the file of the other nodes, but it has no data directory.
        if raft.witness {
            bootstrap.initialize = false;
            return;
        }
        const KEY: &str = "bootstrap.initialize";
        if mysql.monitor_disabled {
            self.error(KEY, "requires that the agent starts mysqld", "remove mysql.monitor-disabled");
        }
        if mysql.passwd.is_empty() && mysql.passwd_file.is_none() && self.is_valid("mysql.passwd") {
            let hint = "set mysql.passwd or mysql.passwd-file";
            self.error(KEY, "would create the agent's account without a password", hint);
        }
        if password_key.is_some() {
            self.account("bootstrap.admin-user", &bootstrap.admin_user);
            for (key, user) in [("mysql.admin", &mysql.admin), ("replication.user", &replication.user)] {
                if *user == bootstrap.admin_user {
                    self.error(
                        "bootstrap.admin-user",
                        format!("is the same as {key}"),
                        "choose another name",
                    );
                }
            }
        }
    }

    fn application(&mut self, config: &Config) {
        const USER: &str = "bootstrap.user";
        let bootstrap = &config.bootstrap;
        let given = [
            ("bootstrap.database", bootstrap.database.is_some()),
            ("bootstrap.init-sql", bootstrap.init_sql.is_some()),
        ];
        for (key, is_given) in given {
            if is_given && (!bootstrap.initialize || config.raft.members.is_empty()) {
                self.error(
                    key,
                    "applies only to a cluster that forms itself",
                    "set bootstrap.initialize and raft.members",
                );
            }
        }
        let Some(user) = &bootstrap.user else {
            if bootstrap.passwd_file.is_some() {
                self.error("bootstrap.passwd-file", "belongs to no account", format!("set {USER}"));
            }
            return;
        };
        self.account(USER, user);
        if bootstrap.database.is_none() || bootstrap.passwd_file.is_none() {
            self.error(
                USER,
                "needs a database and a password",
                "set bootstrap.database and bootstrap.passwd-file",
            );
        }
        if [&config.mysql.admin, &config.replication.user, &bootstrap.admin_user].contains(&user)
            || user == "root"
        {
            self.error(USER, "is one of the cluster's own accounts", "choose another name");
        }
    }

    fn restore(&mut self, config: &Config) {
        const KEY: &str = "bootstrap.restore-from";
        let bootstrap = &config.bootstrap;
        if bootstrap.import_from.is_some() {
            const IMPORT: &str = "bootstrap.import-from";
            if config.raft.members.is_empty() && self.is_valid("raft.members") {
                self.error(IMPORT, "applies only to a cluster that forms itself", "set raft.members");
            }
            if bootstrap.restore_from.is_some()
                || bootstrap.init_sql.is_some()
                || bootstrap.database.is_some()
            {
                self.error(
                    IMPORT,
                    "is not the only source of data",
                    "remove restore-from, init-sql and database",
                );
            }
        }
        let Some(store) = &bootstrap.restore_from else {
            // Ignoring the key would start an empty cluster where the operator expects data.
            if bootstrap.restore_until.is_some() {
                self.error("bootstrap.restore-until", "needs a store", format!("set {KEY}"));
            }
            if bootstrap.restore_history.is_some() {
                self.error("bootstrap.restore-history", "needs a store", format!("set {KEY}"));
            }
            return;
        };
        self.store_location(KEY, store);
        if config.raft.members.is_empty() && self.is_valid("raft.members") {
            self.error(KEY, "applies only to a cluster that forms itself", "set raft.members");
        }
        if !bootstrap.initialize && !config.raft.witness && self.is_valid("bootstrap.initialize") {
            self.error(KEY, "requires that the agent creates the data directory", "set bootstrap.initialize");
        }
    }
}
