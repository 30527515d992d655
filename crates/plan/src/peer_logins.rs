//! L7: schedules the logins to one other member's server, and judges their results.

use crate::account::is_refusal;
use crate::warning::{Code, Warning};
use crate::{Contact, SqlError};

const INTERVAL_MS: u64 = 3_000;
const TIMEOUT_MS: u64 = 2_000;
/// Logins must fail for this long, so that a restart or the repair of an account is not reported.
const CONFIRMED_AFTER_MS: u64 = 5_000;
const URGENT_LOGINS: u8 = 2;
const RETRY_MIN_MS: u64 = 500;
const RETRY_MAX_MS: u64 = 15_000;
/// The server cannot create a thread (1135), is out of memory (1041), or has blocked this host (1129).
const NO_SESSION: [u16; 3] = [1135, 1041, 1129];

/// The logins to one server.
#[derive(Debug, Clone, Default)]
pub struct PeerLogins {
    next_ms: u64,
    began_ms: u64,
    /// How long the last successful login took.
    took_ms: u64,
    /// When the last login began, if it has succeeded.
    proved_ms: Option<u64>,
    /// The number of coming logins that somebody waits for.
    urgent: u8,
    failure: Option<Failure>,
}

#[derive(Debug, Clone)]
struct Failure {
    since_ms: u64,
    lasted_ms: u64,
    error: SqlError,
}

impl PeerLogins {
    /// Begins a login if one is due, and returns its timeout in milliseconds.
    pub fn begin(&mut self, now_ms: u64) -> Option<u64> {
        if now_ms < self.next_ms {
            return None;
        }
        self.began_ms = now_ms;
        if self.urgent > 0 {
            return Some(TIMEOUT_MS);
        }
        // A login that is merely slow must get through, because only that resets the server's count of errors.
        let failing_ms = self.confirmed().map_or(0, |failure| failure.lasted_ms);
        Some(failing_ms.max(2 * self.took_ms).clamp(TIMEOUT_MS, 2 * RETRY_MAX_MS))
    }

    /// Repeats failing logins at once, because their cause may be gone. Returns whether they were failing.
    pub fn retry_now(&mut self) -> bool {
        let is_failing = self.confirmed().is_some() && self.urgent == 0;
        if is_failing {
            self.next_ms = 0;
            self.urgent = URGENT_LOGINS;
        }
        is_failing
    }

    /// Makes a login due for a handover. Failures that have just begun keep their short pause, because a stopping agent
    /// repeats its attempts quickly.
    pub fn prove(&mut self) {
        if self.failure.is_none() {
            self.next_ms = 0;
        }
        self.retry_now();
    }

    /// Records the result of the login that began last.
    pub fn on_result(&mut self, now_ms: u64, result: Result<(), SqlError>) {
        self.proved_ms = result.is_ok().then_some(self.began_ms);
        self.urgent = self.urgent.saturating_sub(1);
        let earlier = self.failure.take();
        let Err(error) = result else {
            self.took_ms = now_ms - self.began_ms;
            self.next_ms = now_ms + INTERVAL_MS;
            return;
        };
        // One timeout proves nothing, however long it took: this agent may have been suspended.
        let since_ms = earlier.map_or(self.began_ms.max(now_ms.saturating_sub(TIMEOUT_MS)), |it| it.since_ms);
        let lasted_ms = now_ms - since_ms;
        let pause_ms =
            if lasted_ms < CONFIRMED_AFTER_MS || self.urgent > 0 { RETRY_MIN_MS } else { lasted_ms / 2 };
        // The server blocks a host after `max_connect_errors` broken handshakes, however far apart they are.
        let is_broken_handshake = matches!(
            error,
            SqlError::Lost { .. }
                | SqlError::LoginDelayed { .. }
                | SqlError::Unsupported { .. }
                | SqlError::Unreachable { nobody_listens: false, .. }
        );
        self.next_ms = now_ms + if is_broken_handshake { pause_ms } else { pause_ms.min(RETRY_MAX_MS) };
        self.failure = Some(Failure { since_ms, lasted_ms, error });
    }

    fn confirmed(&self) -> Option<&Failure> {
        self.failure.as_ref().filter(|failure| failure.lasted_ms >= CONFIRMED_AFTER_MS)
    }

    /// Returns whether the last login has succeeded.
    pub fn is_proved(&self) -> bool {
        self.proved_ms.is_some()
    }

