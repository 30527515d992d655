//! The duration of each promotion phase, as measured by the new leader.

use crate::samples::Samples;

/// The phases of several promotions, in their order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Phases(Vec<(String, Vec<f64>)>);

impl Phases {
    /// Records one promotion, given each phase's name and end time in milliseconds since the start.
    pub(crate) fn add(&mut self, ends: &[(String, f64)]) {
        let mut before = 0.0;
        for (name, end) in ends {
            let took = end - before;
            before = *end;
            match self.0.iter_mut().find(|(known, _)| known == name) {
                Some((_, values)) => values.push(took),
                None => self.0.push((name.clone(), vec![took])),
            }
        }
    }

    /// Returns a table row for each phase, with its median duration in milliseconds in each of `columns`.
    pub(crate) fn rows(columns: &[Phases]) -> Vec<Vec<String>> {
        let row = |name: &str| {
            std::iter::once(name.to_owned()).chain(columns.iter().map(|phases| phases.cell(name))).collect()
        };
        merged_names(columns).into_iter().map(row).collect()
    }

    fn cell(&self, name: &str) -> String {
        match self.0.iter().find(|(known, _)| known == name) {
            Some((_, values)) => format!("{:.1}", Samples::new(values.clone()).median()),
            None => "–".to_owned(),
        }
    }
}

/// Returns the names of all phases. A name that earlier columns lack goes before its successor in its own column.
fn merged_names(columns: &[Phases]) -> Vec<&str> {
    let mut names: Vec<&str> = Vec::new();
    for phases in columns {
        let mut successor = names.len();
        for (name, _) in phases.0.iter().rev() {
            match names.iter().position(|known| known == name) {
                Some(index) => successor = index,
                None => names.insert(successor, name),
            }
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_duration_of_each_phase() {
        let mut phases = Phases::default();
        phases.add(&[("frozen".to_owned(), 2.0), ("elected".to_owned(), 10.0)]);
        phases.add(&[("frozen".to_owned(), 4.0), ("elected".to_owned(), 16.0)]);
        let mut planned = Phases::default();
        planned.add(&[("caught-up".to_owned(), 1.0), ("elected".to_owned(), 3.0)]);
        assert_eq!(
            Phases::rows(&[planned, phases]),
            [["caught-up", "1.0", "–"], ["frozen", "–", "3.0"], ["elected", "2.0", "10.0"]]
        );
    }
}
