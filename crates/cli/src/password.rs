//! Passwords: from a file, from standard input, typed without echo, or as an argument.

use crate::failure::{Failure, Outcome};
use crate::output::advise;
use rustix::process::{Signal, kill_current_process_group};
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};
use std::fs::File;
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use xenon_config::Secret;

/// The longest password or secret that is read, bytes.
const LIMIT_BYTES: u64 = 4096;

/// Where a password comes from.
#[derive(Debug)]
pub(crate) struct PasswordSource {
    /// The account it belongs to, for messages.
    pub(crate) of: String,
    /// The option that gives it as an argument; `-file` and `-stdin` are appended for the other two.
    pub(crate) option: &'static str,
    pub(crate) argument: Option<String>,
    pub(crate) file: Option<PathBuf>,
    pub(crate) stdin: bool,
    /// The account may have no password.
    pub(crate) may_be_empty: bool,
}

impl PasswordSource {
    /// Reads the password from the given source, or prompts on a terminal.
    pub(crate) fn read(self) -> Outcome<Secret> {
        let (of, option) = (&self.of, self.option);
        let password = if let Some(argument) = self.argument {
            advise(&format!(
                "xenoncli: warning: {option}: every user of this host can read it in the process list, and the shell \
                 keeps it; use {option}-file or {option}-stdin"
            ));
            Secret::from(argument)
        } else if let Some(path) = &self.file {
            from_file(path, Lines::First)?
        } else if self.stdin {
            line(&mut io::stdin().lock(), "standard input")?
        } else if io::stdin().is_terminal() {
            typed(of)?
        } else if self.may_be_empty {
            Secret::default()
        } else {
            return Err(Failure::new(format!("no password is given for the {of}"))
                .hint(format!("{option}-file FILE, or {option}-stdin, or run it on a terminal to be asked"))
                .usage());
        };
        if password.is_empty() && !self.may_be_empty {
            return Err(Failure::new(format!("the password for the {of} is empty"))
                .hint(format!("give one with {option}-file FILE or {option}-stdin"))
                .usage());
        }
        Ok(password)
    }
}

/// Reads an existing cluster's secret from a file, standard input or the terminal. Prompts only once, because a typo
/// fails authentication immediately.
pub(crate) fn cluster_secret(file: Option<&Path>, stdin: bool) -> Outcome<Secret> {
    let secret = match file {
        Some(path) => from_file(path, Lines::First)?.expose().trim().into(),
        None if stdin => line(&mut io::stdin().lock(), "standard input")?,
        None if io::stdin().is_terminal() => {
            HiddenInput::begin()?.ask("Secret of the cluster (server.secret on its nodes)")?
        }
        None => {
            return Err(Failure::new("the cluster's secret is not given")
                .hint("--secret-file FILE, or --secret-stdin, or run it on a terminal to be asked")
                .usage());
        }
    };
    match secret.is_empty() {
        true => {
            Err(Failure::new("the cluster's secret is empty").hint("see server.secret on a node").usage())
        }
        false => Ok(secret),
    }
}

/// The lines that a file may have after its secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lines {
    /// Further lines are ignored, unless the first could be a comment.
    First,
    /// Further lines are refused.
    One,
}

/// Reads a password or secret from a file. A comment above it must never become the secret.
pub(crate) fn from_file(path: &Path, allowed: Lines) -> Outcome<Secret> {
    let name = path.display().to_string();
    let file = File::open(path).map_err(|error| {
        Failure::new(format!("{name}: {error}")).hint("name a file that this user may read")
    })?;
    secret_line(file, &name, allowed)
}

fn secret_line(source: impl Read, name: &str, allowed: Lines) -> Outcome<Secret> {
    let mut bytes = Vec::new();
    source
        .take(LIMIT_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| Failure::new(format!("{name}: {error}")))?;
    if bytes.len() as u64 > LIMIT_BYTES {
        return Err(
            Failure::new(format!("{name}: it has more than {LIMIT_BYTES} bytes")).hint("name the right file")
        );
    }
    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text
        .ok_or_else(|| Failure::new(format!("{name}: it is not text in UTF-8")).hint("save it as UTF-8"))?;
    let lines =
        text.trim_start_matches('\u{feff}').split(['\n', '\r']).filter(|line| !line.trim().is_empty());
    match *lines.collect::<Vec<_>>() {
        [line] => Ok(Secret::from(line)),
        [line, ..] if allowed == Lines::First && !is_comment(line) => Ok(Secret::from(line)),
        [] => Err(Failure::new(format!("{name}: it is empty")).hint("put the password or secret there")),
        _ => Err(Failure::new(format!("{name}: it has several lines"))
            .hint("leave only the password or secret in it, without comments")),
    }
}

