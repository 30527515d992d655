//! The typed configuration: every key, its unit and its default.

use crate::address::{Endpoint, ListenAddress};
use crate::keywords::{Continuity, FencePolicy, Hook, LogFormat, LogLevel, WebhookService};
use crate::period::{Milliseconds, Period, TimeOfDay};
use crate::secret::{self, ClusterSecret, ClusterSecretSource, Secret, SecretNotRead};
use crate::section::{Section, section};
use crate::sysvars::SysVars;
use crate::tokens::ApiToken;
use crate::vip::Vip;
use crate::webhook::{WebhookBody, WebhookEvent, WebhookUrl};
use std::path::PathBuf;

section! {
    /// The agent itself: its name, its HTTP API, and how agents know each other.
    Server = "server" {
        /// `host:port` where this agent listens for other agents. It also identifies the node. Defaults to the entry
        /// of `raft.members` that belongs to this host.
        "endpoint" endpoint: Endpoint = Endpoint::default(),
        /// The IP address on which the agent listens for other agents, instead of the one that the host of `endpoint`
        /// resolves to. Set it where addresses change, as in containers.
        "bind-address" bind_address: Option<std::net::IpAddr> = None,
        /// A unique short name for this node, such as `db1`: letters, digits, `-`, `_` and `.`.
        "name" name: Option<String> = None,
        /// A short name for the cluster, such as `shop`, the same on every node.
        "cluster-name" cluster_name: Option<String> = None,
        /// The availability zone, room or rack of this host. Status warns if the loss of one zone would stop writes.
        "zone" zone: Option<String> = None,
        /// The data centre or region of this host, such as `east`. Only the members of the active site vote; those of other
        /// sites are standby members.
        "site" site: Option<String> = None,
        /// Serve the HTTP API at `peer-address`.
        "enable-apis" enable_apis: bool = false,
        /// Where the HTTP API listens: `host:port`, or `:port` for every address of the host.
        "peer-address" peer_address: ListenAddress = ListenAddress::default(),
        /// A file with tokens for the HTTP API, one per line: role (`read`, `switchover` or `operate`), token, owner.
        /// Readable by the agent's user only, or by root and the agent's group. Relative to the directory of xenon.json.
        "api-tokens-file" api_tokens_file: Option<PathBuf> = None,
        /// PEM file with the HTTP API's certificate; together with `api-tls-key`. Relative to the directory of xenon.json.
        "api-tls-cert" api_tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `api-tls-cert`. Relative to the directory of xenon.json.
        "api-tls-key" api_tls_key: Option<PathBuf> = None,
        /// Random text that all agents share, from which their certificates are made. Without it or `secret-file` it is
        /// derived from the replication account.
        "secret" secret: Option<Secret> = None,
        /// A file that holds the secret instead, readable by the agent's user only. Relative to the directory of
        /// xenon.json.
        "secret-file" secret_file: Option<PathBuf> = None,
        /// PEM file with the authorities that sign the agents' certificates; instead of `secret`, with `tls-cert` and
        /// `tls-key`. Every certificate that they sign may command the cluster: use an authority for this cluster
        /// alone. Relative to the directory of xenon.json.
        "tls-ca" tls_ca: Option<PathBuf> = None,
        /// PEM file with this agent's certificate. Relative to the directory of xenon.json.
        "tls-cert" tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `tls-cert`. Relative to the directory of xenon.json.
        "tls-key" tls_key: Option<PathBuf> = None,
    }
}

