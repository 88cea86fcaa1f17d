//! Vector searches, compared with a search by hand.

use model::{Distance, Search};
use vectors::{Codes, Filter, Query, label, pack};

use super::*;
use crate::testing::{put_vector, search};

type Vector = [f32; 6];

/// A replica of a vector index, and what it should contain.
struct Indexed {
    replica: Replica,
    memory: Arc<CodeMemory>,
    searcher: Arc<Searcher>,
    entries: BTreeMap<u16, (Vector, u8)>,
    random: u64,
    writes: u64,
}

impl Indexed {
    fn new(seed: u64, room: u64) -> Self {
        let (mut replica, memory) = (Replica::new(), CodeMemory::new(room));
        replica.now_millis = 1;
        Self {
            searcher: Arc::new(replica.machine.searcher(memory.clone())),
            replica,
            memory,
            entries: BTreeMap::new(),
            random: seed,
            writes: 0,
        }
    }

    fn below(&mut self, end: u16) -> u16 {
        self.random = (self.random.wrapping_mul(6_364_136_223_846_793_005)).wrapping_add(1);
        (self.random >> 48) as u16 % end
    }

    fn vector(&mut self) -> Vector {
        std::array::from_fn(|_| f32::from(self.below(200)) - 60.5)
    }

    /// Puts random vectors with this group, or deletes them.
    fn write(&mut self, ids: impl IntoIterator<Item = u16>, group: Option<u8>) {
        let mut commands = Vec::new();
        for id in ids {
            let vector = self.vector();
            self.entries.remove(&id);
            self.entries.extend(group.map(|it| (id, (vector, it))));
            self.writes += 1;
            commands.push(put_vector(
                self.writes,
                id,
                group.map(|it| (&vector[..], it)),
            ));
        }
        for response in self.replica.step(commands) {
            assert!(matches!(response, Response::Applied { .. }));
        }
    }

    fn prepare_step(&self, search: &Search) -> bool {
        let ticket = self.replica.machine.search_ticket();
        self.searcher.prepare(search, ticket).unwrap()
    }

    /// The scores of the hits, and the bytes that were read.
    fn rank(&self, search: &Search) -> Result<(Vec<f32>, u64), ReadError> {
        let mut searching = Searching::new(self.searcher.clone(), Arc::new(search.clone()))?;
        loop {
            if let Some(Response::Nearest {
                hits, read_bytes, ..
            }) = searching.step()?
            {
                let scores = hits.iter().map(|hit| search.distance.score(hit.cost));
                return Ok((scores.collect(), read_bytes));
            }
        }
    }

    /// Searches for a random vector, and returns the bytes that were read.
    fn check(&mut self, distance: Distance, partition: Option<u16>, group: Option<u8>) -> u64 {
        let query = self.vector();
        let search = Search {
            distance,
            partition: partition.map(|it| it.to_string().into()),
            filter: group.map(in_group),
            ..search(&query)
        };
        while !self.prepare_step(&search) {}
        let (found, read_bytes) = self.rank(&search).unwrap();
        let matching = self.entries.iter().filter(|(id, entry)| {
            partition.is_none_or(|it| it == *id % 4) && group.is_none_or(|it| it == entry.1)
        });
        let mut expected: Vec<_> = matching
            .map(|(_, it)| score(distance, query, it.0))
            .collect();
        expected.sort_by(f32::total_cmp);
        if distance == Distance::DotProduct {
            expected.reverse();
        }
        expected.truncate(search.limit as usize);
        assert_eq!(found.len(), expected.len());
        let is_close = |(a, b): (&f32, &f32)| (a - b).abs() <= 1e-5 * b.abs().max(1.0);
        assert!(
            found.iter().zip(&expected).all(is_close),
            "{found:?}, not {expected:?}"
        );
        read_bytes
    }

    /// Numbers between `-most` and `most`.
    fn noise(&mut self, dimensions: usize, most: f32) -> Vec<f32> {
        let number = |_| (f32::from(self.below(20_001)) / 10_000.0 - 1.0) * most;
        (0..dimensions).map(number).collect()
    }

