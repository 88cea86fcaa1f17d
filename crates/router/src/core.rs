//! The core: rights, routing and the operations, on our own types. It uses no other layer.
//!
//! Its modules have layers too. Each uses only those in the rows below its own.
//!
//! | part | does |
//! |---|---|
//! | [`database`] | checks rights, and executes the operations |
//! | [`cluster`] | reports the status, revokes access keys, and lists, drains and forgets data nodes |
//! | [`transaction`] | coordinates transactions, and recovers those of failed routers |
//! | [`tables`] | creates, lists and describes tables, and splits their shards |
//! | [`background`] | has the tools for background work, and publishes its reports |
//! | [`admin`] | holds the handles that administration and background work need |
//! | [`visit`] | holds the access key of one operation, and what the audit log says about it |
//! | [`options`] | says how the router is set up |
//! | [`activity`] | finds the busiest tables, shards, keys and tenants, and logs slow requests |
//! | [`placement`] | chooses the nodes for a new table's shards |
//! | [`serving`] | finds out whether the router is cut off from the data nodes |
//! | [`data_nodes`] | chooses the replica for an operation and determines the operation's outcome |
//! | [`session`] | holds the present session with the coordination store |
//! | [`directory`] | keeps a copy of the tables, members and live nodes up to date |
//! | [`reporter`] | repeats a step of background work, and notes why it waits |
//! | [`division`] | remembers which router has which background work |
//! | [`backup_keys`], [`protection`] | hold the keys for backups, and say which backups every table should have |
//! | [`access`] | holds the access keys and their limits, and writes the audit log |
//! | [`own_writes`], [`fresh_index`] | let clients read their own writes |
//! | [`busy_keys`] | notices the partition keys that get many queries |
//! | [`nearest`] | merges the shards' answers to a vector search |
//! | [`health`], [`metrics`], [`responses`] | say whether the router serves, and count requests and responses |
//! | [`leaders`], [`recent`] | remember the shards' leaders, and the latest entries of a map |
//! | [`functions`] | says what triggers may call |
//! | [`timing`], [`backoff`] | give the timeouts, and the usual pauses between attempts |

pub(crate) mod access;
pub(crate) mod activity;
pub(crate) mod admin;
pub(crate) mod background;
pub(crate) mod backoff;
pub(crate) mod backup_keys;
pub(crate) mod busy_keys;
pub(crate) mod cluster;
pub(crate) mod data_nodes;
pub(crate) mod database;
pub(crate) mod directory;
pub(crate) mod division;
pub(crate) mod fresh_index;
pub(crate) mod functions;
pub(crate) mod health;
pub(crate) mod leaders;
pub(crate) mod metrics;
pub(crate) mod nearest;
pub(crate) mod options;
pub(crate) mod own_writes;
pub mod placement;
pub(crate) mod protection;
pub(crate) mod recent;
pub(crate) mod reporter;
pub(crate) mod responses;
pub(crate) mod serving;
pub(crate) mod session;
pub(crate) mod tables;
pub(crate) mod timing;
pub(crate) mod transaction;
pub(crate) mod visit;
