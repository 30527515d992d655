//! Reports MariaDB's stored objects that run with a privilege to write on a replica.

use super::Findings;
use xenon_api::Level;
use xenon_plan::{PrivilegedObject, SqlError};

const CHECK: &str = "privileged-definers";
const NAMED_MAX: usize = 20;

/// Reports the privileged objects, or that they could not be listed.
pub fn check(objects: Result<Vec<PrivilegedObject>, SqlError>, found: &mut Findings) {
    let objects = match objects {
        Ok(objects) if objects.is_empty() => {
            return found.ok(CHECK, "no routine, trigger, view or event has a definer that passes read_only");
        }
        Ok(objects) => objects,
        Err(error) => {
            return found.add(
                CHECK,
                Level::Unknown,
                error.to_string(),
                "check the DEFINER columns of ROUTINES, TRIGGERS, VIEWS and EVENTS in information_schema",
            );
        }
    };
    let mut names: Vec<String> = objects
        .iter()
        .take(NAMED_MAX)
        .map(|PrivilegedObject { kind, name, definer }| format!("{kind} {name} ({definer})"))
        .collect();
    if objects.len() > NAMED_MAX {
        names.push(format!("and {} more", objects.len() - NAMED_MAX));
    }
    found.add(
        CHECK,
        Level::Warn,
        format!(
            "these objects run as a definer that may pass read_only, and a write on a replica makes it INVALID: {}",
            names.join(", ")
        ),
        "on the primary, recreate them with a DEFINER account without READ_ONLY ADMIN (or SUPER, before 10.11), or give \
         routines and views SQL SECURITY INVOKER",
    );
}
