//! Compares documented output with real output.
//!
//! Each documented line must occur in the real output, and no text is matched twice. The comparison ignores everything
//! that differs between runs: words with digits (addresses, node names, times, counts), paths, units, plurals,
//! punctuation and line wrapping. It also ignores the order of lines, which depends on which node leads.
//! A `…` marks omitted text, and the real output may have further lines.

use std::cmp::Reverse;

const UNITS: [&str; 8] = ["ms", "s", "min", "h", "KiB", "MiB", "GiB", "TiB"];

/// Returns a documented line that the real output lacks.
pub fn missing_line<'a>(documented: &'a str, actual: &str) -> Option<&'a str> {
    let mut phrases: Vec<_> = documented
        .lines()
        .flat_map(|line| line.split('…').map(move |part| (line, stable_words(part))))
        .filter(|(_, words)| !words.is_empty())
        .collect();
    // A short phrase must not use up the words of a longer one that contains it.
    phrases.sort_by_key(|(_, words)| Reverse(words.len()));
    let mut unmatched = stable_words(actual);
    for (line, words) in phrases {
        let Some(start) = unmatched.windows(words.len()).position(|window| window == words) else {
            return Some(line);
        };
        unmatched.iter_mut().skip(start).take(words.len()).for_each(|word| *word = "");
    }
    None
}

fn stable_words(text: &str) -> Vec<&str> {
    text.split_whitespace()
        .filter(|word| !word.contains(|letter: char| letter.is_ascii_digit() || "/@".contains(letter)))
        .map(|word| word.trim_matches(|letter: char| !letter.is_alphabetic()))
        .filter(|word| !word.is_empty() && !UNITS.contains(word))
        .map(|word| word.strip_suffix('s').unwrap_or(word))
        .collect()
}

#[cfg(test)]
const STATUS: &str = "HEALTHY: node1 has been the primary for 900 ms
node1  10.0.0.1:8801  primary  READWRITE
node2  10.0.0.2:8801  replica  readonly   0 s
node3  10.0.0.3:8801  replica  readonly   0 s
1 warning in /var/log/xenon … ends";

#[test]
fn accepts_other_values_wrapping_and_another_leader() {
    let actual = "HEALTHY: db3 has been
          the primary for 2 min 5 s
        db1 127.0.9.17:8801 replica readonly 1 s
        db2 127.0.9.18:8801 replica readonly 0 s
        db3 127.0.9.19:8801 primary READWRITE
        Note: a further line
        2 warnings in /tmp/log, which ends";
    assert_eq!(missing_line(STATUS, actual), None);
}

#[test]
fn rejects_changed_words_and_missing_rows() {
    for (old, new, line) in [
        ("HEALTHY", "UNHEALTHY", 0),
        ("has been", "has not been", 0),
        ("the primary", "primary the", 0),
        ("READWRITE", "readonly", 1),
        ("node3  10.0.0.3:8801  replica  readonly", "", 3),
        ("ends", "", 4),
    ] {
        assert_eq!(missing_line(STATUS, &STATUS.replace(old, new)), STATUS.lines().nth(line), "{old}");
    }
    assert!(missing_line(STATUS, "").is_some());
}
