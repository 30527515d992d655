//! What a statement's text says about taking its session along. Only the first word is certain; what a word deeper in the
//! text may mean is taken for the worse.

/// Texts are looked through so far.
const LOOKED_THROUGH: usize = 16 << 10;

/// First words of what runs other statements: of procedures, and of MariaDB's blocks.
const CALLING: [&str; 9] = ["call", "execute", "if", "case", "for", "while", "loop", "repeat", "declare"];
/// What a SET changes for others than its session.
const BEYOND_THE_SESSION: [&str; 6] =
    ["global", "persist", "persist_only", "password", "default", "resource"];

/// What a statement does to its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A SET of the session and nothing else: can be said again on another server.
    Set,
    /// SET TRANSACTION: counts for the next transaction only.
    SetOnce,
    /// Parts of it are committed by themselves.
    Call,
    /// Changes or reads rows, and commits nothing that was begun before.
    Row,
    /// Anything else: it may commit what was begun before.
    Other,
}

/// A statement as far as its session is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) kind: Kind,
    /// It asks for what the statement before it has left: ROW_COUNT(), SHOW WARNINGS.
    pub(crate) looks_back: bool,
    /// What it leaves on the server that no answer tells.
    pub(crate) leaves: Option<&'static str>,
    /// Locks of a session are released by it.
    pub(crate) unlocks: bool,
    /// The server reports a change of the session, for settings that have ended with the statement.
    pub(crate) sets_for_itself: bool,
}

impl Statement {
    pub(crate) fn of(text: &[u8]) -> Statement {
        let inner = behind_own_settings(text);
        let text = inner.unwrap_or(text);
        let are_several = statements(text).nth(1).is_some();
        let (word, rest) = first_word(text);
        let rest = rest.get(..LOOKED_THROUGH).unwrap_or(rest);
        let is = |other: &str| word.eq_ignore_ascii_case(other.as_bytes());
        let has = |needle: &str| contains(rest, needle.as_bytes());
        let mut statement = Statement {
            kind: Kind::Other,
            looks_back: false,
            leaves: None,
            unlocks: false,
            sets_for_itself: false,
        };
        if ["insert", "update", "delete", "replace", "savepoint", "rollback"].into_iter().any(is) {
            statement.kind = Kind::Row;
        } else if is("select") || is("with") || is("do") || is("show") || is("(") {
            statement.kind = Kind::Row;
            statement.looks_back =
                has("found_rows") || has("row_count") || is("show") && (has("warnings") || has("errors"));
            statement.leaves = match () {
                () if has("get_lock") => Some("a lock of GET_LOCK()"),
                () if has(":=") => Some("user variables"),
                () => None,
            };
        } else if is("set") {
            let (second, rest) = first_word(rest);
            let is_once = second.eq_ignore_ascii_case(b"transaction");
            if statements(text).all(sets_the_session) {
                statement.kind = if is_once { Kind::SetOnce } else { Kind::Set };
            }
            // A value may be another one the next time.
            statement.leaves = has_user_variable(second, rest).then_some("user variables");
        } else if CALLING.into_iter().any(is)
            || is("begin") && are_several
            // A label, or a comment that is executed.
            || rest.trim_ascii_start().starts_with(b":")
            || word.is_empty() && !rest.is_empty()
        {
            statement.kind = Kind::Call;
        } else if is("get") {
            statement.looks_back = true;
        } else if is("lock") || is("flush") && (has("lock") || has("export")) {
            statement.leaves = Some("locks of tables");
        } else if is("handler") {
            statement.leaves = Some("a HANDLER");
        } else if is("xa") {
            statement.leaves = Some("a distributed transaction");
        } else if is("unlock") {
            statement.unlocks = true;
        }
        if are_several && statement.kind == Kind::Row {
            // A later one may commit.
            statement.kind = Kind::Other;
        }
        statement.sets_for_itself =
            inner.is_some() && statement.kind == Kind::Row && !has(":=") && !has("into @");
        statement
    }
}

/// What may be statements of their own: a semicolon within quotes parts them, too.
fn statements(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| *byte == b';').filter(|part| !part.trim_ascii().is_empty())
}

