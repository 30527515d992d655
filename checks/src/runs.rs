//! The models that check the unmodified protocol.

use crate::cluster::{Change, Cluster, Elections};
use crate::import::ImportStart;
use crate::model::Action;
use crate::search::Run;
use crate::sites::{EAST, WEST};
use crate::undecided_xa::{rival_of_a_decision, undecided_replica};
use crate::volume_loss::VolumeLoss;
use std::time::Duration;
use xenon_election::{Standing, Timer};

/// The size of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// `make test-all`.
    Test,
    /// `make model`.
    Usual,
    /// `make model ARGS=--deep`: larger bounds, for at most half an hour per run.
    Deep,
}

/// Returns the searches for this effort.
pub fn runs(effort: Effort) -> Vec<Run> {
    let (limit, runs) = match effort {
        Effort::Test => (200, test()),
        Effort::Usual => (200, usual()),
        Effort::Deep => (1800, deep()),
    };
    let limit = Duration::from_secs(limit);
    runs.into_iter().map(|(name, cluster)| Run { name, cluster, breaks: None, limit }).collect()
}

type Named = (&'static str, Cluster);

fn three() -> Cluster {
    Cluster::of_voters(3)
}

/// V2: a cluster that is formed on data with another cluster's marker.
pub(crate) fn restored() -> Cluster {
    Cluster { inherits_marker: true, ..three().terms(3).writes(1).once().only_candidates(&[0, 1]) }
}

/// C7: n1 and n2 may found a cluster, and may lose their volumes.
pub(crate) fn self_forming() -> Cluster {
    Cluster { forms_itself: true, ..three().once().only_candidates(&[0, 1]).may_lose_volumes(&[0, 1]) }
}

/// S4: n3 may lose its volume while n2 campaigns.
fn one_lost_volume() -> Cluster {
    three().writes(1).beats(2).once().only_candidates(&[1]).may_lose_volumes(&[2])
}

/// S4: as [`one_lost_volume`], but only n3 could tell n1 of a later term.
pub(crate) fn lost_volume_beside_a_stale_leader() -> Cluster {
    one_lost_volume().only_links(&[(0, 2), (2, 0), (1, 2), (2, 1)])
}

/// S4: n3 has acknowledged a write that n2 lacks, and has lost its volume. n2 has confirmed the leader since.
pub(crate) fn replaced_volume() -> Cluster {
    let actions = vec![
        Action::Write(0),
        Action::Receive(2),
        Action::Acknowledge(0),
        Action::LoseVolume(2),
        Action::Beat(0),
    ];
    one_lost_volume().after_delivering(actions).only_links(&[(0, 2), (1, 2), (2, 1), (1, 0), (0, 1)])
}

/// S4: the primary and a replica may lose their volumes.
pub(crate) fn two_lost_volumes() -> Cluster {
    three().writes(1).once().only_candidates(&[1]).may_lose_volumes(&[0, 2])
}

/// S3: n3 has acknowledged a write that n2 lacks, and then these nodes may suffer a loss.
fn loss_after_a_write(volume_loss: VolumeLoss, nodes: &[usize]) -> Cluster {
    let cluster = three().writes(2).once().only_candidates(&[1]).may_lose_volumes(nodes);
    Cluster { volume_loss, ..cluster }.then(vec![
        Action::Write(0),
        Action::Receive(2),
        Action::Acknowledge(0),
    ])
}

pub(crate) fn renamed_relay_log() -> Cluster {
    loss_after_a_write(VolumeLoss::Tail, &[2])
}

pub(crate) fn reset_primary() -> Cluster {
    loss_after_a_write(VolumeLoss::Gtids, &[0])
}

pub(crate) fn two_empty_servers() -> Cluster {
    loss_after_a_write(VolumeLoss::Data, &[0, 2])
}

/// C5: the primary of a pair has acknowledged a write alone, for its replica was down, and then died.
pub(crate) fn alone_with_a_tail() -> Cluster {
    let degraded = vec![
        Action::Crash(1),
        Action::Write(0),
        Action::Acknowledge(0),
        Action::Recover(1),
        Action::Crash(0),
    ];
    Cluster::of_voters(2).writes(1).crashes(2).after(degraded)
}

/// W2: only n3, whose applier is broken, has received a write.
fn only_in_a_relay_log() -> Cluster {
    let cluster = three().writes(2).terms(3).rescues(1).once().only_candidates(&[1]);
    Cluster { broken_applier: Some(2), ..cluster }.then(vec![Action::Write(0), Action::Receive(2)])
}

/// A primary of three died with a tail that nobody else has.
fn lost_tail_of_three() -> Cluster {
    three().writes(1).crashes(1).after(vec![Action::Write(0), Action::Crash(0)])
}

/// F2: n1 crashed as the primary and has returned with an errant tail. n2 leads, gets no replies, and asks INVALID
/// nodes to acknowledge too.
fn invalid(writes: u8) -> Cluster {
    let beat = Action::Beat(1);
    let back = vec![Action::Recover(0), beat.clone(), beat.clone(), beat];
    let parted = three().writes(writes).crashes(1).beats(3).once().after_settling(errant()).then(back);
    parted.terms(3).errant_leaders(1)
}

/// V2: n1's agent is partitioned while its server runs. A full network would give millions of states.
fn two_that_freeze_each_other() -> Cluster {
    three().writes(1).slow().freezes_early().once().only_candidates(&[1, 2]).only_links(&[(1, 2), (2, 1)])
}

/// T1: the agents of n4 and n5 are partitioned while their servers run.
fn five_handing_over() -> Cluster {
    let links = [(0, 1), (1, 0), (1, 2), (2, 1)];
    Cluster::of_voters(5).writes(1).handover_prepared().once().only_links(&links).only_candidates(&[1])
}

/// T1: an agent may restart with the record that it saved in advance. A full network would give over a million states.
fn crash_in_a_handover() -> Cluster {
    three()
        .writes(1)
        .handover_prepared()
        .restarts(1)
        .once()
        .only_candidates(&[1])
        .only_links(&[(0, 1), (1, 0)])
}

/// T1: writes are closed, and then `more` happens. n3 acknowledges to the target and never hears that it leads; then the old
/// primary asks for its vote.
fn election_behind(more: Vec<Action>) -> Cluster {
    let closed =
        three().terms(3).writes(1).handover_prepared().then([vec![Action::Quiesced(0)], more].concat());
    closed.once().only_candidates(&[0]).only_links(&[(0, 1), (1, 0), (0, 2), (2, 0)])
}

/// Two more observations of the old primary are on their way to n3, and lack what the target will write.
pub(crate) fn election_behind_a_handover() -> Cluster {
    election_behind(vec![Action::Beat(0), Action::Beat(0)]).beats(3)
}

/// The old primary aborts the handover and its agent restarts, before the target is told to campaign.
fn election_behind_a_late_handover() -> Cluster {
    election_behind(vec![Action::Fire(0, Timer::HandOver), Action::Restart(0)]).restarts(1)
}

/// T1, S3: any host loses power at any moment after writes are closed, with what the target wrote before its marker.
fn power_loss_behind_a_handover() -> Cluster {
    election_behind(Vec::new()).power_losses(1)
}

/// T1, C1: the target opens before its marker, stamps the config with its second heartbeat, and removes the partitioned
/// n3.
fn change_behind_a_handover() -> Cluster {
    let closed = three().writes(1).handover_prepared().then(vec![Action::Quiesced(0)]);
    closed.beats(2).changes(&[Change::Remove(2)]).once().only_candidates(&[1]).only_links(&[(0, 1), (1, 0)])
}

/// L4: a write waits for two replicas. Only n4 acknowledges it, and then falls silent and loses its vote.
pub(crate) fn silent_voter_leaves() -> Cluster {
    let beat = Action::Beat(0);
    let acknowledged = vec![Action::Write(0), Action::Receive(3), Action::Crash(3)];
    let silent = vec![beat.clone(), beat.clone(), beat, Action::ChangeConfig(0, Change::Remove(3))];
    let links = [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)];
    let four = Cluster::of_voters(4).writes(1).crashes(1).beats(4).changes(&[Change::Remove(3)]).once();
    let four = four.only_links(&links).only_candidates(&[1]);
    four.after_delivering([acknowledged, silent].concat()).then(vec![Action::Observe(0)])
}

