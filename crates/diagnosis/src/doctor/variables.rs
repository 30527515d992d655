//! Checks a server's global variables against the recommended settings.

use super::{CheckContext, Findings};
use xenon_api::Level;
use xenon_options::{Condition, SETTINGS, Setting, Severity, Template};
use xenon_plan::ServerSettings;

pub(super) fn check(server: &ServerSettings, check_context: &CheckContext, found: &mut Findings) {
    let template = Template::of(&server.dialect());
    // The node reports some of these itself, such as skipped errors.
    let reported: Vec<String> = found.0.iter().map(|(check, ..)| check.clone()).collect();
    for setting in SETTINGS.iter().filter(|setting| setting.templates.contains(&template)) {
        if holds(setting.condition, server, check_context)
            && !reported.iter().any(|check| check == setting.check)
        {
            check_one(setting, server, template, check_context.leads, found);
        }
    }
    if check_context.agent_purges {
        found.ok("binlog-expiry", "the agent purges binary logs that every member has executed");
    }
}

/// Points a finding's hint at xenon.json if the bad value is set there, because that overrides the option file.
pub fn blame_role_variables(config: &xenon_config::Config, found: &mut Findings) {
    let roles =
        [("master-sysvars", &config.mysql.master_sysvars), ("slave-sysvars", &config.mysql.slave_sysvars)];
    for (check, _, _, hint) in found.0.iter_mut().filter(|(_, level, ..)| *level != Level::Ok) {
        let Some(setting) = SETTINGS.iter().find(|setting| setting.check == check.as_str()) else { continue };
        let culprits: Vec<String> = roles
            .iter()
            .flat_map(|(key, list)| list.iter().map(move |it| (key, it)))
            .filter(|(_, it)| setting.names().any(|name| name.eq_ignore_ascii_case(&it.name)))
            .filter(|(_, it)| !it.value.eq_ignore_ascii_case("default") && !setting.accepts(&it.value))
            .map(|(key, it)| format!("{it} from mysql.{key}"))
            .collect();
        if !culprits.is_empty() {
            *hint = format!(
                "remove {} in xenon.json and restart the agent; then: {hint}",
                culprits.join(" and ")
            );
        }
    }
}

fn check_one(
    setting: &Setting,
    server: &ServerSettings,
    template: Template,
    leads: bool,
    found: &mut Findings,
) {
    let Some((name, value)) = setting.names().find_map(|name| Some((name, server.variables.get(name)?)))
    else {
        // Variables that the option file does not set may exist in some versions only.
        if setting.in_file.contains(&template) && setting.severity != Severity::Note {
            let text = format!("this server has no variable {}", setting.name);
            found.add(setting.check, Level::Unknown, text, "use a supported version of MySQL or MariaDB");
        }
        return;
    };
    if setting.accepts(value) {
        return found.ok(setting.check, format!("{name} is {value}"));
    }
    let text = format!("{name} is {value}: {}", setting.risk);
    let level = match (setting.severity, leads) {
        (Severity::Note, _) => return found.ok(setting.check, text),
        (Severity::Warning, _) | (Severity::ErrorOnPrimary, false) => Level::Warn,
        (Severity::Error, _) | (Severity::ErrorOnPrimary, true) => Level::Error,
    };
    found.add(setting.check, level, text, setting.hint(name, template));
}

fn holds(condition: Condition, server: &ServerSettings, check_context: &CheckContext) -> bool {
    let variable = |name: &str| server.variables.get(name);
    match condition {
        Condition::Always => true,
        Condition::Primary => check_context.leads,
        Condition::ServerPurges => !check_context.agent_purges,
        Condition::ParallelApplier => variable("replica_parallel_workers")
            .or_else(|| variable("slave_parallel_workers"))
            .is_some_and(|threads| threads.parse().is_ok_and(|threads: u32| threads > 1)),
        Condition::MemoryForAppliers => {
            check_context.has_applier_memory
                && (server.dialect().is_mariadb() || server.dialect().applies_in_parallel_by_default())
        }
    }
}
