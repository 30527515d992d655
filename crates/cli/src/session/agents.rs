//! Implements `Agents` for a session, for switchovers and rolling operations.

use super::Session;
use crate::failure::Failure;
use crate::names::Names;
use crate::output;
use crate::warnings;
use std::time::Duration;
use xenon_api::{Reply, Request};
use xenon_rolling::{Agents, Answer, Failed, Kind, Outcome};

impl Agents for Session {
    async fn call(&self, node: &str, request: Request, deadline: Duration) -> Outcome<Reply> {
        Session::call(self, node, request, deadline).await.map_err(|error| self.failure(node, &error).into())
    }

    async fn cluster(&self) -> Vec<Answer> {
        let answers = Session::cluster(self).await;
        let answers = answers.into_iter().map(|answer| {
            let why =
                answer.status.as_ref().err().map(|failure| warnings::silence(&answer, failure).to_owned());
            Answer { status: answer.status.map_err(|_| why.unwrap_or_default()), id: answer.id }
        });
        answers.collect()
    }

    fn note(&self, text: &str) {
        output::note(text);
    }
}

/// A session that prints progress with short node names.
pub(crate) struct Named<'a> {
    pub(crate) session: &'a Session,
    pub(crate) names: &'a Names,
}

impl Agents for Named<'_> {
    async fn call(&self, node: &str, request: Request, deadline: Duration) -> Outcome<Reply> {
        Agents::call(self.session, node, request, deadline).await
    }

    async fn cluster(&self) -> Vec<Answer> {
        Agents::cluster(self.session).await
    }

    fn note(&self, text: &str) {
        output::note(&self.names.substitute(text));
    }
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        let kind = if failure.is_unreachable() { Kind::Silence } else { Kind::Other };
        Failed::new(failure.what()).hint(failure.hint_text().unwrap_or_default()).of_kind(kind)
    }
}

impl From<Failed> for Failure {
    fn from(Failed { what, hint, kind }: Failed) -> Self {
        let failure = Failure::new(what);
        let failure = if hint.is_empty() { failure } else { failure.hint(hint) };
        match kind {
            Kind::Usage => failure.usage(),
            Kind::Silence => failure.silence(),
            Kind::NoPrimary | Kind::Other => failure,
        }
    }
}
