use super::Fitness::{IdleReplica, Primary, Replica, Unfit};
use super::*;

const DUE: Option<u64> = Some(0);

fn workers(all: &[Fitness]) -> Vec<Worker> {
    let worker = |(id, &fitness): (usize, _)| Worker { id: id.to_string(), fitness, ..Worker::default() };
    all.iter().enumerate().map(worker).collect()
}

/// Returns the second and the member of each start, if no attempt ever has a result.
fn starts(task: Task, workers: &[Worker]) -> Vec<(u64, usize)> {
    let mut attempts = Attempts::new(task);
    (0..20_000).filter_map(|s| Some((s, attempts.next(s * 1000, DUE, workers)?.parse().ok()?))).collect()
}

#[test]
fn alternates_between_replicas_with_growing_pauses() {
    let starts = starts(Task::Backup, &workers(&[Primary, Replica, IdleReplica, Unfit]));
    assert_eq!(starts[..4], [(0, 2), (6, 1), (27, 2), (88, 1)]);
    assert_eq!(starts[9].0 - starts[8].0, 3_601);
}

#[test]
fn uses_the_primary_only_without_a_replica() {
    assert_eq!(starts(Task::Backup, &workers(&[Primary]))[0], (0, 0));
    assert_eq!(starts(Task::Backup, &workers(&[Primary, Unfit]))[0], (60, 0));
    assert_eq!(starts(Task::Backup, &workers(&[Unfit, Unfit])), []);
}

#[test]
fn backs_up_the_primary_if_clone_may_deadlock_on_all_replicas() {
    let mut all = workers(&[Primary, IdleReplica, Replica]);
    all[1].clone_may_deadlock = true;
    assert_eq!(starts(Task::Backup, &all)[0], (0, 2));
    all[2].clone_may_deadlock = true;
    assert_eq!(starts(Task::Backup, &all)[0], (0, 0));
    assert_eq!(starts(Task::Drill, &all)[0], (0, 1));
}

#[test]
fn waits_for_work_that_an_earlier_leader_started() {
    let mut all = workers(&[Primary, Replica, Replica]);
    all[1].runs_drill = true;
    assert_eq!(starts(Task::Drill, &all), []);
    assert_eq!(starts(Task::Backup, &all)[0], (0, 2));
    assert_eq!(starts(Task::Backup, &all[..2]), []);
    all[0].backs_up = true;
    assert_eq!(starts(Task::Backup, &all), []);
}

#[test]
fn pauses_for_an_hour_after_a_cancellation() {
    let mut all = workers(&[Primary, Replica]);
    all[1].backup_cancelled = true;
    assert_eq!(starts(Task::Backup, &all)[1], (3_601, 1));
}

#[test]
fn a_result_in_the_store_clears_the_error() {
    let (mut attempts, mut all) = (Attempts::new(Task::Backup), workers(&[Primary]));
    assert!(attempts.next(0, DUE, &all).is_some());
    all[0].backup_error = Some("no space".to_owned());
    assert_eq!((attempts.next(1, DUE, &all), attempts.error()), (None, Some("0: no space")));
    assert_eq!((attempts.next(2, None, &all), attempts.error()), (None, None));
    assert!(attempts.next(3, Some(3), &all).is_some());
}

#[test]
fn keeps_the_time_of_day() {
    let ms = |hours: u64| hours * 3_600_000;
    for (last, every, at, next) in [
        (29, 24, None, 53),
        (29, 24, Some(3), 51),
        (27, 24, Some(3), 51),
        (26, 24, Some(3), 27),
        (34, 6, Some(3), 39),
        // A backup on a Wednesday does not move the one on Sunday.
        (150, 168, Some(3), 243),
        (76, 168, Some(3), 243),
    ] {
        assert_eq!(next_due(ms(last), ms(every), at.map(ms)), ms(next), "{last} {every} {at:?}");
    }
}
