//! A large import: its speed against mydumper and myloader, and its cost to the source. Network namespaces need root.

use crate::Arguments;
use crate::moving::on_hosts;
use crate::page::Page;
use crate::scaling::memory_kib;
use anyhow::{Context, Result, bail, ensure};
use std::time::{Duration, Instant};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;
use xenon_testkit::{Account, Flavor, Network, Node, Options, Sql};
use xenon_tests::import::{Conditions, Import, login_file};
use xenon_tests::{options_of, spawn_xenoncli};

const TABLES: u32 = 8;
const ROW_BYTES: u32 = 500;
const ROWS_PER_STATEMENT: u32 = 10_000;
const EMPTY_TABLES: u32 = 5_000;
const ROUND_TRIP: Duration = Duration::from_millis(20);
const LONG: Duration = Duration::from_secs(7_200);
const SERVER_LINES: [&str; 3] =
    ["innodb-buffer-pool-size=512M", "loose-innodb-redo-log-capacity=1G", "loose-innodb-log-file-size=1G"];
const ROWS: [&str; 7] = [
    "mydumper and myloader, one node",
    "logical copy, one node",
    "bytes from the source, one node",
    "bytes from the source, three nodes",
    "longest commit on the source",
    "agent's peak memory",
    "cutover, write pause",
];

/// The figures of one family, in the order of [`ROWS`]. NaN stands for "not measured".
type Figures = [f64; ROWS.len()];

pub(crate) fn measure(page: &mut Page, arguments: &Arguments) -> Result<()> {
    if let Some(obstacle) = Network::obstacle() {
        bail!("{obstacle}");
    }
    let mut rows: Vec<_> = ROWS.iter().map(|name| vec![(*name).to_owned()]).collect();
    for flavor in [Flavor::MySql, Flavor::MariaDb] {
        let measured = of_family(flavor, arguments);
        let figures = page.keep(&format!("{flavor}: import"), measured).unwrap_or([f64::NAN; ROWS.len()]);
        eprintln!("{flavor}: {figures:.2?}");
        let [dumper_s, _, one_mb, ..] = figures;
        let targets = [f64::NAN, dumper_s, f64::NAN, 1.1 * one_mb, 2.0, 150.0, 2.0];
        let units = ["s", "s", "MB", "MB", "s", "MB", "s"];
        for (at, row) in rows.iter_mut().enumerate() {
            let (figure, unit) = (figures[at], units[at]);
            page.check_at_most(&format!("{flavor}: {}", ROWS[at]), figure, targets[at], unit);
            let digits = if figure < 10.0 { 2 } else { 0 };
            row.push(if figure.is_nan() { "–".to_owned() } else { format!("{figure:.digits$} {unit}") });
        }
    }
    let method = format!(
        "The source has {} MB of rows in {TABLES} tables with one secondary index each, and serves the transfer workload without XA. It has\n\
         no clone plugin, and every server has a buffer pool of 512 MiB. The copies into one node have no delay on their link, and both\n\
         tools use four threads. The other rows are of an import into three nodes over a link of 20 ms, with {EMPTY_TABLES} more tables and\n\
         one read of 60 s after another. They cover the check, the copy and `import verify`, and the bytes include those tables and\n\
         the binary logs. Each figure is one run.",
        arguments.import_mb
    );
    page.section("A large import", &method);
    page.table(&["", "MySQL", "MariaDB"], &rows);
    Ok(())
}

fn of_family(flavor: Flavor, arguments: &Arguments) -> Result<Figures> {
    let options = Options { server_lines: SERVER_LINES.map(str::to_owned).into(), ..options_of(flavor, 3)? };
    on_hosts(options.clone(), async |cluster| {
        let conditions = Conditions { round_trip: Duration::ZERO, has_xa: false };
        let mut import =
            Import::begin_under(cluster, &options.base, &options.server_lines, conditions).await?;
        import.workload.set_migrations(false);
        fill(&mut import.source_admin().await?, arguments.import_mb).await?;
        let dumper_s = dump_and_load(&import).await?.as_secs_f64();
        let (copy, one_bytes) = into_one_node(&import).await?;
        eprintln!("{flavor}: {dumper_s:.0} s by mydumper and myloader, and {copy:.0?} by the agent");
        let mut figures = [f64::NAN; ROWS.len()];
        figures[..3].copy_from_slice(&[dumper_s, copy.as_secs_f64(), one_bytes as f64 / 1e6]);
        if arguments.wants_part("large-import", "import-load") {
            import.set_round_trip(ROUND_TRIP)?;
            figures[3..].copy_from_slice(&into_three_nodes(&mut import).await?);
        }
        Ok(figures)
    })
}

