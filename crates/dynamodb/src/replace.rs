//! `ReplaceItem` and `PatchItem`, our own operations behind `minidynamo undo`, `apply` and `bulk`.
//!
//! No expression can say "the whole item is unchanged". So for `ReplaceItem`, the router reads the
//! item, compares it, and writes on condition that the item still has the version that it has read.
//!
//! `PatchItem` changes only some [paths], on a condition that covers only these. So writes to other
//! attributes don't hold it up. The router reads the item only to explain a failed condition. A
//! patch that is too large for a condition goes the way of `ReplaceItem`. So does one without a list
//! of paths, which takes all differences of its images.
//!
//! An *insert* is an entry of a [batch] that expects no item. The router puts the item on condition that
//! its key is free, and reads only if that fails. So an absent item costs what a put costs.
//!
//! Values can't show whose write has changed an item. So a request may name its [`RequestId`]. Its
//! shard then applies it once, and tells a repetition what became of the first attempt.

pub mod batch;
mod merge;
mod patch;
pub mod paths;

use items::{Encoded, EncodedItem, KeySchema, Op, Path, Program, UpdateError};
use model::{
    Action, Condition, Consistency, Features, Image, RequestId, Table, TableName, Update,
    VersionedValue, Write, limits,
};
use serde::{Deserialize, Serialize};

use self::patch::Patch;
use crate::attribute::too_large;
use crate::cost::Wanted;
use crate::json::Json;
use crate::read::GetItem;
use crate::write::{Change, WriteItem};
use crate::{Error, Exception, attribute, index, job, key, member, table, table_name};

/// No item has this version.
pub const NEVER: Condition = Condition::VersionIs(u64::MAX);

/// A request of either operation, or an insert.
#[derive(Debug, Clone)]
pub struct ReplaceItem {
    /// Policies judge a whole item as this read and this write, and a patch as the write alone.
    pub(crate) get: GetItem,
    pub(crate) write: WriteItem,
    /// `None` for an insert, which takes whichever table has the name.
    table_id: Option<String>,
    extent: Extent,
    /// It only says what it would do.
    pub is_dry_run: bool,
    /// The identity of all its attempts.
    pub id: Option<RequestId>,
    /// An earlier attempt with this identity may have been applied.
    pub is_repeated: bool,
}

/// How much of the item a request compares and writes.
#[derive(Debug, Clone)]
enum Extent {
    Whole {
        /// `None` stands for "no item".
        expected: Option<EncodedItem>,
        /// The wanted item could be a plain value of gRPC.
        is_plain_value: bool,
        /// It also replaces an item that differs from the expected one.
        overwrites: bool,
    },
    Paths(Patch),
}

/// What has become of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Outcome {
    /// It has written, or a dry run would.
    Replaced,
    /// The item has the wanted values.
    Unchanged,
    /// The item has neither the expected values nor the wanted ones.
    Conflict,
}

/// The body of the response.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Response {
    /// What has become of the request.
    pub outcome: Outcome,
    /// It is there if the request has an identity.
    #[serde(flatten)]
    pub issuing: Option<Issuing>,
}

/// What a caller must know to choose and repeat identities.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Issuing {
    /// The router's clock.
    pub now_millis: u64,
    /// Callers with policies have their own identities. Equal ones match only within a scope.
    pub scope: u32,
}

/// What to do with the item that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing, for this reason.
    Leave(Outcome),
    /// This write, whose condition is that the item has not changed since.
    Replace(Write),
}

impl ReplaceItem {
    /// `ReplaceItem`. A missing `ExpectedItem` or `Item` stands for "no item".
    pub fn whole(request: &Json<'_>) -> Result<Self, Error> {
        Self::whole_in(table_name::parse(request)?, request)
    }

    /// `PatchItem`
    pub fn patch(request: &Json<'_>) -> Result<Self, Error> {
        Self::patch_in(table_name::parse(request)?, request)
    }

    fn whole_in(table: TableName, request: &Json<'_>) -> Result<Self, Error> {
        check_member_sizes(request)?;
        let item = |name| request.get(name).map(attribute::parse_item).transpose();
        let wanted = item("Item")?;
        let is_plain_value = wanted.as_ref().is_some_and(job::is_plain_value);
        let extent = Extent::Whole {
            expected: item("ExpectedItem")?,
            is_plain_value,
            overwrites: member::flag(request, "Overwrite")?,
        };
        let mut parsed = Self::with_common_members(table, request, extent)?;
        if let Some(wanted) = wanted {
            parsed.write.change = Change::Put;
            parsed.write.item = wanted;
        }
        Ok(parsed)
    }

