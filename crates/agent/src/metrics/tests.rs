//! Tests the metrics output, its reference page, and the sample alerts and dashboard.

use super::names::ALL;
use super::page::{Family, Kind};
use super::*;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;
use xenon_api::{
    AgentDown, CopyMethod, GivenCopy, MemberStatus, MysqlStatus, MysqldStatus, NodeState, PurgeStatus,
};
use xenon_election::NodeId;
use xenon_plan::observation::{Replication, SemiSyncSource, ServerState};

/// Setting this environment variable regenerates the reference page.
const WRITE: &str = "XENON_UPDATE";

fn repository() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn read(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).expect(path)
}

/// A node about which everything is known.
pub(crate) fn full() -> AgentMetrics {
    let id = NodeId::new("10.0.0.1:8801");
    let member =
        |id: &str, standing| MemberStatus::of(&NodeId::new(id), &xenon_election::Member::new(standing));
    let replication = ReplicationStatus {
        source: "10.0.0.2:3306".to_owned(),
        io_running: true,
        sql_running: true,
        seconds_behind: Some(9),
        lag_us: Some(12_345),
        ..ReplicationStatus::default()
    };
    let executed: GtidSet = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5".parse().expect("a set");
    let status = NodeStatus {
        import: None,
        id: id.clone(),
        name: Some("db1".to_owned()),
        persisted_variables: None,
        lost_members: Vec::new(),
        cluster_wide_settings: Default::default(),
        cluster_name: Some("shop".to_owned()),
        zone: None,
        site: None,
        sites: None,
        service_address: Vec::new(),
        state: NodeState::Leader,
        view_id: 7,
        epoch_id: 3,
        cluster: Some("3e11fa47-71ca-11e1-9e33-c80aa9429562".parse().expect("a uuid")),
        leader: Some(id),
        members: vec![member("10.0.0.1:8801", Standing::Voter), member("10.0.0.2:8801", Standing::Idle)],
        mysqld: MysqldStatus { running: true, starts: 2, ..MysqldStatus::default() },
        mysql: MysqlStatus {
            alive: true,
            writable: true,
            version: "9.7.4".to_owned(),
            server_uuid: Some("3e11fa47-71ca-11e1-9e33-c80aa9429562".parse().expect("a uuid")),
            executed: executed.clone(),
            replication: Some(replication),
            semi_sync_source: Some((true, 1, 2)),
            semi_sync_replica: Some(false),
            ..MysqlStatus::default()
        },
        backup: xenon_api::BackupStatus::default(),
        job: Some(JobStatus { kind: JobKind::Backup, bytes_done: 5, bytes_total: 9, ..JobStatus::default() }),
        archive: Some(Box::new(xenon_api::ArchiveStatus { lag_ms: Some(2_000), ..Default::default() })),
        backups: Some(Box::new(xenon_api::StoreStatus {
            windows: vec![Default::default()],
            last_backup: Some(Default::default()),
            next_backup_unix_ms: Some(1),
            last_drill: Some(Default::default()),
            ..Default::default()
        })),
        runs_drill: false,
        claim: None,
        client_address: None,
        flow_control: Some(xenon_api::FlowStatus {
            target_ms: 1000,
            expected_failover_ms: Some(600),
            delay_us: 22_000,
            paced: vec![xenon_api::PacedAccount { user: "batch".to_owned(), client: [10, 0, 0, 9].into() }],
            ..Default::default()
        }),
        agents_down: vec![AgentDown { node: NodeId::new("10.0.0.2:8801"), replicating: true }],
        planned_switchover: None,
        maintenance: Vec::new(),
        suppressed: Vec::new(),
        gives: Some(GivenCopy {
            to: NodeId::new("10.0.0.2:8801"),
            method: CopyMethod::Clone,
            logical: false,
            bytes_done: 30,
            bytes_total: 90,
            bytes_per_s: 7,
        }),
        possible_loss: None,
        rejoin: xenon_election::Rejoin::default(),
        counters: xenon_api::Counters::default(),
        unfit: None,
        errant: executed,
        kept: Vec::new(),
        doing: Vec::new(),
        warnings: vec!["something".to_owned()],
        findings: Vec::new(),
        unfit_code: None,
        election: None,
        repair: None,
        purge: PurgeStatus {
            on: true,
            files: 3,
            bytes: 4096,
            oldest: "b.1".to_owned(),
            ..PurgeStatus::default()
        },
        holds_binlogs: None,
        repair_blocked: None,
        outage: None,
        promotion: Some(xenon_api::PromotionProgress {
            tables: vec!["app.t".to_owned()],
            ..Default::default()
        }),
        last_promotion: Some(TimingStatus {
            cause_code: Some(xenon_api::CauseCode::LeaderLost),
            term: 7,
            unix_ms: 1_700_000_000_250,
            cause: "nothing heard of leader 10.0.0.2:8801".to_owned(),
            outage_ms: Some(1_200.0),
            phases: vec![
                ("elected".to_owned(), 10.0),
                ("rescued 5 transactions, 700 bytes".to_owned(), 12.5),
                ("set-variables".to_owned(), 13.0),
                ("open".to_owned(), 14.0),
                ("set-variables".to_owned(), 15.0),
            ],
        }),
        config_path: "/etc/xenon/xenon.json".to_owned(),
        settings: "LogLevel:[INFO]\nMysql:[127.0.0.1:3306]\n".to_owned(),
        version: "0.1.0".to_owned(),
        pid: 1,
        uptime_s: 61,
        state_uptime_s: 60,
    };
    let mut metric_counters = MetricCounters::default();
    metric_counters.elections_won = 1;
    metric_counters.votes_refused.insert("behind", 4);
    metric_counters.jobs.insert(("rebuild", "done"), 1);
    let uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
    let server = ServerState {
        executed: format!("{uuid}:1-5").parse().expect("a set"),
        replication: Some(Replication {
            retrieved: format!("{uuid}:4-8").parse().expect("a set"),
            ..Replication::default()
        }),
        semi_sync_source: Some(SemiSyncSource { operational: true, ..SemiSyncSource::default() }),
        ..ServerState::default()
    };
    AgentMetrics {
        node: MetricsSnapshot {
            status,
            metric_counters,
            lease: Some(Duration::from_millis(750)),
            heard: BTreeMap::from([(NodeId::new("10.0.0.2:8801"), Duration::from_millis(125))]),
            paused: false,
            degraded: true,
            address_here: true,
            server: Some(server),
        },
        events: BTreeMap::from([("step", 17)]),
        started_unix_ms: 1_700_000_000_000,
        witness: false,
        clients: Some(Counts {
            sessions: 4,
            moved: 3,
            repeated: 2,
            lost: 1,
            closed: [(xenon_router::PinReason::NamedLock, 2)].into(),
            transactions: xenon_api::TransactionCounts { answered: 3, replayed: 12, given_up: 1, unknown: 0 },
            recorded_bytes: 4096,
        }),
        failed_login_count: 3,
    }
}

