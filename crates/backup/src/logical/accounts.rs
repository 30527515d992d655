//! Copies accounts as statements, because the grant tables of two release series differ.

use std::collections::{BTreeMap, BTreeSet};

use mysql_async::Row;
use xenon_mysql::OWN_ACCOUNTS;
use xenon_mysql::literal::{identifier, quoted};
use xenon_plan::SqlError;
use xenon_plan::import::is_provider_account;
use xenon_plan::read_only_admin::AGENT_ROLE;

use super::connection::{Connection, bytes, strings};
use super::definition::find;

/// The server keeps the grants on a table, column or routine that was dropped, but does not accept new ones.
const NO_SUCH_OBJECT: [u16; 3] = [1146, 1054, 1305];
/// The server has not loaded an account of its grant tables, such as one for a host name under `skip_name_resolve`.
const NOT_LOADED: [u16; 3] = [1133, 1141, 1396];
/// The agent's account may not pass `PROXY` on.
const NO_PROXY_GRANT: u16 = 1698;
/// The privileges that replace `SET_USER_ID` from MySQL 8.2 on.
const DEFINER_PRIVILEGES: [&str; 2] = ["SET_ANY_DEFINER", "ALLOW_NONEXISTENT_DEFINER"];
/// The JSON path in `mysql.user.User_attributes`.
const SECONDARY_PASSWORD: &str = "'$.additional_password'";

/// An account's user and host.
pub type AccountName = (String, String);

/// An account or a role of the source.
#[derive(Debug)]
pub(super) struct Account {
    pub(super) name: AccountName,
    pub(super) create: Option<Vec<u8>>,
    pub(super) grants: Vec<Vec<u8>>,
    /// The hash that `RETAIN CURRENT PASSWORD` has kept, as JSON in hexadecimal digits. `SHOW CREATE USER` omits it.
    secondary_password: Option<String>,
}

/// Lists the accounts and roles, without the server's own.
pub(super) async fn names(connection: &mut Connection) -> Result<Vec<AccountName>, SqlError> {
    Ok(connection.rows(OWN_ACCOUNTS).await?.iter().map(|row| strings::<2>(row).into()).collect())
}

fn is_hostless_role(connection: &Connection, (_, host): &AccountName) -> bool {
    connection.dialect.has_hostless_roles() && host.is_empty()
}

/// Every MariaDB has this role.
fn is_public(connection: &Connection, name: &AccountName) -> bool {
    is_hostless_role(connection, name) && name.0 == "PUBLIC"
}

/// An agent may create this role at any time, and depends on it from then on.
pub(super) fn agent_role() -> AccountName {
    (AGENT_ROLE.to_owned(), String::new())
}

fn in_sql(connection: &Connection, name: &AccountName) -> String {
    if is_public(connection, name) {
        name.0.clone()
    } else if is_hostless_role(connection, name) {
        identifier(&name.0)
    } else {
        format!("{}@{}", quoted(&name.0), quoted(&name.1))
    }
}

/// Reads the accounts to copy, and adds a note on each other one.
pub(super) async fn read(
    connection: &mut Connection,
    notes: &mut Vec<String>,
) -> Result<Vec<Account>, SqlError> {
    if connection.dialect.prints_hashes_as_hex() {
        connection.run("SET print_identified_with_as_hex = ON").await?;
    }
    let (providers, names): (Vec<_>, Vec<_>) =
        names(connection).await?.into_iter().partition(|(user, _)| is_provider_account(user));
    notes.extend(
        providers.iter().map(|name| format!("{} belongs to the provider, and is left out", describe(name))),
    );
    let mut secondary_passwords = secondary_passwords(connection).await?;
    let statements: Vec<_> = names.iter().flat_map(|name| show(connection, name)).collect();
    let shown = connection.each(&statements).await?;
    let texts =
        |rows: &[Row]| rows.iter().filter_map(|row| bytes(row, 0)).map(<[u8]>::to_vec).collect::<Vec<_>>();
    let mut accounts = Vec::new();
    for (name, results) in names.into_iter().zip(shown.as_chunks().0) {
        match results {
            [Ok(create), Ok(grants)] => {
                let secondary_password = secondary_passwords.remove(&name);
                // MariaDB prints a second statement for an expired password that also has a lifetime.
                let create = texts(create).join(&b';');
                accounts.push(Account {
                    name,
                    create: (!create.is_empty()).then_some(create),
                    grants: texts(grants),
                    secondary_password,
                });
            }
            [Err(error), _] | [_, Err(error)] => {
                if !NOT_LOADED.iter().any(|code| error.is_code(*code)) {
                    return Err(error.clone());
                }
                notes.push(format!("{} is ignored by the source itself, and is left out", describe(&name)));
            }
        }
    }
    // A default role must exist before its users.
    accounts.sort_by_key(|it| it.create.as_ref().is_some_and(|sql| find(sql, b" DEFAULT ROLE ").is_some()));
    Ok(accounts)
}

/// Returns the queries for the statement that creates an account, and for its grants.
fn show(connection: &Connection, name: &AccountName) -> [String; 2] {
    let account = in_sql(connection, name);
    let create = if is_public(connection, name) {
        "SELECT NULL".to_owned()
    } else if is_hostless_role(connection, name) {
        format!("SELECT {}", quoted(&format!("CREATE ROLE IF NOT EXISTS {account}")))
    } else {
        format!("SHOW CREATE USER {account}")
    };
    [create, format!("SHOW GRANTS FOR {account}")]
}

