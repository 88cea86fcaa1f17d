//! Writes an item as DynamoDB's JSON, in one pass over its encoding.
//!
//! Most names and texts are short, and consist of *plain* bytes: ASCII that needs no escape. So the
//! writer tests and copies a *chunk* of 16 bytes at once, and then cuts off what was too much. Only
//! a text with other bytes is checked as UTF-8.
//!
//! Damaged bytes give valid JSON, with the values that [`ValueRef::view`](crate::ValueRef::view) shows.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::encoded::layout::{read_bytes, read_header};
use crate::limits::MAX_DEPTH;
use crate::{Kind, Number, encoded, number};

#[cfg(test)]
mod tests;

const CHUNK: usize = 16;

/// Appends the attributes of an [encoded item](crate::EncodedItem) as an object, on one line.
pub fn write(item: &[u8], out: &mut Vec<u8>) {
    let attributes = item.get(encoded::SIZE_BYTES..).unwrap_or_default();
    out.push(b'{');
    Writer { item, out }.members(attributes, MAX_DEPTH);
    out.push(b'}');
}

/// Its methods return `None` for bytes that can't be read.
struct Writer<'a> {
    item: &'a [u8],
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    #[inline]
    fn put<const N: usize>(&mut self, bytes: &[u8; N]) {
        self.out.extend_from_slice(bytes);
    }

    /// The parts of a body with commas between them, up to the first damaged one.
    #[inline]
    fn parts(&mut self, mut body: &[u8], part: impl Fn(&mut Self, &mut &[u8]) -> Option<()>) {
        let mut end = self.out.len();
        while !body.is_empty() && part(self, &mut body).is_some() {
            end = self.out.len();
            self.put(b",");
        }
        self.out.truncate(end);
    }

    fn members(&mut self, body: &[u8], levels: usize) {
        self.parts(body, |this, rest| {
            this.put(b"\"");
            this.text(read_bytes(rest)?)?;
            this.put(b"\":");
            this.value(rest, levels)
        });
    }

    /// The next value. A damaged one may seem to have any number of levels, so they are limited.
    fn value(&mut self, input: &mut &[u8], levels: usize) -> Option<()> {
        let is_true = input.first() == encoded::TRUE.first();
        let (kind, length) = read_header(input)?;
        let body = input.split_off(..length)?;
        match if levels == 0 { Kind::Null } else { kind } {
            Kind::S => {
                self.put(br#"{"S":""#);
                self.text(body);
                self.put(br#""}"#);
            }
            Kind::N => {
                self.put(br#"{"N":""#);
                self.number(body).unwrap_or_else(|| self.put(b"0"));
                self.put(br#""}"#);
            }
            Kind::B => {
                self.put(br#"{"B":""#);
                self.binary(body);
                self.put(br#""}"#);
            }
            Kind::SS => self.set(r#"{"SS":["#, body, Self::text),
            Kind::NS => self.set(r#"{"NS":["#, body, Self::number),
            Kind::BS => self.set(r#"{"BS":["#, body, Self::binary),
            Kind::Bool if is_true => self.put(br#"{"BOOL":true}"#),
            Kind::Bool => self.put(br#"{"BOOL":false}"#),
            Kind::Null => self.put(br#"{"NULL":true}"#),
            Kind::L => {
                self.put(br#"{"L":["#);
                self.parts(body, |this, rest| this.value(rest, levels - 1));
                self.put(b"]}");
            }
            Kind::M => {
                self.put(br#"{"M":{"#);
                self.members(body, levels - 1);
                self.put(b"}}");
            }
        }
        Some(())
    }

    fn set(&mut self, start: &str, body: &[u8], member: fn(&mut Self, &[u8]) -> Option<()>) {
        self.out.extend_from_slice(start.as_bytes());
        self.parts(body, |this, rest| {
            this.put(b"\"");
            member(this, read_bytes(rest)?).map(|()| this.put(b"\""))
        });
        self.put(b"]}");
    }

    fn number(&mut self, bytes: &[u8]) -> Option<()> {
        Number::measure(bytes).map(|_| number::write_digits(bytes, self.out))
    }

    fn binary(&mut self, bytes: &[u8]) -> Option<()> {
        let start = self.out.len();
        self.out.resize(start + bytes.len().div_ceil(3) * 4, 0);
        let written = BASE64.encode_slice(bytes, &mut self.out[start..]);
        written.ok().map(drop)
    }

    /// The text is a slice of the item, so its chunk can end with the bytes that follow it.
    #[allow(
        clippy::inline_always,
        reason = "the call costs as much as a short text"
    )]
    #[inline(always)]
    fn text(&mut self, text: &[u8]) -> Option<()> {
        let start = text.as_ptr().addr().wrapping_sub(self.item.as_ptr().addr());
        if let Some(chunk) = self.item.get(start..).and_then(<[u8]>::first_chunk)
            && plain_bytes(chunk) >= text.len()
        {
            let end = self.out.len() + text.len();
            self.put(chunk);
            self.out.truncate(end);
            return Some(());
        }
        self.any_text(text)
    }

    #[inline(never)]
    fn any_text(&mut self, mut text: &[u8]) -> Option<()> {
        if !text.is_ascii() {
            simdutf8::basic::from_utf8(text).ok()?;
        }
        loop {
            // Without an exit within a chunk, the compiler uses vector instructions.
            let is_clean =
                |it: &&[u8; CHUNK]| !it.iter().fold(false, |any, &it| any | is_special(it));
            let mut clean = CHUNK * text.as_chunks().0.iter().take_while(is_clean).count();
            clean += text[clean..]
                .iter()
                .take_while(|&&it| !is_special(it))
                .count();
            self.out.extend_from_slice(text.split_off(..clean)?);
            match text.split_off_first() {
                None => return Some(()),
                Some(&byte @ (b'"' | b'\\')) => self.put(&[b'\\', byte]),
                Some(0x08) => self.put(br"\b"),
                Some(b'\t') => self.put(br"\t"),
                Some(b'\n') => self.put(br"\n"),
                Some(0x0C) => self.put(br"\f"),
                Some(b'\r') => self.put(br"\r"),
                Some(&byte) => {
                    self.put(br"\u00");
                    self.put(
                        &[byte / 16, byte % 16].map(|it| b"0123456789abcdef"[usize::from(it)]),
                    );
                }
            }
        }
    }
}

/// Whether a byte needs an escape.
fn is_special(byte: u8) -> bool {
    matches!(byte, ..b' ' | b'"' | b'\\')
}

/// With how many plain bytes a chunk begins.
#[inline]
fn plain_bytes(chunk: &[u8; CHUNK]) -> usize {
    let (bytes, each) = (u128::from_le_bytes(*chunk), |it| {
        u128::from_le_bytes([it; CHUNK])
    });
    // A byte that falls below zero gets its highest bit set. It borrows only from later bytes.
    let equal = |byte| (bytes ^ each(byte)).wrapping_sub(each(1));
    let others = bytes | bytes.wrapping_sub(each(b' ')) | equal(b'"') | equal(b'\\');
    (others & each(0x80)).trailing_zeros() as usize / 8
}
