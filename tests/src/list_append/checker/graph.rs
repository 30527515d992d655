//! The graph of which transaction must precede which. No search recurses, because a path can span the whole history.

use crate::list_append::history::{Key, Outcome, Transaction};
use std::collections::VecDeque;
use std::fmt;

/// The number of transactions of a cycle from which a shorter cycle is searched.
const SHORTENINGS_MAX: usize = 8;

/// The reason why one transaction must precede another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependency {
    WriteWrite,
    WriteRead,
    ReadWrite,
    RealTime,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Edge {
    to: usize,
    dependency: Dependency,
    key: Option<Key>,
}

impl fmt::Display for Edge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.dependency {
            Dependency::WriteWrite => "ww: the next one appended after it",
            Dependency::WriteRead => "wr: the next one saw its append",
            Dependency::ReadWrite => "rw: it missed the next one's append",
            Dependency::RealTime => "real time: it ended before the next one began",
        })?;
        self.key.map_or(Ok(()), |key| write!(f, " to list {key}"))
    }
}

/// Each transaction of a cycle, with the edge that leaves it.
type Cycle = Vec<(usize, Edge)>;

pub(super) struct Graph {
    /// The edges that leave each vertex. The transactions come first, and then the moments at which they ended.
    edges: Vec<Vec<Edge>>,
    transactions: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Visit {
    New,
    OnPath,
    Done,
}

impl Graph {
    pub(super) fn new(transactions: usize) -> Self {
        Self { edges: vec![Vec::new(); transactions], transactions }
    }

    pub(super) fn add(&mut self, from: usize, to: usize, dependency: Dependency, key: Key) {
        if from != to {
            self.edges[from].push(Edge { to, dependency, key: Some(key) });
        }
    }

    pub(super) fn count(&self, dependency: Dependency) -> usize {
        self.edges.iter().flatten().filter(|edge| edge.dependency == dependency).count()
    }

    /// Orders each acknowledged transaction before all that began after its end. An edge for each such pair would take
    /// quadratic space, so the paths lead through a chain of moments.
    pub(super) fn add_real_time(&mut self, transactions: &[Transaction]) {
        let edge = |to| Edge { to, dependency: Dependency::RealTime, key: None };
        let acknowledged = transactions.iter().enumerate().filter(|(_, it)| it.outcome == Outcome::Ok);
        let mut ends: Vec<_> = acknowledged.map(|(id, transaction)| (transaction.ended, id)).collect();
        ends.sort_unstable();
        for (_, id) in &ends {
            let moment = self.edges.len();
            self.edges.push(Vec::new());
            self.edges[*id].push(edge(moment));
            if moment > self.transactions {
                self.edges[moment - 1].push(edge(moment));
            }
        }
        for (id, transaction) in transactions.iter().enumerate() {
            let earlier = ends.partition_point(|(ended, _)| *ended < transaction.begun);
            if earlier > 0 {
                self.edges[self.transactions + earlier - 1].push(edge(id));
            }
        }
    }

    /// Returns a short cycle of the dependencies up to `last`, if they have any cycle.
    pub(super) fn find_cycle(&self, last: Dependency) -> Option<Cycle> {
        let first = self.shortest_cycle(self.vertex_in_cycle(last)?, last)?;
        let starts = first.iter().step_by(first.len().div_ceil(SHORTENINGS_MAX));
        starts.filter_map(|(id, _)| self.shortest_cycle(*id, last)).min_by_key(Vec::len)
    }

    fn leaving(&self, vertex: usize, last: Dependency) -> impl Iterator<Item = &Edge> {
        self.edges[vertex].iter().filter(move |edge| edge.dependency <= last)
    }

    /// Searches depth first for an edge back into the current path.
    fn vertex_in_cycle(&self, last: Dependency) -> Option<usize> {
        let mut visits = vec![Visit::New; self.edges.len()];
        for root in 0..self.transactions {
            if visits[root] == Visit::Done {
                continue;
            }
            let mut path = vec![(root, self.leaving(root, last))];
            while let Some((vertex, edges)) = path.last_mut() {
                visits[*vertex] = Visit::OnPath;
                let Some(edge) = edges.next() else {
                    visits[*vertex] = Visit::Done;
                    path.pop();
                    continue;
                };
                match visits[edge.to] {
                    Visit::New => path.push((edge.to, self.leaving(edge.to, last))),
                    Visit::OnPath => return Some(edge.to),
                    Visit::Done => {}
                }
            }
        }
        None
    }

    /// Searches breadth first for the cycle through `start` that has the fewest transactions.
    fn shortest_cycle(&self, start: usize, last: Dependency) -> Option<Cycle> {
        let mut reached_by = vec![None; self.edges.len()];
        let mut queue = VecDeque::from([start]);
        while reached_by[start].is_none() {
            let vertex = queue.pop_front()?;
            for edge in self.leaving(vertex, last) {
                if reached_by[edge.to].is_some() {
                    continue;
                }
                reached_by[edge.to] = Some((vertex, *edge));
                if edge.to < self.transactions {
                    queue.push_back(edge.to);
                } else {
                    queue.push_front(edge.to);
                }
            }
        }
        let previous =
            |(vertex, _): &(usize, Edge)| if *vertex == start { None } else { reached_by[*vertex] };
        let mut cycle: Cycle = std::iter::successors(reached_by[start], previous).collect();
        cycle.retain(|(vertex, _)| *vertex < self.transactions);
        cycle.reverse();
        Some(cycle)
    }
}
