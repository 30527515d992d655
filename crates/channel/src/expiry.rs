//! Reads the expiry time of an operator's certificate, so that `xenoncli doctor` can warn ahead of it.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};
use std::path::{Path, PathBuf};

/// The reason why the expiry of a certificate is unknown.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The file cannot be read, or is not in PEM format.
    #[error("{path}: {cause}", path = .0.display(), cause = .1)]
    Unreadable(PathBuf, pem::Error),
    /// The file has other PEM sections only.
    #[error("{} holds no certificate", .0.display())]
    Absent(PathBuf),
    /// The certificate is damaged.
    #[error("the certificate in {} cannot be parsed", .0.display())]
    Malformed(PathBuf),
}

/// Returns the expiry of the first certificate in a PEM file, in Unix seconds.
///
/// # Errors
/// The file is unreadable or has no valid certificate.
pub fn certificate_expiry(path: &Path) -> Result<i64, CertificateError> {
    let first = CertificateDer::from_pem_file(path).map_err(|error| match error {
        pem::Error::NoItemsFound => CertificateError::Absent(path.to_owned()),
        error => CertificateError::Unreadable(path.to_owned(), error),
    })?;
    not_after(&first).ok_or_else(|| CertificateError::Malformed(path.to_owned()))
}

/// The end of `Validity`, the fifth part of a certificate's inner sequence (the fourth when it names no version).
fn not_after(der: &[u8]) -> Option<i64> {
    let (_, certificate, _) = element(der)?;
    let (_, inner, _) = element(certificate)?;
    let mut rest = inner;
    if rest.first() == Some(&0xa0) {
        rest = element(rest)?.2;
    }
    // Serial number, algorithm, issuer.
    for _ in 0..3 {
        rest = element(rest)?.2;
    }
    let (_, validity, _) = element(rest)?;
    let (_, _, behind) = element(validity)?;
    let (tag, text, _) = element(behind)?;
    time(tag, std::str::from_utf8(text).ok()?)
}

/// Splits a DER element into tag, contents and the remaining bytes.
fn element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (tag, rest) = der.split_first()?;
    let (first, mut rest) = rest.split_first()?;
    let mut length = usize::from(*first);
    if *first & 0x80 != 0 {
        let count = usize::from(*first & 0x7f);
        if count == 0 || count > 4 {
            return None;
        }
        let (bytes, behind) = rest.split_at_checked(count)?;
        length = bytes.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        rest = behind;
    }
    let (contents, behind) = rest.split_at_checked(length)?;
    Some((*tag, contents, behind))
}

/// `YYMMDDHHMMSSZ` (tag 23, years 1950 to 2049) or `YYYYMMDDHHMMSSZ` (tag 24).
fn time(tag: u8, text: &str) -> Option<i64> {
    let century = match (tag, text.len()) {
        (23, 13) if text < "50" => "20",
        (23, 13) => "19",
        (24, 15) => "",
        _ => return None,
    };
    let time = jiff::civil::DateTime::strptime("%Y%m%d%H%M%SZ", format!("{century}{text}")).ok()?;
    // A `Timestamp` cannot hold the end of 9999, which marks a certificate that never expires.
    Some(time.duration_since(jiff::civil::date(1970, 1, 1).into()).as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_asn1_times() {
        assert_eq!(time(23, "700101000000Z"), Some(0));
        assert_eq!(time(24, "20000229120000Z"), Some(951_825_600));
        assert_eq!(time(23, "491231235959Z"), Some(2_524_607_999));
        assert_eq!(time(24, "99991231235959Z"), Some(253_402_300_799));
        for bad in ["", "Z", "7001010000Z", "701301000000Z", "70010100000xZ"] {
            assert_eq!(time(23, bad), None, "{bad}");
        }
    }

    #[test]
    fn reads_expiry_of_generated_certificate() {
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut parameters = rcgen::CertificateParams::new(vec!["x".to_owned()]).expect("a name");
        parameters.not_after = rcgen::date_time_ymd(2031, 5, 6);
        let certificate = parameters.self_signed(&key).expect("signed");
        assert_eq!(not_after(certificate.der()), Some(1_935_792_000));
        for end in 0..certificate.der().len() {
            let _ = not_after(&certificate.der()[..end]);
        }
    }
}
