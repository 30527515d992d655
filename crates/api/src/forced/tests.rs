use super::*;
use crate::{LastPrimary, MajorityPlan, Refusal};
use xenon_election::{ConfigId, Rejoin, Sites, Standing};
use xenon_gtid::{GtidSet, Uuid};

const CLUSTER: Uuid = Uuid([0xcc; 16]);
const PRIMARY: &str = "01010101-0101-0101-0101-010101010101";

fn voters(count: usize) -> GroupConfig {
    GroupConfig {
        cluster: CLUSTER,
        id: ConfigId { term: 3, version: 2 },
        members: (1..=count).map(|n| (node(n), Member::voter())).collect(),
        paused: false,
        rejoin: Rejoin::default(),
        forced: None,
        sites: None,
        import: None,
        xa_decision: None,
        extra_voter: None,
        term_start: None,
    }
}

fn node(number: usize) -> NodeId {
    NodeId::new(format!("n{number}"))
}

fn committed(last: u64) -> GtidSet {
    format!("{PRIMARY}:1-{last}").parse().unwrap()
}

/// Returns a replica that has `has` of n1's nine transactions.
fn replica(has: u64) -> SurvivorFacts {
    SurvivorFacts {
        cluster: Some(CLUSTER),
        config: ConfigId { term: 3, version: 2 },
        term: 3,
        position: Some(Position::of(&committed(has), &CLUSTER, &GtidSet::new())),
        primary: Some(LastPrimary { node: node(1), received: Some(committed(9)) }),
        heard_ms_ago: BTreeMap::from([(node(1), 720_000)]),
        ..SurvivorFacts::default()
    }
}

/// Plans on node `me` of `count` voters. Only the listed nodes answer.
fn asked(
    count: usize,
    me: usize,
    left: &[(usize, SurvivorFacts)],
    wanted: bool,
) -> Result<MajorityPlan, Refusal> {
    let replies = replies(voters(count), left);
    let choice = if wanted { replies.choice_of(&node(me)) } else { replies.best_choice() };
    Ok(choice?.plan)
}

fn answers(config: &GroupConfig, left: &[(usize, SurvivorFacts)]) -> BTreeMap<NodeId, SurvivorAnswer> {
    let silent = |id: &NodeId| (id.clone(), SurvivorAnswer::Unreachable("does not answer".to_owned()));
    let answering = left.iter().map(|(n, facts)| (node(*n), SurvivorAnswer::Facts(Box::new(facts.clone()))));
    config.members.keys().map(silent).chain(answering).collect()
}

fn replies(config: GroupConfig, left: &[(usize, SurvivorFacts)]) -> MemberReplies {
    let answers = answers(&config, left);
    MemberReplies::new(config, false, answers)
}

/// Returns the voters n1 to n3 in site east, and the standby members n4 to n6 in site west.
fn two_sites() -> GroupConfig {
    let mut config = GroupConfig { sites: Some(Box::new(Sites::with_active("east"))), ..voters(6) };
    for (at, member) in config.members.values_mut().enumerate() {
        member.site = Some(if at < 3 { "east" } else { "west" }.into());
        if at >= 3 {
            member.standing = Standing::Idle;
            member.standby = true;
        }
    }
    config
}

fn delayed(has: u64) -> SurvivorFacts {
    SurvivorFacts { unfit: Some("it is a delayed replica".to_owned()), delay_s: Some(3_600), ..replica(has) }
}

fn kept_nodes(replies: &MemberReplies) -> Vec<NodeId> {
    replies.choices().unwrap().into_iter().map(|choice| choice.plan.keep).collect()
}

fn describe(plan: &Result<MajorityPlan, Refusal>) -> String {
    let plan = match plan {
        Ok(plan) => plan,
        Err(refusal) => return refusal.to_string(),
    };
    let nodes = plan.nodes.iter().map(|one| format!("\n{}: {}", one.node, one.text));
    let losses = plan.losses.iter().map(|loss| format!("\nlost: {loss}"));
    format!("keep {}", plan.keep) + &nodes.chain(losses).collect::<String>()
}