/// One voter and one idle member.
pub(crate) fn alone() -> Cluster {
    Cluster::of_voters(1).with_node(Some(Standing::Idle)).writes(2).once()
}

/// S3: a write waits for two replicas. n2 acknowledges it, loses it in a power failure, and then receives three
/// heartbeats. n5 may acknowledge, and n3 may vote.
pub(crate) fn five_after_relay_log_loss() -> Cluster {
    let beat = Action::Beat(0);
    let written = vec![Action::Write(0), Action::Receive(1), Action::LosePower(1, 1)];
    let forgot = [written, vec![beat.clone(), beat.clone(), beat]].concat();
    let links = [(0, 1), (3, 1), (1, 3), (3, 2), (2, 3)];
    let five = Cluster::of_voters(5).writes(1).power_losses(1).once();
    five.only_links(&links).only_candidates(&[3]).after_delivering(forgot)
}

/// V9: n2 campaigns among five. The replies of n5 are lost, because by symmetry those of n3 and n4 cover them.
pub(crate) fn five_electing() -> Cluster {
    let links = [(1, 0), (1, 2), (1, 3), (1, 4), (0, 1), (2, 1), (3, 1)];
    Cluster::of_voters(5).writes(1).only_candidates(&[1]).once().only_links(&links)
}