section! {
    /// Elections and what happens around them.
    Raft = "raft" {
        /// The endpoints of all nodes, the same on every node. With this list, the nodes form their cluster without
        /// `xenoncli cluster add`.
        "members" members: Vec<Endpoint> = Vec::new(),
        /// Directory of the agent's durable record.
        "meta-datadir" meta_datadir: PathBuf = PathBuf::from("."),
        /// Interval between the leader's heartbeats, milliseconds. When only `election-timeout` is given: a fifth of
        /// it, at most 200.
        "heartbeat-timeout" heartbeat_timeout_ms: u64 as Milliseconds = 200,
        /// A node campaigns after one to two times this timeout without a leader, milliseconds. When only
        /// `heartbeat-timeout` is given: three times that, at least 1000.
        "election-timeout" election_timeout_ms: u64 as Milliseconds = 1000,
        /// Accepted from files of the Go tool; the leader's lease replaces it.
        "admit-defeat-hearbeat-count" admit_defeat_hearbeat_count: u32 = 10,
        /// Interval between binary log purges, milliseconds.
        "purge-binlog-interval" purge_binlog_interval_ms: u64 as Milliseconds = 300_000,
        /// Leave binlogs to the server's own expiry by age, which ignores lagging replicas. Otherwise the agent switches that
        /// off, and purges them.
        "purge-binlog-disabled" purge_binlog_disabled: bool = false,
        /// How long binlogs are kept for a silent member, or an unfinished rebuild or backup, milliseconds. A warning
        /// appears at half that time. Afterwards the member needs a rebuild.
        "purge-binlog-wait" purge_binlog_wait_ms: u64 as Milliseconds = 86_400_000,
        /// Make this node a permanent replica that does not vote, lead or acknowledge commits.
        "super-idle" super_idle: bool = false,
        /// This node has no mysqld, and only votes.
        "witness" witness: bool = false,
        /// Run with `bash -c` when this node has become the primary; `nop` for nothing.
        "leader-start-command" leader_start_command: Hook = Hook::Nothing,
        /// Run with `bash -c` when this node stops being the primary; `nop` for nothing.
        "leader-stop-command" leader_stop_command: Hook = Hook::Nothing,
        /// Accepted from files of the Go tool; not needed any longer, milliseconds.
        "candidate-wait-for-2nodes" candidate_wait_for_2nodes_ms: u64 as Milliseconds = 60_000,
        /// How long either command may run before it is killed as failed, milliseconds.
        "hook-timeout" hook_timeout_ms: u64 as Milliseconds = 10_000,
        /// Election preference among equally up-to-date nodes, from 0 to 100 (preferred). A node with 0 leads only
        /// while no other node has all acknowledged transactions.
        "priority" priority: u32 = 1,
    }
}

section! {
    /// The service address: an address that the agent itself moves to whoever is the primary.
    Address = "address" {
        /// Addresses that the agent moves to the primary, with their networks' prefixes: `["10.0.0.100/24",
        /// "fd00::100/64"]`. The same on every node. Needs CAP_NET_ADMIN and CAP_NET_RAW.
        "service-address" service_address: Vec<Vip> = Vec::new(),
        /// Network interface for the service addresses. Defaults to the interface with an address in the same network.
        "service-interface" service_interface: Option<String> = None,
    }
}

section! {
    /// The mysqld beside this agent.
    Mysql = "mysql" {
        /// The agent's MySQL account.
        "admin" admin: String = "root".to_owned(),
        /// Password of `admin`.
        "passwd" passwd: Secret = Secret::default(),
        /// A file that holds the password instead of `passwd`. A relative path starts at the directory of xenon.json.
        "passwd-file" passwd_file: Option<PathBuf> = None,
        /// Where the agent reaches mysqld.
        "host" host: String = "localhost".to_owned(),
        /// Port of mysqld, for the agent and for replicas.
        "port" port: u16 = 3306,
        /// Unix socket of mysqld; `host` and `port` are used only if the socket is not listening.
        "socket" socket: Option<PathBuf> = None,
        /// Server family; accepted from files of the Go tool, but the agent detects the real version.
        "version" version: String = "mysql57".to_owned(),
        /// Directory of the server's installation.
        "basedir" basedir: PathBuf = PathBuf::from("/u01/mysql_20160606/"),
        /// The mysqld binary. Defaults to the one under `basedir`.
        "mysqld" mysqld: Option<PathBuf> = None,
        /// Additional arguments for mysqld, passed after the agent's own.
        "mysqld-args" mysqld_args: Vec<String> = Vec::new(),
        /// System user that runs mysqld when the agent runs as root.
        "user" user: Option<String> = None,
        /// The server's option file.
        "defaults-file" defaults_file: PathBuf = PathBuf::from("/etc/my3306.cnf"),
        /// Interval between probes of mysqld, milliseconds. It is also a probe's timeout, with a minimum of one second.
        "ping-timeout" ping_timeout_ms: u64 as Milliseconds = 250,
        /// Number of consecutive failed probes after which mysqld counts as dead.
        "admit-defeat-ping-count" admit_defeat_ping_count: u32 = 2,
        /// Accepted from files of the Go tool, not used: a primary of two nodes goes on without the other when that
        /// has missed its heartbeats, after about a second.
        "semi-sync-timeout-for-two-nodes" semi_sync_timeout_for_two_nodes_ms: u64 as Milliseconds = 10_000,
        /// Global variables of a primary: `a=1;b=default`. Those that make a server writable are left to the agent.
        "master-sysvars" master_sysvars: SysVars = SysVars::default(),
        /// Global variables of a replica: `a=1;b=default`. Those that make a server read-only are left to the agent.
        "slave-sysvars" slave_sysvars: SysVars = SysVars::default(),
        /// Never start mysqld; something else does.
        "monitor-disabled" monitor_disabled: bool = false,
        /// Shut mysqld down before the agent exits. An agent that is process 1 always does.
        "stop-with-agent" stop_with_agent: bool = false,
        /// With `stop-with-agent`: how long a stop waits while it would cost a working cluster its quorum, milliseconds.
        "stop-hold" stop_hold_ms: u64 as Milliseconds = 0,
    }
}

