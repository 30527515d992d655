//! Warnings about the former primary's tasks that a new primary could not take over.

use crate::{SECOND, another_serves, ask, of_three, others, status};
use xenon_api::Request;
use xenon_node::{Input, KnownTasks, TasksOutcome};
use xenon_plan::primary_tasks::PrimaryTasks;
use xenon_plan::readers::Reader;
use xenon_sim::Scenario;

const BY_HAND: &str = "a channel is to be set up";

#[test]
fn warning_lasts_until_another_node_leads() {
    of_three(|cluster, leader| {
        let (former, third) = others(leader);
        let warned = |it: &Scenario| {
            let warnings = status(it, leader).warnings.join("; ");
            [BY_HAND, "cdc@reports read the binary log"].map(|words| warnings.contains(words))
        };
        let readers = vec![Reader { user: "cdc".to_owned(), host: "reports".to_owned() }];
        let known = KnownTasks {
            of: status(cluster, former).id,
            own_readers: Vec::new(),
            tasks: PrimaryTasks { readers, ..PrimaryTasks::default() },
        };
        let left = TasksOutcome {
            inherited: Some(known),
            manual_steps: vec![BY_HAND.to_owned()],
            ..TasksOutcome::default()
        };
        cluster.inject(leader, Input::PrimaryTasks(Box::new(left)));
        cluster.run_until("both are warned of", 21 * SECOND, |it| warned(it) == [true; 2]);

        for node in [former, third] {
            cluster.fault(&format!("agent-kill n{node} 1500"));
        }
        cluster.run_until("its lease is lost", 2 * SECOND, |it| it.logged(leader, "lease lost") > 0);
        cluster.run_until("both are warned of again", 5 * SECOND, |it| warned(it) == [true; 2]);

        cluster.run_for(3 * SECOND);
        ask(cluster, leader, Request::HandOver { target: None });
        let new = another_serves(cluster, leader, 5 * SECOND);
        cluster.run_for(3 * SECOND);
        let target = Some(status(cluster, leader).id);
        ask(cluster, new, Request::HandOver { target });
        cluster.run_until("it leads again", 5 * SECOND, |it| it.is_open(leader));
        cluster.run_for(3 * SECOND);
        assert_eq!(warned(cluster), [false; 2]);
    });
}
