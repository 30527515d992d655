//! Surveys of an import whose state changes between two requests.

use super::{FIRST, leader};
use crate::import::Survey;
use crate::{Agents, Answer, Outcome};
use std::time::Duration;
use xenon_api::{NodeStatus, Reply, Request, Response};

/// Agents that have all loaded the same number of bytes.
struct Loaded(u64);

impl Loaded {
    fn status(&self, node: &str) -> NodeStatus {
        let import = serde_json::json!({
            "id": "00000000-0000-0000-0000-000000000001", "source": "old:3306", "nodes": [],
            "phase": "copying", "bytes_done": self.0, "bytes_total": 9, "has_way_back": false,
            "is_source_current": false, "notes": [],
        });
        NodeStatus { id: node.into(), import: serde_json::from_value(import).unwrap(), ..leader() }
    }
}

impl Agents for Loaded {
    fn local(&self) -> &str {
        FIRST
    }

    async fn call(&self, node: &str, request: Request, _: Duration) -> Outcome<Reply> {
        assert!(matches!(request, Request::Status), "{request:?}");
        Ok(Reply::Ok(Response::Status(Box::new(self.status(node)))))
    }

    async fn cluster(&self) -> Vec<Answer> {
        unreachable!("a survey asks each node")
    }

    fn note(&self, _: &str) {}
}

#[tokio::test(start_paused = true)]
async fn a_survey_shows_one_moment() {
    let earlier = Loaded(1).status(FIRST);
    let survey = Survey::take(&Loaded(2), earlier).await.unwrap();
    assert!(survey.all(|import| import.bytes_done == 2));
    assert_eq!(survey.own.bytes_done, 2);
}