async fn fill(source: &mut Sql, mb: u32) -> Result<()> {
    let digits = "(SELECT 0 n UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6 \
                  UNION SELECT 7 UNION SELECT 8 UNION SELECT 9)";
    let ids = format!(
        "SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n AS n FROM {digits} a, {digits} b, {digits} c, {digits} d"
    );
    source.run("SET sql_log_bin = 0; CREATE DATABASE bulk; USE bulk", LONG).await?;
    let rows = u64::from(mb) * 1_000_000 / u64::from(ROW_BYTES * TABLES);
    for table in 0..TABLES {
        let columns = "id INT PRIMARY KEY, customer INT, created DATETIME, token CHAR(64), body VARCHAR(500)";
        source.run(&format!("CREATE TABLE t{table} ({columns})"), LONG).await?;
        for first in (0..rows).step_by(ROWS_PER_STATEMENT as usize) {
            let insert = format!(
                "INSERT INTO t{table} SELECT {first} + n, RAND() * 1e6, NOW() - INTERVAL n MINUTE, SHA2(RAND(), 256), \
                 REPEAT(SHA2(RAND(), 224), 7) FROM ({ids}) ids ORDER BY n"
            );
            source.run(&insert, LONG).await?;
        }
        source.run(&format!("ALTER TABLE t{table} ADD KEY (customer); ANALYZE TABLE t{table}"), LONG).await?;
    }
    Ok(())
}

/// Returns the time that mydumper and myloader take together, and empties the node again.
async fn dump_and_load(import: &Import) -> Result<Duration> {
    let dump = import.cluster.dir().join("dump");
    let mut node = import.cluster.admin(0).await?;
    node.run("SET GLOBAL read_only = OFF", LONG).await?;
    let began = Instant::now();
    let mut mydumper = tool(import, "mydumper", &import.source_node(), &import.source_account())?;
    mydumper.args(["--database", "bulk", "--no-locks", "--outputdir"]).arg(&dump);
    ensure!(mydumper.status().await.context("mydumper")?.success(), "mydumper has failed");
    let mut myloader = tool(import, "myloader", &import.cluster.node(0)?, &import.cluster.accounts().admin)?;
    myloader.arg("--directory").arg(&dump);
    ensure!(myloader.status().await.context("myloader")?.success(), "myloader has failed");
    let took = began.elapsed();
    let count = format!("SELECT COUNT(*) FROM bulk.t{}", TABLES - 1);
    let expected: u64 = import.source_admin().await?.row(&count, LONG).await?;
    ensure!(node.row::<u64>(&count, LONG).await? == expected, "myloader has not loaded all rows");
    node.run("SET sql_log_bin = 0; DROP DATABASE bulk; SET GLOBAL read_only = ON", LONG).await?;
    std::fs::remove_dir_all(dump)?;
    Ok(took)
}

fn tool(import: &Import, program: &str, server: &Node, account: &Account) -> Result<Command> {
    let login = import.cluster.dir().join(format!("{program}.cnf"));
    let Account { user, password } = account;
    let Node { address, mysql_port, .. } = server;
    std::fs::write(
        &login,
        format!("[client]\nhost={address}\nport={mysql_port}\nuser={user}\npassword={password}\n"),
    )?;
    xenon_tests::make_private(&login)?;
    let mut command = Command::new(program);
    command.arg("--defaults-file").arg(login).args(["--threads", "4"]).kill_on_drop(true);
    Ok(command)
}

/// Runs a step of the import, which may outlast the usual limit of a command.
async fn step(import: &Import, words: &[&str]) -> Result<()> {
    let mut command = spawn_xenoncli(&import.cluster, 0, &[&["import"], words].concat())?;
    let status = tokio::time::timeout(LONG, command.wait()).await??;
    ensure!(status.success(), "import {words:?} has failed: {}", import.cluster.diagnostics().await);
    Ok(())
}