#[test]
fn chooses_most_recent_survivor_and_lists_losses() {
    let left = [(4, replica(5)), (5, replica(7))];
    assert_eq!(
        describe(&asked(5, 4, &left, false)),
        format!(
            "keep n5\n\
             n1: does not answer; last seen 12 min ago\n\
             n2: does not answer\n\
             n3: does not answer\n\
             n4: lacks 2 transaction(s), and gets them from n5\n\
             n5: becomes the primary: no survivor has more recent data\n\
             lost: 2 transaction(s) that n1, the primary, had committed, and no survivor has: {PRIMARY}:8-9\n\
             lost: any transactions that n1, the primary, committed later (last seen 12 min ago)"
        )
    );
    assert_eq!(
        describe(&asked(5, 4, &left, true)),
        "n5 has more recent data than n4, which lacks 2 of its transaction(s); try: choose n5 instead: \
         xenoncli repair --confirm n5"
    );
    assert_eq!(asked(5, 5, &left, true).unwrap().lost(), [node(1), node(2), node(3)]);
}

#[test]
fn voters_without_a_record_stay_members_and_their_data_counts_as_lost() {
    let blank = SurvivorFacts::default;
    let plan = asked(3, 2, &[(1, blank()), (2, replica(7)), (3, blank())], true).unwrap();
    assert_eq!(plan.lost(), []);
    assert!(plan.losses.concat().starts_with("2 transaction(s) that n1, the primary"), "{plan:?}");
    assert!(asked(3, 2, &[(1, blank()), (2, replica(7)), (3, replica(9))], false).is_err());
}

#[test]
fn surviving_primary_loses_nothing() {
    let own = LastPrimary { node: node(1), received: Some(committed(9)) };
    let plan = asked(3, 1, &[(1, SurvivorFacts { primary: Some(own), ..replica(9) })], true);
    assert!(plan.unwrap().losses.concat().starts_with("nothing, unless"));
}

#[test]
fn surviving_primary_that_may_lack_rows_is_not_called_complete() {
    let primary = Some(LastPrimary { node: node(1), received: Some(committed(9)) });
    let torn = SurvivorFacts { primary, incomplete: Some("power loss".to_owned()), ..replica(9) };
    let losses = asked(3, 1, &[(1, torn)], true).unwrap().losses.concat();
    assert!(losses.ends_with("n1, the primary, has lost, and only the lost nodes had"), "{losses}");
}

#[test]
fn refuses_while_election_is_possible() {
    let doubt = || SurvivorFacts { is_in_doubt: true, ..replica(5) };
    let hears = SurvivorFacts { leader: Some(node(1)), ..replica(5) };
    let newer = SurvivorFacts { config: ConfigId { term: 4, version: 2 }, ..replica(5) };
    let foreign = SurvivorFacts { cluster: Some(Uuid([1; 16])), ..replica(5) };
    let off = SurvivorFacts { is_disabled: true, ..replica(5) };
    for (left, expected) in [
        (vec![(2, replica(5)), (3, replica(5))], "2 of 3 voters answer, and 2 are enough"),
        (vec![(1, doubt()), (2, doubt()), (3, doubt())], "3 of 3 voters answer"),
        (vec![(2, replica(5)), (3, hears)], "n1 leads, and n3 hears it"),
        (vec![(2, replica(5)), (3, newer)], "n3 knows a newer list of members"),
        (vec![(2, replica(5)), (3, off)], "n3 answers, and takes no part"),
    ] {
        let refused = describe(&asked(3, 2, &left, false));
        assert!(refused.starts_with(expected), "{refused}");
    }
    // S3: with a possible loss, an election needs all three votes.
    assert!(asked(3, 2, &[(2, doubt()), (3, replica(5))], false).is_ok());
    assert!(asked(3, 2, &[(2, replica(5)), (3, foreign)], false).is_ok(), "it will never vote here");
}

