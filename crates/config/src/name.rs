//! Short names for nodes, clusters and `xenoncli` contexts.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The longest name, characters.
const LENGTH_MAX: usize = 40;

/// A short name, such as `db1`: an ASCII letter or digit, followed by letters, digits, `-`, `_` and `.`.
///
/// A name needs no quoting on a command line or in a file name, and is never an address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(String);

impl Name {
    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An invalid short name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{what}; {hint}")]
pub struct NameError {
    /// The problem, phrased to follow the name in a sentence.
    pub what: &'static str,
    /// A suggested correction.
    pub hint: &'static str,
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        const EXAMPLE: &str = "write a short word of letters, digits, -, _ and ., like db1";
        let refuse = |what| Err(NameError { what, hint: EXAMPLE });
        if text.parse::<IpAddr>().is_ok() {
            return refuse("is an address");
        }
        if text.len() > LENGTH_MAX {
            return refuse("is longer than 40 characters");
        }
        if !text.starts_with(|first: char| first.is_ascii_alphanumeric()) {
            return refuse("does not begin with a letter or digit");
        }
        if !text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
            return refuse("contains invalid characters");
        }
        Ok(Name(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_names() {
        for good in ["a", "db1", "node-1", "db1.example.com", "Shop_EU", "2nd", "1.2.3"] {
            assert_eq!(good.parse::<Name>().map(|name| name.to_string()).as_deref(), Ok(good));
        }
        let long = "a".repeat(LENGTH_MAX + 1);
        for (bad, why) in [
            ("", "does not begin with a letter or digit"),
            ("-c", "does not begin with a letter or digit"),
            (".", "does not begin with a letter or digit"),
            ("../x", "does not begin with a letter or digit"),
            ("a/b", "contains invalid characters"),
            ("a b", "contains invalid characters"),
            ("a,b", "contains invalid characters"),
            ("db1:8801", "contains invalid characters"),
            ("größe", "contains invalid characters"),
            ("10.0.0.1", "is an address"),
            ("fd00::1", "is an address"),
            (long.as_str(), "is longer than 40 characters"),
        ] {
            assert_eq!(bad.parse::<Name>().map_err(|error| error.what), Err(why), "{bad}");
        }
    }
}
