//! Doctor checks of the host: files, disks, resource limits and network security.

use super::{APPARMOR_LOCAL, APPARMOR_PROFILE, CheckContext, Content, DiskUsage, Findings, Host};
use xenon_api::Level;
use xenon_config::{ClusterSecretSource, Config, Exposure};
use xenon_plan::HostError;

/// A disk with less free space counts as nearly full.
const FREE_PERCENT_WARN: u64 = 15;
const FREE_PERCENT_ERROR: u64 = 5;
/// Open files that the agent may need: connections to every node, and a copy that it serves.
const OPEN_FILES_MIN: u64 = 4096;
/// Doctor warns this many days before a certificate expires.
const CERTIFICATE_WARNING_DAYS: i64 = 30;

/// Checks the host's files, disks, limits and names.
pub fn host(host: &Host, check_context: &CheckContext, found: &mut Findings) {
    let level = |mode| if mode & 0o007 == 0 { Level::Warn } else { Level::Error };
    match host.config_exposure {
        Some(Exposure::OwnerOnly) => found.ok("config-file", "only its owner can read xenon.json"),
        Some(Exposure::Harmless) => found.ok("config-file", "xenon.json exposes no secret"),
        Some(Exposure::Readable(mode)) => found.add(
            "config-file",
            level(mode),
            format!("xenon.json holds passwords, and others can read it (mode {mode:03o})"),
            "chmod 600 it",
        ),
        Some(Exposure::Writable(mode)) => found.add(
            "config-file",
            level(mode),
            format!("others can change xenon.json (mode {mode:03o})"),
            "chmod go-w it",
        ),
        None => found.add(
            "config-file",
            Level::Unknown,
            "xenon.json is not accessible any more",
            "check the path that the agent was started with",
        ),
    }
    for place in &host.places {
        free_space(place, found);
    }
    match host.open_files {
        Some(limit) if limit < OPEN_FILES_MIN => found.add(
            "open-files",
            Level::Warn,
            format!("the agent may open only {limit} files"),
            format!(
                "set LimitNOFILE={OPEN_FILES_MIN} or more in the agent's systemd unit, or raise ulimit -n"
            ),
        ),
        _ => found.ok("open-files", "the agent may open enough files"),
    }
    if let Some(socket) = &host.lost_socket {
        found.add(
            "socket",
            Level::Warn,
            format!(
                "mysqld's socket file, {}, is gone: the agent connects to mysql.host and mysql.port instead, and \
                 local clients may find no server",
                socket.display()
            ),
            "restart mysqld, and exclude the file from whatever cleans that directory, or put the socket elsewhere",
        );
    }
    if !host.ignored_wrapper_options.is_empty() {
        found.add(
            "mysqld-safe",
            Level::Warn,
            format!(
                "the option file has {} in [mysqld_safe], without effect: the agent starts mysqld without that script",
                host.ignored_wrapper_options.join(", ")
            ),
            "move server options such as log-error and pid-file to [mysqld], and give malloc-lib an absolute path",
        );
    }
    if !host.denied.is_empty() {
        let list = |after: &str| {
            host.denied.iter().map(|dir| format!("{}{after}", dir.display())).collect::<Vec<_>>()
        };
        let (text, rules) = (list("").join(", "), list("/** rwk,").join(" "));
        found.add(
            "apparmor",
            Level::Warn,
            format!("AppArmor prevents mysqld from writing to {text}, which the agent requires"),
            format!("add to {APPARMOR_LOCAL}: {rules} then apparmor_parser -r {APPARMOR_PROFILE}"),
        );
    }
    if host.services.is_empty() {
        found.ok("autostart", "no systemd service starts mysqld beside the agent");
    } else if check_context.agent_starts {
        let names = host.services.join(", ");
        found.add(
            "autostart",
            Level::Warn,
            format!("{names} starts mysqld at boot, as the agent does, and starts it writable"),
            format!(
                "systemctl disable {names}, or let systemd start mysqld by setting mysql.monitor-disabled"
            ),
        );
    } else {
        found.ok(
            "autostart",
            format!("mysqld is started by {}, and not by the agent", host.services.join(", ")),
        );
    }
    if host.unresolved.is_empty() {
        found.ok("names", "every node's host name can be resolved here");
    }
    for (name, why) in &host.unresolved {
        found.add(
            "names",
            Level::Error,
            format!("{name} cannot be resolved here: {why}"),
            "enter it in the DNS or in /etc/hosts, or use addresses",
        );
    }
    for (key, ends) in &host.certificates {
        certificate(key, ends, check_context.now_s, found);
    }
}

