//! Plans repairs of the replication account, which replicas, CLONE and checks use.
//!
//! A server may have that user name with several host parts, and picks the best match for a client. The agent therefore
//! maintains the `%` account and every other one that a member can match.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// The host part that matches every client. Members change, so the account is not bound to their addresses.
pub const ANY_HOST: &str = "%";

/// A privilege that the account needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Privilege {
    /// Allows replication. Only this privilege is urgent, because a promotion waits for replicas.
    ReplicationSlave,
    /// Allows reading the log positions.
    ReplicationClient,
    /// Allows cloning the server.
    BackupAdmin,
    /// Allows reading performance_schema.
    SelectPerformanceSchema,
}

impl Privilege {
    /// All privileges that the account needs.
    pub const ALL: [Privilege; 4] = [
        Privilege::ReplicationSlave,
        Privilege::ReplicationClient,
        Privilege::BackupAdmin,
        Privilege::SelectPerformanceSchema,
    ];

    /// The name of the privilege and its scope, as GRANT has them.
    pub fn name_and_scope(self) -> (&'static str, &'static str) {
        match self {
            Privilege::ReplicationSlave => ("REPLICATION SLAVE", "*.*"),
            Privilege::ReplicationClient => ("REPLICATION CLIENT", "*.*"),
            Privilege::BackupAdmin => ("BACKUP_ADMIN", "*.*"),
            Privilege::SelectPerformanceSchema => ("SELECT", "performance_schema.*"),
        }
    }
}

/// One observed account with the replication user's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// The host part: the clients that the account is for.
    pub host: String,
    /// The account has the configured password; also `true` where that cannot be checked.
    pub password_matches: bool,
    /// The account is unlocked, its password never expires, and its logins are not limited.
    pub is_unrestricted: bool,
    /// Privileges that the account lacks.
    pub lacks: Vec<Privilege>,
}

impl Account {
    /// Returns whether a member's login can match this account's host part.
    pub fn is_for_any_of(&self, members: &Members) -> bool {
        self.host == ANY_HOST || members.hosts.iter().flatten().any(|name| host_matches(&self.host, name))
    }
}

/// A change to a replication account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Repair {
    /// Create the account for all hosts.
    Create,
    /// Set the configured password, without expiry, and unlock the account.
    SetPassword {
        /// The host part of the account.
        host: String,
    },
    /// Unlock the account and remove its expiry and login limits, keeping the password.
    Unlock {
        /// The host part of the account.
        host: String,
    },
    /// Grant a privilege.
    Grant {
        /// The host part of the account.
        host: String,
        /// The privilege that it lacks.
        privilege: Privilege,
    },
}

impl fmt::Display for Repair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Repair::Create => write!(f, "created for {ANY_HOST}"),
            Repair::SetPassword { host } => write!(f, "password set for {host}"),
            Repair::Unlock { host } => write!(f, "unlocked, and its password kept from expiring, for {host}"),
            Repair::Grant { host, privilege } => {
                write!(f, "{} granted for {host}", privilege.name_and_scope().0)
            }
        }
    }
}

impl Repair {
    /// Returns the host part of the affected account.
    pub fn host(&self) -> &str {
        match self {
            Repair::Create => ANY_HOST,
            Repair::SetPassword { host } | Repair::Unlock { host } | Repair::Grant { host, .. } => host,
        }
    }
}

/// The members that log in with the replication account.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Members {
    /// The names and addresses of each one's host.
    pub hosts: Arc<[Vec<String>]>,
    /// A member reports that this server refuses its login.
    pub refused: bool,
}

/// Returns the repairs that let all members replicate and copy from this server.
pub fn repairs(accounts: &[Account], members: &Members) -> Vec<Repair> {
    let is_for =
        |account: &Account, host: &[String]| host.iter().any(|name| host_matches(&account.host, name));
    let is_met = |host: &Vec<String>| accounts.iter().any(|account| is_for(account, host));
    let mut repairs = Vec::new();
    if !accounts.iter().any(|account| account.host == ANY_HOST)
        && (members.refused || !members.hosts.iter().all(is_met) || accounts.is_empty())
    {
        repairs.push(Repair::Create);
        repairs
            .extend(Privilege::ALL.map(|privilege| Repair::Grant { host: ANY_HOST.to_owned(), privilege }));
    }
    for account in accounts.iter().filter(|account| account.is_for_any_of(members)) {
        let host = account.host.clone();
        if !account.password_matches {
            repairs.push(Repair::SetPassword { host: host.clone() });
        } else if !account.is_unrestricted || members.refused {
            repairs.push(Repair::Unlock { host: host.clone() });
        }
        let grant = |privilege: &Privilege| Repair::Grant { host: host.clone(), privilege: *privilege };
        repairs.extend(account.lacks.iter().map(grant));
    }
    repairs
}

