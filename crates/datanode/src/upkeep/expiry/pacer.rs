//! Holds deletions back, so that they push no unread changes out of the shard's change log.
//!
//! TTL can delete items faster than a stream's consumer or an archive reads the deletions. A full
//! change log drops its oldest changes, read or not. So the deletions use *credit-based flow
//! control*. A *look* finds out how many bytes still fit, and commands use up this *credit*.
//!
//! The slowest reader may lack half of the log's share, and one command adds at most an eighth. The
//! rest is left for clients, and for the error of the estimate. Clients' writes never wait here.
//!
//! For example, take a share of 64 MiB, and a slowest reader that lacks 20 MiB. The credit is
//! 32 − 20 = 12 MiB, and one command may add 8 MiB. The pacer looks again when the credit is used up,
//! or after 500 ms. While the reader lacks more than 32 MiB, the deletions wait.
//!
//! The pacer looks for readers only if the log takes more than half of its share:
//!
//! | reader | its position is in |
//! |---|---|
//! | an archive | the shard's state |
//! | a [trigger](super::triggers) | ZooKeeper |
//! | any other consumer of the stream | the [recent reads](crate::stream_reads) of all replicas |
//!
//! So a new leader finds the same readers. Only [the limits of the wait](super::wave) begin anew.

use std::sync::atomic::Ordering;
use std::time::Duration;

use environment::join_all;
use model::{Consumer, Progress, codec};
use shard::{Configured, ReadError};
use tokio::time::{Instant, sleep};

use super::Search;
use super::wave::{Cursor, Reader, Wave};
use crate::stream_reads::Reads;
use crate::upkeep::settle::least_limit;

/// A credit lapses after this time, because clients write too, and readers come.
const CREDIT_LASTS: Duration = Duration::from_millis(500);
/// The shortest pause between two looks while a reader is behind.
const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
/// The longest such pause.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// A node's reads are lost with its process. Its consumers get this long to read again.
const RECONNECT_TIME: Duration = Duration::from_secs(15);
/// So many unread changes are read to estimate the size of all.
const SAMPLES: u64 = 32;

/// What the deletions may add to the change log before the next look.
struct Credit {
    /// The bytes that are left.
    bytes: u64,
    /// The most bytes for one command.
    command_bytes: u64,
    /// When a look granted it.
    since: Instant,
}

impl Credit {
    fn new(bytes: u64, share: u64) -> Self {
        Self {
            bytes,
            command_bytes: share / 8,
            since: Instant::now(),
        }
    }

    fn unlimited() -> Self {
        Self::new(u64::MAX, u64::MAX)
    }
}

/// A reader that lacks too much.
struct Behind {
    /// The slowest reader.
    reader: Reader,
    /// The position of the last change.
    last: u64,
    /// Whether the disk is nearly full, which shortens the wait.
    space_is_short: bool,
}

/// See the [module](self).
pub(super) struct Pacer {
    /// What is left of the last credit.
    credit: Credit,
    /// Limits the total wait.
    wave: Wave,
    /// The consumers' recent reads on all replicas. This copy stays if one of those replicas dies.
    reads: Reads,
    /// When this node took over the search.
    taken_over: Instant,
    /// Whether this search has seen the log below half of its share.
    was_small: bool,
    /// Whether the pacer has stopped waiting for a reader. It logs that only once.
    has_given_up: bool,
}

impl Pacer {
    pub(super) fn new() -> Self {
        Self {
            credit: Credit::new(0, 0),
            wave: Wave::default(),
            reads: Reads::default(),
            taken_over: Instant::now(),
            was_small: false,
            has_given_up: false,
        }
    }

    pub(super) fn end_search(&mut self) {
        self.wave.end_search();
    }

    /// Waits until some of these items may be deleted, and returns how many.
    pub(super) async fn admit(
        &mut self,
        search: &Search<'_>,
        items: usize,
        bytes_each: u64,
    ) -> usize {
        if self.credit.bytes == 0 || self.credit.since.elapsed() >= CREDIT_LASTS {
            self.credit = Box::pin(self.wait_for_credit(search)).await;
        }
        let fitting = self.credit.command_bytes / bytes_each.max(1);
        let admitted = fitting.max(1).min(items as u64);
        self.credit.bytes = self.credit.bytes.saturating_sub(admitted * bytes_each);
        admitted as usize
    }

    /// Looks until there is credit. If the wait reaches its limit, the credit is unlimited.
    async fn wait_for_credit(&mut self, search: &Search<'_>) -> Credit {
        let begun = Instant::now();
        loop {
            let behind = match self.look(search).await {
                Ok(credit) => return credit,
                Err(behind) => behind,
            };
            // The pause grows with the wait, so that a long wait costs few looks.
            let pause = (begun.elapsed() / 8).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
            let may_wait = self
                .wave
                .try_wait(pause, behind.last, behind.space_is_short);
            if !may_wait {
                if !self.has_given_up {
                    self.has_given_up = true;
                    let shard = search.reader.shard();
                    let reader = behind.reader;
                    tracing::warn!(%shard, %reader, "TTL has waited too long for a reader, and goes on");
                }
                return Credit::unlimited();
            }
            self.has_given_up = false;
            search
                .state
                .lock()
                .note_wait(behind.reader.to_string(), pause);
            sleep(pause).await;
        }
    }

