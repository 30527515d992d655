use super::{Progress, Start, follow, start};
use crate::{Agents, Answer, Failure, Kind, Outcome};
use serde_json::json;
use std::time::Duration;
use xenon_api::{
    BackupStatus, Command, Counters, MysqlStatus, MysqldStatus, NodeStatus, Reply, Request, Response,
    RotationStage, ServerPasswords,
};
use xenon_diagnosis::Silence;

/// An agent that accepts one secret, which also serves as its own digest.
#[derive(Clone)]
struct Host {
    secret: &'static str,
    status: NodeStatus,
    server: Option<ServerPasswords>,
}

/// Each letter of `members` is a node, and a node's endpoint is its letter.
fn host(id: char, secret: &'static str, members: &str, leader: Option<char>, term: u64) -> Host {
    let members: Vec<_> =
        members.chars().map(|id| json!({"id": id, "standing": "voter", "priority": 1})).collect();
    let status = json!({
        "id": id, "state": if leader == Some(id) { "LEADER" } else { "FOLLOWER" }, "view_id": term, "epoch_id": 1,
        "cluster": "3e11fa47-71ca-11e1-9e33-c80aa9429562", "leader": leader, "members": members,
        "mysqld": MysqldStatus::default(), "mysql": MysqlStatus::default(), "backup": BackupStatus::default(),
        "counters": Counters::default(), "errant": "", "doing": [], "troubles": [], "config_path": "", "version": "",
        "pid": 1, "uptime_s": 1, "state_uptime_s": 1,
    });
    let server = Some(ServerPasswords::Current { except: Vec::new() });
    Host { secret, status: serde_json::from_value(status).unwrap(), server }
}

/// East (a, b) was lost and still has its old leader. West (c, d) has rotated since.
fn two_sites() -> Vec<Host> {
    let mut hosts = vec![
        host('a', "old", "abcd", Some('a'), 1),
        host('b', "old", "abcd", Some('a'), 1),
        host('c', "current", "cd", Some('c'), 9),
        host('d', "current", "cd", Some('c'), 9),
    ];
    for host in &mut hosts[2..] {
        host.status.sites =
            serde_json::from_value(json!({"active": "west", "lost": {"east": ["a", "b"]}})).unwrap();
        host.status.lost_members = vec!["a".into(), "b".into()];
    }
    hosts
}

struct Caller<'a> {
    hosts: &'a [Host],
    local: &'a str,
    secret: &'a str,
}

impl Caller<'_> {
    fn reply(&self, node: &str, request: &Request) -> Outcome<Reply> {
        let silence = |silence| Failure::new("no reply").of_kind(Kind::NoReply(silence));
        let host = self.hosts.iter().find(|host| host.status.id.as_str() == node);
        let host = host.ok_or_else(|| silence(Silence::Unreachable("connection refused".to_owned())))?;
        if host.secret != self.secret {
            return Err(silence(Silence::WrongSecret));
        }
        let Request::Rotation { digests, enforce, .. } = request else {
            return Ok(Reply::Ok(Response::Status(Box::new(host.status.clone()))));
        };
        let stage = |(_, digest): &(String, String)| match digest == host.secret {
            true => RotationStage::Complete,
            false => RotationStage::Unknown,
        };
        let server = if *enforce { host.server.clone() } else { None };
        Ok(Reply::Ok(Response::Rotation {
            stages: digests.iter().map(stage).collect(),
            pending: None,
            server,
        }))
    }
}

impl Agents for Caller<'_> {
    fn local(&self) -> &str {
        self.local
    }

    fn call(&self, node: &str, request: Request, _: Duration) -> impl Future<Output = Outcome<Reply>> + Send {
        std::future::ready(self.reply(node, &request))
    }

    fn cluster(&self) -> impl Future<Output = Vec<Answer>> + Send {
        std::future::ready(Vec::new())
    }

    fn note(&self, _: &str) {}
}

fn digests(secret: &str) -> [(String, String); 1] {
    [("server.secret".to_owned(), secret.to_owned())]
}

fn names(letters: &str) -> Vec<String> {
    letters.chars().map(String::from).collect()
}

async fn start_on(hosts: &[Host], local: &str, file: &str) -> Outcome<Start> {
    let secret = hosts.iter().find(|host| host.status.id.as_str() == local).unwrap().secret;
    start(&Caller { hosts, local, secret }, &Caller { hosts, local, secret: file }, &digests(file)).await
}

