//! The daily commands: they do what the long ones do, and ask before clients are interrupted.

use crate::fixture::{Outcome, Stage, join, lead, program, run};
use crate::status::cluster;
use crate::top::Terminal;
use xenon_api::{Request, Response, SwitchoverPlan};

#[test]
fn daily_commands_do_what_the_long_ones_do() {
    let stage = cluster(2);
    for (daily, long) in [
        ("backup --to=/b --detach", "mysql backup --to=/b --detach"),
        ("rebuild --dry-run", "mysql rebuildme --dry-run"),
    ] {
        let did = |line| {
            let Outcome { code, out, err } = stage.run(0, line);
            (code, out, err, stage.agents[0].told().last().cloned())
        };
        assert_eq!(did(daily), did(long), "{daily}");
    }
}

fn hands_over(stage: &Stage) {
    let ids = stage.ids();
    let target = ids[1].clone();
    stage.agents[0].script(move |request, _| {
        let Request::Switchover { dry_run, .. } = request else { return None };
        let plan = SwitchoverPlan {
            target: target.clone(),
            steps: Vec::new(),
            blockers: Vec::new(),
            notes: Vec::new(),
        };
        Some(match dry_run {
            true => xenon_api::Reply::Ok(Response::Switchover(plan)),
            false => crate::fixture::handing_over(&target),
        })
    });
    stage.agents[1].set(|status| {
        join(status, &ids, &ids[1]);
        lead(status);
    });
}

fn switchovers(stage: &Stage) -> usize {
    let is_one = |request: &&Request| matches!(request, Request::Switchover { dry_run: false, .. });
    stage.agents[0].told().iter().filter(is_one).count()
}

/// Interrupting clients needs a confirmation, unless the command is not interactive.
#[test]
fn a_person_is_asked_before_clients_are_interrupted() {
    let stage = cluster(2);
    hands_over(&stage);
    let config = stage.a_config(0);
    let arguments = |more: &'static [&'static str]| {
        let words = ["switchover", "-c"].iter().chain(more).map(std::ffi::OsStr::new);
        let mut words: Vec<&std::ffi::OsStr> = words.collect();
        words.insert(2, config.as_os_str());
        words
    };
    let question = format!("{} becomes the primary in place of {}", stage.ids()[1], stage.ids()[0]);
    for (answer, code, count) in [(&b"\n"[..], 1, 0), (b"no\n", 1, 0), (b"yes\n", 0, 1)] {
        let mut terminal = Terminal::run(&arguments(&[]), 100, 24);
        terminal.says(&question);
        terminal.press(answer);
        assert_eq!((terminal.code(), switchovers(&stage)), (Some(code), count), "{}", terminal.text());
    }
    let mut terminal = Terminal::run(&arguments(&["--yes"]), 100, 24);
    assert_eq!((terminal.code(), switchovers(&stage)), (Some(0), 2), "{}", terminal.text());
    assert!(!terminal.text().contains("Go on"), "{}", terminal.text());
    assert_eq!((stage.run(0, "switchover").code, switchovers(&stage)), (0, 3), "no terminal");
}

#[test]
fn the_first_page_of_help_has_the_daily_commands_first() {
    let outcome = run(program().arg("--help"));
    let place = |text: &str| outcome.out.find(text).unwrap_or_else(|| panic!("{text}: {}", outcome.out));
    assert!(
        place("\nLook:\n  status ") < place("\n  switchover ")
            && place("\n  switchover ") < place("\n  raft ")
    );
    assert!(outcome.out.lines().all(|line| line.chars().count() <= 100), "{}", outcome.out);
    let sub = run(program().args(["cluster", "--help"]));
    assert!(sub.out.contains("\nCommands:\n") && !sub.out.contains("Look:"), "{}", sub.out);
}
