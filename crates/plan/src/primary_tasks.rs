//! Plans what a new primary inherits besides writes: scheduled events, external channels and binlog readers.

use crate::readers::{LogSession, Reader, switchover_warning};
use crate::{Code, Warning, brief_list};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use xenon_gtid::GtidSet;

/// The most events that are read from a server.
pub const EVENTS_MAX: usize = 5_000;
/// Further events are only counted.
const LISTED_MAX: usize = 5;

/// The primary's activities, as its successor needs to know them. A replica cannot see by itself which events were
/// enabled on the primary.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PrimaryTasks {
    /// Schema and name of the events that are enabled.
    pub events: BTreeSet<(String, String)>,
    /// Schema and name of the events that are disabled.
    #[serde(default)]
    pub disabled: BTreeSet<(String, String)>,
    /// Schema and name of the events that do not run, and wait for an operator's decision.
    #[serde(default)]
    pub undecided: BTreeSet<(String, String)>,
    /// The last second whose changes of events the lists include, in Unix time. It is `None` without events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_until_s: Option<u64>,
    /// `event_scheduler` is ON.
    pub scheduler: bool,
    /// Sources outside of the cluster that it replicates from.
    #[serde(default)]
    pub channels: Vec<Channel>,
    /// Binlog readers that are not members.
    #[serde(default)]
    pub readers: Vec<Reader>,
}

impl PrimaryTasks {
    /// Returns whether the event was altered after this report. A replica does not show whether that disabled it.
    fn predates(&self, event: &ScheduledEvent) -> bool {
        self.events_until_s.is_some_and(|until_s| event.altered_s > until_s)
    }

    /// Returns switchover warnings about activities that do not move automatically. `lacks` has the transactions that
    /// are in this primary's binary log but not in the successor's.
    pub fn left_behind(&self, successor: &str, lacks: &GtidSet) -> Vec<String> {
        let messages = self.channels.iter().map(|Channel { name, source }| {
            format!(
                "this primary also replicates from {source} by the channel '{name}', and {successor} will not: set it \
                 up there afterwards, or new rows of that system no longer arrive"
            )
        });
        messages.chain(switchover_warning(&self.readers, successor, lacks)).collect()
    }
}

/// A replication channel that an operator has set up.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Channel {
    /// The channel's name.
    pub name: String,
    /// Host and port of its source.
    pub source: String,
}

impl Channel {
    /// Returns the warning for this channel of a primary, while it does not apply.
    pub fn stopped_warning(&self) -> Warning {
        let Channel { name, source } = self;
        let text = format!(
            "no rows arrive from {source}, because the channel '{name}' does not run. SHOW REPLICA STATUS FOR CHANNEL \
             '{name}' shows why; then run START REPLICA for that channel, or remove it with RESET REPLICA ALL FOR \
             CHANNEL '{name}'"
        );
        Code::ChannelStopped.warning(text).about(name)
    }
}

/// A scheduled event of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScheduledEvent {
    /// The event's schema.
    pub schema: String,
    /// The event's name.
    pub name: String,
    /// The account that runs the event: `user@host`.
    pub definer: String,
    /// Character set and collation that its body is read with.
    pub charset: (String, String),
    /// Whether it runs here.
    pub state: EventState,
    /// `LAST_ALTERED` in Unix time, which replication preserves.
    pub altered_s: u64,
}

impl ScheduledEvent {
    fn key(&self) -> (String, String) {
        (self.schema.clone(), self.name.clone())
    }
}

/// The state of a scheduled event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum EventState {
    /// The event runs on this server.
    Enabled,
    /// The event was disabled on this server.
    #[default]
    Disabled,
    /// The event was replicated, and does not run on this server.
    ReplicaSide,
}

