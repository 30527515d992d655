//! A logical copy waits or fails rather than being wrong or blocking the primary.

use anyhow::{Context, Result, ensure};
use xenon_backup::{CopyError, Export, Load, Scratch, ScratchOptions, WorkDir};
use xenon_mysql::{MysqlClient, MysqlClientOptions};
use xenon_mysqld::MysqldOptions;
use xenon_testkit::{Flavor, LocalCluster};
use xenon_tests::{COMES_UP, HEALS, options_of};

async fn read_all(mut export: Export) -> Result<Vec<u8>, CopyError> {
    let mut stream = Vec::new();
    while let Some(piece) = export.next().await? {
        stream.extend(piece);
    }
    Ok(stream)
}

async fn load_error(cluster: &LocalCluster, stream: &[u8]) -> Result<String> {
    let node = cluster.node(0)?;
    let work = WorkDir::open(&node.dir, "load", &node.data())?;
    let mysqld = MysqldOptions {
        mysqld: cluster.base().mysqld.clone(),
        defaults_file: node.defaults_file(),
        extra_args: Vec::new(),
        data_dir: None,
        user: None,
        meta_dir: node.meta(),
    };
    let options = ScratchOptions::new(mysqld, work.clone(), 32);
    let mut load = Load::start(&options, &work.path().join("data")).await?;
    load.write(stream.to_vec()).await?;
    let result = load.finish().await;
    Scratch::kill_stale(work.path()).await?;
    work.remove()?;
    Ok(result.err().context("a damaged stream was accepted")?.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_for_xa_detects_damage_and_gives_way_to_ddl() -> Result<()> {
    let cluster = LocalCluster::create(options_of(Flavor::MariaDb, 1)?)?;
    cluster.serve(COMES_UP).await?;
    let (node, admin) = (cluster.node(0)?, cluster.accounts().admin);
    let client = MysqlClient::new(MysqlClientOptions {
        host: node.address.to_string(),
        port: node.mysql_port,
        socket: Some(node.socket()),
        user: admin.user,
        password: admin.password.as_str().into(),
        connect_deadline: HEALS,
    });
    let mut sql = cluster.admin(0).await?;
    sql.run("CREATE TABLE app.t (v LONGTEXT)", HEALS).await?;
    sql.run("XA START 'x'; INSERT INTO app.t VALUES ('in-doubt'); XA END 'x'; XA PREPARE 'x'", HEALS).await?;
    let mut observer = cluster.admin(0).await?;
    let mut checks =
        async || observer.row::<(String, u64)>("SHOW GLOBAL STATUS LIKE 'Com_xa_recover'", HEALS).await;
    let before = checks().await?.1;
    let export = Export::start(&client, 0).await?;
    let retries = async || checks().await.ok().filter(|(_, count)| *count > before + 3);
    cluster.wait_until(HEALS, "the export waits for the prepared branch", retries).await?;
    sql.run("XA COMMIT 'x'", HEALS).await?;
    let mut stream = read_all(export).await?;
    let row =
        stream.windows(8).position(|bytes| bytes == b"in-doubt").context("the branch's row is missing")?;

    let error = load_error(&cluster, &stream[..stream.len() - 1]).await?;
    ensure!(error.contains("truncated"), "{error}");
    stream[row] = b'o';
    let error = load_error(&cluster, &stream).await?;
    ensure!(error.contains("`app`.`t`") && error.contains("in column(s) `v`"), "{error}");

    // The table is larger than the export's queue, which nobody reads meanwhile.
    sql.run("INSERT INTO app.t SELECT REPEAT('x', 1 << 20) FROM app.seq_1_to_20", HEALS).await?;
    let mut export = Export::start(&client, 0).await?;
    export.next().await?;
    sql.run("DROP TABLE app.t", HEALS).await?;
    let result = read_all(export).await.map(|stream| stream.len());
    ensure!(matches!(result, Err(CopyError::DonorBusy { .. })), "{result:?}");
    cluster.end()
}