fn is_comment(line: &str) -> bool {
    ["#", ";", "//", "--"].iter().any(|sign| line.trim_start().starts_with(sign))
}

fn line(source: &mut dyn BufRead, name: &str) -> Outcome<Secret> {
    let mut text = String::new();
    let read = source.take(LIMIT_BYTES + 1).read_line(&mut text);
    read.map_err(|error| Failure::new(format!("{name}: {error}")).hint("it must be text in UTF-8"))?;
    if text.len() as u64 > LIMIT_BYTES {
        return Err(Failure::new(format!("{name}: its first line has more than {LIMIT_BYTES} bytes"))
            .hint("name the right file"));
    }
    Ok(Secret::from(text.trim_start_matches('\u{feff}').trim_end_matches(['\n', '\r'])))
}

fn typed(of: &str) -> Outcome<Secret> {
    let terminal = HiddenInput::begin()?;
    let first = terminal.ask(&format!("Password of the {of}"))?;
    if terminal.ask("The same again")? != first {
        return Err(Failure::new("the two passwords differ").hint("run it again"));
    }
    Ok(first)
}

/// Switches the terminal's echo off until it is dropped.
///
/// SIGINT would end the process with echo still off. Ctrl-C therefore ends the input line instead, and [`Self::ask`]
/// sends the signal after restoring the terminal.
struct HiddenInput {
    before: Termios,
}

impl HiddenInput {
    fn begin() -> io::Result<Self> {
        let before = termios::tcgetattr(io::stdin())?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.special_codes[SpecialCodeIndex::VEOL] =
            std::mem::take(&mut hidden.special_codes[SpecialCodeIndex::VINTR]);
        termios::tcsetattr(io::stdin(), OptionalActions::Flush, &hidden)?;
        Ok(Self { before })
    }

    fn ask(&self, question: &str) -> Outcome<Secret> {
        write!(io::stderr(), "{question}: ")?;
        let mut answer = Vec::new();
        for byte in io::stdin().lock().take(LIMIT_BYTES + 1).bytes() {
            match byte? {
                b'\n' => break,
                byte if byte == self.before.special_codes[SpecialCodeIndex::VINTR] => {
                    self.restore();
                    // The terminal would have signalled the whole group, including a calling script.
                    kill_current_process_group(Signal::INT).map_err(io::Error::from)?;
                    return Err(Failure::new("the password prompt was interrupted"));
                }
                byte => answer.push(byte),
            }
        }
        // The line break was not echoed either.
        writeln!(io::stderr())?;
        line(&mut answer.as_slice(), "the terminal")
    }

    fn restore(&self) {
        // Nothing can be done about a terminal that is gone.
        let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        self.restore();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_used_whole_or_refused() {
        for (bytes, expected) in [
            (b"\xef\xbb\xbfpass word\r\n\r\n".as_slice(), Some("pass word")),
            (b"\n#secret", Some("#secret")),
            (b"# managed by the deployment tool\nsecret\n", None),
            (b"secret\rsecond", None),
            (b" \n", None),
            (b"\xff\xfes\0e\0", None),
            (b"s\0e\0", None),
            (&[b'x'; 4097], None),
        ] {
            let read = secret_line(bytes, "the file", Lines::One).ok();
            assert_eq!(read.as_ref().map(Secret::expose), expected, "{bytes:?}");
        }
    }

    #[test]
    fn a_password_may_have_notes_below_it_but_not_above() {
        let read = |text: &str| secret_line(text.as_bytes(), "the file", Lines::First).ok();
        assert!(read("password\nuser: app\n") == Some(Secret::from("password")));
        assert!(read("# the password of app\npassword\n").is_none());
    }

    #[test]
    fn byte_order_mark_and_crlf_are_not_part_of_a_password() {
        let read = line(&mut "\u{feff}secret\r\n".as_bytes(), "the file").ok();
        assert!(read == Some(Secret::from("secret")));
    }
}
