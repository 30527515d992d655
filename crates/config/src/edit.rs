//! Changes a secret in the text of a configuration, and keeps its comments and layout.

use crate::parse::Source;
use crate::positions::{string_end, text_from};
use crate::secret::Secret;

/// The configuration has no section for a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the section of {0} is missing")]
pub struct MissingSection(String);

/// Returns `text` with `key` (`section.key`) set to `value`. `source` must come from the same text.
///
/// # Errors
/// The text lacks the key's section.
pub fn with_secret(text: &str, source: &Source, key: &str, value: &Secret) -> Result<String, MissingSection> {
    let literal = serde_json::Value::from(value.expose());
    let from_value = |key: &str| Some(text_from(text, source.given.get(key)?.value?));
    let before = |rest: &str| text.strip_suffix(rest).unwrap_or_default();
    if let Some(rest) = from_value(key) {
        return Ok(format!("{}{literal}{}", before(rest), string_end(rest)));
    }
    let missing = || MissingSection(key.to_owned());
    let (section, name) = key.split_once('.').ok_or_else(missing)?;
    let members = from_value(section).and_then(|rest| rest.strip_prefix('{')).ok_or_else(missing)?;
    let first = members.trim_start();
    let indent = members.strip_suffix(first).unwrap_or_default();
    let comma = if first.starts_with('}') { "" } else { "," };
    Ok(format!("{}{indent}\"{name}\": {literal}{comma}{members}", before(members)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_only_the_value() {
        for (text, expected) in [
            (
                "{ // 端 \"secret\": \"x\"\r\n server: {secret: 'o\\'ld' /* kept */}}",
                Some("{ // 端 \"secret\": \"x\"\r\n server: {secret: \"n\\\"ew\" /* kept */}}"),
            ),
            (
                "{\"server\": {\n  \"endpoint\": \"a:1\"\n}}",
                Some("{\"server\": {\n  \"secret\": \"n\\\"ew\",\n  \"endpoint\": \"a:1\"\n}}"),
            ),
            ("{server: {}}", Some("{server: {\"secret\": \"n\\\"ew\"}}")),
            ("{}", None),
        ] {
            let source = crate::parse(text, "xenon.json".as_ref()).unwrap().source;
            let changed = with_secret(text, &source, "server.secret", &"n\"ew".into());
            assert_eq!(changed.ok().as_deref(), expected, "{text}");
        }
    }
}