/// Returns whether an account's host part matches a client's host name or address.
fn host_matches(pattern: &str, host: &str) -> bool {
    if pattern.is_empty() || pattern == ANY_HOST {
        return true;
    }
    if let Some((network, mask)) = pattern.split_once('/') {
        return is_within(network, mask, host);
    }
    is_like(pattern.to_ascii_lowercase().as_bytes(), host.to_ascii_lowercase().as_bytes())
}

/// Matches networks such as `10.0.0.0/255.0.0.0`, `10.0.0.0/8` and `fd00::/8`.
fn is_within(network: &str, mask: &str, host: &str) -> bool {
    let (Ok(network), Ok(host)) = (network.parse::<IpAddr>(), host.parse::<IpAddr>()) else { return false };
    let bits = match mask.parse::<Ipv4Addr>() {
        Ok(mask) => mask.to_bits().leading_ones(),
        Err(_) => mask.parse().unwrap_or(u32::MAX),
    };
    match (network, host) {
        (IpAddr::V4(network), IpAddr::V4(host)) if bits <= 32 => {
            bits == 0 || (network.to_bits() ^ host.to_bits()) >> (32 - bits) == 0
        }
        (IpAddr::V6(network), IpAddr::V6(host)) if bits <= 128 => {
            bits == 0 || (network.to_bits() ^ host.to_bits()) >> (128 - bits) == 0
        }
        _ => false,
    }
}

/// Matches as SQL LIKE does: `%` stands for any characters, `_` for one.
fn is_like(pattern: &[u8], text: &[u8]) -> bool {
    let (mut at, mut here) = (0, 0);
    // The backtracking point: on a mismatch, the last `%` consumes one more character.
    let mut backtrack = None;
    while here < text.len() {
        match pattern.get(at) {
            Some(b'%') => {
                backtrack = Some((at + 1, here));
                at += 1;
            }
            Some(letter) if *letter == b'_' || text.get(here) == Some(letter) => {
                (at, here) = (at + 1, here + 1);
            }
            _ => {
                let Some((behind, from)) = backtrack else { return false };
                backtrack = Some((behind, from + 1));
                (at, here) = (behind, from + 1);
            }
        }
    }
    pattern.iter().skip(at).all(|letter| *letter == b'%')
}

/// Receiver errors for a refused login: wrong password, no account for the host, expired password, locked account,
/// missing authentication plugin, or missing replication privilege. MariaDB answers 1045 or 1698 for an unknown user.
const LOGIN_REFUSED_ERRORS: [u32; 12] =
    [1045, 1130, 1251, 1524, 1698, 1820, 1862, 3118, 3955, ACCOUNT_BLOCKED as u32, 4151, 13120];

/// MariaDB's error for an account with `max_password_errors` failed logins in a row.
pub const ACCOUNT_BLOCKED: u16 = 4150;

/// Whether a receiver with this error (`Last_IO_Errno`) is refused for its account.
pub fn is_refusal(errno: u32) -> bool {
    LOGIN_REFUSED_ERRORS.contains(&errno)
}

/// Accounts are polled, because the server does not report changes.
const CHECK_INTERVAL_MS: u64 = 10_000;
/// The shorter interval while a member's login is refused.
const REFUSED_CHECK_INTERVAL_MS: u64 = 5_000;

/// Tracks the last check of a server's replication accounts, and its warnings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountWatch {
    checked: Option<(u64, Members)>,
    warnings: Vec<String>,
}

impl AccountWatch {
    /// Records a completed check.
    pub fn on_checked(&mut self, now_ms: u64, members: Members, warnings: Vec<String>) {
        self.checked = Some((now_ms, members));
        self.warnings = warnings;
    }

    /// Forces a new check, because the server has changed or a promotion depends on the accounts.
    pub fn forget(&mut self) {
        self.checked = None;
    }

