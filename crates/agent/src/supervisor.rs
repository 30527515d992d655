//! Sends readiness, status, watchdog and stop notifications to systemd (`Type=notify`, `WatchdogSec=`).
//!
//! No library is used because the event loop must never block: if systemd does not read its socket, messages are
//! dropped.

use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

const STATUS_CHARS_MAX: usize = 200;

/// The service manager that started this agent, if one did.
#[derive(Debug, Default)]
pub(crate) struct Supervisor {
    socket: Option<UnixDatagram>,
    /// Interval between watchdog pings: half of the watchdog timeout.
    ping_interval: Option<Duration>,
    next: Option<Instant>,
    last_status: String,
}

impl Supervisor {
    /// Connects to `NOTIFY_SOCKET`, if it is set.
    pub(crate) fn from_environment() -> Supervisor {
        let text = |name| std::env::var(name).ok();
        let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return Supervisor::default() };
        let is_for_us = text("WATCHDOG_PID").is_none_or(|pid| pid == std::process::id().to_string());
        let watchdog = text("WATCHDOG_USEC").filter(|_| is_for_us).and_then(|micros| micros.parse().ok());
        Supervisor::open(&path, watchdog.map(Duration::from_micros))
    }

    fn open(path: &OsStr, watchdog: Option<Duration>) -> Supervisor {
        let socket = match connect(path) {
            Ok(socket) => socket,
            Err(error) => {
                tracing::warn!(%error, "systemd is not notified: NOTIFY_SOCKET names no usable socket");
                return Supervisor::default();
            }
        };
        let ping_interval = watchdog.map(|bound| bound / 2).filter(|ping_interval| !ping_interval.is_zero());
        Supervisor { socket: Some(socket), ping_interval, next: None, last_status: String::new() }
    }

    /// Reports that the event loop is starting. The agent's port may still be waiting for DNS.
    pub(crate) fn ready(&mut self) {
        self.send("READY=1");
        self.next = self.ping_interval.map(|ping_interval| Instant::now() + ping_interval);
    }

    /// Returns when the next watchdog ping is due.
    pub(crate) fn wake_at(&self) -> Option<Instant> {
        self.next
    }

    /// Runs on the event loop, so that a hung loop triggers the watchdog.
    fn ping(&mut self, now: Instant) {
        if let (Some(next), Some(ping_interval)) = (self.next, self.ping_interval)
            && next <= now
        {
            self.next = Some(now + ping_interval);
            self.send("WATCHDOG=1");
        }
    }

    /// One line for `systemctl status`, sent when it has changed.
    fn status(&mut self, line: String) {
        if self.last_status != line {
            let shown: String =
                line.chars().filter(|letter| !letter.is_control()).take(STATUS_CHARS_MAX).collect();
            self.send(&format!("STATUS={shown}"));
            self.last_status = line;
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.socket.is_some()
    }

    /// Pings the watchdog and updates the status. The event loop calls this after every iteration.
    pub(crate) fn update(&mut self, line: String) {
        self.ping(Instant::now());
        self.status(line);
    }

    /// The loop has ended.
    pub(crate) fn stopping(&self) {
        self.send("STOPPING=1");
    }

    fn send(&self, message: &str) {
        if let Some(socket) = &self.socket
            && let Err(error) = socket.send(message.as_bytes())
        {
            tracing::debug!(%error, message, "cannot notify systemd");
        }
    }
}

fn connect(path: &OsStr) -> std::io::Result<UnixDatagram> {
    let address = match path.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(path)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.connect_addr(&address)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fake {
        socket: UnixDatagram,
        _dir: tempfile::TempDir,
    }

    impl Fake {
        fn new(watchdog: Option<Duration>) -> (Fake, Supervisor) {
            let dir = tempfile::tempdir().expect("a directory");
            let path = dir.path().join("notify");
            let socket = UnixDatagram::bind(&path).expect("a socket");
            socket.set_nonblocking(true).expect("its mode");
            let supervisor = Supervisor::open(path.as_os_str(), watchdog);
            (Fake { socket, _dir: dir }, supervisor)
        }

        fn heard(&self) -> Vec<String> {
            let mut bytes = [0; 4096];
            let mut heard = Vec::new();
            while let Ok(length) = self.socket.recv(&mut bytes) {
                heard.push(String::from_utf8_lossy(&bytes[..length]).into_owned());
            }
            heard
        }
    }

    #[test]
    fn pings_at_half_the_watchdog_timeout() {
        let (fake, mut supervisor) = Fake::new(Some(Duration::from_secs(10)));
        assert_eq!(supervisor.wake_at(), None, "nothing is due before it is ready");
        let before = Instant::now();
        supervisor.ready();
        let next = supervisor.wake_at().expect("the loop is woken for it");
        assert!(next >= before + Duration::from_secs(5) && next <= Instant::now() + Duration::from_secs(5));
        supervisor.ping(next - Duration::from_millis(1));
        assert_eq!(fake.heard(), ["READY=1"]);
        supervisor.ping(next);
        supervisor.ping(next);
        assert_eq!(fake.heard(), ["WATCHDOG=1"]);
        supervisor.stopping();
        assert_eq!(fake.heard(), ["STOPPING=1"]);
    }

    #[tokio::test]
    async fn sends_status_once_as_one_line() {
        let (fake, mut supervisor) = Fake::new(None);
        supervisor.status("LEADER\nREADY=1".to_owned());
        supervisor.status("LEADER\nREADY=1".to_owned());
        assert_eq!(fake.heard(), ["STATUS=LEADERREADY=1"]);
        supervisor.status("ä".repeat(5000));
        assert_eq!(fake.heard()[0].chars().count(), "STATUS=".len() + STATUS_CHARS_MAX);
        supervisor.ready();
        assert_eq!(supervisor.wake_at(), None, "nobody wants signs of life");
    }

    #[tokio::test]
    async fn unread_socket_does_not_block() {
        let (_fake, mut supervisor) = Fake::new(None);
        for number in 0..100_000 {
            supervisor.status(format!("{number}"));
        }
    }

    #[tokio::test]
    async fn abstract_sockets_and_none_at_all() {
        let name = format!("xenon-supervisor-test-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).expect("a name");
        let socket = UnixDatagram::bind_addr(&address).expect("a socket");
        Supervisor::open(OsStr::new(&format!("@{name}")), None).ready();
        let mut bytes = [0; 100];
        assert_eq!(socket.recv(&mut bytes).expect("a message"), "READY=1".len());
        let mut none = Supervisor::open(OsStr::new("/no/such/socket"), Some(Duration::from_secs(1)));
        none.ready();
        none.ping(Instant::now());
        none.stopping();
    }
}
