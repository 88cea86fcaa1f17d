//! DynamoDB's protocol: requests and responses as JSON, and the expressions in them.
//!
//! This crate does no I/O. The router's HTTP server passes it the bytes of a request and executes
//! what it returns.

#![warn(missing_docs)]

pub mod access;
mod attribute;
pub mod backup;
pub mod batch;
mod capacity;
pub mod constant;
mod constraints;
pub mod cost;
mod echo;
pub mod error;
pub mod expiry;
mod expression;
pub mod index;
pub mod item_file;
pub mod job;
pub mod json;
mod key;
mod legacy;
mod member;
pub mod off;
pub mod operation;
pub mod page;
pub mod partiql;
pub mod read;
mod region;
pub mod search;
pub mod signature;
pub mod stream;
pub mod table;
mod table_name;
pub mod tags;
pub mod time;
pub mod transaction;
pub mod write;

pub use error::{Error, Exception};
pub use operation::OperationName;
pub use region::Region;
