//! C10: no planned change of members survives fewer host losses than both its start and its end, unless the command says so.
//!
//! The real election cores and the real steps of a resize run through every combination of sizes and special members.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a panic here is a failed test"
)]

mod statuses;
mod world;

use world::{Kind, ROUNDS_MAX, World, name};
use xenon_election::{GroupConfig, NodeId, Request, Rule, Rules, SECOND_WITNESS_WARNING, Wish};
use xenon_operations::resize::{Resize, ResizeStep};

const SIZES: [usize; 4] = [2, 3, 4, 5];
const FAMILIES: [Kind; 2] =
    [Kind { is_mariadb: false, rules: Rules::all() }, Kind { is_mariadb: true, rules: Rules::all() }];

/// What the last node of the old members, or of the new ones, is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Last {
    Server,
    Witness,
    Idle,
    Dead,
}

const VARIANTS: [(Last, Last); 7] = [
    (Last::Server, Last::Server),
    (Last::Witness, Last::Server),
    (Last::Server, Last::Witness),
    (Last::Witness, Last::Witness),
    (Last::Idle, Last::Idle),
    (Last::Dead, Last::Server),
    (Last::Server, Last::Dead),
];

fn wishes(count: usize, last: Last, site: Option<&str>) -> Vec<Wish> {
    let wish = |number| Wish {
        witness: number == count && last == Last::Witness,
        idle: number == count && last == Last::Idle,
        site: site.map(Box::from),
        ..Wish::default()
    };
    (1..=count).map(wish).collect()
}

/// The course of one operation.
struct Course {
    /// The voters of each config.
    voters: String,
    /// A config has survived fewer losses than both the first and the last one.
    has_window: bool,
    /// The command has warned of that.
    has_warned: bool,
}

impl Course {
    fn of(world: &World, has_warned: bool) -> Course {
        let tolerances: Vec<isize> = world.configs.iter().map(|config| world.tolerance(config)).collect();
        let promised = tolerances[0].min(world.tolerance(&world.config));
        let numbers = |config: &GroupConfig| config.voters().map(|id| &id.as_str()[1..]).collect::<String>();
        let mut voters: Vec<String> = world.configs.iter().map(numbers).collect();
        voters.dedup();
        Course {
            voters: voters.join(" "),
            has_window: tolerances.iter().any(|it| *it < promised),
            has_warned,
        }
    }

    #[track_caller]
    fn assert_no_window(&self, case: &str) {
        assert!(!self.has_window, "{case}: {}", self.voters);
        assert!(!self.has_warned, "{case}: a needless warning for {}", self.voters);
    }
}

/// Moves from `east` nodes to `west` nodes, of which one or two are slow. Returns `None` if the move is refused.
fn move_site(kind: Kind, east: usize, west: usize, (old, new): (Last, Last)) -> Option<Course> {
    let all = [wishes(east, old, Some("east")), wishes(west, new, Some("west"))].concat();
    let mut world = World::formed(kind, all, east + west);
    world.nodes[east - 1].is_dead = old == Last::Dead;
    world.nodes[east + west - 1].is_dead = new == Last::Dead;
    world.nodes[east + west - 1].is_slow = true;
    world.nodes[east].is_slow = east.is_multiple_of(2);
    world.begin();
    let plan = world.nodes[0].core.plan_site_switch("west", true).ok()?;
    if world.tolerance(&world.config) < 0 {
        return None;
    }
    world.ask(Request::SwitchSite { site: "west".to_owned(), without_replica: true }).unwrap();
    world.run_until_quiet();
    let course = Course::of(&world, false);
    let case = format!("{kind:?}, {east} {old:?} to {west} {new:?}: {}", course.voters);
    assert!(!world.config.is_moving() && world.leader() >= east, "the move has not ended: {case}");
    assert_eq!(plan.tolerance_before.cast_signed(), world.tolerance(&world.configs[0]), "{case}");
    assert_eq!(plan.tolerance_after.cast_signed(), world.tolerance(&world.config), "{case}");
    Some(course)
}

/// Takes the steps of a resize, and returns whether an answer has warned of a window.
fn resize(world: &mut World, goal: &Resize) -> bool {
    let mut has_warned = false;
    for _ in 0..ROUNDS_MAX {
        let statuses = world.statuses();
        let request = match goal.next_step(&Vec::from_iter(&statuses)).map(|(_, step)| step) {
            Ok(ResizeStep::Done) => return has_warned,
            Ok(ResizeStep::Add(nodes)) => Some(Request::Add { nodes, idle: false }),
            Ok(ResizeStep::Remove(node)) => Some(Request::Remove { nodes: vec![node] }),
            Ok(ResizeStep::SwitchOver(target)) => Some(Request::HandOver { target: Some(target) }),
            Err(_) => None,
        };
        // The command repeats a refused step.
        if let Some(Ok(answer)) = request.map(|request| world.ask(request)) {
            has_warned |= answer.contains(SECOND_WITNESS_WARNING);
        }
        world.run_round();
    }
    panic!("{:?}: {goal:?} has not ended in {:?}", world.kind, world.config);
}

