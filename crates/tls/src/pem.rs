//! Reads certificates and keys from the text of PEM files.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore};

use crate::Error;

/// The last second that a certificate can name.
const END_OF_TIME: u64 = 253_402_300_799;

/// The name and the text of a file.
pub(crate) type File<'a> = (&'a str, &'a str);

pub(crate) fn unusable(name: &str, why: impl Display) -> Error {
    Error(format!("{name} can't be used: {why}"))
}

pub(crate) fn certificates((name, text): File<'_>) -> Result<Vec<CertificateDer<'static>>, Error> {
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err(unusable(name, "it has no certificate in PEM format")),
        Ok(found) => Ok(found),
        // The parser's error may quote a line of a key.
        Err(_) => Err(unusable(name, "it is incomplete or damaged")),
    }
}

pub(crate) fn roots(file: File<'_>) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    for root in certificates(file)? {
        roots.add(root).map_err(|error| unusable(file.0, error))?;
    }
    Ok(Arc::new(roots))
}

/// A chain of certificates with the key of its first one.
pub(crate) fn certified(chain: File<'_>, key: File<'_>) -> Result<Arc<CertifiedKey>, Error> {
    let certificates = certificates(chain)?;
    let secret = PrivateKeyDer::from_pem_slice(key.1.as_bytes())
        .map_err(|_| unusable(key.0, "it has no complete private key without a password"))?;
    match CertifiedKey::from_der(certificates, secret, &default_provider()) {
        Ok(certified) => Ok(Arc::new(certified)),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(unusable(key.0, format!("it is not the key of {}", chain.0)))
        }
        Err(error) => Err(unusable(&format!("{} with {}", chain.0, key.0), error)),
    }
}

/// Checks that one of the roots has signed the chain, and that it is valid at this second.
pub(crate) fn verify(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    seconds: u64,
) -> Result<(), rustls::Error> {
    let (first, rest) = chain
        .split_first()
        .ok_or(rustls::Error::NoCertificatesPresented)?;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(first)?,
        roots,
        rest,
        UnixTime::since_unix_epoch(Duration::from_secs(seconds)),
        default_provider().signature_verification_algorithms.all,
    )
}

/// When a certificate expires, in seconds since the Unix epoch. The verifier checks the dates before
/// the issuer, and its error has the date. That saves a second parser for X.509.
pub(crate) fn expiry(certificate: &CertificateDer<'_>) -> u64 {
    let chain = std::slice::from_ref(certificate);
    match verify(chain, &RootCertStore::empty(), END_OF_TIME) {
        Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext {
            not_after,
            ..
        })) => not_after.as_secs(),
        _ => END_OF_TIME,
    }
}
