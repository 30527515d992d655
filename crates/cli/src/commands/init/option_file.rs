//! The lines of the recommended option file that this host's file lacks.

use super::found::options_in;
use super::mariadb;
use std::net::IpAddr;
use std::path::Path;
use xenon_config::InitOptions;
use xenon_mysqld::Defaults;
use xenon_options::Template;

/// Returns the missing lines as text for a terminal, or `None` if the file has them all.
pub(super) fn proposal(options: &InitOptions) -> Option<String> {
    let present = options_in(&options.defaults_file, &options.basedir);
    let unread = present
        .as_ref()
        .err()
        .map(|error| format!(", unless it has them (it was not read: {error})"))
        .unwrap_or_default();
    let lines = missing_lines(options, &present.unwrap_or_default(), template_below(&options.basedir));
    (!lines.is_empty()).then(|| {
        format!(
            "\nAdd these lines to the section [mysqld] of {}{unread}:\n     {}",
            options.defaults_file.display(),
            lines.join("\n     ")
        )
    })
}

fn template_below(basedir: &Path) -> Template {
    if mariadb::is_installed_in(basedir) {
        Template::MariaDb
    } else if basedir.join("bin/mysql_install_db").exists() {
        // MySQL 8.0 removed this program.
        Template::MySql57
    } else {
        Template::MySql
    }
}

/// A server that has data keeps its `server_id` and the name of its binary log, so any value of those is accepted.
fn missing_lines(options: &InitOptions, present: &Defaults, template: Template) -> Vec<String> {
    let mut lines = Vec::new();
    let mut propose = |name: &str, value: &str, accepts: &dyn Fn(&str) -> bool| {
        // An option without a value is switched on.
        if !present.has(name) || !accepts(present.value(name).unwrap_or("ON")) {
            lines.push(format!("{name:<30} = {value:<8}{}", comment(name)).trim_end().to_owned());
        }
    };
    propose("server_id", &server_id(&options.address).to_string(), &|_| true);
    propose("report_host", &options.address, &|_| true);
    let bind = if options.address.contains(':') { "::" } else { "0.0.0.0" };
    propose("bind_address", bind, &|value| value != "localhost" && !value.starts_with("127.0.0."));
    for setting in xenon_options::option_file(template) {
        // Without name lookups, an agent that connects over TCP would not match its account at 'localhost'.
        if setting.name != "skip_name_resolve" || options.socket.is_some() {
            propose(setting.name, setting.value, &|value| setting.accepts(value));
        }
    }
    lines
}

fn comment(name: &str) -> &'static str {
    match name {
        "server_id" => " # unique on every node",
        "log_bin" => " # a server that has a binary log keeps its name",
        "skip_name_resolve" => " # unless accounts contain host names",
        _ => "",
    }
}

/// Returns the end of the address, by which the hosts of one network differ.
fn server_id(address: &str) -> u32 {
    match address.parse() {
        Ok(IpAddr::V4(address)) => (address.to_bits() & 0xffff).max(1),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(file: &str, socket: Option<&str>, template: Template) -> String {
        let dir = tempfile::tempdir().expect("a directory");
        let defaults_file = dir.path().join("my.cnf");
        std::fs::write(&defaults_file, format!("[mysqld]\n{file}")).expect("written");
        let basedir = std::env::var_os("MYSQL_BASEDIR").unwrap_or_else(|| "/usr".into());
        let present = options_in(&defaults_file, Path::new(&basedir)).expect("a server in MYSQL_BASEDIR");
        let (address, socket) = ("10.0.0.11".to_owned(), socket.map(Into::into));
        missing_lines(
            &InitOptions { address, defaults_file, socket, ..InitOptions::default() },
            &present,
            template,
        )
        .join("\n")
    }

    #[test]
    fn proposes_the_recommended_file_once() {
        for template in [Template::MySql57, Template::MySql, Template::MariaDb] {
            let lines = missing("", Some("/s"), template);
            assert_eq!(xenon_options::deviations(&lines, template), [""; 0]);
            assert_eq!(missing(&lines, Some("/s"), template), "");
        }
    }

    #[test]
    fn keeps_the_identity_of_a_server_and_the_agents_tcp_login() {
        let file =
            "server-id = 101\nlog-bin\nbinlog_format = MIXED\nbind-address = 127.0.0.1\nlog-slave-updates";
        let lines = missing(file, None, Template::MariaDb);
        assert!(lines.contains("binlog_format") && lines.contains("bind_address"), "{lines}");
        for kept in ["server_id", "log_bin", "log_slave_updates", "skip_name_resolve"] {
            assert!(!lines.contains(kept), "{lines}");
        }
    }

    #[test]
    fn derives_the_server_id_from_the_address() {
        assert_eq!([server_id("10.0.1.2"), server_id("10.0.0.0"), server_id("db7")], [258, 1, 1]);
    }
}
