//! The interactive questions of `init`.

use super::InitArguments;
use super::found::{self, Found};
use super::mariadb;
use crate::failure::Outcome;
use crate::prompt::Prompter;
use std::path::PathBuf;
use xenon_config::{Endpoint, Name, Secret, Vip};

/// Prompts for the missing arguments. `new_password` generates a new cluster's replication password.
pub(super) fn fill(
    mut arguments: InitArguments,
    found: &Found,
    prompt: &mut Prompter<'_>,
    new_password: impl FnOnce() -> Outcome<Secret>,
) -> Outcome<InitArguments> {
    prompt
        .say("Creating the configuration of this host's agent. Press Enter to accept the value in [ ].\n")?;
    let port = arguments.port;
    let address = prompt.ask(
        "Address or name of this host, as the other nodes reach it",
        found.address.as_deref().unwrap_or_default(),
        |answer| {
            let text =
                if answer.contains(':') { format!("[{answer}]:{port}") } else { format!("{answer}:{port}") };
            match text.parse::<Endpoint>() {
                Ok(_) => Ok(answer.to_owned()),
                Err(error) => Err(format!("{}; {}", error.what, error.hint)),
            }
        },
    )?;
    arguments.address = Some(address);
    arguments.port = prompt.ask("Port of the agent", &port.to_string(), |answer| match answer.parse() {
        Ok(0) | Err(_) => Err("a number from 1 to 65535".to_owned()),
        Ok(port) => Ok(port),
    })?;

    let name = |answer: &str| match answer {
        "-" => Ok(None),
        answer => answer.parse::<Name>().map(Some).map_err(|error| error.to_string()),
    };
    let host = arguments.address.as_deref().and_then(super::default_node_name);
    let proposed = arguments.name.or(host).map_or("-".to_owned(), |name| name.to_string());
    arguments.name =
        prompt.ask("Short name of this node, for commands and output (- for none)", &proposed, name)?;
    let proposed = arguments.cluster_name.map_or("-".to_owned(), |name| name.to_string());
    arguments.cluster_name =
        prompt.ask("Short name of the cluster, the same on every node (- for none)", &proposed, name)?;

    let proposed = found.defaults_file.as_ref().unwrap_or(&arguments.defaults_file).display().to_string();
    arguments.defaults_file = prompt.ask("Option file of the MySQL server", &proposed, |answer| {
        let path = PathBuf::from(answer);
        match path.is_absolute() {
            true => Ok(path),
            false => Err("an absolute path, such as /etc/my.cnf".to_owned()),
        }
    })?;
    // The values found belong to the server of that option file. For another server only its own file counts.
    let is_found = found.defaults_file.as_ref().is_none_or(|file| *file == arguments.defaults_file);
    let other =
        found::of_file(&arguments.defaults_file, found.basedir.as_ref().unwrap_or(&arguments.basedir));
    let server = if is_found { found } else { &other };
    if !arguments.defaults_file.is_file() {
        prompt.say("  there is no such file yet: create it before the agent starts")?;
    }
    let proposed = server.datadir.as_ref().map(|path| path.display().to_string());
    arguments.datadir = prompt.ask(
        "MySQL data directory (-: the agent asks the server)",
        proposed.as_deref().unwrap_or("-"),
        |answer| match answer {
            "-" => Ok(None),
            path if path.starts_with('/') => Ok(Some(PathBuf::from(path))),
            _ => Err("an absolute path, such as /var/lib/mysql".to_owned()),
        },
    )?;
    arguments.socket = arguments.socket.or_else(|| server.socket.clone());
    if let Some(port) = server.port {
        arguments.mysql_port = port;
    }
    if let Some(basedir) = &server.basedir {
        arguments.basedir.clone_from(basedir);
    }
    let is_mariadb = arguments.mysqluser == "root" && mariadb::is_installed_in(&arguments.basedir);
    let proposed = if is_mariadb { mariadb::ACCOUNT.to_owned() } else { arguments.mysqluser.clone() };
    arguments.mysqluser =
        prompt.ask("MySQL account of the agent (its password is asked below)", &proposed, |answer| {
            match answer.is_empty() || answer.chars().count() > 32 {
                true => Err("a name of 1 to 32 characters".to_owned()),
                false => Ok(answer.to_owned()),
            }
        })?;

    if arguments.secret_file.is_none() {
        let first = prompt.yes("Is this the first node of a new cluster", true)?;
        if first {
            arguments.generated = Some(new_password()?);
            prompt.say(
                "  the cluster's secret and the replication password are generated; the other nodes need the same",
            )?;
        } else {
            let file = prompt.ask(
                "File with the cluster's secret (server.secret of the first node)",
                "",
                |answer| {
                    let path = PathBuf::from(answer);
                    match path.is_file() {
                        true => Ok(path),
                        false => Err("there is no such file".to_owned()),
                    }
                },
            )?;
            arguments.secret_file = Some(file);
        }
    }
    arguments.vip = prompt.ask(
        "Virtual address that follows the primary, such as 192.168.0.100/24 (- for none)",
        "-",
        |answer| match answer {
            "-" => Ok(None),
            answer => answer.parse::<Vip>().map(Some).map_err(|error| error.to_string()),
        },
    )?;
    Ok(arguments)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        init: InitArguments,
    }

    fn fill_with_answers(answers: &str, found: &Found) -> (Outcome<InitArguments>, String) {
        let Line { init } = Line::try_parse_from(["init"]).expect("no flags");
        let (mut from, mut to) = (answers.as_bytes(), Vec::new());
        let mut prompt = Prompter { from: &mut from, to: &mut to };
        let filled = fill(init, found, &mut prompt, || Ok(Secret::from("made")));
        (filled, String::from_utf8(to).expect("text"))
    }

    #[test]
    fn everything_found_and_confirmed() {
        let found = Found {
            address: Some("10.0.0.11".to_owned()),
            defaults_file: Some(PathBuf::from("/etc/my.cnf")),
            datadir: Some(PathBuf::from("/data")),
            socket: Some(PathBuf::from("/run/m.sock")),
            port: Some(3307),
            basedir: Some(PathBuf::from("/opt/mysql")),
        };
        let (filled, said) = fill_with_answers("\n\n\n\n\n\n\n\n\n", &found);
        let filled = filled.expect("filled");
        assert_eq!(filled.address.as_deref(), Some("10.0.0.11"));
        assert_eq!((filled.port, filled.mysql_port), (8801, 3307));
        assert_eq!(filled.datadir, Some(PathBuf::from("/data")));
        assert_eq!(filled.generated, Some(Secret::from("made")));
        assert!(filled.vip.is_none() && !said.contains("made\n"), "{said}");
    }

    #[test]
    fn repeats_invalid_answers_and_fails_at_eof() {
        let answers = "0.0.0.0\n10.0.0.12\n0\n8802\na b\ndb2\nshop\nrelative\n/etc/x.cnf\n-\nadmin\nmaybe\nyes\nnonsense\n10.0.0.100/24\n";
        let (filled, said) = fill_with_answers(answers, &Found::default());
        let filled = filled.expect("filled");
        assert_eq!((filled.address.as_deref(), filled.port), (Some("10.0.0.12"), 8802));
        assert_eq!(filled.mysqluser, "admin");
        let names = [&filled.name, &filled.cluster_name].map(|name| name.as_ref().map(Name::as_str));
        assert_eq!(names, [Some("db2"), Some("shop")]);
        assert!(
            filled.vip.is_some() && said.contains("yes or no") && said.contains("an absolute path"),
            "{said}"
        );
        assert!(fill_with_answers("", &Found::default()).0.is_err());
        assert!(fill_with_answers(&"x y\n".repeat(9), &Found::default()).0.is_err());
        let (none, _) = fill_with_answers("10.0.0.1\n\n\n\n\n\n\nno\n/nowhere\n", &Found::default());
        assert!(none.is_err());
    }
}
