//! Builds a replica's codes, and brings them up to date.

use std::collections::btree_set;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use items::EncodedItem;
use model::{HashRange, Search};
use storage::keys::{self, Ordered};
use storage::state::{Scan, StateView};
use vectors::Codes;

use super::{Coded, Searcher, Ticket, in_step, vector_of};
use crate::error::ReadError;

/// Changed keys may take this part of their codes' memory, or the least bytes if that is more.
const CHANGES_PART: usize = 8;
const LEAST_CHANGES_BYTES: usize = 256 << 10;
/// The sample comes from this many places, because the vectors of a partition resemble each other.
const SAMPLE_PLACES: u64 = 16;

/// What the next step of a preparation continues.
#[derive(Default)]
pub(super) enum Preparation {
    #[default]
    Idle,
    /// Searches get the codes when they are complete.
    Building {
        coded: Box<Coded>,
        rest: Scan,
        batches: u64,
    },
    CatchingUp {
        rest: btree_set::IntoIter<Bytes>,
        batches: u64,
    },
    /// The codes of this many entries have outgrown this much memory. Another build is tried when
    /// one of the two has changed by an eighth.
    Outgrown { entries: usize, free: usize },
}

impl Searcher {
    /// Does a step towards codes that show the writes of the ticket. Returns true when the search
    /// can begin, with or without codes. Any search can continue the work of another one.
    pub fn prepare(&self, search: &Search, ticket: Ticket) -> Result<bool, ReadError> {
        let mut preparation = self.preparation.lock();
        if self.is_prepared(ticket) {
            return Ok(true);
        }
        let next = self.advance(std::mem::take(&mut *preparation), search, ticket);
        // A failed step has lost changed keys.
        *preparation = next.inspect_err(|_| self.drop_codes())?;
        Ok(self.is_prepared(ticket) || self.lacks_room())
    }

    /// Frees the codes. The next search builds them again.
    pub fn release(&self) {
        let mut preparation = self.preparation.lock();
        *preparation = Preparation::Idle;
        self.drop_codes();
    }

    fn drop_codes(&self) {
        self.prepared.store(0, Ordering::Release);
        self.changes.take(None);
        *self.coded.write() = None;
    }

    fn advance(
        &self,
        preparation: Preparation,
        search: &Search,
        ticket: Ticket,
    ) -> Result<Preparation, ReadError> {
        if self.has_ended() {
            return Err(ReadError::Replaced);
        }
        match preparation {
            Preparation::Outgrown { entries, free }
                if ticket.entries >= entries - entries / 8
                    && self.memory.free() <= free.saturating_add(free / 8) =>
            {
                Ok(preparation)
            }
            Preparation::Building {
                mut coded,
                mut rest,
                batches,
            } if coded.fits(search) => {
                let has_more =
                    self.read_step(&mut rest, |key, entry| coded.set(search, key, &entry))?;
                if !coded.reserve() {
                    drop(coded);
                    return Ok(self.note_outgrown(ticket));
                }
                if has_more {
                    return Ok(Preparation::Building {
                        coded,
                        rest,
                        batches,
                    });
                }
                *self.coded.write() = Some(*coded);
                Ok(self.finish(batches))
            }
            Preparation::CatchingUp { rest, batches } => {
                self.catch_up(rest, batches, search, ticket)
            }
            _ => match self.take_changes() {
                Some((rest, batches)) => self.catch_up(rest, batches, search, ticket),
                None => self.begin_build(search, ticket),
            },
        }
    }

    /// `None` if new codes are needed.
    fn take_changes(&self) -> Option<(btree_set::IntoIter<Bytes>, u64)> {
        let guard = self.coded.read();
        let codes = &guard.as_ref().filter(|it| !it.codes.is_worn())?.codes;
        let (batches, keys) = self.changes.take(Some(room_for_changes(codes.bytes())));
        Some((keys?.into_iter(), batches))
    }

