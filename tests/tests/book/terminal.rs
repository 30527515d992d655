//! Runs interactive commands on a pseudo-terminal.

use anyhow::{Context, Result};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

/// Types the next answer at each prompt. Returns whether the command succeeded, and its output.
pub(crate) fn run(mut command: Command, answers: &[String]) -> Result<(bool, String)> {
    let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?;
    grantpt(&master)?;
    unlockpt(&master)?;
    let name = ptsname(&master, Vec::new())?;
    let slave = File::options().read(true).write(true).open(std::ffi::OsStr::from_bytes(name.as_bytes()))?;
    let mut child = command.stdin(slave.try_clone()?).stdout(slave.try_clone()?).stderr(slave).spawn()?;
    // The command holds the terminal open, which would prevent the end of input.
    drop(command);
    let mut master = File::from(master);
    let (mut shown, mut answers) = (Vec::new(), answers.iter());
    let mut bytes = [0; 4096];
    // Reading a closed terminal fails with EIO.
    while let Ok(count @ 1..) = master.read(&mut bytes) {
        shown.extend_from_slice(bytes.get(..count).context("what was read")?);
        if shown.ends_with(b": ")
            && let Some(answer) = answers.next()
        {
            master.write_all(format!("{answer}\n").as_bytes())?;
        }
    }
    let status = child.wait()?;
    Ok((status.success(), String::from_utf8_lossy(&shown).replace('\r', "")))
}
