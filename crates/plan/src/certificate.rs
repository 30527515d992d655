//! Warns before a certificate expires. Open connections survive the expiry, so it would first show in a failover.

use crate::{Code, Severity, Warning};
use std::ops::Range;

const DAY_S: i64 = 86_400;
const NOTICE_MAX_S: i64 = 30 * DAY_S;
/// Automatic renewal usually happens when a third of the lifetime is left, and must not cause a warning.
const NOTICE_SHARE_OF_LIFETIME: i64 = 4;

/// Returns the warning about the certificate `name`, which is valid in this range of Unix seconds.
pub fn expiry_warning(name: &str, valid: &Range<i64>, now_s: i64) -> Option<Warning> {
    let left_s = valid.end - now_s;
    let notice_s = NOTICE_MAX_S.min((valid.end - valid.start) / NOTICE_SHARE_OF_LIFETIME);
    if left_s > notice_s {
        return None;
    }
    let (severity, state) = match left_s {
        ..0 => (Severity::Critical, "has expired, so whoever verifies it cannot connect".to_owned()),
        0..DAY_S => (Severity::Warning, "expires within a day".to_owned()),
        _ => (Severity::Warning, format!("expires in {} day(s)", left_s / DAY_S)),
    };
    let text =
        format!("the certificate in {name} {state}; replace its file as docs/install/security.md describes");
    Some(Warning { severity, ..Code::CertificateExpiring.warning(text).about(name) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_ahead_but_not_before_an_automatic_renewal_is_due() {
        for (lifetime_h, left_h, expected) in [
            (365 * 24, 31 * 24, None),
            (365 * 24, 29 * 24, Some((Severity::Warning, "expires in 29 day(s)"))),
            (90 * 24, 29 * 24, None),
            (90 * 24, 20 * 24, Some((Severity::Warning, "expires in 20 day(s)"))),
            (24, 8, None),
            (24, 5, Some((Severity::Warning, "within a day"))),
            (24, -1, Some((Severity::Critical, "has expired"))),
        ] {
            let valid = 0..lifetime_h * 3_600;
            let found = expiry_warning("client.tls-cert", &valid, valid.end - left_h * 3_600);
            assert_eq!(
                found.as_ref().map(|it| it.severity),
                expected.map(|it| it.0),
                "{lifetime_h} {left_h}"
            );
            if let Some((found, (_, text))) = found.zip(expected) {
                assert!(found.message.contains(text), "{found}");
            }
        }
    }
}
