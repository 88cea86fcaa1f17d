//! Writes requests as AWS's SDK for JavaScript does, with a real signature (Signature Version 4).

use std::time::{Duration, Instant, SystemTime};

use chrono::{DateTime, Utc};
use ring::{digest, hmac};

/// The access key of all requests. It opens only the benchmark's own servers, on loopback.
pub(crate) const KEY_ID: &str = "AKIABENCHMARKEXAMPLE";
pub(crate) const SECRET: &str = "only-for-the-benchmark-0123456789abcdefg";

const SIGNED_HEADERS: &str = "amz-sdk-invocation-id;amz-sdk-request;content-length;content-type;\
                              host;x-amz-content-sha256;x-amz-date;x-amz-target;x-amz-user-agent";
/// How long requests carry the same time. Servers accept five minutes.
const LIFETIME: Duration = Duration::from_secs(60);

/// The parts of a signature that many requests share.
#[derive(Debug)]
pub(crate) struct Signer {
    made: Instant,
    time: String,
    scope: String,
    key: hmac::Key,
}

impl Signer {
    pub(crate) fn new() -> Self {
        let now = DateTime::<Utc>::from(SystemTime::now());
        let scope = format!("{}/eu-west-1/dynamodb/aws4_request", now.format("%Y%m%d"));
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let first = key(format!("AWS4{SECRET}").as_bytes());
        let derive = |outer, part: &str| key(hmac::sign(&outer, part.as_bytes()).as_ref());
        Self {
            made: Instant::now(),
            time: now.format("%Y%m%dT%H%M%SZ").to_string(),
            key: scope.split('/').fold(first, derive),
            scope,
        }
    }

    /// The whole text of a request.
    pub(crate) fn request(&mut self, host: &str, operation: &str, body: &str) -> String {
        if self.made.elapsed() > LIFETIME {
            *self = Self::new();
        }
        let service = match operation {
            "DescribeStream" | "GetShardIterator" | "GetRecords" => "DynamoDBStreams",
            _ => "DynamoDB",
        };
        let (time, scope) = (&self.time, &self.scope);
        let (invocation, length, content) = (uuid(), body.len(), hash(body));
        let headers = |space: &str, end: &str| {
            format!(
                "amz-sdk-invocation-id:{space}{invocation}{end}\
                 amz-sdk-request:{space}attempt=1; max=3{end}\
                 content-length:{space}{length}{end}\
                 content-type:{space}application/x-amz-json-1.0{end}\
                 host:{space}{host}{end}\
                 x-amz-content-sha256:{space}{content}{end}\
                 x-amz-date:{space}{time}{end}\
                 x-amz-target:{space}{service}_20120810.{operation}{end}\
                 x-amz-user-agent:{space}aws-sdk-js/3.940.0{end}"
            )
        };
        let canonical = headers("", "\n");
        let canonical = format!("POST\n/\n\n{canonical}\n{SIGNED_HEADERS}\n{content}");
        let signed = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&canonical));
        let signature = hex(hmac::sign(&self.key, signed.as_bytes()).as_ref());
        format!(
            "POST / HTTP/1.1\r\n{}\
             user-agent: aws-sdk-js/3.940.0 ua/2.1 os/linux#6.1.0 lang/js md/nodejs#20.19.2 api/dynamodb#3.940.0 m/E,N\r\n\
             authorization: AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope}, \
             SignedHeaders={SIGNED_HEADERS}, Signature={signature}\r\n\
             connection: keep-alive\r\n\r\n{body}",
            headers(" ", "\r\n")
        )
    }
}

pub(crate) fn uuid() -> String {
    let digits = format!("{:032x}", rand::random::<u128>());
    let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]);
    parts.join("-")
}

fn hash(text: &str) -> String {
    hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    let halves = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    text.extend(halves.map(|half| char::from(b"0123456789abcdef"[usize::from(half)])));
    text
}
