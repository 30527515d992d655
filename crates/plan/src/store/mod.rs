//! Decisions about the backup store: what is restorable, what expires, who may write, and when a gap is recorded.
//!
//! The `archive` crate reads and writes the store, and the simulator runs the same decisions against a failing one.

mod catalog;
mod founding;
mod gap;
mod position;
mod records;
mod retention;
mod takeover;

pub use catalog::{Catalog, Gap, Idle, Span, Window, consecutive};
pub use founding::{Founding, OwnStore, RestorePoint};
pub use gap::{GapWatch, Supply};
pub use position::Position;
pub use records::{Backup, BackupInfo, Defect, Header, History, ServerSetup, is_later_series};
pub use retention::{Disagreement, Expiry, agreed_keep_ms, expiries};
pub use takeover::{Claim, Predecessor, Takeover, TakeoverWatch, silence_ms};
