//! The simulated bad blocks of a store in memory. Each is in a file of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::keys::{self, KeyRange, contains, overlap};
use crate::state::{Finding, Soundness, StoreError};

/// The time of all findings and repairs. The store has no clock.
const SOME_TIME: u64 = 1;

#[derive(Default)]
pub(super) struct Holes {
    blocks: Vec<BadBlock>,
    /// Blocks that a repair has believed. They leave wrong content, and no hole.
    believed: Vec<BadBlock>,
}

struct BadBlock {
    file: Arc<File>,
    keys: KeyRange,
    /// The last batch whose versions it has.
    batch: u64,
    /// The drops that overlap it, with the numbers of their batches.
    cuts: Vec<(u64, KeyRange)>,
}

pub(super) struct File {
    name: String,
    is_found: AtomicBool,
}

impl File {
    /// The error of a read, which also finds the damage.
    pub(super) fn fail(&self) -> StoreError {
        self.is_found.store(true, Ordering::Relaxed);
        StoreError::Damaged(format!("{}: a bad block", self.name))
    }
}

impl BadBlock {
    fn holes(&self, state: u64) -> Vec<KeyRange> {
        let cuts = self.cuts.iter().filter(|(batch, _)| *batch <= state);
        keys::without(vec![self.keys.clone()], cuts.map(|(_, it)| it.clone()))
    }

    fn finding(&self, state: u64) -> Finding {
        let holes = self.holes(state);
        Finding {
            file: self.file.name.clone(),
            detail: "a bad block".to_owned(),
            keys: self.keys.clone(),
            found_at: SOME_TIME,
            repaired_at: holes.is_empty().then_some(SOME_TIME),
            holes,
        }
    }
}

impl Holes {
    pub(super) fn add(&mut self, keys: KeyRange, batch: u64, is_believed: bool) {
        let file = Arc::new(File {
            name: format!("simulated/{}", self.blocks.len() + self.believed.len()),
            is_found: AtomicBool::new(false),
        });
        let cuts = Vec::new();
        let blocks = if is_believed {
            &mut self.believed
        } else {
            &mut self.blocks
        };
        blocks.push(BadBlock {
            file,
            keys,
            batch,
            cuts,
        });
    }

    pub(super) fn cut(&mut self, range: &KeyRange, batch: u64) {
        for block in self
            .blocks
            .iter_mut()
            .chain(&mut self.believed)
            .filter(|it| overlap(&it.keys, range))
        {
            block.cuts.push((batch, range.clone()));
        }
    }

    /// Forgets the batches after `last`.
    pub(super) fn crash(&mut self, last: u64) {
        for block in self.blocks.iter_mut().chain(&mut self.believed) {
            block.batch = block.batch.min(last);
            block.cuts.retain(|(batch, _)| *batch <= last);
        }
    }

    /// Fails if the version that this batch has written is unreadable.
    pub(super) fn read(&self, key: &[u8], batch: u64, state: u64) -> Result<(), StoreError> {
        let mut blocks = self
            .blocks
            .iter()
            .filter(|it| batch <= it.batch && contains(&it.keys, key));
        let bad = blocks.find(|it| it.holes(state).iter().any(|hole| contains(hole, key)));
        bad.map_or(Ok(()), |it| Err(it.file.fail()))
    }

    /// The holes that overlap a range.
    pub(super) fn within(
        &self,
        range: &KeyRange,
        state: u64,
    ) -> impl Iterator<Item = (KeyRange, &Arc<File>)> {
        let blocks = self.blocks.iter().filter(|it| overlap(&it.keys, range));
        let all =
            blocks.flat_map(move |it| it.holes(state).into_iter().map(|hole| (hole, &it.file)));
        all.filter(|(hole, _)| overlap(hole, range))
    }

    /// The ranges with wrong content.
    pub(super) fn wrong(&self, state: u64) -> impl Iterator<Item = KeyRange> {
        self.believed.iter().flat_map(move |it| it.holes(state))
    }

    /// What a scan reads before its first hole, and that hole's file.
    pub(super) fn first(
        &self,
        range: &KeyRange,
        back: bool,
        state: u64,
    ) -> Option<(KeyRange, Arc<File>)> {
        let holes = self.within(range, state);
        Some(if back {
            let (hole, file) = holes.max_by(|a, b| a.0.end.cmp(&b.0.end))?;
            (hole.end..range.end.clone(), Arc::clone(file))
        } else {
            let (hole, file) = holes.min_by(|a, b| a.0.start.cmp(&b.0.start))?;
            (range.start.clone()..hole.start, Arc::clone(file))
        })
    }

    pub(super) fn check(&self, range: &KeyRange, state: u64) -> Vec<Finding> {
        for (_, file) in self.within(range, state) {
            file.fail();
        }
        let mut findings = self.soundness(state).findings;
        findings.retain(|it| it.has_hole_in(range));
        findings
    }

    pub(super) fn soundness(&self, state: u64) -> Soundness {
        let found = self
            .blocks
            .iter()
            .filter(|it| it.file.is_found.load(Ordering::Relaxed));
        let repaired = self.believed.iter().map(|it| Finding {
            holes: Vec::new(),
            repaired_at: Some(SOME_TIME),
            ..it.finding(state)
        });
        let findings: Vec<_> = found.map(|it| it.finding(state)).chain(repaired).collect();
        Soundness {
            checked_at: None,
            found: findings.len() as u64,
            findings,
        }
    }
}
