//! The capacity that an operation would use in DynamoDB. Some clients ask for it.

use std::collections::BTreeMap;

use model::TableName;
use serde::Serialize;

use crate::constraints::Member;
use crate::json::Json;
use crate::units::TRANSACTION;
use crate::{Error, member};

/// How much a response says about capacity: the member `ReturnConsumedCapacity`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Detail {
    #[default]
    None,
    Total,
    /// The total and its parts.
    Indexes,
}

/// Capacity units as the response names them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub(crate) struct Units {
    #[serde(rename = "CapacityUnits")]
    total: f64,
    #[serde(rename = "ReadCapacityUnits", skip_serializing_if = "Option::is_none")]
    read: Option<f64>,
    #[serde(rename = "WriteCapacityUnits", skip_serializing_if = "Option::is_none")]
    write: Option<f64>,
}

/// The member `ConsumedCapacity`.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ConsumedCapacity<'a> {
    pub(crate) table_name: &'a str,
    #[serde(flatten)]
    total: Units,
    #[serde(skip_serializing_if = "Option::is_none")]
    table: Option<Units>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    local_secondary_indexes: BTreeMap<&'a str, Units>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    global_secondary_indexes: BTreeMap<&'a str, Units>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    vector_indexes: BTreeMap<&'a str, VectorWrites>,
}

/// What writes have used of a vector index.
#[derive(Debug, Default, PartialEq, Serialize)]
struct VectorWrites {
    #[serde(rename = "VectorWriteRequestBytes")]
    bytes: f64,
}

impl<'a> ConsumedCapacity<'a> {
    /// Adds the bytes that were written to a vector index. They are no part of the total.
    pub(crate) fn add_vector_index(&mut self, name: &'a str, bytes: f64) {
        if self.table.is_some() {
            self.vector_indexes.entry(name).or_default().bytes += bytes;
        }
    }

    /// Adds the units that an index has used. A transaction does not double them.
    pub(crate) fn add_index(&mut self, name: &'a str, is_global: bool, units: f64) {
        self.total.add(units);
        let indexes = match (self.table, is_global) {
            (None, _) => return,
            (_, true) => &mut self.global_secondary_indexes,
            (_, false) => &mut self.local_secondary_indexes,
        };
        let nothing = Units {
            write: self.total.write.and(Some(0.0)),
            ..Units::default()
        };
        indexes.entry(name).or_insert(nothing).add(units);
    }
}

impl Detail {
    pub(crate) const MEMBER: &str = "ReturnConsumedCapacity";
    pub(crate) const CHOICES: [&str; 3] = ["INDEXES", "TOTAL", "NONE"];

    /// The same as [`parse`](Self::parse), but its error repeats the value.
    pub(crate) fn parse_of_read(request: &Json<'_>) -> Result<Self, Error> {
        Self::parse(request).map_err(|error| {
            crate::echo::choice(
                &Member::request(request),
                Self::MEMBER,
                &Self::CHOICES,
                error,
            )
        })
    }

    pub(crate) fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Ok(
            match member::choice(request, Self::MEMBER, &Self::CHOICES)? {
                Some("TOTAL") => Self::Total,
                Some("INDEXES") => Self::Indexes,
                _ => Self::None,
            },
        )
    }

    /// What the response says, if the request asked for it.
    pub(crate) fn report(self, table: &TableName, total: Units) -> Option<ConsumedCapacity<'_>> {
        (self != Self::None).then(|| ConsumedCapacity {
            table_name: table.as_str(),
            total,
            table: (self == Self::Indexes).then_some(total),
            local_secondary_indexes: BTreeMap::new(),
            global_secondary_indexes: BTreeMap::new(),
            vector_indexes: BTreeMap::new(),
        })
    }

    /// What the response to a batch or a transaction says: the sum for each table.
    pub(crate) fn report_all<'a>(
        self,
        units: impl Iterator<Item = (&'a TableName, f64)>,
        named: fn(f64) -> Units,
    ) -> Option<Vec<ConsumedCapacity<'a>>> {
        if self == Self::None {
            return None;
        }
        let mut totals = BTreeMap::new();
        for (table, units) in units {
            *totals.entry(table).or_default() += units;
        }
        let totals = totals.into_iter();
        Some(
            totals
                .filter_map(|(table, total)| self.report(table, named(total)))
                .collect(),
        )
    }
}

impl Units {
    pub(crate) fn plain(units: f64) -> Self {
        Self {
            total: units,
            ..Self::default()
        }
    }

    fn add(&mut self, units: f64) {
        self.total += units;
        self.write = self.write.map(|write| write + units);
    }

    /// A transaction costs twice as much, and its response has a second name for the units.
    pub(crate) fn transact_read(units: f64) -> Self {
        Self {
            read: Some(TRANSACTION * units),
            ..Self::plain(TRANSACTION * units)
        }
    }

    pub(crate) fn transact_write(units: f64) -> Self {
        Self {
            write: Some(TRANSACTION * units),
            ..Self::plain(TRANSACTION * units)
        }
    }
}