section! {
    /// The creation of a new node and of a new cluster.
    Bootstrap = "bootstrap" {
        /// Initialise an empty or missing data directory. At every start, pass the recommended options, a `server_id`
        /// and `report_host` to mysqld, unless the option file sets them.
        "initialize" initialize: bool = false,
        /// The administrator account for people, at host `%`. Initialisation creates it only if it has a password.
        "admin-user" admin_user: String = "admin".to_owned(),
        /// Password of `admin-user`.
        "admin-passwd" admin_passwd: Option<Secret> = None,
        /// A file that holds the password instead of `admin-passwd`. Relative to the directory of xenon.json.
        "admin-passwd-file" admin_passwd_file: Option<PathBuf> = None,
        /// A database to create in a new cluster, before it accepts clients.
        "database" database: Option<String> = None,
        /// An account to create in a new cluster, at host `%`, with all privileges on `database`.
        "user" user: Option<String> = None,
        /// A file that holds the password of `user`. Relative to the directory of xenon.json.
        "passwd-file" passwd_file: Option<PathBuf> = None,
        /// An SQL file, or a directory of them, to run once in a new cluster. Relative to the directory of xenon.json.
        "init-sql" init_sql: Option<PathBuf> = None,
        /// The store from which a new cluster takes its data: a location as in `backup.to`, with the
        /// credentials of the `backup` section. It is ignored once the cluster exists.
        "restore-from" restore_from: Option<String> = None,
        /// The point in time to restore, as for `--until` of a restore. Defaults to the end of the archive.
        "restore-until" restore_until: Option<String> = None,
        /// The history to restore, from `xenoncli backup list`. Needed only if two clusters have run at the same time.
        "restore-history" restore_history: Option<String> = None,
        /// A file with the key of that store. Defaults to `backup.key-file`. Relative to the directory of xenon.json.
        "restore-key-file" restore_key_file: Option<PathBuf> = None,
        /// A client option file with the login of a running server, which a new cluster imports instead of starting
        /// empty. It is ignored once the cluster exists. Relative to the directory of xenon.json.
        "import-from" import_from: Option<PathBuf> = None,
    }
}

section! {
    /// The account and address that nodes replicate from each other with.
    Replication = "replication" {
        /// Account that replicas connect with. The agent creates it if it is missing.
        "user" user: String = "repl".to_owned(),
        /// Password of `user`; at most 32 bytes, or 96 on MariaDB.
        "passwd" passwd: Secret = Secret::from("repl"),
        /// A file that holds the password instead of `passwd`. A relative path starts at the directory of xenon.json.
        "passwd-file" passwd_file: Option<PathBuf> = None,
        /// Accepted from files of the Go tool, not used: a copy of another node's data includes its GTID set.
        "gtid-purged" gtid_purged: String = String::new(),
        /// Replicas connect with TLS.
        "ssl" ssl: bool = true,
        /// Absolute path of a PEM file with the CA that signs the servers' certificates. With it, replication and CLONE
        /// verify the other server. Without it, they accept any certificate.
        "ssl-ca" ssl_ca: Option<PathBuf> = None,
        /// MySQL 5.7 replicates without TLS from a source that has no certificate. The default is `false` if the file
        /// sets `ssl` or `ssl-ca`.
        "ssl-fallback" ssl_fallback: bool = true,
        /// Host where the other nodes reach this node's mysqld, at `mysql.port`. Defaults to the endpoint's host.
        "host" host: Option<String> = None,
    }
}

