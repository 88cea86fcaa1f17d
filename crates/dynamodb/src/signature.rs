//! Checks and makes the signatures of requests (AWS Signature Version 4).

use std::borrow::Cow;
use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;

use http::header::{AUTHORIZATION, DATE};
use http::{HeaderMap, HeaderName};
use percent_encoding::percent_decode_str;
use quick_cache::sync::Cache;
use ring::{digest, hmac};

use crate::access::{AccessKey, AccessKeys};
use crate::{Error, Exception, time};

mod canonical;
mod signer;
#[cfg(test)]
mod tests;

use canonical::{hash, normalize_query, text_to_sign};
pub use signer::Signer;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// How many seconds a client's clock may be off.
const TOLERANCE: u64 = 300;
/// For how many seconds a presigned URL may be valid.
const WEEK: u64 = 604_800;
/// For how many temporary keys a router remembers what it has computed.
pub const CACHED_TEMPORARY_KEYS: usize = 4096;
/// The client chooses the region in a credential. Long ones in the cache would use up the memory.
const MAX_CACHED_CREDENTIAL_BYTES: usize = 512;

// A name that is given as text is parsed at each use.
static AMZ_DATE: HeaderName = HeaderName::from_static("x-amz-date");
static SECURITY_TOKEN: HeaderName = HeaderName::from_static("x-amz-security-token");

/// The parts of a request that a signature covers, as the client sent them.
#[derive(Debug, Clone, Copy)]
pub struct SignedRequest<'a> {
    /// The method.
    pub method: &'a str,
    /// The path.
    pub path: &'a str,
    /// What follows the `?`, or nothing.
    pub query: &'a str,
    /// All headers.
    pub headers: &'a HeaderMap,
    /// The body.
    pub body: &'a [u8],
}

/// Checks signatures against the access keys.
pub struct Verifier {
    keys: Arc<AccessKeys>,
    /// By credential, which names the access key, the day, the region and the service.
    signing_keys: Cache<String, hmac::Key>,
    /// The same for temporary keys, which are many, and must not displace the others.
    temporary_signing_keys: Cache<String, hmac::Key>,
}

/// Who has signed a request.
pub enum Signatory<'a, T> {
    /// One of the access keys.
    Key(&'a AccessKey),
    /// A temporary key.
    Temporary(T),
}

/// A temporary key whose token is valid.
pub trait TemporaryKey {
    /// Its secret.
    fn secret(&self) -> &str;
}

impl TemporaryKey for Infallible {
    fn secret(&self) -> &str {
        match *self {}
    }
}

impl<T: TemporaryKey> TemporaryKey for Arc<T> {
    fn secret(&self) -> &str {
        T::secret(self)
    }
}

type Signature = [u8; digest::SHA256_OUTPUT_LEN];

/// The fields of the header `Authorization`. Of a repeated one, the first counts.
#[derive(Default)]
struct Fields<'a> {
    credential: Option<&'a str>,
    signed_headers: Option<&'a str>,
    signature: Option<&'a str>,
}

impl<'a> Fields<'a> {
    /// `text` is what follows the algorithm.
    fn parse(text: &'a str) -> Self {
        let mut fields = Self::default();
        for field in text.split(',').map(str::trim_ascii) {
            if let Some(value) = field.strip_prefix("Credential=") {
                fields.credential.get_or_insert(value);
            } else if let Some(value) = field.strip_prefix("SignedHeaders=") {
                fields.signed_headers.get_or_insert(value);
            } else if let Some(value) = field.strip_prefix("Signature=") {
                fields.signature.get_or_insert(value);
            }
        }
        fields
    }
}

/// What a request says about its signature. The form and the time are right.
struct Claim<'a> {
    credential: Cow<'a, str>,
    /// `None` if it is not the hexadecimal form of one.
    signature: Option<Signature>,
    signed_headers: Cow<'a, str>,
    date: Cow<'a, str>,
    is_presigned: bool,
}

