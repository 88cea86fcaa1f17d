//! Signs the requests that we send to other servers.

use http::header::InvalidHeaderValue;
use http::{HeaderMap, HeaderName, HeaderValue};
use ring::hmac;

use super::canonical::{self, hash, text_to_sign};
use super::{ALGORITHM, SignedRequest, format_time, signing_key};

/// An access key for a region. It holds secrets, so it has no `Debug`.
pub struct Signer<'a> {
    /// The key's id.
    pub id: &'a str,
    /// Its secret.
    pub secret: &'a str,
    /// The session token of a temporary key.
    pub token: Option<&'a str>,
    /// The server's region.
    pub region: &'a str,
}

impl Signer<'_> {
    /// Adds the date, the token and the signature to the headers, which must have `host`.
    pub fn sign_post(
        &self,
        path: &str,
        headers: &mut HeaderMap,
        body: &[u8],
        now_seconds: u64,
    ) -> Result<(), InvalidHeaderValue> {
        let date = format_time(now_seconds);
        headers.insert("x-amz-date", HeaderValue::from_str(&date)?);
        if let Some(token) = self.token {
            headers.insert("x-amz-security-token", sensitive(token)?);
        }
        let mut names: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
        names.sort_unstable();
        let names = names.join(";");
        let request = SignedRequest {
            method: "POST",
            path,
            query: "",
            headers,
            body,
        };
        let canonical = canonical::request(&request, &[], &names, &hash(body));
        let scope = format!("{}/{}/dynamodb/aws4_request", &date[..8], self.region);
        let text = text_to_sign(canonical, &date, &scope);
        let signature = hmac::sign(&signing_key(self.secret, &scope), &text);
        let value = format!(
            "{ALGORITHM} Credential={}/{scope}, SignedHeaders={names}, Signature={}",
            self.id,
            base16ct::lower::encode_string(signature.as_ref())
        );
        headers.insert("authorization", sensitive(&value)?);
        Ok(())
    }
}

fn sensitive(text: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut value = HeaderValue::from_str(text)?;
    value.set_sensitive(true);
    Ok(value)
}