#[tokio::test]
async fn a_rotation_names_the_lost_members() {
    let expected = Start::Rotate { members: names("cd"), lost: names("ab") };
    assert_eq!(start_on(&two_sites(), "d", "next").await, Ok(expected.clone()));
    assert_eq!(start_on(&two_sites()[2..], "c", "current").await, Ok(expected));
}

#[tokio::test]
async fn a_lost_site_catches_up_even_while_it_has_a_leader() {
    for (local, other) in [("a", "b"), ("b", "a")] {
        let way_back = Some(Command::RejoinSite { site: "east".to_owned() });
        let expected = Start::CatchUp { way_back, also_behind: names(other) };
        assert_eq!(start_on(&two_sites(), local, "current").await, Ok(expected));
    }
}

#[tokio::test]
async fn a_single_host_catches_up() {
    let add = Some(Command::AddMember { node: "a".to_owned() });
    for (name, own_list, own_secret, leader, leaders_list, way_back) in [
        ("removed while it was off", "abc", "old", 'b', "bc", add.clone()),
        ("removed while it ran", "bc", "old", 'b', "bc", add.clone()),
        ("the command is repeated", "bc", "current", 'b', "bc", add.clone()),
        ("the leader is new to it", "ab", "old", 'c', "bc", add),
        ("added again before it returned", "abc", "old", 'b', "abc", None),
    ] {
        let hosts = [
            host('a', own_secret, own_list, None, 1),
            host('b', "current", leaders_list, Some(leader), 1),
            host('c', "current", leaders_list, Some(leader), 1),
        ];
        let expected = Start::CatchUp { way_back, also_behind: Vec::new() };
        assert_eq!(start_on(&hosts, "a", "current").await, Ok(expected), "{name}");
    }
}

#[tokio::test]
async fn a_file_that_no_current_leader_confirms_changes_nothing() {
    let leaderless = vec![host('a', "old", "ab", None, 1), host('b', "current", "b", None, 2)];
    let removed = vec![host('a', "current", "b", None, 1), host('b', "current", "b", Some('b'), 1)];
    let deposed = vec![host('a', "current", "ab", None, 2), host('b', "old", "ab", Some('b'), 1)];
    let mut foreign = vec![host('a', "current", "ab", Some('a'), 1), host('b', "other", "b", Some('b'), 5)];
    foreign[1].status.cluster = Some("4e11fa47-71ca-11e1-9e33-c80aa9429562".parse().unwrap());
    for (hosts, local, file, reason) in [
        (two_sites(), "b", "older", "c uses neither"),
        (two_sites(), "b", "old", "c uses neither"),
        (two_sites(), "d", "old", "the outdated secret of a"),
        (two_sites()[..2].to_vec(), "b", "current", "c cannot take part"),
        (leaderless, "a", "current", "no leader that answers does"),
        (deposed, "a", "old", "no leader that answers does"),
        (foreign, "a", "other", "no leader that answers does"),
        (removed.clone(), "a", "wrong", "the leader b does not use"),
        (removed[..1].to_vec(), "a", "current", "no leader answers"),
    ] {
        let failure = start_on(&hosts, local, file).await.unwrap_err();
        assert!(
            failure.what().starts_with("nothing was changed") && failure.what().contains(reason),
            "{failure}"
        );
    }
}

#[tokio::test]
async fn completion_rests_on_the_servers_accounts() {
    let root = "'root'@'%'".to_owned();
    for (server, expected) in [
        (Some(ServerPasswords::Current { except: Vec::new() }), Some(Progress::default())),
        (None, None),
        (
            Some(ServerPasswords::Current { except: vec![root.clone()] }),
            Some(Progress { left_alone: vec![("d".to_owned(), root)], ..Progress::default() }),
        ),
        (Some(ServerPasswords::Failed("mysqld does not answer".to_owned())), None),
    ] {
        let mut hosts = two_sites();
        hosts[3].server = server;
        let connect = || Ok(Caller { hosts: &hosts, local: "c", secret: "current" });
        assert_eq!(follow(connect, &names("cd"), &digests("current"), Duration::ZERO).await.ok(), expected);
    }
}