/// Renders the page of a node whose peer does not answer.
fn render(measured: &AgentMetrics, format: Format) -> String {
    use xenon_diagnosis::{Cluster, Node, Silence};
    let status = &measured.node.status;
    let peer = Node { id: "10.0.0.2:8801", status: Err(Silence::Timeout(Duration::ZERO)) };
    let nodes = vec![Node { id: status.id.as_str(), status: Ok(status) }, peer];
    super::render(measured, Some(&Cluster::new(status.id.as_str(), nodes).health()), format)
}

/// Returns a sample's metric name and label names.
fn shape(sample: &str) -> (String, Vec<String>) {
    let (name, labels) = sample
        .rsplit_once(' ')
        .expect(sample)
        .0
        .split_once('{')
        .unwrap_or_else(|| (sample.split_once(' ').expect(sample).0, ""));
    let labels = labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0.to_owned()));
    (name.to_owned(), labels.collect())
}

#[test]
fn a_page_has_every_metric_of_the_list_and_no_other() {
    let mut measured = full();
    let status = &mut measured.node.status;
    status.site = Some("east".to_owned());
    for (member, site) in status.members.iter_mut().zip(["east", "west"]) {
        member.site = Some(site.to_owned());
        member.standby = site == "west";
    }
    status.sites = Some(Box::new(xenon_api::SitesStatus {
        active: "east".to_owned(),
        from: None,
        lag_ms: [("west".to_owned(), 200)].into(),
        lost: BTreeMap::new(),
    }));
    let page = render(&measured, Format::Prometheus);
    let samples: Vec<&str> = page.lines().filter(|line| !line.starts_with('#')).collect();
    let mut seen = BTreeSet::new();
    for sample in &samples {
        let (name, labels) = shape(sample);
        let family =
            ALL.iter().find(|family| family.name == name).unwrap_or_else(|| panic!("{name} is not listed"));
        assert_eq!(labels, family.labels, "{sample}");
        seen.insert(family.name);
    }
    let missing: Vec<_> = ALL.iter().map(|family| family.name).filter(|name| !seen.contains(name)).collect();
    assert!(missing.is_empty(), "{missing:?}");
    let heads = page.lines().filter(|line| line.starts_with("# TYPE")).count();
    assert_eq!(heads, ALL.len(), "a family whose samples do not stand together has two heads");
    let series: BTreeSet<&str> =
        samples.iter().filter_map(|sample| Some(sample.rsplit_once(' ')?.0)).collect();
    assert_eq!(series.len(), samples.len(), "no series twice");
    assert!(samples.len() < 250, "{} samples", samples.len());
}

