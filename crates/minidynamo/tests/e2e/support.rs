//! The shared code of the end-to-end tests.
//!
//! A test starts a [`Cluster`]: a ZooKeeper, shared or its own, and data nodes and
//! routers as separate processes of the real binary, all on loopback. It uses routers like any gRPC
//! client ([`Kv`]), data nodes like a router ([`Direct`]), or the command line ([`Cli`]). It
//! injects failures by sending signals to processes ([`Process`]).
//!
//! | to check | use |
//! |---|---|
//! | a condition that becomes true | [`eventually`], with a deadline |
//! | that no confirmed write is lost | [`Workload`], which records the answer to each write |
//! | that nothing superfluous is left | [`assert_nothing_left`]: ZooKeeper and the disks contain exactly the existing tables |
//! | time | [`Scale::limit`]: only the long form checks a promised time closely |
//!
//! When a test ends, it kills its processes and searches their stderr for panics. If it fails, it
//! prints the end of each stderr. With `MINIDYNAMO_KEEP_LOGS=DIR` all logs are kept in that
//! directory. With `MINIDYNAMO_SOAK=1` tests run their long forms ([`Scale`]).

mod admin;
mod checkout;
mod cli;
mod cluster;
mod directory;
mod eventually;
mod http;
mod kv;
mod node;
mod page;
mod process;
mod python;
mod residue;
mod sample;
mod scale;
mod stream;
mod workload;
mod zookeeper;

pub(crate) use admin::{controller, create_until_there, delete_until_gone};
pub(crate) use checkout::{binary, crate_folder, root};
pub(crate) use cli::{Cli, Output};
pub(crate) use cluster::{Cluster, ClusterOptions, Shards};
pub(crate) use directory::Directory;
pub(crate) use eventually::{eventually, now_and_then};
pub(crate) use http::{Http, admin_address, http_get, metrics_of};
pub(crate) use kv::{Failure, Kv, Tables};
pub(crate) use node::Direct;
pub(crate) use page::code_block;
pub(crate) use process::{Process, dev};
pub(crate) use python::check_in_python;
pub(crate) use residue::{
    OnDisk, assert_nothing_left, assert_settled, node_id_in, shards_on, table_files_in,
};
pub(crate) use sample::Sample;
pub(crate) use scale::Scale;
pub(crate) use stream::stream_records;
pub(crate) use workload::{Expected, Workload, WorkloadOptions, WriteResult};
pub(crate) use zookeeper::ZooKeeper;

pub(crate) use ::zookeeper::testing::free_port;
