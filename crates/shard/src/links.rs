//! Keeps the [chain of links](model::link) of each stream whose shards close by age.
//!
//! | event | effect on the chain |
//! |---|---|
//! | the shard learns of the stream | it begins |
//! | [`Upkeep::Roll`](model::Upkeep::Roll) | it gets a link, and loses old ones without records |
//! | a split | each child gets a copy, with a link of its own if the stream is on |
//! | a recovery | it begins anew, because consumers may have read changes that were lost |
//! | the table forgets the stream | it is removed |

use bytes::Bytes;
use model::{Chain, Features, Link, LinkId, StreamRange, limits};
use storage::keys::{self, Derived};
use storage::meta::ShardMeta;
use storage::state::{Batch, StoreError};

use crate::apply::Step;
use crate::configured::{decode, encode};
use crate::{Broken, StateMachine};

/// The milliseconds until an open link should close. `None`: it is due. A link that was opened far
/// in the future is due too, because it would stay open until then.
pub fn until_due(link: &Link, age_millis: u64, now_millis: u64) -> Option<u64> {
    let waits = now_millis.abs_diff(link.opened_millis) < age_millis
        || mutant!(RollWaitsForFuture) && now_millis < link.opened_millis;
    waits.then(|| link.opened_millis.saturating_add(age_millis) - now_millis)
}

/// Adds a link of this shard for the changes after a position.
fn append(chain: &mut Chain, stream: u64, (shard, after): (u32, u64), now_millis: u64) {
    let parent = chain.links.last().filter(|_| !mutant!(LinkTimeFalls));
    let taken = parent.map_or(stream, |it| it.id.millis);
    let millis = now_millis.max(taken.saturating_add(1));
    chain.links.push(Link {
        id: LinkId { millis, shard },
        opened_millis: now_millis,
        after,
    });
}

impl Step<'_> {
    /// Begins and removes chains for new features. `last` is the position of the last change.
    pub(super) fn configure_links(
        &mut self,
        features: &Features,
        old: &[StreamRange],
        last: u64,
    ) -> Result<(), Broken> {
        for range in old {
            if features.streams.iter().all(|it| it.id != range.id) {
                self.set_encoded(&Derived::Links(range.id), None)?;
            }
        }
        for stream in &features.streams {
            if stream.shard_age_millis.is_some() && old.iter().all(|it| it.id != stream.id) {
                let (mut chain, start) = (Chain::default(), (self.shard.number, last));
                append(&mut chain, stream.id, start, self.meta.clock_millis);
                self.set(&Derived::Links(stream.id), Some(&chain))?;
            }
        }
        Ok(())
    }

    pub(super) fn roll(
        &mut self,
        stream: u64,
        open: LinkId,
        agreed_millis: u64,
    ) -> Result<(), Broken> {
        let (record, now_millis) = (Derived::Links(stream), self.now_millis);
        let (Some(mut chain), Some(configured)) =
            (self.record::<Chain>(&record)?, &self.configured)
        else {
            return Ok(());
        };
        let progress = &configured.progress;
        let is_on = progress.stream(stream).is_some_and(|it| it.last.is_none());
        let is_open = chain.links.last().is_some_and(|it| it.id == open) || mutant!(RollRepeats);
        // The command may have reached another leader, whose clock is wrong.
        let is_timely = now_millis.abs_diff(agreed_millis) <= limits::MAX_CLOCK_AHEAD_MILLIS;
        if !(is_on && is_open && is_timely) {
            return Ok(());
        }
        for link in &mut chain.links {
            link.opened_millis = link.opened_millis.min(now_millis);
        }
        let outlives_parent = |link: &&Link| {
            now_millis - link.opened_millis >= limits::STREAM_MILLIS
                && (link.after <= progress.trimmed || mutant!(LinkDroppedEarly))
        };
        let expired = chain
            .links
            .iter()
            .skip(1)
            .take_while(outlives_parent)
            .count();
        if let Some(link) = chain.links.drain(..expired).next_back() {
            chain.dropped = Some(link.id);
        }
        if chain.links.len() < limits::MAX_LINKS {
            append(
                &mut chain,
                stream,
                (self.shard.number, progress.last),
                now_millis,
            );
        } else if let Some(link) = chain.links.last_mut() {
            link.opened_millis = now_millis;
        }
        self.set(&record, Some(&chain))
    }
}

impl StateMachine {
    /// Each stream that has a chain, with the encoded chain.
    fn chains(&self) -> Result<Vec<(StreamRange, Bytes)>, StoreError> {
        let mut chains = Vec::new();
        for range in self.configured.iter().flat_map(|it| &it.progress.streams) {
            let at = Derived::Links(range.id).encode(self.shard, self.generation);
            chains.extend(self.store.get(&at)?.map(|stored| (*range, stored)));
        }
        Ok(chains)
    }

    /// The records with the chains of a child, whose changes follow the position `last`.
    pub(crate) fn chains_of_child(
        &self,
        child: u32,
        last: u64,
    ) -> Result<Vec<(Derived, Bytes)>, StoreError> {
        let now_millis = if mutant!(ChildKeepsTime) {
            0
        } else {
            self.meta.clock_millis
        };
        let mut records = Vec::new();
        for (range, stored) in self.chains()? {
            let mut chain = decode(self.shard, &stored)?;
            if range.last.is_none() {
                append(&mut chain, range.id, (child, last), now_millis);
            }
            records.push((Derived::Links(range.id), encode(&chain)));
        }
        Ok(records)
    }

    /// Gives each chain of a recovered shard one link with all records. The caller must store `meta`
    /// with the batch, and open the shard again.
    pub fn restart_chains(
        &self,
        now_millis: u64,
        meta: &mut ShardMeta,
        batch: &mut Batch,
    ) -> Result<(), StoreError> {
        let trimmed = self.configured.as_ref().map_or(0, |it| it.progress.trimmed);
        for (range, old) in self
            .chains()?
            .into_iter()
            .filter(|_| !mutant!(SeedKeepsLinks))
        {
            let (mut chain, start) = (
                Chain::default(),
                (self.shard.number, range.before_oldest(trimmed)),
            );
            append(&mut chain, range.id, start, now_millis);
            let (at, new) = (
                Derived::Links(range.id).encode(self.shard, self.generation),
                encode(&chain),
            );
            meta.replace_record(keys::generation_part(&at), Some(&old), Some(&new));
            batch.put(at, new);
        }
        Ok(())
    }
}
