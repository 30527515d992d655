//! Reads the messages of the address guard process until it exits.

use std::os::unix::net::UnixStream;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;
use tokio::sync::oneshot;
use xenon_address::guard::Answer;

/// Passes each message to `notify` until the guard or the event loop ends. Returns the guard's exit status.
pub(super) async fn until_ended<F: Future<Output = bool>>(
    mut child: Child,
    reader: UnixStream,
    killed: oneshot::Receiver<()>,
    notify: impl Fn(Answer) -> F,
) -> String {
    let hear = async {
        let Ok(reader) = tokio::net::UnixStream::from_std(reader) else { return };
        let mut lines = BufReader::new(reader).lines();
        // Lines need no length limit, because the guard is this same program.
        while let Ok(Some(line)) = lines.next_line().await {
            if let Some(answer) = Answer::parse(&line)
                && !notify(answer).await
            {
                return;
            }
        }
    };
    tokio::pin!(hear);
    tokio::select! {
        () = &mut hear => {}
        Ok(()) = killed => {
            // The guard may have exited already.
            let _ = child.start_kill();
            // After a hang of the agent itself, the socket still holds the guard's report that it removed the address.
            hear.await;
        }
    }
    match child.wait().await {
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::io::Write;
    use std::os::fd::OwnedFd;

    #[tokio::test]
    async fn delivers_the_unread_answers_of_a_killed_guard() {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        theirs.write_all(b"heard\nremoved 2\n").unwrap();
        let guard = tokio::process::Command::new("cat").stdin(OwnedFd::from(theirs)).spawn().unwrap();
        let (kill, killed) = oneshot::channel();
        kill.send(()).unwrap();
        let answers = RefCell::new(Vec::new());
        until_ended(guard, ours, killed, |answer| {
            answers.borrow_mut().push(answer);
            std::future::ready(true)
        })
        .await;
        assert_eq!(answers.into_inner(), [Answer::Heard, Answer::Removed(2)]);
    }
}
