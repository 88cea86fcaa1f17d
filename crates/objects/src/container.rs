//! The keys of a container that has a full address for them and no token file, such as CloudShell.
//!
//! `object_store` has no provider for this. The token goes only to that address: requests use no
//! proxy and follow no redirect. Errors quote neither the address nor an answer.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use chrono::DateTime;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, Client, StatusCode, Url, redirect};
use serde_json::Value;
use tokio::sync::Mutex;

use crate::{OpenError, errors, s3};

const ADDRESS: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
/// Besides loopback addresses, AWS's SDKs ask only these without TLS: the agents of ECS and EKS.
const PLAIN_HOSTS: [&str; 4] = [
    "localhost",
    "169.254.170.2",
    "169.254.170.23",
    "fd00:ec2::23",
];
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ANSWER_BYTES: usize = 64 << 10;

pub(crate) struct Container {
    url: Url,
    /// It has the token.
    client: Client,
    cached: Mutex<Option<Cached>>,
}

struct Cached {
    keys: Arc<AwsCredential>,
    expiry: SystemTime,
    renew_at: SystemTime,
}

/// Why the container gave no keys.
#[derive(Debug, thiserror::Error)]
#[error("{ADDRESS} {0}")]
pub(crate) struct NoKeys(String);

impl Container {
    /// Makes no request.
    pub(crate) fn new(
        address: &str,
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, OpenError> {
        let url = allowed(address).ok_or_else(|| {
            OpenError(format!(
                "{ADDRESS} must begin with https://, or name a loopback address or the agent of \
                 ECS or EKS: correct it, or give keys"
            ))
        })?;
        let mut headers = HeaderMap::new();
        if let Some(token) = variables.get(TOKEN) {
            let mut token = HeaderValue::from_str(token.trim())
                .map_err(|_| OpenError(format!("{TOKEN} has a control character: remove it")))?;
            token.set_sensitive(true);
            headers.insert(AUTHORIZATION, token);
        }
        s3::install_tls();
        let builder = Client::builder()
            .no_proxy()
            .redirect(redirect::Policy::none())
            .timeout(TIMEOUT)
            .default_headers(headers);
        let builder = if url.scheme() == "http" {
            // A container may have no CA certificates.
            builder.tls_certs_only([])
        } else {
            let bundle = variables.get("AWS_CA_BUNDLE");
            builder.tls_certs_merge(s3::read_authorities(bundle, Certificate::from_pem_bundle)?)
        };
        let client = builder.build().map_err(|error| {
            let cause = errors::root_cause(&error);
            OpenError(format!("can't set up the client for {ADDRESS}: {cause}"))
        })?;
        let cached = Mutex::default();
        Ok(Self {
            url,
            client,
            cached,
        })
    }

    /// Asks again after half of the keys' remaining life. They serve while that fails.
    async fn keys(&self, now: SystemTime) -> Result<Arc<AwsCredential>, NoKeys> {
        let mut cached = self.cached.lock().await;
        let old = cached.as_ref().filter(|it| now < it.expiry);
        if let Some(old) = old.filter(|it| now < it.renew_at) {
            return Ok(Arc::clone(&old.keys));
        }
        let (keys, expiry) = match self.fetch(now).await {
            Ok(fetched) => fetched,
            Err(why) => old.map(|it| (Arc::clone(&it.keys), it.expiry)).ok_or(why)?,
        };
        *cached = Some(Cached {
            keys: Arc::clone(&keys),
            expiry,
            renew_at: now + expiry.duration_since(now).unwrap_or_default() / 2,
        });
        Ok(keys)
    }

    async fn fetch(&self, now: SystemTime) -> Result<(Arc<AwsCredential>, SystemTime), NoKeys> {
        let unreachable = |error: reqwest::Error| {
            let cause = errors::root_cause(&error.without_url());
            NoKeys(format!("can't be reached: {cause}"))
        };
        let sent = self.client.get(self.url.clone()).send().await;
        let mut response = sent.map_err(unreachable)?;
        if response.status() != StatusCode::OK {
            let status = response.status().as_u16();
            return Err(NoKeys(format!(
                "answers HTTP {status}: check it and {TOKEN}"
            )));
        }
        let mut body = Vec::new();
        while body.len() <= MAX_ANSWER_BYTES
            && let Some(chunk) = response.chunk().await.map_err(unreachable)?
        {
            body.extend_from_slice(&chunk);
        }
        match parse(&body) {
            Some((keys, expiry)) if now < expiry => Ok((Arc::new(keys), expiry)),
            Some(_) => Err(NoKeys("gives expired keys: check the clock".to_owned())),
            None => Err(NoKeys("gives no valid JSON with keys: check it".to_owned())),
        }
    }
}

impl fmt::Debug for Container {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Container").finish_non_exhaustive()
    }
}

#[async_trait]
impl CredentialProvider for Container {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let keys = self.keys(SystemTime::now()).await;
        keys.map_err(|why| object_store::Error::Generic {
            store: "S3",
            source: why.into(),
        })
    }
}

/// The address, if the token and the keys may travel that way.
fn allowed(address: &str) -> Option<Url> {
    let url = Url::parse(address).ok()?;
    let host = url.host_str()?.trim_matches(['[', ']']);
    let is_near =
        PLAIN_HOSTS.contains(&host) || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
    (url.scheme() == "https" || url.scheme() == "http" && is_near).then_some(url)
}

fn parse(body: &[u8]) -> Option<(AwsCredential, SystemTime)> {
    let answer: Value = serde_json::from_slice(body).ok()?;
    // `object_store` would panic at a key that fits into no header.
    let text = |name: &str| {
        let text = answer[name].as_str();
        text.filter(|it| !it.is_empty() && it.chars().all(|c| c.is_ascii_graphic()))
    };
    let keys = AwsCredential {
        key_id: text("AccessKeyId")?.to_owned(),
        secret_key: text("SecretAccessKey")?.to_owned(),
        token: Some(text("Token")?.to_owned()),
    };
    let expiry = DateTime::parse_from_rfc3339(text("Expiration")?).ok()?;
    Some((keys, expiry.into()))
}