/// V9: n1 has crashed with a tail that only n5 has received, and n2 leads. n1 is rewound, and is still the source of n5.
fn tail_on_an_absent_voter() -> Cluster {
    let crashed = vec![Action::Write(0), Action::Receive(4), Action::Crash(0)];
    let rewound = vec![Action::Rewind(0), Action::Receive(0), Action::Observe(2)];
    let five = Cluster::of_voters(5).writes(1).crashes(1).once();
    five.after_settling(crashed).then(rewound).without_agent(4)
}

/// V9: n3, n4 and n5 elect the next leader.
pub(crate) fn marker_behind_a_tail() -> Cluster {
    let links = [(4, 2), (2, 4), (4, 3), (3, 4), (2, 3), (3, 2)];
    tail_on_an_absent_voter().terms(3).only_candidates(&[2, 4]).only_links(&links)
}

/// V9, W2: n5 cannot apply its relay log, and n3 may fetch from it.
pub(crate) fn rescue_behind_a_tail() -> Cluster {
    let links = [(2, 3), (3, 2), (2, 4), (4, 2)];
    let cluster = Cluster { broken_applier: Some(4), ..tail_on_an_absent_voter() };
    cluster.terms(4).rescues(1).only_candidates(&[2]).only_links(&links)
}

/// S3: the only replica that had an acknowledged write has lost it with its host.
fn three_after_relay_log_loss() -> Cluster {
    let written = vec![Action::Write(0), Action::Receive(1), Action::Acknowledge(0), Action::LosePower(1, 1)];
    let forgot = [written, vec![Action::Beat(0), Action::Beat(0)]].concat();
    let links = [(0, 1), (2, 1), (1, 2)];
    three().writes(2).power_losses(1).once().only_links(&links).after_delivering(forgot)
}

/// L4: n1 reaches only n2, and n2 campaigns with the vote of n3.
pub(crate) fn fourth_that_waits_for_one() -> Cluster {
    let links = [(0, 1), (1, 0), (1, 2), (2, 1)];
    three().with_fourth_single_ack_node().writes(1).once().only_links(&links).only_candidates(&[1])
}

/// C6: four of seven voters are lost, and n5 is the only survivor with the acknowledged write.
pub(crate) fn three_left_of_seven() -> Cluster {
    let written = [Action::Write(0), Action::Receive(1), Action::Receive(2), Action::Receive(4)];
    let lost = [Action::Acknowledge(0), Action::LoseHosts];
    let seven = Cluster::of_voters(7).terms(1).writes(1).may_lose(&[0, 1, 2, 3], 1).once();
    seven.only_candidates(&[4, 5]).after([written.to_vec(), lost.to_vec()].concat())
}

/// C6: three of five voters are lost, and two operators independently force a majority.
fn two_left_of_five() -> Cluster {
    let written = [Action::Write(0), Action::Receive(1), Action::Receive(4)];
    let lost = [Action::Acknowledge(0), Action::LoseHosts];
    let five = Cluster::of_voters(5).terms(1).writes(1).may_lose(&[0, 1, 2], 2).once();
    five.only_candidates(&[3, 4]).after([written.to_vec(), lost.to_vec()].concat())
}

/// C6.24: three of five voters are lost. Both survivors have the GTID of a write, and n5 lacks its rows.
pub(crate) fn survivor_without_rows() -> Cluster {
    let written = [Action::Write(0), Action::Receive(3), Action::Receive(4)];
    let lost = [Action::Acknowledge(0), Action::LoseHosts, Action::LoseRows(4, 1)];
    let five = Cluster::of_voters(5).terms(1).writes(1).row_losses(1).may_lose(&[0, 1, 2], 1).once();
    five.only_candidates(&[3, 4]).after([written, lost].concat())
}

