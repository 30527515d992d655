//! Handlers for accounts, global variables and stack dumps. Passwords are accepted only in bodies and never echoed.

use super::App;
use super::agent_client::{CHANGE_TIMEOUT, unexpected_response};
use super::bodies::{AccountName, Json, Node, account};
use super::change::Answer;
use super::guard::Who;
use super::problem::{Problem, json};
use serde::{Deserialize, Serialize};
use xenon_api::{
    Account, NewAccount, Password, Request, Response as AgentResponse, Rights, StackTool, check_privileges,
    parse_set,
};
use xenon_election::NodeId;

/// `GET /api/v1/accounts`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Accounts {
    /// The node whose server was queried.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) node: NodeId,
    /// The accounts, sorted by user and host.
    pub(crate) accounts: Vec<Account>,
}

/// `POST /api/v1/accounts`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct AccountBody {
    /// The user name.
    #[cfg_attr(test, schemars(length(min = 1, max = 32)))]
    pub(crate) user: String,
    /// The host pattern, such as `%`, `10.0.0.%` or `localhost`.
    #[cfg_attr(test, schemars(length(min = 1, max = 255)))]
    pub(crate) host: String,
    /// The password.
    #[cfg_attr(test, schemars(with = "String", length(min = 1, max = 256)))]
    pub(crate) password: Password,
    /// The account must connect with TLS.
    #[serde(default)]
    pub(crate) requires_tls: bool,
    /// Grants all privileges, with GRANT OPTION.
    #[serde(default)]
    pub(crate) is_super: bool,
    /// Privileges to grant instead, such as `SELECT`, `CREATE TEMPORARY TABLES` or `ALL`. Defaults to none.
    #[serde(default)]
    pub(crate) privileges: Vec<String>,
    /// The database that `privileges` apply to. Defaults to all.
    #[serde(default)]
    pub(crate) database: Option<String>,
    /// The table that `privileges` apply to. Defaults to all.
    #[serde(default)]
    pub(crate) table: Option<String>,
}

/// `POST /api/v1/accounts/{user}/{host}/password`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PasswordBody {
    /// The new password.
    #[cfg_attr(test, schemars(with = "String", length(min = 1, max = 256)))]
    pub(crate) password: Password,
}

/// `POST /api/v1/nodes/{id}/variables`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct VariablesBody {
    /// `SET GLOBAL max_connections = 500, PERSIST innodb_io_capacity = 2000`, and no other statement.
    pub(crate) statement: String,
}

/// `POST /api/v1/nodes/{id}/stacks`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct StacksBody {
    /// The stack dump tool. Defaults to the best installed one that does not stall clients.
    #[serde(default)]
    pub(crate) tool: StackTool,
    /// Allows the tool to pause a server that clients depend on.
    #[serde(default)]
    pub(crate) stop: bool,
}

impl AccountBody {
    fn rights(&self) -> Result<Rights, Problem> {
        let names_place = self.database.is_some() || self.table.is_some();
        if self.is_super && (names_place || !self.privileges.is_empty()) {
            return Err(Problem::bad_request(
                "is_super already includes all privileges",
                "leave out is_super, or privileges, database and table",
            ));
        }
        if self.privileges.is_empty() {
            return match (self.is_super, names_place) {
                (true, _) => Ok(Rights::All),
                (false, false) => Ok(Rights::None),
                (false, true) => Err(Problem::bad_request(
                    "a database or table is given without privileges",
                    r#"add "privileges": ["SELECT"], for instance"#,
                )),
            };
        }
        let (database, table) = (place(self.database.as_ref()), place(self.table.as_ref()));
        let privileges = check_privileges(&self.privileges.join(","), &database, &table).map_err(|why| {
            Problem::bad_request(why.to_string(), "name privileges as MySQL does: SELECT, INSERT")
        })?;
        Ok(Rights::Some { privileges, database, table })
    }
}

fn place(name: Option<&String>) -> String {
    name.map_or("*", String::as_str).to_owned()
}

/// Lists the primary's accounts, or this node's if no leader is known.
pub(super) async fn accounts(app: App, who: Who) -> Answer {
    let agent_client = &app.inner.agent_client;
    let node = agent_client.status().await?.leader.unwrap_or_else(|| agent_client.me().clone());
    list(&app, &who, node).await
}

pub(super) async fn accounts_of(app: App, who: Who, Node(node): Node) -> Answer {
    list(&app, &who, node).await
}

async fn list(app: &App, who: &Who, node: NodeId) -> Answer {
    match app.inner.agent_client.node(&node, Request::Accounts, &who.0, CHANGE_TIMEOUT).await? {
        AgentResponse::Accounts { accounts } => Ok(json(&Accounts { node, accounts })),
        _ => Err(unexpected_response(&node)),
    }
}

pub(super) async fn create_account(app: App, who: Who, Json(body): Json<AccountBody>) -> Answer {
    let rights = body.rights()?;
    let AccountName(user, host) = account(body.user, body.host)?;
    let new = NewAccount { user, host, password: body.password, require_tls: body.requires_tls, rights };
    app.change_on_leader(Request::CreateAccount(new), &who).await
}

pub(super) async fn drop_account(app: App, who: Who, AccountName(user, host): AccountName) -> Answer {
    app.change_on_leader(Request::DropAccount { user, host }, &who).await
}

pub(super) async fn change_password(
    app: App,
    who: Who,
    AccountName(user, host): AccountName,
    Json(body): Json<PasswordBody>,
) -> Answer {
    app.change_on_leader(Request::ChangePassword { user, host, password: body.password }, &who).await
}

pub(super) async fn variables(
    app: App,
    who: Who,
    Node(node): Node,
    Json(body): Json<VariablesBody>,
) -> Answer {
    let assignments = parse_set(&body.statement).map_err(|why| {
        Problem::bad_request(format!("invalid statement: {why}"), "write SET GLOBAL max_connections = 500")
    })?;
    app.at(node, Request::SetGlobals { assignments }, &who).await
}

/// Uses POST, because some tools pause the server while they read the stacks.
pub(super) async fn stacks(app: App, who: Who, Node(node): Node, Json(body): Json<StacksBody>) -> Answer {
    let request = Request::Stacks { tool: body.tool, may_stop: body.stop };
    match app.inner.agent_client.node(&node, request, &who.0, CHANGE_TIMEOUT).await? {
        AgentResponse::Stacks(stacks) => Ok(json(&stacks)),
        _ => Err(unexpected_response(&node)),
    }
}
