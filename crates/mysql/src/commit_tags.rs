//! L9: searches the binary log for the tags of commits, backwards from its end. The server lists the events, so the log
//! may be compressed or encrypted.

use std::time::Duration;

use tokio::time::Instant;
use xenon_binlog::{FIRST_EVENT, ListedEvent, LogKind};
use xenon_gtid::{GtidSet, Uuid, mariadb};
use xenon_plan::commit_search::{CommitSearch, CommitTag, Found};
use xenon_plan::{BinlogPosition, SqlError};

use crate::MysqlClient;
use crate::link::{Link, Purpose, until};
use crate::log_events::list_sql;
use crate::purge::list;

const WHAT: &str = "searching the binary log for a commit";
/// MariaDB locks the log during a listing, so each statement reads only this many events.
const PAGE_EVENTS: usize = 2_000;
/// The limit for one compressed transaction, which has to fit one page.
const PAGE_EVENTS_MAX: usize = 512_000;

/// A part of one file.
#[derive(Debug)]
struct Part {
    file: String,
    start: u64,
    /// The part has every transaction that begins before this offset.
    end: u64,
}

/// A search that serves any number of tags, and reads each part of the log at most once.
#[derive(Debug)]
pub struct TagSearch {
    client: MysqlClient,
    search: CommitSearch,
    /// The oldest part comes first.
    unread: Vec<Part>,
}

impl MysqlClient {
    /// Begins a search of a log that has the marker of `term`. `starts` are earlier ends of the log, oldest first. They
    /// only shorten the search.
    pub async fn search_tags(
        &self,
        cluster: Uuid,
        term: u64,
        starts: &[BinlogPosition],
        deadline: Duration,
    ) -> Result<TagSearch, SqlError> {
        let until = until(deadline);
        // The files are listed afterwards, so that they have all of these transactions.
        let executed = self.executed(deadline).await?;
        if mariadb::with_terms(executed.clone(), &cluster).last_number(&cluster) < Some(term) {
            return Err(SqlError::unsupported(WHAT, format!("the server lacks the marker of term {term}")));
        }
        let mut link = self.open(Purpose::Reading, until).await?;
        let mut unread = Vec::new();
        for file in list(&mut link, until).await? {
            let mut start = FIRST_EVENT;
            let inner = starts.iter().filter(|it| it.file == file.name && it.position < file.bytes);
            for end in inner.map(|it| it.position).chain([file.bytes]) {
                if end > start {
                    unread.push(Part { file: file.name.clone(), start, end });
                    start = end;
                }
            }
        }
        link.quit(until).await;
        Ok(TagSearch { client: self.clone(), search: CommitSearch::new(executed), unread })
    }
}

impl TagSearch {
    /// Returns whether the log has the commit, which is none of the `preceding` transactions. `None` means that the log
    /// does not reach back far enough. An error ends the search, because a part of the log is then half read.
    pub async fn find(
        mut self,
        tag: CommitTag,
        preceding: &GtidSet,
        deadline: Duration,
    ) -> Result<(TagSearch, Option<bool>), SqlError> {
        let until = until(deadline);
        let mut link = None;
        let is_logged = loop {
            match self.search.find(tag, preceding) {
                Found::Yes => break Some(true),
                Found::No => break Some(false),
                Found::Unknown => break None,
                Found::ReadEarlier => {}
            }
            let Some(part) = self.unread.pop() else { break None };
            let link = match &mut link {
                Some(link) => link,
                none => none.insert(self.client.open(Purpose::Reading, until).await?),
            };
            self.read(link, &part, until).await?;
        };
        if let Some(link) = link {
            link.quit(until).await;
        }
        Ok((self, is_logged))
    }

    async fn read(&mut self, link: &mut Link, part: &Part, until: Instant) -> Result<(), SqlError> {
        let mut from = part.start;
        let mut count = PAGE_EVENTS;
        while count <= PAGE_EVENTS_MAX {
            let events = link.events(WHAT, list_sql(LogKind::Binlog, &part.file, from, count), until).await?;
            for event in &events {
                match event.gtid() {
                    Some(_) if event.start >= part.end => return Ok(()),
                    Some(gtid) => self.search.on_transaction(gtid),
                    None => self.on_other_event(event),
                }
            }
            if events.len() < count {
                return Ok(());
            }
            match ListedEvent::resume_at(&events).filter(|next| *next > from) {
                Some(next) => {
                    from = next;
                    count = PAGE_EVENTS;
                }
                None => count *= 4,
            }
        }
        Err(SqlError::unsupported(WHAT, "a compressed transaction has too many events"))
    }

    fn on_other_event(&mut self, event: &ListedEvent) {
        if let Some(name) = event.savepoint() {
            self.search.on_savepoint(name);
        } else if let Some(previous) = event.previous_gtids() {
            self.search.on_previous(&previous);
        }
    }
}
