//! Copying a server's data: CLONE, the scratch server that receives or proves a copy, facts of a copied directory, and
//! the swap of one data directory for another.
//!
//! | to | go through |
//! |---|---|
//! | copy all data of a server into a new directory | [`MysqlClient::clone_data`](crate::MysqlClient::clone_data) |
//! | receive a copy where the node's own mysqld cannot run | [`Scratch::start_empty`] |
//! | prove that a copy starts, and read its GTID set | [`Scratch::start_on`], then [`Scratch::facts`] |
//! | make a directory that is surely ours to remove | [`WorkFolder`] |
//! | put a copy in the place of the data directory, and undo it | [`Layout`], then [`Swap`] |
//!
//! Nothing here removes a data directory: [`Swap`] renames the old one, and [`WorkFolder::remove`] removes nothing that
//! it has not made (W4).

mod blank;
mod clone;
mod donor;
mod donor_plugins;
mod engine_files;
mod error;
mod external;
mod facts;
mod kept;
mod kept_down;
mod keyring;
mod layout;
mod progress;
mod required_keys;
mod scratch;
mod swap;
mod work_folder;

pub(crate) use facts::{is_of_57, is_of_mariadb, set_owner, walk};
pub(crate) use required_keys::required_keys;
pub(crate) use scratch::blocking;
pub(crate) use work_folder::{MARK, sync_folder};

pub use clone::{CloneFrom, CloneLimits, CloneRequest, Cloned, Donor};
pub use donor::{LeftOut, clone_missing};
pub use error::CopyError;
pub use external::ExternalFiles;
pub use facts::{
    FolderFacts, ServerFacts, check_complete, folder_facts, own_like, strip_identity, sync_all,
    sync_made_at_start,
};
pub use kept::keep_settings;
pub use kept_down::while_kept_down;
pub use keyring::Keyring;
pub use layout::{Layout, LogsOutside};
pub use progress::CopyProgress;
pub use required_keys::check_keys;
pub use scratch::{Scratch, ScratchOptions};
pub use swap::{Swap, SwapState};
pub use work_folder::WorkFolder;
