//! Tests node operations, account management and event searches.

use super::{JSON, OPERATOR, READER, api, bearer, done, is_problem, status};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use xenon_api::{
    CheckUp, Event, EventKind, EventPage, EventQuery, JobKind, NewAccount, NodeFacts, Password, Reply,
    Request, Response, RestoreOptions, Rights, StackTool, Stacks, parse_set,
};
use xenon_election::NodeId;

const ME: &str = "127.0.0.1:8080";
const SECRET: &str = "Hush-4713";

fn answer(request: &Request) -> Option<Reply> {
    let said = match request {
        Request::Status => return Some(status()),
        Request::Accounts => Response::Accounts { accounts: Vec::new() },
        Request::Stacks { tool, .. } => Response::Stacks(Box::new(Stacks {
            pid: 7,
            tool: *tool,
            note: String::new(),
            took_ms: 1,
            threads: Vec::new(),
            cut: false,
        })),
        Request::Doctor { .. } => Response::CheckUp(Box::new(CheckUp {
            node: NodeId::new(ME),
            facts: NodeFacts::default(),
            findings: Vec::new(),
        })),
        Request::FindEvents(_) | Request::Events { .. } => {
            Response::Events(EventPage { events: Vec::new(), agent_started_unix_ms: 1, gap: false })
        }
        request => return done(request),
    };
    Some(Reply::Ok(said))
}

