//! `xenoncli backup`: local backups, and the commands that read the backup store.

use super::BackupArguments;
use super::time::{past, period, restore_point};
use clap::{Args, Subcommand};
use jiff::{Timestamp, Zoned};
use std::path::PathBuf;
use std::time::Duration;
use xenon_gtid::Gtid;
use xenon_mysqld::Table;
use xenon_restore::parse_gtid;

#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub(crate) struct BackupGroup {
    #[command(flatten)]
    pub(crate) local: Option<BackupArguments>,
    /// Cancel the running backup.
    #[arg(long, conflicts_with_all = ["to", "throttle", "detach"])]
    pub(crate) cancel: bool,
    #[command(subcommand)]
    pub(crate) command: Option<BackupCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up this host's data into the backup store now.
    #[command(after_help = "Example:\n  xenoncli backup now")]
    Now {
        /// Return once the backup has started.
        #[arg(long)]
        detach: bool,
    },
    /// Show the restorable periods, the backups and the gaps of the backup store.
    #[command(after_help = "Example:\n  xenoncli backup list --from s3://bucket/shop --key-file backup.key")]
    List(StoreArguments),
    /// List archived transactions by time and table, to find a mistake.
    #[command(after_help = "Example:\n  xenoncli backup log --since 1h --table shop.orders")]
    Log(LogArguments),
    /// Print tables of an earlier point in time as SQL, without changing the cluster.
    #[command(after_help = "Example:\n  \
        xenoncli backup dump --table shop.orders --until 2026-11-28T09:30:00Z --to orders.sql\n\n\
        Import the file on the primary with the mysql client. It drops no tables.")]
    Dump(DumpArguments),
    /// Run a temporary server with the data of an earlier point in time, until Ctrl-C.
    #[command(after_help = "Example:\n  xenoncli backup open --until 2026-11-28T09:30:00Z")]
    Open(TemporaryArguments),
    /// Write the data of a point in time as a backup directory.
    #[command(
        after_help = "Example:\n  xenoncli backup extract --until 2026-11-28T09:30:00Z --to /backup/morning"
    )]
    Extract {
        /// A new directory.
        #[arg(long, value_name = "DIR", conflicts_with = "work_dir")]
        to: PathBuf,
        #[command(flatten)]
        server: TemporaryArguments,
    },
    /// Test a restore on a temporary server, and check every table.
    #[command(after_help = "Example:\n  xenoncli backup drill")]
    Drill(TemporaryArguments),
    /// Delete expired backups and transactions, where the agents' credentials may not.
    #[command(after_help = "Example:\n  xenoncli backup prune --keep 14d --from s3://bucket/shop")]
    Prune(PruneArguments),
    /// Let this cluster archive to a store whose cluster has run beside it, and has stopped since.
    #[command(after_help = "Example:\n  xenoncli backup take-over")]
    TakeOver,
}

#[derive(Debug, Args)]
pub(crate) struct PruneArguments {
    /// The period that stays restorable, such as 14d. The last usable backup always stays.
    #[arg(long, value_name = "DURATION", value_parser = period)]
    pub(crate) keep: Duration,
    /// Count what has expired, and delete nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) store: StoreArguments,
}

#[derive(Debug, Default, Args)]
pub(crate) struct StoreArguments {
    /// The backup store: a directory, or an s3://, gs:// or az:// URL. The default is `backup.to`.
    #[arg(long, value_name = "URL")]
    pub(crate) from: Option<String>,
    #[command(flatten)]
    pub(crate) reading: ReadingArguments,
}

#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct ReadingArguments {
    /// The store's encryption key. The default is `backup.key-file`.
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// The history to read, from xenoncli backup list. The default is the newest one that has the point.
    #[arg(long, value_name = "ID")]
    pub(crate) history: Option<String>,
}

#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct PointArguments {
    /// Omit the transactions from this time on, such as 2026-11-28T10:30:00+01:00 or the age 10m. A time needs its zone.
    #[arg(long, value_name = "TIME", value_parser = restore_point)]
    pub(crate) until: Option<Zoned>,
    /// Omit this transaction and all later ones.
    #[arg(long, value_name = "GTID", value_parser = parse_gtid, conflicts_with = "until")]
    pub(crate) before: Option<Gtid>,
    /// Start from this backup instead of the newest one before the point.
    #[arg(long, value_name = "ID")]
    pub(crate) backup: Option<String>,
    /// Show the transactions on both sides of the point, verify the archived logs, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// A directory with room for a temporary copy of the data. The default is `backup.work-dir`.
    #[arg(long, value_name = "DIR")]
    pub(crate) work_dir: Option<PathBuf>,
    /// The temporary server's buffer pool, such as 16G. The default is 256M.
    #[arg(long, value_name = "SIZE", value_parser = mebibytes)]
    pub(crate) memory: Option<u32>,
    /// The number of 4 MiB parts that are downloaded at once. The default is 3.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) parallel: Option<u16>,
}

