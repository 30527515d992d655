//! The client port in front of one real server. The tests change the routes themselves, so they need no cluster.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod acknowledgements;
mod client;
mod continuity;
mod cooperation;
mod differential;
mod endings;
mod fixture;
mod groups;
mod lease;
mod logins;
mod moves;
mod pacing;
mod refusals;
mod relay;
mod stored_objects;
mod transactions;
mod upgrades;

/// Declares one test for each server family, which runs the cases on a shared server. An optional first
/// argument names the MariaDB test.
macro_rules! on_both_families {
    (with_binary_log: $($case:ident),+ $(,)?) => {
        $crate::on_both_families!(run_with_binary_log, on_mariadb: $($case),+);
    };
    ($($case:ident),+ $(,)?) => {
        $crate::on_both_families!(on_mariadb: $($case),+);
    };
    ($on_mariadb:ident: $($case:ident),+ $(,)?) => {
        $crate::on_both_families!(run, $on_mariadb: $($case),+);
    };
    ($run:ident, $on_mariadb:ident: $($case:ident),+ $(,)?) => {
        const CASES: &[$crate::fixture::Case] = &[$((stringify!($case), $case)),+];

        #[test]
        fn on_mysql() {
            $crate::fixture::$run(xenon_testkit::Flavor::MySql, CASES);
        }

        #[test]
        fn $on_mariadb() {
            $crate::fixture::$run(xenon_testkit::Flavor::MariaDb, CASES);
        }
    };
}
use on_both_families;
