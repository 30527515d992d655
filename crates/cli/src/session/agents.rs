//! Implements `Agents` for a session, so that the operations can use it.

use super::Session;
use crate::names::Names;
use crate::output;
use std::time::Duration;
use xenon_api::{Reply, Request};
use xenon_operations::{Agents, Answer, Outcome};

impl Agents for Session {
    fn local(&self) -> &str {
        &self.local
    }

    async fn call(&self, node: &str, request: Request, deadline: Duration) -> Outcome<Reply> {
        Session::call(self, node, request, deadline).await.map_err(|error| self.failure(node, &error))
    }

    async fn cluster(&self) -> Vec<Answer> {
        Session::cluster(self).await
    }

    fn note(&self, text: &str) {
        output::note(text);
    }

    fn advise(&self, text: &str) {
        output::advise(text);
    }
}

/// A session that prints progress with short node names.
pub(crate) struct Named<'a> {
    pub(crate) session: &'a Session,
    pub(crate) names: &'a Names,
}

impl Agents for Named<'_> {
    fn local(&self) -> &str {
        &self.session.local
    }

    async fn call(&self, node: &str, request: Request, deadline: Duration) -> Outcome<Reply> {
        Agents::call(self.session, node, request, deadline).await
    }

    async fn cluster(&self) -> Vec<Answer> {
        Agents::cluster(self.session).await
    }

    fn note(&self, text: &str) {
        output::note(&self.names.substitute(text));
    }

    fn advise(&self, text: &str) {
        output::advise(&self.names.substitute(text));
    }
}
