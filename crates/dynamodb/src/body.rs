//! Writes the body of a response: `serde_json` writes its frame, and [`items::json`] each item.
//!
//! serde can't pass ready JSON on without checking it. So an item poses as a byte string, which
//! occurs nowhere else in a response, and the formatter writes it into the same buffer.
//!
//! The limits of reads count the items' sizes, but JSON can be 68 times as long: `1e-130` has 132
//! characters. Measuring it first would slow every read. So a response is written until it passes
//! its bound. Only then are its items measured, and those that fit are written again.

use std::cell::RefCell;
use std::io;

use items::EncodedItem;
use items::limits::MAX_ENCODED_ITEM_BYTES;
use serde::{Serialize, Serializer};

use crate::Error;

/// The JSON of a page with several items. It fits into the gRPC messages of every release.
pub(crate) const MAX_PAGE_JSON_BYTES: usize = 15 << 20;
/// The JSON of any other read. Each item fits, and so does a full batch of ordinary ones.
pub(crate) const MAX_JSON_BYTES: usize = 60 << 20;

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
    to_json_within(response, items, usize::MAX).unwrap_or_default()
}

/// The body of a read that can't leave items for a later request.
pub(crate) fn to_json_or_refuse(response: &impl Serialize) -> Result<Vec<u8>, Error> {
    to_json_within(response, [], MAX_JSON_BYTES).ok_or_else(too_long)
}

/// A read's items don't fit into its response.
pub(crate) fn too_long() -> Error {
    Error::validation(format!(
        "The response would have more than {} MiB of JSON. Read fewer items or attributes",
        MAX_JSON_BYTES >> 20
    ))
}

/// Says of one item after the other whether it still fits into a response. It is for responses with
/// several outcomes, which a refusal would hide. Small items count as if they had the longest JSON.
pub(crate) fn room_for_items() -> impl FnMut(&EncodedItem) -> bool {
    const SMALL_BYTES: usize = 2048;
    const LONGEST_JSON: usize = 68;
    let mut room = MAX_JSON_BYTES;
    move |item| {
        let item = item.as_bytes();
        let bytes = if item.len() <= SMALL_BYTES {
            item.len() * LONGEST_JSON
        } else {
            json_bytes(item)
        };
        room.checked_sub(bytes)
            .inspect(|left| room = *left)
            .is_some()
    }
}

/// A response's body, unless an item ends beyond `most` bytes.
pub(crate) fn to_json_within<'a>(
    response: &impl Serialize,
    items: impl IntoIterator<Item = &'a ItemJson>,
    most: usize,
) -> Option<Vec<u8>> {
    let items = items.into_iter().map(|it| it.0.as_bytes());
    let bytes: usize = items.map(|it| items::json::usual_length(it)).sum();
    let body = RefCell::new(Vec::with_capacity(128 + bytes));
    let formatter = Items { body: &body, most };
    let mut serializer = serde_json::Serializer::with_formatter(Buffer(&body), formatter);
    // Only the bound can fail: no response has a map with other names than strings.
    let written = response.serialize(&mut serializer);
    written.ok().map(|()| body.take())
}

/// The length of an encoded item's JSON, with a comma. It holds only one attribute's at a time.
pub(crate) fn json_bytes(item: &[u8]) -> usize {
    let (item, mut json) = (EncodedItem::from_bytes(item.to_vec().into()), Vec::new());
    let lengths = item.iter().map(|attribute| {
        let alone = EncodedItem::of_values(std::iter::once(attribute));
        json.clear();
        crate::item_file::write(alone.as_bytes(), &mut json);
        json.len() - 1
    });
    2 + lengths.sum::<usize>().max(1)
}

/// How many parts of these lengths fit into `most` bytes. At least one, so that a reader advances.
pub(crate) fn fitting(lengths: impl Iterator<Item = usize>, most: usize) -> usize {
    let mut sum = 0;
    let parts = lengths.take_while(|length| {
        sum += *length;
        sum <= most
    });
    parts.count().max(1)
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

struct Items<'a> {
    body: &'a RefCell<Vec<u8>>,
    most: usize,
}

impl serde_json::ser::Formatter for Items<'_> {
    fn write_byte_array<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        item: &[u8],
    ) -> io::Result<()> {
        // The columns of a `SELECT` can repeat a value, so a row can be far larger than any item.
        if item.len() > MAX_ENCODED_ITEM_BYTES && json_bytes(item) > self.most {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        let mut body = self.body.borrow_mut();
        crate::item_file::write(item, &mut body);
        if body.len() > self.most {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use items::Value;

    use super::*;
    use crate::key::tests::item;

    /// An item with just under this many MiB of JSON.
    pub(crate) fn tiny_numbers(mebibytes: usize) -> EncodedItem {
        let list = vec![Value::N("1e-130".parse().unwrap()); mebibytes * 7400];
        EncodedItem::encode(&std::iter::once(("l".to_owned(), Value::L(list))).collect())
    }

    #[test]
    fn an_item_is_measured_as_it_is_written() {
        for text in ["{}", r#"{"a":{"N":"1e-9"},"b":{"L":[{"S":"\n"}]}}"#] {
            let written = to_json(&ItemJson(item(text)));
            assert_eq!(json_bytes(item(text).as_bytes()), written.len() + 1);
        }
    }

    #[test]
    fn the_first_part_always_fits() {
        let counts = [1, 9, 10].map(|most| fitting([5, 5, 5].into_iter(), most));
        assert_eq!(counts, [1, 1, 2]);
    }

    #[test]
    fn a_cancelled_transaction_keeps_all_reasons_and_the_items_that_fit() {
        let items = [16, 16, 16, 16, 0].map(|it| tiny_numbers(it).into_bytes());
        let error = crate::transaction::canceled(model::Rejected {
            reasons: vec![Some(model::CancellationReason::ConditionFailed); 5],
            items: (0..).zip(items).collect(),
        });
        let crate::Exception::TransactionCanceled(reasons) = error.exception else {
            panic!("{error}");
        };
        let have_items: Vec<_> = reasons.iter().map(|it| it.item.is_some()).collect();
        assert_eq!(have_items, [true, true, true, false, true]);
    }

    #[test]
    fn a_read_without_pages_is_refused_beyond_the_bound() {
        let error = to_json_or_refuse(&vec![ItemJson(tiny_numbers(1)); 61]).unwrap_err();
        assert!(error.message.contains("60 MiB of JSON"), "{error}");
    }
}