section! {
    /// Throttling of writes while replicas fall behind, which keeps failovers short.
    FlowControl = "flow-control" {
        /// Slow writes down when the primary's successor cannot apply them fast enough.
        "enabled" enabled: bool = true,
        /// The longest time that a successor should need to apply its backlog, milliseconds; at least 500.
        "target" target_ms: u64 as Milliseconds = 1000,
    }
}

section! {
    /// Ports for clients, at which the agent leads them to the primary or to a replica.
    Client = "client" {
        /// Where clients reach the primary through this agent: `host:port` or `:port`.
        "listen" listen: Option<ListenAddress> = None,
        /// Where clients reach a replica for reads. The port falls back to the primary if all replicas lag.
        "read-listen" read_listen: Option<ListenAddress> = None,
        /// Maximum lag of a replica that serves the read port, milliseconds.
        "read-lag" read_lag_ms: u64 as Milliseconds = 5000,
        /// How long a client waits for a primary, milliseconds.
        "wait" wait_ms: u64 as Milliseconds = 10_000,
        /// How long a planned switchover or a stopping agent waits for open transactions at the client ports,
        /// milliseconds, at most 5000. New transactions are held meanwhile. A switchover uses the leader's value.
        "drain" drain_ms: u64 as Milliseconds = 2000,
        /// How long a stopping agent reports that it is not ready but still accepts clients, so that load balancers
        /// notice, milliseconds, at most 60000.
        "stop-delay" stop_delay_ms: u64 as Milliseconds = 0,
        /// While this node knows no leader, its read port uses the local server and `/ready` keeps passing. A node that is
        /// cut off from a working cluster then serves ever older data.
        "read-without-primary" read_without_primary: bool = false,
        /// The work that the port continues after a crash of the primary: `off`, `transactions` (reads, open transactions and their
        /// commits) or `all` (also autocommit writes). Unless it is `off`, commits have a `SAVEPOINT` in the binary log.
        "continuity" continuity: Continuity = Continuity::Off,
        /// Maximum number of connections, for both ports together.
        "max-connections" max_connections: u32 = 2000,
        /// PEM file with the certificate for clients; together with `tls-key`. By default the agent generates one at
        /// every start.
        /// Relative to the directory of xenon.json.
        "tls-cert" tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key of `tls-cert`.
        "tls-key" tls_key: Option<PathBuf> = None,
        /// Pass client addresses to the servers with the PROXY protocol. Use it only on MariaDB, with all nodes in
        /// `proxy_protocol_networks`. Percona Server rejects replicas from those networks.
        "proxy-protocol" proxy_protocol: bool = false,
        /// Let clients on other hosts use accounts that are restricted to this node's address or to `localhost`.
        "allow-node-accounts" allow_node_accounts: bool = false,
    }
}

