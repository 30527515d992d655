//! Administrative requests: accounts, global variables, stack dumps and doctor.
//! Each request runs as a task with its own connections and replies to the caller directly. The node only authorizes
//! the request and supplies a snapshot of its state.

mod accounts;
mod address;
mod adoption;
mod apparmor;
mod backup_store;
mod doctor;
mod formation;
mod frames;
mod globals;
mod hooks;
mod host_facts;
mod kept_globals;
mod next_start;
mod preflight;
mod replication_tls;
mod reverse_dns;
mod stacks;
mod tables;

use crate::io::Context;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use xenon_api::{Reply, Request, Response};
use xenon_node::{Caller, Snapshot};

/// Shorter than the caller's timeout.
const QUERY_TIMEOUT: Duration = Duration::from_secs(4);

/// Concurrency limits for administrative requests.
pub(crate) struct Admin {
    /// Stack dump tools pause mysqld, so their runs must not pile up.
    stacks: Arc<Semaphore>,
    /// Each doctor run calls every other node.
    check_ups: Arc<Semaphore>,
    /// A hung disk or name lookup occupies a blocking thread, and the runtime has few. All doctor runs share one, and
    /// event searches use another. The rest stay free for work such as starting mysqld.
    host: Arc<Semaphore>,
    /// Statements on accounts wait for each other in the server anyway.
    accounts: Arc<Semaphore>,
}

impl Default for Admin {
    fn default() -> Self {
        let permits = |count| Arc::new(Semaphore::new(count));
        Self { stacks: permits(1), check_ups: permits(2), host: permits(1), accounts: permits(4) }
    }
}

fn busy(what: &str) -> Reply {
    Reply::retry_later(what)
}

impl Admin {
    /// Answers the caller when the request is done.
    pub(crate) fn answer(&self, context: Arc<Context>, request: Request, caller: Caller, known: Snapshot) {
        let answer = self.execute(Arc::clone(&context), request, known);
        tokio::spawn(async move { context.answer(caller, Box::pin(answer).await).await });
    }

    fn execute(
        &self,
        context: Arc<Context>,
        request: Request,
        known: Snapshot,
    ) -> impl Future<Output = Reply> + Send + use<> {
        let (stacks, check_ups) = (Arc::clone(&self.stacks), Arc::clone(&self.check_ups));
        let (host, accounts) = (Arc::clone(&self.host), Arc::clone(&self.accounts));
        async move {
            match request {
                Request::Accounts => accounts::list(&context).await,
                Request::Tables { database } => {
                    tables::list(&context, database.as_deref(), &known.differing_tables).await
                }
                Request::CreateAccount(account) => accounts::create(&context, &accounts, account).await,
                Request::DropAccount { user, host } => {
                    accounts::remove(&context, &accounts, user, host).await
                }
                Request::ChangePassword { user, host, password } => {
                    accounts::change_password(&context, &accounts, user, host, &password).await
                }
                Request::DecideXa { gtid, statement } => {
                    Box::pin(crate::io::xa_decisions::decide(&context, &gtid, &statement)).await
                }
                Request::SetGlobals { assignments } => globals::set(&context, assignments).await,
                Request::CheckGlobals { assignments } => globals::check(&context, assignments).await,
                Request::Stacks { tool, may_stop } => {
                    stacks::dump_stacks(&context, &stacks, &known, tool, may_stop).await
                }
                Request::Doctor { peers } => {
                    Box::pin(doctor::check_up(context, &check_ups, host, peers, known)).await
                }
                Request::UpgradeFacts => {
                    let pid = known.status.mysqld.pid.and_then(|pid| i32::try_from(pid).ok());
                    match Box::pin(crate::io::installation::facts(&context, pid)).await {
                        Ok(facts) => Reply::Ok(Response::Upgrade(Box::new(facts))),
                        Err(error) => {
                            Reply::refused(format!("{error:#}"), "see xenoncli status and xenoncli doctor")
                        }
                    }
                }
                Request::Adopt(step) => {
                    let pid = known.status.mysqld.pid.and_then(|pid| i32::try_from(pid).ok());
                    adoption::answer(&context, pid, step).await
                }
                Request::FormationFacts => formation::facts(&context, known).await,
                other => {
                    let what = format!("{} is not an administrative request", other.name());
                    Reply::refused(what, "report this")
                }
            }
        }
    }
}
