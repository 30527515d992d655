//! Quarantines the transactions that exist only in the data that a rebuild replaced (W3).

use std::path::{Path, PathBuf};
use xenon_plan::HostError;
use xenon_plan::repeat::Circumstances;

use xenon_binlog::add_received;
use xenon_gtid::{Count, GtidSet};
use xenon_mysqld::{
    BinlogTail, Defaults, DiskError, DiskLimits, Dropped, MysqldOptions, errant_tail, quarantine_tail,
    rewound_gtids, server_uuid_in,
};

use crate::task::blocking;
use crate::{CopyError, Swap};

/// The replaced data of a rebuild, and the details for its quarantine summary.
#[derive(Debug, Clone)]
pub struct OldData {
    /// The node's mysqld program and options.
    pub mysqld: MysqldOptions,
    /// The completed swap, which locates the old data. No mysqld runs there.
    pub swap: Swap,
    /// The agent's state directory.
    pub meta_dir: PathBuf,
    /// GTIDs of the old data that the leader lacked.
    pub errant: GtidSet,
    /// The GTIDs that this node has executed on its new data.
    pub known: GtidSet,
    /// The markers of all terms. They contain no data, and those of failed terms may be in no other log.
    pub markers: GtidSet,
    /// This node.
    pub node: String,
    /// The operation, such as `rebuild`, for the quarantine directory's name.
    pub reason: String,
    /// The reason for dropping the transactions, as a sentence.
    pub why: String,
    /// The facts that decide which of the transactions may be repeated.
    pub circumstances: Circumstances,
}

/// The reason why the transactions of old data cannot be saved.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum QuarantineError {
    #[error("its binary log contains none of them")]
    NotLogged,
    #[error("its binary log lacks {missing} of them")]
    Incomplete { missing: Count },
    #[error("some of them were in binary log files that are purged")]
    Purged,
    #[error("it has binary logs of several names")]
    AmbiguousName,
    #[error("its binary log has {} MiB from there on, and no more than {} are kept", bytes >> 20, bytes_max >> 20)]
    TooLarge { bytes: u64, bytes_max: u64 },
    #[error(transparent)]
    Io(#[from] HostError),
}

/// Quarantines the old binary log from the first transaction that the new data lacks. Returns the quarantine directory,
/// or `None` if there is no such transaction. Only the log has to exist.
///
/// # Errors
/// The log is encrypted, damaged or incomplete, or its tail exceeds `bytes_max`. The caller must then keep the old
/// data.
pub async fn quarantine_old_data(
    old: &OldData,
    bytes_max: u64,
    limits: DiskLimits,
) -> Result<Option<PathBuf>, QuarantineError> {
    // A rewind that has failed may have cut its tail from the log all the same. That tail is in quarantine already.
    let meta_dir = old.meta_dir.clone();
    let rewound = run_blocking(move || Ok(rewound_gtids(&meta_dir))).await?;
    let saved = old.known.union(&old.markers).union(&rewound);
    // Read the log even if this set is empty: more errant transactions may have followed.
    let wanted = old.errant.subtract(&saved);
    let of = old.clone();
    let files = run_blocking(move || binlog_files(&of)).await?;
    let (tail, wanted) =
        errant_tail(old.swap.old(), files, saved, wanted, limits).await.map_err(describe_error)?;
    let Some(tail) = tail else {
        return if wanted.is_empty() { Ok(None) } else { Err(QuarantineError::NotLogged) };
    };
    // A MariaDB GTID implies all earlier GTIDs of the same server.
    let mut found = tail.gtids.clone();
    tail.transactions.iter().filter_map(|(_, it)| it.gtid).for_each(|gtid| add_received(&mut found, gtid));
    let missing = wanted.subtract(&found);
    if !missing.is_empty() {
        return Err(QuarantineError::Incomplete { missing: missing.counted() });
    }
    let old = old.clone();
    run_blocking(move || keep(&old, &tail, bytes_max)).await.map(Some)
}

fn describe_error(error: DiskError) -> QuarantineError {
    match error {
        DiskError::NotInTheFiles { .. } => QuarantineError::Purged,
        error => HostError::of(error).into(),
    }
}

