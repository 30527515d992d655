//! Chooses the copy method of a rebuild: CLONE, a backup tool's stream, or a logical copy.

use super::donor::{can_clone, series};
use crate::HostError;
use serde::{Deserialize, Serialize};
use xenon_dialect::{Flavor, Series, ServerVersion, server_name};

/// How data is copied from one node to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Method"))]
#[serde(rename_all = "snake_case")]
pub enum CopyMethod {
    /// The servers' own CLONE.
    #[default]
    Clone,
    /// A stream of xtrabackup.
    Xtrabackup,
    /// A stream of mariabackup.
    Mariabackup,
    /// Rows and definitions that the agents read and load over SQL. It needs no other program.
    Logical,
}

impl CopyMethod {
    /// Returns the command-line value.
    pub fn word(self) -> &'static str {
        match self {
            CopyMethod::Clone => "clone",
            CopyMethod::Xtrabackup => "xtrabackup",
            CopyMethod::Mariabackup => "mariabackup",
            CopyMethod::Logical => "logical",
        }
    }
}

/// The availability of a backup tool on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupToolInfo {
    /// The tool: never [`CopyMethod::Clone`].
    pub method: CopyMethod,
    /// The version of the tool; or what is missing, and what to install.
    pub found: Result<String, HostError>,
}

/// The donor or the recipient.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CopyEndpoint {
    /// The endpoint of its agent.
    pub id: String,
    /// `@@version` of its server; empty when not known.
    pub version: String,
    /// Why its server cannot take part in a CLONE.
    pub no_clone: Option<String>,
    /// Why it cannot take part in a logical copy.
    pub no_logical: Option<String>,
    /// The tools on its host.
    pub tools: Vec<BackupToolInfo>,
}

fn is_mariadb(version: &str) -> bool {
    Flavor::of(version) == Flavor::MariaDb
}

/// Returns why a method does not support this server family.
fn unfit(method: CopyMethod, server: &str) -> Option<String> {
    match method {
        CopyMethod::Mariabackup if !server.is_empty() && !is_mariadb(server) => Some(format!(
            "mariabackup copies MariaDB only (it does not know the log and the dictionary of MySQL 8.0 and later), \
             and the servers here are MySQL {server}: use --method clone or xtrabackup"
        )),
        CopyMethod::Xtrabackup if is_mariadb(server) => Some(format!(
            "xtrabackup copies MySQL and Percona Server only, and the servers here are MariaDB ({server}): use \
             --method mariabackup"
        )),
        CopyMethod::Clone if is_mariadb(server) => Some(format!(
            "CLONE is MySQL's, and the servers here are MariaDB ({server}): use --method mariabackup"
        )),
        _ => None,
    }
}

/// Checks the tool's version. XtraBackup 2.4 copies 5.7, 8.0 copies 8.0 and 8.4 copies 8.4; an innovation release is
/// also supported by its successor. mariabackup copies its own series.
fn tool_suits(method: CopyMethod, tool: &str, server: &str) -> bool {
    if method == CopyMethod::Clone || server.is_empty() {
        return true;
    }
    match (series(tool), series(server)) {
        (Some(tool), Some(server)) if method == CopyMethod::Mariabackup => tool == server,
        (Some((2, tool)), Some(server)) => tool == 4 && server == (5, 7),
        (Some((8, tool)), Some((8, server))) => tool == server,
        (Some((tool_major, tool)), Some((major, server))) => tool_major == major && tool >= server,
        // A version that is not understood is left to the tool itself, which checks it, too.
        _ => true,
    }
}

/// XtraBackup 8.0.22 to 8.0.33 refuses a server of a later point release.
fn predates_server(tool: &str, server: &str) -> bool {
    let patch = |version: &str| Some(ServerVersion::parse(version).filter(|it| it.series() == (8, 0))?.patch);
    matches!((patch(tool), patch(server)), (Some(tool @ 22..=33), Some(server)) if tool < server)
}

