//! The replication account: what replicas, CLONE and checks log in as.
//!
//! A server may have several accounts of that name, each for other hosts, and takes the one that fits a client's
//! address best. So every one that a member may meet is kept in order, beside the one for all hosts.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// The host part that lets everybody in: nodes come and go, so the account is not bound to their addresses.
pub const ANY_HOST: &str = "%";

/// What the account must be allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Privilege {
    /// Follow. A promotion waits for replicas, so it needs this one; the others can wait.
    ReplicationSlave,
    /// Say where its logs are.
    ReplicationClient,
    /// Be copied from (CLONE).
    BackupAdmin,
    /// Have its performance_schema read.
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
    pub fn words(self) -> (&'static str, &'static str) {
        match self {
            Privilege::ReplicationSlave => ("REPLICATION SLAVE", "*.*"),
            Privilege::ReplicationClient => ("REPLICATION CLIENT", "*.*"),
            Privilege::BackupAdmin => ("BACKUP_ADMIN", "*.*"),
            Privilege::SelectPerformanceSchema => ("SELECT", "performance_schema.*"),
        }
    }
}

/// One account of that name, as the server has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// The host part: the clients that the account is for.
    pub host: String,
    /// The account has the configured password; also `true` where that cannot be checked.
    pub knows_password: bool,
    /// Whoever has the password gets in, and will: it has not expired and never does, the account is not locked, and
    /// its logins are not counted.
    pub lasts: bool,
    /// Privileges that the account lacks.
    pub lacks: Vec<Privilege>,
}

impl Account {
    /// Returns whether a member's login can match this account's host part.
    pub fn is_for_any_of(&self, members: &Members) -> bool {
        self.host == ANY_HOST || members.hosts.iter().flatten().any(|name| lets_in(&self.host, name))
    }
}

/// One thing to do about the accounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Repair {
    /// Make the one for all hosts.
    Create,
    /// Give it the configured password, without an end, and unlock it.
    SetPassword {
        /// The host part of the account.
        host: String,
    },
    /// Let its password and its logins last; the password stays.
    Keep {
        /// The host part of the account.
        host: String,
    },
    /// Give it a right.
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
            Repair::Keep { host } => write!(f, "unlocked, and its password kept from expiring, for {host}"),
            Repair::Grant { host, privilege } => write!(f, "{} granted for {host}", privilege.words().0),
        }
    }
}

impl Repair {
    /// The host part of the account that it is about.
    pub fn host(&self) -> &str {
        match self {
            Repair::Create => ANY_HOST,
            Repair::SetPassword { host } | Repair::Keep { host } | Repair::Grant { host, .. } => host,
        }
    }
}

/// What is known of those who log in as it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Members {
    /// The names and addresses of each one's host.
    pub hosts: Arc<[Vec<String>]>,
    /// One of them says that this server does not let it in.
    pub refused: bool,
}

/// What to do so that all members can follow this server and copy from it.
pub fn repairs(accounts: &[Account], members: &Members) -> Vec<Repair> {
    let is_for = |account: &Account, host: &[String]| host.iter().any(|name| lets_in(&account.host, name));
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
        if !account.knows_password {
            repairs.push(Repair::SetPassword { host: host.clone() });
        } else if !account.lasts || members.refused {
            repairs.push(Repair::Keep { host: host.clone() });
        }
        let grant = |privilege: &Privilege| Repair::Grant { host: host.clone(), privilege: *privilege };
        repairs.extend(account.lacks.iter().map(grant));
    }
    repairs
}

/// Whether an account with this host part is for a client on `host`, a name or an address.
fn lets_in(pattern: &str, host: &str) -> bool {
    if pattern.is_empty() || pattern == ANY_HOST {
        return true;
    }
    if let Some((network, mask)) = pattern.split_once('/') {
        return is_within(network, mask, host);
    }
    is_like(pattern.to_ascii_lowercase().as_bytes(), host.to_ascii_lowercase().as_bytes())
}

