//! Members that were declared lost, and the data that rebuilds have removed from the cluster and kept.

use crate::{Cluster, Finding, State};
use xenon_api::{Code, Command, KeptDirectory, NodeStatus, Warning};
use xenon_election::NodeId;

impl Cluster<'_> {
    /// Returns the command that adds a removed node again. The members of a lost site return together.
    pub fn way_back(&self, id: &NodeId) -> Command {
        let mut lost =
            self.leader().and_then(|leader| leader.sites.as_ref()).into_iter().flat_map(|it| &it.lost);
        match lost.find(|(_, nodes)| nodes.contains(id)) {
            Some((site, _)) => Command::RejoinSite { site: site.clone() },
            None => Command::AddMember { node: id.to_string() },
        }
    }

    /// Returns whether the leader reports the same returned member. Only the leader knows that member's commits.
    pub(crate) fn leader_says_more(&self, status: &NodeStatus, warning: &Warning) -> bool {
        let is_same = |other: &Warning| other.code == warning.code && other.subject == warning.subject;
        warning.code == Code::LostMemberReturned
            && self
                .leader()
                .is_some_and(|leader| leader.id != status.id && leader.findings.iter().any(is_same))
    }
}

/// Returns a note for each kept directory of a node.
pub(crate) fn kept_data(status: &NodeStatus) -> impl Iterator<Item = Finding> {
    status.kept.iter().map(|KeptDirectory { path, commits }| {
        let path = path.display().to_string();
        let what = match commits {
            Some(commits) => format!(
                "had {commits}. They are kept in {path}, and summary.txt there says which of them to repeat, and how"
            ),
            None => format!(
                "keeps its data from before a rebuild in {path}, which may have rows that the cluster lacks"
            ),
        };
        let text = format!("{what}. To end this note, move or delete that directory");
        Finding::of_node(State::Healthy, &status.id, Code::DataKept.warning(text).about(path))
    })
}
