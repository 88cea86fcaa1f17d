//! Transactions over several keys in any shards. Writes are all applied or none, and reads return
//! several keys at a single point in time.
//!
//! The protocol follows Idziorek et al., *Distributed Transactions at Scale in Amazon DynamoDB*
//! (USENIX ATC 2023). It has two phases, orders transactions by timestamps, and keeps each
//! transaction's state in a *ledger* in the coordination store. This crate only makes decisions and
//! performs no I/O. The caller passes events in and carries out the resulting effects.
//!
//! | part | decides |
//! |---|---|
//! | [`Coordinator`] | one `TransactPut`, from creating the ledger entry to removing it |
//! | [`Recovery`] | the outcome of another router's transaction |
//! | [`Rounds`] | whether the rounds of a `TransactGet` have returned one consistent state |
//! | [`Clock`] | timestamps |
//!
//! # The decision is one compare-and-set
//!
//! A ledger entry is created once per transaction id, as `pending` with version 0. The coordinator
//! and every recovery write their decision on the condition that the version is 0, and the write
//! sets it to 1. So exactly one of them decides. A write that arrives late finds another version or
//! no entry, and fails. No process sends a shard a decision that is not in the ledger.
//!
//! | process | finds | does |
//! |---|---|---|
//! | coordinator, every prepare accepted | `pending` | sets `committed` |
//! | coordinator, otherwise | `pending` | sets `cancelled` |
//! | recovery | `pending` | asks the participants. Sets `committed` if one has committed, and `cancelled` if none can have |
//! | any | `committed`, `cancelled` | sends it to all participants, then removes the entry |
//! | recovery that found an intent | no entry | asks all participants. If one has committed, the transaction is committed. Otherwise creates the entry and cancels it in one step, so that it never has version 0, and continues as above |
//!
//! # Conflicts between operations
//!
//! The effect of an operation on a key while a transaction T with timestamp *t* is prepared on it
//! (*locked*), and otherwise:
//!
//! | operation | on a locked key | otherwise |
//! |---|---|---|
//! | `Get`, consistent or eventual | returns the last applied value | the same |
//! | `Put`, `Delete` | refused with `TRANSACTION_CONFLICT`, retried within the client's deadline | gets the timestamp `max(clock, the item's timestamp + 1)` |
//! | prepare of another transaction | refused: `TRANSACTION_CONFLICT` | refused with `TIMESTAMP_TOO_OLD` unless the item's timestamp (for an absent item: the highest of any delete) is below its own |
//! | repeated prepare of T | accepted without a change | after T's commit: refused, because the item's timestamp is *t* |
//! | a transaction within one shard | refused: `TRANSACTION_CONFLICT` | checks, decides and applies in one step, like a `Put` |
//! | round of a `TransactGet` | the round fails | returns the item's LSN, to be compared with that of the next round |
//!
//! # Anomalies and how they are prevented
//!
//! Each has a test script of the same name in `tests/`.
//!
//! | anomaly | prevented by |
//! |---|---|
//! | dirty write | an intent locks its item, so no other write can replace it |
//! | lost update | conditions are checked when the intent is placed, and the intent keeps them true until the decision |
//! | read skew, fractured read | two rounds with equal LSNs and without locks: no transaction was half applied between them |
//! | write skew | conditions only apply to keys that the transaction writes and locks |
//! | long fork | each `TransactGet` returns one state, in real-time order |
//! | late prepare | a key's timestamp never decreases, even after a deletion |
//! | late decision | the version of the ledger entry; the transaction id in the intent |
//! | missing ledger entry | the coordinator reports an unknown outcome; recovery asks all participants before it cancels |
//!
//! # Caveats
//!
//! * Two separate `Get`s can see a transaction half applied. To read several keys at a single point
//!   in time, use `TransactGet`.
//! * While a ledger entry can't be reached, its keys stay locked, because only the entry decides
//!   the transaction.

// The modules are private. Their documentation is for developers of this crate.
#![allow(rustdoc::private_intra_doc_links)]

#[macro_use]
#[path = "../../../tools/mutants/src/site.rs"]
mod mutant;

mod clock;
pub mod coordinator;
pub mod recovery;
mod rounds;

pub use clock::{Clock, MAX_MARGIN_MILLIS};
pub use coordinator::Coordinator;
pub use model::Decision;
pub use recovery::Recovery;
pub use rounds::{Rounds, Seen, Verdict};

/// The state of a transaction in the ledger. `None` means that there is no entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Standing {
    /// Not decided.
    Pending,
    /// Decided.
    Decided(Decision),
}
