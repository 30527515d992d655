//! Removes credentials from the statements that a server quotes in its errors.

/// Keywords after which a statement can hold a password or its hash.
const KEYWORDS: [&str; 4] = ["IDENTIFIED", "PASSWORD", "MASTER_PASSWORD", "SOURCE_PASSWORD"];

/// The server's own messages that contain such a keyword and quote no statement.
const HARMLESS: [&str; 3] = ["password: YES)", "password: NO)", "password has expired"];

const LEFT_OUT: &str = "(the rest is left out, because it may hold credentials)";

/// `ER_PARSE_ERROR` quotes a statement from the point of the error, which may follow the keyword.
const SYNTAX_ERROR: u16 = 1064;
/// `ER_WRONG_STRING_LENGTH` quotes a value before it names the option (seen on MariaDB 10.11).
const VALUE_TOO_LONG: u16 = 1470;

/// Returns the message of a server's error without credentials. The text before the first quote is the server's own, as
/// in "Your password does not satisfy the current policy requirements".
pub fn error_without_credentials(code: u16, message: &str) -> String {
    let Some((own, quoted)) = message.split_once('\'') else { return message.to_owned() };
    if code == SYNTAX_ERROR {
        let line = quoted.rsplit_once("' at line ").and_then(|(_, line)| line.parse::<u32>().ok());
        let place = line.map(|line| format!(" at line {line}")).unwrap_or_default();
        return format!("{own}{LEFT_OUT}{place}");
    }
    if code == VALUE_TOO_LONG
        && let Some((_, reason)) = quoted.rsplit_once('\'')
        && KEYWORDS.iter().any(|keyword| reason.contains(keyword))
    {
        return format!("{own}'***'{reason}");
    }
    format!("{own}'{}", without_credentials(quoted))
}

/// Cuts the message after the first such keyword. A hash can contain quotes and the server truncates long statements, so
/// the end of the secret cannot be found reliably.
pub fn without_credentials(message: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let mut kept = String::new();
    for piece in message.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let rest = message.get(kept.len()..).unwrap_or_default();
        let is_keyword = KEYWORDS.iter().any(|keyword| word.eq_ignore_ascii_case(keyword));
        if is_keyword && !HARMLESS.iter().any(|phrase| rest.starts_with(phrase)) {
            return format!("{kept}{word} {LEFT_OUT}");
        }
        kept.push_str(piece);
    }
    kept
}

/// Returns the lines of an error log without credentials. A quoted statement can span lines, so a cut extends to the
/// next entry. If the text is an `excerpt`, it may begin inside such a statement.
pub fn log_without_credentials(text: &str, excerpt: bool) -> Vec<String> {
    let mut lines = Vec::new();
    let mut is_cut = excerpt;
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if is_cut && !begins_entry(line) {
            continue;
        }
        let shown = without_credentials(line);
        is_cut = shown != line;
        lines.push(shown);
    }
    lines
}

/// Recognizes the timestamps of log entries and of crash reports.
fn begins_entry(line: &str) -> bool {
    let start = line.chars().take(10);
    let shape: String = start.map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    ["0000-00-00", "000000 00:", "000000  0:", "00:00:00 U"].contains(&shape.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_hashes_are_removed() {
        for statement in [
            "CREATE USER 'rép'@'%' IDENTIFIED WITH 'caching_sha2_password' AS '$A$005$\\'secret'",
            "grant all on *.* to 'a'identified\nby 'secret'",
            "CHANGE MASTER TO MASTER_PASSWORD='secret'",
            "SET PASSWORD FOR 'a'@'%'='*secret",
        ] {
            let shown = without_credentials(&format!("Operation failed. Query: '{statement}'"));
            assert!(shown.starts_with("Operation failed. Query: '") && !shown.contains("secret"), "{shown}");
        }
    }

    #[test]
    fn a_statement_in_a_log_is_cut_up_to_the_next_entry() {
        let log = "secret' [ERROR]\n\
                   2026-01-02 10:00:00 5 [ERROR] Query: 'CREATE USER a IDENTIFIED\nBY 'secret''\n\
                   260102 10:00:01 [ERROR] mysqld got signal 11\n\
                   Access denied for user 'a' (using password: YES)";
        let lines = log_without_credentials(log, true);
        assert!(!lines.concat().contains("secret"), "{lines:?}");
        assert_eq!(lines[1..], log.lines().skip(3).collect::<Vec<_>>());
    }

    #[test]
    fn errors_lose_quoted_credentials_and_keep_their_own_words() {
        for (code, message, kept) in [
            (1064, "check the syntax to use near 'a' at line secret", "check the syntax to use near "),
            (1105, "Query: 'ALTER USER a IDENTIFIED BY 'secret''", "Query: 'ALTER USER a IDENTIFIED "),
        ] {
            assert_eq!(error_without_credentials(code, message), format!("{kept}{LEFT_OUT}"));
        }
        assert_eq!(
            error_without_credentials(1064, "near 'secret'' at line 3"),
            format!("near {LEFT_OUT} at line 3")
        );
        for (code, message) in [
            (1819, "Your password does not satisfy the current policy requirements"),
            (1045, "Access denied for user 'a'@'b' (using password: YES)"),
            (1862, "Error connecting to source 'a@b:1'. Message: Your password has expired."),
        ] {
            assert_eq!(error_without_credentials(code, message), message);
        }
    }

    #[test]
    fn other_errors_stay_whole() {
        let error = "Could not execute Write_rows event on table app.password_resets; Duplicate entry '1'";
        assert_eq!(without_credentials(error), error);
    }

    #[test]
    fn hides_a_password_that_is_too_long() {
        let message = |value: &str| format!("String '{value}' is too long for MASTER_PASSWORD");
        assert_eq!(error_without_credentials(VALUE_TOO_LONG, &message("it's secret")), message("***"));
    }
}
