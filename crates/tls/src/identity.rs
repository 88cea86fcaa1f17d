//! The configurations of rustls that follow from one state of the files.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{Resumption, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{
    ClientHello, NoServerSessionStorage, ParsedCertificate, ResolvesServerCert,
    WebPkiClientVerifier,
};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, ServerConfig,
    SignatureScheme,
};

use crate::pem::{self, unusable};
use crate::{Error, MEMBER};

const RENEW: &str = "renew it with `minidynamo certs create`";

/// The texts of the files in a folder of certificates.
#[derive(Clone, PartialEq, Eq)]
pub struct Files {
    /// One or more CAs whose certificates are members.
    pub ca: String,
    /// The members' certificate.
    pub cert: String,
    /// Its key.
    pub key: String,
    /// Another certificate and its key, for clients only.
    pub public: Option<(String, String)>,
}

impl Files {
    /// The names of the files.
    pub const CA: &str = "ca.pem";
    pub const CERT: &str = "cert.pem";
    pub const KEY: &str = "key.pem";
    pub const PUBLIC_CERT: &str = "public-cert.pem";
    pub const PUBLIC_KEY: &str = "public-key.pem";
}

impl fmt::Debug for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Files")
    }
}

#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) files: Files,
    /// For a data node's port.
    pub(crate) for_members: Arc<ServerConfig>,
    /// For a router's port of gRPC.
    pub(crate) for_grpc: Arc<ServerConfig>,
    /// For all other ports.
    pub(crate) for_clients: Arc<ServerConfig>,
    /// For connections to data nodes.
    pub(crate) as_member: Arc<ClientConfig>,
    /// When the certificate of each file expires, in seconds since the Unix epoch.
    pub(crate) expiries: Vec<(&'static str, u64)>,
}

impl Identity {
    /// Fails unless the files fit together, and are valid at the second `now`.
    #[expect(deprecated, reason = "it takes the installed provider")]
    pub(crate) fn new(files: Files, now: u64) -> Result<Self, Error> {
        crate::install_provider();
        let ca = (Files::CA, files.ca.as_str());
        let roots = pem::roots(ca)?;
        let own = pem::certified((Files::CERT, &files.cert), (Files::KEY, &files.key))?;
        let first = |key: &CertifiedKey| key.cert.first().map_or(0, pem::expiry);
        let last_ca = pem::certificates(ca)?.iter().map(pem::expiry).max();
        let mut expiries = vec![
            (Files::CERT, first(&own)),
            (Files::CA, last_ca.unwrap_or(0)),
        ];
        if !mutant!(HalfWrittenFilesUsed) {
            pem::verify(&own.cert, &roots, now)
                .and_then(|()| own.end_entity_cert().and_then(check_member))
                .map_err(|error| unusable(Files::CERT, explain(&error)))?;
        }
        let public = match &files.public {
            Some((cert, key)) => {
                let public = pem::certified((Files::PUBLIC_CERT, cert), (Files::PUBLIC_KEY, key))?;
                if first(&public) < now {
                    return Err(unusable(Files::PUBLIC_CERT, "it has expired"));
                }
                expiries.push((Files::PUBLIC_CERT, first(&public)));
                public
            }
            None => Arc::clone(&own),
        };

        let members = WebPkiClientVerifier::builder(Arc::clone(&roots)).build();
        let members = Members(members.map_err(|error| unusable(Files::CA, error))?);
        let only_own = Arc::new(SingleCertAndKey::from(Arc::clone(&own)));
        let mut for_members = ServerConfig::builder()
            .with_client_cert_verifier(Arc::new(members))
            .with_cert_resolver(only_own.clone());
        // A resumed session would skip the check of a certificate that has expired meanwhile.
        for_members.session_storage = Arc::new(NoServerSessionStorage {});
        for_members.send_tls13_tickets = 0;
        let mut as_member = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_client_cert_resolver(only_own);
        as_member.resumption = Resumption::disabled();
        let mut for_clients = ServerConfig::builder()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(ByName { own, public }));
        for_clients.alpn_protocols = ["http/1.1", "http/1.0"].map(Vec::from).into();
        // The server's order decides. A client without HTTP/2 gets an answer that explains the port.
        let mut for_grpc = for_clients.clone();
        for_grpc.alpn_protocols.insert(0, b"h2".to_vec());
        Ok(Self {
            files,
            for_members: Arc::new(for_members),
            for_grpc: Arc::new(for_grpc),
            for_clients: Arc::new(for_clients),
            as_member: Arc::new(as_member),
            expiries,
        })
    }
}

/// What is wrong with the own certificate, and what helps.
fn explain(error: &rustls::Error) -> String {
    use CertificateError as C;
    match error {
        rustls::Error::InvalidCertificate(C::ExpiredContext { .. }) => {
            format!("it has expired: {RENEW}")
        }
        rustls::Error::InvalidCertificate(C::NotValidYetContext { .. }) => {
            "it is not valid yet: check this machine's clock".to_owned()
        }
        rustls::Error::InvalidCertificate(C::UnknownIssuer | C::BadSignature) => {
            format!(
                "no CA in {} has signed it: copy the whole folder",
                Files::CA
            )
        }
        rustls::Error::InvalidCertificate(C::NotValidForNameContext { .. }) => {
            format!(
                "it lacks the name {MEMBER}. A certificate for clients belongs in {}",
                Files::PUBLIC_CERT
            )
        }
        error => pem::in_plain_words(error),
    }
}

fn check_member(certificate: &CertificateDer<'_>) -> Result<(), rustls::Error> {
    let name = ServerName::try_from(MEMBER).map_err(|_| CertificateError::NotValidForName)?;
    verify_server_name(&ParsedCertificate::try_from(certificate)?, &name)
}

/// Admits the certificates of the CA that have the name of a member.
#[derive(Debug)]
struct Members(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for Members {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        first: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let verified = self.0.verify_client_cert(first, rest, now)?;
        if !mutant!(AnyCertificateIsMember) {
            check_member(first)?;
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// Shows the cluster's own certificate to a client that asks for a member, as the command line does
/// with `--certs`. All others get the public one.
#[derive(Debug)]
struct ByName {
    own: Arc<CertifiedKey>,
    public: Arc<CertifiedKey>,
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let wants_member = hello.server_name() == Some(MEMBER);
        Some(Arc::clone(if wants_member {
            &self.own
        } else {
            &self.public
        }))
    }
}
