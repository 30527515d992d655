//! The account that `init` proposes for the agent where the server is MariaDB.

use std::path::Path;
use xenon_config::InitOptions;

/// The proposed account. MariaDB's root account accepts only the system's root user, over the socket.
pub(super) const ACCOUNT: &str = "xenon";

/// Whether the installation is MariaDB's.
pub(crate) fn is_installed_in(basedir: &Path) -> bool {
    ["bin", "sbin", "libexec"].iter().any(|dir| basedir.join(dir).join("mariadbd").exists())
}

/// Returns the statements that create the account, as text for a terminal.
pub(super) fn proposal(options: &InitOptions) -> String {
    let quoted = |text: &str| text.replace('\\', "\\\\").replace('\'', "''");
    format!(
        "\nThe server is MariaDB. As its administrator, with the password of mysql.passwd:\n\
         \x20    SET sql_log_bin = 0;\n\
         \x20    CREATE USER IF NOT EXISTS '{user}'@'localhost' IDENTIFIED BY '…' PASSWORD EXPIRE NEVER;\n\
         \x20    GRANT ALL ON *.* TO '{user}'@'localhost' WITH GRANT OPTION;\n\
         \x20    SET sql_log_bin = 1;",
        user = quoted(&options.admin),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_the_account_name() {
        let text = proposal(&InitOptions { admin: "o'brien".to_owned(), ..InitOptions::default() });
        assert!(text.contains("CREATE USER IF NOT EXISTS 'o''brien'@'localhost'"), "{text}");
    }

    #[test]
    fn an_installation_is_known_by_its_program() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(!is_installed_in(dir.path()));
        std::fs::create_dir(dir.path().join("sbin")).expect("made");
        std::fs::write(dir.path().join("sbin/mariadbd"), "").expect("written");
        assert!(is_installed_in(dir.path()));
    }
}
