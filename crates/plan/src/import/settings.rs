//! Compares the settings of a source and a node, so that the application meets the same server after the cutover.
//!
//! Every setting that the source has chosen is compared, except those of [`OF_THE_HOST`]. A list of settings to compare
//! would miss some.

use super::{ImportFacts, LISTED_MAX, Risk};
use crate::brief_list;
use std::collections::BTreeMap;
use xenon_dialect::Dialect;

/// The settings that belong to a host's files, network, memory or logs, to replication, or to the program itself. A `*`
/// at either end stands for any text.
const OF_THE_HOST: &str = "\
    *dir *_directory *_directories *_file *_path *socket* secure_file_priv persist* plugin_* core_file hostname \
    *version* have_* license build_id large_* locked_in_memory lower_case_file_system ignore_* *time_zone \
    character_set_client character_set_connection character_set_results character_set_database character_set_system \
    collation_connection collation_database storage_engine \
    \
    port *_port bind_address skip_* admin_* extra_* mysqlx* ssl* tls_* report_* proxy_* back_log keyring_* *_key_management_* \
    *encrypt* *_password *secret* *_token *_pwd s3_* rds* aurora* aws_* cloudsql* \
    \
    server_* gtid_* enforce_gtid_consistency log_* *binlog* expire_logs_days *relay_log* replica* *_replica* *slave* \
    master_* source_* rpl_* sync_* group_replication_* wsrep_* clone_* transaction_write_set_extraction general_log* \
    *read_only offline_mode event_scheduler \
    \
    *_cache* key_buffer_size aria_* *_threads *_instances thread_* open_files_limit performance_schema* temptable_* \
    innodb_buffer_pool_* innodb_dedicated_server innodb_log_* innodb_redo_log_* innodb_undo_* innodb_flush* \
    innodb_doublewrite* innodb_io_capacity* innodb_max_dirty_* innodb_numa_* innodb_open_files innodb_use_* \
    innodb_page_cleaners innodb_adaptive_hash_index_cells innodb_force_* innodb_fast_shutdown innodb_monitor_* innodb_ft_aux_table";

/// The settings that change results or logins. They are compared even at their defaults, which differ between series.
const VISIBLE: &str = "\
    sql_mode old_mode old character_set_server collation_server character_set_collations default_collation_for_utf8mb4 \
    explicit_defaults_for_timestamp transaction_isolation innodb_snapshot_isolation autocommit completion_type \
    div_precision_increment default_week_format lc_time_names block_encryption_mode default_regex_flags \
    default_storage_engine innodb_strict_mode innodb_page_size innodb_default_row_format innodb_rollback_on_timeout \
    ft_min_word_len ft_max_word_len ft_boolean_syntax ft_stopword_file innodb_ft_min_token_size \
    innodb_ft_max_token_size innodb_ft_enable_stopword innodb_ft_server_stopword_table ngram_token_size \
    innodb_ft_user_stopword_table \
    sql_auto_is_null sql_select_limit sql_safe_updates sql_require_primary_key sql_generate_invisible_primary_key \
    foreign_key_checks check_constraint_checks init_connect mandatory_roles activate_all_roles_on_login \
    check_proxy_users partial_revokes lower_case_table_names";

/// Limits and permissions. They are visible too, but only where the node allows less than the source.
const LIMITS: &str = "\
    max_connections max_allowed_packet group_concat_max_len max_sort_length max_sp_recursion_depth max_heap_table_size \
    cte_max_recursion_depth max_recursive_iterations max_prepared_stmt_count local_infile \
    log_bin_trust_function_creators";

/// Restrictions that 0 or OFF lifts. They are visible where the node is stricter than the source.
const RESTRICTIONS: &str = "require_secure_transport default_password_lifetime max_user_connections max_execution_time max_statement_time";

/// Some servers refuse to start with these variables in an option file.
const WITHOUT_OPTION: &str = "\
    sql_auto_is_null sql_big_selects sql_buffer_result sql_log_off sql_notes sql_quote_show_create sql_safe_updates \
    sql_select_limit sql_warnings sql_if_exists *_checks profiling default_collation_for_utf8mb4";

/// MySQL 5.7 does not say which settings were chosen. These defaults of 5.7.20 have changed since.
const FORMER_DEFAULTS: [(&str, &str); 4] = [
    ("innodb_autoinc_lock_mode", "1"),
    ("max_error_count", "64"),
    ("max_length_for_sort_data", "1024"),
    ("optimizer_trace_max_mem_size", "16384"),
];

