//! What a request on items says, and the condition keys that this gives with a table's record.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use items::{EncodedItem, KeyAttribute, Kind, Number, Op, Program, Value};
use model::Image;
use policy::{Context, Policies};

use crate::OperationName;
use crate::capacity::Detail;

/// The condition keys for the attributes of a partition key. Only an index has more than one.
/// A policy's `FirstPartitionKeyValues` is read as `LeadingKeys`.
const PARTITION_KEYS: [&str; 4] = [
    "dynamodb:LeadingKeys",
    "dynamodb:SecondPartitionKeyValues",
    "dynamodb:ThirdPartitionKeyValues",
    "dynamodb:FourthPartitionKeyValues",
];

/// The most attributes that are tried as the partition key of a table that does not exist.
const MAX_GUESSES: usize = 16;

/// What a request says about the items of one table.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    pub(super) keys: Keys,
    /// The top-level attributes that it uses, besides those in [`Keys::Items`].
    pub(super) names: Vec<String>,
    /// Only for a read.
    pub(super) select: Option<&'static str>,
    /// Only for a write: what it returns, and whether a failed condition returns the item.
    pub(super) returns: Option<(Image, bool)>,
    /// It is the `SELECT` of an `ExecuteStatement`.
    pub(super) is_selection: bool,
    pub(super) capacity: Detail,
    pub(super) enclosing: Option<OperationName>,
}

/// How a request names its partition keys. Only the table's record tells which attribute that is.
#[derive(Debug, Clone, Default)]
pub(super) enum Keys {
    /// It names none and reads everything.
    #[default]
    Scan,
    /// Whole items or their keys.
    Items(Vec<EncodedItem>),
    /// The attributes that must equal a value.
    Equal(Vec<(String, Value)>),
    /// The attributes whose values a `SELECT` lists. It scans unless the partition key is there.
    Listed(Vec<(String, Vec<Value>)>),
    /// The bytes of a plain value's key.
    Plain(Bytes),
    /// The value as a policy would have it. `None`: it is not known.
    Given(Option<String>),
}

/// The partition keys that a request reaches.
#[derive(Debug)]
pub(super) enum Reach {
    Everything,
    /// The values of each attribute of the partition key.
    Values(Vec<Vec<String>>),
    /// They can't be derived. That is not the same as none: an absent key satisfies `ForAllValues`.
    Unknown,
}

impl Keys {
    /// What the request reaches if the partition key has these attributes.
    pub(super) fn reach(&self, partition: &[KeyAttribute]) -> Reach {
        let is_scan = match self {
            Self::Scan => true,
            Self::Listed(lists) => partition.iter().any(|key| find(lists, &key.name).is_none()),
            _ => false,
        };
        if is_scan {
            return Reach::Everything;
        }
        let values: Option<Vec<_>> = partition.iter().map(|key| self.values(key)).collect();
        let values = values.filter(|it| (1..=PARTITION_KEYS.len()).contains(&it.len()));
        values.map_or(Reach::Unknown, Reach::Values)
    }

    /// What the request could reach in a table that does not exist, for each possible key.
    pub(super) fn guesses(&self) -> Vec<Reach> {
        let names: Vec<&str> = match self {
            Self::Items(items) => {
                let attributes = items.iter().take(1).flat_map(EncodedItem::iter);
                attributes.map(|(name, _)| name).collect()
            }
            Self::Equal(values) => values.iter().map(|(name, _)| name.as_str()).collect(),
            Self::Listed(lists) => lists.iter().map(|(name, _)| name.as_str()).collect(),
            Self::Scan | Self::Plain(_) | Self::Given(_) => Vec::new(),
        };
        let guess = |name: &str| {
            let (name, kind) = (name.to_owned(), Kind::B);
            self.reach(&[KeyAttribute { name, kind }])
        };
        if names.is_empty() {
            return vec![guess("")];
        }
        names.into_iter().take(MAX_GUESSES).map(guess).collect()
    }

    /// Each value of a key attribute once. A value of another type counts too: its error follows the
    /// verdict.
    fn values(&self, key: &KeyAttribute) -> Option<Vec<String>> {
        let of_value = |value: &Value| text(value.kind(), &value.key_bytes()?);
        let of_item = |item: &EncodedItem| {
            let value = item.get(&key.name)?;
            text(value.kind(), value.key_bytes()?)
        };
        let mut values: Vec<String> = match self {
            Self::Scan => return None,
            Self::Items(items) => items.iter().map(of_item).collect::<Option<_>>()?,
            Self::Equal(values) => vec![of_value(find(values, &key.name)?)?],
            Self::Listed(lists) => {
                let list = find(lists, &key.name)?;
                list.iter().map(of_value).collect::<Option<_>>()?
            }
            Self::Plain(bytes) => vec![text(key.kind, bytes)?],
            Self::Given(value) => vec![value.clone()?],
        };
        if mutant!(JudgeFirstKeyOnly) {
            values.truncate(1);
        }
        values.sort_unstable();
        values.dedup();
        (!values.is_empty()).then_some(values)
    }
}

