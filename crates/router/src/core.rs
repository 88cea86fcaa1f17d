//! The core: rights, routing and the operations, on our own types. It uses no other layer.
//!
//! | part | does |
//! |---|---|
//! | [`database`] | checks rights, and executes the operations |
//! | [`access`] | holds the access keys and their limits, and writes the audit log |
//! | [`directory`] | keeps a copy of the tables, members and live nodes up to date |
//! | [`data_nodes`] | chooses the replica for an operation and determines the operation's outcome |
//! | [`own_writes`], [`fresh_index`] | let clients read their own writes |
//! | [`transaction`] | coordinates transactions, and recovers those of failed routers |
//! | [`nearest`] | merges the shards' answers to a vector search |
//! | [`tables`] | creates, lists and describes tables, and splits their shards |
//! | [`cluster`] | reports the status, and lists, drains and forgets data nodes |
//! | [`placement`] | chooses the nodes for a new table's shards |
//! | [`admin`] | holds the handles that administration and background work need |
//! | [`background`] | has the tools for background work, and its reports |
//! | [`session`] | holds the present session with the coordination store |
//! | [`options`], [`functions`] | say how the router is set up, and what triggers may call |
//! | [`health`], [`metrics`], [`responses`] | say whether the router serves, and count requests and responses |
//! | [`activity`] | finds the busiest tables, shards and keys, and logs slow requests |

pub(crate) mod access;
pub(crate) mod activity;
pub(crate) mod admin;
pub(crate) mod background;
pub(crate) mod cluster;
pub(crate) mod data_nodes;
pub(crate) mod database;
pub(crate) mod directory;
pub(crate) mod fresh_index;
pub(crate) mod functions;
pub(crate) mod health;
pub(crate) mod metrics;
pub(crate) mod nearest;
pub(crate) mod options;
pub(crate) mod own_writes;
pub mod placement;
pub(crate) mod recent;
pub(crate) mod responses;
pub(crate) mod serving;
pub(crate) mod session;
pub(crate) mod tables;
pub(crate) mod transaction;
