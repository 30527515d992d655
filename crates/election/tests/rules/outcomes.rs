//! L9: when a leader's log decides a commit.

use crate::kit::*;
use xenon_election::{Finality, Forced};
use xenon_gtid::Uuid;

#[test]
fn l9_decides_earlier_terms_of_the_same_history() {
    let mut forced = config(1, 1, "n1 n2 n3");
    forced.forced = Some(Forced {
        term: 5,
        lost: Default::default(),
        repaired: None,
        earlier_repair: None,
        given_up: Vec::new(),
    });
    let cluster = forced.cluster;
    let history = Node::leader(7, forced, "n1:1").core.final_history().unwrap();
    let decides = |term| history.decides(cluster, term);
    assert_eq!(
        [4, 5, 6, 7].map(decides),
        [Finality::Never, Finality::Final, Finality::Final, Finality::NotYet]
    );
    assert_eq!(history.decides(Uuid::default(), 6), Finality::Never);
}

#[test]
fn l9_the_only_voter_with_data_decides_nothing() {
    for (voters, finality) in [("n1", Finality::Never), ("n1 n2", Finality::Final)] {
        let history = Node::leader(7, config(1, 1, voters), "n1:1").core.final_history().unwrap();
        assert_eq!(history.decides(history.cluster, 6), finality, "{voters}");
    }
}
