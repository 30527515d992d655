//! L5: ensures that a member's server always starts read-only, without replication, and with its relay logs.
//!
//! `SET PERSIST` overrides both the option file and the command line. The agent therefore persists these variables for
//! starts by other programs, and corrects the persisted values before its own.

use std::collections::BTreeMap;

/// A variable's names, newest first, and its required value at startup.
struct Startup {
    names: &'static [&'static str],
    value: &'static str,
}

const STARTUP: [Startup; 5] = [
    Startup { names: &["super_read_only"], value: ON },
    Startup { names: &["read_only"], value: ON },
    Startup { names: &["skip_replica_start", "skip_slave_start"], value: ON },
    Startup { names: &["relay_log_recovery"], value: OFF },
    // Group Replication would open its own primary. The plugin's default is ON.
    Startup { names: &["group_replication_start_on_boot"], value: OFF },
];
const ON: &str = "ON";
const OFF: &str = "OFF";

/// A variable that must be persisted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ToPersist {
    /// The name of the variable.
    pub name: &'static str,
    /// The required value.
    pub value: &'static str,
    /// The opposite value is persisted now, and would take effect at a restart.
    pub contradicted: bool,
}

/// Returns all names of the variables with a required startup value.
pub fn startup_names() -> impl Iterator<Item = &'static str> {
    STARTUP.iter().flat_map(|startup| startup.names).copied()
}

/// Returns a variable's required startup value, if it has one.
pub fn startup_value(name: &str) -> Option<&'static str> {
    STARTUP.iter().find(|startup| startup.names.contains(&name)).map(|startup| startup.value)
}

/// Returns whether MySQL reads the boolean `value` as `to`.
pub fn is_switched(value: &str, to: &str) -> bool {
    let on = ["1", "ON", "TRUE", "YES"].iter().any(|word| value.eq_ignore_ascii_case(word));
    on == (to == ON)
}

/// Returns the variables to persist. `persisted` maps the [`startup_names`] that the server knows to their persisted
/// values.
pub fn to_persist(persisted: &BTreeMap<String, Option<String>>) -> Vec<ToPersist> {
    let missing = |startup: &Startup| {
        let known: Vec<_> =
            startup.names.iter().filter_map(|name| Some((*name, persisted.get(*name)?.as_deref()))).collect();
        let (name, _) = known.first()?;
        let contradicted =
            known.iter().any(|(_, value)| value.is_some_and(|value| !is_switched(value, startup.value)));
        // The server does not always persist both names of a variable.
        let is_there = known.iter().any(|(_, value)| value.is_some());
        (contradicted || !is_there).then_some(ToPersist { name, value: startup.value, contradicted })
    };
    STARTUP.iter().filter_map(missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(persisted: &[(&str, Option<&str>)]) -> Vec<(&'static str, bool)> {
        let persisted =
            persisted.iter().map(|(name, value)| ((*name).to_owned(), value.map(str::to_owned))).collect();
        to_persist(&persisted).into_iter().map(|found| (found.name, found.contradicted)).collect()
    }

    #[test]
    fn persists_missing_or_wrong_values() {
        assert_eq!(
            missing(&[
                ("super_read_only", None),
                ("read_only", Some("OFF")),
                ("relay_log_recovery", Some("OFF"))
            ]),
            [("super_read_only", false), ("read_only", true)]
        );
        assert_eq!(
            missing(&[("super_read_only", Some("1")), ("relay_log_recovery", Some("on"))]),
            [("relay_log_recovery", true)]
        );
    }

    #[test]
    fn persists_newest_supported_alias() {
        assert_eq!(missing(&[("skip_slave_start", None)]), [("skip_slave_start", false)]);
        let both = |new, old| missing(&[("skip_replica_start", new), ("skip_slave_start", old)]);
        assert_eq!(both(None, None), [("skip_replica_start", false)]);
        assert_eq!(both(Some("ON"), None), []);
        assert_eq!(both(Some("ON"), Some("OFF")), [("skip_replica_start", true)]);
    }
}
