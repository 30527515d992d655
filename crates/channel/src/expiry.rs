//! Reads when an operator's certificate is valid, so that the status and `xenoncli doctor` can warn ahead of its end.

use der::{AnyRef, Decode, Tag, Tagged};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};
use std::ops::Range;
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

/// The parts of a certificate that decide how long it is accepted.
struct Certificate {
    issuer: Vec<u8>,
    subject: Vec<u8>,
    /// Unix seconds.
    valid: Range<i64>,
}

/// Returns the validity, in Unix seconds, of the certificate that expires first in a PEM file with a chain.
///
/// # Errors
/// The file is unreadable, has no certificate, or has a damaged one.
pub fn chain_validity(path: &Path) -> Result<Range<i64>, CertificateError> {
    let validities = read(path)?.into_iter().map(|it| it.valid);
    validities.min_by_key(|valid| valid.end).ok_or_else(|| CertificateError::Absent(path.to_owned()))
}

/// Returns the validity, in Unix seconds, of the authority in a PEM file that has signed `chain`. Without such an
/// authority, it returns the validity that ends last. A bundle may hold expired authorities that nobody uses.
///
/// # Errors
/// The file of authorities is unreadable, has no certificate, or has a damaged one.
pub fn authority_validity(path: &Path, chain: Option<&Path>) -> Result<Range<i64>, CertificateError> {
    let chain = chain.and_then(|chain| read(chain).ok()).unwrap_or_default();
    let has_signed = |authority: &Certificate| chain.iter().any(|it| it.issuer == authority.subject);
    let best = read(path)?.into_iter().max_by_key(|it| (has_signed(it), it.valid.end));
    best.map(|it| it.valid).ok_or_else(|| CertificateError::Absent(path.to_owned()))
}

/// Parses a time as OpenSSL prints it, such as `Jan  3 12:00:00 2037 GMT`, into Unix seconds.
pub fn parse_openssl_time(text: &str) -> Option<i64> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    jiff::civil::DateTime::strptime("%b %d %H:%M:%S %Y GMT", text).ok().map(unix_seconds)
}

fn read(path: &Path) -> Result<Vec<Certificate>, CertificateError> {
    let unreadable = |error| CertificateError::Unreadable(path.to_owned(), error);
    let mut certificates = Vec::new();
    for der in CertificateDer::pem_file_iter(path).map_err(unreadable)? {
        let certificate = parse(&der.map_err(unreadable)?);
        certificates.push(certificate.ok_or_else(|| CertificateError::Malformed(path.to_owned()))?);
    }
    Ok(certificates)
}

/// The inner sequence has an optional version, a serial number, an algorithm, the issuer, the validity and the subject.
fn parse(der: &[u8]) -> Option<Certificate> {
    let [signed, _algorithm, _signature] = sequence(AnyRef::from_der(der).ok()?)?;
    let [_serial, _algorithm, issuer, validity, subject] = sequence(signed)?;
    let [start, end] = sequence(validity)?;
    let valid = time(start)?..time(end)?;
    Some(Certificate { issuer: issuer.value().to_vec(), subject: subject.value().to_vec(), valid })
}

/// Returns the first fields of a sequence, without optional ones such as the version.
fn sequence<const N: usize>(element: AnyRef<'_>) -> Option<[AnyRef<'_>; N]> {
    let mut fields: Vec<AnyRef> = element.decode_as().ok()?;
    fields.retain(|field| !field.tag().is_context_specific());
    fields.first_chunk().copied()
}

/// `YYMMDDHHMMSSZ` (years 1950 to 2049) or `YYYYMMDDHHMMSSZ`. The types of `der` reject years before 1970.
fn time(element: AnyRef) -> Option<i64> {
    let text = str::from_utf8(element.value()).ok()?;
    let century = match (element.tag(), text.len()) {
        (Tag::UtcTime, 13) if text < "50" => "20",
        (Tag::UtcTime, 13) => "19",
        (Tag::GeneralizedTime, 15) => "",
        _ => return None,
    };
    jiff::civil::DateTime::strptime("%Y%m%d%H%M%SZ", format!("{century}{text}")).ok().map(unix_seconds)
}

/// A `Timestamp` cannot hold the end of 9999, which marks a certificate that never expires.
fn unix_seconds(time: jiff::civil::DateTime) -> i64 {
    time.duration_since(jiff::civil::date(1970, 1, 1).into()).as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_asn1_times() {
        let time = |tag, text: &str| time(AnyRef::new(tag, text.as_bytes()).expect("an element"));
        assert_eq!(time(Tag::UtcTime, "691231235959Z"), Some(-1));
        assert_eq!(time(Tag::UtcTime, "700101000000Z"), Some(0));
        assert_eq!(time(Tag::GeneralizedTime, "20000229120000Z"), Some(951_825_600));
        assert_eq!(time(Tag::UtcTime, "491231235959Z"), Some(2_524_607_999));
        assert_eq!(time(Tag::GeneralizedTime, "99991231235959Z"), Some(253_402_300_799));
        for bad in ["", "Z", "7001010000Z", "701301000000Z", "70010100000xZ"] {
            assert_eq!(time(Tag::UtcTime, bad), None, "{bad}");
        }
    }

    #[test]
    fn reads_expiry_of_generated_certificate() {
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut parameters = rcgen::CertificateParams::new(vec!["x".to_owned()]).expect("a name");
        parameters.not_after = rcgen::date_time_ymd(2031, 5, 6);
        let certificate = parameters.self_signed(&key).expect("signed");
        assert_eq!(parse(certificate.der()).map(|it| it.valid.end), Some(1_935_792_000));
        for end in 0..certificate.der().len() {
            assert!(parse(&certificate.der()[..end]).is_none());
        }
    }

    #[test]
    fn parses_the_times_that_mysqld_shows() {
        assert_eq!(parse_openssl_time("May  6 00:00:00 2031 GMT"), Some(1_935_792_000));
        assert_eq!(parse_openssl_time(""), None);
    }

    #[test]
    fn finds_the_weakest_link_of_a_chain_and_the_authority_in_use() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = |file: &str, certificates: &[(&str, i32)]| {
            let pem = |&(name, year): &(&str, i32)| {
                let mut parameters = rcgen::CertificateParams::default();
                parameters.distinguished_name.push(rcgen::DnType::CommonName, name);
                parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
                parameters.self_signed(&rcgen::KeyPair::generate().expect("a key")).expect("signed").pem()
            };
            let path = dir.path().join(file);
            std::fs::write(&path, certificates.iter().map(pem).collect::<String>()).expect("written");
            path
        };
        let start_of = |year: i16| unix_seconds(jiff::civil::date(year, 1, 1).into());
        let chain = file("chain", &[("server", 2040), ("old", 2030)]);
        let bundle = file("bundle", &[("unused", 2020), ("old", 2030), ("new", 2050)]);
        assert_eq!(chain_validity(&chain).expect("read").end, start_of(2030));
        assert_eq!(authority_validity(&bundle, Some(&chain)).expect("read").end, start_of(2030));
        assert_eq!(authority_validity(&bundle, None).expect("read").end, start_of(2050));
        assert!(matches!(chain_validity(&file("empty", &[])), Err(CertificateError::Absent(_))));
    }
}
