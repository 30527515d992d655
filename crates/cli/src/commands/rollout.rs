//! The checks of the Helm chart's hook. Unlike the templates, the hook also runs before a rollback and under Argo CD.

use crate::failure::{Failure, Outcome};
use anyhow::Context;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;

/// The description of the deployed revision is beside that of the wanted one.
const DEPLOYED_FILE: &str = "deployed.json";

/// A revision of a release.
#[derive(Debug, Deserialize)]
pub(super) struct Revision {
    /// The values that Kubernetes or the cluster cannot change.
    fixed: BTreeMap<String, String>,
    /// The digest of the pod template.
    pods: String,
    /// The fixed values of a StatefulSet that the operator has deleted in order to change them.
    #[serde(default)]
    replaces: Option<BTreeMap<String, String>>,
    /// The operator accepts the loss of the quorum.
    #[serde(default)]
    force: bool,
}

/// The change from the deployed revision, if that is known, to the wanted one.
pub(super) struct Rollout {
    wanted: Revision,
    deployed: Option<Revision>,
}

impl Rollout {
    pub(super) fn read(path: &Path) -> Outcome<Self> {
        let read = |path: &Path| -> anyhow::Result<Revision> {
            let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
            serde_json::from_slice(&bytes).with_context(|| format!("{} is not valid", path.display()))
        };
        let deployed = path.with_file_name(DEPLOYED_FILE);
        let deployed = if deployed.try_exists()? { Some(read(&deployed)?) } else { None };
        Ok(Self { wanted: read(path)?, deployed })
    }

    pub(super) fn require_same_fixed_values(&self) -> Outcome {
        let Some(deployed) = &self.deployed else { return Ok(()) };
        if self.wanted.replaces.as_ref() == Some(&deployed.fixed) {
            return Ok(());
        }
        let is_changed = |(name, value): &(&String, &String)| {
            self.wanted.fixed.get(*name).is_some_and(|new| new != *value)
        };
        let Some((name, value)) = deployed.fixed.iter().find(is_changed) else { return Ok(()) };
        Err(refusal(
            &format!("{name} must stay {value:?}"),
            "upgrade with that value instead; for a larger size, see \"Enlarge the volumes\" in the manual",
        ))
    }

    /// Returns whether the operator accepts the loss of the quorum.
    pub(super) fn is_forced(&self) -> bool {
        self.wanted.force
    }

    /// Returns whether the quorum must survive the replacement of the pods.
    pub(super) fn needs_spare_vote(&self) -> bool {
        !self.wanted.force && self.deployed.as_ref().is_none_or(|deployed| deployed.pods != self.wanted.pods)
    }
}

/// Returns the error that stops a rollout. The hook cannot tell an upgrade from a rollback, so the hint covers both.
pub(super) fn refusal(reason: &str, remedy: &str) -> Failure {
    Failure::new(format!("{reason}; nothing was changed")).hint(format!(
        "{remedy}. After a refused rollback, Helm accepts no upgrade until you roll back to the revision that `helm history` shows as deployed"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn rollout(wanted: Value) -> Rollout {
        let deployed = serde_json::from_value(json!({"fixed": {"size": "20"}, "pods": "a"})).unwrap();
        Rollout { wanted: serde_json::from_value(wanted).unwrap(), deployed: Some(deployed) }
    }

    #[test]
    fn a_fixed_value_changes_only_in_place_of_the_deployed_one() {
        for (size, replaces, is_accepted) in
            [("20", None, true), ("10", None, false), ("30", Some("20"), true), ("15", Some("10"), false)]
        {
            let replaces = replaces.map(|size| json!({"size": size}));
            let rollout = rollout(json!({"fixed": {"size": size}, "pods": "a", "replaces": replaces}));
            assert_eq!(rollout.require_same_fixed_values().is_ok(), is_accepted, "{size}");
        }
    }

    #[test]
    fn only_new_pods_need_a_spare_vote() {
        for (pods, force, expected) in [("a", false, false), ("b", false, true), ("b", true, false)] {
            assert_eq!(
                rollout(json!({"fixed": {}, "pods": pods, "force": force})).needs_spare_vote(),
                expected
            );
        }
    }
}
