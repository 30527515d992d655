//! Refuses the statements for which a server would say OK, although the cluster would not keep their effect.

use super::Session;
use crate::errors;
use crate::routes::Port;
use crate::sql::{Binlog, Effect, Kind, Statement};

impl Session {
    /// Returns the error that the client gets in place of the statement's result.
    pub(super) fn refusal_of(&self, statement: &Statement) -> Option<Vec<u8>> {
        match self.context.port {
            Port::Primary => self.bypasses_binary_log(statement).then(errors::unlogged),
            Port::Replica => self.writes_on_replica(statement).then(errors::read_port),
        }
    }

    fn bypasses_binary_log(&self, statement: &Statement) -> bool {
        // The text itself may select another schema first.
        let schema =
            if statement.effects.contains(&Effect::Settings) { None } else { self.state.current_schema() };
        if self.context.shared.stored_objects.switch_binlog_off_in(statement, schema) {
            return true;
        }
        match statement.binlog {
            // A procedure, `init_connect` or a computed value may have switched the log off.
            Binlog::Kept => self.state.is_unlogged && statement.may_write(),
            // The port reads the new value before the next statement. A dump's last lines restore it from a variable.
            Binlog::Computed => statement.kind != Kind::Set,
            Binlog::Off => true,
        }
    }

    /// Neither a read-only session nor MySQL's `super_read_only` stops the statements of XA that are logged.
    fn writes_on_replica(&self, statement: &Statement) -> bool {
        let ends_own_branch = self.state.is_in_xa() && statement.kind != Kind::Compound;
        let ends_other_branch = statement.effects.contains(&Effect::EndXa) && !ends_own_branch;
        statement.allows_writes && statement.kind != Kind::Set || statement.prepares_xa || ends_other_branch
    }
}
