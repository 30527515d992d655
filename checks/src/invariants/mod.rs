//! The protocol's invariants (section 10), and reachability properties which show that the search is not vacuous.

mod i18_outcomes;
mod i1_one_leader;
mod i2_acknowledged;
mod i3_stale_primary;
mod i4_identity;
mod i5_address;
mod i7_config;
mod ordering;

use crate::cluster::{Cluster, Elections};
use crate::mysqld::Item;
use crate::quorum_loss::others_await_a_rebuild;
use crate::state::State;
use stateright::Property;
use std::collections::BTreeSet;
use xenon_election::{Standing, State as Shown};

pub(crate) fn all(cluster: &Cluster) -> Vec<Property<Cluster>> {
    let mut properties = vec![
        Property::always("I1", |_, state: &State| i1_one_leader::holds(state)),
        Property::always("I2", |_, state: &State| i2_acknowledged::holds(state)),
        Property::always("I3", |_, state: &State| i3_stale_primary::holds(state)),
        Property::always("I4", |_, state: &State| i4_identity::holds(state)),
        Property::always("I7", |_, state: &State| i7_config::holds(state)),
        Property::always("I18", i18_outcomes::holds),
    ];
    // A core detects errant transactions only after a new observation.
    if cluster.slots.len() <= 3 || cluster.replies() {
        properties.push(Property::always("F2", |_, state: &State| ordering::errant_do_not_follow(state)));
    }
    if cluster.slots.iter().filter(|slot| **slot == Some(Standing::Voter)).count() >= 5 {
        properties
            .push(Property::always("V9 order", |_, state: &State| ordering::markers_follow_configs(state)));
    }
    if cluster.elections == Elections::Timed {
        properties.push(Property::always("I5", |_, state: &State| i5_address::holds(state)));
    }
    if cluster.forms_itself {
        properties.push(Property::always("I10", |_, state: &State| !state.history.founded_twice));
    }
    if cluster.inherits_marker {
        properties.push(Property::always("V2 unused term", |_, state: &State| !leads(state, 1)));
    }
    if cluster.takes_over() {
        properties.push(Property::always("C4 set up", |cluster: &Cluster, state: &State| {
            !state.nodes.iter().any(|node| cluster.takes_set_up_for_errant(node))
        }));
        if !cluster.comes_late {
            properties.push(Property::always("C4 first", |_, state: &State| {
                state.history.leaders.values().next().is_none_or(|(leader, _)| *leader == 0)
            }));
        }
    }
    if cluster.bounds.forces > 0 && cluster.bounds.row_losses > 0 {
        properties.push(Property::always("C6 rebuilt", |_, state: &State| others_await_a_rebuild(state)));
    }
    if cluster.bounds.crashes > 0 {
        properties
            .push(Property::always("W1", |_, state: &State| ordering::rewinds_drop_no_acknowledged(state)));
    }
    if !cluster.changes.is_empty() {
        properties.push(Property::always("C1 settled", |_, state: &State| {
            ordering::changes_follow_settled_configs(state)
        }));
        properties.push(Property::always("C1 carried over", |_, state: &State| {
            ordering::nothing_is_left_behind(state)
        }));
    }
    if cluster.bounds.handovers > 0 {
        properties.push(Property::always("T1 set", |_, state: &State| ordering::target_has_the_set(state)));
        properties.push(Property::always("T1 order", |_, state: &State| {
            ordering::primaries_receive_no_later_term(state)
        }));
        properties.push(Property::always("T1 undone", |_, state: &State| {
            ordering::undone_handovers_leave_it_open(state)
        }));
    }
    if cluster.has_backlogs() {
        properties.push(Property::always("T5 ready", |_, state: &State| !state.history.yielded_to_unready));
    }
    properties.extend(cluster.xa_properties());
    properties.extend(cluster.site_properties());
    properties.extend(cluster.import_properties());
    if cluster.bounds.depth == 0 {
        properties.extend(reachable(cluster));
    }
    properties
}

