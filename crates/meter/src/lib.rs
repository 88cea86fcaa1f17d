//! Measures recent requests in bounded memory, for routers and data nodes.
//!
//! * [`load`] sums up requests over the last seconds
//! * [`sketch`] samples requests, and finds the busiest among many
//!
//! This crate reads no clock and runs no task.

#![warn(missing_docs)]

pub mod load;
pub mod sketch;

pub use load::{Load, Window};
pub use sketch::{Sampler, Sketch};
