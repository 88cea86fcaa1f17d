//! The head of a request: its method, its address and its headers.
//!
//! Many steps ask for the same few headers, and each look-up in a [`HeaderMap`] hashes a name. So one
//! pass finds them all. Of a repeated header, the first one counts.

use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Uri};

use crate::core::access::sources::Source;

/// See the [module](self).
pub(crate) struct Head<'a> {
    pub(super) method: &'a Method,
    pub(super) uri: &'a Uri,
    pub(super) headers: Headers<'a>,
}

/// The headers that decide a request's way.
pub(crate) struct Headers<'a> {
    /// For a signature, which may cover any header, and for rare requests.
    pub(super) all: &'a HeaderMap,
    /// `X-Amz-Target`, which names the operation.
    pub(super) target: Header<'a>,
    pub(super) authorization: Header<'a>,
    pub(super) content_type: Header<'a>,
    pub(super) content_encoding: Header<'a>,
    pub(super) host: Header<'a>,
    pub(super) origin: Header<'a>,
    accept_language: Header<'a>,
    /// The same in all attempts of an SDK's call.
    pub(super) invocation_id: Header<'a>,
    /// The same, under the name that the SDK for PHP gives it.
    pub(super) invocation_id_of_php: Header<'a>,
    /// `amz-sdk-request`, which has the number of the attempt.
    pub(super) attempt: Header<'a>,
}

/// A header that may be missing.
#[derive(Clone, Copy, Default)]
pub(super) struct Header<'a>(Option<&'a HeaderValue>);

impl<'a> Head<'a> {
    pub(super) fn read(parts: &'a Parts) -> Self {
        Self {
            method: &parts.method,
            uri: &parts.uri,
            headers: Headers::read(&parts.headers),
        }
    }

    /// What follows the `?`, or nothing.
    pub(super) fn query(&self) -> &'a str {
        self.uri.query().unwrap_or_default()
    }

    pub(super) fn source(&self) -> Source<'a> {
        Source {
            origin: self.headers.origin.value(),
            host: self.headers.host.value(),
            uri: self.uri,
            has_language: self.headers.accept_language.is_present(),
        }
    }
}

impl<'a> Headers<'a> {
    pub(super) fn read(all: &'a HeaderMap) -> Self {
        let missing = Header::default();
        let mut headers = Self {
            all,
            target: missing,
            authorization: missing,
            content_type: missing,
            content_encoding: missing,
            host: missing,
            origin: missing,
            accept_language: missing,
            invocation_id: missing,
            invocation_id_of_php: missing,
            attempt: missing,
        };
        for (name, value) in all {
            let header = match name.as_str() {
                "x-amz-target" => &mut headers.target,
                "authorization" => &mut headers.authorization,
                "content-type" => &mut headers.content_type,
                "content-encoding" => &mut headers.content_encoding,
                "host" => &mut headers.host,
                "origin" => &mut headers.origin,
                "accept-language" => &mut headers.accept_language,
                "amz-sdk-invocation-id" => &mut headers.invocation_id,
                "aws-sdk-invocation-id" => &mut headers.invocation_id_of_php,
                "amz-sdk-request" => &mut headers.attempt,
                _ => continue,
            };
            header.0.get_or_insert(value);
        }
        headers
    }

    /// Whether `Content-Type` names one of these types, with any parameters.
    pub(super) fn has_type(&self, types: &[&str]) -> bool {
        let Some(text) = self.content_type.text() else {
            return false;
        };
        let kind = text.split_once(';').map_or(text, |(kind, _)| kind);
        let kind = kind.trim_ascii();
        // SDKs write lower case, which is quicker to compare.
        types.contains(&kind) || types.iter().any(|it| it.eq_ignore_ascii_case(kind))
    }
}

impl<'a> Header<'a> {
    pub(super) fn is_present(self) -> bool {
        self.0.is_some()
    }

    pub(super) fn value(self) -> Option<&'a HeaderValue> {
        self.0
    }

    /// Empty if it is missing.
    pub(super) fn bytes(self) -> &'a [u8] {
        self.0.map_or(&[], HeaderValue::as_bytes)
    }

    /// `None` also if it is not ASCII.
    pub(super) fn text(self) -> Option<&'a str> {
        self.0?.to_str().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &[u8])]) -> HeaderMap {
        let pair = |(name, value): &(&str, &[u8])| {
            let name: http::HeaderName = name.parse().unwrap();
            (name, HeaderValue::from_bytes(value).unwrap())
        };
        pairs.iter().map(pair).collect()
    }

    #[test]
    fn the_first_of_a_repeated_header_counts_even_if_it_is_no_text() {
        let all = map(&[
            ("Host", b"example.com"),
            ("X-Amz-Target", b"\xff"),
            ("via", b"proxy"),
            ("host", b"localhost"),
            ("x-amz-target", b"DynamoDB_20120810.Scan"),
        ]);
        let headers = Headers::read(&all);
        assert_eq!(headers.host.text(), Some("example.com"));
        assert!(headers.target.is_present());
        assert_eq!(headers.target.text(), None);
        assert!(!headers.origin.is_present());
    }

    #[test]
    fn a_content_type_may_have_any_case_and_parameters() {
        for (kind, expected) in [
            (&b"application/json"[..], true),
            (b"Application/JSON \t; charset=utf-8", true),
            (b"application/json; \xff", false),
            (b"application/jsonl", false),
            (b"text/plain; application/json", false),
            (b"", false),
        ] {
            let all = map(&[("content-type", kind)]);
            let found = Headers::read(&all).has_type(&["application/json"]);
            assert_eq!(found, expected, "{}", kind.escape_ascii());
        }
        assert!(!Headers::read(&map(&[])).has_type(&["application/json"]));
    }
}