fn find<'a, T>(pairs: &'a [(String, T)], name: &str) -> Option<&'a T> {
    pairs.iter().find(|it| it.0 == name).map(|it| &it.1)
}

/// The one text of a key's value, however the request spells it.
fn text(kind: Kind, bytes: &[u8]) -> Option<String> {
    match kind {
        Kind::S => String::from_utf8(bytes.to_vec()).ok(),
        Kind::N => Some(Number::from_bytes(bytes)?.to_string()),
        Kind::B => Some(BASE64.encode(bytes)),
        _ => None,
    }
}

impl Facts {
    pub(super) fn add_names<'n>(&mut self, names: impl IntoIterator<Item = &'n String>) {
        self.names.extend(names.into_iter().cloned());
    }

    /// The attributes of a condition or a filter. Its result shows their values bit by bit.
    pub(super) fn add_tested<'n>(&mut self, names: impl IntoIterator<Item = &'n String>) {
        if !mutant!(JudgeSkipsConditions) {
            self.add_names(names);
        }
    }

    /// The values of `dynamodb:ReturnValues`. Each must be allowed on its own, because an operator
    /// without `ForAnyValue` matches no set.
    pub(super) fn return_values(&self) -> &'static [&'static str] {
        let Some((image, failed)) = self.returns else {
            return &[];
        };
        match (image, failed && !mutant!(JudgeIgnoresFailureValues)) {
            (Image::None, false) => &["NONE"],
            (Image::None, true) | (Image::Old, _) => &["ALL_OLD"],
            (Image::New, false) => &["ALL_NEW"],
            (Image::New, true) => &["ALL_NEW", "ALL_OLD"],
            (Image::UpdatedOld, false) => &["UPDATED_OLD"],
            (Image::UpdatedOld, true) => &["UPDATED_OLD", "ALL_OLD"],
            (Image::UpdatedNew, false) => &["UPDATED_NEW"],
            (Image::UpdatedNew, true) => &["UPDATED_NEW", "ALL_OLD"],
        }
    }

    /// The condition keys that the policies read, except `ReturnValues`. `keys` are the attributes of
    /// the table's key and the index's, which each response can show.
    pub(super) fn context<'k>(
        &self,
        policies: &Policies,
        reach: Reach,
        keys: impl Iterator<Item = &'k KeyAttribute>,
    ) -> Context {
        let mut context = Context::default();
        let is_scan = match reach {
            Reach::Values(_) => "false",
            Reach::Everything | Reach::Unknown => "true",
        };
        let capacity = match self.capacity {
            Detail::None => "NONE",
            Detail::Total | Detail::Indexes => "TOTAL",
        };
        let enclosing = self.enclosing.map(OperationName::name);
        for (key, value) in [
            (
                "dynamodb:FullTableScan",
                self.is_selection.then_some(is_scan),
            ),
            ("dynamodb:Select", self.select),
            ("dynamodb:ReturnConsumedCapacity", Some(capacity)),
            ("dynamodb:EnclosingOperation", enclosing),
        ] {
            if let Some(value) = value.filter(|_| policies.may_read(key)) {
                context.set(key, value);
            }
        }
        if let Reach::Values(values) = reach {
            for (key, values) in PARTITION_KEYS.into_iter().zip(values) {
                context.set_all(key, values);
            }
        }
        if !policies.may_read("dynamodb:Attributes") {
            return context;
        }
        let mut names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        for key in keys {
            names.push(&key.name);
        }
        if let Keys::Items(items) = &self.keys {
            let attributes = items.iter().flat_map(EncodedItem::iter);
            names.extend(attributes.map(|(name, _)| name));
        }
        names.sort_unstable();
        names.dedup();
        if !names.is_empty() {
            let names = names.into_iter().map(str::to_owned);
            context.set_all("dynamodb:Attributes", names.collect());
        }
        context
    }
}

/// The top-level attributes that a program reads or changes.
pub(super) fn attributes(program: &Program) -> impl Iterator<Item = &String> {
    program.0.iter().filter_map(|op| match op {
        Op::Attribute(path)
        | Op::IfNotExists(path)
        | Op::Exists(path)
        | Op::Set(path)
        | Op::Remove(path)
        | Op::AddTo(path)
        | Op::DeleteFrom(path) => Some(&path.attribute),
        // Listed, so that a new operation with a path does not compile until it is judged.
        Op::Value(_)
        | Op::Size
        | Op::ListAppend
        | Op::Add
        | Op::Subtract
        | Op::Equal
        | Op::Less
        | Op::LessOrEqual
        | Op::Greater
        | Op::GreaterOrEqual
        | Op::Between
        | Op::In(_)
        | Op::HasKind(_)
        | Op::BeginsWith
        | Op::Contains
        | Op::And
        | Op::Or
        | Op::Not => None,
    })
}
