//! Outlines an account: its login, and each of its privileges by itself, because servers group them differently.

use std::collections::BTreeSet;

use xenon_dialect::lexer::{Lexer, Syntax, Token};

use super::canonical::{ANY, remove, words};
use super::outline::{Outline, Part};
use crate::logical::accounts::Account;

const ALL: &str = "ALL PRIVILEGES";
/// These are no privileges of their own, and the copy may have left `PROXY` out with a note.
const NOT_COMPARED: [&str; 3] = ["USAGE", "GRANT OPTION", "PROXY"];

/// Selects the grants that a copy must have.
pub(super) struct ComparedGrants {
    /// The global privileges that both servers know.
    privileges: BTreeSet<String>,
    /// The tables, views and routines in lower case. A server accepts no new grant on a missing object.
    objects: BTreeSet<String>,
}

/// One line of `SHOW GRANTS`.
#[derive(Default)]
struct Grant {
    /// `GRANT`, `REVOKE` or `SET`.
    verb: String,
    /// Privileges, with one column each if they have any, or roles.
    items: Vec<String>,
    /// Empty for roles.
    object: String,
    has_grant_option: bool,
}

impl ComparedGrants {
    pub(super) fn new<'a>(
        mut privileges: BTreeSet<String>,
        objects: impl Iterator<Item = &'a (String, String)>,
    ) -> Self {
        privileges.retain(|name| !NOT_COMPARED.contains(&name.as_str()));
        let objects = objects.map(|(schema, name)| format!("{schema}.{name}").to_lowercase()).collect();
        Self { privileges, objects }
    }

    pub(super) fn outline(&self, account: &Account) -> Outline {
        let mut login = words(account.create.as_deref().unwrap_or_default(), Syntax::default());
        // MySQL 8.0 has added options, and quotes the account's name in another way.
        remove(&mut login, &["password", "history", "default"]);
        remove(&mut login, &["password", ANY, ANY, "default"]);
        remove(&mut login, &["user", ANY]);
        let login = Part::new("the password, a login option or the default role", login);
        let labels: BTreeSet<String> = account.grants.iter().flat_map(|line| self.labels(line)).collect();
        let grants = labels.into_iter().map(|label| Part::new(label, Vec::new()));
        Outline {
            label: account.describe(),
            name: account.name.0.clone(),
            parts: Some(std::iter::once(login).chain(grants).collect()),
        }
    }

    fn labels(&self, line: &[u8]) -> Vec<String> {
        let Grant { verb, mut items, mut object, has_grant_option } = Grant::parse(line);
        if items == ["PROXY"] {
            return Vec::new();
        }
        if object == "*.*" && items == [ALL] {
            items = self.privileges.iter().cloned().collect();
        } else if object == "*.*" {
            items.retain(|name| self.privileges.contains(name));
        } else if !object.is_empty() && !object.ends_with(".*") {
            // The case of a routine's name depends on the series.
            object = object.to_lowercase();
            let name = ["procedure ", "function "].iter().find_map(|kind| object.strip_prefix(kind));
            if !self.objects.contains(name.unwrap_or(&object)) {
                return Vec::new();
            }
        }
        items.retain(|name| !NOT_COMPARED.contains(&name.as_str()));
        if has_grant_option && !items.is_empty() {
            items.push("GRANT OPTION".to_owned());
        }
        let on = if object.is_empty() { String::new() } else { format!(" ON {object}") };
        items.iter().map(|item| format!("{verb} {item}{on}")).collect()
    }
}

impl Grant {
    fn parse(line: &[u8]) -> Self {
        let mut lexer = Lexer::new(line, Syntax::default());
        let mut grant = Self { verb: text(lexer.next_token()), ..Self::default() };
        while !ends_list(lexer.peek()) {
            grant.read_item(&mut lexer);
        }
        if lexer.accept(&["ON"]) {
            while !ends_list(lexer.peek()) {
                let token = lexer.next_token();
                grant.object += &text(token);
                if matches!(token, Token::Word(_)) {
                    grant.object.push(' ');
                }
            }
        }
        while lexer.skip_past(|token| token.is_any(&["GRANT", "ADMIN"])) {
            grant.has_grant_option |= lexer.peek().is("OPTION");
        }
        grant
    }

