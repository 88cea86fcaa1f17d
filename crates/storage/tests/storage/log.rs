//! Tests of the log on a simulated disk that loses, tears, reorders and damages data.
//!
//! | file | content |
//! |---|---|
//! | `model` | the expected content of a log, as plain maps |
//! | `harness` | runs a log and its model together, with fixed scripts or at random |
//! | `basics` | the effect of each record, and which records are refused |
//! | `crashes` | power cuts at every change of the disk, at random, and during recovery |
//! | `damage` | flipped bits, missing files, newer formats |
//! | `stale` | lost and misdirected writes, lost ends of files and lost files, at random |
//! | `failures` | failed writes and syncs, a full disk |
//! | `noticed` | deliberate faults (mutants) that these tests must detect |
//! | `space` | reuse of segments, and the disk space that an idle group may use |
//! | `reclaiming` | freeing space without new batches |
//! | `erasing` | removing purged entries from the disk |
//! | `reading` | reading while the log is written |

mod basics;
mod crashes;
mod damage;
mod erasing;
mod failures;
mod harness;
mod model;
#[cfg(feature = "mutants")]
mod noticed;
mod reading;
mod reclaiming;
mod space;
mod stale;
