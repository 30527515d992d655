//! Translates the connection id in a KILL to a server and its thread id.

use super::{End, Session};
use crate::command::{Command, PING, PROCESS_KILL, QUERY};
use crate::errors::{error, unknown_thread};
use crate::login;
use crate::server::Failure;
use crate::sessions::{Entry, IDS};
use crate::sql::{Kill, Kind};

/// Returns the command's kills that name an id of a client port. Other ids are the server's own.
pub(super) fn targets(command: &Command) -> Vec<Kill> {
    let mut kills = match (command.code, command.runs(), command.id()) {
        (QUERY, Some(statement), _) => statement.kills.clone(),
        (PROCESS_KILL, _, Some(id)) => vec![Kill { id, at: 0, len: 4, query_only: false }],
        _ => Vec::new(),
    };
    kills.retain(|kill| IDS.contains(&kill.id));
    kills
}

impl Session {
    /// Rewrites the ids of sessions on the same server. Returns the answer if the command must not go to that server.
    pub(super) async fn redirect_kills(
        &mut self,
        command: &mut Command,
        kills: &[Kill],
    ) -> Result<Option<Vec<u8>>, End> {
        for kill in kills {
            let mut victim = self.context.shared.sessions.find(kill.id);
            if let (None, Some(peers)) = (&victim, &self.context.shared.options.peers) {
                victim = peers.locate(kill.id).await.map(Entry::remote);
            }
            let here = &self.server.as_ref().ok_or(End::ServerLeft)?.target;
            match victim {
                Some(Entry { thread: Some((target, thread)), .. }) if target.is_same_server(here) => {
                    match command.code {
                        PROCESS_KILL => command.overwrite(0, &thread.to_le_bytes()),
                        // The port's ids have ten digits, so every thread id fits.
                        _ => command
                            .overwrite(kill.at, format!("{thread:<width$}", width = kill.len).as_bytes()),
                    }
                }
                Some(victim) if command.kind() != Some(Kind::Compound) => {
                    return Ok(Some(match self.kill_elsewhere(kill, &victim).await {
                        // The answer to a ping is an OK packet with this session's status.
                        Ok(()) => {
                            self.server.as_mut().ok_or(End::ServerLeft)?.call(PING, &[]).await?.first.to_vec()
                        }
                        Err(Failure::Refused(error)) => error,
                        Err(_) => unknown_thread(kill.id),
                    }));
                }
                _ => return Ok(Some(unknown_thread(kill.id))),
            }
        }
        Ok(None)
    }

    async fn kill_elsewhere(&mut self, kill: &Kill, victim: &Entry) -> Result<(), Failure> {
        match (&victim.thread, &self.credential) {
            // The victim's server checks the privileges of this session's account.
            (Some((target, thread)), Some(credential)) => {
                let mut server =
                    login::log_in(target, self.context.source(target), &self.handshake, credential).await?;
                let scope = if kill.query_only { "QUERY" } else { "CONNECTION" };
                let mode = if server.greeting.behaviour().kill_releases_commits { "SOFT" } else { "" };
                let result = server.query(&format!("KILL {mode} {scope} {thread}")).await;
                server.quit().await;
                result?;
            }
            (None, _) if victim.user == self.handshake.user => {}
            _ => {
                return Err(Failure::Refused(error(
                    1095,
                    *b"HY000",
                    &format!("You are not owner of thread {}", kill.id),
                )));
            }
        }
        if !kill.query_only {
            victim.signals.killed.notify_one();
        }
        Ok(())
    }
}