#[tokio::test]
async fn maps_node_and_account_requests_to_calls() {
    let api = api(answer).await;
    let account = |host: &str, rights| {
        let (user, host, password) = ("app".to_owned(), host.to_owned(), Password::from(SECRET));
        Request::CreateAccount(NewAccount { user, host, password, require_tls: false, rights })
    };
    let some = Rights::Some {
        privileges: vec!["SELECT".to_owned(), "INSERT".to_owned()],
        database: "shop".to_owned(),
        table: "*".to_owned(),
    };
    let restore = RestoreOptions { from: "/backup/x".to_owned(), force: true };
    let statement = "SET GLOBAL max_connections = 500";
    let (user, host) = ("app".to_owned(), "10.0.0.%".to_owned());
    let of_node = |path: &str| format!("/api/v1/nodes/{ME}/{path}");
    let new = |rest: &str| format!(r#"{{"user":"app","host":"%","password":"{SECRET}"{rest}}}"#);
    let asked = [
        (of_node("restore"), r#"{"from":"/backup/x","force":true}"#.to_owned(), Request::Restore(restore)),
        (of_node("elections"), r#"{"on":false}"#.to_owned(), Request::RaftDisable),
        (of_node("elections"), r#"{"on":true}"#.to_owned(), Request::RaftEnable),
        (of_node("purge"), r#"{"on":false}"#.to_owned(), Request::PurgeBinlog { on: false }),
        (
            of_node("variables"),
            format!(r#"{{"statement":"{statement}"}}"#),
            Request::SetGlobals { assignments: parse_set(statement).unwrap() },
        ),
        (of_node("stacks"), String::new(), Request::Stacks { tool: StackTool::Auto, may_stop: false }),
        (
            of_node("stacks"),
            r#"{"tool":"eu_stack","stop":true}"#.to_owned(),
            Request::Stacks { tool: StackTool::EuStack, may_stop: true },
        ),
        ("/api/v1/accounts".to_owned(), new(""), account("%", Rights::None)),
        ("/api/v1/accounts".to_owned(), new(r#","is_super":true"#), account("%", Rights::All)),
        (
            "/api/v1/accounts".to_owned(),
            new(r#","privileges":["select","INSERT"],"database":"shop""#),
            account("%", some),
        ),
        (
            "/api/v1/accounts/app/10.0.0.%25/password".to_owned(),
            format!(r#"{{"password":"{SECRET}"}}"#),
            Request::ChangePassword {
                user: user.clone(),
                host: host.clone(),
                password: Password::from(SECRET),
            },
        ),
    ];
    for (path, body, request) in asked {
        let got = api.post(&path, &body).await;
        assert_eq!(got.status, 200, "{path}: {}", got.body);
        assert!(!got.body.contains(SECRET), "{path}: {}", got.body);
        assert_eq!(api.asked().last(), Some(&request), "{path}");
        // A read-only login is rejected before the request reaches the event loop.
        let count = api.asked().len();
        is_problem(&api.send("POST", &path, &[&bearer(READER), JSON], &body).await, 403);
        assert_eq!(api.asked().len(), count);
    }
    let operator = bearer(OPERATOR);
    for (path, request) in [
        (of_node("rebuild"), Request::CancelJob { kind: JobKind::Rebuild }),
        (of_node("backup"), Request::CancelJob { kind: JobKind::Backup }),
        (of_node("restore"), Request::CancelJob { kind: JobKind::Restore }),
        // A host part may be a network.
        (
            "/api/v1/accounts/app/10.0.0.0%2F255.0.0.0".to_owned(),
            Request::DropAccount { user, host: "10.0.0.0/255.0.0.0".to_owned() },
        ),
        (
            "/api/v1/accounts/%22%22/localhost".to_owned(),
            Request::DropAccount { user: String::new(), host: "localhost".to_owned() },
        ),
    ] {
        assert_eq!(api.send("DELETE", &path, &[&operator], "").await.status, 200);
        assert_eq!(api.asked().last(), Some(&request), "{path}");
    }
    for path in ["/api/v1/accounts".to_owned(), of_node("accounts")] {
        is_problem(&api.get(&path).await, 403);
        let got = api.send("GET", &path, &[&operator], "").await;
        assert_eq!(got.body, format!(r#"{{"node":"{ME}","accounts":[]}}"#));
    }
}

#[tokio::test]
async fn rejects_invalid_requests_without_echoing_passwords() {
    let api = api(answer).await;
    let of_node = |path: &str| format!("/api/v1/nodes/{ME}/{path}");
    let accounts = "/api/v1/accounts".to_owned();
    let password = "/api/v1/accounts/app/%25/password".to_owned();
    for (path, body) in [
        (&of_node("restore"), r#"{"from":"relative"}"#.to_owned()),
        (&of_node("restore"), "{}".to_owned()),
        (&of_node("elections"), format!(r#"{{"on":"{SECRET}"}}"#)),
        (&of_node("purge"), "{}".to_owned()),
        (&of_node("stacks"), format!(r#"{{"tool":"{SECRET}"}}"#)),
        (&of_node("variables"), r#"{"statement":"DROP TABLE t"}"#.to_owned()),
        (&of_node("variables"), r#"{"statement":"SET GLOBAL a = 1; DROP TABLE t"}"#.to_owned()),
        (&"/api/v1/doctor".to_owned(), r#"{"nodes":["nowhere"]}"#.to_owned()),
        (&accounts, format!(r#"{{"user":"app","password":"{SECRET}"}}"#)),
        (&accounts, format!(r#"{{"user":"","host":"%","password":"{SECRET}"}}"#)),
        (&accounts, format!(r#"{{"user":"root ","host":"%","password":"{SECRET}"}}"#)),
        (&"/api/v1/accounts/root%20/%25/password".to_owned(), format!(r#"{{"password":"{SECRET}"}}"#)),
        (&accounts, format!(r#"{{"user":"app","host":"%","password":["{SECRET}"]}}"#)),
        (&accounts, format!(r#"{{"user":"app","host":"%","password":"x","requires_tls":"{SECRET}"}}"#)),
        (&accounts, format!(r#"{{"user":"a","host":"%","password":"{SECRET}","database":"d"}}"#)),
        (&accounts, format!(r#"{{"user":"a","host":"%","password":"{SECRET}","privileges":["SELEC"]}}"#)),
        (
            &accounts,
            format!(
                r#"{{"user":"a","host":"%","password":"{SECRET}","is_super":true,"privileges":["SELECT"]}}"#
            ),
        ),
        (&password, format!(r#"{{"password":{{"is":"{SECRET}"}}}}"#)),
        (&password, r#"{"password":4713}"#.to_owned()),
        (&"/api/v1/accounts/a%0Ab/%25/password".to_owned(), format!(r#"{{"password":"{SECRET}"}}"#)),
    ] {
        let got = api.post(path, &body).await;
        is_problem(&got, 400);
        assert!(!got.body.contains("4713"), "{path}: {}", got.body);
    }
    for query in [
        "since=yesterday",
        "until=1w",
        "kind=cake",
        "kind=",
        "limit=501",
        "all=true&after=5",
        "all=true&node=127.0.0.1:8080",
        "node=nowhere",
        &format!("grep={}", "x".repeat(201)),
    ] {
        is_problem(&api.get(&format!("/api/v1/events?{query}")).await, 400);
    }
    is_problem(&api.get("/api/v1/events/stream?kind=cake").await, 400);
    assert!(api.asked().is_empty(), "{:?}", api.asked());
}

#[tokio::test]
async fn searches_events_and_runs_doctor() {
    let api = api(answer).await;
    let none = r#"{"events":[],"agent_started_unix_ms":1,"gap":false,"unanswered":[]}"#;
    let query = "since=1970-01-01T00:00:01Z&until=5000&kind=trouble,job&grep=Disk%20full&newest=true&limit=7";
    assert_eq!(api.get(&format!("/api/v1/events?{query}&all=true")).await.body, none);
    let wanted = EventQuery {
        after: 0,
        since_unix_ms: 1000,
        until_unix_ms: Some(5000),
        kinds: vec![EventKind::Warning, EventKind::Job],
        words: "disk full".to_owned(),
        newest: true,
        limit: 7,
    };
    assert_eq!(api.asked(), [Request::FindEvents(wanted), Request::Status]);
    assert_eq!(api.get("/api/v1/events?after=3&limit=5").await.body, none);
    assert_eq!(api.asked().last(), Some(&Request::Events { after: 3, wait_ms: 0 }));

    let one = api.get(&format!("/api/v1/nodes/{ME}/doctor")).await;
    assert!(one.status == 200 && one.body.starts_with(&format!(r#"{{"node":"{ME}""#)), "{}", one.body);
    let all = api.get("/api/v1/doctor").await;
    assert!(all.body.starts_with(r#"{"ok":true,"errors":0,"warnings":1,"unknown":0,"#), "{}", all.body);
    assert!(all.body.contains("only this node was checked"), "{}", all.body);
}

#[tokio::test]
async fn paging_falls_back_to_disk() {
    let api = api(|request| {
        let event = |seq| Event {
            seq,
            unix_ms: 1,
            node: NodeId::new(ME),
            kind: EventKind::Agent,
            text: String::new(),
            since_start_ms: None,
            topic: None,
            code: None,
        };
        // Memory has 10 and 11, the disk all from 3 on.
        let (first, after) = match request {
            Request::Events { after, .. } => (10, *after),
            Request::FindEvents(query) => (3, query.after),
            _ => return done(request),
        };
        let events: Vec<Event> = (first.max(after + 1)..=11).map(event).collect();
        let gap = first == 10 && after > 0 && after < 9;
        Some(Reply::Ok(Response::Events(EventPage { events, agent_started_unix_ms: 1, gap })))
    })
    .await;
    for (query, first, gap) in
        [("after=9", 10, false), ("after=5&limit=2", 6, false), ("after=1", 3, true), ("limit=1", 10, false)]
    {
        let got = api.get(&format!("/api/v1/events?{query}")).await;
        let page: serde_json::Value = serde_json::from_str(&got.body).expect("JSON");
        assert_eq!((&page["events"][0]["seq"], &page["gap"]), (&first.into(), &gap.into()), "{query}");
    }
}

#[tokio::test]
async fn limits_concurrent_searches_and_doctor_runs() {
    // The event loop receives both requests and never replies.
    let api = api(|request| match request {
        Request::FindEvents(_) | Request::Doctor { .. } => None,
        request => answer(request),
    })
    .await;
    for (path, room) in [("/api/v1/events?all=true&grep=x", 4), ("/api/v1/doctor", 2)] {
        let mut asking: FuturesUnordered<_> = (0..=room).map(|_| api.get(path)).collect();
        let first = asking.next().await.expect("an answer");
        is_problem(&first, 503);
        assert!(first.head.contains("retry-after: "), "{}", first.head);
        assert_eq!(
            api.get("/api/v1/events?after=3").await.status,
            200,
            "what is in memory is told all the same"
        );
    }
    let count = |is: fn(&Request) -> bool| api.asked().iter().filter(|request| is(request)).count();
    assert_eq!(count(|request| matches!(request, Request::FindEvents(_))), 4);
    assert_eq!(count(|request| matches!(request, Request::Doctor { .. })), 2);
}
