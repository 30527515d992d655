//! Initializes the data directory before mysqld starts, if the node is new.

use super::{accounts, application, arguments};
use crate::io::Context;
use crate::io::store::status_of;
use anyhow::{Context as _, Result, bail};
use std::path::Path;
use std::sync::Arc;
use tokio::task::spawn_blocking;
use xenon_api::EventKind;
use xenon_backup::NewData;
use xenon_mysqld::{
    Defaults, MysqldOptions, disk_missing, holds_data, holds_databases, program_dialect, recorded_data_dir,
    renew_server_id,
};

/// Applies `bootstrap.initialize`, and returns the additional arguments for mysqld.
pub(in crate::io) async fn prepare_start(context: &Context, options: &MysqldOptions) -> Result<Vec<String>> {
    if !context.config.bootstrap.initialize {
        return Ok(Vec::new());
    }
    let dialect = program_dialect(&options.mysqld).await?;
    let (owned, file) = (options.clone(), options.defaults_file.display());
    let defaults = spawn_blocking(move || Defaults::of(&owned))
        .await?
        .with_context(|| format!("cannot read {file} (mysql.defaults-file)"))?;
    let data =
        defaults.data_dir().with_context(|| format!("bootstrap.initialize needs a datadir in {file}"))?;
    let failed = || format!("cannot initialize the data directory {}", data.display());
    NewData::recover(options).await.with_context(failed)?;
    if is_new(context, options, &data).await? {
        context.events.push(EventKind::Mysqld, format!("initializing the data directory {}", data.display()));
        initialize(context, options).await.with_context(failed)?;
        context.events.push(EventKind::Mysqld, "the data directory is initialized".to_owned());
    }
    let config = Arc::clone(&context.config);
    spawn_blocking(move || arguments::missing(&config, &dialect, &defaults)).await?
}

/// Returns whether the data directory is initialized, has no database, and was never in use.
pub(crate) async fn is_empty_on_disk(context: &Context) -> bool {
    if !context.config.bootstrap.initialize {
        return false;
    }
    let options = context.mysqld_options(None);
    let is_empty = move || {
        let data = Defaults::of(&options).ok().and_then(|defaults| defaults.data_dir());
        recorded_data_dir(&options).is_none()
            && data.is_some_and(|data| holds_data(&data) && !holds_databases(&data))
    };
    spawn_blocking(is_empty).await.unwrap_or(false)
}

/// Returns whether the data is missing because the node never had any. A member that has lost its data is rebuilt
/// instead (W4), so that an empty server never takes the place of one that has acknowledged transactions.
async fn is_new(context: &Context, options: &MysqldOptions, data: &Path) -> Result<bool> {
    let (options, data) = (options.clone(), data.to_owned());
    let (is_empty, has_served) = spawn_blocking(move || {
        (!holds_data(&data) && disk_missing(&options).is_none(), recorded_data_dir(&options).is_some())
    })
    .await?;
    Ok(is_empty && (!has_served || status_of(context, &context.me).await?.cluster.is_none()))
}

async fn initialize(context: &Context, options: &MysqldOptions) -> Result<()> {
    let accounts = accounts::for_new_data(&context.config_in_use());
    let new = tokio::select! {
        new = Box::pin(NewData::create(options, &accounts)) => new?,
        () = context.bootstrap.stopped() => bail!("the agent is stopping"),
    };
    let meta_dir = options.meta_dir.clone();
    spawn_blocking(move || application::reset(&meta_dir)).await??;
    let meta_dir = options.meta_dir.clone();
    spawn_blocking(move || arguments::generate_server_id(&meta_dir)).await??;
    renew_server_id(options, rand::random()).await?;
    Ok(new.install().await?)
}
