//! Bytes as hexadecimal digits.

use std::fmt::Write as _;

/// In lower case.
pub(crate) fn encode(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        let _ = write!(text, "{byte:02x}");
    }
    text
}

/// `None` unless the text has exactly so many bytes.
pub(crate) fn decode<const N: usize>(text: &str) -> Option<[u8; N]> {
    let mut digits = text.chars().map(|it| it.to_digit(16));
    let mut bytes = [0; N];
    for byte in &mut bytes {
        let high = digits.next()??;
        let low = digits.next()??;
        *byte = (16 * high + low) as u8;
    }
    digits.next().is_none().then_some(bytes)
}
