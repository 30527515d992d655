//! Checks a password against the stored hash. A test login would depend on the network and DNS, and would only check
//! the account that matches this host's address.

use sha1::Sha1;
use sha2::{Digest, Sha256};

/// The base-64 alphabet of crypt(3).
const LETTERS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const SALT: usize = 20;
/// The rounds of `sha256_password`. A `caching_sha2_password` hash includes its own count, in thousands.
const ROUNDS: u32 = 5_000;
/// The server's own limit. It also bounds the CPU time of a check.
const ROUNDS_MAX: u32 = 4_095_000;

/// Checks `password` against `stored` (`authentication_string`). Returns `None` for an unknown plugin or hash format.
pub(crate) fn password_matches(plugin: &str, stored: &str, password: &str) -> Option<bool> {
    if password.is_empty() || stored.is_empty() {
        return Some(password.is_empty() && stored.is_empty());
    }
    let (rounds, rest) = match plugin {
        "mysql_native_password" => {
            let sum: String =
                Sha1::digest(Sha1::digest(password)).iter().map(|byte| format!("{byte:02X}")).collect();
            return Some(stored.strip_prefix('*')?.eq_ignore_ascii_case(&sum));
        }
        "caching_sha2_password" => {
            let (thousands, rest) = stored.strip_prefix("$A$")?.split_once('$')?;
            (u32::from_str_radix(thousands, 16).ok()?.checked_mul(1000)?, rest)
        }
        "sha256_password" => (ROUNDS, stored.strip_prefix("$5$")?),
        _ => return None,
    };
    if rounds > ROUNDS_MAX {
        return None;
    }
    let (salt, hash) = rest.split_at_checked(SALT)?;
    Some(crypt(password.as_bytes(), salt.as_bytes(), rounds) == hash.trim_start_matches('$'))
}

/// SHA-crypt with SHA-256, as the specification has it; only the hash.
fn crypt(password: &[u8], salt: &[u8], rounds: u32) -> String {
    let sum = |parts: &[&[u8]]| -> [u8; 32] {
        let mut sum = Sha256::new();
        parts.iter().for_each(|part| sum.update(part));
        sum.finalize().into()
    };
    let stretched =
        |from: &[u8], length: usize| -> Vec<u8> { from.iter().copied().cycle().take(length).collect() };

    let beside = sum(&[password, salt, password]);
    let mut first = Sha256::new();
    first.update(password);
    first.update(salt);
    first.update(stretched(&beside, password.len()));
    let mut bits = password.len();
    while bits > 0 {
        first.update(if bits & 1 == 1 { &beside[..] } else { password });
        bits >>= 1;
    }
    let mut state: [u8; 32] = first.finalize().into();
    let by_password = stretched(&sum(&vec![password; password.len()]), password.len());
    let times = 16 + usize::from(state[0]);
    let by_salt = stretched(&sum(&vec![salt; times]), salt.len());
    for round in 0..rounds {
        let (before, after): (&[u8], &[u8]) =
            if round % 2 == 1 { (&by_password, &state) } else { (&state, &by_password) };
        let salted: &[u8] = if round % 3 == 0 { &[] } else { &by_salt };
        let again: &[u8] = if round % 7 == 0 { &[] } else { &by_password };
        state = sum(&[before, salted, again, after]);
    }
    letters(&state)
}

/// Encodes the digest in SHA-crypt's byte order, three bytes to four characters.
fn letters(state: &[u8; 32]) -> String {
    let mut text = String::with_capacity(43);
    let mut push = |bytes: [u8; 3], count: usize| {
        let mut value = bytes.iter().fold(0_u32, |value, byte| value << 8 | u32::from(*byte));
        for _ in 0..count {
            text.extend(LETTERS.get((value & 63) as usize).map(|letter| char::from(*letter)));
            value >>= 6;
        }
    };
    let (mut a, mut b, mut c) = (0, 10, 20);
    for _ in 0..10 {
        push([state[a], state[b], state[c]], 4);
        (a, b, c) = (c + 1, a + 1, b + 1);
    }
    push([0, state[31], state[30]], 3);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes come from a 9.7.4 server.
    #[test]
    fn matches_server_password_hashes() {
        let stored = "$A$00A$,'}\u{4}\u{8}\u{7}_1,P\u{13}Fh\u{8}\u{1f}=M!Mi15CW8QF1cg9ufjszKlklhjGAZkkEFGphbNWDMI1/aV2";
        let older = "$5$\u{1b}U\u{c}n\u{5}\u{12}ITg~AB\u{14}!<+E\r\u{13}-$YSQUDBN5Wh3bQYbs7tY9Ki8rg9DDVEV/0SRRvO98y7B";
        let oldest = "*0D3CED9BEC10A777AEC23CCC353A8C08A633045E";
        for (plugin, stored) in
            [("caching_sha2_password", stored), ("sha256_password", older), ("mysql_native_password", oldest)]
        {
            assert_eq!(password_matches(plugin, stored, "abc"), Some(true), "{plugin}");
            assert_eq!(password_matches(plugin, stored, "abd"), Some(false), "{plugin}");
            assert_eq!(password_matches(plugin, stored, ""), Some(false), "{plugin}");
        }
        assert_eq!(password_matches("caching_sha2_password", "", "abc"), Some(false));
        for (plugin, stored) in
            [("authentication_ldap_simple", "x"), ("caching_sha2_password", "$A$FFFFFFFFF$x")]
        {
            assert_eq!(password_matches(plugin, stored, "abc"), None, "{plugin}");
        }
    }
}
