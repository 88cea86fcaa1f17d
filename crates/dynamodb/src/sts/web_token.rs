//! Tokens of OpenID Connect (RFC 7519), and the public keys of their issuers (RFC 7517).
//!
//! A token only selects one of the issuers in the file. Its own keys and addresses (`jwk`, `jku`,
//! `x5u`) are never read.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::form::checked_tags;
use super::{Code, Fault};
use crate::access::{AccessKeys, Issuer, IssuerKeys, is_safe_url};

/// The names under which a pod reaches the API server of its own Kubernetes cluster.
pub const KUBERNETES_HOSTS: [&str; 2] = [
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];
/// Where that server has its keys.
pub const KUBERNETES_KEYS_PATH: &str = "/openid/v1/jwks";

/// How many seconds an issuer's clock may be ahead.
const TOLERANCE: u64 = 300;
/// A token without a key id is tried with each key, so their number has a limit.
const MAX_KEYS: usize = 100;
/// The claim in which AWS expects the tags of a session.
const TAGS: &str = "https://aws.amazon.com/tags";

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
    },
    /// A point of the curve P-256, not compressed.
    Curve(Vec<u8>),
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
            "RSA" if permits("alg", "RS256") => Some(Self::Rsa {
                n: number("n")?,
                e: number("e")?,
            }),
            "EC" if permits("alg", "ES256") && key["crv"] == "P-256" => {
                Some(Self::Curve([vec![4], bytes("x")?, bytes("y")?].concat()))
            }
            _ => None,
        }
    }
}

/// A web token that has the right form. Nothing in it is verified, and it has no `Debug`.
pub struct WebToken<'a> {
    is_rsa: bool,
    key_id: Option<String>,
    claims: Map<String, Value>,
    signed: &'a str,
    signature: Vec<u8>,
}

/// Who a valid web token stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebIdentity {
    pub(super) issuer: String,
    pub(super) subject: String,
    pub(super) audience: String,
    /// How the subject has proved who it is.
    methods: Vec<String>,
    /// They move into the session.
    #[serde(skip)]
    pub(super) tags: BTreeMap<String, String>,
}

impl<'a> WebToken<'a> {
    /// Splits a token into its parts. A token from a file may end with a line break.
    pub fn parse(token: &'a str) -> Result<Self, Fault> {
        let object = |part: &str| -> Option<Map<String, Value>> {
            serde_json::from_slice(&BASE64.decode(part).ok()?).ok()
        };
        let split = || {
            let (signed, signature) = token.trim().rsplit_once('.')?;
            let (header, claims) = signed.split_once('.')?;
            let signature = BASE64.decode(signature).ok()?;
            Some((object(header)?, object(claims)?, signed, signature))
        };
        let (header, claims, signed, signature) =
            split().ok_or_else(|| invalid("is not a JSON Web Token"))?;
        let is_rsa = match header.get("alg").and_then(Value::as_str) {
            Some("RS256") => true,
            Some("ES256") => false,
            _ => return Err(invalid("must be signed with RS256 or ES256")),
        };
        if header.contains_key("crit") {
            return Err(invalid("needs extensions that this server lacks"));
        }
        Ok(Self {
            is_rsa,
            key_id: header.get("kid").and_then(Value::as_str).map(str::to_owned),
            claims,
            signed,
            signature,
        })
    }

