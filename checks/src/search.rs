//! Runs one search, and formats its result as a table row.

use crate::cluster::Cluster;
use stateright::{Checker, HasDiscoveries, Model};
use std::fmt;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// One search.
#[derive(Debug, Clone)]
pub struct Run {
    /// The name of the search.
    pub name: &'static str,
    /// The cluster and the bounds.
    pub cluster: Cluster,
    /// A mutant: the property that must be found broken.
    pub breaks: Option<&'static str>,
    /// The time after which the search fails.
    pub limit: Duration,
}

/// The result of a search.
#[derive(Debug, Clone)]
pub struct SearchResult {
    /// The name of the search.
    pub name: &'static str,
    /// A description of the bounds.
    pub bounds: String,
    /// The number of distinct states.
    pub states: usize,
    /// The longest path.
    pub depth: usize,
    /// The run time.
    pub took: Duration,
    /// The failure, if any: a violated property with its trace, or a mutant that was not caught.
    pub failure: Option<String>,
    /// A mutant's counterexample: the violated property and its trace.
    pub counterexample: Option<(&'static str, Vec<String>)>,
}

impl Run {
    /// Searches all states within the bounds, or until the mutant is caught.
    pub fn check(&self) -> SearchResult {
        let cluster = &self.cluster;
        search(cluster, self.name, cluster.to_string(), self.breaks, self.limit, cluster.bounds.depth)
    }
}

/// Searches any model. A `depth` of 0 sets no limit.
pub(crate) fn search<M>(
    model: &M,
    name: &'static str,
    bounds: String,
    breaks: Option<&'static str>,
    limit: Duration,
    depth: usize,
) -> SearchResult
where
    M: Model<State: Hash + Send + Sync + Clone + PartialEq, Action: fmt::Debug + Clone + PartialEq>
        + Clone
        + Send
        + Sync
        + 'static,
{
    let began = Instant::now();
    let finish = match breaks {
        Some(property) => HasDiscoveries::AnyOf([property].into_iter().collect()),
        None => HasDiscoveries::AnyFailures,
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let mut checker = model.clone().checker().threads(threads).timeout(limit);
    if depth > 0 {
        checker = checker.target_max_depth(depth);
    }
    let checker = checker.finish_when(finish).spawn_bfs().join();
    let took = began.elapsed();
    let (mut failure, mut counterexample) = (None, None);
    match breaks {
        Some(property) => match checker.discovery(property) {
            Some(path) => counterexample = Some((property, format_trace(path))),
            None => failure = Some(format!("the mutant does not break {property}")),
        },
        None => failure = broken(model, &checker),
    }
    if failure.is_none() && breaks.is_none() && took >= limit {
        failure = Some("not everything was searched within the time".to_owned());
    }
    SearchResult {
        name,
        bounds,
        states: checker.unique_state_count(),
        depth: checker.max_depth(),
        took,
        failure,
        counterexample,
    }
}

fn broken<M: Model<State: Clone + PartialEq, Action: fmt::Debug + Clone + PartialEq>>(
    model: &M,
    checker: &impl Checker<M>,
) -> Option<String> {
    for property in model.properties() {
        let found = checker.discovery(property.name);
        match property.expectation {
            stateright::Expectation::Always => {
                if let Some(path) = found {
                    return Some(format!(
                        "{} is broken:\n  {}",
                        property.name,
                        format_trace(path).join("\n  ")
                    ));
                }
            }
            _ if found.is_none() => return Some(format!("never: {}", property.name)),
            _ => {}
        }
    }
    None
}

fn format_trace<S, A: fmt::Debug>(path: stateright::Path<S, A>) -> Vec<String> {
    path.into_actions().iter().map(|action| format!("{action:?}")).collect()
}

impl SearchResult {
    /// Returns the table header.
    pub fn header() -> String {
        let titles = format!(
            "| {:<38} | {:<70} | {:>9} | {:>5} | {:>6} | outcome |",
            "run", "bounds", "states", "depth", "s"
        );
        format!("{titles}\n|{:-<40}|{:-<72}|{:->10}:|{:->6}:|{:->7}:|---------|", "", "", "", "", "")
    }
}

impl fmt::Display for SearchResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SearchResult { name, bounds, states, depth, .. } = self;
        let seconds = self.took.as_secs_f64();
        let outcome = match (&self.failure, &self.counterexample) {
            (Some(_), _) => "WRONG".to_owned(),
            (None, Some((property, trace))) => format!("{property} broken in {} steps", trace.len()),
            (None, None) => "all hold".to_owned(),
        };
        write!(f, "| {name:<38} | {bounds:<70} | {states:>9} | {depth:>5} | {seconds:>6.1} | {outcome} |")
    }
}
