//! The mysqld process and its files. This crate runs no SQL, so it also works while the server is down.
//!
//! | Task | Entry point |
//! |---|---|
//! | Start, find, watch or stop the process | [`Mysqld`] |
//! | Read the option file | [`Defaults`] |
//! | Read the GTID position of a stopped server | [`position_on_disk`] |
//! | Remove transactions that only a crashed primary has | [`binlog_tail_outside`], [`keep_tail`], [`Rewind`] |

mod changed_tables;
mod logs;
mod mount_record;
mod options;
mod process;
mod quarantine;
mod rewind;

pub use changed_tables::Table;
pub use logs::DiskLimits;
pub use logs::classify::judge_transactions;
pub use logs::continuity::{is_applied, last_in_domain};
pub use logs::encrypted::EventLister;
pub use logs::error::DiskError;
pub use logs::live::{LogFile, before_file, log_files};
pub use logs::position::{DiskPosition, FileSeen, position_on_disk, server_uuid_in};
pub use logs::ranges::{FileRange, relay_ranges};
pub use logs::relay_backlog::{RelayRest, relay_rest};
pub use logs::replica_tail::{ReplicaTail, first_unapplied, replica_tail, save_relay_logs};
pub use logs::shutdown::{ended_cleanly, has_shut_down};
pub use logs::tail::{BinlogTail, binlog_tail_outside, errant_tail};
pub use logs::xa::{LoggedPrepare, XaRepair, XaRepairs, XaState};
pub use mount_record::{disk_missing, forget_disk, note_disk};
pub use options::Defaults;
pub use options::mysqld_safe::{SafeSection, left_to_mysqld_safe};
pub use options::persisted::close_at_start;
pub use options::safe_start::open_start;
pub use process::arguments::has_memory_for_appliers;
pub use process::data_dir::folder_of;
pub use process::error::StartError;
pub use process::exit::{ExitRecord, shutdown_had_begun};
pub use process::find::{hold_all_below, hold_by_folder, works_in_folder};
pub use process::mysql57::renew_server_id;
pub use process::program::{joined, spawn, version_of};
pub use process::start::user;
pub use process::watch::{ExitSeen, Mysqld, SeenBy};
pub use process::{MysqldOptions, find_mysqld};
pub use quarantine::summary::{Dropped, DroppedTransaction, QuarantineSummary, kind_in_words};
pub use quarantine::{QuarantineError, keep_tail, kept_bytes, quarantine_of, read_summary};
pub use rewind::identity::{keep_server_id, rename_server};
pub use rewind::{REWIND_STEPS, Rewind, RewindError, start_options};
