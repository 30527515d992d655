//! Looks for certificates that expire, and for lost members that have missed a rotation.

use super::certificates;
use crate::io::Context;
use crate::io::store::status_of;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use xenon_api::{Code, Request, Warning};
use xenon_channel::ChannelError;
use xenon_election::NodeId;
use xenon_plan::certificate::expiry_warning;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn watch(context: Arc<Context>) {
    loop {
        let mut warnings = Box::pin(expiring_certificates(&context)).await;
        warnings.extend(Box::pin(stranded_members(&context)).await);
        context.credentials.warnings.send_replace(warnings);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Skips an unreadable file, which doctor and the reload report. A stalled disk holds only this task and one thread.
async fn expiring_certificates(context: &Context) -> Vec<Warning> {
    let all = certificates::list(context).await;
    let check = move || {
        let now_s = jiff::Timestamp::now().as_second();
        all.iter().filter_map(|(name, it)| expiry_warning(name, &it.validity().ok()?, now_s)).collect()
    };
    spawn_blocking(check).await.unwrap_or_default()
}

/// C6: no status would ask a lost member with another secret. One that was lost under 0.4.0 has granted no token (C6.29).
async fn stranded_members(context: &Context) -> Vec<Warning> {
    let Some(status) = status_of(context, &context.me).await.ok().filter(|it| it.leads()) else {
        return Vec::new();
    };
    let check = async |member: &NodeId| {
        let text = match context.ask(member, Request::Ping, ANSWER_TIMEOUT).await.err()? {
            ChannelError::WrongSecret { .. } => format!(
                "{member} was given up as lost, and runs with another cluster secret. Keep clients away from it \
                 unless its own status shows its removal, and run there with the current secret: xenoncli rotate --secret-file FILE"
            ),
            error @ ChannelError::Untrusted { .. } => format!(
                "{member} was given up as lost, and runs. Keep clients away from it unless its own status shows its \
                 removal: {error}"
            ),
            _ => return None,
        };
        Some(Code::OtherSecret.warning(text).about(member.as_str()))
    };
    join_all(status.lost_members.iter().map(check)).await.into_iter().flatten().collect()
}
