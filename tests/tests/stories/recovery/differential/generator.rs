//! Generates settings, tables and statements whose results depend on the server that runs them.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use std::path::Path;
use xenon_testkit::Flavor;

const TABLES: usize = 4;
const ZONES: [&str; 4] = ["CET-1CEST,M3.5.0,M10.5.0/3", "<+08>-8", "EST5EDT,M3.2.0,M11.1.0", "<+0545>-5:45"];
const OFFSETS: [&str; 3] = ["+08:00", "-03:30", "+05:45"];
const PRIVILEGES: [&str; 5] = ["SELECT", "INSERT", "UPDATE", "DELETE", "SELECT (id)"];
/// Unix times near midnight in some of the zones, and in the hours that their clock changes repeat.
const TIMES: [u64; 6] =
    [1_772_308_800, 1_772_321_400, 1_782_858_600, 1_792_889_400, 1_792_893_000, 1_793_512_800];

/// Columns and indexes that belong together. In a value, `#` stands for a number and `@` for a time.
struct Feature {
    definition: &'static str,
    column: &'static str,
    value: &'static str,
    only: Option<Flavor>,
}

const fn feature(definition: &'static str, column: &'static str, value: &'static str) -> Feature {
    Feature { definition, column, value, only: None }
}

/// Each table gets at most one of these, because a row is loaded under one offset from UTC.
static ZONED: [Feature; 3] = [
    feature("paid TIMESTAMP NULL, day DATE AS (DATE(paid)) VIRTUAL, KEY day (day)", "paid", "@"),
    feature("sent TIMESTAMP(3) NULL, sent_at VARCHAR(30) AS (CONCAT(sent)) STORED", "sent", "@"),
    Feature {
        only: Some(Flavor::MySql),
        ..feature("hourly TIMESTAMP NULL, KEY hourly ((HOUR(hourly)))", "hourly", "@")
    },
];
static PLAIN: [Feature; 10] = [
    feature("word VARCHAR(9) CHARACTER SET latin1", "word", "CONCAT(_latin1 X'E9', #)"),
    feature("weight FLOAT NOT NULL DEFAULT 1.2345678", "weight", "# / 7e0"),
    feature("mood VARCHAR(9) CHARACTER SET utf8mb4 DEFAULT X'F09F9880'", "mood", "CONCAT('it''s ', # % 99)"),
    feature("raw BLOB", "raw", "CONCAT(X'000D0A275CFF', #)"),
    feature("size ENUM('', '1', 'large')", "size", "1 + # % 3"),
    feature("words TEXT, FULLTEXT KEY words (words)", "words", "CONCAT('ab cd ', #)"),
    feature(
        "amount INT, seventh DECIMAL(30, 12) AS (amount / 7) VIRTUAL, KEY seventh (seventh)",
        "amount",
        "#",
    ),
    Feature {
        only: Some(Flavor::MySql),
        ..feature(
            "born DATE, born_week INT AS (WEEK(born)) STORED",
            "born",
            "'2026-01-01' + INTERVAL # % 999 DAY",
        )
    },
    feature("seen TIMESTAMP NULL", "seen", "@"),
    Feature {
        only: Some(Flavor::MySql),
        ..feature("doc JSON", "doc", "JSON_OBJECT('v', JSON_ARRAY(#.50, @, DATE(@), UNHEX(HEX(#))))")
    },
];

pub(super) struct Generator {
    flavor: Flavor,
    random: StdRng,
    tables: Vec<Vec<&'static Feature>>,
    last_id: u32,
    round: u32,
}

impl Generator {
    pub(super) fn new(flavor: Flavor, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let mut tables = vec![Vec::new(); TABLES];
        for (table, feature) in tables.iter_mut().zip(&ZONED) {
            table.push(feature);
        }
        for feature in &PLAIN {
            tables.shuffle(&mut random);
            let count = random.random_range(1..=2);
            tables[..count].iter_mut().for_each(|table| table.push(feature));
        }
        for table in &mut tables {
            table.retain(|feature| feature.only.is_none_or(|only| only == flavor));
        }
        Self { flavor, random, tables, last_id: 0, round: 0 }
    }

    pub(super) fn zone(&mut self) -> String {
        ZONES[self.random.random_range(0..ZONES.len())].to_owned()
    }

    pub(super) fn offset(&mut self) -> String {
        OFFSETS[self.random.random_range(0..OFFSETS.len())].to_owned()
    }

    pub(super) fn option_lines(&mut self) -> Vec<String> {
        vec![
            format!("innodb_ft_min_token_size={}", self.random.random_range(1..=2)),
            format!("default_week_format={}", self.random.random_range(1..=7)),
        ]
    }

