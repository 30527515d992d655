//! `repair`, and the commands that cancel a job.

use crate::fixture::{Stage, done, lead};
use crate::majority::last_of_three;
use xenon_api::{JobKind, Request, SitesStatus, SurvivorFacts};
use xenon_election::{ConfigId, Position, Standing};

/// The mysqld of the last of three nodes was shut down by an operator.
fn with_stopped_server() -> Stage {
    let stage = Stage::cluster(3);
    stage.agents[2].set(|status| {
        status.mysqld.running = false;
        status.mysqld.monitor = false;
        status.mysql.alive = false;
    });
    stage.agents[2].script(|request, _| (*request == Request::MysqlStart).then(|| done("mysqld starts")));
    stage
}

#[test]
fn a_healthy_cluster_needs_no_repair() {
    let stage = Stage::cluster(3);
    let outcome = stage.run(0, "repair --yes");
    assert_eq!((outcome.code, outcome.out.as_str()), (0, "nothing needs a repair\n"), "{outcome:?}");
    assert!(stage.run(0, "repair --dry-run -o json").json()["step"].is_null());
    assert_eq!(stage.run(0, &format!("repair --confirm {}", stage.ids()[1])).code, 1);
    assert!(stage.agents.iter().all(|agent| agent.told().is_empty()));
}

#[test]
fn a_lossless_step_runs_on_its_node_after_a_yes() {
    let stage = with_stopped_server();
    let node = stage.ids()[2].clone();
    let preview = stage.run(0, "repair --dry-run");
    assert!(preview.out.contains(&format!("Step:    start mysqld on {node}\nRisk:")), "{preview:?}");
    for unconfirmed in ["repair".to_owned(), format!("repair --confirm {node}")] {
        let outcome = stage.run(0, &unconfirmed);
        assert!(outcome.code == 1 && outcome.err.contains("--yes"), "{outcome:?}");
    }
    assert_eq!(stage.agents[2].told(), []);
    let outcome = stage.run(0, "repair --yes");
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(stage.agents[2].told(), [Request::MysqlStart]);
}

#[test]
fn the_step_names_the_confirmed_node() {
    let (stage, ids) = last_of_three();
    let outcome = stage.run(2, &format!("repair --confirm {}", ids[2]));
    assert!(outcome.err.contains(&format!("Step:    make {} the primary", ids[2])), "{outcome:?}");
}

#[test]
fn a_step_that_can_lose_commits_needs_the_nodes_name() {
    let (stage, ids) = last_of_three();
    let preview = stage.run(2, "repair --dry-run");
    for words in ["Problem: no primary", "systemctl start xenon", "What may be lost:\n- "] {
        assert!(preview.out.contains(words), "{preview:?}");
    }
    let json = stage.run(2, "repair --dry-run -o json").json();
    assert_eq!((&json["confirm"], &json["lost"]), (&ids[2].as_str().into(), &serde_json::json!(ids[..2])));
    for unconfirmed in ["repair", "repair --yes"] {
        let outcome = stage.run(2, unconfirmed);
        assert!(outcome.code == 1 && outcome.err.contains("--confirm"), "{outcome:?}");
    }
    assert_eq!(stage.agents[2].told(), []);
    let outcome = stage.run(2, &format!("repair --confirm {}", ids[2]));
    assert_eq!(outcome.code, 0, "{outcome:?}");
    assert_eq!(stage.agents[2].told(), [Request::ForceMajority { lost: ids[..2].to_vec(), dry_run: false }]);
}

/// Of the three voters in site east only the last one runs. Site west has one server with the same data.
fn one_server_in_each_site() -> Stage {
    let mut stage = Stage::cluster(4);
    (0..2).for_each(|place| stage.stop(place));
    for agent in &stage.agents[2..] {
        agent.set(|status| {
            status.leader = None;
            status.sites = Some(Box::new(SitesStatus { active: "east".to_owned(), ..Default::default() }));
            status.members.iter_mut().for_each(|member| member.site = Some("east".to_owned()));
            status.members[3].site = Some("west".to_owned());
            status.members[3].standing = Standing::Idle;
            status.members[3].standby = true;
            status.election = Some(Box::new(SurvivorFacts {
                cluster: status.cluster,
                config: ConfigId { term: 1, version: 1 },
                position: Some(Position::default()),
                ..Default::default()
            }));
        });
        agent.script(|request, status| {
            matches!(request, Request::ForceMajority { dry_run: false, .. }).then(|| {
                lead(status);
                done("2 member(s) go on")
            })
        });
    }
    stage
}

#[test]
fn every_choice_is_listed_with_a_command_that_takes_it() {
    for (choice, place) in [(0, 2), (1, 3)] {
        let stage = one_server_in_each_site();
        let json = stage.run(2, "repair --dry-run -o json").json();
        assert_eq!(json["confirm"], json["choices"][0]["confirm"]);
        assert_eq!(json["choices"][choice]["keep"], stage.ids()[place].as_str());
        let preview = stage.run(2, "repair --dry-run").out;
        let mut commands = preview.lines().filter_map(|line| line.strip_prefix("Command: xenoncli "));
        let outcome = stage.run(2, commands.nth(choice).unwrap());
        assert_eq!(outcome.code, 0, "{outcome:?}");
        let mut lost = stage.ids()[..2].to_vec();
        lost.sort();
        assert_eq!(stage.agents[place].told(), [Request::ForceMajority { lost, dry_run: false }]);
    }
}

#[test]
fn a_site_with_a_single_server_needs_consent() {
    let stage = one_server_in_each_site();
    for line in ["repair --confirm west", "repair --yes", "repair"] {
        let outcome = stage.run(3, line);
        assert!(outcome.code == 1 && outcome.err.contains("--confirm west --without-replica"), "{outcome:?}");
    }
    assert_eq!(stage.agents[3].told(), []);
}

#[test]
fn a_stopped_agent_is_left_to_the_operator() {
    let mut stage = Stage::cluster(3);
    stage.stop(2);
    let outcome = stage.run(0, "repair --yes");
    assert!(outcome.code == 1 && outcome.err.contains("systemctl start xenon"), "{outcome:?}");
    assert_eq!(stage.agents[0].told(), []);
}

#[test]
fn each_job_is_cancelled_by_its_own_command() {
    for (line, request) in [
        ("rebuild --cancel", Request::CancelRebuild),
        ("backup --cancel", Request::CancelJob { kind: JobKind::Backup }),
        ("restore --cancel", Request::CancelJob { kind: JobKind::Restore }),
    ] {
        let stage = Stage::cluster(3);
        let expected = request.clone();
        stage.agents[1].script(move |request, _| (*request == expected).then(|| done("cancelled")));
        let outcome = stage.run(1, line);
        assert_eq!(outcome.code, 0, "{line}: {outcome:?}");
        assert_eq!(stage.agents[1].told(), [request]);
    }
    let stage = Stage::cluster(1);
    for line in [
        "restore",
        "restore --cancel --from /b",
        "restore --cancel --dry-run",
        "backup --cancel --to /b",
        "rebuild --cancel --dry-run",
        "switchover --force",
    ] {
        assert_eq!(stage.run(0, line).code, 2, "{line}");
    }
}
