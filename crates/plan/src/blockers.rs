//! T1: finds the client sessions that would delay a handover, or lose work in it.

use xenon_dialect::lexer::{Lexer, Syntax, Token};

const LONG_RUNNING_S: u64 = 1;
/// First keywords of statements that change definitions or whole tables.
const DDL_KEYWORDS: [&str; 9] =
    ["ALTER", "CREATE", "DROP", "TRUNCATE", "RENAME", "OPTIMIZE", "ANALYZE", "REPAIR", "LOAD"];
/// First keywords of statements that block nothing. A writing WITH is detected by its changed rows.
const READ_KEYWORDS: [&str; 11] =
    ["SELECT", "WITH", "TABLE", "VALUES", "SHOW", "DO", "DESC", "DESCRIBE", "EXPLAIN", "USE", "KILL"];
/// Further blockers are only counted.
const LISTED_MAX: usize = 5;

/// The activity of a client session.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SessionActivity {
    /// The session ID.
    pub session: u64,
    /// The account of the session.
    pub user: String,
    /// The beginning of the running statement; empty if the session is idle.
    pub statement: String,
    /// How long the statement runs, seconds; of an idle session, the time since its last statement.
    pub seconds: u64,
    /// The session holds LOCK TABLES … WRITE.
    pub locks_tables: bool,
    /// The session holds FLUSH TABLES WITH READ LOCK.
    pub holds_writes: bool,
    /// The statement waits for that lock. It has not begun, so `super_read_only` does not wait for it (seen on 9.7.4).
    pub is_locked_out: bool,
    /// Rows that its open transaction has changed.
    pub rows_changed: u64,
    /// How long that transaction has been open, seconds.
    pub open_s: u64,
    /// The session is in the middle of a commit.
    pub commits: bool,
    /// The commit waits for a replica's acknowledgement.
    pub waits_for_replica: bool,
    /// MariaDB: any KILL other than KILL SOFT would complete a waiting commit (D1).
    pub needs_soft_kill: bool,
}

/// An activity that delays closing writes, or that a handover would abort.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    /// The activity and its effect.
    pub what: String,
    /// The suggested action.
    pub hint: String,
}

/// All blockers of closing writes now, the worst first.
pub fn blockers(work: &[SessionActivity]) -> Vec<Blocker> {
    let waits = waiting_commits(work);
    let others = work.iter().filter(|work| waits.is_none() || !work.commits);
    let mut found: Vec<Blocker> = others.filter_map(blocker).collect();
    found.splice(0..0, waits);
    let more = found.len().saturating_sub(LISTED_MAX);
    if more > 0 {
        found.truncate(LISTED_MAX);
        found.push(Blocker {
            what: format!("{more} more session(s) like these"),
            hint: "list them on the primary: SHOW PROCESSLIST".to_owned(),
        });
    }
    found
}

/// Reports waiting commits as one blocker: they queue behind each other, and KILL ends none of them (D2).
fn waiting_commits(work: &[SessionActivity]) -> Option<Blocker> {
    let longest = work.iter().filter(|work| work.waits_for_replica).map(|work| work.seconds).max()?;
    (longest >= LONG_RUNNING_S).then(|| Blocker {
        what: format!(
            "{} commit(s) wait for a replica's acknowledgement ({longest} s so far), and super_read_only waits for \
             them",
            work.iter().filter(|work| work.commits || work.waits_for_replica).count()
        ),
        hint: "bring a replica back (xenoncli status says why none follows): KILL does not end such a commit"
            .to_owned()
            + if work.iter().any(|work| work.needs_soft_kill) { " safely: it is committed here alone" } else { "" },
    })
}

fn blocker(work: &SessionActivity) -> Option<Blocker> {
    let SessionActivity { session, user, seconds, .. } = work;
    let whose = format!("session {session} of {user}");
    let soft = if work.needs_soft_kill { "SOFT " } else { "" };
    let kill = format!("or end it on the primary: KILL {soft}{session}");
    let word = if work.is_locked_out { String::new() } else { first_keyword(&work.statement) };
    let defines = DDL_KEYWORDS.contains(&word.as_str());
    // Some of these statements take the same lock by themselves.
    if work.locks_tables && !defines {
        return Some(Blocker {
            what: format!("{whose} holds LOCK TABLES, which blocks super_read_only"),
            hint: format!("let it UNLOCK TABLES, {kill}"),
        });
    }
    if work.holds_writes {
        return Some(Blocker {
            what: format!(
                "{whose} holds FLUSH TABLES WITH READ LOCK, for a backup perhaps, which a switchover would end"
            ),
            hint: format!("wait for it (--wait SECONDS), {kill}"),
        });
    }
    if defines {
        return Some(Blocker {
            what: format!("{whose} runs {word} ({seconds} s so far), which super_read_only waits for"),
            hint: format!("wait for it (--wait SECONDS), {kill}"),
        });
    }
    if *seconds >= LONG_RUNNING_S && !word.is_empty() && !READ_KEYWORDS.contains(&word.as_str()) {
        return Some(Blocker {
            what: format!("{whose} runs {word} ({seconds} s so far), and super_read_only waits for it"),
            hint: format!("wait for it (--wait SECONDS), {kill}"),
        });
    }
    (work.rows_changed > 0 && work.open_s >= LONG_RUNNING_S).then(|| Blocker {
        what: format!(
            "{whose} has a transaction open for {} s that has changed {} row(s): its COMMIT would be refused",
            work.open_s, work.rows_changed
        ),
        hint: format!("wait for it (--wait SECONDS), {kill}"),
    })
}

/// Returns a statement's first keyword, skipping comments and opening parentheses.
fn first_keyword(statement: &str) -> String {
    let mut lexer = Lexer::new(statement.as_bytes(), Syntax::default());
    loop {
        match lexer.next_token() {
            Token::Symbol(b'(') => {}
            Token::Word(word) => return String::from_utf8_lossy(word).to_ascii_uppercase(),
            // The captured text was truncated before its first keyword.
            Token::End if lexer.has_comment => return "statement".to_owned(),
            _ => return String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_keyword_after_comments_and_parentheses() {
        let cases = [
            ("ALTER TABLE t ADD c INT", "ALTER"),
            ("/* app */ alter TABLE t", "ALTER"),
            ("/*app:1*/ /* x */\n( (select 1)", "SELECT"),
            ("-- why\n# who\nWITH x AS (SELECT 1) SELECT * FROM x", "WITH"),
            ("/*!50100 DROP TABLE t */", "DROP"),
            ("/*M!100100 DROP TABLE t */", "DROP"),
            ("SELECT(1)", "SELECT"),
            ("/* cut off", "statement"),
            ("", ""),
        ];
        for (statement, word) in cases {
            assert_eq!(first_keyword(statement), word, "{statement}");
        }
    }

    #[test]
    fn long_reads_are_not_blockers() {
        for read in
            ["WITH x AS (SELECT 1) SELECT * FROM x", "(SELECT 1) UNION (SELECT 2)", "/* report */ SELECT 1"]
        {
            let work =
                SessionActivity { statement: read.to_owned(), seconds: 600, ..SessionActivity::default() };
            assert!(blockers(&[work]).is_empty(), "{read}");
        }
        let work = SessionActivity {
            statement: "/* app */ ALTER TABLE t ADD c INT".to_owned(),
            ..SessionActivity::default()
        };
        assert_eq!(blockers(&[work]).len(), 1);
    }
}
