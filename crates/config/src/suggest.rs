//! Suggests the closest known key for a mistyped one.

/// Returns the closest known word, if the difference is small enough for a typo.
pub(crate) fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // No known key is this long, and the edit distance takes quadratic time.
    if word.len() > 64 {
        return None;
    }
    let word = word.to_lowercase().replace('_', "-");
    let limit = (word.chars().count() / 3).clamp(1, 3);
    known
        .into_iter()
        .map(|known| (strsim::osa_distance(&word, known), known))
        .filter(|(d, _)| *d <= limit)
        .min()
        .map(|(_, k)| k)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_close_words() {
        let known = ["election-timeout", "heartbeat-timeout", "user", "passwd", "port"];
        let table = [
            ("electon-timeout", Some("election-timeout")),
            ("Election_Timeout", Some("election-timeout")),
            ("hearbeat-timeout", Some("heartbeat-timeout")),
            ("password", Some("passwd")),
            ("uesr", Some("user")),
            ("prt", Some("port")),
            ("colour", None),
            ("", None),
            ("端口", None),
        ];
        for (word, wanted) in table {
            assert_eq!(nearest(word, known), wanted, "{word}");
        }
        assert_eq!(nearest(&"x".repeat(100_000), known), None);
    }
}
