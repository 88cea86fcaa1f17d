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
        // Each level of an item passes this loop, which is much faster on local variables.
        let Self {
            mut seen,
            mut depth,
            mut in_string,
        } = *self;
        while let Some(&byte) = bytes.get(seen) {
            if in_string {
                seen += plain_length(&bytes[seen..]);
                match bytes.get(seen) {
                    Some(b'"') if depth == 0 => return Some(seen + 1),
                    Some(b'"') => in_string = false,
                    Some(_) => seen += 1,
                    None => break,
                }
            } else if byte == b'"' {
                in_string = true;
            } else if matches!(byte, b'{' | b'[') {
                depth += 1;
            } else if depth == 0 {
                if matches!(byte, b'}' | b']' | b',' | b' ' | b'\t' | b'\r' | b'\n') {
                    return Some(seen);
                }
            } else if matches!(byte, b'}' | b']') {
                depth -= 1;
                if depth == 0 {
                    return Some(seen + 1);
                }
            }
            seen += 1;
        }
        *self = Self {
            seen,
            depth,
            in_string,
        };
        None
    }
}

/// How many bytes precede the first quote or backslash.
#[inline]
fn plain_length(bytes: &[u8]) -> usize {
    // Most names and types end sooner than a vectorised search has begun.
    const SHORT: usize = 8;
    let mut start = bytes.iter().take(SHORT);
    start
        .position(|byte| matches!(byte, b'"' | b'\\'))
        .or_else(|| memchr::memchr2(b'"', b'\\', bytes))
        .unwrap_or(bytes.len())
}

/// The values between the brackets of an array or object. Names count as values.
fn parts(text: &str, bracket: char) -> impl Iterator<Item = &str> {
    values(text.strip_prefix(bracket).unwrap_or_default())
}

/// The values with which a text begins, up to a closing bracket.
pub(crate) fn values(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_separator = |it| matches!(it, ' ' | '\t' | '\r' | '\n' | ',' | ':' | '\u{feff}');
        rest = rest.trim_start_matches(is_separator);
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
    // Writing a string to memory can't fail.
    serde_json::to_string(text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_value_is_found_wherever_its_bytes_are_cut() {
        for value in [
            r#""""#,
            r#""a\\""#,
            r#""a long text with \" and ] in it\\""#,
            r#"{"a":[{"}":"\""},1],"a longer name":"{"}"#,
            "-1.5e3",
        ] {
            let text = format!("{value},\"next\"]");
            for cut in 0..text.len() {
                let mut end = End::default();
                let early = end.find(&text.as_bytes()[..cut]);
                let length = early.or_else(|| end.find(text.as_bytes()));
                assert_eq!(length, Some(value.len()), "{value} at {cut}");
            }
        }
    }
}