#[test]
fn names_follow_the_conventions() {
    for family in ALL {
        let name = family.name;
        assert!(name.starts_with("xenon_") || name.starts_with("process_"), "{name}");
        assert_eq!(name.ends_with("_total"), family.kind == Kind::Counter, "{name}");
        let scaled = ["_ms", "_milliseconds", "_us", "_mib", "_kb", "_percent"];
        assert!(!scaled.iter().any(|unit| name.ends_with(unit)), "{name}: base units only");
        assert!(name.chars().all(|c| c.is_ascii_lowercase() || c == '_'), "{name}");
        assert!(family.help.ends_with('.') && !family.help.contains(['\n', '\\', '"', '|']), "{name}");
    }
}

#[test]
fn renders_measured_values() {
    let page = render(&full(), Format::OpenMetrics);
    for line in [
        "xenon_node_info{node=\"10.0.0.1:8801\",cluster=\"3e11fa47-71ca-11e1-9e33-c80aa9429562\"} 1",
        "xenon_name_info{name=\"db1\",cluster_name=\"shop\"} 1",
        "xenon_state{state=\"leader\"} 1",
        "xenon_state{state=\"follower\"} 0",
        "xenon_lease_remaining_seconds 0.75",
        "xenon_member_info{member=\"10.0.0.2:8801\",standing=\"idle\"} 1",
        "xenon_member_heard_age_seconds{member=\"10.0.0.2:8801\"} 0.125",
        "xenon_gtid_executed_transactions 5",
        "xenon_gtid_unapplied_transactions 3",
        "xenon_replication_lag_seconds 0.012345",
        "xenon_expected_failover_seconds 0.6",
        "xenon_flow_control_delay_seconds 0.022",
        "xenon_semi_sync_source_on 1",
        "xenon_semi_sync_clients 2",
        "xenon_votes_refused_total{reason=\"behind\"} 4",
        "xenon_votes_refused_total{reason=\"doubtful\"} 0",
        "xenon_last_promotion_timestamp_seconds 1700000000.250",
        "xenon_last_promotion_info{cause=\"leader-lost\"} 1",
        "xenon_last_promotion_seconds 0.015",
        "xenon_last_promotion_phase_seconds{phase=\"elected\"} 0.01",
        "xenon_last_promotion_phase_seconds{phase=\"rescued\"} 0.0025",
        // This phase occurs twice and is summed.
        "xenon_last_promotion_phase_seconds{phase=\"set-variables\"} 0.0015",
        "xenon_jobs_total{kind=\"rebuild\",outcome=\"done\"} 1",
        "xenon_job_active{kind=\"backup\"} 1",
        "xenon_job_copied_bytes 5",
        "xenon_given_copied_bytes{member=\"10.0.0.2:8801\",method=\"clone\"} 30",
        "xenon_given_size_bytes{member=\"10.0.0.2:8801\",method=\"clone\"} 90",
        "xenon_binlog_bytes 4096",
        "xenon_events_total{kind=\"step\"} 17",
        "xenon_events_total{kind=\"trouble\"} 0",
        "process_start_time_seconds 1700000000.000",
    ] {
        assert!(page.lines().any(|other| other == line), "{line}\n{page}");
    }
    assert!(page.ends_with("# EOF\n"));
}

