//! Finds the nearest entries. Codes only propose candidates: each entry decides by itself whether
//! it matches, and what it costs.

use std::collections::BTreeSet;
use std::ops::Bound::Unbounded;
use std::sync::Arc;

use items::EncodedItem;
use model::{Hit, Partition, Response, Search};
use storage::keys::{KeyRange, Ordered};
use storage::state::Scan;
use vectors::{Best, Codes, Margin, Query};

use super::bounds::BoundCheck;
use super::{Searcher, vector_of};
use crate::ahead::{CHUNK, reading_ahead};
use crate::error::ReadError;

/// Further candidates stay out of the cache of items. A search has so many if vectors are equal.
const CACHED_CANDIDATES: usize = 256;
/// With more candidates, a search reads all entries in steps, so that it does not hold others up.
const MOST_CANDIDATES: usize = 8192;

/// A search in progress.
pub struct Searching {
    searcher: Arc<Searcher>,
    /// The stored keys of the partition, or of all entries.
    range: KeyRange,
    ranking: Ranking,
    /// Only without codes, or if they leave too many candidates.
    rest: Option<Scan>,
}

struct Ranking {
    search: Arc<Search>,
    query: Query,
    best: Best<EncodedItem>,
    read_bytes: u64,
    scanned: u64,
}

/// How a list of candidates has ended.
#[derive(PartialEq, Eq)]
enum Listed {
    Done,
    NeedsSafeMargin,
    TooMany,
}

impl Searching {
    /// Begins a search that [is prepared](Searcher::prepare). Cheap.
    pub fn new(searcher: Arc<Searcher>, search: Arc<Search>) -> Result<Self, ReadError> {
        let range = match search.partition.clone() {
            Some(key) => {
                let sort = (Unbounded, Unbounded);
                Ordered::items(searcher.shard, searcher.generation)
                    .partition(&Partition { key, sort })
            }
            None => searcher.entries.clone(),
        };
        let ranking = Ranking {
            query: Query::new(search.distance, &search.vector).ok_or(ReadError::NoVector)?,
            best: Best::new(search.limit as usize),
            read_bytes: 0,
            scanned: 0,
            search,
        };
        Ok(Self {
            searcher,
            range,
            ranking,
            rest: None,
        })
    }

    /// Returns the answer after the last step. With codes, that is usually the first one.
    pub fn step(&mut self) -> Result<Option<Response>, ReadError> {
        let searcher = Arc::clone(&self.searcher);
        if self.rest.is_none() {
            let is_done = match searcher.coded.read().as_ref() {
                Some(coded) if coded.fits(&self.ranking.search) => {
                    self.read_candidates(&coded.codes)?
                }
                _ => false,
            };
            if !is_done {
                self.ranking.best = Best::new(self.ranking.search.limit as usize);
                self.ranking.scanned = 0;
                self.rest = Some(searcher.store.view().scan(&self.range));
            }
        }
        let has_more = match &mut self.rest {
            Some(rest) => searcher.read_step(rest, |_, entry| {
                self.ranking.scanned += 1;
                self.ranking.offer(&entry);
            })?,
            None => false,
        };
        searcher.check_generation()?;
        Ok((!has_more).then(|| self.ranking.answer()))
    }

    /// Returns false if there are too many.
    fn read_candidates(&mut self, codes: &Codes) -> Result<bool, ReadError> {
        self.ranking.scanned = codes.len() as u64;
        let mut read = BTreeSet::new();
        let mut listed = self.read_list(codes, codes.margin(), &mut read)?;
        if listed == Listed::NeedsSafeMargin && !mutant!(SearchTrustsFailedBounds) {
            listed = self.read_list(codes, Margin::Safe, &mut read)?;
        }
        Ok(listed != Listed::TooMany)
    }

    /// Reads the candidates that can be among the best, unless their keys are in `read`.
    fn read_list<'a>(
        &mut self,
        codes: &'a Codes,
        margin: Margin,
        read: &mut BTreeSet<&'a [u8]>,
    ) -> Result<Listed, ReadError> {
        let Searcher { store, entries, .. } = &*self.searcher;
        let ranking = &mut self.ranking;
        let candidates = codes.candidates(&ranking.query, ranking.search.filter.as_ref(), margin);
        let (mut at, mut check) = (entries.start.clone(), BoundCheck::new(margin));
        let range = &self.range;
        let candidates = reading_ahead(&**store, CHUNK, candidates.enumerate(), |(rank, it)| {
            let at = [&entries.start[..], it.key].concat();
            (*rank < CACHED_CANDIDATES && range.contains(&at)).then(|| at.into())
        });
        for (_, candidate) in candidates {
            if !ranking.best.wants(candidate.bound) && !check.take_probe() {
                break;
            }
            if !read.insert(candidate.key) {
                continue;
            }
            if read.len() > MOST_CANDIDATES {
                return Ok(Listed::TooMany);
            }
            at.truncate(entries.start.len());
            at.extend_from_slice(candidate.key);
            // Two partitions may have the same label.
            if !self.range.contains(&at) {
                continue;
            }
            let stored = if read.len() <= CACHED_CANDIDATES {
                store.get_and_cache(&at)?
            } else {
                store.get(&at)?
            };
            if let Some((cost, is_kept)) = ranking.offer(&self.searcher.decode(stored.as_ref())?) {
                check.note(&candidate, cost, is_kept);
            }
            stint::give_way();
        }
        Ok(if check.needs_safe_margin() {
            Listed::NeedsSafeMargin
        } else {
            Listed::Done
        })
    }
}

impl Ranking {
    /// Returns the cost of an entry that matches, and whether it is among the best so far.
    fn offer(&mut self, entry: &EncodedItem) -> Option<(f64, bool)> {
        self.read_bytes += entry.size() as u64;
        let search = &self.search;
        let filter = search.filter.as_ref();
        if filter.is_some_and(|it| !it.matches(&search.labels(entry))) {
            return None;
        }
        let cost = self.query.cost(vector_of(search, entry)?)?;
        let is_kept = self.best.wants(cost);
        if is_kept {
            let item = match &search.projection {
                Some(projection) => projection.apply(entry),
                None => EncodedItem::of_values(entry.iter().filter(|it| it.0 != search.attribute)),
            };
            self.best.offer(cost, item);
        }
        Some((cost, is_kept))
    }

    fn answer(&mut self) -> Response {
        let best = std::mem::replace(&mut self.best, Best::new(0));
        let (search, best) = (&self.search, best.into_sorted());
        let (mut hits, mut bytes) = (Vec::with_capacity(best.len()), 0);
        for (cost, item) in &best {
            let (cost, item) = (*cost, item.as_bytes().clone());
            bytes += item.len();
            if bytes > search.max_bytes as usize && !hits.is_empty() {
                break;
            }
            hits.push(Hit { cost, item });
        }
        Response::Nearest {
            is_cut: hits.len() < best.len(),
            hits,
            read_bytes: self.read_bytes,
            scanned: self.scanned,
        }
    }
}
