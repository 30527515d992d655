//! The duration of each promotion phase, as measured by the new leader.

use crate::samples::Samples;

/// The phases of several promotions, in their order.
#[derive(Debug, Default)]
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

    /// Formats the median duration of each phase in milliseconds.
    pub(crate) fn summary(&self) -> String {
        let each = self
            .0
            .iter()
            .map(|(name, values)| format!("{name} {:.1}", Samples::new(values.clone()).median()));
        each.collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_duration_of_each_phase() {
        let mut phases = Phases::default();
        phases.add(&[("frozen".to_owned(), 2.0), ("elected".to_owned(), 10.0)]);
        phases.add(&[("frozen".to_owned(), 4.0), ("elected".to_owned(), 16.0)]);
        assert_eq!(phases.summary(), "frozen 3.0, elected 10.0");
    }
}