    /// Reads a privilege with its columns, or a role, and the comma after it.
    fn read_item(&mut self, lexer: &mut Lexer<'_>) {
        let mut name = Vec::new();
        let mut columns = Vec::new();
        while !ends_list(lexer.peek()) {
            match lexer.next_token() {
                Token::Symbol(b',') => break,
                Token::Symbol(b'(') => columns = read_columns(lexer),
                token => name.push(text(token)),
            }
        }
        let name = name.join(" ").replace(" @", "@");
        if columns.is_empty() {
            self.items.push(name);
        } else {
            self.items.extend(columns.iter().map(|column| format!("{name} ({column})")));
        }
    }
}

/// MySQL 5.7 does not quote the columns.
fn read_columns(lexer: &mut Lexer<'_>) -> Vec<String> {
    let mut list = Vec::new();
    loop {
        match lexer.next_token() {
            Token::Symbol(b')') | Token::End => break,
            token => list.push(text(token).to_lowercase()),
        }
    }
    list.split(|word| word == ",").map(|words| words.join(" ")).collect()
}

fn ends_list(token: Token<'_>) -> bool {
    token == Token::End || token.is_any(&["ON", "TO", "FROM", "FOR"])
}

fn text(token: Token<'_>) -> String {
    match token {
        Token::Word(name) | Token::Quoted(name) | Token::SystemVariable(name) => {
            String::from_utf8_lossy(name).into_owned()
        }
        Token::UserVariable(host) => format!("@{}", String::from_utf8_lossy(host)),
        Token::Symbol(symbol) => char::from(symbol).to_string(),
        Token::End => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_privilege_gets_a_label_that_no_series_changes() {
        let known = ["SELECT", "CREATE VIEW", "PROXY", "USAGE"].map(str::to_owned).into();
        let objects = [("shop", "t"), ("shop", "Pay")].map(|(schema, name)| (schema.into(), name.into()));
        let compared = ComparedGrants::new(known, objects.iter());
        for (line, expected) in [
            ("GRANT ALL PRIVILEGES ON *.* TO 'a'@'%'", "GRANT CREATE VIEW ON *.*; GRANT SELECT ON *.*"),
            ("GRANT CREATE VIEW, CREATE ROLE ON *.* TO `a`@`%`", "GRANT CREATE VIEW ON *.*"),
            ("GRANT USAGE ON *.* TO `a`@`%` IDENTIFIED BY PASSWORD '*00'", ""),
            (
                "GRANT DROP ON `to`.* TO `a`@`%` WITH GRANT OPTION",
                "GRANT DROP ON to.*; GRANT GRANT OPTION ON to.*",
            ),
            (
                "GRANT SELECT (A, `b c`), INSERT ON `shop`.`t` TO 'a'@'%'",
                "GRANT SELECT (a) ON shop.t; GRANT SELECT (b c) ON shop.t; GRANT INSERT ON shop.t",
            ),
            ("GRANT EXECUTE ON PROCEDURE `shop`.`Pay` TO `a`@`%`", "GRANT EXECUTE ON procedure shop.pay"),
            ("GRANT SELECT ON `shop`.`dropped` TO `a`@`%`", ""),
            ("GRANT `r`@`%`,`s`@`%` TO `a`@`%`", "GRANT r@%; GRANT s@%"),
            ("REVOKE INSERT ON `mysql`.* FROM `a`@`%`", "REVOKE INSERT ON mysql.*"),
            ("SET DEFAULT ROLE `r` FOR `a`@`%`", "SET DEFAULT ROLE r"),
            ("GRANT PROXY ON ``@`` TO `a`@`%` WITH GRANT OPTION", ""),
        ] {
            assert_eq!(compared.labels(line.as_bytes()).join("; "), expected, "{line}");
        }
    }
}