/// A server's scheduled events, external channels and binlog readers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServerActivity {
    /// All events, up to [`EVENTS_MAX`].
    pub events: Vec<ScheduledEvent>,
    /// The server's Unix time when it listed them.
    pub now_s: u64,
    /// `event_scheduler`: ON, OFF, or DISABLED, which no statement changes.
    pub scheduler: String,
    /// Channels other than the cluster's own.
    pub channels: Vec<Channel>,
    /// The channels whose receiver or applier does not run.
    pub stopped_channels: Vec<Channel>,
    /// The server is writable, but the agent has failed to resume the event scheduler that it had paused.
    pub is_scheduler_left_paused: bool,
    /// The binlog dump sessions, including those of members.
    pub log_sessions: Vec<LogSession>,
}

impl ServerActivity {
    /// Returns the summary that a successor needs. The events in `undecided` stay so until an operator alters them.
    pub fn tasks(&self, undecided: &BTreeSet<(String, String)>) -> PrimaryTasks {
        let (enabled, others): (Vec<_>, Vec<_>) =
            self.events.iter().partition(|event| event.state == EventState::Enabled);
        let (undecided, disabled): (Vec<_>, Vec<_>) = others
            .into_iter()
            .partition(|event| event.state == EventState::ReplicaSide && undecided.contains(&event.key()));
        let names = |events: Vec<&ScheduledEvent>| events.into_iter().map(ScheduledEvent::key).collect();
        PrimaryTasks {
            events: names(enabled),
            disabled: names(disabled),
            undecided: names(undecided),
            events_until_s: self.events_until_s(),
            scheduler: self.scheduler == "ON",
            channels: self.channels.clone(),
            // Identifying outside readers needs the member list.
            readers: Vec::new(),
        }
    }

    /// The current second counts only if it has a listed change, because another one may follow in it.
    fn events_until_s(&self) -> Option<u64> {
        let last_change = self.events.iter().map(|event| event.altered_s).max()?;
        Some(last_change.max(self.now_s.saturating_sub(1)))
    }

    /// Stands in for the tasks of a former primary that never reported any. [`take_over`] then changes nothing on this
    /// server, and leaves all replicated events to an operator.
    pub fn unknown_former_tasks(&self) -> PrimaryTasks {
        PrimaryTasks { scheduler: self.scheduler == "ON", ..PrimaryTasks::default() }
    }

    /// Returns the summary of a primary that stepped down before it took over `tasks`. Clients may have changed events
    /// or added channels on it meanwhile.
    pub fn amend(&self, mut tasks: PrimaryTasks) -> PrimaryTasks {
        for event in &self.events {
            if tasks.predates(event) {
                tasks.events.remove(&event.key());
                tasks.disabled.remove(&event.key());
            }
            let (now, before) = match event.state {
                EventState::Enabled => (&mut tasks.events, &mut tasks.disabled),
                EventState::Disabled => (&mut tasks.disabled, &mut tasks.events),
                EventState::ReplicaSide => continue,
            };
            let key = event.key();
            before.remove(&key);
            tasks.undecided.remove(&key);
            now.insert(key);
        }
        tasks.events_until_s = self.events_until_s();
        tasks.channels.retain(|former| self.channels.iter().all(|own| own.name != former.name));
        tasks.channels.extend(self.channels.iter().cloned());
        tasks
    }
}

/// The changes that a new primary needs to continue its predecessor's activities.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Succession {
    /// Events to enable.
    pub enable: Vec<ScheduledEvent>,
    /// Schema and name of the events that are left to an operator.
    pub undecided: BTreeSet<(String, String)>,
    /// `event_scheduler` to set.
    pub scheduler: Option<bool>,
    /// The tasks left to an operator, one sentence each.
    pub manual_steps: Vec<String>,
}

