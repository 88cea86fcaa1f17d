//! A line, as the writer holds it.

use std::collections::BTreeSet;

use dynamodb::item_file;
use dynamodb::json::Json;
use dynamodb::replace::paths;
use items::{EncodedItem, KeySchema, Path};
use model::Key;
use serde_json::{Value, json};
use transfer::changes::{BOTH_IMAGES, NEW_IMAGE};

use super::{Direction, listed, shown};
use crate::commands::changes::line::Kind;

/// The members of `Metadata` that say when, or by which `bulk`, a change was made.
pub(in crate::commands) const ORIGINS: [&str; 2] = ["WriteTimestampMicros", "BulkId"];
pub(super) const UNCERTAIN: &str = "Uncertain";
pub(super) const WHOLE_ITEM: &str = "WholeItem";
/// A folded line's start has the values of several images, so no item may equal it as a whole.
pub(super) const MIXED: &str = "Mixed";
/// The parts of a folded line. They are not taken from the input.
const PINNED_PARTS: &str = "JournalPaths";

#[derive(Debug, Clone)]
pub(in crate::commands) struct Change {
    /// Without `Paths`. It names table and view also for the line of an export, so that a conflict
    /// is valid input.
    pub(in crate::commands) metadata: Value,
    pub(in crate::commands) key: Key,
    pub(super) keys: EncodedItem,
    pub(super) old: Option<EncodedItem>,
    pub(super) new: Option<EncodedItem>,
    /// The paths to compare and write. `None`: the whole item.
    pub(super) paths: Option<Vec<Path>>,
}

impl Change {
    /// Reads a line's key, images and paths. Its `Metadata` stays as it is.
    pub(super) fn parse(line: &Json<'_>, schema: &KeySchema) -> Result<Self, String> {
        let item = |name: &str, json| {
            let parsed = item_file::parse(json, schema);
            parsed.map_err(|error| format!("{name}: {}", shown(&error.message)))
        };
        let keys = line.get("Keys").ok_or("it has no Keys")?;
        let (key, keys) = item("Keys", keys)?;
        if keys.iter().count() > schema.attributes().count() {
            return Err("Keys has an attribute that is no key of the table".to_owned());
        }
        let image = |name| match line.get(name).map(|it| item(name, it)).transpose()? {
            Some((found, _)) if found != key => Err(format!("{name} has another key than Keys")),
            found => Ok(found.map(|(_, image)| image)),
        };
        let old = image("OldImage")?;
        let new = image("NewImage")?;
        let given = line.get("Metadata");
        let paths = given.and_then(|it| it.get("Paths"));
        let paths = paths.map(|it| listed::parse(it, old.as_ref(), new.as_ref()));
        let members = given.and_then(|it| it.as_object().ok()).unwrap_or_default();
        let others = members.iter().filter(|(name, _)| name != "Paths");
        let metadata = others
            .map(|(name, it)| (name.as_ref(), json!(it)))
            .collect();
        Ok(Self {
            metadata,
            key,
            keys,
            old,
            new,
            paths: paths.transpose()?,
        })
    }

    /// The line of `bulk` for an item that it has read. `None` if the statement changes nothing.
    /// `changed` has the paths that the statement sets or removes.
    pub(in crate::commands) fn planned(
        metadata: &Value,
        schema: &KeySchema,
        (key, old): (Key, EncodedItem),
        new: Option<EncodedItem>,
        changed: &[Path],
    ) -> Option<Self> {
        let mut change = Self {
            metadata: metadata.clone(),
            key,
            keys: keys_of(&old, schema),
            old: Some(old),
            new,
            paths: None,
        };
        let event = if change.is_update() {
            "MODIFY"
        } else {
            "REMOVE"
        };
        change.metadata["EventName"] = json!({ "S": event });
        if change.is_update() {
            change.paths = Some(change.differing(changed));
        }
        (change.old != change.new).then_some(change)
    }

    /// The `Metadata` that every line has.
    pub(in crate::commands) fn metadata_of(table_id: &str, table: &str, view: &str) -> Value {
        json!({ "TableId": { "S": table_id }, "TableName": { "S": table }, "View": { "S": view } })
    }

    /// Whether its view has no old images, so that there is nothing to compare.
    pub(super) fn is_blind(&self) -> bool {
        self.metadata["View"]["S"] != BOTH_IMAGES
    }

    /// Notes that an earlier write of the line may have been applied.
    pub(in crate::commands) fn mark_uncertain(&mut self) {
        self.metadata[UNCERTAIN] = json!({ "BOOL": true });
    }

    pub(in crate::commands) fn is_uncertain(&self) -> bool {
        self.metadata[UNCERTAIN]["BOOL"] == true
    }

    /// Notes that the user has chosen the whole item, so that a file of conflicts needs no flag.
    pub(super) fn choose_whole_item(&mut self) {
        self.paths = None;
        self.metadata[WHOLE_ITEM] = json!({ "BOOL": true });
    }

    /// Whether it says what to write: some paths, or the whole item.
    pub(super) fn is_chosen(&self) -> bool {
        self.paths.is_some() || self.metadata[WHOLE_ITEM]["BOOL"] == true
    }

    pub(super) fn is_update(&self) -> bool {
        self.old.is_some() && self.new.is_some()
    }

    /// Whether it expects that there is no item.
    pub(super) fn inserts(&self, direction: Direction) -> bool {
        self.expected(direction).is_none() && !self.is_blind()
    }

