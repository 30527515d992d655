//! A client for the agents' RPC endpoint.

use anyhow::{Result, bail};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use xenon_api::{Call, NodeStatus, PATH_CALL, PROTOCOL_VERSION, Reply, Request, Response};
use xenon_channel::{CLI_NAME, ChannelError, Client, ClientOptions, Identity};

/// Calls agents of one cluster. Clones are cheap and share their connections.
#[derive(Debug, Clone)]
pub struct Caller {
    /// One client for each secret, the newest first.
    clients: Arc<Mutex<Vec<Client>>>,
}

impl Caller {
    /// Creates a client that authenticates with the cluster's secret.
    ///
    /// # Errors
    /// The secret is empty.
    pub fn new(secret: &[u8]) -> Result<Self> {
        let caller = Self { clients: Arc::default() };
        caller.add_secret(secret)?;
        Ok(caller)
    }

    /// Makes this client and its clones try another secret first, so that they can follow a rotation.
    ///
    /// # Errors
    /// The secret is empty.
    pub fn add_secret(&self, secret: &[u8]) -> Result<()> {
        let client = Client::new(Identity::from_secret(secret, CLI_NAME)?, ClientOptions::default());
        self.clients.lock().unwrap_or_else(PoisonError::into_inner).insert(0, client);
        Ok(())
    }

    /// Sends a request to one agent.
    ///
    /// # Errors
    /// The agent is unreachable or does not answer within the deadline.
    pub async fn call(&self, endpoint: &str, request: Request, deadline: Duration) -> Result<Reply> {
        let call = Call { version: PROTOCOL_VERSION, who: "playground".to_owned(), request };
        let clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for client in &clients {
            match client.call(endpoint, PATH_CALL, &call, deadline).await {
                Err(ChannelError::WrongSecret { .. }) => {}
                reply => return Ok(reply?),
            }
        }
        Err(ChannelError::WrongSecret { peer: endpoint.to_owned() }.into())
    }

    /// Sends a request that must succeed.
    ///
    /// # Errors
    /// The call fails, or the agent refuses the request.
    pub async fn demand(&self, endpoint: &str, request: Request, deadline: Duration) -> Result<Response> {
        let name = request.name();
        match self.call(endpoint, request, deadline).await? {
            Reply::Ok(response) => Ok(response),
            Reply::Refused(refusal) => bail!("{endpoint} refuses `{name}`: {refusal}"),
        }
    }

    /// Returns the status of one node.
    ///
    /// # Errors
    /// The call fails, or the agent refuses the request.
    pub async fn status(&self, endpoint: &str, deadline: Duration) -> Result<NodeStatus> {
        match self.demand(endpoint, Request::Status, deadline).await? {
            Response::Status(status) => Ok(*status),
            other => bail!("{endpoint} answers {other:?} when asked for its status"),
        }
    }
}