    /// Returns whether a recent check covers these members.
    pub fn is_checked(&self, now_ms: u64, members: &Members) -> bool {
        let Some((at, then)) = &self.checked else { return false };
        let bound_ms = if members.refused { REFUSED_CHECK_INTERVAL_MS } else { CHECK_INTERVAL_MS };
        let has_changed = members.refused && !then.refused || members.hosts != then.hosts;
        !has_changed && now_ms.saturating_sub(*at) < bound_ms
    }

    /// Returns the warnings of the last check.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

/// A repair that the server rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The repair that was tried.
    pub repair: Repair,
    /// The server's error number; 0 when it gave none.
    pub code: u16,
    /// The server's error message.
    pub answer: String,
}

/// ER_NOT_VALID_PASSWORD, ER_CREDENTIALS_CONTRADICT_TO_HISTORY.
const PASSWORD_POLICY_ERRORS: [u16; 2] = [1819, 3638];

/// Describes the rejected repairs per account, with the statements that an operator should run.
pub fn warnings(user: &str, refused: &[Refused]) -> Vec<String> {
    let mut hosts: BTreeMap<&str, Vec<&Refused>> = BTreeMap::new();
    for refusal in refused {
        hosts.entry(refusal.repair.host()).or_default().push(refusal);
    }
    hosts
        .into_iter()
        .flat_map(|(host, refused)| account_warnings(&format!("'{user}'@'{host}'"), &refused))
        .collect()
}