    pub(super) fn kind(&self) -> Kind {
        match &self.new {
            Some(_) if self.metadata["View"]["S"] == NEW_IMAGE => Kind::Update,
            None => Kind::Delete,
            new => Kind::of(self.old.as_ref(), new.as_ref()),
        }
    }

    /// The image that the item should have before the write.
    pub(super) fn expected(&self, direction: Direction) -> Option<&EncodedItem> {
        match direction {
            Direction::Backward => self.new.as_ref(),
            Direction::Forward => self.old.as_ref(),
        }
    }

    /// The image with which the write compares the item. No item is replaced for a [`MIXED`] one.
    pub(super) fn accepted(&self, direction: Direction) -> Option<&EncodedItem> {
        if self.paths.is_none() && self.metadata[MIXED]["BOOL"] == true {
            return self.wanted(direction);
        }
        self.expected(direction)
    }

    /// The image that the item gets.
    pub(super) fn wanted(&self, direction: Direction) -> Option<&EncodedItem> {
        match direction {
            Direction::Backward => self.old.as_ref(),
            Direction::Forward => self.new.as_ref(),
        }
    }

    /// See [`paths::differences`]. Empty unless it is an update.
    pub(super) fn differences(&self) -> Vec<Path> {
        let images = self.old.as_ref().zip(self.new.as_ref());
        images.map_or_else(Vec::new, |(old, new)| paths::differences(old, new))
    }

    /// The paths that the journal marks, in order. Unless they are pinned, they are its differences.
    pub(super) fn parts(&self) -> Vec<Path> {
        let Some(pinned) = self.metadata[PINNED_PARTS]["L"].as_array() else {
            return self.differences();
        };
        let parse = |text: &Value| paths::parse(text["S"].as_str()?).ok();
        // Without parts, the line has one mark.
        let parts: Option<_> = pinned.iter().map(parse).collect();
        parts.unwrap_or_default()
    }

    /// Makes the line of a plan keep these parts, although its images change.
    pub(super) fn pin_parts(&mut self, parts: &[Path]) {
        let texts = parts.iter().map(|it| json!({ "S": paths::text(it) }));
        self.metadata[PINNED_PARTS] = json!({ "L": texts.collect::<Value>() });
    }

    /// Whether its images differ in more paths than a request can list.
    pub(super) fn is_wide(&self) -> bool {
        let images = self.old.as_ref().zip(self.new.as_ref());
        images.is_some_and(|(old, new)| paths::few_differences(old, new).is_none())
    }

    /// Those of these paths at which its images differ. Empty unless it is an update.
    pub(super) fn differing(&self, chosen: &[Path]) -> Vec<Path> {
        let (Some(old), Some(new)) = (&self.old, &self.new) else {
            return Vec::new();
        };
        let old = only(old, chosen.iter()).decode();
        let new = only(new, chosen.iter()).decode();
        let differs = |path: &&Path| paths::get(&old, path) != paths::get(&new, path);
        chosen.iter().filter(differs).cloned().collect()
    }

    /// Whether this item equals the new image at the line's paths.
    pub(in crate::commands) fn has_new_values(&self, item: &EncodedItem) -> bool {
        let (Some(new), Some(chosen)) = (&self.new, &self.paths) else {
            return self.new.as_ref() == Some(item);
        };
        let new = new.decode();
        let item = item.decode();
        chosen
            .iter()
            .all(|path| paths::get(&new, path) == paths::get(&item, path))
    }

    pub(in crate::commands) fn shown_key(&self) -> String {
        shown(&text_of(&self.keys))
    }

    /// Its text, as `changes` prints it, without the line's end.
    pub(in crate::commands) fn line(&self) -> String {
        let mut metadata = self.metadata.to_string();
        if let Some(chosen) = &self.paths {
            metadata.pop();
            metadata.extend([r#","Paths":"#, &listed::text(chosen), "}"]);
        }
        let mut line = format!(r#"{{"Metadata":{metadata}"#);
        add_item(&mut line, "Keys", Some(&self.keys));
        add_item(&mut line, "OldImage", self.old.as_ref());
        add_item(&mut line, "NewImage", self.new.as_ref());
        line + "}"
    }
}

/// Adds a member to the text of an object that has one already.
pub(super) fn add_item(object: &mut String, name: &str, item: Option<&EncodedItem>) {
    if let Some(item) = item {
        object.extend([",\"", name, "\":", &text_of(item)]);
    }
}

/// The attributes of an item in which these paths lie.
pub(super) fn only<'a>(item: &EncodedItem, paths: impl Iterator<Item = &'a Path>) -> EncodedItem {
    let names: BTreeSet<_> = paths.map(|it| it.attribute.as_str()).collect();
    EncodedItem::of_values(item.iter().filter(|(name, _)| names.contains(name)))
}

/// An item's key, for a message.
pub(in crate::commands) fn shown_key(item: &EncodedItem, schema: &KeySchema) -> String {
    shown(&text_of(&keys_of(item, schema)))
}

fn keys_of(item: &EncodedItem, schema: &KeySchema) -> EncodedItem {
    let is_key = |name: &str| schema.attributes().any(|it| it.name == name);
    EncodedItem::of_values(item.iter().filter(|(name, _)| is_key(name)))
}

pub(super) fn text_of(item: &EncodedItem) -> String {
    let mut json = Vec::new();
    item_file::write(item.as_bytes(), &mut json);
    String::from_utf8(json).unwrap_or_else(|it| String::from_utf8_lossy(it.as_bytes()).into_owned())
}
