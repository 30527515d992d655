//! The guard: a separate process that removes the service address when the agent does not renew it in time.
//!
//! The guard reads orders from the socket on its standard input and answers there. It trusts only its clock, because
//! the agent may be dead, stopped or stuck. Deadlines are absolute, so a late order extends nothing. The guard outlives
//! the agent until the deadline, so an agent that restarts in time keeps the address.

use crate::manager;
use crate::moment::Moment;
use crate::neighbour::timespec;
use crate::route::Routes;
use rustix::event::{PollFd, PollFlags, poll};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Pause before a removal that failed is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The longest line that is read.
const LINE_BYTES_MAX: usize = 4096;

/// A command from the agent to the guard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Sets the addresses to guard.
    Watch(Vec<IpAddr>),
    /// Sets the deadline for their removal.
    Until(Moment),
    /// Cancels the deadline: the addresses have been removed.
    Free,
}

/// A message from the guard to the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Acknowledges the last order.
    Heard,
    /// The deadline passed, and the guard removed this many addresses.
    Removed(usize),
    /// The addresses could not be removed.
    Failed(String),
}

impl Order {
    /// Encodes the order as a line, without the newline.
    pub fn line(&self) -> String {
        match self {
            Order::Watch(ips) => {
                let ips: Vec<String> = ips.iter().map(ToString::to_string).collect();
                format!("watch {}", ips.join(" "))
            }
            Order::Until(moment) => format!("until {}", moment.0),
            Order::Free => "free".to_owned(),
        }
    }

    /// Parses a line. Returns `None` if it is not an order.
    pub fn parse(line: &str) -> Option<Order> {
        let mut words = line.split_ascii_whitespace();
        let order = match words.next()? {
            "watch" => Order::Watch(words.map(|word| word.parse().ok()).collect::<Option<_>>()?),
            "until" => Order::Until(Moment(words.next()?.parse().ok()?)),
            "free" => Order::Free,
            _ => return None,
        };
        Some(order)
    }
}

impl Answer {
    /// Encodes the answer as a line, without the newline.
    pub fn line(&self) -> String {
        match self {
            Answer::Heard => "heard".to_owned(),
            Answer::Removed(count) => format!("removed {count}"),
            Answer::Failed(why) => format!("failed {}", why.replace('\n', " ")),
        }
    }

    /// Parses a line. Returns `None` if it is not an answer.
    pub fn parse(line: &str) -> Option<Answer> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "heard" => Some(Answer::Heard),
            "removed" => Some(Answer::Removed(rest.parse().ok()?)),
            "failed" => Some(Answer::Failed(rest.to_owned())),
            _ => None,
        }
    }
}

/// Runs until the agent is gone and no deadline is pending. `log` receives each message, and whether the agent is gone.
///
/// # Errors
/// Netlink is unavailable, or the agent's socket is unusable.
pub fn serve(agent: UnixStream, mut log: impl FnMut(&str, bool)) -> io::Result<()> {
    agent.set_nonblocking(true)?;
    let mut guard = Guard {
        routes: Routes::open().map_err(io::Error::other)?,
        ips: Vec::new(),
        until: None,
        retry: false,
    };
    let mut lines = Vec::new();
    let mut open = true;
    loop {
        guard.wait(&agent, open);
        if open {
            open = guard.read(&agent, &mut lines);
        }
        if guard.until.is_some_and(|until| until.left().is_none()) {
            let again = guard.retry;
            let answer = guard.remove();
            if again && matches!(answer, Answer::Failed(_)) {
                // A repeated failure is reported only once.
                continue;
            }
            if let Some(text) = log_message(&answer, open) {
                log(&text, !open);
            }
            write(&agent, &answer);
        }
        if !open && guard.until.is_none() {
            return Ok(());
        }
    }
}

fn log_message(answer: &Answer, agent_is_there: bool) -> Option<String> {
    match answer {
        Answer::Heard | Answer::Removed(0) => None,
        Answer::Removed(_) if agent_is_there => Some(
            "the guard removed the service address: the agent did not renew it in time (it hangs, or was stopped)"
                .to_owned(),
        ),
        Answer::Removed(_) => Some(
            "the guard removed the service address: the agent was gone when the lease expired".to_owned(),
        ),
        Answer::Failed(why) => Some(format!("the guard cannot remove the service address: {why}")),
    }
}

struct Guard {
    routes: Routes,
    ips: Vec<IpAddr>,
    /// The removal deadline; `None` when the addresses are known to be absent.
    until: Option<Moment>,
    /// The time of the next attempt after a failed removal.
    retry: bool,
}

impl Guard {
    fn wait(&self, agent: &UnixStream, open: bool) {
        let left = self.until.map(|until| match until.left() {
            None if self.retry => RETRY_INTERVAL,
            left => left.unwrap_or_default(),
        });
        let mut fds = vec![PollFd::new(agent, PollFlags::IN)];
        if !open {
            // Polling a closed socket would return at once for ever.
            fds.clear();
        }
        let _ = poll(&mut fds, left.map(timespec).as_ref());
    }

    /// Applies pending orders. Returns `false` if the agent is gone or sends an overlong line.
    fn read(&mut self, agent: &UnixStream, lines: &mut Vec<u8>) -> bool {
        let mut bytes = [0; 1024];
        loop {
            match rustix::io::read(agent, &mut bytes) {
                Ok(0) => return false,
                Ok(length) => lines.extend(bytes.get(..length).unwrap_or_default()),
                Err(rustix::io::Errno::AGAIN) => break,
                Err(rustix::io::Errno::INTR) => {}
                Err(_) => return false,
            }
        }
        while let Some(end) = lines.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = lines.drain(..=end).collect();
            match Order::parse(&String::from_utf8_lossy(&line)) {
                Some(Order::Watch(ips)) => self.ips = ips,
                // An expired deadline counts too: the agent may have added the address before it expired.
                Some(Order::Until(until)) => (self.until, self.retry) = (Some(until), false),
                Some(Order::Free) => (self.until, self.retry) = (None, false),
                None => continue,
            }
            write(agent, &Answer::Heard);
        }
        lines.len() < LINE_BYTES_MAX
    }

    fn remove(&mut self) -> Answer {
        match manager::remove(&mut self.routes, self.ips.iter().copied()) {
            Ok((removed, _)) => {
                self.until = None;
                Answer::Removed(removed)
            }
            Err(error) => {
                self.retry = true;
                Answer::Failed(error.to_string())
            }
        }
    }
}

/// Writes an answer. Errors are ignored, because the agent may have exited.
fn write(mut agent: &UnixStream, answer: &Answer) {
    let _ = agent.write_all(format!("{}\n", answer.line()).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_and_answers_round_trip() {
        let ips = vec!["10.0.0.100".parse().unwrap(), "fd00::100".parse().unwrap()];
        for order in
            [Order::Watch(ips), Order::Watch(Vec::new()), Order::Until(Moment(u64::MAX)), Order::Free]
        {
            assert_eq!(Order::parse(&order.line()), Some(order));
        }
        for answer in [Answer::Heard, Answer::Removed(2), Answer::Failed("not allowed: a b".to_owned())] {
            assert_eq!(Answer::parse(&answer.line()), Some(answer));
        }
        for nonsense in ["", "until", "until x", "watch 10.0.0.256", "hold 1"] {
            assert_eq!(Order::parse(nonsense), None, "{nonsense}");
        }
    }
}
