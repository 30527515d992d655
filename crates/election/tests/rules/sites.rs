//! Sites: who votes, what a switchover needs, and the wait after a restart (G1 to G5).

use crate::kit::*;
use xenon_election::*;

/// n1 to n3 are in the active site east. The other members are standby members in site west.
fn two_sites(members: &str) -> GroupConfig {
    let mut config = config(1, 4, members);
    config.sites = Some(Box::new(Sites::with_active("east")));
    for member in config.members.values_mut() {
        member.standby = member.standing == Standing::Idle;
        member.site = Some(if member.standby { "west" } else { "east" }.into());
    }
    config
}

fn six() -> GroupConfig {
    two_sites("n1 n2 n3 n4* n5* n6*")
}

fn restarted(name: &str) -> Node {
    Node::start(name, record(1, None, Some(six())), "n1:1")
}

#[test]
fn g1_only_the_active_site_votes() {
    let config = six();
    assert_eq!(config.majority(), 2);
    assert!(config.is_remote(&id("n4")) && !config.is_remote(&id("n3")));
    assert_eq!(config.servers_of("west").count(), 3);
}

#[test]
fn g1_an_idle_node_is_no_server_of_its_site() {
    let mut config = six();
    config.members.get_mut(&id("n6")).unwrap().standby = false;
    assert_eq!(config.servers_of("west").collect::<Vec<_>>(), [&id("n4"), &id("n5")]);
}

#[test]
fn g2_a_switchover_needs_a_known_site_whose_servers_answer() {
    let mut node = restarted("n1");
    node.hear("n2", Message::SiteConfirmed { by_operator: true });
    node.hear("n2", Message::TimeoutNow { term: 1, after: None });
    node.frozen("n1:1").hear("n2", Message::VoteReply { term: 2, refusal: None });
    let refusal = |site| node.core.plan_site_switch(site, false).unwrap_err().what;
    assert!(refusal("north").contains("north"));
    assert!(refusal("west").contains("is not ready"));
    assert!(node.core.plan_site_switch("east", false).is_ok(), "going back always works");
}

#[test]
fn g4_a_forced_election_activates_only_a_remote_site() {
    assert_eq!(six().site_activated_by(&id("n5")), Some("west"));
    assert_eq!(six().site_activated_by(&id("n2")), None);
}

#[test]
fn g5_a_restarted_voter_waits_for_a_majority_of_the_standby_site() {
    let mut node = restarted("n1");
    for from in ["n4", "n4", "n2"] {
        node.hear(from, Message::SiteConfirmed { by_operator: false });
        assert_eq!(node.core.unconfirmed_by(), ["west"], "after {from}");
    }
    node.hear("n6", Message::SiteConfirmed { by_operator: false });
    assert!(node.core.unconfirmed_by().is_empty());
}

#[test]
fn g5_an_operators_word_ends_the_wait() {
    let mut node = restarted("n1");
    node.hear("n2", Message::SiteConfirmed { by_operator: true });
    assert!(node.core.unconfirmed_by().is_empty());
}

#[test]
fn g5_a_standby_member_confirms_only_a_current_config() {
    let confirms = |config| {
        let mut node = restarted("n4");
        node.hear("n1", Message::SiteCheck { config });
        let is_confirmation =
            |effect: &Effect| matches!(effect, Effect::Send { message: Message::SiteConfirmed { .. }, .. });
        node.effects.iter().any(is_confirmation)
    };
    assert!(confirms(six().id));
    assert!(!confirms(ConfigId { term: 1, version: 3 }));
}

#[test]
fn g6_only_a_voter_saves_the_next_term_when_it_follows_a_replica() {
    let primary = Some(Box::new(("n1".to_owned(), 3306)));
    let info = LeaderInfo { source_host: "n2".to_owned(), primary, ..open_leader("n1", "n1:1", 9) };
    let heartbeat = Message::Heartbeat { term: 1, round: 1, config: six().id, members: None, info, rank: 1 };
    restarted("n3").hear("n1", heartbeat.clone()).did("save term 2 vote - config 1.4");
    restarted("n4").hear("n1", heartbeat).did_not("save term 2");
}