    /// Puts the vectors, and searches for each query. Returns how many of the nearest ten the
    /// searches miss, and how many entries each one reads.
    fn misses_and_reads(
        &mut self,
        vectors: &[Vec<f32>],
        queries: &[Vec<f32>],
    ) -> (usize, Vec<u64>) {
        let puts = (0..).zip(vectors);
        let puts = puts.map(|(id, it): (u16, _)| put_vector(id.into(), id, Some((it, 0))));
        self.replica.step(puts.collect());
        while !self.prepare_step(&search(&queries[0])) {}
        let all = Search {
            limit: vectors.len() as _,
            ..search(&queries[0])
        };
        let entry_bytes = self.rank(&all).unwrap().1 / vectors.len() as u64;
        let packed: Vec<_> = vectors.iter().map(|it| pack(it)).collect();
        let (mut misses, mut reads) = (0, Vec::new());
        for query in queries {
            let exact = Query::new(Distance::Euclidean, &pack(query)).unwrap();
            let mut costs: Vec<_> = packed.iter().map(|it| exact.cost(it).unwrap()).collect();
            let tenth = *costs.select_nth_unstable_by(9, f64::total_cmp).1 as f32;
            let (scores, bytes) = self.rank(&search(query)).unwrap();
            assert!(scores.len() == 10 && scores[9] >= tenth, "a hit is doubled");
            misses += scores.iter().filter(|it| **it > tenth).count();
            reads.push(bytes / entry_bytes);
        }
        (misses, reads)
    }

    fn check_group(&mut self, group: u8) -> u64 {
        self.check(Distance::Euclidean, None, Some(group))
    }
}

fn in_group(group: u8) -> Filter {
    let labels = vec![label::of_number(group.into())];
    Filter::AnyOf { column: 0, labels }
}

fn score(distance: Distance, a: Vector, b: Vector) -> f32 {
    let dot = |a: Vector, b: Vector| a.iter().zip(b).map(|(a, b)| a * b).sum::<f32>();
    match distance {
        Distance::Cosine => 1.0 - dot(a, b) / (dot(a, a) * dot(b, b)).sqrt(),
        Distance::Euclidean => (dot(a, a) - 2.0 * dot(a, b) + dot(b, b)).sqrt(),
        Distance::DotProduct => dot(a, b),
    }
}

#[test]
pub(super) fn searches_agree_with_a_search_by_hand_with_any_room() {
    let distances = [Distance::Cosine, Distance::Euclidean, Distance::DotProduct];
    let rooms = [u64::MAX, Codes::bytes_for(100, 6, 1) as u64, 0];
    for seed in 0..9 {
        let (distance, room) = (distances[seed % 3], rooms[seed / 3]);
        let mut index = Indexed::new(seed as u64, room);
        for _ in 0..40 {
            let ids: Vec<_> = (0..=index.below(30)).map(|_| index.below(250)).collect();
            let group = index.below(4).checked_sub(1).map(|it| it as u8);
            index.write(ids, group);
            let partition = index.below(8).checked_sub(4);
            let group = index.below(6).checked_sub(3).map(|it| it as u8);
            index.check(distance, partition, group);
            assert!(index.memory.used() <= room);
        }
        assert_eq!(index.searcher.lacks_room(), room < u64::MAX);
    }
}

#[test]
fn a_search_counts_its_entries_with_codes_and_without() {
    for room in [u64::MAX, 0] {
        let mut index = Indexed::new(1, room);
        index.write(0..30, Some(0));
        let search = Arc::new(search(&[0.0; 6]));
        while !index.prepare_step(&search) {}
        let mut searching = Searching::new(index.searcher.clone(), search).unwrap();
        let mut answer = None;
        while answer.is_none() {
            answer = searching.step().unwrap();
        }
        assert!(
            matches!(answer, Some(Response::Nearest { scanned: 30, .. })),
            "{room}"
        );
    }
}

#[test]
fn writes_between_the_steps_of_a_build_are_found() {
    let mut index = Indexed::new(1, u64::MAX);
    index.write(0..600, Some(0));
    for id in 0..2 {
        assert!(!index.prepare_step(&search(&[0.0; 6])));
        index.write([id, 600 + id], Some(1));
    }
    index.check_group(1);
}

#[test]
fn an_entry_that_changes_during_a_search_must_still_match() {
    let mut index = Indexed::new(1, u64::MAX);
    index.write(0..3, Some(0));
    index.check_group(0);
    index.write([0], Some(1));
    index.write([1], None);
    let filter = Some(in_group(0));
    let search = Search {
        filter,
        ..search(&[0.0; 6])
    };
    assert_eq!(index.rank(&search).unwrap().0.len(), 1);
}

#[test]
fn codes_are_built_again_after_too_many_changes_and_when_they_are_worn() {
    let mut index = Indexed::new(1, u64::MAX);
    index.check_group(1);
    // The larger room of a build ends with the next search after a write.
    index.write([0], Some(0));
    index.check_group(1);
    index.write(0..4000, Some(0));
    index.write(4000..4003, Some(1));
    index.check_group(1);
    let full = index.memory.used();
    for ids in [0..2000, 2000..3999, 3999..4000] {
        index.write(ids, None);
        index.check_group(1);
    }
    assert!(index.memory.used() < full / 4);
}

