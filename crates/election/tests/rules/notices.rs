//! Tokens, and the notices that they carry to lost nodes (C6.29 to C6.33).

use crate::kit::*;
use xenon_election::*;

/// The config with which n1 goes on alone.
fn forced() -> GroupConfig {
    let lost = [id("n2"), id("n3")].into();
    let forced = Forced { term: 1000, lost, repaired: None, earlier_repair: None, given_up: Vec::new() };
    GroupConfig { forced: Some(forced), ..config(1000, 5, "n1") }
}

fn member_of(config: &GroupConfig) -> Notices {
    let mut notices = Notices::default();
    notices.follow(Some(config));
    notices
}

fn token(text: &str) -> Token {
    Token::new(text.to_owned())
}

/// Returns n2's grant to n1. A new token has this text.
fn grant(n2: &mut Notices, text: &str) -> Grant {
    n2.grants(&id("n2"), 1, || token(text)).into_iter().find(|(to, _)| *to == id("n1")).unwrap().1
}

fn exchange(n2: &mut Notices, n1: &mut Notices, text: &str) {
    let grant = grant(n2, text);
    assert!(n1.accept(&id("n1"), grant.clone()));
    n2.confirm(&id("n1"), &grant);
}

fn accepts(notices: &Notices, text: &str) -> bool {
    notices.accepted().any(|it| *it == token(text))
}

#[test]
fn c6_a_token_stays_valid_until_its_holder_has_the_next() {
    let pair = config(1, 4, "n1 n2");
    let mut n1 = member_of(&pair);
    let mut n2 = member_of(&pair);
    exchange(&mut n2, &mut n1, "first");
    for unanswered in ["second", "unused"] {
        n2.renew();
        grant(&mut n2, unanswered);
    }
    assert!(accepts(&n2, "first") && accepts(&n2, "second"));
    exchange(&mut n2, &mut n1, "unused");
    // The second token is older than the last change of credentials.
    exchange(&mut n2, &mut n1, "third");
    assert_eq!(n2.accepted().collect::<Vec<_>>(), [&token("third")]);
    n2.follow(Some(&config(1, 5, "n2")));
    assert_eq!(n2.accepted().count(), 0);
}

#[test]
fn c6_a_notice_is_owed_until_the_node_is_a_member_that_knows_the_election() {
    let mut n1 = member_of(&three());
    let mut n2 = member_of(&three());
    exchange(&mut n2, &mut n1, "first");
    assert_eq!(n1.due(0), []);
    n1.follow(Some(&forced()));
    let owed = [(id("n2"), Notice { token: token("first"), config: forced() })];
    assert_eq!(n1.due(1), owed);

    n1.follow(None);
    assert_eq!(n1.due(0), []);

    let added = GroupConfig { forced: forced().forced, ..config(1000, 6, "n1 n2") };
    n1.follow(Some(&added));
    n2.renew();
    assert!(!n1.accept(&id("n1"), grant(&mut n2, "second")));
    assert_eq!(n1.due(1), owed);
    n2.follow(Some(&added));
    exchange(&mut n2, &mut n1, "unused");
    assert_eq!(n1.due(0), []);
}

#[test]
fn c6_a_notice_removes_a_leader_of_any_term() {
    for term in [2, 1002] {
        let mut node = Node::leader(term, config(1, 4, "n1 n2 n3"), "");
        let members = config(1000, 5, "n2").members;
        node.step(Event::Notice(Box::new(GroupConfig { members, ..forced() })));
        assert_eq!(node.core.state(), State::Stopped);
        assert!(node.core.record().term > term);
    }
}

#[test]
fn c6_an_outdated_or_foreign_notice_changes_nothing() {
    let readded = GroupConfig { forced: forced().forced, ..config(1000, 7, "n1 n2 n3") };
    let foreign = GroupConfig { cluster: xenon_gtid::Uuid::from_bytes([7; 16]), ..forced() };
    for (own, notice) in [
        (readded.clone(), forced()),
        (three(), foreign),
        (three(), config(1000, 5, "n1")),
        (three(), readded),
    ] {
        let mut node = Node::start("n2", record(1000, None, Some(own)), "");
        let before = node.core.record().clone();
        node.step(Event::Notice(Box::new(notice)));
        assert_eq!(*node.core.record(), before);
    }
}
