//! `top` on a terminal: its output, keys, resizing, and restoring the terminal on every exit.

use crate::fixture::Stage;
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcgetattr, tcsetwinsize};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const BOUND: Duration = Duration::from_secs(20);
const LEAVES: &str = "\x1b[?25h\x1b[?1049l";

/// Opens a pseudoterminal, and returns its master and slave ends.
fn pty() -> (File, File) {
    let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&master).unwrap();
    unlockpt(&master).unwrap();
    let name = ptsname(&master, Vec::new()).unwrap();
    let name = OsStr::from_bytes(name.as_bytes());
    let slave = File::options().read(true).write(true).open(name).unwrap();
    (File::from(master), slave)
}

/// A terminal with the program in its foreground.
pub(crate) struct Terminal {
    /// The user's end.
    master: File,
    /// The side of the program, held open: its modes can be read when the program has ended.
    slave: File,
    before: String,
    shown: Arc<Mutex<Vec<u8>>>,
    child: Child,
}

impl Terminal {
    fn top(stage: &Stage, interval: &str, columns: u16, rows: u16) -> Self {
        let config = stage.a_config(0);
        let arguments =
            ["top".as_ref(), "--interval".as_ref(), interval.as_ref(), "-c".as_ref(), config.as_os_str()];
        Self::run(&arguments, columns, rows)
    }

