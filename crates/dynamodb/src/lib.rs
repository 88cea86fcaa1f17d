//! DynamoDB's protocol: requests and responses as JSON, and the expressions in them.
//!
//! This crate does no I/O. The router's HTTP server passes it the bytes of a request and executes
//! what it returns.
//!
//! # The parts
//!
//! Each family of operations has a module that parses its requests and writes its responses:
//!
//! | module | operations |
//! |---|---|
//! | `read`, `write` | those on one item, also as parts of batches and transactions |
//! | `page` | `Query` and `Scan` |
//! | `batch`, `transaction` | those on several items |
//! | `replace` | our own conditional writes, alone and in batches |
//! | `partiql` | statements |
//! | `search` | `SearchVectors` |
//! | `table`, `expiry`, `tags`, `resource_policy` | those on tables and their settings, and restores |
//! | `stream` | those that read streams |
//! | `backup`, `job` | backups and point-in-time recovery; exports and imports |
//! | `sts` | those of STS, which give out temporary keys |
//! | `constant`, `off` | those with fixed responses, such as for features that this server lacks |
//!
//! They share these modules:
//!
//! | modules | for |
//! |---|---|
//! | `operation`, `request` | finding the operation that a request names, and parsing it into one type |
//! | `signature`, `access` | signatures, access keys and their rights |
//! | `permission` | what a request needs of its caller's policies, and the verdict |
//! | `json`, `attribute`, `body`, `item_file` | the JSON of requests, of values, of responses, and of items in files |
//! | `member`, `constraints`, `echo`, `error` | checking a request's members, with DynamoDB's messages |
//! | `expression`, `legacy` | compiling expressions, and the parameters that they have replaced |
//! | `key`, `index` | comparing a request with its table's keys and indexes |
//! | `units`, `capacity`, `cost` | capacity units, and how a response reports them |
//! | `throttling` | provisioned throughput and its errors, for tests |
//! | `table_name`, `region`, `time` | names, ARNs and times |

#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

pub mod access;
mod attribute;
pub mod backup;
pub mod batch;
mod body;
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
pub mod permission;
pub mod read;
mod region;
pub mod replace;
pub mod request;
pub mod resource_policy;
pub mod search;
pub mod signature;
pub mod stream;
pub mod sts;
pub mod table;
mod table_name;
pub mod tags;
pub mod throttling;
pub mod time;
pub mod transaction;
pub mod units;
pub mod write;

pub use error::{Error, Exception};
pub use operation::OperationName;
pub use region::Region;