    pub(super) fn schema(&mut self) -> Vec<String> {
        let scope = if self.flavor == Flavor::MySql { "PERSIST" } else { "GLOBAL" };
        let digits = self.random.random_range(5..=9);
        let wide: Vec<_> = (0..12).map(|at| format!("text{at} TEXT")).collect();
        let mut statements = vec![
            format!("SET {scope} div_precision_increment = {digits}"),
            "CREATE DATABASE shop".to_owned(),
            "CREATE TABLE shop.sessions (id INT PRIMARY KEY, hits INT) ENGINE = MEMORY".to_owned(),
            "INSERT INTO shop.sessions VALUES (1, 0)".to_owned(),
            "SET innodb_strict_mode = 0".to_owned(),
            format!("CREATE TABLE shop.wide (id INT PRIMARY KEY, {}) ROW_FORMAT = COMPACT", wide.join(", ")),
            "INSERT INTO shop.wide (id, text0) VALUES (1, 'short')".to_owned(),
            // In every zone but the server's, one of the two times is outside the range.
            "CREATE TABLE shop.checked (id INT PRIMARY KEY, at TIMESTAMP NULL, \
             CHECK (at >= '2021-01-01 00:00:00' AND at < '2021-01-02 00:00:00'))"
                .to_owned(),
            "INSERT INTO shop.checked VALUES (1, '2021-01-01 00:00:00'), (2, '2021-01-01 23:59:59')"
                .to_owned(),
        ];
        for (at, features) in self.tables.iter().enumerate() {
            let definitions: String =
                features.iter().map(|feature| format!(", {}", feature.definition)).collect();
            statements.push(format!("CREATE TABLE shop.t{at} (id INT PRIMARY KEY{definitions})"));
        }
        statements
    }

    /// Adds a view, a function, a trigger and an event, and the user `clerk` with a role and random grants.
    pub(super) fn programs_and_accounts(&mut self) -> Vec<String> {
        let factor = self.random.random_range(2..99);
        let mut statements = vec![
            format!(
                "CREATE FUNCTION shop.share(n INT) RETURNS VARCHAR(40) DETERMINISTIC RETURN n / {factor}"
            ),
            "CREATE VIEW shop.weeks AS SELECT id, CONCAT(WEEK(at)) AS week FROM shop.checked".to_owned(),
            format!(
                "CREATE TRIGGER shop.mark BEFORE INSERT ON shop.wide FOR EACH ROW SET NEW.text1 = {factor}"
            ),
            "CREATE EVENT shop.expire ON SCHEDULE AT '2037-01-01' DO DELETE FROM shop.sessions".to_owned(),
            "CREATE USER clerk IDENTIFIED BY 'clerk'".to_owned(),
            "CREATE ROLE auditor".to_owned(),
            "GRANT auditor TO clerk".to_owned(),
            "GRANT EXECUTE ON FUNCTION shop.share TO clerk".to_owned(),
            "GRANT SELECT ON shop.weeks TO clerk".to_owned(),
        ];
        for table in 0..TABLES {
            for grantee in ["clerk", "auditor"] {
                let privilege = PRIVILEGES[self.random.random_range(0..PRIVILEGES.len())];
                statements.push(format!("GRANT {privilege} ON shop.t{table} TO {grantee}"));
            }
        }
        statements
    }

    pub(super) fn changes(&mut self) -> Vec<String> {
        self.round += 1;
        let moved = format!("shop.moved{}", self.round);
        let mut statements = vec![
            "UPDATE shop.sessions SET hits = hits + 1".to_owned(),
            format!("ALTER TABLE shop.sessions ADD COLUMN round{} INT", self.round),
            "UPDATE shop.sessions SET hits = hits + 1".to_owned(),
            format!("CREATE TABLE {moved} (id INT PRIMARY KEY, at TIMESTAMP NULL)"),
        ];
        for (id, time) in TIMES.iter().enumerate() {
            statements.push(format!("INSERT INTO {moved} VALUES ({id}, FROM_UNIXTIME({time}))"));
        }
        statements.push(format!("ALTER TABLE {moved} MODIFY at DATETIME"));
        statements.extend((0..40).map(|_| self.change()));
        statements
    }

    pub(super) fn change(&mut self) -> String {
        let at = self.random.random_range(0..TABLES);
        let mut assignments = String::new();
        for feature in self.tables[at].clone() {
            let time = format!("FROM_UNIXTIME({})", TIMES.choose(&mut self.random).unwrap_or(&1));
            let value = feature
                .value
                .replace('#', &self.random.random_range(1..99_999).to_string())
                .replace('@', &time);
            assignments += &format!(", {} = {value}", feature.column);
        }
        let some = format!("id % 7 = {}", self.random.random_range(0..7));
        match self.random.random_range(0..10) {
            0 => format!("DELETE FROM shop.t{at} WHERE {some}"),
            1 | 2 => format!("UPDATE shop.t{at} SET id = id{assignments} WHERE {some}"),
            _ => {
                self.last_id += 1;
                format!("INSERT INTO shop.t{at} SET id = {}{assignments}", self.last_id)
            }
        }
    }

    /// Adds tables that only a logical copy has, and a view that such a copy cannot create.
    pub(super) fn prevent_physical_copy(&self, dir: &Path) -> Vec<String> {
        let mut statements = [
            "CREATE DATABASE other",
            "CREATE TABLE other.base (id INT PRIMARY KEY, gone INT)",
            "CREATE VIEW other.stale AS SELECT gone FROM other.base",
            "ALTER TABLE other.base DROP COLUMN gone",
            "CREATE TABLE shop.old (id INT NOT NULL) ENGINE = MyISAM",
            "CREATE TABLE shop.recent LIKE shop.old",
            "CREATE TABLE shop.merged (id INT NOT NULL) ENGINE = MERGE UNION = (shop.old, shop.recent) INSERT_METHOD = LAST",
            "INSERT INTO shop.old VALUES (1)",
            "INSERT INTO shop.recent VALUES (2)",
        ]
        .map(str::to_owned)
        .to_vec();
        if self.flavor == Flavor::MariaDb {
            statements.push(format!(
                "CREATE TABLE other.outside (id INT PRIMARY KEY) DATA DIRECTORY = '{}'",
                dir.display()
            ));
        }
        statements
    }
}
