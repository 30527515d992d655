//! W4: manages a rebuild's work directory, and removes the leftovers of failed copies and interrupted deletions.

use std::path::{Path, PathBuf};

use xenon_mysqld::MysqldOptions;

use crate::task::blocking;
use crate::{CopyError, Layout, Scratch, WorkDir, kill_tools_of};

/// Part of the work directory's name.
const WORK: &str = "xenon-rebuild";

/// Creates the work directory or opens the existing one. Blocking.
pub fn open(layout: &Layout) -> Result<WorkDir, CopyError> {
    WorkDir::open(layout.work_parent(), &layout.entry_name(WORK), &ownership_source(layout).0)
}

/// Checks that no unrelated file has the work directory's name. Blocking.
pub fn check_name(layout: &Layout) -> Result<(), CopyError> {
    WorkDir::check_name(layout.work_parent(), &layout.entry_name(WORK))
}

/// Opens the work directory, and clears the processes and files of earlier attempts.
pub async fn open_empty(options: &MysqldOptions) -> Result<(Layout, WorkDir), CopyError> {
    let options = options.clone();
    let (layout, work) = blocking(move || {
        let layout = Layout::of(&options)?;
        let work = open(&layout)?;
        Ok((layout, work))
    })
    .await?;
    kill_processes(&work).await?;
    clear(&work).await?;
    // These leftovers only waste space, so a failure is not fatal.
    if let Err(error) = remove_leftovers(&layout).await {
        tracing::warn!(%error, "leftovers of an earlier rebuild beside the data directory could not be removed");
    }
    Ok((layout, work))
}

/// Removes the copy and the scratch data.
pub async fn clear(work: &WorkDir) -> Result<(), CopyError> {
    let work = work.clone();
    blocking(move || ["data", "scratch-data"].iter().try_for_each(|name| work.clear(name))).await
}

/// Kills the processes in the work directory, then removes it and all other leftovers of rebuilds.
pub async fn remove(options: &MysqldOptions) -> Result<(), CopyError> {
    let options = options.clone();
    let (layout, work) = blocking(move || {
        let layout = Layout::of(&options)?;
        let work = WorkDir::find(layout.work_parent(), &layout.entry_name(WORK));
        Ok((layout, work))
    })
    .await?;
    if let Some(work) = work {
        kill_processes(&work).await?;
        blocking(move || work.remove()).await?;
    }
    remove_leftovers(&layout).await
}

/// Removes partly deleted old data.
async fn remove_leftovers(layout: &Layout) -> Result<(), CopyError> {
    let layout = layout.clone();
    blocking(move || layout.finish_removing()).await
}

/// Kills the backup tools and scratch servers of the directory.
pub async fn kill_processes(work: &WorkDir) -> Result<(), CopyError> {
    kill_tools_of(work.path()).await?;
    Scratch::kill_stale(work.path()).await.map(drop)
}

/// Returns the directory whose owner and mode the copy inherits: the data directory (with `true`), or its parent if the
/// data directory is missing.
pub fn ownership_source(layout: &Layout) -> (PathBuf, bool) {
    match layout.data.exists() {
        true => (layout.data.clone(), true),
        false => (layout.data.parent().unwrap_or(Path::new("/")).to_owned(), false),
    }
}
