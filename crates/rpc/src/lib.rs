//! Long-lived streams that carry the operations of many callers: from a client to its router, and
//! from a router to each data node.
//!
//! * [`multiplexer`] is the sender's half of such a stream, without the network. A unary gRPC call
//!   costs 27 µs of CPU, counting both ends. An operation in a stream's frame costs about 1 µs.
//! * [`ConnectionPool`] has one connection with one `Operate` stream to each data node.
//! * [`local`] replaces that connection by direct calls if the node is in the same process.
//! * [`recipient`] ends a connection that has reached another node.
//!
//! Dropping an operation's [`Attempt`] cancels the operation. If it was not sent yet, it is never
//! sent. Otherwise the data node is notified, and drops the operation unless it has started it. A
//! proposed write can't be cancelled. A cancelled operation counts towards the limits until its
//! answer arrives or the connection ends.
//!
//! The pool retries an unreachable node in the background, with back-off. Meanwhile it refuses
//! operations for that node at once, so that the caller can try another replica.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod answer;
mod attempt;
#[doc(hidden)]
pub mod bench_support;
mod connect;
mod connection;
mod direct;
mod distance;
mod envelope;
pub mod hooks;
pub mod local;
pub mod multiplexer;
mod operate;
mod pool;
pub mod recipient;
mod timing;

pub use answer::{Answer, Outcome};
pub use attempt::Attempt;
pub use connect::{Client, channel, client_for, client_of, connect, server_of};
pub use distance::DISTANT;
pub use envelope::Envelope;
pub use multiplexer::NotSent;
pub use pool::{ConnectionPool, Standing};
pub use timing::Timing;

/// A future of a submitted operation's [`Outcome`].
pub type Waiting = multiplexer::Waiting<operate::Operate>;

/// A list that mostly has one member, and then needs no allocation.
pub type Few<T> = smallvec::SmallVec<T, 1>;
