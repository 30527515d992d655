//! Detects a duplicate `server_uuid`, caused by copying a data directory or a host. Both servers then assign the same
//! GTIDs to different transactions, which no comparison can detect (F2, V3).

use xenon_gtid::Uuid;

/// The duplicate `server_uuid` and the other node that has it, once detected.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DuplicateUuid(Option<(Uuid, String)>);

impl DuplicateUuid {
    /// Compares the local UUID with the leader's. A match is remembered until the local UUID changes, because the
    /// leader is gone by the time of an election.
    pub fn note(&mut self, own: Uuid, leader: Option<(&str, Uuid)>) {
        if self.0.as_ref().is_some_and(|(uuid, _)| *uuid != own) {
            self.0 = None;
        }
        if let Some((node, _)) = leader.filter(|(_, uuid)| *uuid == own) {
            self.0 = Some((own, node.to_owned()));
        }
    }

    /// Why this server could not be a primary; `None` when it could.
    pub fn unfit(&self) -> Option<String> {
        let (uuid, node) = self.0.as_ref()?;
        Some(format!(
            "its server_uuid, {uuid}, is that of the server of {node}, too (a copied data directory), so its GTIDs are \
             unreliable. Run xenoncli rebuild --force there to give it consistent data and a server_uuid of \
             its own"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_uuid_is_remembered_without_leader() {
        let uuid = |last: u8| format!("3e11fa47-71ca-11e1-9e33-c80aa942956{last}").parse().expect("a uuid");
        let mut duplicate = DuplicateUuid::default();
        duplicate.note(uuid(1), Some(("db1:8801", uuid(2))));
        assert_eq!(duplicate.unfit(), None);
        duplicate.note(uuid(1), Some(("db1:8801", uuid(1))));
        duplicate.note(uuid(1), None);
        duplicate.note(uuid(1), Some(("db2:8801", uuid(2))));
        assert!(duplicate.unfit().is_some_and(|why| why.contains("db1:8801")));
        duplicate.note(uuid(3), None);
        assert_eq!(duplicate.unfit(), None);
    }
}
