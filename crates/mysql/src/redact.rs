//! Removes credentials from the statements that a server quotes in its errors.

/// Keywords after which a statement can hold a password or its hash.
const KEYWORDS: [&str; 2] = ["IDENTIFIED", "PASSWORD"];

/// Cuts the message after the first such keyword. A hash can contain quotes and the server truncates long statements, so
/// the end of the secret cannot be found reliably.
pub(crate) fn without_credentials(message: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let mut kept = String::new();
    for piece in message.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if KEYWORDS.iter().any(|keyword| word.eq_ignore_ascii_case(keyword)) {
            return format!("{kept}{word} (the rest is left out, because it may hold credentials)");
        }
        kept.push_str(piece);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_hashes_are_removed() {
        for statement in [
            "CREATE USER 'rép'@'%' IDENTIFIED WITH 'caching_sha2_password' AS '$A$005$\\'secret'",
            "grant all on *.* to 'a'identified\nby 'secret'",
            "SET PASSWORD FOR 'a'@'%'='*secret",
        ] {
            let shown = without_credentials(&format!("Operation failed. Query: '{statement}'"));
            assert!(shown.starts_with("Operation failed. Query: '") && !shown.contains("secret"), "{shown}");
        }
    }

    #[test]
    fn other_errors_stay_whole() {
        let error = "Could not execute Write_rows event on table app.password_resets; Duplicate entry '1'";
        assert_eq!(without_credentials(error), error);
    }
}