section! {
    /// Rebuilding and backups. Agents talk to each other: SSH and its keys are not needed any longer.
    Backup = "backup" {
        /// Accepted from files of the Go tool; not needed.
        "ssh-host" ssh_host: Option<String> = None,
        /// Accepted from files of the Go tool; not needed.
        "ssh-user" ssh_user: Option<String> = None,
        /// Accepted from files of the Go tool; not needed.
        "ssh-passwd" ssh_passwd: Secret = Secret::default(),
        /// Accepted from files of the Go tool; not needed.
        "ssh-port" ssh_port: u16 = 22,
        /// The data directory of mysqld, for checking its disk while the server does not answer. A rebuild replaces the
        /// `datadir` that the option file or the server names, never the Go tool's default (/u01/backup).
        "backupdir" backupdir: Option<PathBuf> = None,
        /// Directory of xtrabackup and xbstream (or mariadb-backup and mbstream). If it lacks them, or is `.`, they are
        /// looked for on PATH, MariaDB's beside the server's program first.
        "xtrabackup-bindir" xtrabackup_bindir: PathBuf = PathBuf::from("."),
        /// The backup tool's `--throttle`, in reads per second. It also applies while the tool holds its lock.
        "backup-iops-limits" backup_iops_limits: u64 = 100_000,
        /// Memory for preparing a copy that came by stream: `2GB`, `512M`.
        "backup-use-memory" backup_use_memory: String = "2GB".to_owned(),
        /// Number of the backup tool's reader threads.
        "backup-parallel" backup_parallel: u32 = 2,
        /// Default limit of this node's backups and rebuilds, automatic ones too, in MiB a second; 0 = no limit.
        "throttle-mib-s" throttle_mib_s: u32 = 0,
        /// The store for scheduled backups and the archive: a directory that all nodes share, `s3://bucket/prefix`,
        /// `gs://bucket/prefix` or `az://container/prefix`. Without it, neither runs.
        "to" to: Option<String> = None,
        /// A file with the key that encrypts the store. Keep a copy elsewhere: nothing can be restored without it.
        "key-file" key_file: Option<PathBuf> = None,
        /// Milliseconds between two uploads of committed transactions.
        "archive-interval" archive_interval_ms: u64 as Milliseconds = 5000,
        /// The period between scheduled backups, with the unit `s`, `m`, `h` or `d`.
        "every" every: Period = Period::days(1),
        /// The time of day in UTC from which `every` counts, such as `03:00`. Without it, it counts from the last backup.
        "at" at: Option<TimeOfDay> = None,
        /// The period that stays restorable. Nothing is deleted while the members' values differ.
        "keep" keep: Period = Period::days(14),
        /// The period between restore drills. Without it, none is scheduled.
        "drill-every" drill_every: Option<Period> = None,
        /// The directory for the temporary copy of a scheduled backup or drill; `raft.meta-datadir` by default.
        "work-dir" work_dir: Option<PathBuf> = None,
        /// The URL of an S3-compatible service other than Amazon's.
        "s3-endpoint" s3_endpoint: Option<String> = None,
        /// The region of the bucket.
        "s3-region" s3_region: Option<String> = None,
        /// The ID of the access key for the bucket.
        "s3-access-key" s3_access_key: Option<String> = None,
        /// A file with that ID, instead of `s3-access-key`.
        "s3-access-key-file" s3_access_key_file: Option<PathBuf> = None,
        /// The secret of that access key.
        "s3-secret-key" s3_secret_key: Option<Secret> = None,
        /// A file with that secret, instead of `s3-secret-key`.
        "s3-secret-key-file" s3_secret_key_file: Option<PathBuf> = None,
        /// Allows fetching credentials from the cloud's metadata service if no key is set, also for Google and Azure.
        "s3-instance-credentials" s3_instance_credentials: bool = false,
        /// The server-side encryption of new objects: `AES256`, `aws:kms` or `aws:kms:dsse`.
        "s3-encryption" s3_encryption: Option<String> = None,
        /// The ID of the KMS key for `s3-encryption`.
        "s3-kms-key" s3_kms_key: Option<String> = None,
        /// The JSON key file of a Google service account, for a `gs://` store.
        "gcs-key-file" gcs_key_file: Option<PathBuf> = None,
        /// The storage account of an `az://` store.
        "azure-account" azure_account: Option<String> = None,
        /// A file with the key of that account.
        "azure-key-file" azure_key_file: Option<PathBuf> = None,
        /// The URL of that account's blob service, if it is not in Azure's public cloud.
        "azure-endpoint" azure_endpoint: Option<String> = None,
        /// Accepted from files of the Go tool, not used: the kernel reports the end of mysqld at once.
        "mysqld-monitor-interval" mysqld_monitor_interval_ms: u64 as Milliseconds = 1000,
        /// Accepted from files of the Go tool, not used: a node's errant transactions are kept aside before it is
        /// rebuilt. To have an operator decide instead: `xenoncli cluster set --rejoin ask`.
        "max-allowed-local-trx-count" max_allowed_local_trx_count: u64 = 0,
    }
}

section! {
    /// Requests between agents.
    Rpc = "rpc" {
        /// Accepted from files of the Go tool, not used: each request has its own deadline.
        "request-timeout" request_timeout_ms: u64 as Milliseconds = 1000,
    }
}

section! {
    /// The agent's log, on standard error.
    Log = "log" {
        /// DEBUG, INFO, WARNING, ERROR or PANIC, in any case.
        "level" level: LogLevel = LogLevel::default(),
        /// `text` for operators, `json` for one object a line.
        "format" format: LogFormat = LogFormat::default(),
    }
}

