//! Commands that compete for a cluster, in virtual time.

use super::{FIRST, SECOND, THIRD, leader, replica};
use crate::claim::{Claimant, Scope};
use crate::resize::{Resize, resize};
use crate::stop::Stop;
use crate::{ANSWER_TIMEOUT, Agents, Answer, Failure, Kind, Outcome, ask_each};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{CLAIM_LIFETIME, Claim, NodeStatus, Operation, Reply, Request, Response};
use xenon_diagnosis::Silence;
use xenon_election::Standing;

const NODES: [&str; 3] = [FIRST, SECOND, THIRD];

/// Each agent's status, and the end of its claim.
type Hosts = Mutex<[(NodeStatus, Instant); 3]>;

fn hosts() -> Hosts {
    Mutex::new([leader(), replica(SECOND), replica(THIRD)].map(|status| (status, Instant::now())))
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Link {
    Up,
    Silent,
    Refusing,
}

/// One command's links to the agents.
struct Caller<'a>(&'a Hosts, Mutex<[Link; 3]>);

impl<'a> Caller<'a> {
    fn new(hosts: &'a Hosts, links: [Link; 3]) -> Self {
        Self(hosts, Mutex::new(links))
    }

    fn claimant(&self) -> Claimant<'_, Self> {
        Claimant::new(self, Scope::of_cluster(&leader()), Operation::Rolling)
    }
}

impl Agents for Caller<'_> {
    fn local(&self) -> &str {
        FIRST
    }

    async fn call(&self, node: &str, request: Request, deadline: Duration) -> Outcome<Reply> {
        let at = NODES.iter().position(|id| *id == node).unwrap();
        let link = self.1.lock().unwrap()[at];
        sleep(if link == Link::Silent { deadline } else { Duration::from_millis(1) }).await;
        match link {
            Link::Silent => {
                return Err(Failure::new("late").of_kind(Kind::NoReply(Silence::Timeout(deadline))));
            }
            Link::Refusing => return Ok(Reply::refused("no", "")),
            Link::Up => {}
        }
        let (status, until) = &mut self.0.lock().unwrap()[at];
        status.claim.take_if(|_| Instant::now() >= *until);
        match request {
            Request::Status => return Ok(Reply::Ok(Response::Status(Box::new(status.clone())))),
            Request::Claim { id, operation, .. } => {
                let new = Claim::new(id, operation, "ann");
                let holder = Claim::clone(status.claim.get_or_insert(Box::new(new)));
                if holder.id == id {
                    *until = Instant::now() + CLAIM_LIFETIME;
                }
                return Ok(Reply::Ok(Response::Claimed { holder }));
            }
            Request::ReleaseClaim { id } => drop(status.claim.take_if(|claim| claim.id == id)),
            Request::ClusterRemove { .. } => status.members[1].standing = Standing::Leaving,
            Request::MysqlShutdown => status.mysqld.stopping = true,
            other => panic!("{other:?}"),
        }
        Ok(Reply::done("done"))
    }

    async fn cluster(&self) -> Vec<Answer> {
        ask_each(self, &NODES.map(str::to_owned), ANSWER_TIMEOUT).await
    }

    fn note(&self, _: &str) {}
}

#[tokio::test(start_paused = true)]
async fn two_commands_never_both_hold_the_cluster() {
    let links =
        |number: usize| [1, 3, 9].map(|unit| [Link::Up, Link::Silent, Link::Refusing][number / unit % 3]);
    for number in 0..27 * 27 {
        let hosts = hosts();
        let links = [links(number), links(number / 27)];
        let callers = links.map(|links| Caller::new(&hosts, links));
        let [one, other] = callers.each_ref().map(Caller::claimant);
        let (one, other) = tokio::join!(one.acquire(), other.acquire());
        assert!(one.is_err() || other.is_err(), "{links:?}");
        if links[0] == links[1] {
            let has_quorum = links[0].iter().filter(|link| **link == Link::Up).count() >= 2;
            assert_eq!(one.is_ok() || other.is_ok(), has_quorum, "{links:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_lost_half_of_a_pair_prevents_no_work() {
    let hosts = hosts();
    let mut pair = leader();
    pair.members.truncate(2);
    for (links, holds) in
        [([Link::Silent, Link::Up, Link::Up], false), ([Link::Up, Link::Silent, Link::Up], true)]
    {
        let caller = Caller::new(&hosts, links);
        let claimant = Claimant::new(&caller, Scope::of_cluster(&pair), Operation::Resize);
        assert_eq!(claimant.acquire().await.is_ok(), holds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_that_is_cut_off_stops_before_another_can_begin() {
    let hosts = hosts();
    let [caller, rival] = [(); 2].map(|()| Caller::new(&hosts, [Link::Up; 3]));
    let work = async {
        sleep(3 * CLAIM_LIFETIME).await;
        *caller.1.lock().unwrap() = [Link::Up, Link::Silent, Link::Silent];
        *rival.1.lock().unwrap() = [Link::Refusing, Link::Up, Link::Up];
        while rival.claimant().acquire().await.is_err() {}
        Ok(())
    };
    let lost = caller.claimant().during(Box::pin(work)).await.unwrap_err();
    assert!(lost.what().contains("lost its claim on the cluster: too few voters"), "{lost}");
}

#[tokio::test(start_paused = true)]
async fn a_waiting_resize_holds_the_members_that_it_does_not_list() {
    let hosts = hosts();
    let caller = Caller::new(&hosts, [Link::Up; 3]);
    let rival = Caller::new(&hosts, [Link::Silent, Link::Up, Link::Up]);
    let goal = Resize { members: vec![FIRST.into()], remove_only: true };
    let compete = async {
        sleep(3 * CLAIM_LIFETIME).await;
        rival.claimant().acquire().await
    };
    let (resized, competed) = tokio::join!(resize(&caller, &goal, 6 * CLAIM_LIFETIME), compete);
    assert!(resized.unwrap_err().what().contains("still leaving"));
    assert!(competed.unwrap_err().what().contains("the resize of ann is in progress"));
    rival.claimant().acquire().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_later_of_two_stops_sees_the_other_however_close_they_are() {
    for (first, delay_ms) in [FIRST, SECOND].into_iter().flat_map(|node| (0..20).map(move |ms| (node, ms))) {
        let hosts = hosts();
        let caller = Caller::new(&hosts, [Link::Up; 3]);
        let stop = async |node, delay_ms| {
            sleep(Duration::from_millis(delay_ms)).await;
            Stop::announce(&caller, node).await.carry_out(Request::MysqlShutdown).await.unwrap()
        };
        let (_, said) = tokio::join!(stop(first, 0), stop(THIRD, delay_ms));
        let other = format!("{first} is being stopped too");
        assert!(said.contains("all commits wait") && said.contains(&other), "{delay_ms}: {said}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_on_one_node_ends_the_work() {
    let hosts = hosts();
    let caller = Caller::new(&hosts, [Link::Up; 3]);
    let work = async {
        hosts.lock().unwrap()[2].0.claim.as_mut().unwrap().stopped_by = Some("bob".to_owned());
        sleep(CLAIM_LIFETIME).await;
        Ok(())
    };
    let failure = caller.claimant().during(work).await.unwrap_err();
    assert!(failure.what().ends_with("bob has stopped it"), "{failure}");
    assert!(hosts.lock().unwrap().iter().all(|(status, _)| status.claim.is_none()));
}