#[derive(Debug, Args)]
pub(crate) struct TemporaryArguments {
    #[command(flatten)]
    pub(crate) store: StoreArguments,
    #[command(flatten)]
    pub(crate) point: PointArguments,
    /// The server's installation directory. The default is `mysql.basedir`, or /usr without a configuration.
    #[arg(long, value_name = "DIR")]
    pub(crate) basedir: Option<PathBuf>,
    /// The option file with the keyring, and with the settings of a backup that records none. The default is `mysql.defaults-file`.
    #[arg(long, value_name = "FILE")]
    pub(crate) defaults_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct DumpArguments {
    /// A table, or 'DB.*' for all tables of a database. Repeat the option for several.
    #[arg(long, value_name = "DB.TABLE", required = true, value_parser = table)]
    pub(crate) table: Vec<Table>,
    /// Make the script create the tables in this database, without their triggers and their foreign keys to other databases.
    #[arg(long, value_name = "DB")]
    pub(crate) into: Option<String>,
    /// Make the script create the only table under this name, without its triggers and foreign keys.
    #[arg(long = "as", value_name = "TABLE")]
    pub(crate) rename: Option<String>,
    /// A new file. The default is standard output.
    #[arg(long, value_name = "FILE")]
    pub(crate) to: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) server: TemporaryArguments,
}

#[derive(Debug, Args)]
pub(crate) struct LogArguments {
    /// The earliest commit time: an age such as 1h, or a time.
    #[arg(long, value_name = "TIME", value_parser = past)]
    pub(crate) since: Option<Timestamp>,
    /// Omit the transactions from this age or time on.
    #[arg(long, value_name = "TIME", value_parser = past)]
    pub(crate) until: Option<Timestamp>,
    /// Show only transactions on this table, or on 'DB.*'.
    #[arg(long, value_name = "DB.TABLE", value_parser = table)]
    pub(crate) table: Option<Table>,
    /// Show only statements such as DROP, TRUNCATE and ALTER.
    #[arg(long)]
    pub(crate) ddl: bool,
    /// Show at most this many of the newest matches.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) store: StoreArguments,
}

/// Parses `DB.TABLE`. Either name can be quoted as in SQL.
fn table(text: &str) -> Result<Table, String> {
    let mut is_quoted = false;
    let parts = text.split_once(|character: char| {
        is_quoted ^= character == '`';
        character == '.' && !is_quoted
    });
    parts
        .map(|(schema, name)| (unquote(schema), unquote(name)))
        .filter(|(schema, name)| !schema.is_empty() && !name.is_empty())
        .ok_or_else(|| {
            "expected a database and a table, such as shop.orders; write a name with a dot as 'shop.`a.b`'"
                .to_owned()
        })
}

fn unquote(name: &str) -> String {
    match name.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
        Some(inner) => inner.replace("``", "`"),
        None => name.to_owned(),
    }
}

fn mebibytes(text: &str) -> Result<u32, String> {
    let has_unit = !text.trim().ends_with(|last: char| last.is_ascii_digit());
    let bytes = xenon_backup::memory_bytes(text).ok().filter(|_| has_unit);
    bytes
        .and_then(|bytes| u32::try_from(bytes >> 20).ok())
        .ok_or_else(|| "expected a size such as 512M or 16G".to_owned())
}

#[cfg(test)]
mod tests {
    use super::table;

    #[test]
    fn parses_quoted_table_names() {
        for (text, schema, name) in [
            ("shop.*", "shop", "*"),
            ("shop.a.b", "shop", "a.b"),
            ("shop.`.b`", "shop", ".b"),
            ("`a.b`.订单", "a.b", "订单"),
            ("`a``.b`.`c```", "a`.b", "c`"),
        ] {
            assert_eq!(table(text), Ok((schema.to_owned(), name.to_owned())), "{text}");
        }
        for text in ["orders", "shop.", "shop.``", "`shop.orders`"] {
            assert!(table(text).is_err(), "{text}");
        }
    }
}
