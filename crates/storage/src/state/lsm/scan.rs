//! Views, and their scans of the tree. Scans use [shortcuts](super::shortcuts), and learn new ones.

mod learning;
mod live;
mod pieces;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use self::learning::Stretch;
use self::live::Live;
use self::pieces::{Open, Pieces};
use super::format::{self, Reach, SeqNo};
use super::shortcuts::{Cover, Piece, Route};
use super::version::Version;
use super::{Shared, drops};
use crate::keys::KeyRange;
use crate::state::{PageScan, Scan, StateView, StoreError};

/// A scan without a view follows at most so many routes.
const MOST_EAGER_ROUTES: usize = 2;

type Entry = (Bytes, Bytes);

pub(super) struct LsmView {
    shared: Arc<Shared>,
    version: Arc<Version>,
    seqno: SeqNo,
    reach: Reach,
    /// The seeks of a cached view, until it is known that no plain one repeats them.
    seeks: AtomicU64,
}

impl Drop for LsmView {
    fn drop(&mut self) {
        self.shared.views.close(self.seqno);
    }
}

impl LsmView {
    pub(super) fn of(shared: &Arc<Shared>, reach: Reach) -> Self {
        let (shared, (version, seqno)) = (Arc::clone(shared), shared.views.open());
        Self {
            shared,
            version,
            seqno,
            reach,
            seeks: AtomicU64::default(),
        }
    }

    /// See [`Version::sources`]. They don't keep the view open. The range must not be empty.
    fn sources(&self, range: &KeyRange, is_backward: bool) -> (Vec<format::Entries<'static>>, u64) {
        self.version
            .sources(&drops::shared(range), self.seqno, is_backward, self.reach)
    }

    /// Opens all pieces now, because the scan must not keep the view. So only its first pieces use gaps.
    /// Opening them gets no item: an applier may open a scan that another thread reads.
    fn scan_in(&self, range: &KeyRange, is_backward: bool) -> Scan {
        if let Some(scan) = self.scan_of_one_key(range) {
            return scan;
        }
        let mut opener = self.opener(is_backward);
        let mut open = Vec::new();
        let mut rest = range.clone();
        for _ in 0..MOST_EAGER_ROUTES {
            if rest.is_empty() {
                break;
            }
            let route = self.route(rest, is_backward);
            let pieces = route.pieces.into_iter().map(Piece::without_get);
            open.extend(pieces.map(&mut opener));
            rest = route.rest;
        }
        if !rest.is_empty() {
            open.push(opener(Piece::Range(rest, Cover::Unusable)));
        }
        Box::new(Pieces::new(self, open.into_iter()))
    }

    fn scan_of_one_key(&self, range: &KeyRange) -> Option<Scan> {
        let key = range
            .end
            .strip_suffix(&[0])
            .filter(|it| *it == range.start)?;
        let value = self.get(key).transpose();
        let entry = value.map(|value| Ok((Bytes::copy_from_slice(key), value?)));
        Some(Box::new(entry.into_iter()))
    }

    fn route(&self, range: KeyRange, is_backward: bool) -> Route {
        let shortcuts = &self.shared.shortcuts;
        let route = shortcuts.read().route(range, self.seqno, is_backward);
        for joint in &route.joints {
            let oldest_view = self.shared.views.oldest();
            shortcuts.write().join(joint, oldest_view);
        }
        for range in &route.spent {
            shortcuts.write().forget(range);
        }
        route
    }

    /// A function that opens the pieces of one scan.
    fn opener(&self, is_backward: bool) -> impl FnMut(Piece) -> Open {
        let all_seeks = match self.reach {
            Reach::Files => &self.shared.seeks,
            Reach::Cache => &self.seeks,
        };
        // A scan counts like its piece with the most seeks.
        let mut counted = 0;
        move |piece| match piece {
            Piece::Range(range, cover) => {
                let (sources, seeks) = self.sources(&range, is_backward);
                if seeks > counted {
                    all_seeks.fetch_add(seeks - counted, Relaxed);
                    counted = seeks;
                }
                let stretch = Stretch::new(range, cover, is_backward);
                Open::Range(Live::new(sources, is_backward), stretch)
            }
            Piece::Key(key) => {
                stint::give_way();
                let value = self.get_uncounted(&key);
                Open::Key(value.map(|it| it.map(|value| (key, value))))
            }
        }
    }

    /// A get that does not count as a look-up in the metrics.
    fn get_uncounted(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.version.get(key, self.seqno, self.reach)
    }
}

impl StateView for LsmView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        // It says nothing about the disk.
        if self.reach == Reach::Cache {
            return self.get_uncounted(key);
        }
        let version = (!mutant!(ViewReadsLatestVersion)).then_some(&*self.version);
        self.shared.look_up(key, self.seqno, version, self.reach)
    }

    fn scan(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, false)
    }

    fn scan_back(&self, range: &KeyRange) -> Scan {
        self.scan_in(range, true)
    }

    fn page(&self, range: &KeyRange, is_backward: bool) -> PageScan<'_> {
        if let Some(scan) = self.scan_of_one_key(range) {
            return scan;
        }
        let mut rest = range.clone();
        let routes = std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let route = self.route(std::mem::take(&mut rest), is_backward);
            rest = route.rest;
            Some(route.pieces)
        });
        Box::new(Pieces::new(
            self,
            routes.flatten().map(self.opener(is_backward)),
        ))
    }

    fn was_enough(&self) {
        self.shared
            .seeks
            .fetch_add(self.seeks.swap(0, Relaxed), Relaxed);
    }

    fn first_readable_key(&self, range: &KeyRange) -> Result<Option<Bytes>, StoreError> {
        if range.is_empty() {
            return Ok(None);
        }
        let readable = self.sources(range, false).0.into_iter().map(|source| {
            Box::new(source.filter(|it| !matches!(it, Err(StoreError::Damaged(_))))) as _
        });
        let first = Live::new(readable.collect(), false).step()?;
        Ok(first.map(|(key, _)| key))
    }
}

#[cfg(test)]
mod tests;
