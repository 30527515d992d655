//! `xenoncli xenon ping`.

use crate::access::Access;
use crate::arguments::XenonCommand;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Output};
use crate::session::{ANSWER_TIMEOUT, Session};
use xenon_api::{Request, Response};

pub(crate) async fn run(command: XenonCommand, access: &Access, output: Output) -> Outcome {
    let XenonCommand::Ping = command;
    let session = Session::open_node(access).await?;
    match session.ask(session.local(), Request::Ping, ANSWER_TIMEOUT).await? {
        Response::Pong { id } => output::done(output, session.local(), &format!("pong from {id}")),
        _ => Err(Failure::unexpected_response(session.local())),
    }
}
