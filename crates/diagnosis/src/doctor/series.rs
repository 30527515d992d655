//! Warns of a server series on which the tests have not been run. `docs/learn/limits.md` lists the same series.

use super::Findings;
use xenon_api::Level;
use xenon_dialect::{Dialect, Flavor};
use xenon_plan::ServerSettings;

const TESTED_MYSQL: &[&str] = &["5.7", "8.0", "8.4", "9.7"];
const TESTED_MARIADB: &[&str] = &["10.11", "11.8"];

pub(super) fn check(settings: &ServerSettings, found: &mut Findings) {
    let Some(Dialect { flavor, version }) =
        settings.variables.get("version").and_then(|text| Dialect::parse(text))
    else {
        return;
    };
    let tested = if flavor == Flavor::MariaDb { TESTED_MARIADB } else { TESTED_MYSQL };
    let series = format!("{}.{}", version.major, version.minor);
    let is_tested = tested.contains(&series.as_str());
    let text =
        format!("Xenon {} been tested on {flavor} {series}", if is_tested { "has" } else { "has not" });
    let hint = format!(
        "rehearse a switchover, a failover and a rebuild, or use a tested series: {}",
        tested.join(", ")
    );
    found.is("server-series", is_tested, Level::Warn, text, &hint);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_only_of_untested_series() {
        for (version, expected) in [
            ("5.7.24-log", Level::Ok),
            ("8.3.0", Level::Warn),
            ("10.11.0", Level::Warn),
            ("10.11.19-MariaDB", Level::Ok),
            ("11.4.5-MariaDB", Level::Warn),
            ("12.3.2-MariaDB-log", Level::Warn),
        ] {
            let variables = [("version".to_owned(), version.to_owned())].into();
            let mut found = Findings::default();
            check(&ServerSettings { variables, ..ServerSettings::default() }, &mut found);
            assert_eq!(found.0[0].1, expected, "{version}");
        }
    }
}