section! {
    /// Messages about events, sent to a chat or to whatever else takes HTTP POST.
    Webhook = "webhook" {
        /// Where messages go, `http://…` or `https://…`. Only the host is ever shown, since the rest may be a secret.
        "url" url: Option<WebhookUrl> = None,
        /// A file that holds the URL instead of `url`. Relative to the directory of xenon.json.
        "url-file" url_file: Option<PathBuf> = None,
        /// Events to send: `primary` (a new one), `trouble` (warnings and their end), or any other kind of event.
        "events" events: Vec<WebhookEvent> = vec![WebhookEvent::PRIMARY, WebhookEvent::TROUBLE],
        /// A file with a token that is sent along as `Authorization: Bearer …`. Readable by the agent's user only. Relative
        /// to the directory of xenon.json.
        "token-file" token_file: Option<PathBuf> = None,
        /// JSON to send instead of the event: `{text}`, `{node}` and its other fields are filled in.
        "body" body: Option<WebhookBody> = None,
        /// The kind of receiver, which determines escaping, length limit and error replies. `auto` uses the host of `url`.
        "service" service: WebhookService = WebhookService::Auto,
        /// An HTTP proxy, `http://host:port`. Proxy variables in the environment are ignored.
        "proxy" proxy: Option<WebhookUrl> = None,
        /// `user:password` for a proxy that requires basic authentication.
        "proxy-login" proxy_login: Option<Secret> = None,
        /// A file that holds the login instead of `proxy-login`. Relative to the directory of xenon.json.
        "proxy-login-file" proxy_login_file: Option<PathBuf> = None,
    }
}

section! {
    /// Commands that fence an unreachable old primary and receive failover reports.
    Failover = "failover" {
        /// Run with `bash -c` on a new leader, before it accepts writes, if the old primary's agent is unreachable.
        "fence-command" fence_command: Hook = Hook::Nothing,
        /// How long one fencing attempt may run before it is killed as failed, milliseconds.
        "fence-timeout" fence_timeout_ms: u64 as Milliseconds = 30_000,
        /// The policy when fencing fails: `continue` accepts writes anyway, `wait` stays read-only and retries.
        "on-fence-failure" on_fence_failure: FencePolicy = FencePolicy::Continue,
        /// Run with `bash -c` for each report of this node, with the report as JSON on standard input.
        "report-command" report_command: Hook = Hook::Nothing,
        /// How long `report-command` or `mha.report-script` may run, milliseconds.
        "report-timeout" report_timeout_ms: u64 as Milliseconds = 60_000,
    }
}

section! {
    /// Scripts written for MHA, which are called with MHA's arguments.
    Mha = "mha" {
        /// Moves the primary's address. It replaces `raft.leader-start-command` and `raft.leader-stop-command`, and also
        /// runs as part of fencing.
        "master-ip-failover-script" master_ip_failover_script: Hook = Hook::Nothing,
        /// Powers off an unreachable old primary as part of fencing.
        "shutdown-script" shutdown_script: Hook = Hook::Nothing,
        /// Runs on the new primary after a failover.
        "report-script" report_script: Hook = Hook::Nothing,
        /// The scripts' `--ssh_user`.
        "ssh-user" ssh_user: String = "root".to_owned(),
        /// The SSH port of the database hosts.
        "ssh-port" ssh_port: u16 = 22,
        /// The scripts' `--ssh_options`.
        "ssh-options" ssh_options: Option<String> = None,
        /// The shutdown script's `--pid_file`.
        "master-pid-file" master_pid_file: Option<String> = None,
        /// The report script's `--conf`: the path of MHA's application file.
        "conf" conf: Option<String> = None,
    }
}

/// The configuration of one node, complete: what the file does not say has its default.
///
/// From [`crate::load`] or [`crate::parse`] it has passed every check; a `Config` changed by hand has not.
#[derive(Debug, Clone, PartialEq, Default, schemars::JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Config {
    /// The agent itself: its name, its HTTP API, and how agents know each other.
    pub server: Server,
    /// Elections and what happens around them.
    pub raft: Raft,
    /// The service address: an address that the agent itself moves to whoever is the primary.
    pub address: Address,
    /// The mysqld beside this agent.
    pub mysql: Mysql,
    /// The creation of a new node and of a new cluster.
    pub bootstrap: Bootstrap,
    /// The account and address that nodes replicate from each other with.
    pub replication: Replication,
    /// Throttling of writes while replicas fall behind, which keeps failovers short.
    #[schemars(rename = "flow-control")]
    pub flow_control: FlowControl,
    /// Ports for clients, at which the agent leads them to the primary or to a replica.
    pub client: Client,
    /// Rebuilding and backups. Agents talk to each other: SSH and its keys are not needed any longer.
    pub backup: Backup,
    /// Requests between agents.
    pub rpc: Rpc,
    /// The agent's log, on standard error.
    pub log: Log,
    /// Messages about events, sent to a chat or to whatever else takes HTTP POST.
    pub webhook: Webhook,
    /// Commands that fence an unreachable old primary and receive failover reports.
    pub failover: Failover,
    /// Scripts written for MHA, which are called with MHA's arguments.
    pub mha: Mha,
    /// The contents of `server.secret-file`.
    #[schemars(skip)]
    pub(crate) file_secret: Option<Secret>,
    /// The tokens from `server.api-tokens-file`.
    #[schemars(skip)]
    pub api_tokens: Vec<ApiToken>,
    /// The contents of `webhook.token-file`.
    #[schemars(skip)]
    pub webhook_token: Option<Secret>,
    /// The reason why `raft.members` could not supply a missing `server.endpoint`. No agent can run with such a
    /// configuration, but a client can.
    #[schemars(skip)]
    pub endpoint_error: Option<crate::LocalMemberError>,
}