/// The primary died with a tail that nobody else has, and another one leads.
fn errant() -> Vec<Action> {
    vec![Action::Write(0), Action::Crash(0), Action::CampaignNow(1)]
}

/// T5: n1 crashed with an unacknowledged tail, and n2 was elected while both replicas apply an acknowledged write. Nobody
/// campaigns unasked, so only a yield leads to term 3. `restart` starts the old primary.
pub(crate) fn crash_behind_a_backlog(restart: Action) -> Cluster {
    let written = [Action::Write(0), Action::Receive(1), Action::Receive(2), Action::Acknowledge(0)];
    let crashed = [Action::Lag(1), Action::Lag(2), Action::Write(0), Action::Crash(0), restart];
    let cluster = three().terms(3).writes(2).crashes(1).beats(1).once().only_candidates(&[]);
    cluster.after_delivering([written.to_vec(), crashed.to_vec()].concat())
}

/// T5, MariaDB: the rewind has also removed the acknowledged write, which n1 fetches from the leader.
pub(crate) fn rewound_too_far() -> Cluster {
    Cluster { waits_for_one: true, ..crash_behind_a_backlog(Action::Rewind(0)).rescues(1) }
}

/// G2: a move to two servers of MariaDB has reached these voters. The leader or a node of `west` may campaign.
pub(crate) fn moving(voters: &[usize]) -> Cluster {
    let cluster = Cluster { waits_for_one: true, ..Cluster::of_sites(2, 2) };
    cluster.moved_to(voters).writes(1).only_candidates(&[2])
}

/// G3: a move to a single server has left one voter in each site.
fn two_voters_left() -> Cluster {
    let cluster = Cluster { waits_for_one: true, ..Cluster::of_sites(2, 1) };
    cluster.moved_to(&[0, 2]).writes(1).only_candidates(&[2]).only_links(&[(0, 2), (2, 0)])
}

/// C10: n4 is taking the place of n2 on MariaDB, and `extra` has just become the extra voter.
fn exchanging(extra: usize) -> Cluster {
    let cluster = Cluster { waits_for_one: true, ..Cluster::of_sites(2, 2) };
    cluster.moved_to(&[0, 1, 2, 3]).with_extra_voter(extra).writes(1)
}

/// C10: n2 and n3 may elect a leader before they hear of the fourth voter.
pub(crate) fn exchange_begins() -> Cluster {
    exchanging(3).only_candidates(&[1]).only_links(&[(0, 3), (1, 2), (2, 1)])
}

/// C10: the fourth voter is elected before n2 and n3 hear of it, and those two may elect the next leader.
pub(crate) fn extra_voter_leads() -> Cluster {
    let links = [(0, 3), (3, 0), (3, 2), (2, 3), (1, 2), (2, 1)];
    let rival = vec![Action::CampaignNow(1), Action::CampaignNow(1)];
    exchanging(3).terms(3).writes(0).then(rival).only_candidates(&[3]).only_links(&links)
}

/// C10: n2 acknowledges until it hears that it is the extra voter, and then loses its vote.
pub(crate) fn exchange_ends() -> Cluster {
    let links = [(0, 1), (1, 0), (0, 2), (2, 0)];
    exchanging(1).terms(1).beats(1).only_links(&links)
}

/// G3: one voter of each site is left, and that of `west` may crash.
pub(crate) fn pair_across_sites() -> Cluster {
    two_voters_left().crashes(1)
}

/// C1.6, G3.1: n1 begins a move although it no longer hears n2, and may make a second change. n2 may campaign meanwhile.
fn move_without_partner(second: Change) -> Cluster {
    let changes = [Change::Activate(WEST), second];
    let mut actions = vec![Action::ChangeConfig(0, Change::Activate(WEST))];
    actions.extend(vec![Action::Beat(0); 5]);
    let cluster = Cluster::of_sites(2, 2).changes(&changes).writes(1).only_candidates(&[1]);
    cluster.then(actions).only_links(&[(0, 1), (1, 0)])
}

/// G4, G5: `east` is lost, and `west` may be promoted.
pub(crate) fn lost_site() -> Cluster {
    let cluster = Cluster::of_sites(2, 2).may_lose(&[0, 1], 1).only_candidates(&[0]);
    cluster.after(vec![Action::LoseHosts])
}