async fn bytes_sent(import: &Import) -> Result<u64> {
    let status = "SHOW GLOBAL STATUS LIKE 'Bytes_sent'";
    Ok(import.source_admin().await?.row::<(String, u64)>(status, LONG).await?.1)
}

/// Returns the time of the copy, and the bytes that the whole import has read. Empties the node again.
async fn into_one_node(import: &Import) -> Result<(Duration, u64)> {
    let login = login_file(&import.cluster).display().to_string();
    let before = bytes_sent(import).await?;
    step(import, &["start", "--no-wait", "--from", &login]).await?;
    let began = Instant::now();
    let has_copied = async || import.cluster.status(0).await.ok()?.import?.lag_s;
    import.cluster.wait_until(LONG, "the node has its copy", has_copied).await?;
    let took = began.elapsed();
    step(import, &["verify"]).await?;
    let bytes = bytes_sent(import).await? - before;
    step(import, &["abort", "--yes"]).await?;
    let mut node = import.cluster.admin(0).await?;
    node.run("SET sql_log_bin = 0 /*!80000 , GLOBAL super_read_only = OFF */", LONG).await?;
    let reset = if import.cluster.base().flavor == Flavor::MySql {
        "RESET BINARY LOGS AND GTIDS"
    } else {
        "RESET MASTER; SET GLOBAL gtid_slave_pos = ''"
    };
    node.run(reset, LONG).await?;
    let accounts = "SELECT CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.user";
    let original: Vec<String> = import.cluster.admin(1).await?.rows(accounts, LONG).await?;
    for database in ["bulk", "bank", "app"] {
        node.run(&format!("DROP DATABASE IF EXISTS {database}"), LONG).await?;
    }
    for account in node.rows::<String>(accounts, LONG).await?.iter().filter(|it| !original.contains(it)) {
        node.run(&format!("DROP USER {account}"), LONG).await?;
    }
    Ok((took, bytes))
}

/// Returns the last four figures of [`ROWS`].
async fn into_three_nodes(import: &mut Import) -> Result<[f64; 4]> {
    let mut source = import.source_admin().await?;
    source
        .run("SET sql_log_bin = 0; CREATE DATABASE many; CREATE TABLE bulk.log (n INT) SELECT 1 AS n", LONG)
        .await?;
    for number in 0..EMPTY_TABLES {
        source.run(&format!("CREATE TABLE many.t{number} (id INT PRIMARY KEY)"), LONG).await?;
    }
    let (longest, seen) = watch::channel(Duration::ZERO);
    let mut clients = JoinSet::new();
    clients.spawn(read_for_ever(source));
    clients.spawn(commit_for_ever(import.source_admin().await?, longest));

    let before = bytes_sent(import).await?;
    let login = login_file(&import.cluster).display().to_string();
    let others = [import.cluster.node(1)?.endpoint, import.cluster.node(2)?.endpoint].join(",");
    step(import, &["start", "--from", &login, &others]).await?;
    step(import, &["verify"]).await?;
    let bytes = bytes_sent(import).await? - before;
    if let Some(ended) = clients.try_join_next() {
        return Err(ended?).context("a client of the source has failed");
    }
    clients.shutdown().await;
    let longest = *seen.borrow();

    let mut peak_kib = 0.0_f64;
    for node in import.cluster.nodes() {
        peak_kib = peak_kib.max(memory_kib(&node.agent().context("the agent is not running")?, "VmHWM:")?);
    }
    import.wait_until_following().await?;
    let pause = import.cut_over().await?;
    import.check_nodes().await?;
    Ok([bytes as f64 / 1e6, longest.as_secs_f64(), peak_kib * 1024.0 / 1e6, pause.as_secs_f64()])
}

async fn read_for_ever(mut source: Sql) -> anyhow::Error {
    loop {
        if let Err(error) = source.run("SELECT SLEEP(60) FROM bulk.log LIMIT 1", LONG).await {
            return error;
        }
    }
}

/// Inserts into the table that is being read, and publishes the longest commit.
async fn commit_for_ever(mut source: Sql, longest: watch::Sender<Duration>) -> anyhow::Error {
    loop {
        let began = Instant::now();
        if let Err(error) = source.run("INSERT INTO bulk.log VALUES (1)", LONG).await {
            return error;
        }
        longest.send_modify(|longest| *longest = began.elapsed().max(*longest));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
