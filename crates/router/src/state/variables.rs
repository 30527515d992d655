//! Copies user variables with their types and collations.

use crate::peers::Peers;
use crate::server::{Failure, MALFORMED, Server, Value, ValueKind, hex};
use crate::sql::{Effect, Statement, plain_name};
use std::collections::BTreeSet;

const COUNT_MAX: usize = 256;
/// The limit for all values of one session together.
const BYTES_MAX: u64 = 1 << 20;
const NOT_COPYABLE: Failure = Failure::Unsupported("the session's user variables cannot be copied");

#[derive(Debug, Default)]
pub(super) struct UserVariables {
    pub(super) names: BTreeSet<String>,
    /// The statement that recreates the captured values.
    restore: Option<String>,
}

impl UserVariables {
    /// Returns false if the session has too many variables.
    pub(super) fn add(&mut self, name: &str) -> bool {
        self.names.contains(name) || self.names.len() < COUNT_MAX && self.names.insert(name.to_owned())
    }

    /// Adds the variables that only stored programs have named. Returns false if they cannot be listed. MySQL lists them
    /// for privileged accounts only, so its agent is asked.
    pub(super) async fn discover(
        &mut self,
        server: &mut Server,
        peers: Option<&dyn Peers>,
    ) -> Result<bool, Failure> {
        let names = if server.greeting.behaviour().has_user_variables_view {
            let sql =
                "SELECT CAST(variable_name AS BINARY) FROM information_schema.user_variables LIMIT 1000";
            match server.query(sql).await {
                Err(refusal @ Failure::Refused(_)) if !refusal.is_temporary() => None,
                answer => Some(answer?.names()?),
            }
        } else if let Some(peers) = peers {
            peers.user_variables(&server.target, server.greeting.id).await
        } else {
            None
        };
        let Some(names) = names else { return Ok(false) };
        for name in names {
            if !plain_name(name.as_bytes()).is_some_and(|name| self.add(&name)) {
                return Err(NOT_COPYABLE);
            }
        }
        Ok(true)
    }

    /// Captures the variables that `init_connect` may have set. No agent is asked, because every login would wait for it.
    pub(super) async fn capture_initial(
        &mut self,
        server: &mut Server,
        init_connect: &Statement,
    ) -> Result<(), Failure> {
        for effect in &init_connect.effects {
            if let Effect::UserVariable { name, .. } = effect
                && !self.add(name)
            {
                return Err(NOT_COPYABLE);
            }
        }
        if init_connect.runs_program() {
            self.discover(server, None).await?;
        }
        self.capture(server).await
    }

    pub(super) async fn capture(&mut self, server: &mut Server) -> Result<(), Failure> {
        if self.names.is_empty() {
            return Ok(());
        }
        let each = |format: fn(&String) -> String| self.names.iter().map(format).collect::<Vec<_>>();
        let sizes = each(|name| format!("IFNULL(OCTET_LENGTH(@{name}), 0)")).join(" + ");
        if server.select(&sizes).await?.values::<1>()?[0].number()? > BYTES_MAX {
            return Err(NOT_COPYABLE);
        }
        let columns =
            each(|name| format!("@{name}, CAST(@{name} AS BINARY), CHARSET(@{name}), COLLATION(@{name})"));
        let answer = server.select(&columns.join(", ")).await?;
        let row = answer.row(0)?;
        let assignments = self
            .names
            .iter()
            .zip(row.chunks(4))
            .map(|(name, values)| Some(format!("@{name} = {}", expression(values)?)));
        self.restore =
            Some(format!("SET {}", assignments.collect::<Option<Vec<_>>>().ok_or(MALFORMED)?.join(", ")));
        Ok(())
    }

    pub(super) async fn restore(&self, server: &mut Server) -> Result<(), Failure> {
        if let Some(sql) = &self.restore {
            server.query(sql).await?;
        }
        Ok(())
    }
}

fn expression(values: &[Value<'_>]) -> Option<String> {
    let [value, raw, charset, collation] = values else { return None };
    let number = || str::from_utf8(value.bytes.unwrap_or(b"NULL")).ok();
    Some(match value.kind {
        ValueKind::Signed => format!("CAST({} AS SIGNED)", number()?),
        ValueKind::Unsigned => format!("CAST({} AS UNSIGNED)", number()?),
        ValueKind::Decimal => {
            let scale = number()?.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            format!("CAST({} AS DECIMAL(65, {scale}))", number()?)
        }
        ValueKind::Double if value.bytes.is_none() => "NULL + 0e0".to_owned(),
        ValueKind::Double if number()?.contains('e') => number()?.to_owned(),
        ValueKind::Double => format!("{}e0", number()?),
        ValueKind::Text => {
            let (charset, collation) = (plain_name(charset.bytes?)?, plain_name(collation.bytes?)?);
            match raw.bytes {
                Some(bytes) => format!("_{charset} X'{}' COLLATE `{collation}`", hex(bytes)),
                None => format!("CONVERT(NULL USING {charset}) COLLATE `{collation}`"),
            }
        }
    })
}
