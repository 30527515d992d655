//! Parses the HTTP API's token file.

use crate::secret::Secret;

/// A shorter token could be found by brute force.
pub(crate) const TOKEN_MIN_BYTES: usize = 16;
/// More tokens than this are a mistake.
pub(crate) const TOKENS_MAX: usize = 256;
const LINE_HINT: &str = "write ROLE TOKEN NAME, with the role read, switchover or operate";

/// The access level of an HTTP API login.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ApiRole {
    /// Read-only access.
    Read,
    /// Read access, switchovers and maintenance.
    Switchover,
    /// Access to operations that change the cluster.
    Operate,
}

impl ApiRole {
    /// Returns the name in the token file.
    pub fn name(self) -> &'static str {
        match self {
            ApiRole::Read => "read",
            ApiRole::Switchover => "switchover",
            ApiRole::Operate => "operate",
        }
    }
}

/// A line of `server.api-tokens-file`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiToken {
    /// The access level.
    pub role: ApiRole,
    /// The token.
    pub token: Secret,
    /// The owner's name for the event log; defaults to `token`.
    pub name: String,
}

/// Parses `role token [name]` lines, and skips blank lines and `#` comments. An error holds the line number, a message
/// and a hint. It never quotes the line, which contains a secret.
pub(crate) fn parse_tokens(text: &str) -> Result<Vec<ApiToken>, (usize, String, String)> {
    let mut tokens: Vec<ApiToken> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let wrong = |what: &str, hint: &str| Err((number, what.to_owned(), hint.to_owned()));
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut words = line.split_whitespace();
        let role = match words.next() {
            Some("read") => ApiRole::Read,
            Some("switchover") => ApiRole::Switchover,
            Some("operate") => ApiRole::Operate,
            _ => {
                return wrong("does not begin with a role", LINE_HINT);
            }
        };
        let Some(token) = words.next() else {
            return wrong("has no token", LINE_HINT);
        };
        let name = words.next().unwrap_or("token");
        if words.next().is_some() {
            return wrong("has more than three words", "write a name without spaces");
        }
        let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_plain(token) || token.len() > 256 || name.len() > 64 || name.chars().any(char::is_control) {
            return wrong("has a token with invalid characters", "make one with: openssl rand -hex 24");
        }
        if token.len() < TOKEN_MIN_BYTES {
            return wrong("has a token that could be guessed", "make one with: openssl rand -hex 24");
        }
        if tokens.iter().any(|other| other.token.expose() == token) {
            return wrong("repeats a token", "give every line a token of its own");
        }
        if tokens.len() == TOKENS_MAX {
            return wrong("exceeds the limit on the number of tokens", "remove unused tokens");
        }
        tokens.push(ApiToken { role, token: Secret::from(token), name: name.to_owned() });
    }
    Ok(tokens)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_token_lines() {
        let text =
            "# the dashboard\n\nread 0123456789abcdef0123 dash\n  operate\tfedcba9876543210fedc\nread x\n";
        let (line, what, _) = parse_tokens(text).unwrap_err();
        assert_eq!((line, what.as_str()), (5, "has a token that could be guessed"));
        let tokens = parse_tokens(text.rsplit_once("read").unwrap().0).unwrap();
        let parsed: Vec<_> = tokens.iter().map(|token| (token.role, token.name.as_str())).collect();
        assert_eq!(parsed, [(ApiRole::Read, "dash"), (ApiRole::Operate, "token")]);
        for wrong in [
            "admin 0123456789abcdef0123",
            "read",
            "read 0123456789abcdef0123 a b",
            "read 0123456789abcdef012\u{e9}",
            "read 0123456789abcdef0123\noperate 0123456789abcdef0123",
        ] {
            let (_, what, hint) = parse_tokens(wrong).unwrap_err();
            assert!(!format!("{what}{hint}").contains("0123456789"), "{what}; {hint}");
        }
    }
}
