//! Polls partitions that are full of dead entries, between all other steps of the model.
//!
//! The limits of gaps are tiny here, so that a few keys make them begin, join, overflow and leave.

use super::*;
use crate::state::lsm::shortcuts::after;

/// How the items of a partition change.
#[derive(Clone, Copy)]
enum Workload {
    /// Keys rise, and the lowest ones go.
    Queue,
    /// Random keys come and go.
    Outbox,
    /// A few keys are replaced again and again.
    Leases,
}

impl Workload {
    const ALL: [Self; 3] = [Self::Queue, Self::Outbox, Self::Leases];

    fn key(self, number: u16) -> Vec<u8> {
        let key = ::model::Key {
            partition: vec![self as u8].into(),
            sort: number.to_be_bytes().to_vec().into(),
        };
        Ordered::items(ShardId::new(1, 0), 1).at(&key)
    }

    fn range(self) -> KeyRange {
        self.key(0)..self.key(u16::MAX)
    }
}

impl World {
    fn workload(&mut self) -> Workload {
        Workload::ALL[self.random.random_range(0..Workload::ALL.len())]
    }

    fn polled_key(&mut self, workload: Workload) -> Vec<u8> {
        let rising = 8 * self.history.len() as u16;
        workload.key(self.random.random_range(match workload {
            Workload::Queue => rising..rising + 8,
            Workload::Outbox => 0..60,
            Workload::Leases => 0..5,
        }))
    }

    /// A bound of a page: at an item, just behind one as for a second page, or anywhere.
    fn bound(&mut self, workload: Workload, items: &Contents) -> Vec<u8> {
        let items = items.range(drops::shared(&workload.range()));
        let item = items.map(|it| it.0).choose(&mut self.random);
        match (item, self.random.random_range(0..3)) {
            (Some(key), 0) => key.to_vec(),
            (Some(key), 1) => after(key),
            _ => self.polled_key(workload),
        }
    }

    fn change(&mut self, workload: Workload) {
        let mut next = self.now().clone();
        let mut batch = Batch::new();
        let range = drops::shared(&workload.range());
        let is_burst = self.random.random_ratio(1, 15);
        for _ in 0..if is_burst {
            16
        } else {
            self.random.random_range(0..3)
        } {
            let key = Bytes::from(self.polled_key(workload));
            let value = random_bytes(self.random.random(), self.random.random_range(0..200));
            next.insert(key.clone(), value.clone());
            batch.put(key, value);
        }
        for _ in 0..self.random.random_range(0..6) {
            let mut live = next.range(range.clone()).map(|it| it.0.clone());
            let ended = match workload {
                Workload::Queue => live.next(),
                Workload::Leases if self.random.random_ratio(9, 10) => None,
                Workload::Outbox | Workload::Leases => live.choose(&mut self.random),
            };
            if let Some(key) = ended {
                next.remove(&key);
                batch.delete(key);
            }
        }
        self.store().write_over(&[], batch).unwrap();
        self.history.push((next.clone(), Vec::new()));
        self.states.push(next);
    }

    /// Reads a page of an old or a new view, while the partition changes.
    fn poll(&mut self, workload: Workload) {
        self.views.push((self.store().view(), self.now().clone()));
        let (mut view, mut had) = self.views[self.random.random_range(0..self.views.len())].clone();
        self.views.retain(|_| self.random.random_ratio(3, 4));
        let is_cached = self.random.random_ratio(1, 5);
        if is_cached {
            view = self.store().cached_view().unwrap();
            had = self.now().clone();
        }
        let range = match self.random.random_range(0..8) {
            0 => self.range(),
            1 => self.bound(workload, &had)..self.bound(workload, &had),
            2 => self.bound(workload, &had)..workload.range().end,
            3 => workload.range().start..self.bound(workload, &had),
            _ => workload.range(),
        };
        let is_backward = self.random.random();
        let expected = had.into_iter().filter(|it| keys::contains(&range, &it.0));
        let mut expected = format::directed(expected, is_backward);
        let mut page = view.page(&range, is_backward);
        for _ in 0..self.random.random_range(1..30) {
            match page.next().transpose() {
                Err(StoreError::WouldWait) if is_cached => break,
                Err(StoreError::Damaged(_)) if self.has_bad_disk => break,
                found => assert!(found.unwrap() == expected.next(), "a page is wrong"),
            }
            match self.random.random_range(0..60) {
                0 if !self.must_restart => self.step_flush(&Arc::clone(&self.store().shared)),
                1..4 if !self.must_restart => self.change(workload),
                _ => {}
            }
        }
    }
}

#[allow(clippy::print_stdout)]
fn run(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let gaps = GapLimits {
            dead_entries: random.random_range(1..8),
            live_keys: random.random_range(1..5),
            pieces: random.random_range(1..6),
            bytes: 1 << random.random_range(13..18),
        };
        let mut world = World::new(seed, gaps);
        for _ in 0..1200 {
            let workload = world.workload();
            match random.random_range(0..4) {
                0 => world.step(),
                1 => world.poll(workload),
                _ => world.change(workload),
            }
            if std::mem::take(&mut world.must_restart) {
                world.restart();
            }
        }
        world.end();
    }
}

#[test]
fn a_page_has_what_a_map_has() {
    run(seeds());
}

#[cfg(feature = "mutants")]
#[test]
fn wrong_shortcuts_are_noticed() {
    use mutants::Mutant;
    for mutant in [
        Mutant("GapForOlderView"),
        Mutant("GapSurvivesPut"),
        Mutant("GapUnverified"),
        Mutant("MarkHidesKeyFromOlderView"),
        Mutant("PutKeepsMark"),
        Mutant("UnfinishedPassMakesGap"),
    ] {
        assert!(mutants::is_noticed(mutant, || run(0..100)), "{mutant}");
    }
}