/// MariaDB: the statement of `SET STATEMENT … FOR statement`, by which its connectors send a timeout along.
fn behind_own_settings(text: &[u8]) -> Option<&[u8]> {
    let (word, rest) = first_word(text);
    let (second, rest) = first_word(rest);
    if !word.eq_ignore_ascii_case(b"set") || !second.eq_ignore_ascii_case(b"statement") {
        return None;
    }
    let is_for = |five: &[u8]| {
        matches!(five, [before, word @ .., after]
        if before.is_ascii_whitespace() && word.eq_ignore_ascii_case(b"for") && after.is_ascii_whitespace())
    };
    let inner = rest.get(rest.windows(5).position(is_for)? + 5..)?;
    // The whole text would be said again.
    (!first_word(inner).0.eq_ignore_ascii_case(b"set")).then_some(inner)
}

fn sets_the_session(statement: &[u8]) -> bool {
    let (word, rest) = first_word(statement);
    let is_of_the_session = |assignment: &[u8]| {
        let scope = match first_word(assignment) {
            ([], [b'@', b'@', name @ ..]) => first_word(name).0,
            ([], [b'/', ..]) => return false,
            (scope, _) => scope,
        };
        let is = |other: &str| scope.eq_ignore_ascii_case(other.as_bytes());
        !is("statement") && !BEYOND_THE_SESSION.into_iter().any(is)
    };
    word.eq_ignore_ascii_case(b"set") && rest.split(|byte| *byte == b',').all(is_of_the_session)
}

/// `KILL [QUERY | CONNECTION] n`: where the number begins, and the number.
pub(crate) fn killed(text: &[u8]) -> Option<(usize, u32)> {
    let (word, rest) = first_word(text);
    if !word.eq_ignore_ascii_case(b"kill") {
        return None;
    }
    let (word, after) = first_word(rest);
    let rest = match word.eq_ignore_ascii_case(b"query") || word.eq_ignore_ascii_case(b"connection") {
        true => after,
        false => rest,
    };
    let digits = rest.trim_ascii();
    let number = std::str::from_utf8(digits.strip_suffix(b";").unwrap_or(digits))
        .ok()?
        .trim_ascii_end()
        .parse()
        .ok()?;
    Some((text.len() - rest.trim_ascii_start().len(), number))
}

/// The first word and what follows it; blanks and comments before it are left out. An opening bracket is a word.
fn first_word(text: &[u8]) -> (&[u8], &[u8]) {
    let mut rest = text;
    loop {
        rest = rest.trim_ascii_start();
        let after = match rest {
            // What stands in these is executed.
            [b'/', b'*', b'!', ..] | [b'/', b'*', b'M', b'!', ..] => return (&[], rest),
            [b'/', b'*', comment @ ..] => {
                find(comment, b"*/").map(|at| at + 2).and_then(|at| comment.get(at..))
            }
            [b'#', comment @ ..] | [b'-', b'-', b' ' | b'\t' | b'\n', comment @ ..] => {
                find(comment, b"\n").and_then(|at| comment.get(at..))
            }
            [b'(', ..] => return rest.split_at(1),
            _ => {
                let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
                let end = rest.iter().position(|byte| !is_letter(byte)).unwrap_or(rest.len());
                return rest.split_at(end);
            }
        };
        rest = after.unwrap_or_default();
        if rest.is_empty() {
            return (&[], &[]);
        }
    }
}

/// `@name`, and not `@@name`.
fn has_user_variable(word: &[u8], rest: &[u8]) -> bool {
    let mut before = word.last().copied().unwrap_or(b' ');
    for pair in rest.windows(2) {
        if pair[0] == b'@' && pair[1] != b'@' && before != b'@' {
            return true;
        }
        before = pair[0];
    }
    false
}

fn find(text: &[u8], needle: &[u8]) -> Option<usize> {
    text.windows(needle.len()).position(|part| part == needle)
}

