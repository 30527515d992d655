//! T1: blockers of a handover: what closing writes would have to wait for, and what clients would lose.

/// So many seconds make a statement or a transaction a long one.
const LONG_S: u64 = 1;
/// Words that statements begin with which change definitions or whole tables.
const DEFINING: [&str; 9] =
    ["ALTER", "CREATE", "DROP", "TRUNCATE", "RENAME", "OPTIMIZE", "ANALYZE", "REPAIR", "LOAD"];
/// Words that statements begin with which hold up nothing. A WITH that changes rows is found by those.
const READING: [&str; 11] =
    ["SELECT", "WITH", "TABLE", "VALUES", "SHOW", "DO", "DESC", "DESCRIBE", "EXPLAIN", "USE", "KILL"];
/// More blockers than this are counted and not named.
const NAMED: usize = 5;

/// What a client's session is doing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Work {
    /// The server's number of the session.
    pub session: u64,
    /// The account of the session.
    pub user: String,
    /// The statement that runs now, its beginning; empty when none does.
    pub statement: String,
    /// How long the statement runs, seconds; of an idle session, the time since its last statement.
    pub seconds: u64,
    /// The session holds LOCK TABLES … WRITE.
    pub locks_tables: bool,
    /// The session holds FLUSH TABLES WITH READ LOCK.
    pub holds_writes: bool,
    /// The statement waits for whoever holds that. It has not begun, and `super_read_only` does not wait for it (seen
    /// on 9.7.4).
    pub is_locked_out: bool,
    /// Rows that its open transaction has changed.
    pub rows_changed: u64,
    /// How long that transaction has been open, seconds.
    pub open_s: u64,
    /// The session is in the middle of a commit.
    pub commits: bool,
    /// The commit waits for a replica's acknowledgement.
    pub waits_for_replica: bool,
    /// MariaDB: any other kill than KILL SOFT would commit what waits so (D1).
    pub needs_soft_kill: bool,
}

/// One thing that keeps writes from being closed, or costs clients their work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    /// What blocks, and with what effect.
    pub what: String,
    /// What to do about it.
    pub hint: String,
}

/// All blockers of closing writes now, the worst first.
pub fn blockers(work: &[Work]) -> Vec<Blocker> {
    let waits = waiting_commits(work);
    let others = work.iter().filter(|work| waits.is_none() || !work.commits);
    let mut found: Vec<Blocker> = others.filter_map(blocker).collect();
    found.splice(0..0, waits);
    let more = found.len().saturating_sub(NAMED);
    if more > 0 {
        found.truncate(NAMED);
        found.push(Blocker {
            what: format!("{more} more session(s) like these"),
            hint: "list them on the primary: SHOW PROCESSLIST".to_owned(),
        });
    }
    found
}

/// One that waits for a replica lets others wait behind it, and KILL ends none of them (D2).
fn waiting_commits(work: &[Work]) -> Option<Blocker> {
    let longest = work.iter().filter(|work| work.waits_for_replica).map(|work| work.seconds).max()?;
    (longest >= LONG_S).then(|| Blocker {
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

fn blocker(work: &Work) -> Option<Blocker> {
    let Work { session, user, seconds, .. } = work;
    let whose = format!("session {session} of {user}");
    let soft = if work.needs_soft_kill { "SOFT " } else { "" };
    let kill = format!("or end it on the primary: KILL {soft}{session}");
    let word = if work.is_locked_out { String::new() } else { first_word(&work.statement) };
    let defines = DEFINING.contains(&word.as_str());
    // Some of these statements take the same lock by themselves.
    if work.locks_tables && !defines {
        return Some(Blocker {
            what: format!("{whose} holds LOCK TABLES, behind which super_read_only waits"),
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
    if *seconds >= LONG_S && !word.is_empty() && !READING.contains(&word.as_str()) {
        return Some(Blocker {
            what: format!("{whose} runs {word} ({seconds} s so far), and super_read_only waits for it"),
            hint: format!("wait for it (--wait SECONDS), {kill}"),
        });
    }
    (work.rows_changed > 0 && work.open_s >= LONG_S).then(|| Blocker {
        what: format!(
            "{whose} has a transaction open for {} s that has changed {} row(s): its COMMIT would be refused",
            work.open_s, work.rows_changed
        ),
        hint: format!("wait for it (--wait SECONDS), {kill}"),
    })
}

/// The word that says what a statement does: behind the comments of applications and the parentheses of a query.
fn first_word(statement: &str) -> String {
    let mut rest = statement;
    loop {
        rest = rest.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '(');
        let behind = if let Some(run) = rest.strip_prefix("/*!") {
            // The server runs what is in it.
            Some(run.trim_start_matches(|letter: char| letter.is_ascii_digit()))
        } else if let Some(comment) = rest.strip_prefix("/*") {
            comment.split_once("*/").map(|(_, behind)| behind)
        } else if rest.starts_with('#') || rest.starts_with("--") {
            rest.split_once('\n').map(|(_, behind)| behind)
        } else {
            let word = rest.split(|letter: char| !letter.is_ascii_alphanumeric()).next().unwrap_or_default();
            return word.to_ascii_uppercase();
        };
        // A comment that goes on behind what is known of the statement.
        let Some(behind) = behind else { return "statement".to_owned() };
        rest = behind;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_statement_does_is_found_behind_comments_and_parentheses() {
        let words = [
            ("ALTER TABLE t ADD c INT", "ALTER"),
            ("/* app */ alter TABLE t", "ALTER"),
            ("/*app:1*/ /* x */\n( (select 1)", "SELECT"),
            ("-- why\n# who\nWITH x AS (SELECT 1) SELECT * FROM x", "WITH"),
            ("/*!50100 DROP TABLE t */", "DROP"),
            ("SELECT(1)", "SELECT"),
            ("/* cut off", "statement"),
            ("", ""),
        ];
        for (statement, word) in words {
            assert_eq!(first_word(statement), word, "{statement}");
        }
    }

    #[test]
    fn a_long_read_stands_in_nobodys_way_however_it_begins() {
        for read in
            ["WITH x AS (SELECT 1) SELECT * FROM x", "(SELECT 1) UNION (SELECT 2)", "/* report */ SELECT 1"]
        {
            let work = Work { statement: read.to_owned(), seconds: 600, ..Work::default() };
            assert!(blockers(&[work]).is_empty(), "{read}");
        }
        let work = Work { statement: "/* app */ ALTER TABLE t ADD c INT".to_owned(), ..Work::default() };
        assert_eq!(blockers(&[work]).len(), 1);
    }
}
