//! What `init` proposes where the server is MariaDB, whose defaults lose rows: lines of its option file, and the agent's
//! account.

use super::found::line_of;
use std::net::IpAddr;
use std::path::Path;
use xenon_config::InitOptions;

/// The account that is proposed: root gets in through the socket only, and as root only.
pub(super) const ACCOUNT: &str = "xenon";

/// Whether the installation is MariaDB's.
pub(super) fn is_below(basedir: &Path) -> bool {
    ["bin", "sbin", "libexec"].iter().any(|folder| basedir.join(folder).join("mariadbd").exists())
}

/// Both, as text for a terminal.
pub(super) fn proposal(options: &InitOptions) -> String {
    let quoted = |text: &str| text.replace('\\', "\\\\").replace('\'', "''");
    let lines = lacked(options);
    let lines = match lines.is_empty() {
        true => String::new(),
        false => {
            let file = options.defaults_file.display();
            format!(" In the section [mysqld] of {file}, what it does not have yet:\n{lines}")
        }
    };
    format!(
        "\nThe server is MariaDB.{lines}\n\
         As its administrator, with the password of mysql.passwd:\n\
         \x20    SET sql_log_bin = 0;\n\
         \x20    CREATE USER IF NOT EXISTS '{user}'@'localhost' IDENTIFIED BY '…' PASSWORD EXPIRE NEVER;\n\
         \x20    GRANT ALL ON *.* TO '{user}'@'localhost' WITH GRANT OPTION;\n\
         \x20    SET sql_log_bin = 1;",
        user = quoted(&options.admin),
    )
}

/// An option, its proposed value, and which other values are as good.
type Line<'a> = (&'a str, &'a str, fn(&str) -> bool);

/// The lines that the option file lacks. A server that has data keeps its number and the name of its binary log: under
/// another name it would begin to count its transactions again.
fn lacked(options: &InitOptions) -> String {
    let id = format!("{:<8} # another number on every node", server_id(&options.address));
    let bind = if options.address.contains(':') { "::" } else { "0.0.0.0" };
    let any = |_: &str| true;
    let lines: [Line<'_>; 8] = [
        ("server_id", &id, any),
        ("log_bin", "binlog   # never another name than it has", any),
        ("binlog_format", "ROW", |value| value.eq_ignore_ascii_case("ROW")),
        ("sync_binlog", "1", |value| value == "1"),
        ("sync_relay_log", "1", |value| value == "1"),
        ("slave_parallel_threads", "8", any),
        ("bind_address", bind, |value| value != "localhost" && !value.starts_with("127.0.0.")),
        ("report_host", &options.address, any),
    ];
    let is_lacked = |(name, _, is_good): &Line<'_>| {
        !line_of(&options.defaults_file, name).is_some_and(|value| is_good(&value))
    };
    let lines = lines.into_iter().filter(is_lacked);
    lines.map(|(name, value, _)| format!("     {name:<22} = {value}")).collect::<Vec<_>>().join("\n")
}

/// The end of the address, by which the hosts of one network differ.
fn server_id(address: &str) -> u32 {
    match address.parse() {
        Ok(IpAddr::V4(address)) => (address.to_bits() & 0xffff).max(1),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_statements_for_this_host() {
        let options = InitOptions {
            address: "10.0.0.11".to_owned(),
            admin: "o'brien".to_owned(),
            ..InitOptions::default()
        };
        let text = proposal(&options);
        for part in [
            "[mysqld] of /etc/my.cnf",
            "server_id              = 11 ",
            "report_host            = 10.0.0.11",
            "CREATE USER IF NOT EXISTS 'o''brien'@'localhost'",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert_eq!([server_id("10.0.1.2"), server_id("10.0.0.0"), server_id("db7")], [258, 1, 1]);
    }

    #[test]
    fn a_server_that_has_data_keeps_its_log() {
        let folder = tempfile::tempdir().expect("a folder");
        let defaults_file = folder.path().join("my.cnf");
        let own = "[mysqld]\nserver-id = 101\nlog-bin\nbinlog_format = MIXED\nbind-address = 127.0.0.1\nsync_binlog=1";
        std::fs::write(&defaults_file, own).expect("written");
        let options =
            InitOptions { address: "10.0.0.11".to_owned(), defaults_file, ..InitOptions::default() };
        let names: Vec<String> = lacked(&options)
            .lines()
            .filter_map(|line| Some(line.split_once('=')?.0.trim().to_owned()))
            .collect();
        let expected =
            ["binlog_format", "sync_relay_log", "slave_parallel_threads", "bind_address", "report_host"];
        assert_eq!(names, expected);
    }

    #[test]
    fn an_installation_is_known_by_its_program() {
        let folder = tempfile::tempdir().expect("a folder");
        assert!(!is_below(folder.path()));
        std::fs::create_dir(folder.path().join("sbin")).expect("made");
        std::fs::write(folder.path().join("sbin/mariadbd"), "").expect("written");
        assert!(is_below(folder.path()));
    }
}
