//! Checks the lines of the input against the table, and against each other.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};

use dynamodb::item_file;
use dynamodb::json::Json;
use items::EncodedItem;
use model::Key;
use serde_json::{Value, json};
use transfer::changes::{BOTH_IMAGES, Origin, check_view};

use super::target::Target;

const MEMBERS: [&str; 4] = ["Metadata", "Keys", "OldImage", "NewImage"];
/// Messages show this many characters of a text from the input.
const MAX_SHOWN: usize = 200;

/// A line that has passed.
pub(super) struct Change {
    /// It names table and view also for the line of an export, so that a conflict is valid input.
    metadata: Value,
    keys: EncodedItem,
    pub(super) old: Option<EncodedItem>,
    pub(super) new: Option<EncodedItem>,
}

pub(super) struct Checker<'a> {
    target: &'a Target,
    from_table: Option<&'a str>,
    export: Option<&'a Origin>,
    /// Two hashes of each key so far, because a key can have 3 KB.
    seen: HashSet<[u64; 2]>,
    hasher: RandomState,
}

impl<'a> Checker<'a> {
    pub(super) fn new(
        target: &'a Target,
        from_table: Option<&'a str>,
        export: Option<&'a Origin>,
    ) -> Self {
        Self {
            target,
            from_table,
            export,
            seen: HashSet::new(),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn check(&mut self, text: &str) -> Result<Change, String> {
        let line =
            Json::parse(text.as_bytes()).map_err(|error| format!("can't read it: {error}"))?;
        let keys = line
            .get("Keys")
            .ok_or("it has no Keys: give whole lines of `minidynamo changes`")?;
        check_members(&line)?;
        let metadata = self.metadata(&line)?;
        let (key, keys) = self.item("Keys", keys)?;
        if keys.iter().count() > self.target.schema.attributes().count() {
            return Err("Keys has an attribute that is no key of the table".to_owned());
        }
        let change = Change {
            metadata,
            keys,
            old: self.image(&line, "OldImage", &key)?,
            new: self.image(&line, "NewImage", &key)?,
        };
        // In an export, this stands for an item that came and went.
        if change.old.is_none() && change.new.is_none() && self.export.is_none() {
            return Err(
                "it has neither OldImage nor NewImage: give whole lines of `minidynamo changes`"
                    .to_owned(),
            );
        }
        if !self
            .seen
            .insert([0_u8, 1].map(|salt| self.hasher.hash_one((salt, &key))))
        {
            let key = change.shown_key();
            return Err(format!(
                "the key {key} occurs twice: undo one period at a time, the latest first"
            ));
        }
        Ok(change)
    }

    fn metadata(&self, line: &Json<'_>) -> Result<Value, String> {
        let member = |name: &str| line.get("Metadata")?.get(name);
        let text = |name: &str| member(name)?.get("S")?.as_str().ok();
        let view = text("View").or(self.export.map(|_| BOTH_IMAGES));
        check_view(view.ok_or(
            "its Metadata names no View, so updates could look like inserts: give lines of \
             `minidynamo changes`, or the export's folder with manifest-summary.json",
        )?)?;
        if matches!(text("EventName"), Some("MODIFY" | "REMOVE")) && line.get("OldImage").is_none()
        {
            return Err("it has lost its OldImage, so its item would be deleted".to_owned());
        }
        let id = text("TableId").or(self.export.map(|it| it.id.as_str()));
        let id = id.ok_or("its Metadata has no TableId")?;
        let name = text("TableName").or(self.export.map(|it| it.name.as_str()));
        let name = name.ok_or("its Metadata has no TableName")?;
        if id != self.target.id && self.from_table != Some(name) {
            let name = shown(name);
            return Err(format!(
                "it is from another table, {name} with the id {}: if you mean that, add --from-table {name}",
                shown(id)
            ));
        }
        let mut metadata = json!({ "TableId": { "S": id }, "TableName": { "S": name }, "View": { "S": BOTH_IMAGES } });
        for name in ["EventName", "WriteTimestampMicros"] {
            if let Some(value) = member(name) {
                metadata[name] = serde_json::to_value(value).unwrap_or_default();
            }
        }
        Ok(metadata)
    }

    fn image(&self, line: &Json<'_>, name: &str, key: &Key) -> Result<Option<EncodedItem>, String> {
        let Some(image) = line.get(name) else {
            return Ok(None);
        };
        let (found, item) = self.item(name, image)?;
        if found != *key {
            return Err(format!("{name} has another key than Keys"));
        }
        Ok(Some(item))
    }

    fn item(&self, name: &str, json: &Json<'_>) -> Result<(Key, EncodedItem), String> {
        let parsed = item_file::parse(json, &self.target.schema);
        parsed.map_err(|error| format!("{name}: {}", shown(&error.message)))
    }
}

/// A misspelt or hidden `OldImage` would turn an update into an insert, whose item gets deleted.
fn check_members(line: &Json<'_>) -> Result<(), String> {
    let members = line.as_object().map_err(|error| error.message)?;
    for (index, (name, _)) in members.iter().enumerate() {
        if !MEMBERS.contains(&&**name) {
            return Err(format!(
                "`{}` is unknown: a line has only {}",
                shown(name),
                MEMBERS.join(", ")
            ));
        }
        if members[..index].iter().any(|(other, _)| other == name) {
            return Err(format!("it has {name} twice"));
        }
    }
    Ok(())
}

/// The beginning of a text from the input, on one line.
pub(super) fn shown(text: &str) -> String {
    let mut shown = String::new();
    let mut characters = text.chars();
    for character in characters.by_ref().take(MAX_SHOWN) {
        if character.is_control() {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown.extend(characters.next().map(|_| '…'));
    shown
}

impl Change {
    pub(super) fn shown_key(&self) -> String {
        let mut json = Vec::new();
        item_file::write(self.keys.as_bytes(), &mut json);
        shown(&String::from_utf8_lossy(&json))
    }

    /// Its line as `changes` prints it.
    pub(super) fn line(&self) -> Vec<u8> {
        let mut line = format!(r#"{{"Metadata":{}"#, self.metadata).into_bytes();
        for (start, item) in [
            (r#","Keys":"#, Some(&self.keys)),
            (r#","OldImage":"#, self.old.as_ref()),
            (r#","NewImage":"#, self.new.as_ref()),
        ] {
            if let Some(item) = item {
                line.extend_from_slice(start.as_bytes());
                item_file::write(item.as_bytes(), &mut line);
            }
        }
        line.extend_from_slice(b"}\n");
        line
    }
}
