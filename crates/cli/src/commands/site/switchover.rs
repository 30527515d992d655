//! `switchover --site`: asks the leader to make another site active (G2), and follows the move to its end.

use super::leader;
use crate::arguments::SwitchoverArguments;
use crate::commands::switchover::show;
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output};
use crate::session::{REQUEST_TIMEOUT, Session, unexpected_response};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xenon_api::{Code, Request, Response};

/// Lag and a config change that is settling usually pass within this, so it is granted without `--wait`.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for all changes of voters and the handover. It covers a second attempt at the handover.
const MOVE_TIMEOUT: Duration = Duration::from_secs(120);
/// A step is reported once it has lasted this long.
const REPORT_AFTER: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) async fn switch_over(
    session: &Session,
    site: &str,
    options: &SwitchoverArguments,
    asks: bool,
    output: Output,
) -> Outcome {
    let own = session.entry().await?;
    let names = session.names_of([&*own]);
    let Some(leader) = own.leader.as_ref().map(ToString::to_string) else {
        return Err(Failure::new("no leader is known that could hand over").hint(format!(
            "see xenoncli status. Only if the active site is lost: xenoncli site promote {site} --dry-run"
        )));
    };
    let request = |dry_run| Request::SwitchSite {
        site: site.to_owned(),
        dry_run,
        without_replica: options.without_replica,
    };
    if options.dry_run {
        return match session.ask(&leader, request(true), REQUEST_TIMEOUT).await? {
            Response::Switchover(plan) => show(&plan, &leader, &names, output),
            _ => Err(unexpected_response(&leader)),
        };
    }
    if asks {
        names.confirm(&format!(
            "The primary moves to site {site}, and its clients have to connect again. Go on"
        ))?;
    }
    let begun = Instant::now();
    session
        .execute(&leader, request(false), begun + SETTLE_TIMEOUT.max(Duration::from_secs(options.wait)))
        .await?;
    let primary = await_move(session, site, &names).await?;
    let message = format!(
        "site {site} is active, and {primary} is the primary, after {} ms",
        begun.elapsed().as_millis()
    );
    output::done(output, &primary, &names.substitute(&message))
}

/// Waits until the site has all votes and the primary, and returns that node.
async fn await_move(session: &Session, site: &str, names: &Names) -> Outcome<String> {
    let until = Instant::now() + MOVE_TIMEOUT;
    let mut step = String::new();
    let mut report_at = None;
    while Instant::now() < until {
        let answers = session.cluster().await;
        let leader = leader(&answers);
        if let Some((leader, sites)) = leader.and_then(|leader| Some((leader, leader.sites.as_ref()?))) {
            if sites.active != site {
                return Err(Failure::new(format!("site {} was made active meanwhile", sites.active))
                    .hint("see xenoncli events --since 5m, and repeat the command if it is still needed"));
            }
            if sites.from.is_none() && leader.takes_writes() {
                return Ok(leader.id.to_string());
            }
        }
        let warning = leader.and_then(|leader| leader.warning(Code::SiteMoving));
        let now = warning.map_or_else(|| "the switchover waits for a primary".to_owned(), |it| it.message);
        if now != step {
            step = now;
            report_at = Some(Instant::now() + REPORT_AFTER);
        } else if report_at.take_if(|at| *at <= Instant::now()).is_some() {
            output::note(&names.substitute(&step));
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Failure::new(names.substitute(&format!("after {} s, {step}", MOVE_TIMEOUT.as_secs())))
        .hint("it continues by itself; see xenoncli status and xenoncli events --since 5m"))
}