    pub(crate) fn run(arguments: &[&OsStr], columns: u16, rows: u16) -> Self {
        let (master, slave) = pty();
        resize(&master, columns, rows);
        let before = modes(&slave);
        // In a session of its own, with this terminal: Ctrl-C and new sizes reach it as signals.
        let child = Command::new("setsid")
            .args(["--ctty", env!("CARGO_BIN_EXE_xenoncli")])
            .args(arguments)
            .env("TERM", "xterm")
            .stdin(slave.try_clone().unwrap())
            .stdout(slave.try_clone().unwrap())
            .stderr(slave.try_clone().unwrap())
            .spawn()
            .unwrap();
        let shown = Arc::new(Mutex::new(Vec::new()));
        let (mut reader, into) = (master.try_clone().unwrap(), shown.clone());
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut bytes) {
                into.lock().unwrap().extend_from_slice(&bytes[..count]);
            }
        });
        Self { master, slave, before, shown, child }
    }

    pub(crate) fn press(&mut self, keys: &[u8]) {
        self.master.write_all(keys).unwrap();
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.shown.lock().unwrap()).into_owned()
    }

    /// The lines of the last page, without colours.
    fn page(&self) -> Vec<String> {
        let text = self.text();
        let page = text.rsplit("\x1b[H").next().unwrap_or_default();
        // The terminal itself puts a return before each new line.
        page.split('\n').map(|line| plain(line.trim_end_matches('\r'))).collect()
    }

    /// Waits for a page of which this is true.
    pub(crate) fn shows(&self, what: &str, is: impl Fn(&[String]) -> bool) {
        let until = Instant::now() + BOUND;
        while !is(&self.page()) {
            assert!(Instant::now() < until, "{what}: not shown:\n{}", self.page().join("\n"));
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits for the program to exit, and returns its status.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().unwrap()
    }

    /// Waits for a text.
    pub(crate) fn says(&self, text: &str) {
        let until = Instant::now() + BOUND;
        while !self.text().contains(text) {
            assert!(Instant::now() < until, "{text}: not said:\n{}", self.text());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits for its end, and gives the exit code.
    pub(crate) fn code(&mut self) -> Option<i32> {
        let until = Instant::now() + BOUND;
        loop {
            if let Some(status) = self.ended() {
                return status.code();
            }
            assert!(Instant::now() < until, "it does not end:\n{}", self.text());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Asserts a successful exit and a restored terminal.
    pub(crate) fn ends(mut self) {
        let until = Instant::now() + BOUND;
        let status = loop {
            if let Some(status) = self.ended() {
                break status;
            }
            assert!(Instant::now() < until, "it does not end:\n{}", self.page().join("\n"));
            std::thread::sleep(Duration::from_millis(5));
        };
        assert!(status.success(), "{status}: {}", self.text());
        assert_eq!(modes(&self.slave), self.before);
        while !self.text().ends_with(LEAVES) {
            assert!(Instant::now() < until, "its page stays: {:?}", self.text());
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn modes(terminal: &File) -> String {
    format!("{:?}", tcgetattr(terminal).unwrap())
}

fn resize(terminal: &File, ws_col: u16, ws_row: u16) {
    tcsetwinsize(terminal, Winsize { ws_row, ws_col, ws_xpixel: 0, ws_ypixel: 0 }).unwrap();
}

/// Strips ANSI escape sequences.
fn plain(line: &str) -> String {
    let mut pieces = line.split("\x1b[");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let end = piece.find(|letter: char| letter.is_ascii_alphabetic()).map_or(piece.len(), |end| end + 1);
        text.push_str(&piece[end..]);
    }
    text
}

/// The refresh interval is an hour, so only keys and resizing cause changes.
#[test]
fn fits_terminal_and_quits_on_q() {
    let stage = Stage::cluster(3);
    let warning = "the disk of /var/lib/mysql has only 200 MiB left; make room before it is full: PURGE";
    stage.agents[2].set(|status| crate::fixture::warn(status, xenon_api::Code::Other, warning));
    let mut terminal = Terminal::top(&stage, "3600", 80, 24);
    let leader = format!("{} leads in term 5", stage.ids()[0]);
    terminal.shows("the leader", |page| page[0].contains(&leader));
    terminal.shows("the end of a trouble", |page| page.iter().any(|line| line.ends_with("PURGE")));
    let fits = |page: &[String], columns, rows| {
        page.len() <= rows && page.iter().all(|l| l.chars().count() <= columns)
    };
    assert!(fits(&terminal.page(), 80, 24), "{:#?}", terminal.page());

    resize(&terminal.master, 30, 5);
    terminal.shows("a smaller page", |page| page.len() == 5 && fits(page, 30, 5));
    // An arrow, a function key that ends as q does, another letter.
    terminal.press(b"\x1b[A");
    terminal.press(b"\x1bOQ");
    terminal.press(b"x");
    resize(&terminal.master, 120, 40);
    terminal.shows("a larger page", |page| page[0].contains(&leader) && page.len() > 5);
    terminal.press(b"q");
    terminal.ends();
}

#[test]
fn shows_unreachable_node_and_exits_on_interrupt() {
    let mut stage = Stage::cluster(3);
    let mut terminal = Terminal::top(&stage, "1", 80, 24);
    terminal
        .shows("three nodes", |page| page.iter().filter(|line| line.contains("  replica  ")).count() == 2);
    stage.stop(2);
    terminal.shows("one that is gone", |page| {
        page.iter().any(|line| line.starts_with(stage.ids()[2].as_str()) && line.contains("NODE DOWN"))
    });
    terminal.press(b"\x03");
    terminal.ends();
}

#[test]
fn restores_the_terminal_on_a_signal() {
    let stage = Stage::cluster(1);
    let terminal = Terminal::top(&stage, "3600", 80, 24);
    terminal.shows("a page", |page| page[0].contains("leads"));
    kill_process(Pid::from_child(&terminal.child), Signal::TERM).unwrap();
    terminal.ends();
}

#[test]
fn uses_colour_only_when_enabled() {
    let stage = Stage::cluster(3);
    let on_a_terminal = |name: &str, value: &str| {
        let (mut master, slave) = pty();
        resize(&master, 120, 40);
        let mut child = Command::new(env!("CARGO_BIN_EXE_xenoncli"))
            .args(["top", "--once", "-c"])
            .arg(stage.a_config(0))
            .env_remove("NO_COLOR")
            .env("TERM", "xterm")
            .env(name, value)
            .stdout(slave)
            .spawn()
            .unwrap();
        let mut shown = Vec::new();
        // Reading ends with an error once the terminal's other end is closed.
        let _ = master.read_to_end(&mut shown);
        assert!(child.wait().unwrap().success());
        let shown = String::from_utf8(shown).unwrap();
        assert!(plain(&shown).contains("leads in term 5"), "{shown}");
        shown
    };
    for (name, value, coloured) in
        [("TERM", "xterm", true), ("NO_COLOR", "", true), ("NO_COLOR", "1", false), ("TERM", "dumb", false)]
    {
        let shown = on_a_terminal(name, value);
        assert_eq!(shown.contains("\x1b["), coloured, "{name}={value}: {shown:?}");
    }
    let piped = stage.run(0, "top --once");
    assert!(piped.out.contains("leads in term 5") && !piped.out.contains('\x1b'), "{piped:?}");
}

#[test]
fn ctrl_c_at_a_password_prompt_restores_echo() {
    use std::os::unix::process::ExitStatusExt;
    let arguments = ["context", "add", "interrupted-prompt", "127.0.0.1:1"].map(OsStr::new);
    let mut terminal = Terminal::run(&arguments, 100, 24);
    terminal.says("Secret of the cluster");
    assert_ne!(modes(&terminal.slave), terminal.before);
    terminal.press(b"half-typed\x03");
    // A test runner that was started in the background ignores SIGINT, and its children inherit that.
    assert!(terminal.code() == Some(1) || terminal.ended().unwrap().signal() == Some(Signal::INT.as_raw()));
    assert_eq!(modes(&terminal.slave), terminal.before);
}
