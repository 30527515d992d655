//! The description of one recommended setting.

/// One of the recommended option files, each of which suits a range of servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Template {
    /// MySQL 5.7.
    MySql57,
    /// MySQL 8.0, 8.4 and 9. Options that only some of these know are left to the agent's command line, so that the file
    /// stays valid through an upgrade.
    MySql,
    /// MariaDB.
    MariaDb,
}

impl Template {
    /// Returns the template for a server.
    pub fn of(dialect: &xenon_dialect::Dialect) -> Self {
        match dialect {
            _ if dialect.is_mariadb() => Self::MariaDb,
            _ if dialect.is_mysql57() => Self::MySql57,
            _ => Self::MySql,
        }
    }
}

/// How `xenoncli doctor` reports a value that is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The check passes, and its text states the consequence.
    Note,
    /// A warning.
    Warning,
    /// An error on the primary, and a warning on a replica.
    ErrorOnPrimary,
    /// An error.
    Error,
}

/// The situation in which a setting matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// Every server needs it.
    Always,
    /// The server is the primary.
    Primary,
    /// The server has more than one applier thread.
    ParallelApplier,
    /// The host has the memory for many applier threads, and the server keeps their commit order by default.
    MemoryForAppliers,
    /// The agent leaves the purging of binary logs to the server.
    ServerPurges,
}

/// The values that are as good as the recommended one.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Accepts {
    Recommended,
    AnyOf(&'static [&'static str]),
    AllBut(&'static str),
    AtLeast(u64),
    AtMost(u64),
    ZeroOrAtLeast(u64),
}

/// How an operator corrects the setting.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fix {
    Online,
    /// Online, but only together with the other servers, or for new sessions.
    Gradual(&'static str),
    Restart,
    Other(&'static str),
}

/// A server variable and its recommended value.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// The name of the check in the output of `xenoncli doctor`.
    pub check: &'static str,
    /// The name of the variable. Option files use this one.
    pub name: &'static str,
    /// The variable's name from MySQL 8.0.26 on, if it was renamed.
    pub new_name: Option<&'static str>,
    /// The recommended value.
    pub value: &'static str,
    /// The servers on which it is checked.
    pub templates: &'static [Template],
    /// The servers whose option file sets it. The others rely on the server's default or on the agent.
    pub in_file: &'static [Template],
    /// The situation in which it is checked.
    pub condition: Condition,
    /// The severity of another value.
    pub severity: Severity,
    /// The consequence of another value.
    pub risk: &'static str,
    pub(crate) accepts: Accepts,
    pub(crate) fix: Fix,
}

impl Setting {
    /// Returns the names of the variable, newest first.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.new_name.into_iter().chain([self.name])
    }

    /// Returns whether `value`, from a server, an option file or a `SET` statement, is acceptable.
    pub fn accepts(&self, value: &str) -> bool {
        let equals = |other: &str| canonical(value) == canonical(other);
        let at_least = |least| value.parse().is_ok_and(|number: u64| number >= least);
        match self.accepts {
            Accepts::Recommended => equals(self.value),
            Accepts::AnyOf(values) => values.iter().copied().any(equals),
            Accepts::AllBut(wrong) => !equals(wrong),
            Accepts::AtLeast(least) => at_least(least),
            Accepts::AtMost(most) => value.parse().is_ok_and(|number: u64| number <= most),
            Accepts::ZeroOrAtLeast(least) => value == "0" || at_least(least),
        }
    }

    /// Returns whether every member needs an accepted value.
    pub fn is_required_on(&self, template: Template) -> bool {
        let is_error = matches!(self.severity, Severity::Error | Severity::ErrorOnPrimary);
        is_error && self.condition == Condition::Always && self.templates.contains(&template)
    }

    /// Returns whether the variable can be corrected without a restart.
    pub fn changes_online(&self) -> bool {
        matches!(self.fix, Fix::Online | Fix::Gradual(_))
    }

    /// Returns the instructions that correct the variable on a server that calls it `name`.
    pub fn hint(&self, name: &str, template: Template) -> String {
        let line = format!("{name} = {}", self.value);
        // A persisted value overrides the option file.
        let (scope, reset) = match template {
            Template::MySql => ("PERSIST", format!(", RESET PERSIST IF EXISTS {name}")),
            Template::MySql57 | Template::MariaDb => ("GLOBAL", String::new()),
        };
        match self.fix {
            Fix::Online => format!("{line} in the option file, and SET {scope} {line}"),
            Fix::Restart => {
                format!("{line} in the option file{reset}, and restart the server (replicas first)")
            }
            Fix::Gradual(hint) | Fix::Other(hint) => hint.to_owned(),
        }
    }
}

/// Removes the differences in case and between the spellings of a boolean.
fn canonical(value: &str) -> String {
    match value.to_ascii_uppercase().as_str() {
        "ON" | "TRUE" => "1".to_owned(),
        "OFF" | "FALSE" => "0".to_owned(),
        other => other.to_owned(),
    }
}