impl Verifier {
    /// A verifier that accepts these keys.
    pub fn new(keys: Arc<AccessKeys>) -> Self {
        Self {
            keys,
            signing_keys: Cache::new(100),
            temporary_signing_keys: Cache::new(CACHED_TEMPORARY_KEYS),
        }
    }

    /// Returns the access key that signed the request, unless the signature is wrong or outdated.
    ///
    /// `now_seconds` counts from the Unix epoch. The checks come in AWS's order.
    pub fn verify(
        &self,
        request: &SignedRequest<'_>,
        now_seconds: u64,
    ) -> Result<&AccessKey, Error> {
        self.verify_for("dynamodb", request, now_seconds)
    }

    /// The same for a request to this service, such as `lambda`.
    pub fn verify_for(
        &self,
        service: &str,
        request: &SignedRequest<'_>,
        now_seconds: u64,
    ) -> Result<&AccessKey, Error> {
        let open = |_: &str, _: &str| Err::<Infallible, _>(Error::unrecognized_client());
        let Signatory::Key(key) = self.verify_with(service, request, now_seconds, open)?;
        Ok(key)
    }

    /// The same with temporary keys. `open` gets the id and the session token, unless the id is that
    /// of an access key.
    pub fn verify_with<T: TemporaryKey>(
        &self,
        service: &str,
        request: &SignedRequest<'_>,
        now_seconds: u64,
        open: impl FnOnce(&str, &str) -> Result<T, Error>,
    ) -> Result<Signatory<'_, T>, Error> {
        let query = normalize_query(request.query);
        let claim = Claim::of(service, request.headers, &query, now_seconds)?;
        let (id, _) = claim.id_and_scope();
        if let Some(key) = self.keys.get(id) {
            claim.check(request, &query, key.secret(), &self.signing_keys)?;
            return Ok(Signatory::Key(key));
        }
        let token = request.headers.get(&SECURITY_TOKEN);
        let token = token.and_then(|it| it.to_str().ok()).map(Cow::from);
        let token = token.or_else(|| parameter(&query, "X-Amz-Security-Token"));
        let key = open(id, &token.ok_or_else(Error::unrecognized_client)?)?;
        claim.check(request, &query, key.secret(), &self.temporary_signing_keys)?;
        Ok(Signatory::Temporary(key))
    }
}

fn parameter<'a>(query: &'a [(String, String)], name: &str) -> Option<Cow<'a, str>> {
    let (_, value) = query.iter().find(|(found, _)| found == name)?;
    Some(percent_decode_str(value).decode_utf8_lossy())
}

impl<'a> Claim<'a> {
    fn of(
        service: &str,
        headers: &'a HeaderMap,
        query: &'a [(String, String)],
        now_seconds: u64,
    ) -> Result<Self, Error> {
        let header = |name: &HeaderName| headers.get(name)?.to_str().ok();
        let parameter = |name: &str| parameter(query, name);
        let authorization = header(&AUTHORIZATION).and_then(|value| value.strip_prefix(ALGORITHM));
        let presigned = parameter("X-Amz-Algorithm").is_some_and(|value| value == ALGORITHM);
        match (authorization, presigned) {
            (Some(_), true) => {
                return Err(invalid(
                    "Both the Authorization header and the query are signed.",
                ));
            }
            (None, false) => {
                let message = "Request is missing Authentication Token";
                return Err(Error::new(Exception::MissingAuthenticationToken, message));
            }
            _ => {}
        }
        let fields = Fields::parse(authorization.unwrap_or_default());
        let field = |name: &str, in_header: Option<Cow<'a, str>>| {
            let (source, value) = match authorization {
                None => ("Query string", parameter(&format!("X-Amz-{name}"))),
                Some(_) => ("Authorization header", in_header),
            };
            let message = || format!("{source} requires '{name}' parameter.");
            value.ok_or_else(|| Error::new(Exception::IncompleteSignature, message()))
        };

