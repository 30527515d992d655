//! Warns of defaults and accounts that suit a trial, but fail in production or after an upgrade.

use super::Findings;
use xenon_api::Level;
use xenon_options::{DEFAULT_BUFFER_POOL, buffer_pool_bytes};
use xenon_plan::{ServerSettings, SqlError, brief_list};

const ACCOUNTS_SHOWN: usize = 10;

/// Compares the buffer pool with the host's memory.
pub fn buffer_pool(settings: &ServerSettings, memory_bytes: u64, found: &mut Findings) {
    let Some(bytes) =
        settings.variables.get("innodb_buffer_pool_size").and_then(|text| text.parse::<u64>().ok())
    else {
        return;
    };
    let suggested = buffer_pool_bytes(memory_bytes);
    let text = format!("the buffer pool has {} MiB of {} MiB of memory", bytes >> 20, memory_bytes >> 20);
    let hint = format!(
        "that is the server's default; if nothing else needs the memory, add innodb_buffer_pool_size = {}M to each \
         host's option file, and run xenoncli rolling restart",
        suggested >> 20
    );
    found.is("buffer-pool", bytes != DEFAULT_BUFFER_POOL || suggested == bytes, Level::Warn, text, &hint);
}

/// Reports the accounts that use `mysql_native_password`.
pub fn native_passwords(accounts: Result<Vec<String>, SqlError>, found: &mut Findings) {
    const CHECK: &str = "native-passwords";
    match accounts {
        Ok(accounts) if accounts.is_empty() => found.ok(CHECK, "no account uses mysql_native_password"),
        Ok(accounts) => found.add(
            CHECK,
            Level::Warn,
            format!(
                "these accounts use mysql_native_password, which MySQL 8.4 disables and MySQL 9 lacks: {}",
                brief_list(accounts.iter().map(String::as_str), ACCOUNTS_SHOWN)
            ),
            "on the primary, for each: ALTER USER … IDENTIFIED WITH caching_sha2_password BY …",
        ),
        Err(error) => found.add(CHECK, Level::Unknown, error.to_string(), "run xenoncli doctor again"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_of_the_default_buffer_pool_on_a_large_host() {
        for (pool_mib, memory_gib, expected) in
            [(128, 24, Level::Warn), (128, 2, Level::Ok), (256, 24, Level::Ok)]
        {
            let variables =
                [("innodb_buffer_pool_size".to_owned(), (pool_mib * 1_048_576_u64).to_string())].into();
            let mut found = Findings::default();
            buffer_pool(
                &ServerSettings { variables, ..ServerSettings::default() },
                memory_gib << 30,
                &mut found,
            );
            assert_eq!(found.0[0].1, expected, "{pool_mib} MiB of {memory_gib} GiB");
        }
    }
}