/// Returns why `side` cannot use this method, or `None` if it can.
fn lacks(method: CopyMethod, side: &CopyEndpoint, server: &str) -> Option<String> {
    let id = &side.id;
    if method == CopyMethod::Clone {
        return side.no_clone.as_ref().map(|why| format!("{id}: {why}"));
    }
    if method == CopyMethod::Logical {
        return side.no_logical.as_ref().map(|why| format!("{id}: {why}"));
    }
    let Some(tool) = side.tools.iter().find(|tool| tool.method == method) else {
        return Some(format!("{id}: its agent does not support {}", method.word()));
    };
    match &tool.found {
        Err(why) => Some(format!("{id}: {why}")),
        Ok(version) if !tool_suits(method, version, server) => Some(format!(
            "{id}: its {} is {version}, which does not copy {}: install release series {}",
            method.word(),
            server_name(server),
            if series(server) == Some((5, 7)) { "2.4".to_owned() } else { Series::of(server)?.numbers() }
        )),
        Ok(version) if predates_server(version, server) => Some(format!(
            "{id}: its xtrabackup {version} refuses the newer {}: install 8.0.34 or later",
            server_name(server)
        )),
        Ok(_) => None,
    }
}

fn objections(method: CopyMethod, donor: &CopyEndpoint, recipient: &CopyEndpoint) -> Vec<String> {
    let server = if donor.version.is_empty() { &recipient.version } else { &donor.version };
    if let Some(why) = unfit(method, server) {
        return vec![why];
    }
    let apart = (method == CopyMethod::Clone && !can_clone(&donor.version, &recipient.version)).then(|| {
        format!(
            "MySQL {} does not copy MySQL {}: before 8.0.37 CLONE requires the same point release",
            recipient.version, donor.version
        )
    });
    apart
        .into_iter()
        .chain([donor, recipient].iter().filter_map(|side| lacks(method, side, server)))
        .collect()
}

/// The reason why no copy is possible. Each objection names a host and what to install there.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoCopyMethod {
    /// The method that the operator has named is not possible.
    #[error("no copy by {}: {}{hint}", method.word(), objections.join("; "))]
    Named {
        /// The requested method.
        method: CopyMethod,
        /// The reasons why the method is not possible.
        objections: Vec<String>,
        /// An alternative to try; may be empty.
        hint: &'static str,
    },
    /// No method is possible. Holds the objections to each.
    #[error("there is no way to copy: {}", .0.join("; "))]
    Any(Vec<String>),
}

