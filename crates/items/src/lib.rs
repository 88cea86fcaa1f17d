//! Items: maps of typed attributes, their encoding, and the programs that read and change them.
//!
//! * [`value`]: attribute values as a tree, and [`number`]s with 38 digits
//! * [`encoded`]: the canonical encoding, which can be read and compared without decoding it
//! * [`json`]: writes an encoded item as DynamoDB's JSON
//! * [`key`]: key attributes as bytes that sort like their values
//! * [`program`]: conditions, filters and updates. Replicas evaluate them when they apply a write.
//! * [`projection`]: selects parts of an item
//! * [`vector`]: lists of numbers as 32-bit floats
//! * [`limits`]
//!
//! This crate does no I/O and uses no clock and no hash order. Floats occur only as correctly rounded
//! numbers. So equal input gives equal bytes on every replica.

#![warn(missing_docs)]

pub mod encoded;
pub mod json;
pub mod key;
pub mod limits;
pub mod number;
pub mod program;
pub mod projection;
pub mod value;
pub mod vector;

pub use encoded::{Encoded, EncodedItem, Malformed, ValueRef, View};
pub use key::{KeyAttribute, KeySchema};
pub use number::{InvalidNumber, Number};
pub use program::{InvalidProgram, Op, Path, Program, Step, UpdateError};
pub use projection::Projection;
pub use value::{Attributes, Kind, Value};
pub use vector::VectorFault;

#[cfg(test)]
mod testing;
