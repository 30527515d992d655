//! Draws the outages: one bar per fault and system on a logarithmic scale, with a dot for every run.

use crate::samples::{Samples, format_ms};

const WIDTH: f64 = 960.0;
/// The margins around the plot. The left one holds the titles.
const LEFT: f64 = 400.0;
const RIGHT: f64 = 50.0;
const TOP: f64 = 84.0;
const ROW: f64 = 56.0;
const BAR: f64 = 14.0;
/// The labels of the logarithmic axis.
const AXIS_LABELS: [&str; 6] = ["1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s"];

const TEXT_COLOR: &str = "#1b2733";
const MUTED_COLOR: &str = "#6b7885";
const XENON_COLOR: &str = "#1f9d8b";
const GROUP_COLOR: &str = "#e08a1e";
const FASTEST_GROUP_COLOR: &str = "#8a5a9e";

/// The outages of one fault in milliseconds.
pub(crate) struct Row {
    pub(crate) title: String,
    /// Xenon, default Group Replication, and the fastest Group Replication. A series that was not measured is empty.
    pub(crate) series: [Samples; 3],
}

/// Renders the chart as SVG.
pub(crate) fn svg(rows: &[Row], version: &str) -> String {
    let foot = TOP + ROW * rows.len() as f64;
    let height = foot + 36.0;
    let mut lines = vec![format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="system-ui, Helvetica, Arial, sans-serif" font-size="12" fill="{TEXT_COLOR}" role="img" aria-label="How long clients wait">
<rect width="{WIDTH}" height="{height}" rx="10" fill="#ffffff"/>
<text x="28" y="38" font-size="20" font-weight="600">How long clients wait: <tspan fill="{XENON_COLOR}">Xenon</tspan>, <tspan fill="{GROUP_COLOR}">Group Replication</tspan>, <tspan fill="{FASTEST_GROUP_COLOR}">its fastest detection</tspan></text>
<text x="28" y="60" font-size="13" fill="{MUTED_COLOR}">MySQL {version} on one machine. Bars are medians, dots are runs; the scale is logarithmic.</text>"##
    )];
    for (power, label) in (0..).zip(AXIS_LABELS) {
        let (x, y) = (x(10_f64.powi(power)), foot + 18.0);
        lines.push(format!(
            r##"<path d="M{x:.1} {TOP}V{foot}" stroke="#e3e8ed"/><text x="{x:.1}" y="{y}" fill="{MUTED_COLOR}" text-anchor="middle">{label}</text>"##
        ));
    }
    for (place, Row { title, series }) in rows.iter().enumerate() {
        let middle = TOP + ROW * (place as f64 + 0.5);
        lines.push(format!(
            r#"<text x="{}" y="{}" font-size="13" text-anchor="end">{title}</text>"#,
            LEFT - 12.0,
            middle + 4.0
        ));
        let measured: Vec<_> = series
            .iter()
            .zip([XENON_COLOR, GROUP_COLOR, FASTEST_GROUP_COLOR])
            .filter(|(numbers, _)| !numbers.values().is_empty())
            .collect();
        for (index, (numbers, colour)) in measured.iter().enumerate() {
            let offset = index as f64 - (measured.len() - 1) as f64 / 2.0;
            lines.extend(bar(numbers, middle + offset * (BAR + 2.0), colour));
        }
    }
    lines.join("\n") + "\n</svg>\n"
}

/// Returns the x coordinate of a duration in milliseconds.
fn x(ms: f64) -> f64 {
    LEFT + (ms.log10() / (AXIS_LABELS.len() - 1) as f64).clamp(0.0, 1.0) * (WIDTH - LEFT - RIGHT)
}

fn bar(numbers: &Samples, middle: f64, colour: &str) -> Option<String> {
    let dot = |ms: &f64| format!(r#"<circle cx="{:.1}" cy="{middle}" r="2" fill-opacity="0.45"/>"#, x(*ms));
    let (behind, dots) =
        (x(*numbers.values().last()?) + 8.0, numbers.values().iter().map(dot).collect::<String>());
    Some(format!(
        r#"<rect x="{LEFT}" y="{}" width="{:.1}" height="{BAR}" rx="3" fill="{colour}"/>{dots}<text x="{behind:.1}" y="{}" font-weight="600">{}</text>"#,
        middle - BAR / 2.0,
        x(numbers.median()) - LEFT,
        middle + 4.0,
        format_ms(numbers.median()),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scale_is_logarithmic_and_every_run_is_there() {
        assert!((x(10.0) - LEFT - (x(1_000.0) - x(100.0))).abs() < 1e-9);
        let row = |peer| Row {
            title: "a fault".to_owned(),
            series: [Samples::new(vec![9.0, 11.0, 30.0]), Samples::new(peer), Samples::default()],
        };
        let svg = svg(&[row(vec![21_000.0]), row(Vec::new())], "9.7.4");
        assert_eq!(svg.matches("<circle").count(), 7);
        assert!(svg.contains(">21.00 s<") && !svg.contains("NaN"), "{svg}");
    }
}
