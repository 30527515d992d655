//! Runs `mysqld --print-defaults`, which lists the options of an option file and exits without touching any data.
//!
//! `my_print_defaults` does not serve: it is missing from some installations, and it does not know the server's groups.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek};
use std::path::Path;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::process::program::{PROGRAM_TIMEOUT, path_option, server_command};

pub(crate) const PRINT_DEFAULTS: &str = "--print-defaults";
const OUTPUT_BYTES_MAX: u64 = 16 << 20;
const MESSAGE_LINES_MAX: usize = 4;

/// Returns the options in order, as `name` or `name=value`. `selectors` are further `--defaults-…` arguments. Blocking.
///
/// Standard output may contain passwords, so it stays in memory, and errors quote standard error only.
pub(crate) fn run(program: &Path, file: &Path, selectors: &[&str]) -> io::Result<Vec<Vec<u8>>> {
    // The server's message would not say why the file is inaccessible.
    rustix::fs::access(file, rustix::fs::Access::READ_OK)?;
    let (stdout, stderr) = (memory_file()?, memory_file()?);
    let mut command = server_command(program);
    command.arg(path_option("--defaults-file=", file)).args(selectors).arg(PRINT_DEFAULTS);
    command.stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
    let failed =
        |kind, why: String| io::Error::new(kind, format!("{} {PRINT_DEFAULTS}: {why}", program.display()));
    let status = command.spawn().and_then(|child| xenon_host::wait_within(child, PROGRAM_TIMEOUT));
    let status = status.map_err(|error| failed(error.kind(), error.to_string()))?;
    let stderr = content(stderr)?;
    let message =
        String::from_utf8_lossy(&stderr).lines().take(MESSAGE_LINES_MAX).collect::<Vec<_>>().join(" ");
    match split(&content(stdout)?) {
        // The server ignores a world-writable file with a mere warning, and would start on its built-in data directory.
        Some(options) if status.success() && (!options.is_empty() || message.is_empty()) => Ok(options),
        _ if message.is_empty() => {
            Err(failed(ErrorKind::InvalidData, format!("no list of options ({status})")))
        }
        _ => Err(io::Error::new(ErrorKind::InvalidData, message)),
    }
}

fn memory_file() -> io::Result<File> {
    Ok(memfd_create("print-defaults", MemfdFlags::CLOEXEC)?.into())
}

fn content(mut file: File) -> io::Result<Vec<u8>> {
    if file.metadata()?.len() > OUTPUT_BYTES_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The output is a heading, then each option followed by a space, then a newline. Values are not quoted, so a word
/// continues the preceding value unless it has the form of an option.
fn split(output: &[u8]) -> Option<Vec<Vec<u8>>> {
    let list = output.splitn(2, |byte| *byte == b'\n').nth(1)?.strip_suffix(b"\n")?;
    let mut options: Vec<Vec<u8>> = Vec::new();
    for word in list.strip_suffix(b" ").unwrap_or(list).split(|byte| *byte == b' ') {
        // The first option follows a newline if a wrapper script has printed lines of its own.
        let word = if options.is_empty() { after_last_heading(word) } else { word };
        if let Some(option) =
            word.strip_prefix(b"--").filter(|rest| rest.first().is_some_and(u8::is_ascii_alphabetic))
        {
            options.push(option.to_vec());
        } else if let Some(last) = options.last_mut() {
            last.push(b' ');
            last.extend(word);
        }
    }
    Some(options)
}

fn after_last_heading(word: &[u8]) -> &[u8] {
    word.strip_prefix(b"arguments:\n").unwrap_or(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_the_output_of_a_wrapper_script() {
        let output = b"wrapper\nmysqld would have been started with the following arguments:\n--a=1 2 --b \n";
        assert_eq!(split(output), Some(vec![b"a=1 2".to_vec(), b"b".to_vec()]));
        assert_eq!(split(b""), None);
    }
}
