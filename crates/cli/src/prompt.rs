//! Interactive prompts and confirmations.

use crate::failure::{Failure, Outcome};
use std::io::{BufRead, Write};

const ATTEMPTS_MAX: usize = 5;
const ANSWER_BYTES_MAX: u64 = 4096;

/// Writes questions to `to` and reads answers from `from`.
pub(crate) struct Prompter<'a> {
    pub(crate) from: &'a mut dyn BufRead,
    pub(crate) to: &'a mut dyn Write,
}

impl Prompter<'_> {
    pub(crate) fn say(&mut self, text: &str) -> Outcome {
        writeln!(self.to, "{text}")?;
        Ok(())
    }

    /// Asks until `read` accepts the answer; an empty one stands for `proposed`.
    pub(crate) fn ask<T>(
        &mut self,
        question: &str,
        proposed: &str,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Outcome<T> {
        for _ in 0..ATTEMPTS_MAX {
            match proposed {
                "" => write!(self.to, "{question}: ")?,
                proposed => write!(self.to, "{question} [{proposed}]: ")?,
            }
            self.to.flush()?;
            let mut line = String::new();
            let count = std::io::Read::take(&mut *self.from, ANSWER_BYTES_MAX).read_line(&mut line)?;
            if count == 0 {
                return Err(Failure::new("the input ended before the last question; nothing was written"));
            }
            let answer = Some(line.trim()).filter(|line| !line.is_empty()).unwrap_or(proposed);
            match read(answer) {
                Ok(value) => return Ok(value),
                Err(why) => self.say(&format!("  {why}"))?,
            }
        }
        Err(Failure::new("no usable answer; nothing was written")
            .hint("xenoncli init --help names the flags"))
    }

    pub(crate) fn yes(&mut self, question: &str, proposed: bool) -> Outcome<bool> {
        self.ask(question, if proposed { "yes" } else { "no" }, |answer| {
            match answer.to_ascii_lowercase().as_str() {
                "y" | "yes" => Ok(true),
                "n" | "no" => Ok(false),
                _ => Err("yes or no".to_owned()),
            }
        })
    }
}

/// Asks whether to go on.
///
/// # Errors
/// The answer is anything but yes.
pub(crate) fn confirm(question: &str) -> Outcome {
    let (mut from, mut to) = (std::io::stdin().lock(), std::io::stderr());
    match (Prompter { from: &mut from, to: &mut to }).yes(question, false) {
        Ok(true) => Ok(()),
        Ok(false) | Err(_) => Err(Failure::new("nothing was changed")),
    }
}
