//! Adds the codes to a report that 0.1.0 has stored with text only. The phrases quote that release.

use xenon_api::{CauseCode, Report, ReportHead, TaskCode, Trigger};

const CAUSE_PHRASES: &[(&str, CauseCode)] = &[
    ("no leader is known", CauseCode::Start),
    ("not heard any more", CauseCode::LeaderLost),
    ("nothing heard of leader", CauseCode::LeaderLost),
    ("handover", CauseCode::Handover),
    ("handing over", CauseCode::Handover),
    ("hands over", CauseCode::Handover),
    ("requested by", CauseCode::Requested),
    ("found this node ahead", CauseCode::Requested),
    ("mysqld", CauseCode::Mysqld),
    ("cannot serve any more", CauseCode::Requested),
];

const TASK_PHRASES: &[(&str, TaskCode)] = &[
    ("nothing urgent: ", TaskCode::ReviewQuarantine),
    (" is away or its server is down: ", TaskCode::OldPrimaryAway),
];

pub(super) fn migrate(mut report: Report) -> Report {
    report.head = migrate_head(report.head);
    if report.todo_codes.len() != report.todo.len() {
        report.todo_codes = report.todo.iter().map(|task| code_of(TASK_PHRASES, task)).collect();
    }
    report
}

pub(super) fn migrate_head(mut head: ReportHead) -> ReportHead {
    if head.trigger.is_none() {
        let leader = head.old_primary.clone().filter(|old| head.cause.contains(old.as_str()));
        head.trigger = Some(Trigger { code: code_of(CAUSE_PHRASES, &head.cause), leader });
    }
    head
}

fn code_of<T: Copy + Default>(phrases: &[(&str, T)], text: &str) -> T {
    phrases.iter().find(|(phrase, _)| text.contains(phrase)).map(|(_, code)| *code).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::reports::tests::report;
    use super::*;
    use xenon_api::ReportOutcome;

    fn without_codes(cause: &str) -> Report {
        let mut report = report("one", ReportOutcome::Promoted);
        report.head.cause = cause.to_owned();
        report.head.old_primary = Some("10.0.0.2:8801".into());
        report.head.trigger = None;
        report
    }

    #[test]
    fn a_cause_gets_its_code_and_its_leader() {
        for (cause, code, has_leader) in [
            ("no leader is known", "start", false),
            ("leader 10.0.0.2:8801 of term 4 is not heard any more", "leader-lost", true),
            ("nothing heard of leader mysqld-1:8801", "leader-lost", false),
            ("handover: all transactions of the old primary are applied", "handover", false),
            ("10.0.0.2:8801 hands over: switchover, asked by root (http 10.0.0.9)", "handover", true),
            ("10.0.0.2:8801 hands over by itself", "handover", true),
            ("10.0.0.2:8801 cannot serve any more: mysqld has died", "mysqld", true),
            ("10.0.0.2:8801 cannot serve any more: its disk is full", "told", true),
            ("10.0.0.2:8801 found this node ahead of itself", "told", true),
            ("requested by 10.0.0.2:8801", "told", true),
            ("mysqld has died", "mysqld", false),
            ("the data folder is gone", "other", false),
        ] {
            let trigger = migrate(without_codes(cause)).head.trigger.unwrap();
            assert_eq!((trigger.code.word(), trigger.leader.is_some()), (code, has_leader), "{cause}");
        }
    }

    #[test]
    fn the_tasks_can_be_amended() {
        let todo = ["a:1 is away or its server is down: x", "nothing urgent: x"].map(str::to_owned);
        let mut report = migrate(Report { todo: todo.into(), ..without_codes("") });
        report.add_task(TaskCode::Other, "new".to_owned());
        report.remove_tasks(TaskCode::OldPrimaryAway);
        assert_eq!(report.todo, ["nothing urgent: x", "new"]);
        assert_eq!(report.todo_codes, [TaskCode::ReviewQuarantine, TaskCode::Other]);
    }

    #[test]
    fn stored_codes_are_kept() {
        let mut report = without_codes("mysqld has died");
        report.head.trigger = Some(Trigger { code: CauseCode::Handover, leader: None });
        report.add_task(TaskCode::Other, "nothing urgent: x".to_owned());
        assert_eq!(migrate(report.clone()), report);
    }
}
