//! C6: watches the members that were declared lost. The leader asks each of them for the commits that only it has, so
//! the status names the loss before an operator adds the member again.

use crate::{Action, CallError, CallResult, Context, FollowUp, Inquiry, Out};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use xenon_api::{Code, Command, LOST_COMMITS_TIMEOUT, Reply, Request, Response, Warning};
use xenon_election::{GroupConfig, NodeId};
use xenon_plan::lost_commits::{GroupLoss, LostCommits};

/// A message shows for this long that its sender runs. A lost member sends one every second or two until it learns of
/// its removal.
const HEARD_WINDOW: Duration = Duration::from_secs(60);
const ASK_INTERVAL: Duration = Duration::from_secs(5);

/// The lost members. An entry ends when its node is added again or removed, so nothing carries over to a later loss.
#[derive(Default)]
pub(crate) struct ReturnWatch(BTreeMap<NodeId, LostMember>);

#[derive(Default)]
struct LostMember {
    /// The time of the last message, unless the member has failed to answer since.
    heard: Option<Instant>,
    /// The time of the last message in any case.
    last_message: Option<Instant>,
    /// The outcome of this leader's last question.
    answer: Option<LostMemberAnswer>,
    is_asked: bool,
    next_question: Option<Instant>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum LostMemberAnswer {
    /// The member has counted the commits that only it has.
    Counted(LostCommits),
    /// The member's agent runs, and cannot count them for this reason.
    NotCounted(String),
    /// An agent with another cluster secret, or with a refused certificate, runs there.
    WrongSecret,
    /// No agent of that name answers.
    Silent,
}

impl LostMemberAnswer {
    fn of(reply: CallResult) -> Self {
        match reply {
            Ok(Reply::Ok(Response::LostCommits(commits))) => Self::Counted(*commits),
            Ok(Reply::Refused(refusal)) => Self::NotCounted(refusal.what),
            Ok(Reply::Ok(_)) | Err(CallError::Rejected(..)) => {
                Self::NotCounted("its agent refuses the question".to_owned())
            }
            Err(CallError::Distrusted(_)) => Self::WrongSecret,
            Err(_) => Self::Silent,
        }
    }
}

impl LostMember {
    fn runs(&self, now: Instant) -> bool {
        let has_answered = self.answer.as_ref().is_some_and(|answer| *answer != LostMemberAnswer::Silent);
        has_answered || self.heard.is_some_and(|at| now - at < HEARD_WINDOW)
    }
}

impl ReturnWatch {
    pub(super) fn check(&mut self, cx: &Context, out: &mut Out) {
        let Some(config) = cx.core.config() else { return self.0.clear() };
        self.keep_only(config.lost_members());
        if !cx.core.is_open_leader() {
            return self.0.values_mut().for_each(|member| member.answer = None);
        }
        let Some(known) = cx.core.received() else { return };
        for (node, member) in &mut self.0 {
            if member.is_asked || member.next_question.is_some_and(|at| at > cx.now) {
                continue;
            }
            member.is_asked = true;
            let request = Request::LostCommits { cluster: config.cluster, known: known.clone() };
            out.ask_agents(Inquiry::LostCommits, vec![node.clone()], request, LOST_COMMITS_TIMEOUT);
        }
    }

    fn keep_only<'a>(&mut self, lost: impl Iterator<Item = &'a NodeId>) {
        let mut before = std::mem::take(&mut self.0);
        self.0 = lost.map(|id| (id.clone(), before.remove(id).unwrap_or_default())).collect();
    }

    /// Logs the return of a lost member.
    pub(crate) fn on_message(&mut self, cx: &Context, out: &mut Out, from: &NodeId) {
        let Some(member) = self.0.get_mut(from) else { return };
        member.heard = Some(cx.now);
        let before = member.last_message.replace(cx.now);
        if before.is_none_or(|at| cx.now - at > HEARD_WINDOW) {
            member.next_question = None;
            out.log_warning(format!(
                "{from} was given up as lost, but is running again and is being notified of its removal"
            ));
        }
    }

    pub(crate) fn on_answer(&mut self, cx: &Context, out: &mut Out, node: &NodeId, reply: CallResult) {
        let Some(what) = self.record(cx.now, node, LostMemberAnswer::of(reply)) else { return };
        out.log_warning(what.clone());
        let follow_up = FollowUp { what, ..FollowUp::default() };
        out.act(Action::AmendReport { node: node.clone(), follow_up, back: false });
    }

    /// Returns a message if the answer has news of lost commits.
    fn record(&mut self, now: Instant, node: &NodeId, answer: LostMemberAnswer) -> Option<String> {
        let member = self.0.get_mut(node)?;
        member.is_asked = false;
        member.next_question = Some(now + ASK_INTERVAL);
        if answer == LostMemberAnswer::Silent {
            member.heard = None;
        }
        if member.answer.replace(answer.clone()).as_ref() == Some(&answer) {
            return None;
        }
        let LostMemberAnswer::Counted(commits) = answer else { return None };
        (!commits.is_none()).then(|| format!("{node} has {commits}"))
    }

    /// Returns a warning for each lost site, and each lost member without a site, that runs again.
    pub(crate) fn warnings(&self, cx: &Context) -> Vec<Warning> {
        let Some(config) = cx.core.config() else { return Vec::new() };
        self.warnings_at(cx.now, |id| lost_site(config, id))
    }

    fn warnings_at<'a>(&'a self, now: Instant, site_of: impl Fn(&NodeId) -> Option<&'a str>) -> Vec<Warning> {
        let mut groups: BTreeMap<Group, Vec<(&NodeId, &LostMember)>> = BTreeMap::new();
        for (id, member) in &self.0 {
            let group = site_of(id).map_or(Group::Node(id), Group::Site);
            groups.entry(group).or_default().push((id, member));
        }
        groups.retain(|_, members| members.iter().any(|(_, member)| member.runs(now)));
        groups.iter().map(|(group, members)| warning(*group, members)).collect()
    }
}