/// The modes that MySQL 8.0 has removed.
const RETIRED_MODES: &str = "NO_AUTO_CREATE_USER NO_FIELD_OPTIONS NO_KEY_OPTIONS NO_TABLE_OPTIONS DB2 MAXDB MSSQL \
    MYSQL323 MYSQL40 ORACLE POSTGRESQL";

/// Returns the Unix times at which two zones are compared: every 14 days from 2000 to 2037.
pub fn zone_samples() -> impl Iterator<Item = i64> {
    (946_684_800..2_140_000_000).step_by(14 * 86_400)
}

/// The settings that a node's server has, or would start with.
#[derive(Debug, Clone, Copy)]
pub struct NodeSettings<'a> {
    /// The family and version.
    pub dialect: Dialect,
    /// The global variables.
    pub variables: &'a BTreeMap<String, String>,
    /// The offsets of the effective time zone at [`zone_samples`], in seconds.
    pub zone_offsets: &'a [i32],
}

/// A setting in which a node differs from the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The name, the description and the remedy.
    pub risk: Risk,
    /// The line of an option file that removes the difference.
    pub line: Option<String>,
    /// The difference changes results or logins.
    pub is_visible: bool,
}

/// Lists the differences.
pub fn compare(source: &ImportFacts, node: NodeSettings) -> Vec<Difference> {
    let variables = source.variables.keys().filter_map(|name| compare_variable(source, node, name));
    variables.chain(compare_zones(source, node)).chain(compare_name_lookups(source, node)).collect()
}

/// Lists the differences between a primary and a node that joins it. These include the limits that the primary has lowered,
/// because the members of a cluster take turns.
pub fn compare_members(primary: &ImportFacts, node: NodeSettings) -> Vec<Difference> {
    let lowered = LIMITS.split_ascii_whitespace().filter_map(|name| {
        let wanted = primary.variables.get(name)?;
        let actual = node.variables.get(name)?;
        let is_lower = is_chosen(primary, name) && number(wanted) < number(actual);
        let what = format!("{name} is '{wanted}' on the primary, and '{actual}' on the node");
        is_lower.then(|| with_line(name, what, option_line(name, wanted)))
    });
    compare(primary, node).into_iter().chain(lowered).collect()
}

/// Returns the settings that the source has chosen and the node does not know, such as those of plugins.
pub(super) fn unknown_to<'a>(node: &ImportFacts, source: &'a ImportFacts) -> Vec<&'a String> {
    let chosen = source.chosen.iter().flatten().filter(|name| source.variables.contains_key(*name));
    chosen.filter(|name| !node.variables.contains_key(*name) && !is_in(OF_THE_HOST, name)).collect()
}

/// Returns the variables whose differences between two servers an application would notice. `init_connect` is left out,
/// because it may hold a secret.
pub fn noticeable(variables: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let is_noticeable = |name: &str| {
        name != "init_connect" && [VISIBLE, LIMITS, RESTRICTIONS].iter().any(|names| is_in(names, name))
    };
    let mut found = BTreeMap::new();
    for (name, value) in variables {
        let name = if name == "tx_isolation" { "transaction_isolation" } else { name };
        if is_noticeable(name) {
            found.insert(name.to_owned(), value.replace("utf8mb3", "utf8"));
        }
    }
    found
}

fn compare_variable(source: &ImportFacts, node: NodeSettings, name: &str) -> Option<Difference> {
    let actual = node.variables.get(name)?;
    let wanted = value_for_node(source, node, name)?;
    if canonical(&wanted) == canonical(actual) {
        return None;
    }
    if is_in(LIMITS, name) && number(actual) >= number(&wanted) {
        return None;
    }
    let allowed = |value| if number(value) == 0.0 { f64::INFINITY } else { number(value) };
    let is_stricter = is_in(RESTRICTIONS, name) && allowed(actual) < allowed(&wanted);
    let is_visible = is_stricter || is_in(VISIBLE, name) || is_in(LIMITS, name);
    // A file of the source's host may not exist on the node's.
    let is_file = wanted.starts_with('/') && name != "init_connect" || wanted == "(built-in)";
    if !is_visible && (is_file || is_in(OF_THE_HOST, name) || !is_chosen(source, name)) {
        return None;
    }
    let what = format!("{name} is '{}' on the source, and '{actual}' on the node", source.variable(name));
    if is_file || is_in(WITHOUT_OPTION, name) {
        let remedy = "give each node the source's value, and any file that it names".to_owned();
        return Some(Difference {
            risk: Risk { name: name.to_owned(), what, remedy },
            line: None,
            is_visible,
        });
    }
    Some(Difference { is_visible, ..with_line(name, what, option_line(name, &wanted)) })
}

