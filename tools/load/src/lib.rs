//! The load generator: many clients send requests to a store, and the generator measures the
//! results.
//!
//! The store is a [`Target`]: a table of a cluster ([`Table`]), or a fake in tests.
//! There are two modes:
//!
//! | | closed loop (default) | fixed rate ([`Plan::rate`]) |
//! |---|---|---|
//! | a client sends its next request | after the last answer | when it is due |
//! | measures | the maximum throughput | the latency at a given load |
//! | latency counts from | sending | when the request was **due** |
//!
//! With a fixed rate, the latency includes the time that a request had to wait because the store
//! was stalled. Measuring from the sending would ignore exactly the requests that a pause delays
//! (*coordinated omission*). Requests that were due but not sent before the end are counted too.
//! They have no latency, and show that the rate was too high.
//!
//! # Caveats
//!
//! * The generator runs on this machine and uses a part of its CPU time.
//! * At a fixed rate, each client has only one request in flight. So there must be at least `rate ×
//!   latency` clients.

mod fill;
mod keys;
mod measure;
mod process;
mod run;
mod table;
mod target;
mod workload;

pub use fill::fill;
pub use keys::{Distribution, Placement};
pub use measure::{Latency, Measured};
pub use run::{Plan, run};
pub use table::Table;
pub use target::{Item, Target};
pub use workload::{RequestKind, Workload};