/// `10.0.0.0/255.0.0.0`, `10.0.0.0/8` and `fd00::/8`.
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

/// LIKE: `%` stands for any letters, `_` for one.
fn is_like(pattern: &[u8], text: &[u8]) -> bool {
    let (mut at, mut here) = (0, 0);
    // Where to go on when what follows the last `%` does not fit: it stands for one letter more.
    let mut again = None;
    while here < text.len() {
        match pattern.get(at) {
            Some(b'%') => {
                again = Some((at + 1, here));
                at += 1;
            }
            Some(letter) if *letter == b'_' || text.get(here) == Some(letter) => {
                (at, here) = (at + 1, here + 1);
            }
            _ => {
                let Some((behind, from)) = again else { return false };
                again = Some((behind, from + 1));
                (at, here) = (behind, from + 1);
            }
        }
    }
    pattern.iter().skip(at).all(|letter| *letter == b'%')
}

/// What a receiver says that its source does not let in: the wrong password, none of this host's, expired, locked, of a
/// plugin that is gone, or without the right to replicate.
const NOT_LET_IN: [u32; 9] = [1045, 1130, 1251, 1524, 1820, 1862, 3118, 3955, 13120];

/// Whether a receiver with this error (`Last_IO_Errno`) is refused for its account.
pub fn is_refusal(errno: u32) -> bool {
    NOT_LET_IN.contains(&errno)
}

/// The accounts are checked again after so long: nothing reports when one is changed.
const AGAIN_MS: u64 = 10_000;
/// The accounts are checked again after so long while a member is not let in.
const REFUSED_AGAIN_MS: u64 = 5_000;

/// When the accounts of one server were checked, and the warnings that were left.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountWatch {
    checked: Option<(u64, Members)>,
    warnings: Vec<String>,
}

impl AccountWatch {
    /// The accounts were checked at this moment.
    pub fn on_checked(&mut self, now_ms: u64, members: Members, warnings: Vec<String>) {
        self.checked = Some((now_ms, members));
        self.warnings = warnings;
    }

    /// The accounts are checked again at once: it is another server, or a promotion waits for them.
    pub fn forget(&mut self) {
        self.checked = None;
    }

    /// The accounts were checked lately, and for these members, so it need not be done now.
    pub fn is_checked(&self, now_ms: u64, members: &Members) -> bool {
        let Some((at, then)) = &self.checked else { return false };
        let bound_ms = if members.refused { REFUSED_AGAIN_MS } else { AGAIN_MS };
        let is_news = members.refused && !then.refused || members.hosts != then.hosts;
        !is_news && now_ms.saturating_sub(*at) < bound_ms
    }

    /// What an operator should know.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

/// A repair that the server has refused, in its own words.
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
const POLICY: [u16; 2] = [1819, 3638];

/// What an operator should know of repairs that were refused, each account once, with the statements that help.
pub fn warnings(user: &str, refused: &[Refused]) -> Vec<String> {
    let mut hosts: BTreeMap<&str, Vec<&Refused>> = BTreeMap::new();
    for refusal in refused {
        hosts.entry(refusal.repair.host()).or_default().push(refusal);
    }
    hosts
        .into_iter()
        .flat_map(|(host, refused)| of_account(&format!("'{user}'@'{host}'"), &refused))
        .collect()
}

fn of_account(account: &str, refused: &[&Refused]) -> Vec<String> {
    let mut warnings = Vec::new();
    let login = refused.iter().find(|refusal| !matches!(refusal.repair, Repair::Grant { .. }));
    if let Some(Refused { repair, code, answer }) = login {
        let (what, verb) = match repair {
            Repair::Create => ("cannot be created", "CREATE"),
            _ => ("cannot be given its password, or kept from expiring", "ALTER"),
        };
        let hint = if POLICY.contains(code) {
            "give replication.passwd a password that the server's policy takes, the same on all nodes, and restart \
             the agents"
                .to_owned()
        } else {
            format!(
                "as an administrator who may: {verb} USER {account} IDENTIFIED BY '(replication.passwd)' PASSWORD \
                 EXPIRE NEVER ACCOUNT UNLOCK"
            )
        };
        warnings.push(format!(
            "the replication account {account} {what}, so replicas may not get into this server: {answer}; {hint}"
        ));
    }
    // Without the account there is nothing to give rights to.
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
        let (name, scope) = privilege.words();
        scopes.entry(scope).or_default().push(name);
    }
    let grants: Vec<String> = scopes
        .iter()
        .map(|(scope, names)| format!("GRANT {} ON {scope} TO {account}", names.join(", ")))
        .collect();
    warnings.push(format!(
        "the replication account {account} lacks rights that the agent may not give it: {needs} ({answer}); on the \
         primary, as an administrator with GRANT OPTION: {}",
        grants.join("; ")
    ));
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good(host: &str) -> Account {
        Account { host: host.to_owned(), knows_password: true, lasts: true, lacks: Vec::new() }
    }

