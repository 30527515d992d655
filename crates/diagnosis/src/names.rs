//! Decides which short names may stand for an endpoint.

use std::collections::{BTreeMap, BTreeSet};

/// Takes each member's endpoint and name, and returns the names by endpoint. It leaves out a name that is also another
/// member's name or host, because an operator would act on the wrong node.
pub fn unambiguous_names<'a>(
    members: impl Iterator<Item = (&'a str, Option<&'a str>)> + Clone,
) -> BTreeMap<String, String> {
    let mut by_word: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (id, name) in members.clone() {
        let host = id.rsplit_once(':').map(|(host, _)| host);
        for word in [name, host].into_iter().flatten() {
            by_word.entry(word.to_ascii_lowercase()).or_default().insert(id);
        }
    }
    let is_clear = |name: &&str| by_word.get(&name.to_ascii_lowercase()).is_some_and(|ids| ids.len() == 1);
    members.filter_map(|(id, name)| Some((id.to_owned(), name.filter(is_clear)?.to_owned()))).collect()
}
