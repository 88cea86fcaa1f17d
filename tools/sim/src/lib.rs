//! Deterministic simulation: runs whole clusters under faults in one thread, reproducible from a
//! seed.
//!
//! The simulation runs the product's own routers, data nodes and clients. Only the interfaces to
//! the machine are simulated: network, disks, clocks and ZooKeeper. A seed determines everything,
//! so a failure can be repeated.
//!
//! ```text
//!   clients ──▶ routers ──▶ data nodes        the product: gRPC, routing, Raft, log, state machines
//!  ════════════════════════════════════════   environment, storage::disk, storage::state, coordination
//!   network  host   disks   ensemble          the simulation: one thread, one clock
//!      ▲       ▲      ▲        ▲
//!      └───────┴ nemesis ──────┘     invariants check every turn, a recorder logs every operation
//! ```
//!
//! | what | where |
//! |---|---|
//! | time, runtimes, drifting clocks, killed and paused processes | [`host`] |
//! | connections that delay, stall and break | [`network`] |
//! | lost, duplicated and reordered messages between replicas | [`probe`] |
//! | disks that lose and tear unsynced data | `storage::disk::SimDisk`, `storage::state::MemoryStore` |
//! | a ZooKeeper that lags, loses requests and applies writes late | `coordination::simulated` |
//! | a backup store that is slow, fails and lands writes late | [`backup_store`] |
//! | the routers' files of backup keys | [`backup_keys`] |
//! | functions of triggers that fail and hang | [`functions`] |
//! | the whole cluster, with processes that are a data node, a router or both | [`cluster`] |
//! | faults and their timing | [`nemesis`], [`scenario`] |
//! | the clients' operations and their outcomes | [`workload`], crate `history` |
//! | invariants | [`invariants`], [`archives`], [`reports`], crate `history` |
//! | scripts that check progress under load | `drill` |
//! | one complete run | [`run`] |
//!
//! # Time
//!
//! True time advances in steps of two milliseconds. In each step, the network and ZooKeeper first
//! deliver what is due. Then every host runs for as long as its own clock says has passed. No host
//! sees in the same step what another host does, so the order of the hosts doesn't matter.
//!
//! # How a run ends
//!
//! ```text
//! set up ─▶ faults and load ─▶ faults end ─▶ every key is read ─▶ settled ─▶ the history is checked
//! ```
//!
//! The cluster must serve again, and settle, within deadlines in simulated time. These are
//! properties like the others.
//!
//! # Caveats
//!
//! * Instructions take no time. Slow disks, slow stages and pauses imitate a slow machine.
//! * The state store and the ZooKeeper client have their own threads, so models replace them. The models pass
//!   the same conformance suites as the originals.
//! * One process does one run, because some libraries keep counters in statics ([`system`]).

mod addresses;
pub mod archives;
pub mod backup_keys;
pub mod backup_store;
pub mod cluster;
pub mod disks;
mod drill;
pub mod fault;
pub mod functions;
pub mod host;
pub mod invariants;
mod lineage;
pub mod nemesis;
pub mod network;
pub mod panics;
pub mod probe;
pub mod reports;
pub mod rng;
pub mod run;
pub mod scenario;
mod shadow;
pub mod system;
pub mod trace;
pub mod true_time;
pub mod workload;
mod znodes;

/// The length of a simulated time step, in microseconds.
pub const STEP_MICROS: u64 = 2_000;
