//! Validates HTTP responses against the OpenAPI document.

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use std::sync::LazyLock;

static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../docs/reference/openapi.json")).unwrap_or_default()
});

/// An agent's HTTP response.
pub(crate) struct Answer<'a> {
    pub(crate) status: u16,
    /// The `Content-Type` header.
    pub(crate) kind: &'a str,
    /// `None` if the body is not JSON.
    pub(crate) json: Option<&'a Value>,
}

/// Fails unless `docs/reference/openapi.json` allows this response to the request.
pub(crate) fn check(method: &str, target: &str, answer: &Answer<'_>) -> Result<()> {
    let path = target.split('?').next().unwrap_or_default();
    let Answer { status, kind, json } = answer;
    let Some(operation) = operation(method, path)? else {
        return if matches!(status, 404 | 405) {
            Ok(())
        } else {
            Err(anyhow!("{method} {path} is answered with {status}, and is not described"))
        };
    };
    let response = &operation["responses"][status.to_string()];
    ensure!(response.is_object(), "{method} {path}: {status} is not described");
    let kinds = response["content"].as_object().context("what it holds")?;
    let kind = kind.split(';').next().unwrap_or_default().trim();
    let content = kinds.get(kind).or_else(|| kinds.get("*/*"));
    let content =
        content.with_context(|| format!("{method} {path}: {status} as {kind:?} is not described"))?;
    let Some(json) = json else { return Ok(()) };
    let schema = json!({"allOf": [content["schema"]], "components": DOCUMENT["components"]});
    let rules = jsonschema::validator_for(&schema).map_err(|error| anyhow!("{method} {path}: {error}"))?;
    let wrong: Vec<_> =
        rules.iter_errors(json).map(|error| format!("{}: {error}", error.instance_path())).collect();
    ensure!(wrong.is_empty(), "{method} {path}: {status} is not as described: {wrong:#?}\n{json:#}");
    Ok(())
}

/// Returns the operation's description. `/a/b` takes precedence over `/a/{name}`.
fn operation(method: &str, path: &str) -> Result<Option<&'static Value>> {
    let paths = DOCUMENT["paths"].as_object().context("the document's paths")?;
    let fits = |template: &str| {
        let (mut wanted, mut there) = (template.split('/'), path.split('/'));
        loop {
            match (wanted.next(), there.next()) {
                (None, None) => return true,
                (Some(wanted), Some(there))
                    if wanted == there || wanted.starts_with('{') && !there.is_empty() => {}
                _ => return false,
            }
        }
    };
    let item =
        paths.get(path).or_else(|| paths.iter().find(|(template, _)| fits(template)).map(|(_, item)| item));
    Ok(item.and_then(|item| item.get(method.to_ascii_lowercase())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_undocumented_responses() {
        let check = |target, status, kind, json: &Value| {
            check("GET", target, &Answer { status, kind, json: Some(json) })
                .map_err(|error| error.to_string())
        };
        let good = json!({"node": "a:1", "accounts": []});
        assert_eq!(check("/api/v1/accounts?x=1", 200, "application/json; charset=utf-8", &good), Ok(()));
        for (target, status, kind, json, says) in [
            (
                "/api/v1/accounts",
                200,
                "application/json",
                json!({"node": "a:1", "accounts": [{"user": 7}]}),
                "is not as described",
            ),
            ("/api/v1/accounts", 200, "text/html", good.clone(), "as \"text/html\" is not described"),
            ("/api/v1/accounts", 418, "application/json", good.clone(), "418 is not described"),
            ("/api/v1/nodes/a:1/nothing", 200, "application/json", good.clone(), "is not described"),
        ] {
            let found = check(target, status, kind, &json).expect_err(target);
            assert!(found.contains(says), "{found}");
        }
    }
}
