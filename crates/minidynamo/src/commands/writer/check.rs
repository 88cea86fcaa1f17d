//! Checks a line of the input against the table and the command.

use dynamodb::json::Json;
use items::{EncodedItem, KeySchema};
use model::limits::MAX_ITEM_BYTES;
use serde_json::Value;
use transfer::changes::{BOTH_IMAGES, Export, NEW_IMAGE};

use super::change::{Change, MIXED, ORIGINS, UNCERTAIN, WHOLE_ITEM};
use super::target::Target;
use super::{Direction, shown};

const MEMBERS: [&str; 4] = ["Metadata", "Keys", "OldImage", "NewImage"];

pub(super) struct Checker<'a> {
    pub(super) target: &'a Target,
    pub(super) direction: Direction,
    pub(super) from_table: Option<&'a str>,
    pub(super) overwrites: bool,
}

/// A line that has passed.
pub(super) struct Checked {
    pub(super) change: Change,
    /// The number of lines in the list that it comes from, if it names that.
    pub(super) list_length: Option<u64>,
}

impl Checker<'_> {
    /// `export` is the export whose file has the line.
    pub(super) fn check(&self, text: &str, export: Option<&Export>) -> Result<Checked, String> {
        let line =
            Json::parse(text.as_bytes()).map_err(|error| format!("can't read it: {error}"))?;
        if line.get("Keys").is_none() {
            return Err("it has no Keys: give whole lines of `minidynamo changes`".to_owned());
        }
        check_members(&line)?;
        let mut change = Change::parse(&line, &self.target.schema)?;
        let list_length = change.metadata["LineCount"]["N"]
            .as_str()
            .and_then(|it| it.parse().ok());
        change.metadata = self.metadata(&change.metadata, export)?;
        self.check_images(&change, export.is_some())?;
        Ok(Checked {
            change,
            list_length,
        })
    }

    /// Fails unless the command can write lines of this view.
    pub(super) fn check_view(&self, view: &str) -> Result<(), String> {
        match (view, self.direction) {
            (BOTH_IMAGES, _) => Ok(()),
            (NEW_IMAGE, Direction::Forward) if self.overwrites => Ok(()),
            (NEW_IMAGE, Direction::Forward) => Err(format!(
                "the view `{NEW_IMAGE}` has no old images to compare: add --overwrite, which replaces the items whatever they are"
            )),
            _ => Err(format!(
                "the view `{}` has no old images: use {BOTH_IMAGES}, or `minidynamo changes`",
                shown(view)
            )),
        }
    }

    /// The `Metadata` for the plan.
    fn metadata(&self, given: &Value, export: Option<&Export>) -> Result<Value, String> {
        let text = |name: &str| given[name]["S"].as_str();
        let view = text("View").or(export.map(|it| it.view.as_str()));
        let id = text("TableId").or(export.map(|it| it.table_id.as_str()));
        let name = text("TableName").or(export.map(|it| it.table.as_str()));
        let (Some(view), Some(id), Some(name)) = (view, id, name) else {
            return Err(lacking([
                ("View", view),
                ("TableId", id),
                ("TableName", name),
            ]));
        };
        self.check_view(view)?;
        if id != self.target.id && self.from_table != Some(name) {
            let name = shown(name);
            return Err(format!(
                "it is from another table, {name} with the id {}: if you mean that, add --from-table {}",
                shown(id),
                texts::shell_word(&name)
            ));
        }
        let mut metadata = Change::metadata_of(id, name, view);
        for name in ORIGINS
            .into_iter()
            .chain(["EventName", MIXED, UNCERTAIN, WHOLE_ITEM])
        {
            if let Some(value) = given.get(name) {
                metadata[name] = value.clone();
            }
        }
        Ok(metadata)
    }

    fn check_images(&self, change: &Change, is_of_export: bool) -> Result<(), String> {
        let event = change.metadata["EventName"]["S"].as_str();
        let has_lost_old = matches!(event, Some("MODIFY" | "REMOVE")) && change.old.is_none();
        let has_lost_new = matches!(event, Some("INSERT" | "MODIFY")) && change.new.is_none();
        let wanted_size = change.wanted(self.direction).map_or(0, EncodedItem::size);
        let problem = match self.direction {
            Direction::Backward if has_lost_old => {
                "it has lost its OldImage, so its item would be deleted"
            }
            Direction::Forward if has_lost_new => {
                "it has lost its NewImage, so its item would be deleted"
            }
            _ if change.paths.is_some() && (!change.is_update() || change.is_blind()) => {
                "its Metadata names Paths, but it lacks an image"
            }
            // In an export, this stands for an item that came and went.
            _ if change.old.is_none()
                && change.new.is_none()
                && !is_of_export
                && !change.is_blind() =>
            {
                "it has neither OldImage nor NewImage: give whole lines of `minidynamo changes`"
            }
            // The router knows which plain values of gRPC may be larger.
            _ if wanted_size > MAX_ITEM_BYTES && self.target.schema != KeySchema::plain() => {
                "its item is larger than 400 KB"
            }
            _ => return Ok(()),
        };
        Err(problem.to_owned())
    }
}

/// Names each of these members of `Metadata` that has no value.
fn lacking(members: [(&str, Option<&str>); 3]) -> String {
    let missing = members.iter().filter(|(_, value)| value.is_none());
    let names: Vec<_> = missing.map(|(name, _)| *name).collect();
    format!(
        "its Metadata lacks {}: give lines of `minidynamo changes`, or an export's folder with \
         manifest-summary.json; lines of your own need each as {{\"S\": ...}}, with the View \
         {BOTH_IMAGES} and the TableId of `minidynamo describe-table`",
        names.join(", ")
    )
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
