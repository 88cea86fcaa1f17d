//! The public keys of an issuer of web tokens (RFC 7517), and their signatures (RFC 7518).

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use p521::ecdsa::signature::Verifier as _;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

use crate::access::{Issuer, IssuerKeys, is_safe_url};

/// Those that AWS takes.
pub(super) const ALGORITHMS: [&str; 6] = ["RS256", "RS384", "RS512", "ES256", "ES384", "ES512"];

/// The names under which a pod reaches the API server of its own Kubernetes cluster.
pub const KUBERNETES_HOSTS: [&str; 2] = [
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];
/// Where that server has its keys.
pub const KUBERNETES_KEYS_PATH: &str = "/openid/v1/jwks";

/// A token without a key id is tried with each key, so their number has a limit.
const MAX_KEYS: usize = 100;

/// Where an issuer's keys are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location<'a> {
    /// In this text.
    Text(&'a str),
    /// At this URL.
    Keys(String),
    /// At the URL that the document at this URL names: see [`discovered`].
    Discovery(String),
}

impl<'a> Location<'a> {
    /// Where this issuer's keys are.
    pub fn of(issuer: &'a Issuer) -> Self {
        let url = issuer.url.trim_end_matches('/');
        let host = url.strip_prefix("https://").unwrap_or_default();
        match &issuer.keys {
            IssuerKeys::Text(text) => Self::Text(text),
            IssuerKeys::Url(url) => Self::Keys(url.clone()),
            // Its discovery names an outside address, to which the router sends no credentials.
            IssuerKeys::Discovery if KUBERNETES_HOSTS.contains(&host) => {
                Self::Keys(format!("{url}{KUBERNETES_KEYS_PATH}"))
            }
            IssuerKeys::Discovery => {
                Self::Discovery(format!("{url}/.well-known/openid-configuration"))
            }
        }
    }
}

/// The URL of the keys in an issuer's discovery document.
pub fn discovered(issuer: &Issuer, document: &[u8]) -> Result<String, String> {
    let document: Value = serde_json::from_slice(document).unwrap_or_default();
    if document["issuer"] != *issuer.url {
        return Err("its discovery document does not name it as `issuer`".to_owned());
    }
    let is_safe = |url: &&str| {
        is_safe_url(url) && (url.starts_with("https://") || issuer.url.starts_with("http://"))
    };
    let url = document["jwks_uri"].as_str().filter(is_safe);
    url.map(str::to_owned)
        .ok_or_else(|| "its discovery document has no `jwks_uri` with https://".to_owned())
}

/// An issuer's public keys, each with its id.
#[derive(Debug, Clone)]
pub struct KeySet(Vec<(Option<String>, PublicKey)>);

#[derive(Debug, Clone)]
enum PublicKey {
    Rsa {
        n: Vec<u8>,
        e: Vec<u8>,
        /// The one algorithm that it is for, if it names one.
        only: Option<String>,
    },
    /// A curve's algorithm, and a point that is not compressed.
    Curve(&'static str, Vec<u8>),
}

impl KeySet {
    /// Parses a JWK set. It skips keys for other algorithms and purposes.
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        let set: Value = serde_json::from_slice(text).unwrap_or_default();
        let keys = set["keys"].as_array();
        let keys = keys.ok_or("its keys are not a JSON object with a list `keys`")?;
        let with_id = |key: &Value| {
            let id = key["kid"].as_str().map(str::to_owned);
            Some((id, PublicKey::parse(key)?))
        };
        let keys: Vec<_> = keys.iter().filter_map(with_id).collect();
        if keys.len() > MAX_KEYS {
            return Err(format!("it has more than {MAX_KEYS} keys"));
        }
        Ok(Self(keys))
    }

    /// Whether a key with this id has signed a text. `None` if there is no such key.
    pub(super) fn has_signed(
        &self,
        id: Option<&str>,
        algorithm: &str,
        text: &[u8],
        proof: &[u8],
    ) -> Option<bool> {
        let fits = |own: &Option<String>| own.is_none() || id.is_none() || own.as_deref() == id;
        let mut keys = self.0.iter().filter(|it| fits(&it.0)).peekable();
        keys.peek()?;
        Some(keys.any(|it| it.1.has_signed(algorithm, text, proof)))
    }

    /// Whether this is a JWK set in which no key lacks a part. [`Self::parse`] skips such a key.
    pub(crate) fn is_whole(text: &str) -> bool {
        let set: Value = serde_json::from_str(text).unwrap_or_default();
        let has_its_parts = |key: &Value| match key["kty"].as_str() {
            Some("RSA") => key["n"].is_string() && key["e"].is_string(),
            Some("EC") => key["x"].is_string() && key["y"].is_string(),
            _ => true,
        };
        (set["keys"].as_array()).is_some_and(|keys| keys.iter().all(has_its_parts))
    }
}

impl PublicKey {
    fn parse(key: &Value) -> Option<Self> {
        let bytes = |name: &str| {
            BASE64
                .decode(key[name].as_str()?.trim_end_matches('='))
                .ok()
        };
        // Some issuers write a leading zero, which `ring` refuses.
        let number = |name: &str| -> Option<Vec<u8>> {
            Some(bytes(name)?.into_iter().skip_while(|it| *it == 0).collect())
        };
        let permits = |name: &str, value: &str| key[name].is_null() || key[name] == value;
        match key["kty"].as_str().filter(|_| permits("use", "sig"))? {
            "RSA" if ALGORITHMS[..3].iter().any(|it| permits("alg", it)) => Some(Self::Rsa {
                n: number("n")?,
                e: number("e")?,
                only: key["alg"].as_str().map(str::to_owned),
            }),
            "EC" => {
                let (algorithm, length) = match key["crv"].as_str()? {
                    "P-256" => ("ES256", 32),
                    "P-384" => ("ES384", 48),
                    "P-521" => ("ES512", 66),
                    _ => return None,
                };
                let mut point = vec![4];
                // Others leave out a leading zero.
                for part in [number("x")?, number("y")?] {
                    point.extend(vec![0; usize::checked_sub(length, part.len())?]);
                    point.extend(part);
                }
                permits("alg", algorithm).then_some(Self::Curve(algorithm, point))
            }
            _ => None,
        }
    }

    fn has_signed(&self, algorithm: &str, text: &[u8], proof: &[u8]) -> bool {
        match self {
            Self::Rsa { n, e, only } => {
                let parameters = match algorithm {
                    _ if only.as_ref().is_some_and(|it| it != algorithm) => return false,
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    _ => return false,
                };
                let key = RsaPublicKeyComponents { n, e };
                key.verify(parameters, text, proof).is_ok()
            }
            Self::Curve(own, _) if *own != algorithm => false,
            Self::Curve("ES512", point) => p521::ecdsa::VerifyingKey::from_sec1_bytes(point)
                .and_then(|key| key.verify(text, &p521::ecdsa::Signature::from_slice(proof)?))
                .is_ok(),
            Self::Curve(own, point) => {
                let curve = match *own {
                    "ES256" => &signature::ECDSA_P256_SHA256_FIXED,
                    _ => &signature::ECDSA_P384_SHA384_FIXED,
                };
                UnparsedPublicKey::new(curve, point)
                    .verify(text, proof)
                    .is_ok()
            }
        }
    }
}
