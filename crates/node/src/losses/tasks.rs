//! C6: what an operator has to do after members were declared lost.

use std::collections::BTreeSet;
use xenon_api::Command;
use xenon_election::NodeId;

/// Returns the tasks for the failover report. A site is expected to return, with the commits that only it has.
pub(crate) fn tasks_after_loss<'a>(
    lost: &[NodeId],
    site_of: impl Fn(&NodeId) -> Option<&'a str>,
) -> Vec<String> {
    let sites: BTreeSet<&str> = lost.iter().filter_map(&site_of).collect();
    let mut tasks = Vec::new();
    for site in sites {
        let rejoin = Command::RejoinSite { site: site.to_owned() };
        tasks.push(format!(
            "keep clients away from the lost members of site {site}: behind a cut link they can accept writes (split \
             brain)"
        ));
        tasks.push(format!(
            "when they are back: {rejoin}; with --dry-run, it counts the commits that only they have"
        ));
    }
    let others: Vec<&str> = lost.iter().filter(|id| site_of(id).is_none()).map(NodeId::as_str).collect();
    if !others.is_empty() {
        tasks.push(format!(
            "keep {} switched off, or remove their data: if they run in isolation, they can accept writes (split brain)",
            others.join(", ")
        ));
        tasks.push("add new nodes: xenoncli cluster add NODE,NODE".to_owned());
    }
    tasks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_site_is_rejoined_and_not_erased() {
        let lost = ["a:1", "b:1"].map(NodeId::new);
        let of_site = tasks_after_loss(&lost, |_| Some("east")).join("\n");
        assert_eq!(of_site.matches("xenoncli site rejoin east").count(), 1, "{of_site}");
        assert!(!of_site.contains("cluster add") && !of_site.contains("remove their data"), "{of_site}");
        let without_site = tasks_after_loss(&lost, |_| None).join("\n");
        assert!(without_site.contains("keep a:1, b:1 switched off") && without_site.contains("cluster add"));
        assert!(tasks_after_loss(&[], |_| None).is_empty());
    }
}