fn contains(text: &[u8], needle: &[u8]) -> bool {
    text.windows(needle.len()).any(|part| part.eq_ignore_ascii_case(needle))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Statement {
        Statement::of(text.as_bytes())
    }

    #[test]
    fn the_first_word_counts() {
        for (text, kind) in [
            ("INSERT INTO t VALUES (1)", Kind::Row),
            ("  /* from the shop */ -- x\n# y\ninsert into t select 1", Kind::Row),
            ("(SELECT 1) UNION (SELECT 2)", Kind::Row),
            ("SET NAMES utf8mb4", Kind::Set),
            ("set\ttransaction read only", Kind::SetOnce),
            ("SET SESSION TRANSACTION READ ONLY", Kind::Set),
            ("CALL p()", Kind::Call),
            ("COMMIT", Kind::Other),
            ("ALTER TABLE t ADD i INT", Kind::Other),
            ("/*!40101 CALL p() */", Kind::Call),
            ("/*M! CALL p() */", Kind::Call),
            ("BEGIN", Kind::Other),
            ("BEGIN NOT ATOMIC INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); END", Kind::Call),
            ("again: LOOP INSERT INTO t VALUES (1); END LOOP", Kind::Call),
            ("EXECUTE IMMEDIATE 'CALL p()'", Kind::Call),
            ("INSERT INTO t VALUES (1);", Kind::Row),
            ("INSERT INTO t VALUES (1); COMMIT", Kind::Other),
            ("", Kind::Other),
            ("/* never closed", Kind::Other),
        ] {
            assert_eq!(of(text).kind, kind, "{text}");
        }
    }

    #[test]
    fn only_settings_of_the_session_are_said_again() {
        for (text, kind) in [
            ("SET NAMES utf8mb4; SET time_zone = '+00:00';", Kind::Set),
            ("SET @@session.sql_mode = CONCAT(@@sql_mode, ',ANSI'), autocommit = 1", Kind::Set),
            ("SET sql_mode = @@global.sql_mode", Kind::Set),
            ("SET NAMES utf8mb4; INSERT INTO t VALUES (1)", Kind::Other),
            ("SET STATEMENT max_statement_time=5 FOR UPDATE t SET n = n + 1", Kind::Row),
            ("set statement max_statement_time=5 for\nCALL p()", Kind::Call),
            ("SET STATEMENT max_statement_time=5 FOR(SELECT f())", Kind::Other),
            ("SET STATEMENT max_statement_time=5 FOR SET NAMES utf8mb4", Kind::Other),
            ("SET GLOBAL max_connections = 5", Kind::Other),
            ("SET autocommit = 1, @@GLOBAL.max_connections = 5", Kind::Other),
            ("SET /*!80000 PERSIST */ max_connections = 5", Kind::Other),
            ("SET PASSWORD = 'x'", Kind::Other),
            ("SET DEFAULT ROLE ALL TO app", Kind::Other),
        ] {
            assert_eq!(of(text).kind, kind, "{text}");
        }
    }

    #[test]
    fn what_ties_a_session_to_its_server() {
        for tied in [
            "SELECT GET_LOCK('job', 1)",
            "SELECT @rank := @rank + 1 FROM t",
            "SET @a = UUID()",
            "SET sql_mode = '', @old = @@sql_mode",
            "LOCK TABLES t WRITE",
            "FLUSH TABLES WITH READ LOCK",
            "HANDLER t OPEN",
            "XA START 'x'",
        ] {
            assert!(of(tied).leaves.is_some(), "{tied}");
        }
        for free in [
            "SET NAMES utf8mb4",
            "SET SESSION sql_mode = @@global.sql_mode",
            "INSERT INTO t VALUES ('a@b.example', ':=', 'get_lock')",
            "SELECT @@version, last_insert_id()",
            "FLUSH STATUS",
        ] {
            assert_eq!(of(free).leaves, None, "{free}");
        }
        assert!(of("UNLOCK TABLES").unlocks);
    }

    #[test]
    fn some_ask_about_the_one_before() {
        for text in [
            "SELECT FOUND_ROWS()",
            "select row_count()",
            "SHOW WARNINGS",
            "SHOW COUNT(*) ERRORS",
            "GET DIAGNOSTICS @n = NUMBER",
        ] {
            assert!(of(text).looks_back, "{text}");
        }
        assert!(!of("SHOW TABLES").looks_back);
    }

    #[test]
    fn whom_a_client_kills() {
        assert_eq!(killed(b"KILL QUERY 2147483650"), Some((11, 2_147_483_650)));
        assert_eq!(killed(b"kill 7;"), Some((5, 7)));
        assert_eq!(killed(b"/* x */ KILL CONNECTION  8"), Some((25, 8)));
        for other in ["KILL", "KILL QUERY", "KILL @x", "SELECT 7", "KILL 7 OR 8"] {
            assert_eq!(killed(other.as_bytes()), None, "{other}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_will_do(text: Vec<u8>) {
            let _ = (Statement::of(&text), killed(&text));
        }
    }
}
