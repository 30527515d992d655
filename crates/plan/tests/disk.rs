//! L6: a disk that is full, read-only, failing or stalled, distinguished from one that is busy.

use xenon_plan::disk::{
    BUSY_STALLED_MS, Disk, DiskReport, DiskWatch, FULL_BELOW_BYTES, RECOVERED_FREE_BYTES, STALLED_MS,
    WriteResult, worst,
};

const GIB: u64 = 1 << 30;

fn report(written: WriteResult, free_bytes: u64) -> DiskReport {
    DiskReport { written, free_bytes: Some(free_bytes), total_bytes: 100 * GIB, read_only: false }
}

/// Returns the verdict after repeating the same report.
fn after(report: &DiskReport, times: usize) -> Disk {
    let mut watch = DiskWatch::default();
    (0..times).for_each(|_| watch.on_report(report.clone()));
    watch.verdict()
}

#[test]
fn verdicts_of_reports() {
    use WriteResult::*;
    let table = [
        (report(Done, 50 * GIB), Disk::Healthy),
        // Space is low only if it is low both in bytes and as a percentage.
        (report(Done, 2 * GIB), Disk::Healthy),
        (report(Done, GIB / 2), Disk::Low { free_bytes: GIB / 2 }),
        (DiskReport { total_bytes: 4 * GIB, ..report(Done, GIB / 2) }, Disk::Healthy),
        // InnoDB could not make a file longer.
        (report(Done, FULL_BELOW_BYTES - 1), Disk::Full),
        (report(Done, FULL_BELOW_BYTES), Disk::Low { free_bytes: FULL_BELOW_BYTES }),
        // root's own reserve, which is not counted when mysqld is root.
        (DiskReport { free_bytes: None, ..report(Done, 0) }, Disk::Healthy),
        (report(NoSpace, GIB), Disk::Full),
        (report(ReadOnly, GIB), Disk::ReadOnly),
        (
            report(Failed("Input/output error".to_owned()), GIB),
            Disk::Failing("Input/output error".to_owned()),
        ),
        // The agent may not write there, so it relies on the file system's statistics.
        (report(NotAllowed, 50 * GIB), Disk::Healthy),
        (report(NotAllowed, 0), Disk::Full),
        (DiskReport { read_only: true, ..report(NotAllowed, 50 * GIB) }, Disk::ReadOnly),
    ];
    for (report, expected) in table {
        assert_eq!(after(&report, 2), expected, "{report:?}");
    }
}

#[test]
fn disk_fault_needs_repeated_reports_and_clears_at_once() {
    let mut watch = DiskWatch::default();
    assert_eq!(watch.verdict(), Disk::Unknown);
    watch.on_report(report(WriteResult::NoSpace, 0));
    assert_eq!(watch.verdict().cannot_serve(), None);
    assert!(watch.is_suspicious(), "another is wanted soon");
    watch.on_report(report(WriteResult::NoSpace, 0));
    assert_eq!(watch.verdict(), Disk::Full);
    assert!(!watch.is_suspicious());
    watch.on_report(report(WriteResult::Done, 50 * GIB));
    assert_eq!(watch.verdict(), Disk::Healthy);
}

#[test]
fn a_full_one_has_room_again_with_more_than_a_server_that_fails_gives_up() {
    let mut watch = DiskWatch::default();
    (0..2).for_each(|_| watch.on_report(report(WriteResult::NoSpace, 0)));
    // mysqld has freed this space, and will use it again shortly.
    watch.on_report(report(WriteResult::Done, 16 << 20));
    assert_eq!(watch.verdict(), Disk::Full);
    watch.on_report(report(WriteResult::Done, RECOVERED_FREE_BYTES - 1));
    assert_eq!(watch.verdict(), Disk::Full);
    watch.on_report(report(WriteResult::Done, RECOVERED_FREE_BYTES));
    assert_eq!(watch.verdict(), Disk::Low { free_bytes: RECOVERED_FREE_BYTES });
    // Low space does not count as full unless the disk was full before.
    watch.on_report(report(WriteResult::Done, 16 << 20));
    assert_eq!(watch.verdict(), Disk::Low { free_bytes: 16 << 20 });
    // One report is not enough for a verdict.
    watch.on_report(report(WriteResult::NoSpace, 0));
    watch.on_report(report(WriteResult::Done, 16 << 20));
    assert_eq!(watch.verdict(), Disk::Low { free_bytes: 16 << 20 });
    // A small disk, and one that does not say what is free.
    for room in [
        DiskReport { total_bytes: 80 << 20, ..report(WriteResult::Done, 10 << 20) },
        DiskReport { free_bytes: None, ..report(WriteResult::Done, 0) },
    ] {
        (0..2).for_each(|_| watch.on_report(report(WriteResult::NoSpace, 0)));
        watch.on_report(room);
        assert_eq!(watch.verdict().cannot_serve(), None);
    }
}

#[test]
fn a_device_that_finishes_nothing_is_stalled_one_that_works_is_busy() {
    let waited = |still: bool, until_ms: u64| {
        let mut watch = DiskWatch::default();
        watch.on_report(report(WriteResult::Done, 50 * GIB));
        (0..=until_ms).step_by(250).for_each(|now_ms| watch.on_waiting(1_000 + now_ms, still));
        watch.verdict()
    };
    assert_eq!(waited(true, 1_000), Disk::Healthy);
    assert_eq!(waited(true, 3_000), Disk::Slow { waited_ms: 3_000 });
    assert_eq!(waited(true, STALLED_MS), Disk::Stalled { waited_ms: STALLED_MS });
    assert_eq!(waited(false, STALLED_MS), Disk::Slow { waited_ms: STALLED_MS });
    assert_eq!(waited(false, BUSY_STALLED_MS), Disk::Stalled { waited_ms: BUSY_STALLED_MS });
}

#[test]
fn suspended_agent_reports_no_disk_stall() {
    let mut watch = DiskWatch::default();
    watch.on_report(report(WriteResult::Done, 50 * GIB));
    watch.on_waiting(1_000, true);
    watch.on_waiting(601_000, true);
    assert_eq!(watch.verdict(), Disk::Healthy);
}

#[test]
fn the_worst_of_several_is_shown() {
    let disks = [("/data", Disk::Healthy), ("/binlog", Disk::Full), ("/redo", Disk::Low { free_bytes: 1 })];
    assert_eq!(worst(disks), ("/binlog".to_owned(), Disk::Full));
    assert_eq!(worst([]), (String::new(), Disk::Unknown));
}
