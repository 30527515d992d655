//! The real HAProxy with docs/samples/haproxy.cfg, its addresses put in.

use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use xenon_testkit::{LocalCluster, Node, Sql};
use xenon_tests::{HEALS, STATEMENT_TIMEOUT};

/// The sample's ports. HAProxy binds them on the first node's address, which no other test uses.
const WRITE_PORT: u16 = 3307;
const READ_PORT: u16 = 3308;

pub(crate) struct Haproxy {
    child: Child,
    /// What a client takes for the primary.
    front: Node,
    /// And for a replica.
    reads: Node,
}

/// A client's session that was there before something happened.
pub(crate) struct Session(Sql);

impl Haproxy {
    /// `None` when it is not installed.
    pub(crate) async fn start(cluster: &LocalCluster) -> Result<Option<Haproxy>> {
        if !xenon_skip::has("haproxy") {
            return Ok(None);
        }
        // An ordinary user's PATH lacks /usr/sbin.
        let packaged = Path::new("/usr/sbin/haproxy");
        let program = if packaged.is_file() { packaged } else { Path::new("haproxy") };
        let file = config(cluster)?;
        let checked = Command::new(program).arg("-c").arg("-f").arg(&file).output()?;
        ensure!(
            checked.status.success(),
            "haproxy.cfg: {}{}",
            String::from_utf8_lossy(&checked.stdout),
            String::from_utf8_lossy(&checked.stderr)
        );
        let child = Command::new(program).arg("-db").arg("-f").arg(&file).stdin(Stdio::null()).spawn()?;
        let at = |port| anyhow::Ok(Node { mysql_port: port, ..cluster.node(0)? });
        let haproxy = Haproxy { child, front: at(WRITE_PORT)?, reads: at(READ_PORT)? };
        haproxy.serves(cluster, HEALS).await?;
        haproxy.gives_a_replica(cluster).await?;
        Ok(Some(haproxy))
    }

    /// Waits until a new client through it can write.
    pub(crate) async fn serves(&self, cluster: &LocalCluster, bound: Duration) -> Result<()> {
        let begun = Instant::now();
        let served = cluster
            .wait_until(bound, "a client through HAProxy is served", async || {
                let mut sql = Sql::connect(&self.front, &cluster.accounts().app).await.ok()?;
                let table = "CREATE TABLE IF NOT EXISTS app.through (id BIGINT AUTO_INCREMENT PRIMARY KEY)";
                sql.run(table, STATEMENT_TIMEOUT).await.ok()?;
                sql.run("INSERT INTO app.through () VALUES ()", STATEMENT_TIMEOUT).await.ok()
            })
            .await;
        println!("through HAProxy: served after {:.1} ms", begun.elapsed().as_secs_f64() * 1e3);
        served.map(drop)
    }

    /// All connections of a client that reads come to one replica.
    async fn gives_a_replica(&self, cluster: &LocalCluster) -> Result<()> {
        let mut last: Vec<String> = Vec::new();
        let one = cluster.wait_until(HEALS, "a client that reads stays with one replica", async || {
            let mut sql = Sql::connect(&self.reads, &cluster.accounts().app).await.ok()?;
            let at = "SELECT CONCAT(@@global.super_read_only, @@server_uuid)";
            let server: String = sql.row(at, STATEMENT_TIMEOUT).await.ok()?;
            last.retain(|earlier| *earlier == server && server.starts_with('1'));
            last.push(server);
            (last.len() > 5).then_some(())
        });
        one.await.map(drop)
    }

    /// Returns a session that has written.
    pub(crate) async fn session(&self, cluster: &LocalCluster) -> Result<Session> {
        let session = cluster.wait_until(HEALS, "a session through HAProxy writes", async || {
            let mut sql = Sql::connect(&self.front, &cluster.accounts().app).await.ok()?;
            sql.run("INSERT INTO app.through () VALUES ()", STATEMENT_TIMEOUT).await.ok()?;
            Some(Session(sql))
        });
        Ok(session.await?.value)
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Session {
    /// Writes on the same connection.
    pub(crate) async fn writes(&mut self) -> Result<()> {
        self.0.run("INSERT INTO app.through () VALUES ()", STATEMENT_TIMEOUT).await
    }

    /// Its next statement succeeds or fails, instead of waiting for a server that will never answer.
    pub(crate) async fn wait_for_answer(mut self, bound: Duration) -> Result<()> {
        tokio::time::timeout(bound, self.writes()).await.map(drop).context("the old session hangs")
    }
}

fn config(cluster: &LocalCluster) -> Result<PathBuf> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the workspace's directory")?;
    let mut text = std::fs::read_to_string(workspace.join("docs/samples/haproxy.cfg"))?;
    let mut replace = |from: &str, to: &str| {
        ensure!(text.contains(from), "the sample has no {from:?} any more");
        text = text.replace(from, to);
        Ok(())
    };
    let address = cluster.node(0)?.address;
    for port in [WRITE_PORT, READ_PORT] {
        replace(&format!("bind :{port}"), &format!("bind {address}:{port}"))?;
    }
    for (number, node) in (11..).zip(cluster.nodes()) {
        replace(&format!("192.168.0.{number}:6446"), &node.clients())?;
        replace(&format!("192.168.0.{number}:6447"), &node.readers())?;
        let port = node.http().rsplit(':').next().context("a port")?.to_owned();
        if number == 11 {
            replace("port 6060 inter", &format!("port {port} inter"))?;
        }
    }
    let file = cluster.node(0)?.dir.join("haproxy.cfg");
    std::fs::write(&file, text)?;
    Ok(file)
}