#[test]
fn omits_unknown_values() {
    let mut measured = full();
    measured.node.server = None;
    (measured.node.status.name, measured.node.status.cluster_name) = (None, None);
    measured.node.lease = None;
    measured.node.status.mysql = MysqlStatus::default();
    measured.node.status.job = None;
    measured.node.status.gives = None;
    measured.node.status.last_promotion = None;
    measured.node.status.purge = PurgeStatus::default();
    let page = render(&measured, Format::Prometheus);
    let has = |name: &str| page.lines().any(|line| line.starts_with(name));
    assert!(has("xenon_mysqld_answers 0") && has("xenon_mysql_writable 0"));
    for absent in [
        "xenon_name_info",
        "xenon_gtid_executed",
        "xenon_replication_",
        "xenon_mysql_info",
        "xenon_mysql_read_only",
        "xenon_lease",
        "xenon_job_copied",
        "xenon_given",
        "xenon_last_promotion_seconds",
        "xenon_binlog_bytes",
    ] {
        assert!(!has(absent), "{absent}\n{page}");
    }
}

#[test]
fn witness_omits_mysqld_metrics() {
    let mut witness = AgentMetrics { witness: true, ..full() };
    witness.node.server = None;
    let page = render(&witness, Format::Prometheus);
    assert!(page.contains("\nxenon_witness 1\n") && !page.contains("xenon_mysql"), "{page}");
}

#[test]
fn lag_falls_back_to_whole_seconds() {
    let mut measured = full();
    if let Some(replication) = &mut measured.node.status.mysql.replication {
        replication.lag_us = None;
    }
    assert!(render(&measured, Format::Prometheus).contains("\nxenon_replication_lag_seconds 9\n"));
}

#[test]
fn a_hostile_name_stays_within_its_label() {
    let mut measured = full();
    measured.node.status.version = "1\"} 1\nxenon_evil{a=\"".to_owned();
    let page = render(&measured, Format::Prometheus);
    assert!(!page.lines().any(|line| line.starts_with("xenon_evil")), "{page}");
}

