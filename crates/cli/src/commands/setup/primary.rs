//! Finds the primary of the cluster that a new host joins, so that the host matches its site and its server's settings.

use super::SetupArguments;
use super::server::Server;
use super::source::Source;
use crate::contexts::{Context, Credentials};
use crate::failure::{Failure, Outcome};
use crate::master_secret::derive;
use crate::output::{note, printable};
use crate::session::{Answer, REQUEST_TIMEOUT, Session};
use xenon_api::{NodeStatus, SourceLogin, SourceTls};
use xenon_config::{Config, Credential, Endpoint, Name, Secret};

/// The status of a running cluster's leader.
pub(super) struct Primary(NodeStatus);

impl Primary {
    /// Returns `None` if no other listed host leads a cluster. Fails if all that answer have another secret.
    pub(super) async fn find(
        arguments: &SetupArguments,
        own: &Endpoint,
        secret: &Secret,
    ) -> Outcome<Option<Self>> {
        let others = arguments.members.iter().chain(&arguments.replace).filter(|member| *member != own);
        let nodes: Vec<String> = others.map(ToString::to_string).collect();
        let context = Context { nodes, proof: Credentials::Secret(secret.clone()) };
        let answers =
            Session::from_context("--members", &context)?.ask_each(&context.nodes, REQUEST_TIMEOUT).await;
        if answers.iter().all(|answer| answer.status().is_none()) {
            xenon_operations::joining::require_same_secret(&answers).map_err(|failure| {
                failure
                    .hint("nothing was changed; compare the secret files, and use that of the last rotation")
            })?;
        }
        let leader = xenon_diagnosis::leader(answers.iter().filter_map(Answer::status));
        Ok(leader.cloned().map(Self))
    }

    /// Fails if the host's site would have no effect, because the host would then vote across the link, or if it misspells
    /// an existing site.
    pub(super) fn check_site(&self, site: Option<&Name>) -> Outcome {
        match (site, &self.0.site) {
            (Some(_), None) => {
                Err(Failure::new(format!("the primary, {}, has no site; nothing was changed", self.0.id))
                    .hint("set server.site on the existing nodes, and restart their agents one by one"))
            }
            (None, Some(active)) => {
                note(&printable(&format!(
                    "without --site, this host counts as part of site {active}, and can get a vote; set server.site in its xenon.json, and restart its agent"
                )));
                Ok(())
            }
            (Some(site), Some(_)) => {
                let existing = self.0.members.iter().filter_map(|member| member.site.as_deref());
                check_spelling(site.as_str(), &Vec::from_iter(existing))
            }
            (None, None) => Ok(()),
        }
    }

    /// Reads the server's settings as the cluster's administrator. A failure does not stop the setup, because the cluster
    /// may need this host urgently.
    pub(super) async fn as_source(&self, secret: &Secret, server: &Server) -> Option<Source> {
        match self.read_settings(secret, server).await {
            Ok(source) => Some(source),
            Err(why) => {
                note(&printable(&format!(
                    "this host keeps its own server settings, because the primary's cannot be read: {why}. Compare them \
                     afterwards: xenoncli doctor"
                )));
                None
            }
        }
    }

    async fn read_settings(&self, secret: &Secret, server: &Server) -> Result<Source, String> {
        let address: Endpoint =
            self.0.mysql.address.parse().map_err(|_| "its address is unknown".to_owned())?;
        let login = SourceLogin {
            host: address.host().to_owned(),
            port: address.port(),
            user: Config::default().bootstrap.admin_user,
            password: derive(secret, Credential::AdminPassword).expose().into(),
            tls: SourceTls::Preferred,
            accepts_any_name: false,
        };
        Source::of_primary(login, server).await
    }
}

fn check_spelling(site: &str, existing: &[&str]) -> Outcome {
    match existing.iter().find(|name| name.eq_ignore_ascii_case(site)) {
        Some(name) if !existing.contains(&site) => {
            Err(Failure::new(format!("{site} would be another site than {name}; nothing was changed"))
                .hint(format!("use --site {name}, or a name that differs by more than its case")))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_site_that_differs_only_by_case() {
        let accepted = ["east", "East", "west"].map(|site| check_spelling(site, &["east", "east"]).is_ok());
        assert_eq!(accepted, [true, false, true]);
    }
}
