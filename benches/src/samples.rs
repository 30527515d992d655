//! Repeated measurements, with their median and range.

/// Measured values, sorted.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Samples(Vec<f64>);

impl Samples {
    pub(crate) fn new(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        Self(values)
    }

    pub(crate) fn push(&mut self, value: f64) {
        self.0.insert(self.0.partition_point(|other| *other < value), value);
    }

    /// Formats milliseconds as a table cell: median, minimum and maximum in a common unit.
    pub(crate) fn times(&self) -> String {
        let (by, digits) = match self.median() {
            ms if self.0.len() < 2 => return format_ms(ms),
            1_000.0.. => (1e3, 2),
            100.0.. => (1.0, 0),
            _ => (1.0, 1),
        };
        format!("{} ({:.digits$}–{:.digits$})", format_ms(self.median()), self.min() / by, self.max() / by)
    }

    /// Formats the median, minimum and maximum as integers.
    pub(crate) fn counts(&self) -> String {
        match self.values() {
            [] => "–".to_owned(),
            [only] => format!("{only:.0}"),
            _ => format!("{:.0} ({:.0}–{:.0})", self.median(), self.min(), self.max()),
        }
    }

    pub(crate) fn values(&self) -> &[f64] {
        &self.0
    }

    pub(crate) fn min(&self) -> f64 {
        self.0.first().copied().unwrap_or(f64::NAN)
    }

    pub(crate) fn max(&self) -> f64 {
        self.0.last().copied().unwrap_or(f64::NAN)
    }

    /// Returns the middle value, or the mean of the two middle values.
    pub(crate) fn median(&self) -> f64 {
        let upper = self.0.get(self.0.len() / 2).copied().unwrap_or(f64::NAN);
        if self.0.len() % 2 == 1 {
            return upper;
        }
        let lower = self.0.len().checked_sub(2).and_then(|_| self.0.get(self.0.len() / 2 - 1)).copied();
        lower.map_or(upper, |lower| f64::midpoint(lower, upper))
    }
}

/// Formats milliseconds with three significant digits, switching to seconds at 1,000 ms.
pub(crate) fn format_ms(ms: f64) -> String {
    match ms {
        ms if ms.is_nan() => "–".to_owned(),
        ms if ms >= 1_000.0 => format!("{:.2} s", ms / 1e3),
        ms if ms >= 100.0 => format!("{ms:.0} ms"),
        ms => format!("{ms:.1} ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians_and_spreads() {
        let numbers = Samples::new(vec![3.0, 1.0, 2.0, 10.0]);
        assert_eq!((numbers.min(), numbers.median(), numbers.max()), (1.0, 2.5, 10.0));
        assert_eq!(Samples::new(vec![3.0, 1.0, 2.0]).median(), 2.0);
        let mut pushed = Samples::default();
        [1_500.0, 900.0, 1_200.0].into_iter().for_each(|value| pushed.push(value));
        assert_eq!(pushed.times(), "1.20 s (0.90–1.50)");
        assert!(Samples::default().median().is_nan());
        assert_eq!([format_ms(1.26), format_ms(123.4), format_ms(1_234.0)], ["1.3 ms", "123 ms", "1.23 s"]);
    }
}