/// The members that return with one command.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group<'a> {
    Site(&'a str),
    Node(&'a NodeId),
}

/// Returns a lost member's site, unless that site is the active one.
fn lost_site<'a>(config: &'a GroupConfig, id: &NodeId) -> Option<&'a str> {
    let sites = config.sites.as_ref()?;
    sites.lost.get(id).filter(|site| **site != sites.active).map(|site| &**site)
}

fn warning(group: Group, members: &[(&NodeId, &LostMember)]) -> Warning {
    let (name, subject, add) = match group {
        Group::Site(site) => (format!("site {site}"), site, Command::RejoinSite { site: site.to_owned() }),
        Group::Node(id) => (id.to_string(), id.as_str(), Command::AddMember { node: id.to_string() }),
    };
    let mut loss = GroupLoss::default();
    for (id, member) in members {
        match &member.answer {
            Some(LostMemberAnswer::Counted(commits)) => loss.add(id.as_str(), Ok(commits)),
            Some(LostMemberAnswer::NotCounted(why)) => loss.add(id.as_str(), Err(why)),
            Some(LostMemberAnswer::WrongSecret) => {
                loss.add(id.as_str(), Err("another secret or certificate"))
            }
            Some(LostMemberAnswer::Silent) => loss.add(id.as_str(), Err("no answer")),
            None => loss.add(id.as_str(), Err("not asked yet")),
        }
    }
    let returned = format!("{name} was given up as lost, but is running again. It {loss}");
    if members.iter().any(|(_, member)| member.answer == Some(LostMemberAnswer::WrongSecret)) {
        let text = format!(
            "{returned}. Run xenoncli rotate --secret-file FILE with the current secret on its host, \
             or correct the certificates of your own CA, and then: {add}"
        );
        return Code::LostMemberReturned.warning(text).about(subject);
    }
    let effect = if loss.is_none() { "" } else { " (such commits then go into the quarantine)" };
    Code::LostMemberReturned
        .warning(format!("{returned}. To add it again: {add}{effect}"))
        .about(subject)
        .with_command(add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use LostMemberAnswer::{Counted, Silent, WrongSecret};

    fn ids() -> [NodeId; 2] {
        ["a:1", "b:1"].map(NodeId::new)
    }

    fn commits(count: u64) -> LostMemberAnswer {
        let mut commits = LostCommits { count, ..LostCommits::default() };
        commits.gtids.insert_range(Default::default(), None, 1, count);
        Counted(commits)
    }

    fn answered(now: Instant, answers: [LostMemberAnswer; 2]) -> ReturnWatch {
        let mut watch = ReturnWatch::default();
        watch.keep_only(ids().iter());
        for (id, answer) in ids().iter().zip(answers) {
            watch.record(now, id, answer);
        }
        watch
    }

    #[test]
    fn a_site_gets_one_warning_with_its_count() {
        let now = Instant::now();
        let rejoin = Some(Command::RejoinSite { site: "east".to_owned() });
        let table = [
            ([commits(35), commits(37)], "It has 37 commits that the cluster lacks. To add", &rejoin),
            ([commits(0), commits(0)], "It has no commits that the cluster lacks. To add", &rejoin),
            (
                [commits(35), Silent],
                "35 commits that the cluster lacks; not counted: b:1 (no answer)",
                &rejoin,
            ),
            ([WrongSecret, WrongSecret], "Run xenoncli rotate --secret-file FILE", &None),
        ];
        for (answers, text, command) in table {
            let warnings = answered(now, answers).warnings_at(now + HEARD_WINDOW, |_| Some("east"));
            let [warning] = warnings.as_slice() else { panic!("{warnings:?}") };
            assert!(warning.message.contains(text), "{warning}");
            assert_eq!((warning.subject.as_str(), &warning.command), ("east", command));
        }
    }

    #[test]
    fn members_without_a_site_are_added_one_by_one() {
        let now = Instant::now();
        let warnings = answered(now, [commits(2), Silent]).warnings_at(now, |_| None);
        let messages: Vec<&str> = warnings.iter().map(|warning| warning.message.as_str()).collect();
        let expected = "a:1 was given up as lost, but is running again. It has 2 commits that the cluster lacks. To add \
                        it again: xenoncli cluster add a:1 (such commits then go into the quarantine)";
        assert_eq!(messages, [expected]);
    }

    #[test]
    fn a_dead_node_does_not_count_as_running() {
        let now = Instant::now();
        let heard = || {
            let mut watch = answered(now, [commits(1), commits(1)]);
            watch.0.values_mut().for_each(|member| member.heard = Some(now));
            watch
        };
        let mut lost_again = heard();
        lost_again.keep_only(std::iter::empty());
        lost_again.keep_only(ids().iter());
        assert_eq!(lost_again.warnings_at(now, |_| None), []);

        let mut stopped = heard();
        ids().iter().for_each(|id| drop(stopped.record(now, id, Silent)));
        assert_eq!(stopped.warnings_at(now, |_| None), []);
    }

    #[test]
    fn an_unchanged_count_is_logged_once() {
        let now = Instant::now();
        let mut watch = answered(now, [Silent, Silent]);
        let mut news = |count| watch.record(now, &NodeId::new("a:1"), commits(count));
        assert_eq!(news(0), None);
        assert_eq!(news(2).as_deref(), Some("a:1 has 2 commits that the cluster lacks"));
        assert_eq!(news(2), None);
    }
}
