//! The one form of a request that its client and the server both sign.

use std::borrow::Cow;

use http::HeaderValue;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use ring::digest;

use super::{ALGORITHM, SignedRequest};

/// The characters that are encoded in canonical requests.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The canonical request. `payload` is the body's hash.
pub(super) fn request(
    request: &SignedRequest<'_>,
    query: &[(String, String)],
    signed_headers: &str,
    payload: &[u8],
) -> Vec<u8> {
    // With room for a session token.
    let mut canonical = Vec::with_capacity(1024);
    canonical.extend_from_slice(request.method.as_bytes());
    canonical.push(b'\n');
    write_path(&mut canonical, request.path);
    canonical.push(b'\n');
    write_query(&mut canonical, query);
    canonical.push(b'\n');
    for name in signed_headers.split(';') {
        canonical.extend_from_slice(name.as_bytes());
        for (index, value) in request.headers.get_all(name).iter().enumerate() {
            canonical.push(if index == 0 { b':' } else { b',' });
            write_value(&mut canonical, value);
        }
        canonical.push(b'\n');
    }
    for line in [signed_headers.as_bytes(), payload] {
        canonical.push(b'\n');
        canonical.extend_from_slice(line);
    }
    canonical
}

/// The text that the key signs, in the memory of the canonical request.
pub(super) fn text_to_sign(canonical: Vec<u8>, date: &str, scope: &str) -> Vec<u8> {
    let digits = hash(&canonical);
    let mut text = canonical;
    text.clear();
    for line in [ALGORITHM, date, scope] {
        text.extend_from_slice(line.as_bytes());
        text.push(b'\n');
    }
    text.extend_from_slice(&digits);
    text
}

/// Clients sign the path without superfluous segments, and encode it once more.
fn write_path(out: &mut Vec<u8>, path: &str) {
    let mut segments = Vec::new();
    for segment in path.as_bytes().split(|byte| *byte == b'/') {
        match segment {
            b"" | b"." => {}
            b".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    for segment in &segments {
        out.push(b'/');
        out.extend(percent_encode(segment, RESERVED).flat_map(str::bytes));
    }
    if segments.is_empty() || path.ends_with('/') {
        out.push(b'/');
    }
}

fn write_query(out: &mut Vec<u8>, query: &[(String, String)]) {
    let signed = query.iter().filter(|(name, _)| name != "X-Amz-Signature");
    for (index, (name, value)) in signed.enumerate() {
        if index > 0 {
            out.push(b'&');
        }
        out.extend_from_slice(name.as_bytes());
        out.push(b'=');
        out.extend_from_slice(value.as_bytes());
    }
}

/// Writes the words of a header with one space between them. It can have no white space but spaces
/// and tabs.
fn write_value(out: &mut Vec<u8>, value: &HeaderValue) {
    let mut rest = value.as_bytes().trim_ascii();
    while let Some(end) = memchr::memchr2(b' ', b'\t', rest) {
        out.extend_from_slice(&rest[..end]);
        out.push(b' ');
        rest = rest[end..].trim_ascii_start();
    }
    out.extend_from_slice(rest);
}

/// The parameters' names and values, sorted. Clients encode them in different ways.
pub(super) fn normalize_query(query: &str) -> Vec<(String, String)> {
    let normalize = |text| encode(&Cow::from(percent_decode_str(text)));
    let parameters = query.split('&').filter(|parameter| !parameter.is_empty());
    let mut parameters: Vec<_> = parameters
        .map(|parameter| {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            (normalize(name), normalize(value))
        })
        .collect();
    parameters.sort_unstable();
    parameters
}

fn encode(text: &[u8]) -> String {
    percent_encode(text, RESERVED).to_string()
}

/// SHA-256 in hexadecimal.
pub(super) fn hash(data: &[u8]) -> [u8; 64] {
    let hash = digest::digest(&digest::SHA256, data);
    let mut digits = [0; 64];
    // It fails only if the digits don't fit.
    let _ = base16ct::lower::encode(hash.as_ref(), &mut digits);
    digits
}