        let credential = field("Credential", fields.credential.map(Cow::from))?;
        let signature = decode_hex(&field("Signature", fields.signature.map(Cow::from))?);
        let signed_headers = field("SignedHeaders", fields.signed_headers.map(Cow::from))?;
        let date = header(&AMZ_DATE).map(Cow::from);
        let date = field("Date", date.or_else(|| header(&DATE).map(basic_format)))?;
        let lifetime = if presigned {
            // With an invalid number, the URL has expired.
            field("Expires", None)?.parse().unwrap_or(0).min(WEEK)
        } else {
            TOLERANCE
        };
        check_time(&date, lifetime, now_seconds)?;
        check_signed_headers(&signed_headers, headers)?;
        let (_, scope) = credential.split_once('/').unwrap_or_default();
        check_scope(scope, &date[..8], service)?;
        Ok(Self {
            credential,
            signature,
            signed_headers,
            date,
            is_presigned: presigned,
        })
    }

    fn id_and_scope(&self) -> (&str, &str) {
        self.credential.split_once('/').unwrap_or_default()
    }

    /// Fails unless this secret has made the signature.
    fn check(
        &self,
        request: &SignedRequest<'_>,
        query: &[(String, String)],
        secret: &str,
        signing_keys: &Cache<String, hmac::Key>,
    ) -> Result<(), Error> {
        let (_, scope) = self.id_and_scope();
        let cached = signing_keys.get(&*self.credential);
        let is_cached = cached.is_some();
        let signing_key = cached.unwrap_or_else(|| signing_key(secret, scope));
        let is_signed = |payload: &[u8]| {
            let canonical = canonical::request(request, query, &self.signed_headers, payload);
            let text = text_to_sign(canonical, &self.date, scope);
            (self.signature).is_some_and(|it| hmac::verify(&signing_key, &text, &it).is_ok())
        };
        // A presigned URL may be valid for any body.
        let valid =
            is_signed(&hash(request.body)) || self.is_presigned && is_signed(b"UNSIGNED-PAYLOAD");
        if !valid {
            return Err(invalid(
                "The request signature we calculated does not match the signature you provided. \
                 Check your AWS Secret Access Key and signing method. \
                 Consult the service documentation for details.",
            ));
        }
        // Not earlier: only clients with a secret may fill the cache.
        if !is_cached && self.credential.len() <= MAX_CACHED_CREDENTIAL_BYTES {
            signing_keys.insert(self.credential.to_string(), signing_key);
        }
        Ok(())
    }
}

/// The scope must be `DAY/REGION/SERVICE/aws4_request`, with any region.
fn check_scope(scope: &str, day: &str, service: &str) -> Result<(), Error> {
    let region = scope.split('/').nth(1).unwrap_or_default();
    let expected = [day, "/", region, "/", service, "/aws4_request"];
    if expected.into_iter().try_fold(scope, str::strip_prefix) == Some("") {
        return Ok(());
    }
    let expected = expected.concat();
    Err(invalid(format!(
        "Credential should be scoped to '{expected}', not '{scope}'."
    )))
}

fn check_signed_headers(signed_headers: &str, headers: &HeaderMap) -> Result<(), Error> {
    let mut has_host = false;
    let mut has_target = false;
    // SDKs sort the names, and write them in lower case. Then none can be repeated.
    let mut is_ascending = !has_capitals(signed_headers);
    let mut previous = None;
    for name in signed_headers.split(';') {
        has_host |= name == "host";
        has_target |= name == "x-amz-target";
        is_ascending &= previous < Some(name);
        previous = Some(name);
    }
    if !has_host {
        return Err(invalid(
            "'Host' must be a 'SignedHeader' in the AWS Authorization.",
        ));
    }
    // Otherwise a presigned URL for one operation would be valid for all of them.
    if !has_target && headers.contains_key("x-amz-target") {
        return Err(invalid(
            "'X-Amz-Target' must be a 'SignedHeader' in the AWS Authorization.",
        ));
    }
    // Otherwise, a short request could sign the same long header many thousand times.
    if !is_ascending && has_repetitions(signed_headers) {
        return Err(invalid("'SignedHeaders' names a header more than once."));
    }
    Ok(())
}

