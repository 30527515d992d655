//! W4: the folder in which a copy is made, and what is left of one that came to nothing, or of old data that was being
//! removed.

use super::{blocking, model};
use xenon_mysql::{CopyError, Layout, MysqldOptions, Scratch, WorkFolder, end_marked};

/// Part of the folder's name.
const WORK: &str = "xenon-rebuild";
/// The name that an earlier version gave it, whosever data folders lay there.
const SHARED: &str = ".xenon-rebuild";

/// Makes it, or takes it as it was left. Blocking.
pub(super) fn open(layout: &Layout) -> Result<WorkFolder, CopyError> {
    WorkFolder::open(layout.beside(), &layout.own_name(WORK), &model(layout).0)
}

/// Checks that nothing else has its name. Blocking.
pub(super) fn check_name(layout: &Layout) -> Result<(), CopyError> {
    WorkFolder::check_name(layout.beside(), &layout.own_name(WORK))
}

/// Makes it, with nothing in it of an earlier try, or of an agent that was killed.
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
    // It takes room, and is in the way of nothing else.
    if let Err(error) = remove_rest(&layout).await {
        tracing::warn!(error, "leftovers of an earlier rebuild beside the data folder could not be removed");
    }
    Ok((layout, work))
}

pub(super) async fn clear(work: &WorkFolder) -> Result<(), String> {
    let work = work.clone();
    blocking(move || ["data", "scratch-data"].iter().try_for_each(|name| work.clear(name))).await
}

/// Ends what works there, and removes it with all else that rebuilds have left.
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

/// Old data that was being removed, and the work folder of an earlier version.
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

/// What an earlier version has left, where it cannot be another node's. Blocking.
fn shared(layout: &Layout) -> Option<WorkFolder> {
    WorkFolder::find(layout.beside(), SHARED).filter(|_| !layout.inside && layout.is_alone())
}