/// Returns the states that an exhaustive search must reach.
fn reachable(cluster: &Cluster) -> Vec<Property<Cluster>> {
    let mut properties = Vec::new();
    // G5: the voters of a lost site must not elect that leader.
    let elects_again = cluster.bounds.terms >= 2 && !cluster.loses_a_site();
    if elects_again {
        properties.push(Property::sometimes("a leader of term 2", |_, state: &State| leads(state, 2)));
    }
    if cluster.bounds.terms >= 3 {
        properties.push(Property::sometimes("a leader of term 3", |_, state: &State| leads(state, 3)));
    }
    let from_the_start = cluster.prelude.actions.is_empty();
    // An existing topology elects no leader in term 1, because replicas first classify their local transactions.
    if cluster.bounds.writes > 0
        && from_the_start
        && !cluster.takes_over()
        && !cluster.inherits_marker
        && cluster.import.is_none()
    {
        properties.push(Property::sometimes("a write acknowledged in term 1", |_, state: &State| {
            acknowledged_write(state, 1)
        }));
    }
    if cluster.has_backlogs() {
        properties.push(Property::sometimes("the old primary open before a backlog", |_, state: &State| {
            state.nodes.split_first().is_some_and(|(old, replicas)| {
                old.mysqld.writable && replicas.iter().all(|node| node.mysqld.has_backlog)
            })
        }));
        return properties;
    }
    if elects_again
        && cluster.import.is_none()
        && (cluster.bounds.writes > 1 || cluster.bounds.writes > 0 && from_the_start)
    {
        properties.push(Property::sometimes("a write acknowledged in term 2", |_, state: &State| {
            acknowledged_write(state, 2)
        }));
    }
    if !cluster.changes.is_empty() {
        properties.push(Property::sometimes("a settled new config", |_, state: &State| {
            state.history.settled.version > 1
        }));
    }
    if cluster.bounds.rescues > 0 {
        properties.push(Property::sometimes("a leader with a rescued transaction", |_, state: &State| {
            state
                .nodes
                .iter()
                .enumerate()
                .any(|(at, node)| node.leads() && state.history.rescuers.contains(&at))
        }));
    }
    if cluster.bounds.crashes > 0
        && cluster.bounds.writes > 0
        && cluster.bounds.rescues == 0
        && cluster.prelude.then.is_empty()
        && !cluster.has_sites()
    {
        properties.push(Property::sometimes("a rewound server", |_, state: &State| {
            state.nodes.iter().any(|node| node.mysqld.uuid.generation > 0)
        }));
    }
    if cluster.bounds.crashes > 0 && cluster.bounds.writes > 0 && cluster.bounds.beats > 2 {
        properties.push(Property::sometimes("an errant node found", |_, state: &State| {
            state.nodes.iter().any(|node| node.core.state() == Shown::Invalid)
        }));
    }
    if cluster.bounds.power_losses > 0 && cluster.bounds.beats > 2 {
        properties.push(Property::sometimes("a node that is trusted again", |_, state: &State| {
            state.nodes.iter().any(|node| node.boots > 0 && node.record.possible_loss.is_none())
        }));
    }
    if !cluster.volumes.is_empty() && !from_the_start {
        properties.push(Property::sometimes("a node that follows on a new volume", |_, state: &State| {
            state.nodes.iter().any(|node| node.mysqld.uuid.generation > 0 && node.mysqld.source.is_some())
        }));
    }
    if cluster.bounds.errant_leaders > 0 {
        properties.push(Property::sometimes("a leader with what was errant", |_, state: &State| {
            leads_with_errant(state)
        }));
    }
    if cluster.bounds.binlog_losses > 0 && cluster.slots.len() < 3 {
        properties.push(Property::sometimes(
            "a server that writes after it has forgotten",
            |_, state: &State| {
                state
                    .nodes
                    .iter()
                    .any(|node| node.boots > 0 && node.mysqld.uuid.generation > 0 && node.mysqld.writable)
            },
        ));
    }
    if cluster.bounds.forces > 0 {
        properties.push(Property::sometimes(
            "a leader of those that are left",
            |cluster: &Cluster, state: &State| {
                state.history.leaders.keys().any(|term| *term > cluster.forced_term())
            },
        ));
    }
    if cluster.bounds.handovers > 0 {
        properties.push(Property::sometimes("a handover to its end", |_, state: &State| {
            state.history.target_campaigned && leads(state, 2)
        }));
    }
    if cluster.prepares_handovers && cluster.bounds.terms >= 3 {
        properties.push(Property::sometimes("a write acknowledged before its marker", |_, state: &State| {
            acknowledged_write(state, 2) && !state.nodes.iter().any(|node| node.mysqld.has(Item::Marker(2)))
        }));
    }
    properties
}

fn leads(state: &State, term: u64) -> bool {
    state.history.leaders.contains_key(&term)
}

/// F2: returns whether a leader has a transaction that its predecessor neither had nor wrote.
fn leads_with_errant(state: &State) -> bool {
    let mut before: Option<(usize, &BTreeSet<Item>)> = None;
    state.history.leaders.values().any(|(leader, has)| {
        before.replace((*leader, has)).is_some_and(|(earlier, had)| {
            has.iter().any(|item| {
                let Item::Client { server, .. } = item else { return false };
                usize::from(server.node) != earlier && !had.contains(item)
            })
        })
    })
}

fn acknowledged_write(state: &State, term: u64) -> bool {
    state
        .history
        .acknowledged
        .iter()
        .any(|(of, item)| *of == term && state.history.written.contains_key(item))
}