/// Chooses the first possible method: CLONE, the backup tool that suits the server, or a logical copy. A method that the
/// operator names is used, or refused with the reason.
///
/// # Errors
/// No method is available. The message says what to install on which host.
pub fn choose_copy_method(
    wanted: Option<CopyMethod>,
    donor: &CopyEndpoint,
    recipient: &CopyEndpoint,
) -> Result<CopyMethod, NoCopyMethod> {
    if let Some(method) = wanted {
        let why = objections(method, donor, recipient);
        if why.is_empty() {
            return Ok(method);
        }
        let hint = match method {
            CopyMethod::Clone if !is_mariadb(&donor.version) => {
                "; if both hosts have Percona XtraBackup, try --method xtrabackup"
            }
            _ => "",
        };
        return Err(NoCopyMethod::Named { method, objections: why, hint });
    }
    let versions = [&donor.version, &recipient.version];
    let methods: &[CopyMethod] = if versions.iter().any(|version| is_mariadb(version)) {
        &[CopyMethod::Mariabackup, CopyMethod::Logical]
    } else if versions.iter().any(|version| series(version) == Some((5, 7))) {
        &[CopyMethod::Xtrabackup, CopyMethod::Logical]
    } else {
        &[CopyMethod::Clone, CopyMethod::Xtrabackup, CopyMethod::Logical]
    };
    let mut reasons = Vec::new();
    for &method in methods {
        let why = objections(method, donor, recipient);
        if why.is_empty() {
            return Ok(method);
        }
        reasons.push(format!("by {}: {}", method.word(), why.join("; ")));
    }
    Err(NoCopyMethod::Any(reasons))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(id: &str, version: &str, xtrabackup: Option<&str>) -> CopyEndpoint {
        let found = xtrabackup.map(str::to_owned).ok_or("xtrabackup is not on PATH: install it".into());
        let maria = Err("mariadb-backup is not on PATH: install it".into());
        CopyEndpoint {
            id: id.to_owned(),
            version: version.to_owned(),
            no_clone: None,
            no_logical: Some("it has a spatial table".to_owned()),
            tools: vec![
                BackupToolInfo { method: CopyMethod::Xtrabackup, found },
                BackupToolInfo { method: CopyMethod::Mariabackup, found: maria },
            ],
        }
    }

    #[test]
    fn clone_first_then_the_tool_that_suits() {
        let (mut donor, mut here) =
            (side("d", "8.4.3", Some("8.4.0-1")), side("r", "8.4.3", Some("8.4.0-1")));
        assert_eq!(choose_copy_method(None, &donor, &here), Ok(CopyMethod::Clone));
        assert_eq!(
            choose_copy_method(Some(CopyMethod::Xtrabackup), &donor, &here),
            Ok(CopyMethod::Xtrabackup)
        );
        here.no_clone = Some("it has no plugin".to_owned());
        assert_eq!(choose_copy_method(None, &donor, &here), Ok(CopyMethod::Xtrabackup));
        let why =
            choose_copy_method(Some(CopyMethod::Clone), &donor, &here).expect_err("not by CLONE").to_string();
        assert!(why.contains("r: it has no plugin") && why.contains("--method xtrabackup"), "{why}");
        donor.tools.clear();
        let why = choose_copy_method(None, &donor, &here).expect_err("no way").to_string();
        assert!(
            why.contains("r: it has no plugin") && why.contains("d: its agent does not support"),
            "{why}"
        );
    }

    #[test]
    fn point_releases_matter_to_clone_before_8_0_37() {
        for (donor, here, is_clone) in [
            ("8.0.36-28", "8.0.36", true),
            ("8.0.36", "8.0.40", false),
            ("8.0.37", "8.0.45", true),
            ("8.4.0", "8.4.7", true),
            ("8.0.36", "", true),
        ] {
            let tool = Some("8.0.35-30");
            let method = choose_copy_method(None, &side("d", donor, tool), &side("r", here, tool));
            assert_eq!(
                method,
                Ok(if is_clone { CopyMethod::Clone } else { CopyMethod::Xtrabackup }),
                "{donor} to {here}"
            );
        }
        let why = choose_copy_method(None, &side("d", "8.0.36", None), &side("r", "8.0.40", None))
            .expect_err("no tool")
            .to_string();
        assert!(why.contains("the same point release") && why.contains("install it"), "{why}");
    }

    #[test]
    fn reports_missing_tools_per_host() {
        let (donor, here) = (side("d", "9.7.4", None), side("r", "9.7.4", None));
        let why =
            choose_copy_method(Some(CopyMethod::Xtrabackup), &donor, &here).expect_err("none").to_string();
        assert!(why.contains("d: xtrabackup is not") && why.contains("r: xtrabackup is not"), "{why}");
        let other = side("r", "9.7.4", Some("8.0.35-30"));
        let why =
            choose_copy_method(Some(CopyMethod::Xtrabackup), &side("d", "9.7.4", Some("9.7.0-1")), &other)
                .expect_err("8.0")
                .to_string();
        assert!(why.contains("r: its xtrabackup is 8.0.35-30") && why.contains("series 9.7"), "{why}");
    }

    #[test]
    fn tools_must_match_server_family() {
        let (donor, here) = (side("d", "9.7.4", None), side("r", "9.7.4", None));
        let why =
            choose_copy_method(Some(CopyMethod::Mariabackup), &donor, &here).expect_err("MySQL").to_string();
        assert!(why.contains("MariaDB only") && !why.contains("install"), "{why}");
        let (mut donor, mut here) = (side("d", "10.11.19-MariaDB-log", None), side("r", "", None));
        let why = choose_copy_method(None, &donor, &here).expect_err("no tool").to_string();
        assert!(why.contains("d: mariadb-backup is not on PATH") && !why.contains("CLONE"), "{why}");
        let why =
            choose_copy_method(Some(CopyMethod::Xtrabackup), &donor, &here).expect_err("MariaDB").to_string();
        assert!(why.contains("--method mariabackup"), "{why}");
        for side in [&mut donor, &mut here] {
            side.tools[1].found = Ok("10.11.19-MariaDB".to_owned());
        }
        assert_eq!(choose_copy_method(None, &donor, &here), Ok(CopyMethod::Mariabackup));
        here.tools[1].found = Ok("11.4.5-MariaDB".to_owned());
        let why = choose_copy_method(None, &donor, &here).expect_err("another series").to_string();
        assert!(why.contains("does not copy MariaDB 10.11.19") && why.contains("series 10.11"), "{why}");
    }

    #[test]
    fn mysql_5_7_is_not_cloned() {
        let (donor, here) =
            (side("d", "5.7.44-log", Some("2.4.29")), side("r", "5.7.44-log", Some("2.4.29")));
        assert_eq!(choose_copy_method(None, &donor, &here), Ok(CopyMethod::Xtrabackup));
        // A node without data does not know its server's version.
        for here in [side("r", "5.7.44-log", None), side("r", "", None)] {
            let why = choose_copy_method(None, &donor, &here).expect_err("no tool").to_string();
            assert!(why.contains("by xtrabackup: r: xtrabackup is not"), "{why}");
            assert!(!why.contains("CLONE"), "{why}");
        }
    }

    #[test]
    fn a_logical_copy_is_the_last_choice() {
        let current = |id, version, tool| CopyEndpoint { no_logical: None, ..side(id, version, tool) };
        for (version, tool, method) in [
            ("8.4.3", None, CopyMethod::Clone),
            ("5.7.20", Some("2.4.29"), CopyMethod::Xtrabackup),
            ("5.7.20", None, CopyMethod::Logical),
            ("10.11.19-MariaDB", None, CopyMethod::Logical),
        ] {
            assert_eq!(
                choose_copy_method(None, &current("d", version, tool), &current("r", version, tool)),
                Ok(method)
            );
        }
        let why = choose_copy_method(None, &side("d", "5.7.44", None), &current("r", "", None))
            .expect_err("an old donor")
            .to_string();
        assert!(why.contains("by logical: d: it has a spatial table"), "{why}");
    }

    #[test]
    fn xtrabackup_before_8_0_34_refuses_a_newer_point_release() {
        for (tool, suits) in [("8.0.30-23", false), ("8.0.32-26", true), ("8.0.35-30", true)] {
            let host = side("d", "8.0.32-24", Some(tool));
            assert_eq!(
                choose_copy_method(Some(CopyMethod::Xtrabackup), &host, &host).is_ok(),
                suits,
                "{tool}"
            );
        }
        assert!(!predates_server("8.0.34-29", "8.0.40"));
    }

    #[test]
    fn xtrabackup_must_match_server_series() {
        let suits = |tool, server| tool_suits(CopyMethod::Xtrabackup, tool, server);
        assert!(suits("8.0.35-30", "8.0.36-28") && suits("9.1.0-1", "9.0.1") && suits("x", "8.0.1"));
        assert!(suits("2.4.29", "5.7.44-log") && !suits("2.4.29", "8.0.36") && !suits("8.0.35-30", "5.7.44"));
        assert!(!suits("8.0.35-30", "8.4.3") && !suits("8.4.0-1", "8.0.36") && !suits("9.0.0", "9.1.0"));
    }
}
