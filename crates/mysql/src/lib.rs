//! The client of one MySQL server: dialects, probes with deadlines, the mysqld process.
//!
//! | to | go through |
//! |---|---|
//! | observe the server | [`MysqlClient::observe`] |
//! | see whether it still serves | [`MysqlClient::probe`] |
//! | change something | [`MysqlClient::control`], one at a time, then the methods of [`Control`] |
//! | see who holds locks, and end sessions | [`MysqlClient::lock_waits`], [`MysqlClient::end_sessions`] |
//! | make room in the binlog | [`MysqlClient::purge_binlogs`] |
//! | start, find, watch or end the process | [`Mysqld`] |
//! | cut off what only a dead primary has | [`binlog_tail_outside`], [`keep_tail`], [`Rewind`] |
//! | compare tables of two servers | [`MysqlClient::snapshot`], [`Control::apply_until`] |
//! | copy a server's data, prove a copy, put it in place | [`MysqlClient::clone_data`], [`Scratch`], [`Swap`] |
//! | copy by stream with xtrabackup or mariabackup | [`find_backup_tools`], [`BackupSender`], [`BackupReceiver`], [`prepare_copy`], [`finalize_copy`] |
//! | copy over SQL, without a tool | [`Export`], [`Load`] |
//! | make a backup, check it, bring it back | [`take_backup`], [`check_backup`], [`copy_backup`] |
//! | see and enable scheduled events | [`MysqlClient::doings`], [`MysqlClient::enable_event`] |
//! | make, drop and list accounts, set variables | [`MysqlClient::create_account`], [`MysqlClient::set_globals`] |
//! | check a server's settings | [`MysqlClient::settings`], [`rights_at`] |
//! | see whom another host's server follows | [`source_at`] |
//! | know what a dead server has | [`MysqlClient::log_paths`] while it lives, then [`position_on_disk`] |
//!
//! Nothing here decides: the plan decides, and this crate carries it out within a deadline or says why not.

mod abandoned;
mod accounts;
mod acknowledging;
mod applier_tables;
mod backup;
mod check_up;
mod client_activity;
mod commits;
mod connections;
mod control;
mod copy;
mod databases;
mod dialect;
mod disk;
mod duties;
mod error;
mod greeting;
mod lag;
mod link;
mod literal;
mod locks;
mod logical;
mod logins;
mod mariadb;
mod mysql57;
mod mysql_client;
mod observe;
mod options;
mod peer_tls;
mod persisted;
mod places;
mod process;
mod purge;
mod quarantine;
mod redact;
mod replace;
mod session;
mod set_globals;
mod snapshot;
mod space_waiters;
mod stream;
mod touched;
mod wake;
mod work;

pub use accounts::{AccountError, AccountRights, AccountRow};
pub use backup::{
    BackupDestination, BackupFile, BackupOrigin, BackupPhase, BackupProgress, BackupRequest, Manifest,
    ServerKind, abandon_backup, backup_method, check_backup, check_backup_source, check_backup_target,
    copy_backup, read_backup, take_backup,
};
pub use check_up::{ServerSettings, ServerThread, is_encrypted_at, rights_at, source_at};
pub use control::{
    Applied, Control, Ended, Frozen, MarkerWritten, ReadOnlyOutcome, RescueFiles, SEMI_SYNC_TIMEOUT_MS,
    StillWriting, Stopped,
};
pub use copy::{
    CloneFrom, CloneLimits, CloneRequest, Cloned, CopyError, CopyProgress, Donor, ExternalFiles, FolderFacts,
    Keyring, Layout, LeftOut, LogsOutside, Scratch, ScratchOptions, ServerFacts, Swap, SwapState, WorkFolder,
    check_complete, check_keys, clone_missing, folder_facts, keep_settings, own_like, strip_identity,
    sync_all, sync_made_at_start, while_kept_down,
};
pub use databases::{Databases, Tables};
pub use dialect::{Dialect, Family, ServerVersion, Words};
pub use disk::{
    BinlogTail, DiskError, DiskLimits, DiskPosition, FileRange, FileSeen, OldData, REWIND_STEPS, RelayRest,
    ReplicaTail, Rewind, RewindError, binlog_tail_outside, ended_cleanly, has_shut_down, judge_transactions,
    keep_dropped, keep_server_id, position_on_disk, relay_ranges, relay_rest, rename_server, replica_tail,
    start_options,
};
pub use logical::{Export, Load};
pub use mariadb::copies::written_at;
pub use mariadb::definers::PrivilegedObject;
pub use mysql_client::MysqlClient;
pub use mysql57::renew_server_id;
pub use options::{MysqlClientOptions, Secret};
pub use peer_tls::PeerTls;
pub use persisted::open_start;
pub use process::{
    Defaults, ExitRecord, ExitSeen, Mysqld, MysqldOptions, SeenBy, StartError, disk_missing, find_mysqld,
    folder_of, forget_disk, has_memory_for_appliers, left_to_mysqld_safe, mysqld_version, note_disk,
    shutdown_had_begun,
};
pub use quarantine::{
    Dropped, DroppedTransaction, QuarantineError, Summary as QuarantineSummary, keep_tail, kept_bytes,
    kind_in_words, quarantine_of, read_summary,
};
pub use set_globals::{GlobalFound, GlobalTo, GlobalValue, NOT_KEPT};
pub use snapshot::Snapshot;
pub use stream::{
    BackupReceiver, BackupSender, BackupToolPaths, BackupTools, CopyPosition, ServeRequest, StreamError,
    StreamLimits, StreamSettings, Tool, end_marked, finalize_copy, find_backup_tools, forget_given,
    give_to_server, memory_bytes, prepare_copy, read_position, tidy_copy,
};
pub use touched::Table;
pub use xenon_binlog::Transaction as TailTransaction;
pub use xenon_plan::{
    BinlogPosition, Committing, Ensured, Judged, LogPaths, Purged, RestartDecision, RestartPolicy, Search,
    ServerPaths, SqlError,
};
