//! Classification of mysqld as dead, hung or slow (L6).

use xenon_plan::health::{Health, Probe, Verdict};
use {Probe::*, Verdict::*};

fn after(probes: &[Probe]) -> Verdict {
    let mut health = Health::new(2);
    health.on_start();
    probes.iter().for_each(|probe| health.on_probe(*probe));
    health.verdict()
}

#[test]
fn verdicts() {
    let table: [(&[Probe], Verdict); 16] = [
        (&[], Starting),
        // A long crash recovery is not a hang.
        (&[TimedOut, TimedOut, TimedOut], Starting),
        (&[Refused, Refused], Starting),
        (&[Answered], Serving),
        (&[Refused, Answered], Serving),
        // Out of connections is not a death by itself.
        (&[Rejected], Serving),
        (&[Answered, TimedOut], Missing(1)),
        (&[Answered, TimedOut, Answered], Serving),
        (&[Answered, TimedOut, Rejected], Serving),
        (&[Answered, TimedOut, TimedOut], Hung),
        (&[Answered, TimedOut, TimedOut, TimedOut], Hung),
        (&[Answered, TimedOut, TimedOut, Answered], Serving),
        // The listen queue is full. That still counts as a hang, so the agent may kill the server (D3).
        (&[Answered, TimedOut, TimedOut, Refused], Hung),
        (&[Answered, Refused], Dying),
        (&[Answered, Refused, TimedOut, TimedOut], Dying),
        (&[Answered, TimedOut, Refused, Answered], Serving),
    ];
    for (probes, expected) in table {
        assert_eq!(after(probes), expected, "{probes:?}");
    }
}

#[test]
fn ignores_probes_of_exited_process() {
    let mut health = Health::new(2);
    for probe in [Answered, TimedOut, Refused, Rejected] {
        health.on_probe(probe);
        assert_eq!(health.verdict(), Dead);
    }
    health.on_start();
    health.on_probe(Answered);
    health.on_start();
    assert_eq!(health.verdict(), Serving, "found again, not started anew");
    health.on_exit();
    health.on_probe(Answered);
    assert_eq!(health.verdict(), Dead);
}

#[test]
fn a_bound_of_no_miss_counts_as_one() {
    let mut health = Health::new(0);
    health.on_start();
    health.on_probe(Answered);
    health.on_probe(TimedOut);
    assert_eq!(health.verdict(), Hung);
}

#[test]
fn l6_why_a_primary_cannot_serve() {
    let mut health = Health::new(2);
    assert_eq!(health.cannot_serve(), Some("mysqld has died"));
    health.on_start();
    assert_eq!(health.cannot_serve(), Some("mysqld is starting"));
    health.on_probe(Answered);
    assert_eq!(health.cannot_serve(), None);
    health.on_probe(TimedOut);
    assert_eq!(health.cannot_serve(), None, "one miss is no hang");
    health.on_probe(TimedOut);
    assert_eq!(health.cannot_serve(), Some("mysqld hangs"));
    health.on_probe(Answered);
    health.on_probe(Refused);
    assert_eq!(health.cannot_serve(), Some("mysqld shuts down"));
}

#[test]
fn found_process_without_greeting_is_hung() {
    let after = |found: bool, probes: &[Probe]| {
        let mut health = Health::new(2);
        if found {
            health.on_found(3)
        } else {
            health.on_start()
        }
        probes.iter().for_each(|probe| health.on_probe(*probe));
        health.verdict()
    };
    let table: [(bool, &[Probe], Verdict); 6] = [
        (true, &[TimedOut, TimedOut], Starting),
        (true, &[TimedOut, TimedOut, TimedOut], Hung),
        // Refused until recovery is over, however long that takes.
        (true, &[Refused; 20], Starting),
        (true, &[TimedOut, TimedOut, Refused, TimedOut, TimedOut], Starting),
        (true, &[TimedOut, TimedOut, Answered, TimedOut], Missing(1)),
        // This agent started the server read-only, so waiting is harmless.
        (false, &[TimedOut; 20], Starting),
    ];
    for (found, probes, expected) in table {
        assert_eq!(after(found, probes), expected, "{found} {probes:?}");
    }
}
