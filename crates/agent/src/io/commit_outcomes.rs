//! Tells client ports whether their commits of earlier terms are in this leader's binary log (L9), and which commits of
//! its own term a majority has (D6).

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::time::timeout;
use xenon_api::{CommitOutcome, CommitQuestion};
use xenon_election::{FinalHistory, Finality, Term};
use xenon_mysql::{MysqlClient, TagSearch};
use xenon_plan::observation::ServerState;
use xenon_plan::{BinlogPosition, SqlError};

/// The log's end is noted about once a second. An older commit is searched from the start of its file.
const ENDS_MAX: usize = 120;
/// How long a question waits for the search of an earlier one. Its port then asks again.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The result of a search is dropped after this time without a question.
const SEARCH_EXPIRY: Duration = Duration::from_secs(60);

struct Search {
    term: Term,
    tags: TagSearch,
    used: Instant,
}

#[derive(Default)]
struct Known {
    history: Option<FinalHistory>,
    replicated_until: Option<(Term, Instant)>,
    /// The recent ends of the binary log, oldest first.
    ends: VecDeque<BinlogPosition>,
}

#[derive(Default)]
pub(crate) struct CommitOutcomes {
    known: Mutex<Known>,
    /// Questions take turns, so that the log is read once for all of them.
    search: tokio::sync::Mutex<Option<Search>>,
}

impl CommitOutcomes {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_history(&self, history: Option<FinalHistory>) {
        self.known().history = history;
    }

    pub(crate) fn set_replicated_until(&self, until: Option<(Term, Instant)>) {
        self.known().replicated_until = until;
    }

    pub(crate) fn replication_age(&self, term: Term) -> Option<Duration> {
        self.known().replicated_until.filter(|(led, _)| *led == term).map(|(_, until)| until.elapsed())
    }

    /// Notes the end of the log. Every node does so, because it may be the next leader.
    pub(crate) fn on_observed(&self, server: &ServerState) {
        if let Ok(mut search) = self.search.try_lock() {
            search.take_if(|search| search.used.elapsed() > SEARCH_EXPIRY);
        }
        let end = BinlogPosition { file: server.binlog_file.clone(), position: server.binlog_position };
        let ends = &mut self.known().ends;
        if end.file.is_empty() || ends.back() == Some(&end) {
            return;
        }
        // A rewind, a reset or a rebuild has replaced the events at these offsets.
        if ends.back().is_some_and(|last| (&last.file, last.position) > (&end.file, end.position)) {
            ends.clear();
        }
        if ends.len() == ENDS_MAX {
            ends.pop_front();
        }
        ends.push_back(end);
    }

    pub(crate) async fn answer(&self, client: &MysqlClient, question: &CommitQuestion) -> CommitOutcome {
        let Some(history) = self.known().history else { return CommitOutcome::Pending };
        match history.decides(question.stamp.cluster, question.term) {
            Finality::Final => {}
            Finality::NotYet => return CommitOutcome::Pending,
            Finality::Never => return CommitOutcome::Unknown,
        }
        match self.find(client, history, question).await {
            Ok(outcome) => outcome,
            Err(error) => {
                tracing::warn!(%error, "the outcome of a client's commit could not be determined yet");
                // An outdated offset may be the cause, so the next search reads whole files.
                self.known().ends.clear();
                CommitOutcome::Pending
            }
        }
    }

    async fn find(
        &self,
        client: &MysqlClient,
        history: FinalHistory,
        question: &CommitQuestion,
    ) -> Result<CommitOutcome, SqlError> {
        let Ok(mut search) = timeout(TURN_TIMEOUT, self.search.lock()).await else {
            return Ok(CommitOutcome::Pending);
        };
        let tags = match search.take().filter(|search| search.term == history.term) {
            Some(search) => search.tags,
            None => {
                let ends = Vec::from(self.known().ends.clone());
                client.search_tags(history.cluster, history.term, &ends, SEARCH_TIMEOUT).await?
            }
        };
        let (tags, is_logged) = tags.find(question.tag, &question.stamp.preceding, SEARCH_TIMEOUT).await?;
        *search = Some(Search { term: history.term, tags, used: Instant::now() });
        Ok(match is_logged {
            Some(true) => CommitOutcome::Committed,
            Some(false) => CommitOutcome::NotCommitted,
            None => CommitOutcome::Unknown,
        })
    }
}