    /// The issuer that it names.
    pub fn issuer<'k>(&self, keys: &'k AccessKeys) -> Result<&'k Issuer, Fault> {
        let named = self.claims.get("iss").and_then(Value::as_str);
        let found = keys.issuers().iter().find(|it| Some(&*it.url) == named);
        found.ok_or_else(|| invalid("is from an unknown issuer. Add its `iss` to keys.toml"))
    }

    /// Whether one of these keys has signed it.
    pub fn is_signed_by(&self, keys: &KeySet) -> bool {
        let (signed, signature) = (self.signed.as_bytes(), &self.signature[..]);
        let fits =
            |id: &Option<String>| id.is_none() || self.key_id.is_none() || *id == self.key_id;
        let mut keys = keys.0.iter().filter(|(id, _)| fits(id));
        keys.any(|(_, key)| match key {
            PublicKey::Rsa { n, e } if self.is_rsa => RsaPublicKeyComponents { n, e }
                .verify(&RSA_PKCS1_2048_8192_SHA256, signed, signature)
                .is_ok(),
            PublicKey::Curve(point) if !self.is_rsa => {
                let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point);
                key.verify(signed, signature).is_ok()
            }
            _ => false,
        })
    }

    /// Checks the signature, the audience and the time. `keys` are those of its [`Self::issuer`].
    pub fn verify(
        &self,
        issuer: &Issuer,
        keys: &KeySet,
        now_seconds: u64,
    ) -> Result<WebIdentity, Fault> {
        if !self.is_signed_by(keys) && !mutant!(WebTokenUnsigned) {
            return Err(invalid("is not signed by a key of its issuer"));
        }
        let is_ours = |it: &String| issuer.audiences.contains(it) || mutant!(WebTokenAnyAudience);
        let audience = self.texts("aud")?.into_iter().find(is_ours);
        let audience = audience.ok_or_else(|| {
            invalid("is for another audience. Ask its issuer for one of `audiences` in keys.toml")
        })?;
        let ends = self.time("exp")?.ok_or_else(|| invalid("has no `exp`"))?;
        if now_seconds >= ends && !mutant!(WebTokenEnded) {
            let message = "The web identity token has expired. Get a new one from its issuer";
            return Err(Fault::new(Code::ExpiredIdentityToken, message));
        }
        let begins = self.time("nbf")?.max(self.time("iat")?);
        if begins > Some(now_seconds.saturating_add(TOLERANCE)) {
            return Err(invalid("is not valid yet. Check the clocks"));
        }
        let subject = self.claims.get("sub").and_then(Value::as_str);
        let subject = subject.filter(|it| (1..=255).contains(&it.len()));
        let subject = subject.ok_or_else(|| invalid("needs a `sub` of 1 to 255 bytes"))?;
        Ok(WebIdentity {
            issuer: issuer.url.clone(),
            subject: subject.to_owned(),
            audience,
            methods: self.texts("amr")?,
            tags: self.tags().ok_or_else(|| invalid("has invalid tags"))?,
        })
    }

    /// A claim that is a text or a list of texts.
    fn texts(&self, name: &str) -> Result<Vec<String>, Fault> {
        let found = self.claims.get(name).map_or(Some(Vec::new()), texts);
        found.ok_or_else(|| invalid(&format!("has an invalid `{name}`")))
    }

    fn time(&self, name: &str) -> Result<Option<u64>, Fault> {
        let seconds = |it: &Value| {
            let seconds = it.as_f64().map(|it| it as u64);
            seconds.ok_or_else(|| invalid(&format!("has an invalid `{name}`")))
        };
        self.claims.get(name).map(seconds).transpose()
    }

    /// AWS takes tags in one nested claim, or in one claim for each.
    fn tags(&self) -> Option<BTreeMap<String, String>> {
        let prefix = format!("{TAGS}/principal_tags/");
        let claims = self.claims.iter();
        let mut found: Vec<_> = claims
            .filter_map(|(name, value)| Some((name.strip_prefix(&prefix)?, value)))
            .collect();
        if let Some(nested) = self.claims.get(TAGS)
            && let Some(tags) = nested.as_object()?.get("principal_tags")
        {
            found.extend(tags.as_object()?.iter().map(|(key, it)| (&**key, it)));
        }
        let single = |(key, value): (&str, &Value)| {
            let [value] = <[String; 1]>::try_from(texts(value)?).ok()?;
            Some((key.to_owned(), value))
        };
        checked_tags(found.into_iter().map(single).collect::<Option<_>>()?).ok()
    }
}

impl WebIdentity {
    /// The issuer's name in policies. They ignore a slash at its end.
    pub(super) fn provider(&self) -> &str {
        let parts = self.issuer.split_once("://");
        let name = parts.map_or(self.issuer.as_str(), |(_, rest)| rest);
        name.trim_end_matches('/')
    }

    /// Its condition keys.
    pub(super) fn claims(&self) -> BTreeMap<String, Vec<String>> {
        let all = [
            ("sub", vec![self.subject.clone()]),
            ("aud", vec![self.audience.clone()]),
            ("amr", self.methods.clone()),
        ];
        let all = all.into_iter().filter(|(_, values)| !values.is_empty());
        all.map(|(name, values)| (format!("{}:{name}", self.provider()), values))
            .collect()
    }

    /// Whether the file has its issuer and its audience.
    pub(super) fn is_listed(&self, keys: &AccessKeys) -> bool {
        let mut issuers = keys.issuers().iter();
        issuers.any(|it| it.url == self.issuer && it.audiences.contains(&self.audience))
    }
}

fn texts(value: &Value) -> Option<Vec<String>> {
    let all = value.as_array();
    let all = all.map_or(std::slice::from_ref(value), Vec::as_slice);
    all.iter()
        .map(|it| it.as_str().map(str::to_owned))
        .collect()
}

fn invalid(reason: &str) -> Fault {
    let message = format!("The web identity token {reason}");
    Fault::new(Code::InvalidIdentityToken, message)
}
