//! W4: manages a rebuild's work directory, and removes the leftovers of failed copies and interrupted deletions.

use super::{blocking, ownership_source};
use xenon_backup::{CopyError, Layout, Scratch, WorkFolder, end_marked};
use xenon_mysqld::MysqldOptions;

/// Part of the work directory's name.
const WORK: &str = "xenon-rebuild";
/// An earlier version used this one name for all data directories with the same parent.
const SHARED: &str = ".xenon-rebuild";

/// Creates the work directory or opens the existing one. Blocking.
pub(super) fn open(layout: &Layout) -> Result<WorkFolder, CopyError> {
    WorkFolder::open(layout.beside(), &layout.own_name(WORK), &ownership_source(layout).0)
}

/// Checks that no unrelated file has the work directory's name. Blocking.
pub(super) fn check_name(layout: &Layout) -> Result<(), CopyError> {
    WorkFolder::check_name(layout.beside(), &layout.own_name(WORK))
}

/// Opens the work directory, and clears the processes and files of earlier attempts.
pub(super) async fn open_empty(options: &MysqldOptions) -> Result<(Layout, WorkFolder), String> {
    let options = options.clone();
    let (layout, work) = blocking(move || {
        let layout = Layout::of(&options)?;
        let work = open(&layout)?;
        Ok((layout, work))
    })
    .await?;
    end(&work).await?;
    clear(&work).await?;
    // These leftovers only waste space, so a failure is not fatal.
    if let Err(error) = remove_rest(&layout).await {
        tracing::warn!(error, "leftovers of an earlier rebuild beside the data folder could not be removed");
    }
    Ok((layout, work))
}

pub(super) async fn clear(work: &WorkFolder) -> Result<(), String> {
    let work = work.clone();
    blocking(move || ["data", "scratch-data"].iter().try_for_each(|name| work.clear(name))).await
}

/// Kills the processes in the work directory, then removes it and all other leftovers of rebuilds.
pub(super) async fn remove(options: &MysqldOptions) -> Result<(), String> {
    let options = options.clone();
    let (layout, work) = blocking(move || {
        let layout = Layout::of(&options)?;
        let work = WorkFolder::find(layout.beside(), &layout.own_name(WORK));
        Ok((layout, work))
    })
    .await?;
    if let Some(work) = work {
        end(&work).await?;
        blocking(move || work.remove()).await?;
    }
    remove_rest(&layout).await
}

/// Removes partly deleted old data and an earlier version's work directory.
async fn remove_rest(layout: &Layout) -> Result<(), String> {
    let layout = layout.clone();
    let shared = blocking(move || {
        layout.finish_removing()?;
        Ok(shared(&layout))
    })
    .await?;
    let Some(shared) = shared else { return Ok(()) };
    end(&shared).await?;
    blocking(move || shared.remove()).await
}

pub(super) async fn end(work: &WorkFolder) -> Result<(), String> {
    end_marked(work.path()).await.map_err(|error| error.to_string())?;
    Scratch::end_stale(work.path()).await.map(drop).map_err(|error| error.to_string())
}

/// Finds an earlier version's work directory, unless it could belong to another node. Blocking.
fn shared(layout: &Layout) -> Option<WorkFolder> {
    WorkFolder::find(layout.beside(), SHARED).filter(|_| !layout.inside && layout.is_alone())
}
