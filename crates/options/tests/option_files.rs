//! Every option file that the repository shows or installs is the recommended one.

use xenon_options::Template::{MariaDb, MySql, MySql57};
use xenon_options::{SETTINGS, deviations, error_for};

const MYSQL: &str = include_str!("../../../docs/samples/mysql.cnf");

#[test]
fn guides_and_samples_use_the_recommended_files() {
    for (name, text, templates) in [
        ("install.md", include_str!("../../../docs/install/install.md"), &[MySql, MariaDb][..]),
        ("mysql.cnf", MYSQL, &[MySql]),
        ("mysql-5.7.cnf", include_str!("../../../docs/samples/mysql-5.7.cnf"), &[MySql57]),
        ("mariadb.cnf", include_str!("../../../docs/samples/mariadb.cnf"), &[MariaDb]),
    ] {
        let sections: Vec<&str> = text.split("\n[mysqld]\n").skip(1).collect();
        assert_eq!(sections.len(), templates.len(), "the number of option files in {name}");
        for (section, template) in sections.into_iter().zip(templates) {
            let lines: Vec<&str> = section.lines().take_while(|line| *line != "```").collect();
            assert_eq!(deviations(&lines.join("\n"), *template), [""; 0], "{name}, {template:?}");
        }
    }
}

#[test]
fn only_paths_identity_and_sizes_may_differ() {
    let with = |lines: &str| deviations(&format!("{MYSQL}{lines}"), MySql);
    assert_eq!(with("log-bin=/logs/a\nport=1\nloose-innodb-buffer-pool-size=1G"), [""; 0]);
    assert_eq!(with("sync-binlog=0\nread-only"), ["lacks sync_binlog = 1", "adds read_only"]);
    assert_eq!(deviations(&MYSQL.replace("\nlog_bin", "\n#"), MySql), ["lacks log_bin = binlog"]);
}

#[test]
fn every_recommendation_passes_its_own_check() {
    for setting in SETTINGS {
        assert!(setting.accepts(setting.value) && !setting.risk.is_empty(), "{setting:?}");
        assert!(setting.in_file.iter().all(|template| setting.templates.contains(template)), "{setting:?}");
    }
}

#[test]
fn a_binary_log_inside_innodb_is_an_error() {
    let error = |value: &str| error_for("binlog_storage_engine", value);
    assert!(error("innodb").is_some_and(|setting| setting.templates.contains(&MariaDb)));
    assert!(error("").is_none() && error("NULL").is_none());
}