    /// Returns the credit that the slowest reader leaves, or that reader if it leaves none.
    async fn look(&mut self, search: &Search<'_>) -> Result<Credit, Behind> {
        let links = search.links;
        let shard = search.reader.shard();
        // In this order, a command that is being applied counts at least once.
        let under_way = search.proposed_bytes.load(Ordering::Relaxed);
        let Some(configured) = search.reader.configured().filter(has_readers) else {
            return Ok(Credit::unlimited());
        };
        let progress = &configured.progress;
        let mut space = links.expiry_share(shard).await;
        self.was_small |= progress.bytes <= space / 2;
        let space_is_short = links.readers.board().space_is_short.load(Ordering::Relaxed);
        if space_is_short {
            space = space.min(least_limit(!progress.streams.is_empty()));
        }
        let credit = |unread: u64| {
            let left = (space / 2).checked_sub(unread.saturating_add(under_way))?;
            Some(Credit::new(left, space))
        };
        if let Some(credit) = credit(progress.bytes) {
            return Ok(credit);
        }
        let mut cursors: Vec<_> = archives(&configured).collect();
        if !progress.streams.is_empty() {
            cursors.extend(self.consumers(search, progress).await);
            let mut triggers = search.shared.triggers.lock().await;
            cursors.extend(
                triggers
                    .cursors(links.readers.board(), shard, progress)
                    .await,
            );
        }
        let slowest = self.wave.slowest(cursors);
        let Some(Cursor { position, reader }) = slowest.filter(|_| !mutant!(ExpiryOutrunsReaders))
        else {
            return Ok(Credit::unlimited());
        };
        let handle = search.reader.clone();
        let sampled = progress.clone();
        let measure = move || {
            let items = handle.items()?;
            unread_bytes(&sampled, position, |after| {
                let change = items.changes(after, 1)?.pop();
                Ok(change.map_or(0, |(_, it)| codec::encode(&it).len() as u64))
            })
        };
        links.read(measure).await.and_then(credit).ok_or(Behind {
            reader,
            last: progress.last,
            space_is_short,
        })
    }

    /// The positions of the stream's consumers, as far as the replicas know them.
    async fn consumers(&mut self, search: &Search<'_>, progress: &Progress) -> Vec<Cursor> {
        let links = search.links;
        let shard = search.reader.shard();
        let nodes = links.place(shard).unwrap_or_else(|| vec![links.node]);
        let now_millis = links.clock.now().monotonic_millis;
        let answers = join_all(nodes.iter().map(|&node| links.stream_reads(node, shard))).await;
        // Otherwise each new server would hold up its first wave.
        let has_restarted = !self.was_small && search.shared.started.elapsed() < RECONNECT_TIME;
        let has_silent_node = answers.contains(&None) && !mutant!(ExpiryForgetsSilentNode);
        for read in answers.into_iter().flatten().flatten() {
            self.reads.add(read, now_millis);
        }
        self.reads.forget_old(now_millis);
        // A consumer whose next record is gone must begin again anyway.
        let positions = self.reads.positions().filter(|&it| it >= progress.trimmed);
        let mut cursors: Vec<_> = positions
            .map(|position| Cursor {
                position,
                reader: Reader::Consumer,
            })
            .collect();
        if (has_restarted || has_silent_node) && self.taken_over.elapsed() < RECONNECT_TIME {
            cursors.push(Cursor {
                position: 0,
                reader: Reader::UnknownConsumers,
            });
        }
        cursors
    }
}

/// Whether deletions are logged for a stream or an archive. Indexes throttle them by themselves.
pub(in crate::upkeep) fn has_readers(configured: &Configured) -> bool {
    configured.schema.features.stream().is_some() || archives(configured).next().is_some()
}

fn archives(configured: &Configured) -> impl Iterator<Item = Cursor> {
    configured.consumers().filter_map(|consumer| {
        let Consumer::Archive(id) = consumer else {
            return None;
        };
        Some(Cursor {
            position: configured.progress.feed(model::Archive::feed(id))?.settled,
            reader: Reader::Archive,
        })
    })
}

/// About the size of the changes after a position. Deletions may be far larger than the log's
/// average, and a sample may miss a few huge changes. So the higher estimate counts.
fn unread_bytes(
    progress: &Progress,
    position: u64,
    size_after: impl Fn(u64) -> Result<u64, ReadError>,
) -> Result<u64, ReadError> {
    if position <= progress.trimmed {
        return Ok(progress.bytes);
    }
    let unread = progress.last.saturating_sub(position);
    let samples = unread.min(SAMPLES);
    let sizes = (0..samples).map(|it| size_after(progress.last - 1 - it * unread / samples));
    let sum = sizes.sum::<Result<u64, _>>()?;
    if samples == unread {
        return Ok(sum);
    }
    let average = progress.bytes / (progress.last - progress.trimmed);
    Ok(unread.saturating_mul(average.max(sum / samples)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_bytes_are_found_among_changes_of_very_different_sizes() {
        let kinds: [fn(u64) -> u64; 3] = [
            |_| 100,
            |after| if after < 9900 { 50 } else { 100_000 },
            |after| if after % 100 == 2 { 100_000 } else { 50 },
        ];
        for size in kinds {
            let progress = Progress {
                trimmed: 1000,
                last: 10_000,
                bytes: (1000..10_000).map(size).sum(),
                ..Progress::default()
            };
            for position in [0, 8000, 9900, 9990, 10_000, 10_001] {
                let exact: u64 = (position.max(1000)..10_000).map(size).sum();
                let found = unread_bytes(&progress, position, |it| Ok(size(it))).unwrap();
                assert!(
                    (exact * 9 / 10..=exact * 2).contains(&found),
                    "{position}: {found} for {exact}"
                );
            }
        }
    }
}
