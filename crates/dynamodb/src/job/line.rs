//! The lines of exports in Ion, and those of incremental exports.

use std::io::Write as _;

use items::EncodedItem;
use items::encoded::Builder;

use super::ion::{self, separated};
use crate::item_file;

/// What a period has done to one item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemChange {
    /// Its key attributes.
    pub keys: EncodedItem,
    /// The time of its last write in the period.
    pub millis: u64,
    /// The item at the start. `None` if there was none, or if the view omits it.
    pub old: Option<EncodedItem>,
    /// The item at the end.
    pub new: Option<EncodedItem>,
}

/// Appends the line of a full export in Ion, without its end.
pub fn write_ion_item(item: &EncodedItem, out: &mut Vec<u8>) {
    out.extend_from_slice(b"$ion_1_0 {Item:");
    ion::write(item, out);
    out.push(b'}');
}

impl ItemChange {
    /// The size of its images as DynamoDB counts it, and at least that of its keys.
    pub fn size(&self) -> usize {
        let images = self.old.iter().chain(&self.new).map(EncodedItem::size);
        images.sum::<usize>().max(self.keys.size())
    }

    /// Appends its line in DynamoDB's JSON, without the end. `Metadata` gets the texts in `more` too.
    pub fn write_json(&self, more: &[(&str, &str)], out: &mut Vec<u8>) {
        out.push(b'{');
        separated(self.members(more), out, |(name, item), out| {
            let _ = write!(out, "\"{name}\":");
            item_file::write(item.as_bytes(), out);
        });
        out.push(b'}');
    }

    /// The same in Ion.
    pub fn write_ion(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"$ion_1_0 {Record:{");
        separated(self.members(&[]), out, |(name, item), out| {
            let _ = write!(out, "{name}:");
            ion::write(&item, out);
        });
        out.extend_from_slice(b"}}");
    }

    fn members(&self, more: &[(&str, &str)]) -> impl Iterator<Item = (&'static str, EncodedItem)> {
        let mut metadata = Builder::default();
        for (name, text) in more {
            metadata.name(name);
            metadata.text(text);
        }
        metadata.name("WriteTimestampMicros");
        metadata.number(&self.millis.saturating_mul(1000).into());
        let members = [
            ("Metadata", metadata.finish_item()),
            ("Keys", Some(self.keys.clone())),
            ("OldImage", self.old.clone()),
            ("NewImage", self.new.clone()),
        ];
        members
            .into_iter()
            .filter_map(|(name, item)| Some((name, item?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_omits_the_image_that_its_item_lacks() {
        let item = crate::key::tests::item(r#"{"id":{"S":"a"}}"#);
        let insert = ItemChange {
            keys: item.clone(),
            millis: 17,
            old: None,
            new: Some(item),
        };
        let mut json = Vec::new();
        insert.write_json(&[], &mut json);
        assert_eq!(
            String::from_utf8(json).unwrap(),
            r#"{"Metadata":{"WriteTimestampMicros":{"N":"17000"}},"Keys":{"id":{"S":"a"}},"NewImage":{"id":{"S":"a"}}}"#
        );
        let delete = ItemChange {
            old: insert.new.clone(),
            new: None,
            ..insert
        };
        let mut ion = Vec::new();
        delete.write_ion(&mut ion);
        assert_eq!(
            String::from_utf8(ion).unwrap(),
            r#"$ion_1_0 {Record:{Metadata:{WriteTimestampMicros:17d3},Keys:{id:"a"},OldImage:{id:"a"}}}"#
        );
    }
}