/// Replaces the members at `removed` by `added` slow nodes. `setup --replace` takes the same steps after its node has joined.
fn exchange(
    kind: Kind,
    size: usize,
    removed: &[usize],
    added: usize,
    (old, new): (Last, Last),
) -> Option<Course> {
    let all = [wishes(size, old, None), wishes(added, new, None)].concat();
    let kept: Vec<usize> = (0..size + added).filter(|at| !removed.contains(at)).collect();
    let servers = kept.iter().filter(|at| !all[**at].witness && !all[**at].idle).count();
    let keeps_dead = new == Last::Dead || old == Last::Dead && !removed.contains(&(size - 1));
    if servers == 0 || keeps_dead || old == Last::Dead && size == 2 {
        // The command refuses, or the cluster has no majority.
        return None;
    }
    let mut world = World::formed(kind, all, size);
    world.nodes[size - 1].is_dead = old == Last::Dead;
    world.nodes[size..].iter_mut().for_each(|node| node.is_slow = true);
    world.begin();
    let members: Vec<NodeId> = kept.into_iter().map(name).collect();
    let has_warned = resize(&mut world, &Resize { members: members.clone(), remove_only: false });
    world.run_until_quiet();
    assert_eq!(Vec::from_iter(world.config.members.keys().cloned()), members);
    Some(Course::of(&world, has_warned))
}

#[test]
fn c10_a_site_move_keeps_the_fault_tolerance() {
    let mut moves = 0;
    for kind in FAMILIES {
        for (east, west) in SIZES.into_iter().flat_map(|east| SIZES.map(|west| (east, west))) {
            for variant in VARIANTS {
                let Some(course) = move_site(kind, east, west, variant) else { continue };
                course.assert_no_window(&format!("{kind:?}, {east} to {west}, {variant:?}"));
                moves += 1;
            }
        }
    }
    // Of 224 moves, 16 involve a site of two with a dead node.
    assert_eq!(moves, 208);
}

#[test]
fn c10_a_resize_or_a_replacement_keeps_the_fault_tolerance() {
    let mut resizes = 0;
    for kind in FAMILIES {
        for size in SIZES {
            // The leader, the last member, the last two, or all.
            for removed in [vec![0], vec![size - 1], vec![size - 2, size - 1], Vec::from_iter(0..size)] {
                for (added, variant) in [0, 1, 3].into_iter().flat_map(|added| VARIANTS.map(|it| (added, it)))
                {
                    let Some(course) = exchange(kind, size, &removed, added, variant) else { continue };
                    let case = format!("{kind:?}, {size} without {removed:?} and with {added}, {variant:?}");
                    if variant == (Last::Witness, Last::Witness) {
                        assert!(course.has_warned || !course.has_window, "{case}: {}", course.voters);
                    } else {
                        course.assert_no_window(&case);
                    }
                    resizes += 1;
                }
            }
        }
    }
    assert!(resizes > 400, "{resizes}");
}

#[test]
fn c10_a_waiting_learner_votes_before_a_voter_is_removed_or_becomes_idle() {
    for (kind, last) in
        [(FAMILIES[1], Last::Server), (FAMILIES[0], Last::Witness), (FAMILIES[1], Last::Witness)]
    {
        for becomes_idle in [false, true] {
            let mut world = World::formed(kind, wishes(4, last, None), 4);
            world.begin();
            if becomes_idle {
                world.nodes[1].wish.idle = true;
            } else {
                world.ask(Request::Remove { nodes: vec![name(1)] }).unwrap();
            }
            world.run_until_quiet();
            let voters = Course::of(&world, false).voters;
            assert_eq!(voters.split_once(' ').unwrap().1, "0123 023", "{kind:?}, {last:?}");
        }
    }
}

#[test]
fn c10_a_witness_that_becomes_a_server_leaves_its_vote_to_a_waiting_learner() {
    let mut world = World::formed(
        FAMILIES[1],
        [wishes(3, Last::Witness, None), wishes(1, Last::Server, None)].concat(),
        3,
    );
    world.ask(Request::Add { nodes: vec![name(3)], idle: false }).unwrap();
    world.run_until_quiet();
    world.begin();
    world.nodes[2].wish.witness = false;
    world.run_until_quiet();
    assert_eq!(Course::of(&world, false).voters, "012 0123 013");
}

#[test]
fn c10_the_window_of_a_second_witness_is_named() {
    let course = exchange(FAMILIES[0], 3, &[2], 1, (Last::Witness, Last::Witness)).unwrap();
    assert!(course.has_window && course.has_warned, "{}", course.voters);
}

/// Without the rule, the leader takes the former order.
#[test]
fn c10_a_voter_that_goes_before_its_replacement_is_found() {
    let [mysql, mariadb] =
        FAMILIES.map(|kind| Kind { rules: Rules::without(Rule::ReplacementFirst), ..kind });
    let courses = [
        move_site(mysql, 3, 3, VARIANTS[0]),
        move_site(mariadb, 3, 3, VARIANTS[0]),
        exchange(mariadb, 3, &[2], 1, VARIANTS[0]),
        exchange(mysql, 3, &[1], 1, (Last::Witness, Last::Server)),
    ];
    for course in courses.map(Option::unwrap) {
        assert!(course.has_window && !course.has_warned, "{}", course.voters);
    }
}
