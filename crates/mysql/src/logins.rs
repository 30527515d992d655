//! Clients that are logging in at this moment.

use std::time::Duration;

use xenon_plan::{Logins, SqlError};

use crate::MysqlClient;
use crate::link::{named, text};

const WHAT: &str = "reading who is logging in";
/// The user of a session that is connected and not logged in yet.
const UNKNOWN_USER: &str = "unauthenticated user";

impl MysqlClient {
    /// Lists the clients that have not finished logging in. An unresponsive name server delays each login by ten
    /// seconds or more.
    pub async fn logins(&self, deadline: Duration) -> Result<Logins, SqlError> {
        let sessions = self.query(WHAT, "SHOW PROCESSLIST", deadline).await?;
        let from = sessions
            .iter()
            .filter(|row| named(row, &["User"]).as_deref() == Some(UNKNOWN_USER))
            .filter_map(|row| Some(named(row, &["Host"])?.rsplit_once(':')?.0.to_owned()))
            .collect();
        let skips = self.query(WHAT, "SELECT @@GLOBAL.skip_name_resolve", deadline).await?;
        let names_are_looked_up = skips.first().and_then(|row| text(row, 0)).as_deref() == Some("0");
        Ok(Logins { from, names_are_looked_up })
    }
}
