//! F3: detection of a replica that was made writable.

use crate::support::*;
use xenon_plan::{DesiredRole, ReadOnlyWatch};

#[test]
fn f3_detects_opening_only_after_read_only_observation() {
    let closed = fresh_server();
    let open = open_primary().server.unwrap_or_else(|| fresh_server().into());
    let table: [(&str, DesiredRole, &[bool], bool); 5] = [
        ("opened", follow("n2"), &[true, false], true),
        ("told once", follow("n2"), &[true, false, false], false),
        ("a deposed primary that is not closed yet", fenced(), &[false, false], false),
        ("the primary", primary(), &[true, false], false),
        ("not ours to close", DesiredRole::Unmanaged, &[true, false], false),
    ];
    for (what, role, observations, expected) in table {
        let mut watch = ReadOnlyWatch::default();
        let last = observations
            .iter()
            .map(|is_closed| watch.on_observation(&role, if *is_closed { &closed } else { &open }))
            .last();
        assert_eq!(last, Some(expected), "{what}");
    }
    let mut watch = ReadOnlyWatch::default();
    watch.on_observation(&follow("n2"), &closed);
    watch.on_role();
    assert!(!watch.on_observation(&fenced(), &open), "opened by a promotion in between");
}
