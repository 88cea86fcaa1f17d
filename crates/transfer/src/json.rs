//! Splits JSON into its parts without building a tree, so that numbers keep their digits.
//!
//! Only [`check`] finds syntax errors. The other functions take any text, also one that is cut off.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// Fails unless the text is one JSON value.
pub(crate) fn check(text: &str) -> Result<(), serde_json::Error> {
    serde_json::from_str::<IgnoredAny>(text).map(drop)
}

/// Finds the end of a value in bytes that arrive in pieces.
#[derive(Default)]
pub(crate) struct End {
    seen: usize,
    depth: usize,
    in_string: bool,
}

impl End {
    /// The length of the value with which `bytes` begin. If they don't have all of it, call this
    /// again with more.
    pub(crate) fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        while let Some(&byte) = bytes.get(self.seen) {
            self.seen += 1;
            match (self.in_string, byte) {
                (true, b'\\') => self.seen += 1,
                (true, b'"') if self.depth == 0 => return Some(self.seen),
                (_, b'"') => self.in_string = !self.in_string,
                (true, _) => {
                    let rest = &bytes[self.seen..];
                    self.seen += memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len());
                }
                (false, b'{' | b'[') => self.depth += 1,
                (false, b'}' | b']') if self.depth == 1 => return Some(self.seen),
                (false, b'}' | b']') if self.depth > 1 => self.depth -= 1,
                (false, b'}' | b']' | b',' | b' ' | b'\t' | b'\r' | b'\n') if self.depth == 0 => {
                    return Some(self.seen - 1);
                }
                _ => {}
            }
        }
        None
    }
}

/// The values between the brackets of an array or object. Names count as values.
fn parts(text: &str, bracket: char) -> impl Iterator<Item = &str> {
    values(text.strip_prefix(bracket).unwrap_or_default())
}

/// The values with which a text begins, up to a closing bracket.
pub(crate) fn values(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':', '\u{feff}']);
        let length = End::default().find(rest.as_bytes()).unwrap_or(rest.len());
        let part;
        (part, rest) = rest.split_at_checked(length)?;
        (!part.is_empty()).then_some(part)
    })
}

/// The elements of an array. Other values have none.
pub(crate) fn elements(text: &str) -> impl Iterator<Item = &str> {
    parts(text, '[')
}

/// The members of an object: the name as JSON, and the value. Other values have none.
pub(crate) fn members(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = parts(text, '{');
    std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
}

/// The value of an object's member.
pub(crate) fn member<'a>(text: &'a str, wanted: &str) -> Option<&'a str> {
    let mut members = members(text);
    let found = members.find(|(name, _)| string(name).is_some_and(|name| name == wanted));
    found.map(|(_, value)| value)
}

/// The content of a string. `None` for other values, and for escapes that are no characters.
pub(crate) fn string(text: &str) -> Option<Cow<'_, str>> {
    let inner = bare(text)?;
    if inner.contains('\\') {
        serde_json::from_str(text).ok().map(Cow::Owned)
    } else {
        Some(Cow::Borrowed(inner))
    }
}

/// A string without its quotes, with its escapes unchanged.
pub(crate) fn bare(text: &str) -> Option<&str> {
    text.strip_prefix('"')?.strip_suffix('"')
}

/// A text as a JSON string.
pub(crate) fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
