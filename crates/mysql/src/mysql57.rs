//! MySQL 5.7 variants of server operations, each called from its 8.0 counterpart.
//!
//! | since 8.0 | MySQL 5.7 |
//! |---|---|
//! | a replica may take back what it wrote itself | not with `log_slave_updates`: it needs another `server_id` |
//! | positions of replication are in tables | only when it is told so |
//! | a table says who has set a variable | a value that is not the default counts as chosen |
//! | `gtid_purged` can be added to | it is set as a whole, on a server that has no GTIDs |
//! | the times of transactions are known | a replica's lag is in whole seconds |
//!
//! Source: the manual of 5.7, and a server of 5.7.41.

use xenon_gtid::GtidSet;

use crate::disk::keep_server_id;
use crate::literal::quoted;
use crate::process::{Defaults, version_of};
use crate::{CopyError, MysqldOptions, ServerVersion};

/// `binlog_transaction_dependency_tracking` came with this release.
const WRITESETS_SINCE: ServerVersion = ServerVersion::new(5, 7, 22);
/// An operator's own `server_id`s are smaller.
const SERVER_ID_MIN: u32 = 1 << 31;

/// Whether an operator has chosen how long a receiver waits for its source, whose default is 60 s.
pub(crate) const CHOSEN_SILENCE: &str = "SELECT @@GLOBAL.slave_net_timeout <> 60, @@skip_name_resolve";

/// Returns a lower bound on the lag. The server counts second boundaries, so a fresh transaction can appear a second
/// old, which must not delay a switchover.
pub(crate) fn behind_us(seconds: u64) -> u64 {
    seconds.saturating_sub(1).saturating_mul(1_000_000)
}

/// An argument meant for 8.0, in the words of 5.7: binary logs do not expire by age.
pub(crate) fn translate_argument(argument: &str) -> &str {
    if argument == "--loose-binlog-expire-logs-auto-purge=OFF" { "--expire-logs-days=0" } else { argument }
}

/// Which transactions replicas may apply in parallel; only where an operator has the server collect what is needed for it.
pub(crate) fn dependency_tracking(version: ServerVersion, defaults: &Defaults) -> Option<&'static str> {
    let extracts = defaults
        .value("transaction_write_set_extraction")
        .is_some_and(|method| !["OFF", "0"].iter().any(|off| method.eq_ignore_ascii_case(off)));
    (version >= WRITESETS_SINCE && extracts && !defaults.has("binlog_transaction_dependency_tracking"))
        .then_some("--binlog-transaction-dependency-tracking=WRITESET")
}

/// Additional arguments for a safe start (L5). They come last on the command line.
pub(crate) const FORCED: [&str; 6] = [
    // In files, both can be older than the data after a crash; and only with tables there is a second channel (W2).
    "--master-info-repository=TABLE",
    "--relay-log-info-repository=TABLE",
    // With ON the tables are empty from which semi-sync's state is read.
    "--show-compatibility-56=OFF",
    // On by default since 8.0: else nobody sees which session's locks a handover would wait for.
    "--performance-schema-instrument=wait/lock/metadata/sql/mdl=ON",
    // Also on by default since 8.0: a switchover waits for the XA transactions that these two show.
    "--performance-schema-instrument=transaction=ON",
    "--performance-schema-consumer-events-transactions-current=ON",
];

/// On a copy of another server's data a server of 5.7 goes on under another `server_id`, from its next start on: it has to
/// get back what it wrote itself and the donor had yet to apply, and a replica passes over what bears its own. `random`
/// makes it another one. Other servers keep theirs.
///
/// # Errors
/// It cannot be written down.
pub async fn renew_server_id(options: &MysqldOptions, random: u32) -> Result<(), CopyError> {
    // A program that does not run starts no server either.
    if !version_of(&options.mysqld).await.is_ok_and(|dialect| dialect.is_57()) {
        return Ok(());
    }
    let meta_dir = options.meta_dir.clone();
    crate::copy::blocking(move || {
        keep_server_id(&meta_dir, random | SERVER_ID_MIN)
            .map_err(|error| CopyError::impossible("giving the server another server_id", error.to_string()))
    })
    .await
}

/// The statements by which a server's data says that it has these transactions, too.
pub(crate) fn note_executed(position: &GtidSet) -> String {
    format!(
        "SET @had = @@GLOBAL.gtid_executed; RESET MASTER; SET GLOBAL gtid_purged = CONCAT(@had, ',', {})",
        quoted(&position.to_string())
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn options(folder: &Path, text: &str) -> MysqldOptions {
        let defaults_file = folder.join("my.cnf");
        std::fs::write(&defaults_file, format!("[mysqld]\n{text}\n")).expect("written");
        MysqldOptions {
            mysqld: folder.join("mysqld"),
            defaults_file,
            extra_args: Vec::new(),
            data_dir: None,
            user: None,
            meta_dir: folder.to_owned(),
        }
    }

    #[test]
    fn writesets_want_their_extraction() {
        let folder = tempfile::tempdir().expect("a folder");
        let tracks = |version: &str, text: &str| {
            let file = options(folder.path(), text).defaults_file;
            let defaults = Defaults::read(&crate::process::test_mysqld(), &file, &[]).expect("read");
            dependency_tracking(ServerVersion::parse(version).expect("a version"), &defaults).is_some()
        };
        let extracts = "transaction-write-set-extraction = XXHASH64";
        assert!(tracks("5.7.41", extracts));
        assert!(!tracks("5.7.21", extracts) && !tracks("5.7.41", ""));
        assert!(!tracks("5.7.41", "transaction_write_set_extraction=off"));
        let chosen = format!("{extracts}\nbinlog_transaction_dependency_tracking = COMMIT_ORDER");
        assert!(!tracks("5.7.41", &chosen));
    }

    #[tokio::test]
    async fn a_copy_goes_on_under_another_server_id() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().expect("a folder");
        let options = options(folder.path(), "server_id = 7");
        let says = |version: &str| {
            let script = format!("#!/bin/sh\necho 'mysqld  Ver {version} for Linux on x86_64'\n");
            std::fs::write(&options.mysqld, script).expect("written");
            std::fs::set_permissions(&options.mysqld, std::fs::Permissions::from_mode(0o755)).expect("made");
        };
        let given = || crate::disk::start_options(folder.path()).expect("options");
        says("8.0.36");
        renew_server_id(&options, 5).await.expect("nothing to do");
        assert!(given().is_empty());
        says("5.7.44-log");
        renew_server_id(&options, 5).await.expect("noted");
        assert_eq!(given(), ["--server-id=2147483653"]);
    }

    #[test]
    fn a_second_that_has_just_begun_is_no_lag() {
        assert_eq!([0, 1, 2, 61].map(behind_us), [0, 0, 1_000_000, 60_000_000]);
    }

    #[test]
    fn a_position_is_set_as_a_whole() {
        let set = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5".parse().expect("a set");
        assert_eq!(
            note_executed(&set),
            "SET @had = @@GLOBAL.gtid_executed; RESET MASTER; SET GLOBAL gtid_purged = CONCAT(@had, ',', \
             '3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5')"
        );
    }
}
