//! Keeps text from controlling a terminal.
//!
//! Values, keys and zones come from other people, and a terminal executes the escape codes in them.
//! So a terminal gets control characters as `\u001b`, which keeps JSON valid, and bytes that are no
//! UTF-8 as `\xff`. Newlines and tabs stay. Pipes and files get all bytes unchanged.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::IsTerminal;

/// The codes with which tables and the log set their colours and fonts.
pub(crate) const STYLES: &[&str] = &[
    "\x1b[m",
    "\x1b[0m",
    "\x1b[1m",
    "\x1b[2m",
    "\x1b[3m",
    "\x1b[31m",
    "\x1b[32m",
    "\x1b[33m",
    "\x1b[34m",
    "\x1b[35m",
    "\x1b[39m",
    "\x1b[38;5;9m",
];

/// The bytes to write to a stream. A terminal gets no escape codes but the `allowed` ones.
pub(crate) fn safe_for<'a>(
    stream: &impl IsTerminal,
    bytes: &'a [u8],
    allowed: &[&str],
) -> Cow<'a, [u8]> {
    if stream.is_terminal() {
        Cow::Owned(escape(bytes, allowed).into_bytes())
    } else {
        Cow::Borrowed(bytes)
    }
}

pub(crate) fn escape(bytes: &[u8], allowed: &[&str]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let text = chunk.valid();
        for (at, character) in text.char_indices() {
            let is_plain = !character.is_control() || matches!(character, '\n' | '\t');
            if is_plain || allowed.iter().any(|code| text[at..].starts_with(*code)) {
                shown.push(character);
            } else {
                // Writing to a string can't fail.
                let _ = write!(shown, "\\u{:04x}", u32::from(character));
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(shown, "\\x{byte:02x}");
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_no_control_characters() {
        for (given, shown) in [
            (&b"a\tb \xc3\xa4\n"[..], "a\tb \u{e4}\n"),
            (b"a\x1b]0;title\x07b", r"a\u001b]0;title\u0007b"),
            (b"\x1b[31m\r\x7f", r"\u001b[31m\u000d\u007f"),
            (b"\xc2\x9b2J", r"\u009b2J"),
            (b"\x9b2J", r"\x9b2J"),
        ] {
            assert_eq!(escape(given, &[]), shown);
        }
    }

    #[test]
    fn only_allowed_styles_pass() {
        let shown = escape(b"\x1b[2mZONE\x1b[0m\x1b[2J", STYLES);
        assert_eq!(shown, "\x1b[2mZONE\x1b[0m\\u001b[2J");
    }

    #[test]
    fn a_file_gets_the_bytes_unchanged() {
        let file = tempfile::tempfile().unwrap();
        let bytes: &[u8] = b"\x1b[2J\xff";
        assert_eq!(&*safe_for(&file, bytes, &[]), bytes);
    }
}
