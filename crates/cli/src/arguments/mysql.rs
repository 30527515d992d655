//! `xenoncli mysql`: this host's server, its accounts, and copies of its data.

use super::{
    Confirmed, GrantArguments, NewAccountArguments, NoArguments, PasswordArguments, PointArguments,
    ReadingArguments,
};
use clap::{Args, Subcommand, ValueEnum, ValueHint};

#[derive(Debug, Subcommand)]
pub(crate) enum MysqlCommand {
    /// Print the status of mysqld and its replication as JSON.
    #[command(after_help = "Example:\n  \
        xenoncli mysql status\n\n\
        {\"slave_io_running\":true,\"slave_sql_running\":true,\"mysqld_running\":true,\"mysql_working\":true,\
        \"seconds_behind_master\":\"0\",\"last_error\":\"\",\"monitor\":\"ON\"}")]
    Status,
    /// Start mysqld, and turn the monitor (automatic restart) on.
    #[command(after_help = "Example:\n  xenoncli mysql start")]
    Start,
    /// Stop mysqld cleanly, and turn the monitor (automatic restart) off.
    #[command(after_help = "Example:\n  xenoncli mysql shutdown")]
    Shutdown(Confirmed<NoArguments>),
    /// Stop mysqld cleanly, and start it again.
    #[command(after_help = "Example:\n  \
        xenoncli mysql restart\n\n\
        A primary is refused: switch over first. For all servers: xenoncli rolling restart")]
    Restart(Confirmed<NoArguments>),
    /// Kill mysqld (SIGKILL).
    #[command(after_help = "Example:\n  xenoncli mysql kill")]
    Kill(Confirmed<NoArguments>),
    /// Turn the monitor on: restart mysqld whenever it exits.
    #[command(after_help = "Example:\n  xenoncli mysql startmonitor")]
    Startmonitor,
    /// Turn the monitor off: do not restart mysqld when it exits.
    #[command(after_help = "Example:\n  xenoncli mysql stopmonitor")]
    Stopmonitor,
    /// The Go tool's name of xenoncli rebuild.
    #[command(hide = true)]
    Rebuildme(RebuildArguments),
    /// The Go tool's name of xenoncli backup.
    #[command(hide = true)]
    Backup(BackupArguments),
    /// The Go tool's name of xenoncli backup --cancel and xenoncli restore --cancel.
    #[command(hide = true)]
    Cancelbackup,
    /// Set global variables of this host's server.
    #[command(after_help = "Examples:\n  \
        xenoncli mysql sysvar 'SET GLOBAL max_connections = 500'\n  \
        xenoncli mysql sysvar 'SET PERSIST innodb_io_capacity = 2000, GLOBAL sync_binlog = default'\n\n\
        The change applies to this node only. Variables that the agent manages (read_only, semi-sync, GTIDs) are \
        refused. To set values on every new primary or replica, use mysql.master-sysvars and mysql.slave-sysvars in \
        xenon.json.")]
    Sysvar {
        /// SET GLOBAL or SET PERSIST, in quotes.
        #[arg(value_name = "STATEMENT")]
        statement: String,
    },
    /// List the accounts of this host's server.
    #[command(after_help = "Example:\n  \
        xenoncli mysql getuser\n\n\
        --output json: {\"users\":[{user, host, super, ssl, locked, plugin}]}\n\
        Without --output, and when standard output is not a terminal, the Go tool's format is used: \
        [{\"User\":\u{2026},\"Host\":\u{2026},\"SuperPriv\":\"Y\"},\u{2026}]")]
    Getuser,
    /// Create an account without privileges.
    #[command(after_help = "Examples:\n  \
        xenoncli mysql createuser app '10.0.0.%' --ssl YES             asks for the password\n  \
        xenoncli mysql createuser app '10.0.0.%' --passwd-file app.pwd\n  \
        xenoncli mysql createuser app '%' PASSWORD NO           visible in the process list\n\n\
        You can run the command on any node. The account is created on the primary and replicated.")]
    Createuser(NewAccountArguments),
    /// Create an account with all privileges and GRANT OPTION.
    #[command(after_help = "Example:\n  \
        xenoncli mysql createsuperuser dba localhost --passwd-stdin --ssl NO < dba.pwd\n\n\
        You can run the command on any node. The account is created on the primary and replicated.")]
    Createsuperuser(NewAccountArguments),
    /// Create an account with the given privileges.
    #[command(after_help = "Example:\n  \
        xenoncli mysql createuserwithgrants --user=app --host='10.0.0.%' --database=shop \\\n      \
        --privs=SELECT,INSERT,UPDATE,DELETE --ssl=YES --passwd-file app.pwd\n\n\
        Names of databases and tables are taken literally; * stands for all. If the grant fails, no account is \
        created.")]
    Createuserwithgrants(GrantArguments),
    /// Drop an account.
    #[command(after_help = "Example:\n  \
        xenoncli mysql dropuser app '10.0.0.%'\n\n\
        The account's open sessions stay connected.")]
    Dropuser {
        /// Name of the account.
        #[arg(value_name = "USER")]
        user: String,
        /// Host part of the account, as xenoncli mysql getuser shows it.
        #[arg(value_name = "HOST")]
        host: String,
    },
    /// Change an account's password.
    #[command(after_help = "Examples:\n  \
        xenoncli mysql changepassword app '10.0.0.%'                  asks for the password\n  \
        xenoncli mysql changepassword app '10.0.0.%' --passwd-stdin < app.pwd")]
    Changepassword {
        /// Name of the account.
        #[arg(value_name = "USER")]
        user: String,
        /// Host part of the account.
        #[arg(value_name = "HOST")]
        host: String,
        #[command(flatten)]
        password: PasswordArguments,
    },
}

