//! `repair` after the loss of the quorum.

use crate::fixture::{Outcome, Stage, done, lead, program, refused, run};
use xenon_api::{Request, SurvivorFacts};
use xenon_election::{ConfigId, NodeId, Position};

/// Only the last of three nodes runs. All commands run on its host.
pub(crate) fn last_of_three() -> (Stage, Vec<NodeId>) {
    let mut stage = Stage::cluster(3);
    (0..2).for_each(|place| stage.stop(place));
    stage.agents[2].set(|status| {
        status.leader = None;
        status.election = Some(Box::new(SurvivorFacts {
            cluster: status.cluster,
            config: ConfigId { term: 1, version: 1 },
            position: Some(Position::default()),
            ..Default::default()
        }));
    });
    stage.agents[2].script(|request, status| {
        matches!(request, Request::ForceMajority { dry_run: false, .. }).then(|| {
            lead(status);
            done("1 member(s) go on")
        })
    });
    let mut ids = stage.ids();
    // A plan lists the lost members in this order.
    ids[..2].sort();
    (stage, ids)
}

fn typing(stage: &Stage, typed: &str) -> Outcome {
    let config = stage.a_config(2);
    run(program().arg("-c").arg(config).arg("repair").write_stdin(format!("{typed}\n")))
}

#[test]
fn proceeds_after_typing_a_survivors_name() {
    let (stage, ids) = last_of_three();
    for wrong in ["", "yes", ids[0].as_str()] {
        let outcome = typing(&stage, wrong);
        assert_eq!(outcome.code, 1, "{outcome:?}");
        assert!(outcome.err.contains(&format!("--confirm {}", ids[2])), "{}", outcome.err);
        assert_eq!(stage.agents[2].told(), []);
    }
    let outcome = typing(&stage, ids[2].as_str());
    assert_eq!(outcome.code, 0, "{outcome:?}");
    for words in ["What may be lost:\n- ", "Go on only if they"] {
        assert!(outcome.err.contains(words), "{}", outcome.err);
    }
    assert!(outcome.out.starts_with(&format!("{} is the primary, after ", ids[2])), "{}", outcome.out);
    assert_eq!(stage.agents[2].told(), [Request::ForceMajority { lost: ids[..2].to_vec(), dry_run: false }]);
}

#[test]
fn scripts_name_the_node_too() {
    let (stage, ids) = last_of_three();
    let outcome = stage.run(2, "repair --dry-run --output json");
    assert_eq!((outcome.code, &outcome.json()["keep"]), (0, &ids[2].as_str().into()));
    assert_eq!(outcome.json()["lost"], serde_json::json!(ids[..2]));
    assert_eq!(stage.agents[2].told(), []);
    assert_eq!(stage.run(2, "repair --confirm").code, 2);
    let outcome = stage.run(2, &format!("repair --confirm {} --output json", ids[2]));
    assert_eq!((outcome.code, &outcome.json()["ok"]), (0, &true.into()), "{outcome:?}");
}

#[test]
fn prints_a_refusal() {
    let (stage, ids) = last_of_three();
    let leader = ids[0].clone();
    stage.agents[2].script(move |request, _| {
        matches!(request, Request::ForceMajority { .. })
            .then(|| refused(&format!("{leader} leads"), "remove lost members through it", None))
    });
    let outcome = stage.run(2, &format!("repair --confirm {}", ids[2]));
    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains(" leads (refused by "), "{}", outcome.err);
    assert!(outcome.err.ends_with("\n  try: remove lost members through it\n"), "{}", outcome.err);
}