/// Returns the source's value without the parts that the node's series rejects, or `None` if nothing is left to set.
fn value_for_node(source: &ImportFacts, node: NodeSettings, name: &str) -> Option<String> {
    let value = source.variable(name);
    if name == "sql_mode" && source.dialect.has_retired_sql_modes() && !node.dialect.has_retired_sql_modes() {
        return Some(Vec::from_iter(value.split(',').filter(|mode| !is_in(RETIRED_MODES, mode))).join(","));
    }
    if name == "optimizer_switch" {
        let actual: BTreeMap<_, _> =
            node.variables.get(name)?.split(',').filter_map(|it| it.split_once('=')).collect();
        let differs = |flag: &&str| {
            flag.split_once('=').is_some_and(|(key, state)| actual.get(key).is_some_and(|own| *own != state))
        };
        let flags = Vec::from_iter(value.split(',').filter(differs));
        return (!flags.is_empty()).then(|| flags.join(","));
    }
    Some(value.to_owned())
}

fn is_chosen(source: &ImportFacts, name: &str) -> bool {
    match &source.chosen {
        Some(chosen) => chosen.contains(name),
        None => !FORMER_DEFAULTS.contains(&(name, source.variable(name))),
    }
}

/// Compares the offsets, because `SYSTEM` means something else on each host.
fn compare_zones(source: &ImportFacts, node: NodeSettings) -> Option<Difference> {
    let (old, new) = source.zone_offsets.iter().zip(node.zone_offsets).rfind(|(old, new)| old != new)?;
    let zone = source.variable("time_zone");
    let is_system = zone == "SYSTEM";
    let what = format!(
        "the source's time zone, {}, is at {} when the node's is at {}, so TIMESTAMP values and NOW() would shift",
        if is_system { source.variable("system_time_zone") } else { zone },
        offset_text(*old),
        offset_text(*new)
    );
    if !is_system {
        return Some(with_line("time_zone", what, option_line("default_time_zone", zone)));
    }
    if source.zone_offsets.iter().all(|offset| offset == old) {
        return Some(with_line("time_zone", what, option_line("default_time_zone", &offset_text(*old))));
    }
    let remedy =
        "give each node's host the zone of the source's (timedatectl set-timezone), and restart mysqld"
            .to_owned();
    Some(Difference {
        risk: Risk { name: "time_zone".to_owned(), what, remedy },
        line: None,
        is_visible: true,
    })
}

fn offset_text(offset_s: i32) -> String {
    let minutes = offset_s.abs() / 60;
    format!("{}{:02}:{:02}", if offset_s < 0 { '-' } else { '+' }, minutes / 60, minutes % 60)
}

fn compare_name_lookups(source: &ImportFacts, node: NodeSettings) -> Option<Difference> {
    let name = "skip_name_resolve";
    if source.variable(name) != "OFF" || node.variables.get(name)? != "ON" {
        return None;
    }
    let by_name: Vec<_> = source.accounts.iter().filter(|account| account.needs_name_lookup()).collect();
    if by_name.is_empty() {
        return None;
    }
    let accounts = brief_list(by_name, LISTED_MAX);
    let what = format!("the node looks up no host names, so {accounts} could not log in over TCP");
    Some(with_line(name, what, option_line(name, "OFF")))
}

fn with_line(name: &str, what: String, line: String) -> Difference {
    let remedy = format!("set this in each node's option file, and restart its mysqld: {line}");
    Difference { risk: Risk { name: name.to_owned(), what, remedy }, line: Some(line), is_visible: true }
}

pub(super) fn option_line(name: &str, value: &str) -> String {
    if !value.is_empty() && value.chars().all(|char| char.is_ascii_alphanumeric() || "_-+:,./".contains(char))
    {
        return format!("{name} = {value}");
    }
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
    format!("{name} = \"{escaped}\"")
}

/// Removes the differences in spelling between series, and between variables and `mysqld --help`.
fn canonical(value: &str) -> String {
    match value {
        "ON" | "TRUE" => "1".to_owned(),
        "OFF" | "FALSE" => "0".to_owned(),
        _ => value.trim_end_matches(".000000").replace("utf8mb3", "utf8"),
    }
}

fn number(value: &str) -> f64 {
    canonical(value).parse().unwrap_or(0.0)
}

fn is_in(patterns: &str, name: &str) -> bool {
    patterns.split_ascii_whitespace().any(|pattern| {
        let text = pattern.trim_matches('*');
        match (pattern.starts_with('*'), pattern.ends_with('*')) {
            (true, true) => name.contains(text),
            (true, false) => name.ends_with(text),
            (false, true) => name.starts_with(text),
            (false, false) => name == text,
        }
    })
}
