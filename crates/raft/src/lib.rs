//! The Raft core: one replica of one group as a pure state machine.
//!
//! A [`Replica`] has no threads, clock, disk or network. The caller passes events in. The replica
//! returns [`Effects`] as plain values, and the caller carries them out:
//!
//! | in | out |
//! |---|---|
//! | [`step`](Replica::step): a message from a peer | [`send`](Effects::send): messages to send now |
//! | [`tick`](Replica::tick): one tick has passed | [`persist`](Effects::persist): data to make durable, with a token |
//! | [`propose`](Replica::propose): a command | [`apply`](Effects::apply): committed entries, in order |
//! | [`read_index`](Replica::read_index): a linearizable read | [`reads`](Effects::reads): confirmed reads, with the index that must be applied first |
//! | [`add_learner`](Replica::add_learner): a new replica for one of the members | [`removed`](Effects::removed): this replica was replaced |
//! | [`set_time`](Replica::set_time): the current time, for leases | |
//! | [`persisted`](Replica::persisted): a token is durable | more of `send`: responses that had to wait for the disk |
//! | [`applied`](Replica::applied): the state machine has applied entries | |
//! | [`fetched`](Replica::fetched), [`snapshot_sent`](Replica::snapshot_sent) | [`fetch`](Effects::fetch), [`snapshots`](Effects::snapshots): what a lagging follower needs |
//!
//! The core is deterministic: the same inputs in the same order produce the same effects. Random
//! numbers come from a seed, and nothing depends on the order of a hash map.
//!
//! # The pointers into the log
//!
//! ```text
//! purged ≤ snapshot ≤ applied ≤ handed ≤ committed ≤ last
//!                             persisted ≤ emitted ≤ last
//! preceding ≤ min(applied, persisted)       (entries at or below `preceding` are no longer in memory)
//! ```
//!
//! * *Purged*: the durable log begins after this index.
//! * *Snapshot*: the index of the state that the leader would send to a follower that needs purged
//!   entries.
//! * *Handed*: the last entry handed out in [`Effects::apply`].
//! * *Emitted*: the last entry handed out in [`Effects::persist`].
//!
//! *Committed* and *persisted* are not ordered: a majority may have an entry durably before this
//! replica has it.
//!
//! # Which messages wait for the disk
//!
//! | message | waits for |
//! |---|---|
//! | `RequestVote`, `Vote` | term and vote |
//! | `Appended` that reports a match | the entries (and the term) |
//! | `Append` | nothing: the leader counts its own copy only once it is durable |
//! | heartbeats, PreVote, rejections | nothing |
//!
//! The core holds these messages back and returns them after [`Replica::persisted`]. The caller may
//! send everything in `send` immediately.
//!
//! # Extensions to the paper's main text
//!
//! * **PreVote** (Ongaro's thesis, 9.6): a replica first asks whether it could win, without
//!   changing its term. So a replica that returns after a network partition doesn't disrupt the
//!   group. A replica grants none while it stores a term or a vote, so elections end on slow disks.
//! * **CheckQuorum**: a leader steps down if a majority has not answered for an election timeout. A
//!   replica that has recently heard from a leader votes for no other candidate, unless that leader
//!   transfers leadership.
//! * **`ReadIndex`** (6.4) with sequence numbers from the leader, see [`Body::Heartbeat`].
//! * **Leases** (6.4.1), optional: reads without a round while a majority of followers is bound by
//!   [`Promises`].
//! * **Pipelining**: the leader sends appends without waiting for earlier answers, within a window.
//! * **Leadership transfer** (3.10).
//! * **Replacing a member** by joint consensus (4.3).
//!
//! # Caveats
//!
//! * A replica applies committed entries even if its own copy isn't durable yet. After a crash the
//!   state may therefore be ahead of the log. [`Replica::new`] handles this, but the state must
//!   record its index *and* term.
//! * A follower does not answer consistent reads. Callers must send them to the leader.
//! * A broken invariant ([`Broken`]) stops the replica permanently. It reports the reason and
//!   ignores all further input.

#![warn(missing_docs)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod config;
mod effects;
mod entry;
mod error;
mod ids;
mod log;
mod membership;
mod message;
mod progress;
mod random;
mod replica;

pub use config::{Config, HardState, Promises, Restored};
pub use effects::{Availability, Effects, Fetch, Fetched, Persist, Role, RoleChange};
pub use entry::{Entry, EntryKind, UnknownEntryKind};
pub use error::{Broken, Refusal};
pub use ids::{Index, PersistToken, ReadToken, ReplicaId, Term};
pub use membership::{Learner, Member, Membership};
pub use message::{AppendResult, Body, Fitness, Message, Voucher};
pub use progress::{FollowerProgress, FollowerState};
pub use replica::Replica;
