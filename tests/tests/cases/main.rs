//! Servers as people have them: an option file or a few statements, a fault, and what must be true afterwards. A client
//! inserts all the time; at the end nothing that was acknowledged to it is missing, and the replicas follow the primary.
//!
//! A row is one entry of a table below: it becomes a test or a part of one, and a row of the manual on settings and habits
//! (the end of `docs/operate/pitfalls.md`, written again by `XENON_UPDATE=1 cargo nextest run -p xenon-tests --test cases manual`).

mod duties;
mod locks;
mod manual;
mod mariadb;
mod run;
mod settings;
mod statements;

/// One case.
pub(crate) struct Case {
    /// The name in its table.
    pub(crate) name: &'static str,
    /// Whether it runs in the test `shared_cases`, instead of a test of its own.
    pub(crate) is_shared: bool,
    /// What the server has, or what somebody does; as Markdown, for the manual.
    pub(crate) setting: &'static str,
    /// What happens with it, in a sentence for the manual.
    pub(crate) outcome: &'static str,
    /// More lines for the `[mysqld]` section of every node, there before the cluster is formed.
    pub(crate) options: &'static [&'static str],
    /// What is done and expected, in this order.
    pub(crate) steps: &'static [Step],
}

/// Nodes by what they are at that moment.
#[derive(Debug, Clone, Copy)]
#[allow(dead_code, reason = "a table says what it needs")]
pub(crate) enum On {
    /// The primary.
    Primary,
    /// One replica, always the same one while the primary stays.
    Replica,
    /// All replicas, at the same moment.
    Replicas,
    /// All nodes, at the same moment.
    All,
    /// The node that was the primary before the last fault.
    Former,
}

#[derive(Debug, Clone, Copy)]
#[allow(dead_code, reason = "a table says what it needs")]
pub(crate) enum Step {
    /// Only servers of this family have it. The first step of its case; other cases run on what `XENON_SERVER` names.
    Only(xenon_testkit::Flavor),
    /// The administrator runs statements; they succeed.
    Sql(On, &'static str),
    /// The administrator begins something in a session that stays open to the end: a lock, a long report.
    Hold(On, &'static str),
    /// The server is killed (SIGKILL).
    Kill(On),
    /// `xenoncli switchover` succeeds.
    Switchover,
    /// The client is served, after the last fault if there was one.
    Served,
    /// A query of one value gives this, within a bound.
    Gives(On, &'static str, &'static str),
    /// `xenoncli cluster status` there contains this, within a bound.
    Status(On, &'static str),
    /// It does not contain this any more, within a bound.
    NoStatus(On, &'static str),
    /// `xenoncli doctor` there has this as an error, within a bound.
    DoctorError(On, &'static str),
    /// The agent there has noted this of what the primary does, within a bound.
    Noted(On, &'static str),
    /// It is rebuilt without being asked, within a bound.
    Rebuilt(On),
    /// Nobody was rebuilt.
    NoRebuild,
    /// The cluster is not formed, for this reason. The last step of its case.
    Refused(&'static str),
}

/// A table of cases. Each `Case` is a test with a cluster of its own. A `SharedCase` sets no option and leaves its cluster
/// intact, so a table's test `shared_cases` runs all of those in order on one cluster.
macro_rules! cases {
    ($($name:ident: $kind:ident { $($fields:tt)* },)+) => {
        pub(crate) const CASES: &[crate::Case] = &[$(
            crate::Case { name: stringify!($name), is_shared: cases!(@is_shared $kind), $($fields)* }
        ),+];
        $(cases!(@test $kind $name);)+
    };
    (@is_shared Case) => { false };
    (@is_shared SharedCase) => { true };
    (@test SharedCase $name:ident) => {
        // A table without that test does not compile, so no case is left out unnoticed.
        const _: fn() -> anyhow::Result<()> = shared_cases;
    };
    (@test Case $name:ident) => {
        #[test]
        fn $name() -> anyhow::Result<()> {
            crate::run::run(CASES.iter().filter(|case| case.name == stringify!($name)))
        }
    };
}
pub(crate) use cases;