/// Lists the old data's binary log files, if any.
pub(crate) fn binlog_files(old: &OldData) -> Result<Vec<PathBuf>, QuarantineError> {
    let file = &old.mysqld.defaults_file;
    let defaults = Defaults::of(&old.mysqld)
        .map_err(|error| HostError::from(format!("{} cannot be read: {error}", file.display())))?;
    let base = match defaults.value("log_bin") {
        Some(base) => base.to_owned(),
        None if defaults.has("log_bin") => match default_binlog_base(old.swap.old())? {
            Some(base) => base,
            None => return Ok(Vec::new()),
        },
        None => "binlog".to_owned(),
    };
    Ok(old.swap.old_log(&base).map_err(HostError::of)?)
}

/// Finds the default base name `HOST-bin`, which applies when `log-bin` has no value.
fn default_binlog_base(dir: &Path) -> Result<Option<String>, QuarantineError> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let hosts = names.filter_map(|name| name.strip_suffix("-bin.index").map(str::to_owned));
    let mut bases = hosts.filter(|host| !host.ends_with("-relay"));
    match (bases.next(), bases.next()) {
        (Some(_), Some(_)) => Err(QuarantineError::AmbiguousName),
        (host, _) => Ok(host.map(|host| format!("{host}-bin"))),
    }
}