/// G5: `west` has been promoted, and `east` may restart.
pub(crate) fn promoted_site() -> Cluster {
    let cluster = lost_site().returns(2).only_candidates(&[0, 2]);
    cluster.after_settling(vec![Action::LoseHosts, Action::ForceMajority(2)])
}

/// M2 to M4: the nodes follow a source, and their founder may restart.
pub(crate) fn cutover() -> Cluster {
    let cluster = Cluster::of_voters(2).terms(1).restarts(1).once();
    Cluster { import: Some(ImportStart::Following), ..cluster }
}

/// M6: n1 may revert the import, and n2 may replace it meanwhile.
pub(crate) fn revert() -> Cluster {
    let cluster = three().once().only_candidates(&[1]).only_links(&[(0, 1), (1, 0), (1, 2), (2, 1)]);
    Cluster { import: Some(ImportStart::CutOver), ..cluster }
}

fn test() -> Vec<Named> {
    vec![
        ("a cluster forms itself", self_forming()),
        ("a lost volume", one_lost_volume().beats(0)),
        ("a replaced volume", replaced_volume()),
        ("a renamed relay log", renamed_relay_log()),
        ("a reset primary", reset_primary()),
        ("two empty servers", two_empty_servers()),
        ("two lost volumes", two_lost_volumes().may_lose(&[], 1)),
        ("elections and writes", three().writes(1).slow().only_candidates(&[1])),
        ("voters freeze early", three().writes(1).slow().freezes_early().once().only_candidates(&[1])),
        ("an agent crashes", three().restarts(1).once().only_candidates(&[1])),
        ("a message arrives twice", three().writes(1).repeats(1)),
        ("restored data", restored()),
        ("with pre-votes", three().writes(1).elections(Elections::PreVotes).only_candidates(&[0, 1])),
        ("with leases", three().beats(1).once().elections(Elections::Timed).only_candidates(&[1])),
        ("a config change", three().changes(&[Change::Remove(2)]).once()),
        ("a server crashes", three().writes(1).crashes(1).only_candidates(&[1])),
        ("replicas are flushed", three().flushes(1).once().only_candidates(&[1])),
        ("an errant node that may lead", invalid(2).only_candidates(&[0])),
        ("a host loses power", three().writes(1).power_losses(1).only_candidates(&[1, 2])),
        ("a host loses power and rows", three().writes(1).row_losses(1).only_candidates(&[1, 2])),
        ("a host of five loses power", five_after_relay_log_loss().beats(6)),
        ("a marker behind a tail", marker_behind_a_tail().terms(4)),
        ("a group is taken over", three().existing_topology(&[1, 2]).once().only_candidates(&[0])),
        ("GTIDs are forgotten", alone().binlog_losses(1)),
        ("a rebuild", three().writes(1).rebuilds(1).once().only_candidates(&[1])),
        ("two voters", Cluster::of_voters(2).writes(1).restarts(1).once()),
        ("a handover", three().writes(1).handovers(1).once().only_candidates(&[1])),
        (
            "a handover, prepared",
            three().writes(1).handover_prepared().then(vec![Action::Write(0)]).once().only_candidates(&[1]),
        ),
        ("a yield with a tail", crash_behind_a_backlog(Action::Recover(0)).only_links(&[(0, 1), (1, 0)])),
        ("a rescue from a relay log", only_in_a_relay_log()),
        ("a rescue", alone_with_a_tail().terms(3).rescues(1).once()),
        (
            "a majority is gone for good",
            three().may_lose(&[1, 2], 1).returns(1).once().only_candidates(&[0, 1]),
        ),
        ("two operators go on", two_left_of_five()),
        ("a survivor lacks rows", survivor_without_rows()),
        ("a move, two voters", two_voters_left()),
        ("an exchange begins", exchange_begins()),
        ("an exchange, the extra voter leads", extra_voter_leads()),
        ("an import's cutover", cutover()),
        ("an import is reverted", revert()),
        ("a site is promoted", lost_site().writes(1)),
        ("a lost site restarts", promoted_site()),
    ]
}

