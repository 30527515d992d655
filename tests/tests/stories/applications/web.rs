//! WordPress and MediaWiki see no error in planned switchovers, and give no wrong result in crashes.

use super::load::Load;
use super::site::{Application, Response, Site};
use super::stage::{LONG_DRAIN, Stage};
use anyhow::Result;
use std::cell::{Cell, RefCell};
use std::time::Duration;
use xenon_testkit::Flavor;
use xenon_tests::HEALS;

const PAUSE: Duration = Duration::from_millis(50);
/// MediaWiki 1.39 compares cached values by `SHA1()`, which MySQL 9.7 lacks. A server that has the function ignores this one.
const SHA1: &str = "CREATE FUNCTION app_wiki.SHA1(value LONGBLOB) RETURNS CHAR(40) DETERMINISTIC NO SQL \
                    RETURN LEFT(SHA2(value, 256), 40)";

#[tokio::test(flavor = "multi_thread")]
async fn nightly_wordpress_and_mediawiki_survive_on_mysql() -> Result<()> {
    Box::pin(run_sites(Flavor::MySql)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn nightly_wordpress_and_mediawiki_survive_on_mariadb() -> Result<()> {
    Box::pin(run_sites(Flavor::MariaDb)).await
}

async fn run_sites(flavor: Flavor) -> Result<()> {
    xenon_skip::require("php");
    xenon_skip::require("php-extensions");
    let unpacked = xenon_skip::require("applications");
    let stage = Stage::begin(flavor, LONG_DRAIN).await?;
    stage.run("CREATE DATABASE app_blog; CREATE DATABASE app_wiki").await?;
    if flavor == Flavor::MySql {
        stage.run(SHA1).await?;
    }
    let visitors = Visitors {
        reader: Visitor::of(Site::start(&stage, &unpacked, Application::WordPress, 0).await?),
        author: Visitor::of(Site::start(&stage, &unpacked, Application::WordPress, 1).await?),
        editor: Visitor::of(Site::start(&stage, &unpacked, Application::MediaWiki, 2).await?),
    };
    visitors.author.site.install().await?;
    visitors.editor.site.install().await?;

    let mut failures = visitors.check_switchovers(&stage).await?;
    failures.extend(visitors.check_crash(&stage).await?);
    failures.extend(visitors.check_crash_during_select(&stage).await?);
    stage.end(&failures).await
}

struct Visitors {
    reader: Visitor,
    author: Visitor,
    editor: Visitor,
}

impl Visitors {
    fn all(&self) -> [&Visitor; 3] {
        [&self.reader, &self.author, &self.editor]
    }

    async fn visit(&self, load: &Load) -> Result<()> {
        let edit = async || {
            self.editor.write().await?;
            self.editor.read().await
        };
        tokio::try_join!(
            load.repeat(PAUSE, async || self.reader.read().await),
            load.repeat(PAUSE, async || self.author.write().await),
            load.repeat(PAUSE, edit),
        )?;
        Ok(())
    }

    async fn check_switchovers(&self, stage: &Stage) -> Result<Vec<String>> {
        let load = Load::default();
        tokio::try_join!(self.visit(&load), load.switch_over_repeatedly(stage))?;
        let mut failures = Vec::new();
        for visitor in self.all() {
            failures.extend(visitor.failed_requests.take());
            failures.extend(visitor.incomplete_pages.take());
            failures.extend(visitor.site.logged_errors()?);
            failures.extend(visitor.check_stored(stage, |copies| copies == 1).await?);
        }
        Ok(in_phase("switchovers", &failures))
    }

    async fn check_crash(&self, stage: &Stage) -> Result<Vec<String>> {
        let load = Load::default();
        tokio::try_join!(self.visit(&load), load.crash(stage))?;
        let mut failures = Vec::new();
        for visitor in self.all() {
            failures.extend(visitor.incomplete_pages.take());
            // WordPress repeats a statement after it has lost its connection, even an INSERT that was committed.
            failures.extend(visitor.check_stored(stage, |copies| copies >= 1).await?);
            visitor.failed_requests.take();
            visitor.read().await?;
            visitor.write().await?;
            failures.extend(visitor.failed_requests.take());
            failures.extend(visitor.incomplete_pages.take());
        }
        Ok(in_phase("crash", &failures))
    }

    /// WordPress takes the failure of its main query for an empty result, unless the error is a lost connection.
    async fn check_crash_during_select(&self, stage: &Stage) -> Result<Vec<String>> {
        stage.crash_while_held("app_blog.wp_posts", "%SQL_CALC_FOUND_ROWS%", self.reader.read()).await?;
        Ok(in_phase("crash during the SELECT", &self.reader.incomplete_pages.take()))
    }
}

fn in_phase(phase: &str, failures: &[String]) -> Vec<String> {
    let mut failures: Vec<_> = failures.iter().map(|failure| format!("{phase}: {failure}")).collect();
    failures.dedup();
    failures
}

/// Sends requests to one site, and records their results.
struct Visitor {
    site: Site,
    writes: Cell<u64>,
    acknowledged: RefCell<Vec<String>>,
    failed_requests: RefCell<Vec<String>>,
    /// Pages with status 200 that lack content.
    incomplete_pages: RefCell<Vec<String>>,
}

impl Visitor {
    fn of(site: Site) -> Self {
        Self {
            site,
            writes: Cell::default(),
            acknowledged: RefCell::default(),
            failed_requests: RefCell::default(),
            incomplete_pages: RefCell::default(),
        }
    }

    async fn read(&self) -> Result<()> {
        let application = self.site.application;
        let response = self.site.get("/").await?;
        if response.status != 200 {
            self.record_failure("reading", &response);
        } else if !application.is_complete(&response.body) {
            let last_error = self.site.logged_errors()?.pop().unwrap_or_default();
            let failure = format!("{application:?} served an incomplete page with status 200; {last_error}");
            self.incomplete_pages.borrow_mut().push(failure);
        }
        Ok(())
    }

    async fn write(&self) -> Result<()> {
        self.writes.set(self.writes.get() + 1);
        let text = format!("entry-{}-{}", self.site.node, self.writes.get());
        let response = self.site.get(&format!("/write?text={text}")).await?;
        if response.is_acknowledgement() {
            self.acknowledged.borrow_mut().push(text);
        } else {
            self.record_failure("writing", &response);
        }
        Ok(())
    }

    fn record_failure(&self, action: &str, response: &Response) {
        let failure = format!("{action} in {:?} gave {}", self.site.application, response.summary());
        self.failed_requests.borrow_mut().push(failure);
    }

    /// Describes the acknowledged writes whose number of stored copies is wrong.
    async fn check_stored(&self, stage: &Stage, is_right: impl Fn(usize) -> bool) -> Result<Vec<String>> {
        let application = self.site.application;
        let stored: Vec<String> = stage.admin().await?.rows(application.stored_texts(), HEALS).await?;
        let acknowledged = self.acknowledged.borrow();
        println!("{application:?} has acknowledged {} of {} writes", acknowledged.len(), self.writes.get());
        let mut failures = Vec::new();
        for text in acknowledged.iter() {
            let copies = stored.iter().filter(|stored| *stored == text).count();
            if !is_right(copies) {
                failures.push(format!("{application:?} stored {text} {copies} times"));
            }
        }
        Ok(failures)
    }
}