/// Makes n1 the leader of `six()`, with healthy members that have caught up.
fn leader_with_relay() -> Node {
    let mut node = restarted("n1");
    node.hear("n2", Message::SiteConfirmed { by_operator: true });
    node.hear("n2", Message::TimeoutNow { term: 1, after: None });
    node.frozen("n1:1").hear("n2", Message::VoteReply { term: 2, refusal: None });
    node.observe("n1:1,M:2").step(Event::Promoted { term: 2 });
    for round in 1..=3 {
        for member in ["n2", "n3", "n4", "n5", "n6"] {
            let report = Report {
                position: Some(at("n1:1,M:2")),
                receives_from: open_leader("n1", "n1:1", 0).server_uuid,
                source_host: member.into(),
                sound: true,
                ..Report::default()
            };
            let config = node.core.record().config.as_ref().unwrap().id;
            node.hear(member, Message::HeartbeatReply { term: 2, round, config, report });
        }
        node.observe("n1:1,M:2").fire(Timer::Heartbeat);
    }
    node
}

#[test]
fn g6_the_relay_ends_as_soon_as_its_site_stands_by() {
    let mut node = leader_with_relay();
    assert_eq!(node.core.relay(), Some(&id("n2")));
    node.step(Event::Request(Request::SwitchSite { site: "west".to_owned(), without_replica: false }));
    node.did("answer: site west becomes active");
    // Its vote can go before the next round, and it would then be told to replicate from itself.
    assert_eq!(node.core.relay(), None);
}

/// Makes n1 the leader of a move to west, in which n4 has just got its vote. n2 is the next to lose its own.
fn leader_of_move() -> Node {
    let mut config = two_sites("n1 n2 n4* n5*");
    for (name, standing) in [("n4", Standing::Voter), ("n5", Standing::Joining)] {
        let member = config.members.get_mut(&id(name)).unwrap();
        member.standing = standing;
        member.standby = false;
    }
    config.sites = Some(Box::new(Sites { from: Some("east".into()), ..Sites::with_active("west") }));
    let mut node = Node::start("n1", record(1, None, Some(config)), "n1:1");
    node.hear("n2", Message::SiteConfirmed { by_operator: true });
    node.hear("n2", Message::TimeoutNow { term: 1, after: None });
    node.frozen("n1:1").hear("n2", Message::VoteReply { term: 2, refusal: None });
    node.observe("n1:1,M:2").step(Event::Promoted { term: 2 });
    node
}

/// Runs heartbeat rounds in which these members report acknowledging, and a MariaDB primary counts `connected` replicas.
fn run_rounds(node: &mut Node, rounds: std::ops::Range<u64>, acknowledging: &[&str], connected: u32) {
    for round in rounds {
        let mut local = view("n1", "n1:1,M:2");
        let server = local.server.as_mut().unwrap();
        server.waits_for_one = true;
        server.acknowledging_clients = connected;
        let source = server.server_uuid;
        node.step(Event::Observed(Box::new(local)));
        for member in ["n2", "n4", "n5"] {
            let report = Report {
                receives_from: Some(source),
                acknowledging: acknowledging.contains(&member),
                sound: true,
                ..report_of(member, "n1:1,M:2")
            };
            let config = node.core.config().unwrap().id;
            node.hear(member, Message::HeartbeatReply { term: 2, round, config, report });
        }
        node.fire(Timer::Heartbeat);
    }
}

