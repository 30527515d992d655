//! A start command that fails runs again a few times, and its first failure stays in sight.

use xenon_plan::{AfterFailure, StartCommand};

const MISSING: &str = "exit status: 127: bash: arping: command not found";

#[test]
fn exhausted_retries_report_first_failure() {
    let mut command = StartCommand::default();
    let mut pauses = Vec::new();
    loop {
        match command.on_failure(if pauses.is_empty() { MISSING } else { "exit status: 1: something else" }) {
            AfterFailure::Retry { pause_ms } => pauses.push(pause_ms),
            after => break assert_eq!(after, AfterFailure::Exhausted),
        }
        assert_eq!(command.warning(), None, "it may still be done");
    }
    assert_eq!(pauses, [5_000, 10_000, 20_000, 40_000, 80_000]);
    assert!(command.is_exhausted());
    let warning = command.warning().expect("a trouble");
    assert!(warning.contains("failed 6 times") && warning.contains(MISSING), "{warning}");
}

#[test]
fn an_address_that_is_here_is_not_added_for_ever() {
    for words in [
        "exit status: 2: RTNETLINK answers: File exists",
        "exit status: 2: Error: ipv4: Address already assigned.",
    ] {
        let mut command = StartCommand::default();
        assert_eq!(command.on_failure(MISSING), AfterFailure::Retry { pause_ms: 5_000 });
        assert_eq!(command.on_failure(words), AfterFailure::AddressHere);
        assert!(!command.is_exhausted());
        let warning = command.warning().expect("what stands behind it was not run");
        assert!(warning.contains(MISSING) && warning.contains("the address is here"), "{warning}");

        let mut command = StartCommand::default();
        assert_eq!(command.on_failure(words), AfterFailure::AddressHere);
        assert_eq!(command.warning(), None, "it was here before, and nothing is wrong");
    }
}