impl Config {
    /// Returns the file with the key of the store `bootstrap.restore-from`.
    pub fn restore_key_file(&self) -> Option<&std::path::Path> {
        self.bootstrap.restore_key_file.as_deref().or(self.backup.key_file.as_deref())
    }

    /// Returns the directory for the temporary copies of scheduled backups and drills.
    pub fn backup_work_dir(&self) -> &std::path::Path {
        self.backup.work_dir.as_deref().unwrap_or(&self.raft.meta_datadir)
    }

    /// Returns whether any command is configured to run against an unreachable old primary.
    pub fn has_fencing(&self) -> bool {
        [&self.failover.fence_command, &self.mha.master_ip_failover_script, &self.mha.shutdown_script]
            .iter()
            .any(|hook| hook.command().is_some())
    }

    /// The secret that all agents of the cluster share.
    ///
    /// # Errors
    /// `server.secret-file` is given and was not read, which happens only to a configuration from [`crate::parse`].
    pub fn cluster_secret(&self) -> Result<ClusterSecret, SecretNotRead> {
        if let Some(text) = &self.server.secret {
            return Ok(secret::given(text, ClusterSecretSource::Explicit));
        }
        match (&self.file_secret, &self.server.secret_file) {
            (Some(text), _) => Ok(secret::given(text, ClusterSecretSource::File)),
            (None, Some(_)) => Err(SecretNotRead),
            (None, None) => Ok(secret::derived(&self.replication.user, &self.replication.passwd)),
        }
    }

    /// Host where the other nodes reach this node's mysqld: `replication.host`, else the endpoint's host.
    pub fn replication_host(&self) -> &str {
        self.replication.host.as_deref().unwrap_or(self.server.endpoint.host())
    }

    /// Where applications reach the primary through this node: `client.listen`, with the endpoint's host if it listens
    /// on every address.
    pub fn client_address(&self) -> Option<String> {
        Some(self.client.listen.as_ref()?.or_at(self.server.endpoint.host()).to_string())
    }

    /// Where the mysqld binary may be, the likeliest first: `mysql.mysqld` alone when given, else under
    /// `mysql.basedir`.
    pub fn mysqld_candidates(&self) -> Vec<PathBuf> {
        match &self.mysql.mysqld {
            Some(path) => vec![path.clone()],
            None => ["mysqld", "mariadbd"]
                .iter()
                .flat_map(|name| {
                    ["bin", "sbin", "libexec"].map(|directory| self.mysql.basedir.join(directory).join(name))
                })
                .collect(),
        }
    }

    /// Every key as `section.key` with its value as the file would spell it, secrets masked.
    pub(crate) fn show(&self) -> Vec<(String, serde_json::Value)> {
        fn of<S: Section>(section: &S) -> impl Iterator<Item = (String, serde_json::Value)> {
            section.show().into_iter().map(|(key, value)| (format!("{}.{key}", S::NAME), value))
        }
        of(&self.server)
            .chain(of(&self.raft))
            .chain(of(&self.address))
            .chain(of(&self.mysql))
            .chain(of(&self.bootstrap))
            .chain(of(&self.replication))
            .chain(of(&self.flow_control))
            .chain(of(&self.client))
            .chain(of(&self.backup))
            .chain(of(&self.rpc))
            .chain(of(&self.log))
            .chain(of(&self.webhook))
            .chain(of(&self.failover))
            .chain(of(&self.mha))
            .collect()
    }
}