/// The id of the access key that the header `Authorization` names. Nothing is verified.
pub fn named_key(headers: &HeaderMap) -> Option<&str> {
    let (_, credential) = headers
        .get(AUTHORIZATION)?
        .to_str()
        .ok()?
        .split_once("Credential=")?;
    credential.split('/').next()
}

fn has_capitals(text: &str) -> bool {
    // Without an early end, the loop takes many bytes at a time.
    let bytes = text.bytes();
    bytes.fold(false, |found, byte| found | byte.is_ascii_uppercase())
}

/// Whether a list of headers names one twice.
fn has_repetitions(names: &str) -> bool {
    let mut seen = HashSet::new();
    !names
        .split(';')
        .all(|name| seen.insert(name.to_ascii_lowercase()))
}

/// Clients sign `Sun, 30 Aug 2015 12:36:00 GMT` as `20150830T123600Z`. Other texts stay as they are.
fn basic_format(date: &str) -> Cow<'_, str> {
    let mut months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec"
        .split(' ')
        .zip(1..);
    let words: Vec<_> = date.splitn(6, ' ').collect();
    if let [_, day, month, year, time, "GMT" | "UTC" | "+0000" | "-0000"] = words[..]
        && let Some((_, month)) = months.find(|(name, _)| *name == month)
    {
        return format!("{year}{month:02}{day:0>2}T{}Z", time.replace(':', "")).into();
    }
    date.into()
}

/// `lifetime` is for how many seconds after `date` the signature is valid.
fn check_time(date: &str, lifetime: u64, now: u64) -> Result<(), Error> {
    let Some(signed) = digits_of(date) else {
        let message = format!("Date must be in ISO-8601 'basic format'. Got '{date}'.");
        return Err(Error::new(Exception::IncompleteSignature, message));
    };
    let earliest = now.saturating_sub(lifetime);
    let latest = now.saturating_add(TOLERANCE);
    // These numbers sort like the times that they stand for.
    if signed < time::digits(earliest) {
        let earliest = format_time(earliest);
        let (now, minutes) = (format_time(now), lifetime as f64 / 60.0);
        return Err(invalid(format!(
            "Signature expired: {date} is now earlier than {earliest} ({now} - {minutes} min.)"
        )));
    }
    if signed > time::digits(latest) {
        let latest = format_time(latest);
        let now = format_time(now);
        return Err(invalid(format!(
            "Signature not yet current: {date} is still later than {latest} ({now} + 5 min.)"
        )));
    }
    Ok(())
}

/// `20150830T123600Z` as the number 20150830123600. `None` for a text of another form.
fn digits_of(date: &str) -> Option<u64> {
    let (day, [b'T', time @ .., b'Z']) = date.as_bytes().split_first_chunk::<8>()? else {
        return None;
    };
    let time: &[u8; 6] = time.try_into().ok()?;
    let mut number = 0;
    for digit in day.iter().chain(time) {
        number = 10 * number + u64::from(char::from(*digit).to_digit(10)?);
    }
    Some(number)
}

/// The scope is the credential without the access key's id.
fn signing_key(secret: &str, scope: &str) -> hmac::Key {
    let new = |secret: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, secret);
    let secret = new(format!("AWS4{secret}").as_bytes());
    let parts = scope.split('/');
    parts.fold(secret, |key, part| {
        new(hmac::sign(&key, part.as_bytes()).as_ref())
    })
}

fn decode_hex(text: &str) -> Option<Signature> {
    let mut signature = Signature::default();
    let length = base16ct::mixed::decode(text, &mut signature).ok()?.len();
    (length == signature.len()).then_some(signature)
}

/// Seconds since the Unix epoch like `20150830T123600Z`.
fn format_time(seconds: u64) -> String {
    time::format(seconds, ["", ""], "Z")
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(Exception::InvalidSignature, message)
}