fn usual() -> Vec<Named> {
    let remove = &[Change::Remove(2)];
    let out_and_in = &[Change::Remove(2), Change::Add(2)];
    let growing = Cluster::of_voters(2).with_node(None).writes(1).changes(&[Change::Add(2)]).once();
    let taken_over = || three().existing_topology(&[1, 2]).writes(1).once();
    let crashed = |writes| three().writes(writes).crashes(1).once().after_settling(errant());
    vec![
        ("elections and writes", three().writes(2).slow()),
        ("voters freeze early", two_that_freeze_each_other()),
        ("three terms", three().terms(3).writes(2)),
        ("an agent crashes", three().writes(1).restarts(1).once()),
        ("a message arrives twice", three().writes(1).repeats(1)),
        ("with pre-votes", three().writes(1).elections(Elections::PreVotes)),
        (
            "with leases, an agent crashes",
            three().restarts(1).once().elections(Elections::Timed).only_candidates(&[1]),
        ),
        ("with leases", three().beats(1).once().elections(Elections::Timed).only_candidates(&[1])),
        ("a config change", three().writes(1).changes(remove).once()),
        ("overtaken news", three().changes(remove).overtaking().once()),
        (
            "two voters leave",
            three().beats(2).changes(&[Change::RemoveBoth(2, 1)]).once().only_candidates(&[1]),
        ),
        ("a voter leaves and comes back", three().beats(1).changes(out_and_in).once().only_candidates(&[1])),
        ("a silent voter leaves", silent_voter_leaves()),
        ("a server crashes", three().writes(2).crashes(1)),
        ("replicas are flushed", three().writes(1).flushes(2).once().only_candidates(&[1])),
        ("an errant node", crashed(1).beats(3)),
        ("an errant node that may lead", invalid(2)),
        ("a rewound server leads", crashed(2).terms(3)),
        ("a handover", three().writes(1).handovers(1).once()),
        ("a handover, prepared", three().writes(1).handover_prepared().once()),
        ("a prepared handover, an agent crashes", crash_in_a_handover()),
        ("a handover of two", Cluster::of_voters(2).writes(1).handover_prepared().once()),
        ("an election behind a handover", election_behind_a_handover()),
        ("an election behind a late handover", election_behind_a_late_handover()),
        ("a power loss behind a handover", power_loss_behind_a_handover()),
        ("a config change behind a handover", change_behind_a_handover()),
        ("a yield with a tail", crash_behind_a_backlog(Action::Recover(0))),
        ("a yield after a rewind", crash_behind_a_backlog(Action::Rewind(0))),
        ("a yield after a fetch", rewound_too_far()),
        ("a handover of five", five_handing_over()),
        (
            "a handover, a server crashes",
            three().writes(1).handovers(1).crashes(1).once().only_candidates(&[1]),
        ),
        ("a handover and a config change", three().handovers(1).changes(remove).once().only_candidates(&[1])),
        ("a host loses power", three().writes(1).power_losses(1)),
        ("a host loses power and rows", three().writes(1).row_losses(1)),
        ("a host of five loses power", five_after_relay_log_loss().beats(6)),
        ("a host loses power, and catches up", three_after_relay_log_loss().beats(5)),
        ("a group is taken over", taken_over().terms(3).only_candidates(&[0, 1])),
        ("a group is taken over late", taken_over().late().only_candidates(&[0, 1])),
        ("GTIDs are forgotten", alone().terms(3).binlog_losses(2)),
        ("a replica forgets GTIDs", three().writes(2).binlog_losses(1).once()),
        (
            "rows are lost, and a rebuild",
            three().writes(1).row_losses(1).rebuilds(1).once().only_candidates(&[1, 2]),
        ),
        ("a rebuild", three().writes(1).rebuilds(1).once()),
        ("XA is ended by hand", undecided_replica()),
        ("XA is ended by hand, a rival", rival_of_a_decision()),
        ("a cluster forms itself", self_forming().restarts(1)),
        ("a lost volume", one_lost_volume().beats(1)),
        ("a replaced volume", replaced_volume().writes(2)),
        ("a lost volume, a stale leader", lost_volume_beside_a_stale_leader()),
        ("a lost volume, an agent crashes", lost_volume_beside_a_stale_leader().beats(0).restarts(1)),
        ("two lost volumes", two_lost_volumes().may_lose(&[], 1).only_candidates(&[0, 1, 2])),
        ("two rebuilds", three().writes(1).rebuilds(2).once().only_candidates(&[1])),
        ("two voters", Cluster::of_voters(2).writes(2).restarts(1).once()),
        ("two voters, and a third", growing.beats(2).only_candidates(&[1])),
        ("five voters", five_electing()),
        ("a marker behind a tail", marker_behind_a_tail().terms(4).writes(2)),
        ("a rescue behind a tail", rescue_behind_a_tail().terms(5).writes(2)),
        ("a fourth node, one acknowledgement", fourth_that_waits_for_one()),
        ("two voters, rescues", alone_with_a_tail().terms(4).rescues(2).restarts(1).once()),
        ("a majority is gone for good", three().writes(2).may_lose(&[1, 2], 1).returns(1).once()),
        (
            "a pair's primary is gone for good",
            Cluster::of_voters(2).writes(2).may_lose(&[0], 1).returns(1).once(),
        ),
        ("two operators go on", two_left_of_five().writes(2).returns(1)),
        ("a survivor lacks rows", survivor_without_rows().returns(1)),
        ("three left of seven", three_left_of_seven()),
        (
            "a move begins",
            Cluster::of_sites(2, 2).changes(&[Change::Activate(WEST)]).writes(1).only_candidates(&[1]),
        ),
        ("a move, the first vote", moving(&[0, 1, 2]).only_links(&[(0, 2), (2, 0), (1, 2), (2, 1)])),
        ("a move, two voters", pair_across_sites()),
        ("a move, two voters and a beat", two_voters_left().beats(1)),
        ("a move, the handover", moving(&[0, 2, 3]).only_links(&[(0, 2), (2, 0)])),
        ("a move goes back", two_voters_left().changes(&[Change::Activate(WEST), Change::Activate(EAST)])),
        ("a move is given up", move_without_partner(Change::Activate(EAST))),
        ("a move, the silent voter is removed", move_without_partner(Change::Remove(1))),
        (
            "a move, four voters",
            Cluster::of_sites(3, 2).moved_to(&[0, 1, 2, 3]).writes(1).only_candidates(&[3]).only_links(&[
                (0, 3),
                (3, 0),
                (3, 1),
                (1, 3),
            ]),
        ),
        (
            "an exchange begins",
            exchange_begins().only_links(&[(0, 3), (0, 2), (2, 0), (1, 2), (2, 1), (1, 3), (3, 1)]),
        ),
        ("an exchange, the extra voter leads", extra_voter_leads()),
        ("an exchange ends", exchange_ends().beats(2)),
        ("a site's agents restart", Cluster::of_sites(2, 1).restarts(2).only_candidates(&[1])),
        ("an import's cutover", Cluster { slots: three().slots, ..cutover() }.only_candidates(&[0, 1])),
        ("an import is reverted", revert().writes(1)),
        ("a site is promoted", lost_site().writes(2)),
        ("a lost site restarts", promoted_site().writes(1)),
        ("three voters, a rescue", lost_tail_of_three().terms(3).rescues(1).once().only_candidates(&[1])),
    ]
}

