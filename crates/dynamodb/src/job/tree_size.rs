//! The limit on the number of JSON values in an item of an import.
//!
//! All routers of an import must find the same items, so this count is the same in every release.

/// What a value counts: the memory that it takes in a tree.
const VALUE_BYTES: usize = 56;

/// Whether the values in a text count more than this many bytes.
pub(super) fn exceeds(text: &[u8], most_bytes: usize) -> bool {
    let most = most_bytes / VALUE_BYTES;
    text.len() > most && values(text) > most
}

fn values(mut rest: &[u8]) -> usize {
    let mut values = 0;
    while let Some(byte) = rest.split_off_first() {
        match byte {
            // Each value follows one of these.
            b',' | b':' | b'[' => values += 1,
            b'"' => rest = after_string(rest),
            _ => {}
        }
    }
    values
}

/// What follows a string whose first quotation mark was read.
fn after_string(mut rest: &[u8]) -> &[u8] {
    loop {
        rest = match rest {
            [] | [b'\\'] => return &[],
            [b'"', after @ ..] => return after,
            [b'\\', _, after @ ..] => after,
            _ => &rest[memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len())..],
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_not_taken_for_values() {
        let text = br#"{"a":"1,2,3 [\",:,\\","b":1}"#;
        assert!(exceeds(text, 3 * VALUE_BYTES - 1));
        assert!(!exceeds(text, 3 * VALUE_BYTES));
        for cut in [r#"{"a":""#, r#"{"a":"1,"#, r#"{"a":"1,\"#, r#"{"a":"\","#] {
            assert_eq!(values(cut.as_bytes()), 1, "{cut}");
        }
    }
}