#[test]
fn refuses_ambiguous_choice() {
    let other = format!("{PRIMARY}:1-4:6").parse().unwrap();
    let parted =
        SurvivorFacts { position: Some(Position::of(&other, &CLUSTER, &GtidSet::new())), ..replica(5) };
    let starts = Some("its mysqld is still starting".to_owned());
    let silent = SurvivorFacts { position: None, unfit: starts, ..replica(5) };
    let torn = SurvivorFacts { incomplete: Some("the host lost power".to_owned()), ..replica(7) };
    let unfit = SurvivorFacts { unfit: Some("its applier has stopped".to_owned()), ..replica(7) };
    for (other, expected) in [
        (parted, "each of n4, n5 has transactions that another one lacks"),
        (silent, "the GTID set of n5 is unknown: its mysqld is still starting"),
        (unfit, "n5 has the most recent data, but cannot be the primary: its applier has stopped"),
    ] {
        let refused = describe(&asked(5, 4, &[(4, replica(5)), (5, other)], false));
        assert!(refused.starts_with(expected), "{refused}");
    }
    let alone = asked(5, 5, &[(5, torn)], true).unwrap();
    assert!(alone.losses.concat().contains("never add one of them with its old data"));
}

#[test]
fn chooses_the_most_recent_node_when_all_may_lack_rows() {
    let torn =
        |has| SurvivorFacts { is_in_doubt: true, incomplete: Some("power loss".to_owned()), ..replica(has) };
    let plan = asked(3, 1, &[(1, torn(5)), (2, torn(7)), (3, torn(6))], false).unwrap();
    assert_eq!((plan.lost(), plan.keep), (Vec::new(), node(2)));
    let refused = describe(&asked(3, 2, &[(2, torn(7)), (3, replica(7))], true));
    assert!(refused.ends_with("--confirm n3"), "{refused}");
}

#[test]
fn a_later_marker_does_not_make_up_for_holes() {
    let mut holed = SurvivorFacts {
        is_in_doubt: true,
        has_holes: true,
        incomplete: Some("another data directory".to_owned()),
        ..replica(5)
    };
    holed.position.as_mut().unwrap().marker = 4;
    let left = [(2, holed), (3, replica(7))];
    assert_eq!(asked(3, 2, &left, false).unwrap().keep, node(3));
    assert!(asked(3, 2, &left, true).is_err());
}

#[test]
fn spans() {
    assert_eq!([40, 720, 10_800, 200_000].map(span), ["40 s", "12 min", "3 h", "2 days"]);
}

#[test]
fn offers_each_site_that_has_every_surviving_transaction() {
    let beside_west = |east, west| {
        replies(
            two_sites(),
            &[(3, replica(east)), (4, replica(west)), (5, replica(west)), (6, replica(west))],
        )
    };
    assert_eq!(kept_nodes(&beside_west(7, 7)), [node(4), node(3)], "the site with replicas comes first");
    assert_eq!(kept_nodes(&beside_west(5, 7)), [node(4)]);
    let lagging = beside_west(9, 7);
    assert_eq!(kept_nodes(&lagging), [node(3)]);
    assert_eq!(
        lagging.choice_in_site("west"),
        Err(Obstacle::Behind { node: node(4), best: node(3), lacks: xenon_gtid::Count::Exact(2) })
    );
}

#[test]
fn an_interrupted_switchover_goes_on_to_its_target() {
    let mut config = two_sites();
    config.sites = Some(Box::new(Sites { from: Some("east".into()), ..Sites::with_active("west") }));
    for (id, member) in &mut config.members {
        member.standby = ![node(1), node(4)].contains(id);
        member.standing = if member.standby { Standing::Idle } else { Standing::Voter };
    }
    let left: Vec<_> = (2..=6).map(|n| (n, replica(7))).collect();
    let choices = replies(config, &left).choices().unwrap();
    let sites: Vec<_> = choices.iter().map(|choice| choice.site.as_deref()).collect();
    assert_eq!(sites, [Some("west"), Some("east")]);
}

#[test]
fn members_with_another_secret_are_given_up_only_when_they_have_stopped() {
    let config = two_sites();
    let mut answers = answers(&config, &[(1, replica(7))]);
    assert!(MemberReplies::new(config.clone(), false, answers.clone()).choices().is_ok());
    answers.insert(node(4), SurvivorAnswer::WrongSecret);
    let replies = MemberReplies::new(config, false, answers);
    let refused = Err(Obstacle::WrongSecret(vec![node(4)]));
    for choice in [replies.best_choice(), replies.choice_of(&node(1)), replies.choice_in_site("east")] {
        assert_eq!(choice, refused);
    }
}