#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    /// The backup's directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) to: String,
    /// Copy rate limit in MiB/s, or 0 for no limit. The default is `backup.throttle-mib-s`.
    #[arg(long, value_name = "MIB/S", value_parser = clap::value_parser!(u32).range(0..=65_536))]
    pub(crate) throttle: Option<u32>,
    /// Return once the backup has started.
    #[arg(long)]
    pub(crate) detach: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// The backup's directory, or a backup store: a directory or s3://BUCKET/PREFIX.
    #[arg(long, value_name = "DIR|URL", required = true, default_value_if("cancel", "true", ""))]
    pub(crate) from: String,
    /// Cancel the running restore, as long as this host's own data is untouched.
    #[arg(long, conflicts_with_all = ["from", "force", "detach", "PointArguments"])]
    pub(crate) cancel: bool,
    /// Replace existing data. The old data is moved aside and kept.
    #[arg(long)]
    pub(crate) force: bool,
    /// Return once the restore has started.
    #[arg(long)]
    pub(crate) detach: bool,
    #[command(flatten)]
    pub(crate) point: PointArguments,
    #[command(flatten)]
    pub(crate) reading: ReadingArguments,
}

/// Arguments of `xenoncli rebuild`.
#[derive(Debug, Args)]
pub(crate) struct RebuildNodeArguments {
    /// Name, host or endpoint of the node. The default is this host's node.
    #[arg(value_name = "NODE", value_hint = ValueHint::Other, conflicts_with = "on")]
    pub(crate) node: Option<String>,
    /// Cancel the node's rebuild. During the copy, its own data is untouched. Once the copy is in place but does not
    /// replicate, the copy stays, and the old data is kept. In between, cancelling is refused.
    #[arg(long, conflicts_with = "RebuildArguments")]
    pub(crate) cancel: bool,
    #[command(flatten)]
    pub(crate) options: RebuildArguments,
}

#[derive(Debug, Default, Args)]
pub(crate) struct RebuildArguments {
    /// Node to copy from. By default an up-to-date replica is preferred to the primary.
    #[arg(long, value_name = "NODE", value_hint = ValueHint::Other)]
    pub(crate) from: Option<String>,
    /// Copy method. The default is CLONE if both servers support it, then a backup tool that both hosts have, then a
    /// logical copy.
    #[arg(long, value_enum)]
    pub(crate) method: Option<MethodArgument>,
    /// Rebuild although too few other nodes are healthy, or the data directory's own disk is not mounted.
    #[arg(long)]
    pub(crate) force: bool,
    /// Copy rate limit in MiB/s, or 0 for no limit. The default is `backup.throttle-mib-s`.
    #[arg(long, value_name = "MIB/S", value_parser = clap::value_parser!(u32).range(0..=65_536))]
    pub(crate) throttle: Option<u32>,
    /// Return once the copy has started.
    #[arg(long)]
    pub(crate) detach: bool,
    /// Show what would be done, and change nothing.
    #[arg(long, conflicts_with = "detach")]
    pub(crate) dry_run: bool,
}

/// A copy method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum MethodArgument {
    /// MySQL's own CLONE.
    Clone,
    /// A stream of xtrabackup: for MySQL and Percona Server.
    Xtrabackup,
    /// A stream of mariabackup: for MariaDB.
    Mariabackup,
    /// Rows and definitions over SQL: slower, but needs no other program.
    Logical,
}