fn keep(old: &OldData, tail: &BinlogTail, bytes_max: u64) -> Result<PathBuf, QuarantineError> {
    let length = |path: &PathBuf| std::fs::metadata(path).map(|meta| meta.len());
    let lengths: Result<Vec<u64>, _> = tail.files().map(length).collect();
    let lengths =
        lengths.map_err(|error| HostError::from(format!("its binary log cannot be read: {error}")))?;
    let bytes =
        lengths.iter().fold(0_u64, |sum, bytes| sum.saturating_add(*bytes)).saturating_sub(tail.start);
    if bytes > bytes_max {
        return Err(QuarantineError::TooLarge { bytes, bytes_max });
    }
    let uuid = server_uuid_in(old.swap.old()).ok().flatten();
    let dropped = Dropped {
        reason: old.reason.clone(),
        why: old.why.clone(),
        node: old.node.clone(),
        server_uuid: uuid.map_or_else(|| "unknown".to_owned(), |uuid| uuid.to_string()),
    };
    let evidence = old.circumstances.evidence(&tail.preceding);
    Ok(quarantine_tail(&old.meta_dir, tail, dropped, &evidence).map_err(HostError::of)?)
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, QuarantineError> + Send + 'static,
) -> Result<T, QuarantineError> {
    blocking(move || Ok::<_, CopyError>(work())).await.map_err(HostError::of)?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Layout;
    use std::time::Duration;

    const LIMITS: DiskLimits = DiskLimits { bytes_max: 1 << 20, deadline: Duration::from_secs(10) };

    /// A node whose data directory is lost, with these lines in its options, after the swap.
    fn old_data(root: &Path, lines: &str) -> OldData {
        let (data, copy) = (root.join("data"), root.join("copy"));
        std::fs::create_dir_all(&copy).expect("create");
        let defaults_file = root.join("my.cnf");
        std::fs::write(&defaults_file, format!("[mysqld]\ndatadir={}\n{lines}\n", data.display()))
            .expect("write");
        let mysqld = MysqldOptions {
            data_dir: None,
            mysqld: crate::test_mysqld(),
            defaults_file,
            extra_args: vec![],
            user: None,
            meta_dir: root.to_owned(),
        };
        let swap = Swap::plan(Layout::of(&mysqld).expect("layout"), &copy, "1").expect("plan");
        swap.forward().expect("forward");
        OldData {
            mysqld,
            swap,
            meta_dir: root.to_owned(),
            errant: GtidSet::new(),
            known: GtidSet::new(),
            markers: GtidSet::new(),
            node: "n".to_owned(),
            reason: "rebuild".to_owned(),
            why: String::new(),
            circumstances: Circumstances::default(),
        }
    }

    #[tokio::test]
    async fn unreadable_log_is_an_error() {
        for (text, says) in [(None, None), (Some("no log at all"), Some("binlog.000001"))] {
            let dir = tempfile::tempdir().expect("directory");
            let root = std::fs::canonicalize(dir.path()).expect("canonical");
            std::fs::create_dir(root.join("logs")).expect("create");
            if let Some(text) = text {
                std::fs::write(root.join("logs/binlog.000001"), text).expect("write");
            }
            let kept = quarantine_old_data(&old_data(&root, "log-bin=../logs/binlog"), 1 << 20, LIMITS).await;
            match says {
                None => assert!(matches!(kept, Ok(None)), "there is none: {kept:?}"),
                Some(says) => {
                    assert!(kept.as_ref().is_err_and(|why| why.to_string().contains(says)), "{kept:?}")
                }
            }
        }
    }

    /// With a GTID of MariaDB a server has all numbers before it, and most of them are no transactions.
    #[tokio::test]
    async fn mariadb_transactions_are_kept_by_their_last_numbers() {
        let dir = tempfile::tempdir().expect("directory");
        let root = std::fs::canonicalize(dir.path()).expect("canonical");
        std::fs::create_dir(root.join("logs")).expect("create");
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../binlog/tests/fixtures/mariadb-10.11");
        for number in 1..=3 {
            let name = format!("bin.00000{number}");
            std::fs::copy(fixtures.join(&name), root.join("logs").join(&name)).expect("copy");
        }
        let set = |text: &str| xenon_gtid::mariadb::set_of(text).expect("positions");
        let mut old = old_data(&root, "log-bin=../logs/bin");
        // The new data has only the rows before the first term, so the missing transactions start with that term's
        // marker.
        old.known = set("0-1-8,3-1-1");
        old.errant = set("0-1-1099511627795").subtract(&old.known);
        let kept = quarantine_old_data(&old, 1 << 20, LIMITS).await.expect("kept").expect("a directory");
        let summary = xenon_mysqld::read_summary(&kept).expect("a summary");
        assert_eq!((summary.count, summary.gtids.count()), (20, 20));

        old.errant = set("0-1-1099511627795,0-2-1").subtract(&old.known);
        let error = quarantine_old_data(&old, 1 << 20, LIMITS).await.expect_err("one is not there");
        assert!(matches!(error, QuarantineError::Incomplete { missing: Count::Exact(1) }), "{error}");

        old.known = set("0-1-1099511627795,3-1-9");
        old.errant = set("0-1-1099511627799").subtract(&old.known);
        let kept = quarantine_old_data(&old, 1 << 20, LIMITS).await;
        assert!(matches!(kept, Ok(None)), "these commits failed on a full disk: {kept:?}");
    }

    #[tokio::test]
    async fn a_tail_that_a_rewind_has_quarantined_need_not_be_in_the_log() {
        let dir = tempfile::tempdir().expect("directory");
        let root = std::fs::canonicalize(dir.path()).expect("canonical");
        std::fs::create_dir(root.join("logs")).expect("create");
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../binlog/tests/fixtures/mariadb-10.11");
        for name in ["bin.000001", "bin.000002", "bin.000003"] {
            std::fs::copy(fixtures.join(name), root.join("logs").join(name)).expect("copy");
        }
        let set = |text: &str| xenon_gtid::mariadb::set_of(text).expect("positions");
        let mut old = old_data(&root, "log-bin=../logs/bin");
        old.known = set("0-1-1099511627793,3-1-9");
        old.errant = set("0-1-1099511627795").subtract(&old.known);
        let rewind = OldData { reason: xenon_mysqld::REWIND_REASON.to_owned(), ..old.clone() };
        let tail = quarantine_old_data(&rewind, 1 << 20, LIMITS).await.expect("kept").expect("a directory");
        for file in binlog_files(&old).expect("the logs") {
            std::fs::remove_file(file).expect("remove");
        }
        let kept = quarantine_old_data(&old, 1 << 20, LIMITS).await;
        assert!(matches!(kept, Ok(None)), "{kept:?}");
        std::fs::remove_dir_all(tail).expect("remove");
        quarantine_old_data(&old, 1 << 20, LIMITS).await.expect_err("the tail is nowhere");
    }

    #[test]
    fn logs_named_after_the_host_are_found() {
        let dir = tempfile::tempdir().expect("directory");
        assert_eq!(default_binlog_base(dir.path()).expect("no error"), None);
        for name in ["db1-bin.index", "db1-bin.000001", "db1-relay-bin.index"] {
            std::fs::write(dir.path().join(name), "").expect("write");
        }
        assert_eq!(default_binlog_base(dir.path()).expect("one name").as_deref(), Some("db1-bin"));
        std::fs::write(dir.path().join("db2-bin.index"), "").expect("write");
        assert!(default_binlog_base(dir.path()).is_err(), "the host had another name before");
    }
}
