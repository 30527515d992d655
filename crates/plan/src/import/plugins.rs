//! Finds the options that give a node the authentication plugins of another server's accounts.

use super::settings::option_line;
use super::{ImportFacts, is_provider_account};
use std::collections::BTreeSet;
use xenon_dialect::Dialect;

/// The option that loads one more library.
pub const LOAD_OPTION: &str = "plugin_load_add";
/// MySQL 8.4 has this plugin built in, but switched off. Its option has the same name.
const NATIVE: &str = "mysql_native_password";

/// Returns the lines of an option file with which a new server can authenticate the source's accounts.
///
/// `loads` says whether that server's options already name a library.
pub fn lines_for_new_server(
    source: &ImportFacts,
    node: Dialect,
    loads: impl Fn(&str) -> bool,
) -> Vec<String> {
    let accounts = source.accounts.iter().filter(|account| !is_provider_account(&account.user));
    let is_missing = |plugin: &&str| match source.plugins.get(*plugin) {
        Some(Some(library)) => !loads(library),
        Some(None) => true,
        // The source itself cannot authenticate these accounts.
        None => false,
    };
    lines(source, node, accounts.map(|account| account.plugin.as_str()).filter(is_missing))
}

/// Returns the lines that load those of these plugins for which the node has an option.
pub(super) fn lines<'a>(
    source: &ImportFacts,
    node: Dialect,
    plugins: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    let is_native_optional = node.has_native_password() && !node.has_native_password_by_default();
    let line = |plugin| match source.plugins.get(plugin) {
        Some(Some(library)) => Some(option_line(LOAD_OPTION, library)),
        // Without the prefix, the next series would not start.
        _ if plugin == NATIVE && is_native_optional => Some(format!("loose_{NATIVE} = ON")),
        _ => None,
    };
    Vec::from_iter(plugins.filter_map(line).collect::<BTreeSet<_>>())
}
