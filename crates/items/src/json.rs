//! Writes an item as DynamoDB's JSON, in one pass over its encoding.
//!
//! Most names and texts are short, and consist of *plain* bytes: ASCII that needs no escape. So the
//! writer tests and copies a *chunk* of 16 bytes at once, and then cuts off what was too much. All
//! other texts go to the module `text`. Only a text that is not ASCII is checked as UTF-8.
//!
//! Damaged bytes give valid JSON, with the values that [`ValueRef::view`](crate::ValueRef::view) shows.

#![expect(
    clippy::inline_always,
    reason = "a call costs as much as a short value"
)]

use base64::Engine as _;
use fearless_simd::Level;

use crate::encoded::layout::{read_bytes, read_header};
use crate::limits::MAX_DEPTH;
use crate::{Kind, Number, encoded, number};

#[cfg(test)]
mod tests;
mod text;

use text::CHUNK;

cfg_select! {
    any(target_arch = "x86_64", target_arch = "aarch64") => {
        use std::sync::LazyLock;

        use base64::engine::{Simd, general_purpose::PAD};

        static BASE64: LazyLock<Simd> = LazyLock::new(|| Simd::standard(PAD));
    }
    _ => {
        use base64::engine::general_purpose::STANDARD as BASE64;
    }
}

/// Appends the attributes of an [encoded item](crate::EncodedItem) as an object, on one line.
pub fn write(item: &[u8], out: &mut Vec<u8>) {
    let attributes = item.get(encoded::SIZE_BYTES..).unwrap_or_default();
    out.reserve(usual_length(item));
    out.push(b'{');
    Writer { item, out }.members(attributes, MAX_DEPTH);
    out.push(b'}');
}

/// How much room is enough for the JSON of most items that are as long as this one.
pub fn usual_length(item: &[u8]) -> usize {
    // Short values double their size as JSON. A large item mostly consists of long ones.
    item.len() + item.len() / 2 + item.len().min(512)
}

/// Its methods return `None` for bytes that can't be read.
struct Writer<'a> {
    item: &'a [u8],
    out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    #[inline(always)]
    fn put<const N: usize>(&mut self, bytes: &[u8; N]) {
        self.out.extend_from_slice(bytes);
    }

    /// The parts of a body with commas between them, up to the first damaged one.
    #[inline(always)]
    fn parts(&mut self, mut body: &[u8], part: impl Fn(&mut Self, &mut &[u8]) -> Option<()>) {
        let mut end = self.out.len();
        while !body.is_empty() && part(self, &mut body).is_some() {
            end = self.out.len();
            self.put(b",");
        }
        self.out.truncate(end);
    }

    #[inline(never)]
    fn members(&mut self, body: &[u8], levels: usize) {
        self.parts(body, |this, rest| {
            this.put(b"\"");
            this.text(read_bytes(rest)?)?;
            this.put(b"\":");
            this.value(rest, levels)
        });
    }

    #[inline(never)]
    fn elements(&mut self, body: &[u8], levels: usize) {
        self.parts(body, |this, rest| this.value(rest, levels));
    }

    /// The next value. A damaged one may seem to have any number of levels, so they are limited.
    #[inline(always)]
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
                self.elements(body, levels - 1);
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

    #[inline(always)]
    fn number(&mut self, bytes: &[u8]) -> Option<()> {
        Number::measure(bytes).map(|_| number::write_digits(bytes, self.out))
    }

    fn binary(&mut self, bytes: &[u8]) -> Option<()> {
        let start = self.out.len();
        self.out.resize(start + bytes.len().div_ceil(3) * 4, 0);
        let written = BASE64.encode_slice(bytes, &mut self.out[start..]);
        written.ok().map(drop)
    }

    #[inline(always)]
    fn text(&mut self, text: &[u8]) -> Option<()> {
        if text.len() <= CHUNK
            && let Some(chunk) = self.chunk_at(text)
            && text::plain_bytes(&chunk) >= text.len()
        {
            let end = self.out.len() + text.len();
            self.put(&chunk);
            self.out.truncate(end);
            return Some(());
        }
        // Otherwise the compiler takes the lines above for rare, and calls a function to copy.
        std::hint::cold_path();
        self.any_text(text)
    }

    /// The chunk that begins with a slice of the item. It ends with the bytes that follow the
    /// slice, and beyond the item with zeros. `None` if the whole item is shorter than a chunk.
    #[inline]
    fn chunk_at(&self, slice: &[u8]) -> Option<[u8; CHUNK]> {
        let start = slice
            .as_ptr()
            .addr()
            .wrapping_sub(self.item.as_ptr().addr());
        let rest = self.item.get(start..)?;
        if let Some(chunk) = rest.first_chunk() {
            return Some(*chunk);
        }
        let last = u128::from_le_bytes(*self.item.last_chunk()?);
        let bits_before = 8 * (CHUNK - rest.len()) as u32;
        Some(last.unbounded_shr(bits_before).to_le_bytes())
    }

    #[inline(never)]
    fn any_text(&mut self, text: &[u8]) -> Option<()> {
        text::write(Level::new(), text, self.out)
    }
}
