//! Background work: everything that outlasts a request, and the calls that start or end it. It
//! builds on the [core](crate::core), whose module [`background`](crate::core::background) has its
//! tools.
//!
//! | part | does |
//! |---|---|
//! | [`controller`] | makes the data nodes create and destroy replicas; one elected router runs it |
//! | [`backups`] | writes archives to the backup store, and restores tables from them |
//! | [`jobs`] | exports tables to buckets, and imports them |
//! | [`duties`] | runs this router's share of the backups and jobs |
//! | [`triggers`] | sends the records of streams to functions |
//! | [`delete_table`] | begins a table's deletion, once its backups allow that |

pub(crate) mod backups;
pub(crate) mod controller;
pub(crate) mod delete_table;
pub(crate) mod duties;
pub(crate) mod jobs;
pub(crate) mod triggers;
