//! `xenoncli xenon ping`.

use crate::access::Access;
use crate::arguments::XenonCommand;
use crate::failure::Outcome;
use crate::output::{self, Output};
use crate::session::{ANSWER_TIMEOUT, Session, unexpected_response};
use xenon_api::{Request, Response};

pub(crate) async fn run(command: XenonCommand, access: &Access, output: Output) -> Outcome {
    let XenonCommand::Ping = command;
    let session = Session::open_node(access).await?;
    match session.ask(session.local(), Request::Ping, ANSWER_TIMEOUT).await? {
        Response::Pong { id } => output::done(output, session.local(), &format!("pong from {id}")),
        _ => Err(unexpected_response(session.local())),
    }
}
