//! Reading and writing the parts of the encoding.

use crate::{Kind, Value};

/// In place of a length from 15: the rest of the length follows.
const LONG: usize = 15;

/// Writes a number of bytes in groups of 7 bits, the lowest first.
#[inline]
fn write_length(out: &mut Vec<u8>, mut length: usize) {
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
}

#[inline]
fn read_length(input: &mut &[u8]) -> Option<usize> {
    let mut length = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = *input.split_off_first()?;
        length |= usize::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            // A length has only one form: the shortest.
            return (byte > 0 || shift == 0).then_some(length);
        }
    }
    None
}

/// How many bytes [`write_bytes`] writes.
pub(crate) fn bytes_length(length: usize) -> usize {
    length + (length | 1).ilog2() as usize / 7 + 1
}

/// The length of a value's encoding, by that of its body.
pub(crate) fn value_length(body: usize) -> usize {
    match body.checked_sub(LONG) {
        Some(more) => 1 + LONG + bytes_length(more),
        None => 1 + body,
    }
}

/// Writes a name or a member of a set.
#[inline]
pub(crate) fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    write_length(out, bytes.len());
    out.extend_from_slice(bytes);
}

#[inline]
pub(crate) fn read_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = read_length(input)?;
    input.split_off(..length)
}

pub(crate) fn read_text<'a>(input: &mut &'a [u8]) -> Option<&'a str> {
    str::from_utf8(read_bytes(input)?).ok()
}

/// Writes what stands before a value's body.
#[inline]
pub(crate) fn write_header(out: &mut Vec<u8>, kind: Kind, length: usize) {
    out.push((kind as u8) << 4 | length.min(LONG) as u8);
    if length >= LONG {
        write_length(out, length - LONG);
    }
}

/// The type of a value and the length of its body.
#[inline]
pub(crate) fn read_header(input: &mut &[u8]) -> Option<(Kind, usize)> {
    let first = *input.split_off_first()?;
    let kind = Kind::from_tag(first >> 4)?;
    let length = match (kind, usize::from(first & 0xF)) {
        (Kind::Null, 0) | (Kind::Bool, 0 | 1) => 0,
        (Kind::Null | Kind::Bool, _) => return None,
        (_, LONG) => LONG + read_length(input)?,
        (_, length) => length,
    };
    Some((kind, length))
}

/// Writes the header of the value whose body starts at `start` in front of it.
pub(crate) fn close(out: &mut Vec<u8>, kind: Kind, start: usize) {
    let end = out.len();
    write_header(out, kind, end - start);
    let header = out.len() - end;
    out[start..].rotate_right(header);
}

/// Writes a member of a map, or an attribute of an item.
pub(crate) fn write_member(out: &mut Vec<u8>, name: &str, value: &Value) {
    write_bytes(out, name.as_bytes());
    write_value(out, value);
}

/// Writes an S, N or B.
#[inline]
pub(crate) fn write_scalar(out: &mut Vec<u8>, kind: Kind, bytes: &[u8]) {
    write_header(out, kind, bytes.len());
    out.extend_from_slice(bytes);
}

pub(crate) fn write_value(out: &mut Vec<u8>, value: &Value) {
    let kind = value.kind();
    let mut scalar = |bytes: &[u8]| write_scalar(out, kind, bytes);
    match value {
        Value::S(text) => return scalar(text.as_bytes()),
        Value::N(number) => return scalar(number.as_bytes()),
        Value::B(bytes) => return scalar(bytes),
        Value::Bool(value) => return write_header(out, kind, usize::from(*value)),
        Value::Null => return write_header(out, kind, 0),
        _ => (),
    }
    let start = out.len();
    match value {
        Value::SS(set) => set
            .iter()
            .for_each(|text| write_bytes(out, text.as_bytes())),
        Value::NS(set) => set
            .iter()
            .for_each(|number| write_bytes(out, number.as_bytes())),
        Value::BS(set) => set.iter().for_each(|bytes| write_bytes(out, bytes)),
        Value::L(list) => list.iter().for_each(|value| write_value(out, value)),
        Value::M(map) => map
            .iter()
            .for_each(|(name, value)| write_member(out, name, value)),
        _ => (),
    }
    close(out, kind, start);
}