fn reference() -> String {
    let mut text = "\
# Metrics

`GET /metrics` of [the HTTP API](http-api.md) answers in Prometheus' text format or, on request, OpenMetrics, with the agent's latest
observation. A scrape sends no query to mysqld.
Counters restart with the agent. Unknown values are absent instead of 0, such as positions while mysqld does not answer.

Names that end in `_total` are counters, all others gauges. Those that end in `_info` are always 1, and carry their data in
labels, which are shown in braces.

<!-- Written from crates/agent/src/metrics/names.rs: XENON_UPDATE=1 cargo test -p xenon-agent metrics -->

| metric | meaning |
|---|---|
"
    .to_owned();
    let (process, ours): (Vec<&Family>, _) =
        ALL.iter().partition(|family| family.name.starts_with("process_"));
    for family in ours {
        let name = family.name;
        // Check the naming rules that the reference page states.
        assert_eq!(name.ends_with("_total"), family.kind == Kind::Counter, "{name}");
        let info = family.help.strip_prefix("Always 1; ");
        assert_eq!(name.ends_with("_info"), info.is_some(), "{name}");
        let (first, rest) = info.unwrap_or(family.help).split_at(1);
        let labels = match family.labels {
            [] => String::new(),
            labels => format!("{{{}}}", labels.join(", ")),
        };
        let _ = writeln!(text, "| `{name}{labels}` | {}{rest} |", first.to_uppercase());
    }
    let names: Vec<String> = process.iter().map(|family| format!("`{}`", family.name)).collect();
    let _ =
        writeln!(text, "\nThe agent's own process has Prometheus' standard metrics: {}.", names.join(", "));
    text
}

#[test]
fn the_reference_is_current() {
    let path = "docs/reference/metrics.md";
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(repository().join(path), reference()).expect(path);
    }
    assert!(
        read(path) == reference(),
        "{path} is old; write it again: {WRITE}=1 cargo test -p xenon-agent metrics"
    );
}

/// Every word of a text that looks like a metric of ours.
fn metrics_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(|word| word.starts_with("xenon_") || word.starts_with("process_")).collect()
}

#[test]
fn the_samples_name_metrics_and_labels_that_exist() {
    for path in ["docs/samples/alerts.yml", "docs/samples/grafana.json"] {
        let text = read(path);
        let used = metrics_in(&text);
        assert!(used.len() > 10, "{path}: {used:?}");
        for name in used {
            assert!(ALL.iter().any(|family| family.name == name), "{path}: there is no {name}");
        }
    }
    // `on (…)`, `by (…)`, `{label=…}`, `{{ $labels.… }}` of the samples: labels of ours, or those that Prometheus
    // adds.
    let alerts = read("docs/samples/alerts.yml");
    for label in alerts.split("$labels.").skip(1) {
        let label: String = label.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
        let ours = ALL.iter().any(|family| family.labels.contains(&label.as_str()));
        assert!(
            ours || ["instance", "job"].contains(&label.as_str()),
            "alerts.yml: there is no label {label}"
        );
    }
}

#[test]
fn sample_dashboard_is_valid() {
    let board: serde_json::Value = serde_json::from_str(&read("docs/samples/grafana.json")).expect("JSON");
    let panels = board["panels"].as_array().expect("panels");
    let ids: BTreeSet<i64> = panels.iter().filter_map(|panel| panel["id"].as_i64()).collect();
    assert_eq!(ids.len(), panels.len(), "every panel has its own id");
    for panel in panels.iter().filter(|panel| panel["type"] != "row") {
        let targets = panel["targets"].as_array().expect("targets");
        assert!(!targets.is_empty() && targets.iter().all(|target| target["expr"].is_string()), "{panel}");
        assert!(panel["description"].as_str().is_some_and(|text| text.len() > 10), "{panel}");
    }
}

/// Runs promtool if it is installed (Debian package: prometheus).
#[test]
fn passes_promtool() {
    use std::io::Write as _;
    use std::process::{Command, Stdio};
    let promtool = xenon_skip::require("promtool");
    let rules = repository().join("docs/samples/alerts.yml");
    let checked = Command::new(&promtool).args(["check", "rules"]).arg(rules).output().expect("promtool");
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stdout));
    let mut lint = Command::new(&promtool)
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("promtool");
    let page = render(&full(), Format::Prometheus);
    lint.stdin.take().expect("its input").write_all(page.as_bytes()).expect("a page");
    let lint = lint.wait_with_output().expect("promtool");
    assert!(
        lint.status.success(),
        "{}{}",
        String::from_utf8_lossy(&lint.stdout),
        String::from_utf8_lossy(&lint.stderr)
    );
}
