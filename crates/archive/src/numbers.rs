//! Finds the numbers of a history's entries. A month has half a million, and a bucket lists 1,000 per request.

use crate::Archive;
use crate::error::Result;
use crate::log::entry_name;
use std::ops::Range;

/// The number of names in a bucket's answer to one request.
const PAGE: usize = 1_000;

/// The progress of a search for missing entries, which is spread over many checks.
#[derive(Debug, Clone, Default)]
pub struct Audit {
    /// The search continues after this number.
    position: u64,
    missing: Vec<Range<u64>>,
}

impl Audit {
    /// Takes all numbers from the one after `after` up to the last of `listed`.
    fn record(&mut self, after: u64, listed: &[u64]) {
        let Some(&last) = listed.last() else { return };
        self.missing.retain(|hole| hole.start <= after || hole.start > last);
        let previous = std::iter::once(&after).chain(listed);
        let holes = previous.zip(listed).map(|(previous, next)| previous + 1..*next);
        self.missing.extend(holes.filter(|hole| !hole.is_empty()));
    }

    fn present(&mut self, first: u64, last: u64) -> Vec<u64> {
        self.missing.retain(|hole| hole.start > first);
        self.missing.sort_by_key(|hole| hole.start);
        let mut numbers = Vec::new();
        let mut next = first;
        for hole in &self.missing {
            numbers.extend(next..hole.start.min(last));
            next = next.max(hole.end);
        }
        numbers.extend(next..=last);
        numbers
    }
}

impl Archive {
    /// Lists the numbers of a history's entries in ascending order.
    pub async fn entry_numbers(&self, history: &str) -> Result<Vec<u64>> {
        let mut numbers: Vec<u64> = Vec::new();
        for listed in self.objects.numbers(&format!("{history}/log")).await? {
            // A directory listing can omit a new file and still include a newer one.
            while let Some(next) = numbers.last().map(|last| last + 1).filter(|next| *next < listed)
                && self.intact_entry(history, next).await?.is_some()
            {
                numbers.push(next);
            }
            numbers.push(listed);
        }
        Ok(numbers)
    }

    /// Returns the numbers from the first to the last entry, less those that an audit has found missing. Continues the
    /// audit by `count` entries.
    pub(crate) async fn audited_numbers(
        &self,
        history: &str,
        audit: &mut Audit,
        count: usize,
    ) -> Result<Vec<u64>> {
        if self.objects.is_directory() {
            return self.entry_numbers(history).await;
        }
        let page = self.numbers_after(history, 0, PAGE).await?;
        let (Some(&first), Some(&page_end)) = (page.first(), page.get(PAGE - 1)) else { return Ok(page) };
        audit.record(0, &page);
        let last = self.last_number_from(history, page_end).await?;
        let after = if (page_end..last).contains(&audit.position) { audit.position } else { page_end };
        let listed = self.numbers_after(history, after, count).await?;
        audit.record(after, &listed);
        audit.position = listed.last().copied().unwrap_or(0);
        Ok(audit.present(first, last))
    }

    pub(crate) async fn last_number(&self, history: &str) -> Result<Option<u64>> {
        if self.objects.is_directory() {
            return Ok(self.objects.numbers(&format!("{history}/log")).await?.pop());
        }
        let page = self.numbers_after(history, 0, PAGE).await?;
        match page.get(PAGE - 1) {
            Some(&page_end) => self.last_number_from(history, page_end).await.map(Some),
            None => Ok(page.last().copied()),
        }
    }

    /// Bisects with cheap requests for single objects. A listing then shows whether the search has ended at a hole.
    async fn last_number_from(&self, history: &str, mut last: u64) -> Result<u64> {
        loop {
            let mut step = 1;
            while self.objects.exists(&entry_name(history, last + step)).await? {
                last += step;
                step *= 2;
            }
            while step > 1 {
                step /= 2;
                if self.objects.exists(&entry_name(history, last + step)).await? {
                    last += step;
                }
            }
            let later = self.numbers_after(history, last, PAGE).await?;
            last = later.last().copied().unwrap_or(last);
            if later.len() < PAGE {
                return Ok(last);
            }
        }
    }

    /// Lists up to `count` numbers of a bucket, whose listings are sorted.
    async fn numbers_after(&self, history: &str, after: u64, count: usize) -> Result<Vec<u64>> {
        let dir = format!("{history}/log");
        let mut listing = self.objects.listing_after(&dir, &format!("{after:012}"));
        let mut numbers = Vec::new();
        while numbers.len() < count
            && let Some((name, _)) = listing.next().await?
        {
            numbers.extend(name.parse::<u64>().ok().filter(|number| name.len() == 12 && *number > after));
        }
        Ok(numbers)
    }
}