fn deep() -> Vec<Named> {
    let remove = &[Change::Remove(2)];
    let both = &[Change::RemoveBoth(2, 1)];
    let pre_votes = Elections::PreVotes;
    vec![
        ("three terms, an agent crashes", three().terms(3).restarts(1).once()),
        ("a slow message twice", three().writes(1).repeats(1).slow()),
        (
            "pre-votes, an agent crashes",
            three().restarts(1).elections(pre_votes).only_candidates(&[1]).once(),
        ),
        ("leases of all", three().beats(1).once().elections(Elections::Timed)),
        ("overtaken news for all", three().changes(remove).overtaking().only_candidates(&[1])),
        (
            "two voters leave, and a write",
            three().writes(1).beats(1).changes(both).once().only_candidates(&[1]),
        ),
        ("an errant node that is needed for long", invalid(2).beats(4)),
        (
            "replicas are flushed, a server crashes",
            three().writes(1).flushes(1).crashes(1).once().only_candidates(&[1]),
        ),
        (
            "a prepared handover, a server crashes",
            three().writes(1).handover_prepared().crashes(1).once().only_candidates(&[1]),
        ),
        ("two crashes", three().writes(2).crashes(2).once()),
        ("a handover, a crash, and all stand", three().writes(1).handovers(1).crashes(1).once()),
        (
            "handover, config change and write",
            three().writes(1).handovers(1).changes(remove).once().only_candidates(&[1]),
        ),
        ("five voters, two stand", Cluster::of_voters(5).writes(1).only_candidates(&[1, 2]).once()),
    ]
}
