//! `cluster force-majority`.

use crate::fixture::{Outcome, Stage, done, lead, program, refused, run};
use xenon_api::{LeftOrLost, MajorityPlan, Reply, Request, Response};
use xenon_election::NodeId;

/// Only the last of three nodes runs. All commands run on its host.
pub(crate) fn last_of_three() -> (Stage, Vec<NodeId>) {
    let mut stage = Stage::cluster(3);
    (0..2).for_each(|place| stage.stop(place));
    let ids = stage.ids();
    let plan = MajorityPlan {
        keep: ids[2].clone(),
        nodes: ids
            .iter()
            .map(|id| LeftOrLost { node: id.clone(), is_lost: *id != ids[2], text: "as it is".to_owned() })
            .collect(),
        losses: vec!["2 transaction(s)".to_owned()],
    };
    stage.agents[2].set(|status| status.leader = None);
    stage.agents[2].script(move |request, status| match request {
        Request::ForceMajority { dry_run: true, .. } => Some(Reply::Ok(Response::Majority(plan.clone()))),
        Request::ForceMajority { dry_run: false, .. } => {
            lead(status);
            Some(done("1 member(s) go on"))
        }
        _ => None,
    });
    (stage, ids)
}

fn typing(stage: &Stage, typed: &str) -> Outcome {
    let config = stage.a_config(2);
    run(program().arg("-c").arg(config).args(["cluster", "force-majority"]).write_stdin(format!("{typed}\n")))
}

#[test]
fn proceeds_after_typing_a_survivors_name() {
    let (stage, ids) = last_of_three();
    for wrong in ["", "yes", ids[0].as_str()] {
        let outcome = typing(&stage, wrong);
        assert_eq!(outcome.code, 1, "{outcome:?}");
        assert!(outcome.err.contains(&format!("in scripts: --confirm {}", ids[2])), "{}", outcome.err);
        assert_eq!(stage.agents[2].told(), []);
    }
    let outcome = typing(&stage, ids[2].as_str());
    assert_eq!(outcome.code, 0, "{outcome:?}");
    for words in ["What may be lost:\n- 2 transaction(s)", "Go on only if they"] {
        assert!(outcome.err.contains(words), "{}", outcome.err);
    }
    assert!(outcome.out.starts_with(&format!("{} is the primary, after ", ids[2])), "{}", outcome.out);
    assert_eq!(stage.agents[2].told(), [Request::ForceMajority { lost: ids[..2].to_vec(), dry_run: false }]);
}

#[test]
fn scripts_name_the_node_too() {
    let (stage, ids) = last_of_three();
    let outcome = stage.run(2, "cluster force-majority --dry-run --output json");
    assert_eq!((outcome.code, &outcome.json()["keep"]), (0, &ids[2].as_str().into()));
    assert_eq!(outcome.json()["lost"], serde_json::json!(ids[..2]));
    assert_eq!(stage.agents[2].told(), []);
    assert_eq!(stage.run(2, "cluster force-majority --confirm").code, 2);
    let outcome = stage.run(2, &format!("cluster force-majority --confirm {} --output json", ids[2]));
    assert_eq!((outcome.code, &outcome.json()["ok"]), (0, &true.into()), "{outcome:?}");
}

#[test]
fn prints_a_refusal() {
    let stage = Stage::cluster(3);
    let leader = stage.ids()[0].clone();
    stage.agents[2].script(move |request, _| {
        matches!(request, Request::ForceMajority { .. })
            .then(|| refused(&format!("{leader} leads"), "remove lost members through it", None))
    });
    let outcome = stage.run(2, "cluster force-majority");
    assert_eq!(outcome.code, 1);
    assert!(outcome.err.contains(" leads (refused by "), "{}", outcome.err);
    assert!(outcome.err.ends_with("\n  try: remove lost members through it\n"), "{}", outcome.err);
}
