//! Displays MariaDB GTIDs in their native format, `0-1-250`. Internally and in JSON they are GTID sets whose UUIDs
//! encode the domain and the `server_id`.

use std::borrow::Cow;

use crate::GtidSet;
use crate::mariadb::{server_of, without_terms};

/// The prefix of every encoded UUID.
const PREFIX: &str = "6d617269-6164-6200-";

/// Converts the MariaDB GTID sets in `text`. Omits term markers, because the sequence numbers include the term.
#[must_use]
pub fn with_native_gtids(text: &str) -> Cow<'_, str> {
    if !text.contains(PREFIX) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(is_gtid_char) {
        let (before, from) = rest.split_at(at);
        let (run, after) = from.split_at(end_of_set(from));
        shown.push_str(before);
        shown.push_str(&positions(run).unwrap_or_else(|| run.to_owned()));
        rest = after;
    }
    shown.push_str(rest);
    Cow::Owned(shown)
}

fn is_gtid_char(c: char) -> bool {
    c.is_ascii_hexdigit() || matches!(c, '-' | ':' | ',')
}

/// Returns the length of the leading set, which may continue on the next line after a comma.
fn end_of_set(text: &str) -> usize {
    let mut before = ' ';
    for (at, c) in text.char_indices() {
        if !is_gtid_char(c) && (c != '\n' || before != ',') {
            return at;
        }
        before = c;
    }
    text.len()
}

/// Converts one set, or returns `None` if `run` is not a MariaDB GTID set.
fn positions(run: &str) -> Option<String> {
    if !run.contains(PREFIX) {
        return None;
    }
    let text = run.trim_end_matches([',', ':', '-', '\n']);
    let set = without_terms(&text.parse::<GtidSet>().ok()?);
    let positions = set.intervals().filter_map(|interval| {
        let (domain, server_id) = server_of(&interval.uuid)?;
        let at = |number: u64| format!("{domain}-{server_id}-{number}");
        // The last sequence number identifies a complete history.
        Some(match interval.first {
            first if first == 1 || first == interval.last => at(interval.last),
            first => format!("{} to {}", at(first), at(interval.last)),
        })
    });
    let separator = if text.contains('\n') { ",\n" } else { "," };
    let shown = positions.collect::<Vec<_>>().join(separator);
    Some(shown + run.get(text.len()..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mariadb::{set_of, uuid_of, with_terms};

    #[test]
    fn formats_mariadb_gtids_natively() {
        assert!(uuid_of(0, 0).to_string().starts_with(PREFIX));
        let all = set_of("0-1-250,0-2-17,3-1-4").expect("positions");
        let text = format!("behind: it has {all}; the leader more");
        assert_eq!(with_native_gtids(&text), "behind: it has 0-1-250,0-2-17,3-1-4; the leader more");
        assert_eq!(with_native_gtids(&format!("{all:#}")), "0-1-250,\n0-2-17,\n3-1-4");
        let lacks = all.subtract(&set_of("0-1-240,0-2-16,3-1-4").expect("positions"));
        assert_eq!(
            with_native_gtids(&format!("errant: {lacks}, and")),
            "errant: 0-1-241 to 0-1-250,0-2-17, and"
        );
    }

    #[test]
    fn omits_term_markers_and_keeps_other_text() {
        let markers = "3e11fa47-71ca-11e1-9e33-c80aa9429562".parse().expect("a UUID");
        let number = 5_u64 << 40;
        let set = with_terms(set_of(&format!("0-1-{number}")).expect("a position"), &markers);
        assert_eq!(with_native_gtids(&set.to_string()), format!("0-1-{number}"));
        for text in ["", "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5", "6d617269-6164-6200-x: no set"] {
            assert_eq!(with_native_gtids(text), text);
        }
    }
}
