//! PartiQL: `ExecuteStatement`, `BatchExecuteStatement` and `ExecuteTransaction`.
//!
//! A statement becomes the reads and writes that the other operations use, in two steps:
//!
//! 1. The parser turns its text and parameters into a [`Statement`]. This needs no table. A `?`
//!    takes its parameter as a value, so a parameter never becomes text.
//! 2. The router opens the statement's table. The planner compares the `WHERE` clause with the
//!    table's key, and returns the keys to read or the item to write.

pub mod advice;
mod batch;
mod bulk;
mod columns;
mod condition;
mod execute;
mod filter;
mod item;
mod join;
mod literal;
mod next_token;
mod parser;
mod ranges;
mod reach;
mod select;
mod statement;
#[cfg(test)]
mod tests;
mod token;
mod transaction;
mod update;

pub use batch::{BatchExecuteStatement, ItemPlan, Outcome};
pub use bulk::BulkStatement;
pub use execute::ExecuteStatement;
pub use filter::{Filter, UnseenNames};
pub use item::Lookup;
pub(crate) use reach::Verb;
pub use select::{Read, Selection};
pub use statement::{Statement, error_place};
pub use transaction::ExecuteTransaction;
