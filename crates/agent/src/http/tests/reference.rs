//! Checks that docs/reference/http-api.md lists exactly the routes that exist.

use crate::http::guard::Access;
use crate::http::routes::ROUTES;
use std::collections::BTreeSet;

const PAGE: &str = include_str!("../../../../../docs/reference/http-api.md");

/// Returns the code spans of a table cell.
fn codes(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

/// Returns the requests in a table cell, expanding shorthand such as `/resume` after `POST /api/v1/pause`.
fn requests(cell: &str) -> Vec<String> {
    let (mut found, mut last) = (Vec::new(), None);
    for code in codes(cell) {
        let (method, path) = match (code.split_once(' '), last) {
            (Some((method, path)), _) if path.starts_with('/') => (method, path.to_owned()),
            (None, Some((method, _))) if code.starts_with("/v1/") => (method, code.to_owned()),
            (None, Some((method, before))) if code.starts_with('/') => {
                let before: &str = before;
                (method, format!("{}{code}", before.rsplit_once('/').expect("a path").0))
            }
            _ => continue,
        };
        let path = path.split('?').next().unwrap_or_default().to_owned();
        found.push(format!("{method} {path}"));
        if code.contains(' ') {
            last = code.split_once(' ');
        }
    }
    found
}

fn first_cells() -> impl Iterator<Item = &'static str> {
    PAGE.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next())
}

#[test]
fn the_page_has_every_request_and_no_other() {
    let told: BTreeSet<String> = first_cells().flat_map(requests).collect();
    let with_login = ROUTES.iter().filter(|route| route.access.role().is_some());
    let served: BTreeSet<String> =
        with_login.map(|route| format!("{} {}", route.method, route.path)).collect();
    let (missing, gone): (Vec<_>, Vec<_>) =
        (served.difference(&told).collect(), told.difference(&served).collect());
    assert!(missing.is_empty() && gone.is_empty(), "not on the page: {missing:?}; not served: {gone:?}");
}

#[test]
fn documents_all_unauthenticated_routes() {
    let told: BTreeSet<&str> = first_cells()
        .filter_map(|cell| codes(cell).next()?.split('?').next())
        .filter(|code| code.starts_with('/') && *code != "/metrics")
        .collect();
    let probes = ROUTES.iter().filter(|route| route.access == Access::Probe);
    assert_eq!(told, probes.map(|route| route.path).collect());
    // The dashboard's assets are not part of the public API.
    let open = ROUTES
        .iter()
        .filter(|route| route.access == Access::Open && !["/", "/ui/{*path}"].contains(&route.path));
    for route in open {
        assert!(PAGE.contains(&format!("`{}`", route.path)), "{}", route.path);
    }
}
