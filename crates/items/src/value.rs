//! Attribute values as a tree, for building items and reading results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::Number;

/// The attributes of an item or of a map, by name.
pub type Attributes = BTreeMap<String, Value>;

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// A string.
    S(String),
    /// A number.
    N(Number),
    /// Bytes.
    B(Bytes),
    /// A set of strings, not empty.
    SS(BTreeSet<String>),
    /// A set of numbers, not empty.
    NS(BTreeSet<Number>),
    /// A set of byte strings, not empty.
    BS(BTreeSet<Bytes>),
    /// True or false.
    Bool(bool),
    /// Null.
    Null,
    /// A list of values.
    L(Vec<Value>),
    /// A map from names to values.
    M(Attributes),
}

/// The type of a value. The numbers are the tags of the encoding and never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum Kind {
    /// `S`
    S = 1,
    /// `N`
    N = 2,
    /// `B`
    B = 3,
    /// `SS`
    SS = 4,
    /// `NS`
    NS = 5,
    /// `BS`
    BS = 6,
    /// `BOOL`
    Bool = 7,
    /// `NULL`
    Null = 8,
    /// `L`
    L = 9,
    /// `M`
    M = 10,
}

impl Value {
    /// The value's type.
    pub fn kind(&self) -> Kind {
        match self {
            Self::S(_) => Kind::S,
            Self::N(_) => Kind::N,
            Self::B(_) => Kind::B,
            Self::SS(_) => Kind::SS,
            Self::NS(_) => Kind::NS,
            Self::BS(_) => Kind::BS,
            Self::Bool(_) => Kind::Bool,
            Self::Null => Kind::Null,
            Self::L(_) => Kind::L,
            Self::M(_) => Kind::M,
        }
    }

    /// The size that DynamoDB counts for the value.
    pub fn size(&self) -> usize {
        match self {
            Self::S(text) => text.len(),
            Self::N(number) => number.size(),
            Self::B(bytes) => bytes.len(),
            Self::SS(set) => set.iter().map(String::len).sum(),
            Self::NS(set) => set.iter().map(Number::size).sum(),
            Self::BS(set) => set.iter().map(Bytes::len).sum(),
            Self::Bool(_) | Self::Null => 1,
            Self::L(list) => 3 + list.iter().map(|value| 1 + value.size()).sum::<usize>(),
            Self::M(map) => {
                let members = map
                    .iter()
                    .map(|(name, value)| 1 + name.len() + value.size());
                3 + members.sum::<usize>()
            }
        }
    }
}

impl Kind {
    const ALL: [Self; 10] = [
        Self::S,
        Self::N,
        Self::B,
        Self::SS,
        Self::NS,
        Self::BS,
        Self::Bool,
        Self::Null,
        Self::L,
        Self::M,
    ];

    /// DynamoDB's name of the type, such as `SS`.
    pub fn name(self) -> &'static str {
        ["S", "N", "B", "SS", "NS", "BS", "BOOL", "NULL", "L", "M"][self as usize - 1]
    }

    /// The type with this name.
    #[inline]
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "S" => Self::S,
            "N" => Self::N,
            "B" => Self::B,
            "SS" => Self::SS,
            "NS" => Self::NS,
            "BS" => Self::BS,
            "BOOL" => Self::Bool,
            "NULL" => Self::Null,
            "L" => Self::L,
            "M" => Self::M,
            _ => return None,
        })
    }

    /// The type with this number.
    pub(crate) fn from_tag(tag: u8) -> Option<Self> {
        Self::ALL.get(usize::from(tag).wrapping_sub(1)).copied()
    }

    /// The type of a set's members.
    pub(crate) fn of_members(self) -> Option<Self> {
        match self {
            Self::SS => Some(Self::S),
            Self::NS => Some(Self::N),
            Self::BS => Some(Self::B),
            _ => None,
        }
    }
}