#[test]
fn a_delay_ends_only_where_the_new_primary_is_delayed() {
    let promoted = |first| {
        replies(two_sites(), &[(4, first), (5, delayed(7)), (6, delayed(7))]).choice_in_site("west").unwrap()
    };
    let all = promoted(delayed(7));
    assert_eq!(all.delayed, [node(5), node(6), node(4)]);
    assert_eq!(all.replicas, [node(5), node(6)]);
    assert!(all.plan.losses.concat().contains("the delay of n5, n6, n4: it is ended"), "{all:?}");
    assert_eq!(promoted(replica(7)).delayed, []);
}

#[test]
fn a_majority_of_delayed_replicas_needs_no_forced_primary() {
    let majority = replies(voters(3), &[(2, delayed(5)), (3, delayed(7))]);
    assert_eq!(majority.choices(), Err(Obstacle::OnlyDelayed(node(3))));
    assert_eq!(replies(voters(3), &[(3, delayed(7))]).best_choice().unwrap().delayed, [node(3)]);
}

#[test]
fn diverged_data_gives_one_choice_for_each_history() {
    let other = format!("{PRIMARY}:1-3:6").parse().unwrap();
    let position = Some(Position::of(&other, &CLUSTER, &GtidSet::new()));
    let replies = replies(
        voters(7),
        &[(5, SurvivorFacts { position, ..replica(5) }), (6, replica(5)), (7, replica(4))],
    );
    assert_eq!(kept_nodes(&replies), [node(6), node(5)]);
    let cheaper = replies.choice_of(&node(6)).unwrap();
    assert!(cheaper.is_last_resort && cheaper.plan.lost().contains(&node(5)), "{cheaper:?}");
    assert_eq!(cheaper.plan.losses[0], format!("1 transaction(s) that n5 has, and n6 lacks: {PRIMARY}:6"));
}

#[test]
fn only_a_lasting_fault_lets_an_operator_give_up_more_recent_data() {
    for has_lasting_fault in [false, true] {
        let unfit = SurvivorFacts { unfit: Some("a fault".to_owned()), has_lasting_fault, ..replica(9) };
        let replies = replies(voters(5), &[(4, replica(7)), (5, unfit)]);
        let cannot_lead = Obstacle::CannotLead { node: node(5), why: "a fault".to_owned() };
        assert_eq!(replies.best_choice(), Err(cannot_lead.clone()));
        let discarded = replies.choices().map(|choices| choices[0].discards.count());
        assert_eq!(discarded, if has_lasting_fault { Ok(2) } else { Err(cannot_lead) });
    }
}

#[test]
fn the_transactions_of_an_idle_node_that_cannot_lead_count_as_lost() {
    let mut config = voters(4);
    config.members.insert(node(4), Member::new(Standing::Idle));
    let idle = SurvivorFacts { unfit: Some("it is configured as an idle node".to_owned()), ..replica(9) };
    let doubt = SurvivorFacts { is_in_doubt: true, ..replica(5) };
    let plan = replies(config, &[(2, doubt), (3, replica(5)), (4, idle)]).best_choice().unwrap().plan;
    assert!(plan.losses[0].starts_with("4 transaction(s) that n4 has, and n2 lacks"), "{plan:?}");
}

#[test]
fn a_restarted_survivor_dates_its_data() {
    for primary in [None, Some(LastPrimary { node: node(1), received: None })] {
        let restarted = SurvivorFacts { primary, complete_until: Some("12:00".to_owned()), ..replica(7) };
        let losses = asked(3, 3, &[(3, restarted)], true).unwrap().losses;
        assert!(losses[0].ends_with("n3 has the commits up to about 12:00"), "{losses:?}");
    }
}

#[test]
fn voters_that_have_formed_a_new_cluster_are_not_lost() {
    let moved = || SurvivorFacts { cluster: Some(Uuid([1; 16])), leader: Some(node(1)), ..replica(5) };
    let refused = describe(&asked(3, 2, &[(1, moved()), (2, replica(5)), (3, moved())], false));
    assert!(refused.contains("have formed a new cluster"), "{refused}");
    assert!(asked(3, 2, &[(2, replica(5)), (3, moved())], false).is_ok(), "one host has another use");
}