/// Compares the new primary (`here`) with the `former` one, and plans the changes.
pub fn take_over(former: &PrimaryTasks, here: &ServerActivity) -> Succession {
    let asleep = here.events.iter().filter(|event| event.state == EventState::ReplicaSide).cloned();
    let is_in =
        |list: &BTreeSet<_>, event: &ScheduledEvent| list.contains(&event.key()) && !former.predates(event);
    let (ran, others): (Vec<_>, Vec<_>) = asleep.partition(|event| is_in(&former.events, event));
    // A different character set would garble either the event's name or its body.
    let (enable, foreign): (Vec<_>, Vec<_>) = ran.into_iter().partition(name_fits_charset);
    let unknown: Vec<_> = others.into_iter().filter(|event| !is_in(&former.disabled, event)).collect();
    let scheduler = (here.scheduler == "ON") != former.scheduler && here.scheduler != "DISABLED";
    let mut manual_steps = Vec::new();
    if !foreign.is_empty() {
        manual_steps.push(format!(
            "scheduled event(s) that ran on the former primary do not run here: {}. Enable each with a client of its \
             own character set: ALTER EVENT … ENABLE",
            names(&foreign)
        ));
    }
    if !unknown.is_empty() {
        manual_steps.push(format!(
            "scheduled event(s) that the former primary had not reported yet do not run here, since it is not \
             known whether they were enabled: {}. Run ALTER EVENT … ENABLE, or DISABLE",
            names(&unknown)
        ));
    }
    if here.scheduler == "DISABLED" && former.scheduler {
        manual_steps.push(
            "scheduled events ran on the former primary, and none runs here: remove event_scheduler=DISABLED from \
             the option file and restart mysqld"
                .to_owned(),
        );
    }
    let missing =
        former.channels.iter().filter(|channel| !here.channels.iter().any(|it| it.name == channel.name));
    manual_steps.extend(missing.map(|Channel { name, source }| {
        format!(
            "the former primary replicated from {source} by the channel '{name}', and this one does not: new rows of \
             that system no longer arrive. Set the channel up here: CHANGE REPLICATION SOURCE TO … FOR CHANNEL \
             '{name}'"
        )
    }));
    let undecided = foreign.iter().chain(&unknown).map(ScheduledEvent::key).collect();
    Succession { enable, undecided, scheduler: scheduler.then_some(former.scheduler), manual_steps }
}

/// ALTER EVENT is sent in UTF-8, but the server also stores the session's character set for the event's body.
fn name_fits_charset(event: &ScheduledEvent) -> bool {
    event.charset.0.starts_with("utf8") || (event.schema.is_ascii() && event.name.is_ascii())
}

