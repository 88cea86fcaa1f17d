//! Finds the nearest vectors. No I/O.
//!
//! [`Codes`] keeps a short code of each vector in memory. For a [`Query`], it lists the keys by the
//! lowest *cost* that their vectors can have. The caller reads the real vectors in that order, and
//! stops when the next one can't be among the [`Best`]. So scores are exact, and a [`Filter`] does
//! not lower the recall.
//!
//! A *packed* vector is its `f32` numbers in little-endian order.

mod best;
mod codes;
mod filter;
mod kernels;
pub mod label;
mod query;

pub use best::Best;
pub use codes::{Candidate, Codes, Margin};
pub use filter::Filter;
pub use query::{Distance, Query, pack, unpack};
