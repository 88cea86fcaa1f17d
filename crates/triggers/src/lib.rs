//! The rules of triggers. A *trigger* sends the records of a stream to a function. Lambda calls it
//! an event source mapping.
//!
//! This crate does no I/O and reads no clock. All times are milliseconds since the Unix epoch.
//!
//! | step | type |
//! |---|---|
//! | a client defines a trigger with Lambda's calls | [`Request`], [`Settings`], [`Mapping`] |
//! | changes become JSON, and filters choose among them | [`Record`], [`Filters`] |
//! | a state machine for each shard decides what to send, and when | [`Delivery`] |
//! | a function's answer counts as success or failure | [`Outcome`] |
//! | a batch that fails too often is reported | [`Dropped`] |

#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod delivery;
mod dropped;
mod error;
mod filter;
mod mapping;
mod member;
mod names;
mod outcome;
mod record;
mod request;
mod settings;

pub use delivery::{Action, Call, Delivery};
pub use dropped::{Condition, Dropped, object_key};
pub use error::{Error, Exception};
pub use filter::Filters;
pub use mapping::{LastResult, Mapping};
pub use names::{Destination, FUNCTION_ID_TAG, function_name, uuid, uuid_of_arn};
pub use outcome::{Failure, MAX_ANSWER_BYTES, Outcome};
pub use record::Record;
pub use request::{FROM_OLDEST, List, OWN_URL, Operation, Request, Update, parse_tags};
pub use settings::{Settings, Start};
