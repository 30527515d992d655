//! OpenAPI descriptions of path, query and header parameters.

use crate::http::routes::Route;
use schemars::Schema;
use serde_json::{Value, json};

/// `host:port` of an agent; an IPv6 address stands in brackets.
const ENDPOINT: &str = r"^([A-Za-z0-9_.-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\]):[1-9][0-9]{0,4}$";

/// All parameters of a route.
pub(super) fn of(route: &Route, query: Option<&Schema>) -> Vec<Value> {
    let mut parameters = query.map(query_parameters).unwrap_or_default();
    if route.path.contains("{id}") {
        let is_report = route.path.contains("/reports/");
        let pattern = if is_report { "^[A-Za-z0-9-]{1,100}$" } else { ENDPOINT };
        let description = if is_report { "Name of a report" } else { "A member's endpoint, host:port" };
        parameters.push(json!({"name": "id", "in": "path", "required": true, "description": description,
            "schema": {"type": "string", "pattern": pattern}}));
    }
    for (name, description, most) in [
        ("user", "The account's name", 32),
        ("host", "Its host part, as GET /api/v1/accounts shows it; `%` is written %25", 255),
    ] {
        if route.path.contains(&format!("{{{name}}}")) {
            parameters.push(json!({"name": name, "in": "path", "required": true, "description": description,
                "schema": {"type": "string", "minLength": 1, "maxLength": most}}));
        }
    }
    if route.path.contains("{*path}") {
        parameters
            .push(json!({"name": "path", "in": "path", "required": true, "description": "Name of a file",
            "schema": {"type": "string"}}));
    }
    if route.path == "/api/v1/events/stream" {
        parameters.push(json!({"name": "Last-Event-ID", "in": "header", "required": false,
            "description": "Number of the last event seen; goes before `after`",
            "schema": {"type": "integer", "minimum": 0}}));
    }
    parameters
}

/// A parameter for each field of a query's type.
fn query_parameters(schema: &Schema) -> Vec<Value> {
    let fields = schema.get("properties").and_then(Value::as_object).cloned().unwrap_or_default();
    let described = |(name, field): (String, Value)| {
        let mut field = field.as_object().cloned().unwrap_or_default();
        let description = field.remove("description").unwrap_or_default();
        field.remove("default");
        // A query parameter can be absent, but not null.
        if let Some(Value::Array(types)) = field.get("type") {
            let first = types.first().cloned().unwrap_or_default();
            field.insert("type".to_owned(), first);
        }
        json!({"name": name, "in": "query", "required": false, "description": description, "schema": field})
    };
    fields.into_iter().map(described).collect()
}

#[test]
fn every_name_that_a_node_can_have_fits_its_pattern() {
    let pattern = regex::Regex::new(ENDPOINT).expect("a pattern");
    for id in [
        "10.0.0.1:8801",
        "db-1.example.org:33060",
        "db_1:65535",
        "[fd00::11]:8801",
        "[::ffff:10.0.0.1]:1",
        "fd00::11:8801",
        "db1",
        "db1:0",
        ":8801",
        "a/b:1",
        "",
    ] {
        assert_eq!(pattern.is_match(id), id.parse::<xenon_config::Endpoint>().is_ok(), "{id}");
    }
}
