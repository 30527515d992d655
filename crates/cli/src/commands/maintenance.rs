//! `maintenance`: starts or ends a node's maintenance window. A leader switches over first.

use crate::access::Access;
use crate::arguments::{Confirmed, MaintenanceArguments};
use crate::commands::switchover;
use crate::failure::Outcome;
use crate::output::{self, Output};
use crate::session::{REQUEST_TIMEOUT, Session};
use std::time::Duration;
use xenon_api::{Operation, Request};
use xenon_operations::overlap::admit;
use xenon_operations::{plan_switchover, switch_over};

pub(crate) async fn run(
    options: Confirmed<MaintenanceArguments>,
    access: &Access,
    output: Output,
) -> Outcome {
    let asks = options.asks();
    let MaintenanceArguments { node, time, ends, wait } = options.command;
    let session = Session::open(access).await?;
    let node = match node {
        Some(node) => session.node(&node).await?.to_string(),
        None => {
            session.must_name_node().await?;
            session.local().to_owned()
        }
    };
    let until_unix_ms = time.unix_ms().filter(|_| !ends);
    if until_unix_ms.is_some() {
        let status = session.status(&node).await?;
        if status.leads() {
            admit(&session, Operation::Switchover).await?;
            if asks {
                let next = plan_switchover(&session, &node, None).await?.target;
                switchover::confirm(&session.names_of([&*status]), next.as_str(), &node)?;
            }
            switch_over(&session, &node, status.view_id, None, Duration::from_secs(wait)).await?;
        }
    }
    let (by, message) =
        session.execute(&node, Request::Maintenance { until_unix_ms }, REQUEST_TIMEOUT).await?;
    output::done(output, &by, &message)
}