    /// Returns the outcome of the last login.
    pub fn contact(&self) -> Contact {
        match (self.proved_ms, &self.failure) {
            (Some(began_ms), _) => Contact::LoggedIn { began_ms },
            (None, Some(_)) => Contact::Lost,
            (None, None) => Contact::Untried,
        }
    }

    /// Returns the last error of logins that keep failing.
    pub fn error(&self) -> Option<&SqlError> {
        self.confirmed().map(|failure| &failure.error)
    }

    /// Returns whether the failure would hit any account.
    pub fn is_closed(&self) -> bool {
        match self.error() {
            Some(SqlError::Unreachable { .. } | SqlError::Timeout { .. } | SqlError::Lost { .. }) => true,
            Some(SqlError::Server { code, .. }) => NO_SESSION.contains(code),
            _ => false,
        }
    }

    /// Returns whether the server is reachable, and keeps refusing the account.
    pub fn is_account_refused(&self) -> bool {
        self.error().and_then(SqlError::code).is_some_and(|code| is_refusal(code.into()))
    }

    /// Returns the cause of a failed login, without the error's advice for the agent's local connection.
    pub fn cause(error: &SqlError) -> &str {
        match error {
            SqlError::TooManyConnections { .. } => "no free connection",
            SqlError::Timeout { .. } => "no answer",
            SqlError::LoginDelayed { .. } => {
                "it delays the replication account, as connection_control does after somebody's wrong passwords"
            }
            SqlError::Unreachable { cause, .. } | SqlError::Lost { cause, .. } => cause,
            SqlError::AccessDenied { message, .. } | SqlError::Server { message, .. } => message,
            SqlError::Unsupported { why, .. } => why,
            SqlError::Decode { detail, .. } => detail,
        }
    }

    /// Returns the warning about the server of `member`.
    pub fn warning(&self, member: &str) -> Option<Warning> {
        let error = self.error()?;
        if let SqlError::TooManyConnections { .. } = error {
            let text = format!(
                "the server of {member} has no free connection; look for blocked sessions there (SHOW PROCESSLIST), or \
                 raise max_connections"
            );
            return Some(Code::ConnectionsExhausted.warning(text).about(member));
        }
        let cause = Self::cause(error);
        let text = format!(
            "new logins to the server of {member} fail ({cause}); check its firewall, certificate and limits with: \
             xenoncli doctor"
        );
        Some(Code::LoginFailing.warning(text).about(member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails every login for a time, and returns the number of logins.
    fn fail(logins: &mut PeerLogins, error: &SqlError, for_ms: u64) -> usize {
        let mut count = 0;
        while logins.next_ms <= for_ms {
            let now_ms = logins.next_ms;
            assert!(logins.begin(now_ms).is_some());
            logins.on_result(now_ms, Err(error.clone()));
            count += 1;
        }
        count
    }

    #[test]
    fn a_month_of_broken_handshakes_does_not_get_the_host_blocked() {
        let expired = SqlError::unsupported("connecting", "expired certificate");
        // A failed login can make a second connection to read the greeting.
        assert!(2 * fail(&mut PeerLogins::default(), &expired, 30 * 86_400_000) < 100);
    }

    #[test]
    fn only_lasting_failures_of_every_account_close_a_server() {
        let what = String::new;
        for (error, is_closed, code) in [
            (SqlError::Timeout { what: what(), after_ms: 0 }, true, Code::LoginFailing),
            (
                SqlError::Server { what: what(), code: 1135, state: what(), message: what() },
                true,
                Code::LoginFailing,
            ),
            (SqlError::AccessDenied { what: what(), code: 1045, message: what() }, false, Code::LoginFailing),
            (SqlError::LoginDelayed { address: what() }, false, Code::LoginFailing),
            (SqlError::TooManyConnections { what: what(), code: 1040 }, false, Code::ConnectionsExhausted),
        ] {
            let mut logins = PeerLogins::default();
            fail(&mut logins, &error, 4_000);
            assert!(!logins.is_proved() && logins.warning("db2").is_none(), "{error}");
            fail(&mut logins, &error, 6_000);
            assert_eq!(logins.is_closed(), is_closed, "{error}");
            assert_eq!(logins.warning("db2").map(|warning| warning.code), Some(code));
            logins.on_result(7_000, Ok(()));
            assert!(logins.is_proved() && logins.warning("db2").is_none(), "{error}");
        }
    }
}