async fn secondary_passwords(connection: &mut Connection) -> Result<BTreeMap<AccountName, String>, SqlError> {
    if !connection.dialect.has_dynamic_privileges() {
        return Ok(BTreeMap::new());
    }
    let password = format!("JSON_EXTRACT(User_attributes, {SECONDARY_PASSWORD})");
    let rows = connection
        .rows(format!("SELECT User, Host, HEX({password}) FROM mysql.user WHERE {password} IS NOT NULL"))
        .await?;
    Ok(rows.iter().map(strings).map(|[user, host, digits]| ((user, host), digits)).collect())
}

pub(super) fn describe((user, host): &AccountName) -> String {
    format!("the account {}@{}", quoted(user), quoted(host))
}

fn is_row_of((user, host): &AccountName) -> String {
    format!("WHERE User = {} AND Host = {}", quoted(user), quoted(host))
}

/// Drops the accounts that an earlier attempt has created.
pub(super) async fn drop_others(
    target: &mut Connection,
    kept: &BTreeSet<AccountName>,
) -> Result<(), SqlError> {
    for name in names(target).await? {
        if kept.contains(&name) || is_public(target, &name) || name == agent_role() {
            continue;
        }
        let kind = if is_hostless_role(target, &name) { "ROLE" } else { "USER" };
        target.run(format!("DROP {kind} {}", in_sql(target, &name))).await?;
    }
    Ok(())
}

impl Account {
    pub(super) fn is_in(&self, kept: &BTreeSet<AccountName>) -> bool {
        kept.contains(&self.name)
    }

    pub(super) fn describe(&self) -> String {
        describe(&self.name)
    }

    pub(super) async fn create(&self, target: &mut Connection) -> Result<(), SqlError> {
        target.what = format!("creating the account {}", in_sql(target, &self.name));
        if let Some(sql) = &self.create {
            target.run(sql).await?;
        }
        let Some(digits) = &self.secondary_password else { return Ok(()) };
        // No statement sets a secondary password from its hash.
        let sql = format!(
            "UPDATE mysql.user SET User_attributes = JSON_SET(COALESCE(User_attributes, JSON_OBJECT()), \
             {SECONDARY_PASSWORD}, CAST(CONVERT(UNHEX({}) USING utf8mb4) AS JSON)) {}; FLUSH LOCAL PRIVILEGES",
            quoted(digits),
            is_row_of(&self.name)
        );
        target.run(sql).await
    }

    /// Grants the privileges once their objects exist, and returns a note on those that were left out.
    pub(super) async fn grant(&self, target: &mut Connection) -> Result<Option<String>, SqlError> {
        let account = in_sql(target, &self.name);
        target.what = format!("granting the privileges of {account}");
        let mut left_out = Vec::new();
        for grant in &self.grants {
            let mut grant = grant.clone();
            if target.dialect.has_dynamic_privileges() && find(&grant, b" ON *.* TO ").is_some() {
                let known = known_privileges(target).await?;
                grant = with_known_privileges(&String::from_utf8_lossy(&grant), &known, &mut left_out).into();
            }
            match target.run(&grant).await {
                Err(error) if NO_SUCH_OBJECT.iter().any(|code| error.is_code(*code)) => {
                    left_out.push("a grant on a missing object".to_owned());
                }
                Err(error) if error.is_code(NO_PROXY_GRANT) => left_out.push("PROXY".to_owned()),
                result => result?,
            }
        }
        self.expire_again(target).await?;
        Ok((!left_out.is_empty()).then(|| format!("{account} is copied without: {}", left_out.join(", "))))
    }

    /// MariaDB's global grant repeats the password, which ends its expiry (seen on 10.11).
    async fn expire_again(&self, target: &mut Connection) -> Result<(), SqlError> {
        let repeats_password = self.grants.iter().any(|grant| find(grant, b" IDENTIFIED ").is_some());
        match self.create.as_ref().and_then(|sql| sql.strip_prefix(b"CREATE")) {
            Some(rest) if repeats_password && find(rest, b" PASSWORD EXPIRE").is_some() => {
                target.run([b"ALTER", rest].concat()).await
            }
            _ => Ok(()),
        }
    }
}

/// Lists the privileges that a server knows, as `SHOW GRANTS` spells them.
pub(super) async fn known_privileges(connection: &mut Connection) -> Result<BTreeSet<String>, SqlError> {
    let rows = connection.rows("SHOW PRIVILEGES").await?;
    Ok(rows.iter().map(|row| strings::<1>(row).concat().to_uppercase()).collect())
}

/// Rewrites a global grant for a server that knows other privileges.
fn with_known_privileges(grant: &str, known: &BTreeSet<String>, left_out: &mut Vec<String>) -> String {
    let Some((list, rest)) = grant.strip_prefix("GRANT ").and_then(|it| it.split_once(" ON *.* TO ")) else {
        return grant.to_owned();
    };
    let mut privileges = Vec::new();
    for name in list.split(',').map(str::trim) {
        if known.contains(name) || name == "ALL PRIVILEGES" {
            privileges.push(name);
        } else if name == "SET_USER_ID" {
            privileges.extend(DEFINER_PRIVILEGES);
        } else {
            left_out.push(name.to_owned());
        }
    }
    if privileges.is_empty() {
        privileges.push("USAGE");
    }
    format!("GRANT {} ON *.* TO {rest}", privileges.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_global_grant_keeps_the_privileges_that_the_target_has() {
        let known = ["SELECT".to_owned()].into();
        let mut left_out = Vec::new();
        assert_eq!(
            with_known_privileges("GRANT SELECT, SET_USER_ID,AWS_X ON *.* TO `a`@`%`", &known, &mut left_out),
            "GRANT SELECT, SET_ANY_DEFINER, ALLOW_NONEXISTENT_DEFINER ON *.* TO `a`@`%`"
        );
        assert_eq!(left_out, ["AWS_X"]);
    }
}
