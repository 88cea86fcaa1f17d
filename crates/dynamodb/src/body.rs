//! Writes the body of a response: `serde_json` writes its frame, and [`items::json`] each item.
//!
//! serde can't pass ready JSON on without checking it. So an item poses as a byte string, which
//! occurs nowhere else in a response, and the formatter writes it into the same buffer.

use std::cell::RefCell;
use std::io;

use items::EncodedItem;
use serde::{Serialize, Serializer};

/// An item in a response. Only the functions of this module can write it.
#[derive(Debug, Clone)]
pub(crate) struct ItemJson(pub(crate) EncodedItem);

impl Serialize for ItemJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0.as_bytes())
    }
}

/// A response's body.
pub(crate) fn to_json(response: &impl Serialize) -> Vec<u8> {
    to_json_around(response, [])
}

/// The same for a response with these items. Its buffer rarely grows.
pub(crate) fn to_json_around<'a>(
    response: &impl Serialize,
    items: impl IntoIterator<Item = &'a ItemJson>,
) -> Vec<u8> {
    // Short values double their size as JSON. A large item mostly consists of long ones.
    let lengths = items.into_iter().map(|it| it.0.as_bytes().len());
    let bytes: usize = lengths.map(|it| it + it / 2 + it.min(512)).sum();
    let body = RefCell::new(Vec::with_capacity(128 + bytes));
    let mut serializer = serde_json::Serializer::with_formatter(Buffer(&body), Buffer(&body));
    // Writing to memory can't fail, and no response has a map with other names than strings.
    let written = response.serialize(&mut serializer);
    written.map_or(Vec::new(), |()| body.take())
}

struct Buffer<'a>(&'a RefCell<Vec<u8>>);

impl io::Write for Buffer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.borrow_mut().write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl serde_json::ser::Formatter for Buffer<'_> {
    fn write_byte_array<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        item: &[u8],
    ) -> io::Result<()> {
        crate::item_file::write(item, &mut self.0.borrow_mut());
        Ok(())
    }
}