    fn patch_in(table: TableName, request: &Json<'_>) -> Result<Self, Error> {
        check_member_sizes(request)?;
        let patch = Patch::parse(request, member::flag(request, "Overwrite")?)?;
        let key = attribute::parse_item(member::required(request, "Key")?)?;
        let condition = patch.condition(key.iter().next().map_or("", |(name, _)| name));
        let update = patch.update();
        let mut parsed = Self::with_common_members(table, request, Extent::Paths(patch))?;
        parsed.write.change = Change::Update(update);
        parsed.write.condition = condition;
        Ok(parsed)
    }

    /// An insert has only `Item`. It would not heed a member such as `DryRun`, so it refuses others.
    fn insert(table: TableName, request: &Json<'_>) -> Result<Self, Error> {
        let json = member::required(request, "Item")?;
        if request.as_object()?.len() > 1 {
            return Err(Error::validation("InsertItem takes only Item"));
        }
        let item = attribute::parse_item(json)?;
        let extent = Extent::Whole {
            expected: None,
            is_plain_value: job::is_plain_value(&item),
            overwrites: false,
        };
        let mut parsed = Self::deleting(table, item, extent);
        parsed.write.change = Change::Put;
        Ok(parsed)
    }

    /// Reads what both operations have. Its write deletes the item.
    fn with_common_members(
        table: TableName,
        request: &Json<'_>,
        extent: Extent,
    ) -> Result<Self, Error> {
        let key = attribute::parse_item(member::required(request, "Key")?)?;
        let id = request.get("RequestId");
        Ok(Self {
            table_id: Some(member::required(request, "TableId")?.as_str()?.to_owned()),
            is_dry_run: member::flag(request, "DryRun")?,
            id: id.map(request_id).transpose()?,
            is_repeated: id.map_or(Ok(false), |it| member::flag(it, "IsRepeated"))?,
            ..Self::deleting(table, key, extent)
        })
    }

    /// A request without options, whose write deletes the item.
    fn deleting(table: TableName, key: EncodedItem, extent: Extent) -> Self {
        Self {
            write: WriteItem {
                table: table.clone(),
                change: Change::Delete,
                item: key.clone(),
                condition: Program::default(),
                image: Image::None,
                return_failed: false,
                is_legacy_update: false,
                wanted: Wanted::default(),
            },
            get: GetItem {
                table,
                consistency: Consistency::Strong,
                key,
                projection: None,
                capacity: Wanted::default().capacity,
            },
            table_id: None,
            extent,
            is_dry_run: false,
            id: None,
            is_repeated: false,
        }
    }

    /// The table's name.
    pub fn table(&self) -> &TableName {
        &self.get.table
    }

    pub(crate) fn is_patch(&self) -> bool {
        matches!(self.extent, Extent::Paths(_))
    }

    pub(crate) fn is_insert(&self) -> bool {
        self.table_id.is_none()
    }

    /// Whether its [write](Self::write) has the whole condition, and goes out before any read.
    pub fn writes_first(&self, write: &Write, features: &Features) -> bool {
        match &self.extent {
            _ if self.is_dry_run => false,
            Extent::Paths(patch) => {
                patch.has_few_paths() && self.write.condition.check_condition().is_ok()
            }
            // An item that does not fit an index may equal one that the table had before that index.
            Extent::Whole { .. } => self.is_insert() && index::check(write, features).is_ok(),
        }
    }

    /// The write. That of `ReplaceItem` has no condition yet. Fails unless the request fits this table.
    pub fn write(&self, table: &Table) -> Result<Write, Error> {
        if (self.table_id.as_ref()).is_some_and(|id| *id != table::uuid(table.id)) {
            let message = format!(
                "table {} has another TableId: it was deleted and created again",
                table.name
            );
            return Err(Error::new(Exception::ResourceNotFound, message));
        }
        let schema = &table.settings.schema;
        let Extent::Whole {
            expected,
            is_plain_value,
            ..
        } = &self.extent
        else {
            return self.write.write(schema);
        };
        let may_be_larger = *is_plain_value && *schema == KeySchema::plain();
        if self.write.item.size() > limits::MAX_ITEM_BYTES && !may_be_larger {
            return Err(too_large());
        }
        let mut write = self.write.write(schema)?;
        if self.is_insert() {
            if !mutant!(InsertWithoutCondition) {
                write.condition = Condition::NotExists;
            }
            return Ok(write);
        }
        let of_expected = expected
            .as_ref()
            .map(|it| key::of_item(it, schema))
            .transpose()?;
        if self.get.key(schema)? != write.key || of_expected.is_some_and(|it| it != write.key) {
            return Err(Error::validation(
                "Key, Item and ExpectedItem must have the same key",
            ));
        }
        Ok(write)
    }

