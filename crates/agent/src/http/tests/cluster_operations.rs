//! Tests multi-step cluster operations: rolling changes, maintenance and forcing a majority.

use super::{JSON, OPERATOR, READER, api, bearer, done, is_problem, status};
use std::time::Duration;
use xenon_api::{
    CheckedGlobal, EventPage, LeftOrLost, MajorityPlan, NodeStatus, Reply, Request, Response, SwitchoverPlan,
};
use xenon_election::{NodeId, Standing};

const ME: &str = "127.0.0.1:8080";
const LOST: &str = "127.0.0.1:8081";

/// A cluster of this node alone, whose server takes writes.
fn alone() -> NodeStatus {
    let Reply::Ok(Response::Status(mut status)) = status() else { panic!("a status") };
    let member = format!(r#"{{"id":"{ME}","standing":"voter","priority":1,"witness":false}}"#);
    status.members = vec![serde_json::from_str(&member).expect("a member")];
    (status.mysql.alive, status.mysql.writable, status.mysqld.running) = (true, true, true);
    assert_eq!(status.members[0].standing, Standing::Voter);
    *status
}

fn answer(request: &Request) -> Option<Reply> {
    let node = |id: &str, is_lost| LeftOrLost { node: NodeId::new(id), is_lost, text: "as it is".to_owned() };
    let said = match request {
        Request::Status => Response::Status(Box::new(alone())),
        Request::Claim { id, operation, .. } => {
            let holder = xenon_api::Claim::new(*id, *operation, "");
            Response::Claimed { holder }
        }
        Request::Events { .. } => {
            Response::Events(EventPage { events: Vec::new(), agent_started_unix_ms: 1, gap: false })
        }
        Request::CheckGlobals { assignments } => {
            let checked = |name: &String| CheckedGlobal {
                name: name.clone(),
                value: "151".to_owned(),
                at_start: name == "innodb_read_io_threads",
            };
            Response::Globals { variables: assignments.iter().map(|one| checked(&one.name)).collect() }
        }
        Request::Switchover { dry_run: true, .. } => Response::Switchover(SwitchoverPlan {
            target: NodeId::new(LOST),
            steps: Vec::new(),
            blockers: Vec::new(),
            notes: Vec::new(),
        }),
        Request::Switchover { .. } => return Some(Reply::refused("nobody may lead", "add a node")),
        Request::ForceMajority { dry_run: true, .. } => Response::Majority(MajorityPlan {
            keep: NodeId::new(ME),
            nodes: vec![node(ME, false), node(LOST, true)],
            losses: vec!["2 transaction(s)".to_owned()],
        }),
        request => return done(request),
    };
    Some(Reply::Ok(said))
}

pub(super) fn changes(asked: Vec<Request>) -> Vec<Request> {
    asked.into_iter().filter(|request| !request.is_read_only()).collect()
}

#[tokio::test]
async fn rolling_operation_runs_in_background_and_reports_progress() {
    let api = api(answer).await;
    assert_eq!(api.get("/api/v1/rolling").await.body, r#"{"work":null}"#);
    let settings = r#"{"settings":["max-connections=500"]"#;
    let plan = api.post("/api/v1/rolling/set", &format!(r#"{settings},"dry_run":true}}"#)).await;
    let begin =
        r#"{"ok":true,"steps":["max_connections is persisted on every node, the replicas first (now 151)"],"#;
    assert!(plan.status == 200 && plan.body.starts_with(begin), "{}", plan.body);
    assert!(changes(api.asked()).is_empty());
    let reader = &[&*bearer(READER), JSON];
    is_problem(&api.send("POST", "/api/v1/rolling/set", reader, &format!("{settings}}}")).await, 403);

    let begun = api.post("/api/v1/rolling/set", &format!("{settings}}}")).await;
    assert!(
        begun.status == 200 && begun.body.contains("rolling set max_connections has begun"),
        "{}",
        begun.body
    );
    let again = api.post("/api/v1/rolling/set", &format!("{settings}}}")).await;
    is_problem(&again, 409);
    assert!(again.body.contains("is under way"), "{}", again.body);
    let mut work = serde_json::Value::Null;
    for _ in 0..400 {
        work = serde_json::from_str(&api.get("/api/v1/rolling").await.body).expect("JSON");
        if !work["work"]["ended"].is_null() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
    let ended = &work["work"]["ended"];
    assert_eq!(
        (&ended["ok"], &ended["done"][0], &ended["left"]),
        (&true.into(), &ME.into(), &serde_json::json!([]))
    );
    assert_eq!(work["work"]["said"][0], format!("max_connections: set on {ME}"));
    let [Request::SetGlobals { assignments }] = &changes(api.asked())[..] else {
        panic!("{:?}", api.asked())
    };
    assert!(assignments.len() == 1 && assignments[0].persist, "{assignments:?}");
    let cluster: serde_json::Value =
        serde_json::from_str(&api.get("/api/v1/cluster").await.body).expect("JSON");
    assert_eq!(cluster["rolling"], work["work"], "the dashboard asks for nothing else");
}

#[tokio::test]
async fn refuses_impossible_rolling_operations() {
    let api = api(answer).await;
    // No node could take over while the only server restarts.
    for (path, body) in [
        ("restart", "{}"),
        ("restart", r#"{"dry_run":true}"#),
        ("set", r#"{"settings":["innodb_read_io_threads=8"],"restart":true}"#),
    ] {
        let got = api.post(&format!("/api/v1/rolling/{path}"), body).await;
        is_problem(&got, 409);
        assert!(got.body.contains("has no replica that could take over"), "{}", got.body);
    }
    for (path, body) in [
        ("restart", r#"{"nodes":["nowhere"]}"#),
        ("restart", r#"{"nodes":["127.0.0.1:9999"]}"#),
        ("restart", r#"{"wait_s":0}"#),
        ("set", "{}"),
        ("set", r#"{"settings":[]}"#),
        ("set", r#"{"settings":["max_connections"]}"#),
        ("set", r#"{"settings":["max_connections=1"],"wait_s":3601}"#),
    ] {
        is_problem(&api.post(&format!("/api/v1/rolling/{path}"), body).await, 400);
    }
    is_problem(&api.send("DELETE", "/api/v1/rolling", &[&bearer(OPERATOR)], "").await, 409);
    assert!(changes(api.asked()).is_empty());
}

#[tokio::test]
async fn a_primary_hands_over_before_its_maintenance() {
    let api = api(answer).await;
    let path = format!("/api/v1/nodes/{ME}/maintenance");
    let plan = api.post(&path, r#"{"until":"2026-11-29T04:00:00+01:00","dry_run":true}"#).await;
    assert!(plan.status == 200 && plan.body.contains(&format!(r#""target":"{LOST}""#)), "{}", plan.body);
    let refused = api.post(&path, r#"{"until":"2026-11-29T04:00:00+01:00"}"#).await;
    is_problem(&refused, 409);
    assert!(refused.body.contains("nobody may lead"), "{}", refused.body);
    for body in ["{}", r#"{"until":"15:00"}"#, r#"{"until":"2026-11-29T04:00:00Z","wait_ms":20001}"#] {
        is_problem(&api.post(&path, body).await, 400);
    }
    assert!(!changes(api.asked()).iter().any(|request| matches!(request, Request::Maintenance { .. })));
    assert_eq!(api.send("DELETE", &path, &[&bearer(OPERATOR)], "").await.status, 200);
    assert_eq!(api.asked().last(), Some(&Request::Maintenance { until_unix_ms: None }));
}

#[tokio::test]
async fn force_majority_requires_a_named_node() {
    let api = api(answer).await;
    let ask = async |body: String| api.post("/api/v1/force-majority", &body).await;
    let plan = ask(r#"{"dry_run":true}"#.to_owned()).await;
    assert!(
        plan.body.starts_with(&format!(r#"{{"keep":"{ME}","lost":["{LOST}"],"nodes":["#)),
        "{}",
        plan.body
    );
    for body in [
        "{}".to_owned(),
        format!(r#"{{"confirm":"{ME}","dry_run":true}}"#),
        r#"{"confirm":"yes"}"#.to_owned(),
    ] {
        is_problem(&ask(body).await, 400);
    }
    is_problem(&ask(format!(r#"{{"confirm":"{LOST}"}}"#)).await, 409);
    assert!(changes(api.asked()).is_empty());
    assert_eq!(ask(format!(r#"{{"confirm":"{ME}","lost":["{LOST}"]}}"#)).await.status, 200);
    let lost = vec![NodeId::new(LOST)];
    assert_eq!(api.asked().last(), Some(&Request::ForceMajority { lost, dry_run: false }));
}

#[tokio::test]
async fn every_change_names_the_work_that_it_disturbs() {
    let api = api(|request| {
        let Request::Status = request else { return done(request) };
        let operation = xenon_api::Operation::Upgrade;
        let claim = xenon_api::Claim::new(1, operation, "ann");
        let status = NodeStatus { claim: Some(Box::new(claim)), ..alone() };
        Some(Reply::Ok(Response::Status(Box::new(status))))
    })
    .await;
    for (path, body, is_noted) in [
        ("/api/v1/switchover", "{}", true),
        ("/api/v1/members", r#"{"add":["ME"]}"#, true),
        ("/v1/cluster/remove", r#"{"address":"ME"}"#, true),
        ("/api/v1/nodes/ME/rebuild", "{}", true),
        ("/api/v1/nodes/ME/backup", r#"{"to":"/backup/x"}"#, true),
        ("/api/v1/nodes/ME/restore", r#"{"from":"/backup/x"}"#, true),
        ("/api/v1/nodes/ME/mysqld/stop", "{}", true),
        ("/api/v1/nodes/ME/mysqld/start", "{}", false),
    ] {
        let got = api.post(&path.replace("ME", ME), &body.replace("ME", ME)).await;
        let has_note = got.body.contains("the rolling upgrade of ann is in progress; this can stop it");
        assert_eq!((got.status, has_note), (200, is_noted), "{path}: {}", got.body);
    }
}