fn account_warnings(account: &str, refused: &[&Refused]) -> Vec<String> {
    let mut warnings = Vec::new();
    let login = refused.iter().find(|refusal| !matches!(refusal.repair, Repair::Grant { .. }));
    if let Some(Refused { repair, code, answer }) = login {
        let (what, verb) = match repair {
            Repair::Create => ("cannot be created", "CREATE"),
            _ => ("cannot be given its password, or kept from expiring", "ALTER"),
        };
        let hint = if PASSWORD_POLICY_ERRORS.contains(code) {
            "give replication.passwd a password that the server's policy accepts, the same on all nodes, and \
             restart the agents"
                .to_owned()
        } else {
            format!(
                "run as an administrator: {verb} USER {account} IDENTIFIED BY '(replication.passwd)' PASSWORD \
                 EXPIRE NEVER ACCOUNT UNLOCK"
            )
        };
        warnings.push(format!(
            "the replication account {account} {what}, so replicas may be unable to log in to this server: \
             {answer}; {hint}"
        ));
    }
    // Failed grants are not reported if the account could not be created.
    if matches!(login, Some(Refused { repair: Repair::Create, .. })) {
        return warnings;
    }
    let lacks: Vec<(Privilege, &str)> = refused
        .iter()
        .filter_map(|refusal| match refusal.repair {
            Repair::Grant { privilege, .. } => Some((privilege, refusal.answer.as_str())),
            _ => None,
        })
        .collect();
    let Some((_, answer)) = lacks.first() else { return warnings };
    let needs = match lacks.iter().any(|(privilege, _)| *privilege == Privilege::ReplicationSlave) {
        true => "replicas cannot follow this server",
        false => "replicas follow, but copying from this server and checks of it may fail",
    };
    let mut scopes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (privilege, _) in &lacks {
        let (name, scope) = privilege.name_and_scope();
        scopes.entry(scope).or_default().push(name);
    }
    let grants: Vec<String> = scopes
        .iter()
        .map(|(scope, names)| format!("GRANT {} ON {scope} TO {account}", names.join(", ")))
        .collect();
    warnings.push(format!(
        "the replication account {account} lacks privileges that the agent cannot grant: {needs} ({answer}); on the \
         primary, as an administrator with GRANT OPTION: {}",
        grants.join("; ")
    ));
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good(host: &str) -> Account {
        Account { host: host.to_owned(), password_matches: true, is_unrestricted: true, lacks: Vec::new() }
    }

    fn members(refused: bool) -> Members {
        let hosts = [vec!["10.0.0.1"], vec!["db2.example.test", "10.0.0.2"]];
        Members { hosts: hosts.map(|names| names.into_iter().map(str::to_owned).collect()).into(), refused }
    }

    #[test]
    fn matches_host_patterns() {
        #[rustfmt::skip]
        let table = [
            ("%", "10.0.0.1", true),
            ("", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.11", false),
            ("10.0.%", "10.0.0.1", true),
            ("10.0.%.1", "10.0.7.11", false),
            ("10.0.%.1", "10.0.7.1", true),
            ("10.0.0._", "10.0.0.12", false),
            ("%.example.test", "DB2.Example.test", true),
            ("%.example.test", "10.0.0.1", false),
            ("10.0.0.0/255.255.255.0", "10.0.0.9", true),
            ("10.0.0.0/255.255.255.0", "10.0.1.9", false),
            ("10.0.0.0/8", "10.9.1.9", true),
            ("0.0.0.0/0", "10.9.1.9", true),
            ("fd00::/8", "fd77::1", true),
            ("fd00::/8", "10.0.0.1", false),
            ("10.0.0.0/99", "10.0.0.1", false),
            ("10.0.0.0/8", "db2.example.test", false),
        ];
        for (pattern, host, fits) in table {
            assert_eq!(host_matches(pattern, host), fits, "{pattern} and {host}");
        }
    }

    #[test]
    fn repairs_only_accounts_that_members_match() {
        let closer =
            Account { password_matches: false, lacks: vec![Privilege::BackupAdmin], ..good("10.0.%") };
        let elsewhere = Account { password_matches: false, ..good("192.168.1.1") };
        let host = "10.0.%".to_owned();
        assert_eq!(
            repairs(&[good("%"), closer, elsewhere], &members(false)),
            [
                Repair::SetPassword { host: host.clone() },
                Repair::Grant { host, privilege: Privilege::BackupAdmin }
            ]
        );
    }

    #[test]
    fn unlocks_account_that_refuses_members() {
        let keep = [Repair::Unlock { host: "%".to_owned() }];
        assert_eq!(repairs(&[Account { is_unrestricted: false, ..good("%") }], &members(false)), keep);
        assert_eq!(repairs(&[good("%")], &members(false)), []);
        // No table shows a lock caused by failed logins.
        assert_eq!(repairs(&[good("%")], &members(true)), keep);
    }

    #[test]
    fn creates_wildcard_account_for_unmatched_member() {
        for (accounts, refused, made) in [
            (vec![], false, true),
            (vec![good("10.0.0.1")], false, true),
            (vec![good("10.0.0.%")], false, false),
            // The server may be unable to resolve the members' names.
            (vec![good("10.0.0.1"), good("%.example.test")], false, false),
            (vec![good("10.0.0.1"), good("%.example.test")], true, true),
        ] {
            let repairs = repairs(&accounts, &members(refused));
            assert_eq!(repairs.contains(&Repair::Create), made, "{accounts:?}: {repairs:?}");
        }
    }

    #[test]
    fn rechecks_after_interval_or_change() {
        let mut watch = AccountWatch::default();
        assert!(!watch.is_checked(0, &members(false)));
        watch.on_checked(1_000, members(false), Vec::new());
        assert!(watch.is_checked(10_999, &members(false)) && !watch.is_checked(11_000, &members(false)));
        assert!(!watch.is_checked(1_001, &members(true)));
        assert!(!watch.is_checked(1_001, &Members::default()));
        watch.on_checked(2_000, members(true), Vec::new());
        assert!(watch.is_checked(6_999, &members(true)) && !watch.is_checked(7_000, &members(true)));
        watch.forget();
        assert!(!watch.is_checked(2_000, &members(false)));
    }

    #[test]
    fn reports_rejected_repairs_once_with_remedy() {
        let refused = |repair: Repair, code: u16| Refused { repair, code, answer: format!("error {code}") };
        let grant = |privilege: Privilege| Repair::Grant { host: "%".to_owned(), privilege };
        let messages =
            warnings("repl", &[refused(Repair::Create, 1819), refused(grant(Privilege::BackupAdmin), 1410)]);
        assert_eq!(messages.len(), 1);
        assert!(
            messages[0].contains("cannot be created")
                && messages[0].contains("error 1819; give replication.passwd"),
            "{messages:?}"
        );
        let messages = warnings("repl", &Privilege::ALL.map(|privilege| refused(grant(privilege), 1045)));
        assert!(messages[0].contains("replicas cannot follow"), "{messages:?}");
        assert!(
            messages[0].ends_with(
                "GRANT REPLICATION SLAVE, REPLICATION CLIENT, BACKUP_ADMIN ON *.* TO 'repl'@'%'; \
                 GRANT SELECT ON performance_schema.* TO 'repl'@'%'"
            ),
            "{messages:?}"
        );
    }
}
