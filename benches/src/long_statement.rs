//! The outage when the primary crashes while its replicas apply one long statement.

use crate::load::applied;
use crate::page::Page;
use crate::samples::format_ms;
use crate::saturation::cluster::{ProbedCluster, RECOVERY_TIMEOUT};
use crate::system::{self, Kind, System};
use anyhow::Result;
use std::time::{Duration, Instant};
use xenon_testkit::{Options, wait_until};

/// The outage may exceed mysqld's restart time by this much.
const ALLOWANCE_MS: f64 = 3_000.0;
/// The probe keeps inserting for this long between the statement and the crash.
const CRASH_DELAY: Duration = Duration::from_secs(1);

struct Case {
    title: &'static str,
    setup: &'static str,
    statement: &'static str,
}

const CASES: [Case; 2] = [
    Case {
        title: "`UPDATE` of 100,000 rows without a key",
        setup: "CREATE TABLE app.n (a INT, b CHAR(200)); \
                INSERT INTO app.n SELECT x.id * 5 + y.id, x.c FROM app.sbtest1 x JOIN app.sbtest2 y ON y.id <= 5",
        statement: "UPDATE app.n SET a = a + 1000000 ORDER BY a DESC",
    },
    Case {
        title: "`ALTER TABLE` that hashes 7 GB",
        setup: "CREATE TABLE app.n (a INT PRIMARY KEY, b CHAR(200)); INSERT INTO app.n SELECT id, c FROM app.sbtest1",
        statement: "ALTER TABLE app.n ADD h CHAR(128) AS (SHA2(REPEAT(RTRIM(b), 3000), 512)) STORED",
    },
];

pub(crate) async fn measure(page: &mut Page, options: &Options) -> Result<()> {
    let mut rows = Vec::new();
    for (flavor, options) in [("MySQL", options), ("MariaDB", &system::on_mariadb(options)?)] {
        for case in &CASES {
            let title = format!("{flavor} {}, {}", options.base.version, case.title);
            let measured = crash_behind(page, &title, case, &System::of(Kind::Agents, options)).await;
            let cells = page.keep(&title, measured);
            rows.extend(cells.map(|cells| std::iter::once(title).chain(cells).collect()));
        }
    }
    page.section(
        "A crash behind a long statement",
        "The primary's mysqld is killed one second after the statement has committed, while both replicas apply it. The restart lasts\n\
         from the start of the new mysqld process to its first login. One run each, with the same probe.",
    );
    page.table(&["", "statement on the primary", "restart", "outage"], &rows);
    Ok(())
}

async fn crash_behind(page: &mut Page, title: &str, case: &Case, system: &System) -> Result<[String; 3]> {
    let ms_since = |begun: Instant| begun.elapsed().as_secs_f64() * 1e3;
    let probed = ProbedCluster::start(system).await?;
    let (cluster, primary) = (&probed.cluster, probed.primary);
    let mut sql = cluster.admin(primary).await?;
    sql.run(case.setup, RECOVERY_TIMEOUT).await?;
    applied(cluster, primary).await?;
    let begun = Instant::now();
    sql.run(case.statement, RECOVERY_TIMEOUT).await?;
    let statement_ms = ms_since(begun);
    tokio::time::sleep(CRASH_DELAY).await;

    let old_pid = cluster.mysqld(primary)?.pid;
    let killed = probed.kill_primary().await?;
    let restarted = async || cluster.mysqld(primary).ok().filter(|mysqld| mysqld.pid != old_pid);
    wait_until(RECOVERY_TIMEOUT, "the agent starts mysqld", restarted).await?;
    let started = Instant::now();
    wait_until(RECOVERY_TIMEOUT, "mysqld accepts a login", async || cluster.admin(primary).await.ok())
        .await?;
    let restart_ms = ms_since(started);
    let outage_ms = probed.outage_ms(killed).await?;
    probed.verify().await?;
    page.check_at_most(&format!("crash behind {title}"), outage_ms, restart_ms + ALLOWANCE_MS, "ms");
    Ok([format_ms(statement_ms), format_ms(restart_ms), format_ms(outage_ms)])
}