#[test]
fn a_build_that_ran_out_of_memory_is_repeated_only_with_fewer_entries() {
    // The keys don't fit.
    let mut index = Indexed::new(1, Codes::bytes_for(600, 6, 1) as u64);
    index.write(0..600, Some(0));
    let all = index.check_group(0);
    assert!(index.searcher.lacks_room());
    assert!(index.prepare_step(&search(&[0.0; 6])));
    assert_eq!(index.memory.used(), 0);
    assert!(index.check(Distance::Euclidean, Some(1), None) < all / 3);
    index.write(0..300, None);
    assert!(index.check_group(0) < all / 4);
    assert!(!index.searcher.lacks_room());
}

#[test]
pub(super) fn a_snapshot_ends_the_codes() {
    let (mut leader, mut follower) = (Indexed::new(1, 0), Indexed::new(2, u64::MAX));
    follower.check_group(0);
    leader.write(0..5, Some(0));
    leader.replica.send_snapshot(&follower.replica.store);
    let found = follower.rank(&search(&[0.0; 6]));
    assert!(matches!(found, Err(ReadError::Replaced)));
    follower.replica.machine.reload().unwrap();
    assert!(follower.searcher.has_ended());
    follower.searcher = Arc::new(follower.replica.machine.searcher(follower.memory.clone()));
    follower.entries = leader.entries;
    follower.check_group(0);
}

#[test]
fn hits_lack_the_vector_and_end_when_the_answer_is_full() {
    let mut index = Indexed::new(1, 0);
    index.write(0..3, Some(0));
    for (max_bytes, expected) in [(1, (1, true)), (1000, (3, false))] {
        let search = Arc::new(Search {
            max_bytes,
            ..search(&[0.0; 6])
        });
        let answer = Searching::new(index.searcher.clone(), search)
            .unwrap()
            .step();
        let Ok(Some(Response::Nearest { hits, is_cut, .. })) = answer else {
            panic!("{answer:?}");
        };
        assert_eq!((hits.len(), is_cut), expected);
        let item = ::items::EncodedItem::from_bytes(hits[0].item.clone());
        assert!(item.iter().map(|(name, _)| name).eq(["group"]));
    }
}

#[test]
fn a_search_among_many_equal_vectors_goes_on_in_steps_and_doubles_no_hit() {
    let mut index = Indexed::new(1, u64::MAX);
    let vector = |id| [if id == 0 { 0.0 } else { 1e20 }; 6];
    let puts = (0..8200).map(|id| put_vector(id.into(), id, Some((&vector(id), 0))));
    index.replica.step(puts.collect());
    let search = search(&[0.0; 6]);
    while !index.prepare_step(&search) {}
    let mut searching = Searching::new(index.searcher.clone(), Arc::new(search.clone())).unwrap();
    assert!(searching.step().unwrap().is_none());
    let (scores, _) = index.rank(&search).unwrap();
    assert!(scores[0] < 1.0 && scores[1] > 1.0);
}

#[test]
pub(super) fn a_search_finds_the_nearest_although_the_bounds_of_a_group_fail() {
    let mut index = Indexed::new(1, u64::MAX);
    // A flag makes two tight groups.
    let flagged = |id: u16| [index.noise(15, 0.003), vec![(id / 4 % 2).into()]].concat();
    let vectors: Vec<_> = (0..1100).map(flagged).collect();
    let queries: Vec<_> = (0..300).map(|_| index.noise(16, 1.7)).collect();
    let (misses, _) = index.misses_and_reads(&vectors, &queries);
    assert!(misses <= 3, "{misses} of 3,000");
}

#[test]
fn usual_vectors_need_no_safe_margin() {
    let mut index = Indexed::new(1, u64::MAX);
    let centres: Vec<_> = (0..20).map(|_| index.noise(96, 1.0)).collect();
    let clustered = |at: usize| {
        let pairs = centres[at % 20].iter().zip(index.noise(96, 1.0));
        pairs.map(|(centre, noise)| centre + noise).collect()
    };
    let all: Vec<Vec<f32>> = (0..2300).map(clustered).collect();
    let (misses, reads) = index.misses_and_reads(&all[..2000], &all[2000..]);
    let most = reads.into_iter().max().unwrap();
    assert!(misses <= 3 && most < 45, "{misses} misses, {most} reads");
}