#[test]
fn g3_the_last_acknowledging_voter_stays_until_its_replacement_acknowledges() {
    // The new voter is unready, is still logging in, or has left a dump thread behind.
    for (acknowledging, connected) in [(&["n2"][..], 1), (&["n2", "n4"], 1), (&["n2"], 2)] {
        let mut node = leader_of_move();
        run_rounds(&mut node, 1..6, acknowledging, connected);
        assert!(node.core.config().unwrap().is_voter(&id("n2")), "{acknowledging:?}, {connected} connected");
        assert_eq!(node.core.site_move_waits_for().unwrap(), "a voter other than n2 to acknowledge commits");
        run_rounds(&mut node, 6..8, &["n2", "n4"], 2);
        assert!(node.core.config().unwrap().is_extra_voter(&id("n2")));
        run_rounds(&mut node, 8..11, &["n4", "n5"], 2);
        assert!(!node.core.config().unwrap().is_voter(&id("n2")));
    }
}

#[test]
fn g3_a_move_whose_new_voter_never_acknowledges_can_be_reversed() {
    let mut node = leader_of_move();
    run_rounds(&mut node, 1..6, &["n2"], 1);
    node.step(Event::Request(Request::SwitchSite { site: "east".to_owned(), without_replica: false }));
    run_rounds(&mut node, 6..12, &["n2"], 1);
    assert_eq!(node.core.config().unwrap().voters().collect::<Vec<_>>(), [&id("n1"), &id("n2")]);
}

/// Makes n1 the leader of a move to west with one other voter, whose host is then lost.
fn leader_that_loses(members: &str, partner: &str) -> Node {
    let mut config = two_sites(members);
    let member = config.members.get_mut(&id(partner)).unwrap();
    member.standing = Standing::Voter;
    member.standby = false;
    config.sites = Some(Box::new(Sites { from: Some("east".into()), ..Sites::with_active("west") }));
    let mut node = Node::start("n1", record(1, None, Some(config)), "n1:1");
    node.hear(partner, Message::SiteConfirmed { by_operator: true });
    node.hear(partner, Message::TimeoutNow { term: 1, after: None });
    node.frozen("n1:1").hear(partner, Message::VoteReply { term: 2, refusal: None });
    node.observe("n1:1,M:2").step(Event::Promoted { term: 2 });
    let config = node.core.config().unwrap().id;
    let report = Report { position: Some(at("n1:1,M:2")), ..Report::default() };
    node.hear(partner, Message::HeartbeatReply { term: 2, round: 1, config, report });
    for _ in 0..10 {
        node.fire(Timer::Heartbeat);
    }
    node
}

fn commits_alone(node: &Node) -> bool {
    matches!(node.core.directive(), Directive::Lead { acknowledgements: 0, .. })
}

#[test]
fn g3_a_site_of_two_survives_the_loss_of_its_replica_as_before_the_move() {
    let node = leader_that_loses("n1 n2 n4* n5*", "n2");
    assert!(commits_alone(&node));
    assert_eq!(node.core.site_move_stalled_by(), None);
}

#[test]
fn g3_an_operator_ends_a_move_whose_second_voter_is_lost() {
    let mut node = leader_that_loses("n1 n4* n5*", "n4");
    assert!(!commits_alone(&node));
    assert_eq!(node.core.site_move_stalled_by(), Some(&id("n4")));
    node.step(Event::Request(Request::SwitchSite { site: "east".to_owned(), without_replica: false }));
    node.fire(Timer::Heartbeat);
    assert!(commits_alone(&node));
}

#[test]
fn c1_the_leader_of_a_pair_makes_several_changes_without_its_lost_partner() {
    let mut node = leader_that_loses("n1 n2 n4* n5*", "n2");
    node.step(Event::Request(Request::SwitchSite { site: "east".to_owned(), without_replica: false }));
    assert_eq!(node.core.config().unwrap().active_site(), Some("east"));
    node.step(Event::Request(Request::Remove { nodes: vec![id("n2")] }));
    assert!(!node.core.config().unwrap().is_voter(&id("n2")));
}