    fn members(refused: bool) -> Members {
        let hosts = [vec!["10.0.0.1"], vec!["db2.example.test", "10.0.0.2"]];
        Members { hosts: hosts.map(|names| names.into_iter().map(str::to_owned).collect()).into(), refused }
    }

    #[test]
    fn accounts_are_for_the_clients_that_their_host_part_names() {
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
            assert_eq!(lets_in(pattern, host), fits, "{pattern} and {host}");
        }
    }

    #[test]
    fn every_account_that_a_member_may_meet_is_repaired_and_no_other() {
        let closer = Account { knows_password: false, lacks: vec![Privilege::BackupAdmin], ..good("10.0.%") };
        let elsewhere = Account { knows_password: false, ..good("192.168.1.1") };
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
    fn an_account_that_shuts_members_out_is_kept_open() {
        let keep = [Repair::Keep { host: "%".to_owned() }];
        assert_eq!(repairs(&[Account { lasts: false, ..good("%") }], &members(false)), keep);
        assert_eq!(repairs(&[good("%")], &members(false)), []);
        // Locked for failed logins, which no table tells.
        assert_eq!(repairs(&[good("%")], &members(true)), keep);
    }

    #[test]
    fn the_account_for_all_hosts_is_made_where_a_member_has_none() {
        for (accounts, refused, made) in [
            (vec![], false, true),
            (vec![good("10.0.0.1")], false, true),
            (vec![good("10.0.0.%")], false, false),
            // Their names may not be known to the server.
            (vec![good("10.0.0.1"), good("%.example.test")], false, false),
            (vec![good("10.0.0.1"), good("%.example.test")], true, true),
        ] {
            let repairs = repairs(&accounts, &members(refused));
            assert_eq!(repairs.contains(&Repair::Create), made, "{accounts:?}: {repairs:?}");
        }
    }

    #[test]
    fn they_are_looked_at_again_in_time_and_at_once_when_there_is_news() {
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
    fn what_is_refused_is_told_once_with_what_helps() {
        let refused = |repair: Repair, code: u16| Refused { repair, code, answer: format!("error {code}") };
        let grant = |privilege: Privilege| Repair::Grant { host: "%".to_owned(), privilege };
        let told =
            warnings("repl", &[refused(Repair::Create, 1819), refused(grant(Privilege::BackupAdmin), 1410)]);
        assert_eq!(told.len(), 1);
        assert!(
            told[0].contains("cannot be created") && told[0].contains("error 1819; give replication.passwd"),
            "{told:?}"
        );
        let told = warnings("repl", &Privilege::ALL.map(|privilege| refused(grant(privilege), 1045)));
        assert!(told[0].contains("replicas cannot follow"), "{told:?}");
        assert!(
            told[0].ends_with(
                "GRANT REPLICATION SLAVE, REPLICATION CLIENT, BACKUP_ADMIN ON *.* TO 'repl'@'%'; \
                 GRANT SELECT ON performance_schema.* TO 'repl'@'%'"
            ),
            "{told:?}"
        );
    }
}
