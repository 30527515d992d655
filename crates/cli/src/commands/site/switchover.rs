//! `switchover --site`: asks the leader to make another site active (G2), and follows the move to its end.

use crate::arguments::SwitchoverArguments;
use crate::commands::switchover::show;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::session::{Named, Session};
use std::time::{Duration, Instant};
use xenon_operations::sites::switchover::SiteMove;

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
    let site_move = SiteMove { leader: &leader, site, without_replica: options.without_replica };
    if options.dry_run {
        return show(&site_move.plan(session).await?, &leader, &names, output);
    }
    if asks {
        names.confirm(&format!(
            "The primary moves to site {site}, and its clients have to connect again. Go on"
        ))?;
    }
    let begun = Instant::now();
    let primary = site_move
        .carry_out(&Named { session, names: &names }, Duration::from_secs(options.wait))
        .await
        .map_err(|failure| failure.reworded(|what| names.substitute(what)))?;
    let message = format!(
        "site {site} is active, and {primary} is the primary, after {} ms",
        begun.elapsed().as_millis()
    );
    output::done(output, primary.as_str(), &names.substitute(&message))
}