fn certificate(key: &str, ends: &Result<i64, HostError>, now_s: i64, found: &mut Findings) {
    let ends = match ends {
        Ok(ends) => ends,
        Err(why) => {
            return found.add("certificate", Level::Unknown, why.clone(), format!("check {key}"));
        }
    };
    let days = (ends - now_s).div_euclid(86_400);
    let text = if days < 0 {
        format!("{key} expired {} day(s) ago", -days)
    } else {
        format!("{key} expires in {days} day(s)")
    };
    let level = if days < 0 { Level::Error } else { Level::Warn };
    let hint = "replace the file with a renewed certificate; the agent reloads it";
    found.is("certificate", days >= CERTIFICATE_WARNING_DAYS, level, text, hint);
}

/// Checks the cluster secret and the HTTP API's encryption. The channel between agents always uses TLS.
pub fn network_security(config: &Config, found: &mut Findings) {
    let server = &config.server;
    cluster_secret(config, found);
    if !server.enable_apis {
        return;
    }
    let is_local = server.peer_address.is_loopback();
    let has_tls = server.api_tls_cert.is_some();
    let text = match (has_tls, is_local) {
        (true, _) => "the HTTP API is served with TLS".to_owned(),
        (false, true) => "the HTTP API listens on this host only".to_owned(),
        (false, false) => {
            format!(
                "the HTTP API at {} has no TLS: passwords and tokens are sent unencrypted",
                server.peer_address
            )
        }
    };
    found.is(
        "api-tls",
        has_tls || is_local,
        Level::Warn,
        text,
        "set server.api-tls-cert and server.api-tls-key, listen on 127.0.0.1 behind a TLS proxy, or restrict the \
         port to trusted hosts",
    );
}

/// Checks the origin of the cluster secret: anyone who knows the secret controls the cluster.
fn cluster_secret(config: &Config, found: &mut Findings) {
    if config.server.tls_ca.is_some() {
        return;
    }
    let is_derived = config
        .cluster_secret()
        .is_ok_and(|secret| secret.source == ClusterSecretSource::DerivedFromReplicationAccount);
    let is_default = config.replication.passwd == Config::default().replication.passwd;
    let is_public = xenon_config::Keyring::new(config).public_secret(config).is_some();
    let (level, text) = match (is_derived, is_default) {
        (false, _) | (_, false) if is_public => {
            (Level::Error, "the agents' secret is a placeholder or a comment line")
        }
        (false, _) => (Level::Ok, "the agents use a dedicated cluster secret"),
        (true, false) => (
            Level::Warn,
            "the agents' secret is derived from the replication account, which every server and backup knows",
        ),
        (true, true) => (
            Level::Error,
            "the agents' secret is derived from the replication account and its default password: whoever reaches \
             this port controls the cluster",
        ),
    };
    let hint =
        "give server.secret a random text: run xenoncli rotate on every host; see docs/install/security.md";
    found.is("cluster-secret", level == Level::Ok, level, text.to_owned(), hint);
}

fn free_space(place: &DiskUsage, found: &mut Findings) {
    let (what, path) = (place.what.label(), place.path.display());
    let check = "disk-room";
    match &place.space {
        Err(why) => found.add(
            check,
            Level::Unknown,
            format!("free space for {what}: {why}"),
            "run the agent as mysqld's user",
        ),
        Ok((free, total)) => {
            let percent = if *total == 0 {
                0
            } else {
                (u128::from(*free) * 100 / u128::from(*total)).try_into().unwrap_or(0u64)
            };
            let text = format!("{what} ({path}): {percent} % free, {} MiB", free >> 20);
            let level = if percent < FREE_PERCENT_ERROR { Level::Error } else { Level::Warn };
            found.is(
                check,
                percent >= FREE_PERCENT_WARN,
                level,
                text,
                "free space, or use a larger disk: a full disk stops the primary",
            );
        }
    }
    if place.what == Content::Data {
        found.is(
            "own-disk",
            !place.on_root,
            Level::Warn,
            format!(
                "{what} ({path}) {}",
                if place.on_root {
                    "is on the system disk, so a full system disk stops mysqld"
                } else {
                    "has a dedicated disk"
                }
            ),
            "mount a dedicated disk there",
        );
    }
}
