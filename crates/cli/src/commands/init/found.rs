//! Detects this host's MySQL server and address, as default answers for `init`.

use std::ffi::OsStr;
use std::net::UdpSocket;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use xenon_mysqld::{Defaults, find_mysqld};

/// Where distributions put the server's option file.
const OPTION_FILES: [&str; 6] = [
    "/etc/my.cnf",
    "/etc/mysql/my.cnf",
    "/etc/mysql/mysql.conf.d/mysqld.cnf",
    "/usr/local/etc/my.cnf",
    "/etc/my3306.cnf",
    "/etc/mysql/mariadb.cnf",
];

/// Values found on this host; `None` where nothing was found.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) address: Option<String>,
    pub(super) defaults_file: Option<PathBuf>,
    pub(super) datadir: Option<PathBuf>,
    pub(super) socket: Option<PathBuf>,
    pub(super) port: Option<u16>,
    pub(super) basedir: Option<PathBuf>,
}

/// Searches processes, option files and addresses.
pub(super) fn gather(basedir: &Path) -> Found {
    let mut found = running(Path::new("/proc")).unwrap_or_default();
    if found.defaults_file.is_none() {
        found.defaults_file = distribution_option_file();
    }
    if let Some(file) = &found.defaults_file {
        let said = of_file(file, found.basedir.as_deref().unwrap_or(basedir));
        found.datadir = found.datadir.or(said.datadir);
        found.socket = found.socket.or(said.socket);
        found.port = found.port.or(said.port);
        found.basedir = found.basedir.or(said.basedir);
    }
    found.address = own_address();
    found
}

/// Returns the option file of the server's package.
pub(crate) fn distribution_option_file() -> Option<PathBuf> {
    OPTION_FILES.iter().map(PathBuf::from).find(|path| path.is_file())
}

/// The values in a server's option file.
pub(super) fn of_file(file: &Path, basedir: &Path) -> Found {
    let options = options_in(file, basedir).unwrap_or_default();
    let path = |name: &str| options.path(name).map(Path::to_owned);
    Found {
        address: None,
        defaults_file: Some(file.to_owned()),
        datadir: path("datadir"),
        socket: path("socket"),
        port: options.value("port").and_then(|port| port.parse().ok()),
        basedir: path("basedir"),
    }
}

/// Returns the options that the server installed in `basedir` reads from `file`.
pub(super) fn options_in(file: &Path, basedir: &Path) -> std::io::Result<Defaults> {
    let missing = || std::io::Error::other(format!("there is no mysqld in {}", basedir.display()));
    Defaults::read(&find_mysqld(basedir).ok_or_else(missing)?, file, &[])
}

/// The values in the arguments of a running mysqld.
fn running(proc: &Path) -> Option<Found> {
    let mut processes: Vec<PathBuf> =
        std::fs::read_dir(proc).ok()?.flatten().map(|entry| entry.path()).collect();
    processes.sort();
    processes.iter().find_map(|process| of_arguments(&std::fs::read(process.join("cmdline")).ok()?))
}

fn of_arguments(cmdline: &[u8]) -> Option<Found> {
    let mut words = cmdline.split(|byte| *byte == 0).map(OsStr::from_bytes);
    let program = Path::new(words.next()?);
    if program.file_name()? != "mysqld" && program.file_name()? != "mariadbd" {
        return None;
    }
    let words: Vec<&str> = words.filter_map(OsStr::to_str).collect();
    let of = |name: &str| {
        words.iter().find_map(|word| word.strip_prefix("--")?.strip_prefix(name)?.strip_prefix('='))
    };
    Some(Found {
        address: None,
        defaults_file: of("defaults-file").map(PathBuf::from),
        datadir: of("datadir").map(PathBuf::from),
        socket: of("socket").map(PathBuf::from),
        port: of("port").and_then(|port| port.parse().ok()),
        basedir: of("basedir")
            .map(PathBuf::from)
            .or_else(|| program.parent()?.parent().filter(|base| base.is_absolute()).map(Path::to_owned)),
    })
}

/// The source address of this host's default route. Nothing is sent: connecting a datagram socket only looks up the
/// route.
fn own_address() -> Option<String> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    // An address reserved for documentation: no network has it, so the default route decides.
    socket.connect("192.0.2.1:9").ok()?;
    let address = socket.local_addr().ok()?.ip();
    (!address.is_loopback() && !address.is_unspecified()).then(|| address.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_server_from_process_arguments() {
        let found =
            of_arguments(b"/usr/sbin/mysqld\0--defaults-file=/etc/m.cnf\0--datadir=/data\0--port=3307\0")
                .expect("a server");
        assert_eq!(found.defaults_file, Some(PathBuf::from("/etc/m.cnf")));
        assert_eq!((found.datadir, found.port), (Some(PathBuf::from("/data")), Some(3307)));
        assert_eq!(found.basedir, Some(PathBuf::from("/usr")));
        let found = of_arguments(b"/usr/sbin/mariadbd\0--port=3308\0").expect("a server");
        assert_eq!(found.port, Some(3308));
        for other in [&b""[..], b"/usr/bin/mysqld_safe\0", b"mysql\0--port=1\0", b"\0\0", b"\xff\xfe\0"] {
            assert_eq!(of_arguments(other), None);
        }
    }
}