    /// Compares values, not their text: equal items have equal encodings. `write` is the request's.
    pub fn judge(&self, write: &Write, found: Option<&VersionedValue>) -> Result<Verdict, Error> {
        let present = found.map(|it| EncodedItem::from_bytes(it.value.clone()));
        let action = match (&self.extent, &present) {
            (Extent::Paths(_), None) => return Ok(Verdict::Leave(Outcome::Conflict)),
            (Extent::Paths(patch), Some(present)) => match patch.apply(present)? {
                Ok(item) if item.size() > limits::MAX_ITEM_BYTES => {
                    return Err(Error::update_failed(UpdateError::TooLarge));
                }
                Ok(item) => Action::Put(item.into_bytes()),
                Err(outcome) => return Ok(Verdict::Leave(outcome)),
            },
            (
                Extent::Whole {
                    expected,
                    overwrites,
                    ..
                },
                _,
            ) => {
                let wanted = (self.write.change == Change::Put).then_some(&self.write.item);
                if present.as_ref() == wanted {
                    return Ok(Verdict::Leave(Outcome::Unchanged));
                }
                if present != *expected && !overwrites {
                    return Ok(Verdict::Leave(Outcome::Conflict));
                }
                write.action.clone()
            }
        };
        Ok(Verdict::Replace(Write {
            key: write.key.clone(),
            action,
            condition: found.map_or(Condition::NotExists, |it| Condition::VersionIs(it.version)),
            returns: None,
        }))
    }

    /// Turns the put of a [`Verdict`] into an update of the attributes that it changes in `found`.
    /// Unlike a put, an update may keep a value that an index has left out.
    pub fn as_update(&self, put: &Write, found: &VersionedValue) -> Option<Write> {
        let Action::Put(wanted) = &put.action else {
            return None;
        };
        let present = EncodedItem::from_bytes(found.value.clone());
        let wanted = EncodedItem::from_bytes(wanted.clone());
        let mut program = Program::default();
        for (name, pair) in merge::differing(&present, &wanted) {
            let path = Path::attribute(name);
            match pair.wanted.map(|it| Encoded::from(&it.to_value())) {
                Some(value) => program.0.extend([Op::Value(value), Op::Set(path)]),
                None => program.0.push(Op::Remove(path)),
            }
        }
        program.check_update().ok()?;
        let key = self.get.key.as_bytes().clone();
        Some(Write {
            action: Action::Update(Update { key, program }),
            ..put.clone()
        })
    }

    /// The body of the response.
    pub fn response(&self, outcome: Outcome, issuing: Issuing) -> Vec<u8> {
        crate::body::to_json(&Response {
            outcome,
            issuing: self.id.map(|_| issuing),
        })
    }
}

/// Refuses a member with more values than an item can have, before they take memory. Each object in
/// an item's JSON counts at least one byte of the item's size.
fn check_member_sizes(request: &Json<'_>) -> Result<(), Error> {
    fn objects(json: &Json<'_>) -> usize {
        match json {
            Json::Object(members) => 1 + members.iter().map(|(_, it)| objects(it)).sum::<usize>(),
            Json::Array(elements) => elements.iter().map(objects).sum(),
            _ => 0,
        }
    }
    let mut members = request.as_object()?.iter();
    if members.any(|(_, it)| objects(it) > limits::MAX_ITEM_BYTES) {
        return Err(too_large());
    }
    Ok(())
}

fn request_id(id: &Json<'_>) -> Result<RequestId, Error> {
    let token = u128::from_str_radix(member::required(id, "Token")?.as_str()?, 16);
    let millis = member::required(id, "IssuedAtMillis")?.as_integer("Long")?;
    let (Ok(token), Ok(issued_millis)) = (token, u64::try_from(millis)) else {
        return Err(Error::validation(
            "RequestId needs a Token of 32 hexadecimal digits, and IssuedAtMillis since 1970",
        ));
    };
    Ok(RequestId {
        issued_millis,
        client: (token >> 64) as u64,
        sequence: token as u64,
    })
}