    fn catch_up(
        &self,
        mut rest: btree_set::IntoIter<Bytes>,
        batches: u64,
        search: &Search,
        ticket: Ticket,
    ) -> Result<Preparation, ReadError> {
        // Other searches go on while this one waits for the disk.
        let mut changed = Vec::new();
        let has_more = in_step(&mut rest, |key| {
            let stored = self.store.get(&key)?;
            if stored.is_none() || !mutant!(StaleCode) {
                changed.push((key, self.decode(stored.as_ref())?));
            }
            Ok(stored.map_or(0, |it| it.len()))
        })?;
        let mut guard = self.coded.write();
        let Some(coded) = guard.as_mut().filter(|it| it.fits(search)) else {
            drop(guard);
            return self.begin_build(search, ticket);
        };
        for (key, entry) in &changed {
            stint::give_way();
            coded.set(search, key, entry);
        }
        let has_room = coded.reserve();
        drop(guard);
        Ok(match (has_room, has_more) {
            (false, _) => self.note_outgrown(ticket),
            (true, true) => Preparation::CatchingUp { rest, batches },
            (true, false) => self.finish(batches),
        })
    }

    fn begin_build(&self, search: &Search, ticket: Ticket) -> Result<Preparation, ReadError> {
        self.drop_codes();
        let (dimensions, columns) = (search.vector.len() / size_of::<f32>(), search.columns.len());
        // Reserved at once, so that concurrent builds don't all run out of memory halfway.
        let bytes = Codes::bytes_for(ticket.entries, dimensions, columns);
        let reservation = self.memory.reserve(bytes);
        self.lacks_room
            .store(reservation.is_none(), Ordering::Relaxed);
        let Some(reservation) = reservation else {
            return Ok(Preparation::Idle);
        };
        // Writes at full speed must not fill this during the build, or no build would ever serve.
        let (batches, _) = self.changes.take(Some(4 * room_for_changes(bytes)));
        // The view may have a part of a batch. All keys of that batch will be noted.
        let view = self.store.view();
        let sample = self.sample(&*view, search)?;
        Ok(Preparation::Building {
            coded: Box::new(Coded {
                codes: Codes::new(search.distance, dimensions, columns, &sample),
                reservation,
                attribute: search.attribute.clone(),
                distance: search.distance,
                vector_bytes: search.vector.len(),
                columns: search.columns.clone(),
            }),
            rest: view.scan(&self.entries),
            batches,
        })
    }

    /// Packed vectors from all over the shard.
    fn sample(&self, view: &dyn StateView, search: &Search) -> Result<Vec<Vec<u8>>, ReadError> {
        let next_hash = |mut scan: Scan| -> Result<u64, ReadError> {
            let (key, _) = scan.next().transpose()?.unwrap_or_default();
            let hash = keys::item_part(&key).first_chunk();
            Ok(hash.map_or(0, |it| u64::from_be_bytes(*it)))
        };
        let lowest = next_hash(view.scan(&self.entries))?;
        let last = next_hash(view.scan_back(&self.entries))?;
        let (mut sample, mut after) = (Vec::new(), Vec::new());
        for place in 0..SAMPLE_PLACES {
            let first = lowest + last.saturating_sub(lowest) / SAMPLE_PLACES * place;
            let range =
                Ordered::items(self.shard, self.generation).hashes(HashRange { first, last });
            let scan = view.scan(&(range.start.max(after.clone())..range.end));
            for found in scan.take(Codes::SAMPLE / SAMPLE_PLACES as usize) {
                let (key, stored) = found?;
                sample.extend(vector_of(search, &self.decode(Some(&stored))?).map(Vec::from));
                after = [&key[..], &[0]].concat();
            }
        }
        Ok(sample)
    }

    fn finish(&self, batches: u64) -> Preparation {
        self.prepared.store(batches + 1, Ordering::Release);
        Preparation::Idle
    }

    fn note_outgrown(&self, ticket: Ticket) -> Preparation {
        self.drop_codes();
        self.lacks_room.store(true, Ordering::Relaxed);
        Preparation::Outgrown {
            entries: ticket.entries,
            free: self.memory.free(),
        }
    }
}

impl Coded {
    fn set(&mut self, search: &Search, stored_key: &[u8], entry: &EncodedItem) {
        let key = keys::item_part(stored_key);
        match vector_of(search, entry) {
            Some(packed) => self.codes.put(key, packed, &search.labels(entry)),
            None => self.codes.remove(key),
        }
    }

    /// Returns false if the codes have outgrown the node's memory.
    fn reserve(&mut self) -> bool {
        self.reservation.grow_to(self.codes.bytes())
    }
}

fn room_for_changes(code_bytes: usize) -> usize {
    LEAST_CHANGES_BYTES.max(code_bytes / CHANGES_PART)
}