fn names(events: &[ScheduledEvent]) -> String {
    brief_list(events.iter().map(|event| format!("{}.{}", event.schema, event.name)), LISTED_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, state: EventState) -> ScheduledEvent {
        let charset = ("utf8mb4".to_owned(), "utf8mb4_0900_ai_ci".to_owned());
        ScheduledEvent {
            schema: "app".to_owned(),
            name: name.to_owned(),
            definer: "a@%".to_owned(),
            charset,
            state,
            altered_s: 0,
        }
    }

    fn activity(events: Vec<ScheduledEvent>) -> ServerActivity {
        ServerActivity { events, scheduler: "ON".to_owned(), ..ServerActivity::default() }
    }

    #[test]
    fn leaves_an_event_that_was_altered_after_the_report_to_an_operator() {
        // The last change that the report lists, the event's change on the replica, and whether it is enabled.
        for (reported, replicated, is_enabled) in
            [(50, 50, true), (100, 100, true), (50, 99, true), (50, 100, false), (100, 101, false)]
        {
            let altered = |state, altered_s| ScheduledEvent { altered_s, ..event("tick", state) };
            let primary =
                ServerActivity { now_s: 100, ..activity(vec![altered(EventState::Enabled, reported)]) };
            let former = primary.tasks(&BTreeSet::new());
            let here =
                ServerActivity { now_s: 200, ..activity(vec![altered(EventState::ReplicaSide, replicated)]) };
            for former in [here.amend(former.clone()), former] {
                let plan = take_over(&former, &here);
                assert_eq!(plan.enable.len(), usize::from(is_enabled), "{reported}, {replicated}");
                assert_eq!(plan.undecided.len(), usize::from(!is_enabled), "{reported}, {replicated}");
            }
        }
    }

    #[test]
    fn enables_only_previously_enabled_events() {
        let former = activity(vec![event("tick", EventState::Enabled), event("off", EventState::Disabled)])
            .tasks(&BTreeSet::new());
        let here = activity(vec![
            event("tick", EventState::ReplicaSide),
            event("off", EventState::ReplicaSide),
            event("own", EventState::Enabled),
            event("new", EventState::ReplicaSide),
        ]);
        let taken = take_over(&former, &here);
        let enabled: Vec<&str> = taken.enable.iter().map(|event| event.name.as_str()).collect();
        assert_eq!((enabled, taken.scheduler), (vec!["tick"], None));
        assert!(
            taken.manual_steps.len() == 1 && taken.manual_steps[0].contains("app.new"),
            "{:?}",
            taken.manual_steps
        );
    }

    #[test]
    fn undecided_event_is_reported_by_each_later_primary() {
        let asleep = activity(vec![event("new", EventState::ReplicaSide)]);
        let first = take_over(&PrimaryTasks::default(), &asleep);
        let second = take_over(&asleep.tasks(&first.undecided), &asleep);
        assert_eq!((second.manual_steps.len(), &second.manual_steps), (1, &first.manual_steps));
        let decided = activity(vec![event("new", EventState::Disabled)]);
        assert!(take_over(&decided.tasks(&second.undecided), &asleep).manual_steps.is_empty());
    }

    #[test]
    fn a_brief_primary_passes_on_its_own_changes_and_the_inherited_events() {
        use EventState::{Disabled, Enabled, ReplicaSide};
        let first =
            activity(vec![event("kept", Enabled), event("stopped", Enabled), event("started", Disabled)]);
        let brief = activity(vec![
            event("kept", ReplicaSide),
            event("stopped", Disabled),
            event("started", Enabled),
            event("new", Enabled),
        ]);
        let third = activity(brief.events.iter().map(|it| event(&it.name, ReplicaSide)).collect());
        let taken = take_over(&brief.amend(first.tasks(&BTreeSet::new())), &third);
        let enabled: Vec<&str> = taken.enable.iter().map(|event| event.name.as_str()).collect();
        assert_eq!((enabled, taken.manual_steps), (vec!["kept", "started", "new"], vec![]));
    }

    #[test]
    fn without_a_report_replicated_events_are_listed_and_nothing_changes() {
        for scheduler in ["ON", "OFF", "DISABLED"] {
            let mut here = activity(vec![event("tick", EventState::ReplicaSide)]);
            here.scheduler = scheduler.to_owned();
            let taken = take_over(&here.unknown_former_tasks(), &here);
            assert_eq!((taken.enable.len(), taken.scheduler), (0, None));
            assert!(matches!(&taken.manual_steps[..], [step] if step.contains("app.tick")), "{taken:?}");
        }
    }

    #[test]
    fn inherits_scheduler_setting() {
        for (was, is, set) in
            [(true, "OFF", Some(true)), (false, "ON", Some(false)), (true, "DISABLED", None)]
        {
            let former = PrimaryTasks { scheduler: was, ..PrimaryTasks::default() };
            let here = ServerActivity { scheduler: is.to_owned(), ..ServerActivity::default() };
            assert_eq!(take_over(&former, &here).scheduler, set, "{was} {is}");
        }
    }

    #[test]
    fn reports_manual_steps() {
        let channel = Channel { name: "legacy".to_owned(), source: "old.example:3306".to_owned() };
        let mut former = activity(vec![event("größe", EventState::Enabled)]).tasks(&BTreeSet::new());
        former.channels.push(channel.clone());
        let mut foreign = event("größe", EventState::ReplicaSide);
        foreign.charset.0 = "latin1".to_owned();
        let mut here = activity(vec![foreign]);
        let taken = take_over(&former, &here);
        assert!(taken.enable.is_empty(), "its body would be read in another character set");
        assert!(
            taken.manual_steps[0].contains("app.größe") && taken.manual_steps[1].contains("old.example:3306"),
            "{taken:?}"
        );
        here.channels.push(channel);
        assert_eq!(take_over(&former, &here).manual_steps.len(), 1, "it is set up here, too");
    }
}
