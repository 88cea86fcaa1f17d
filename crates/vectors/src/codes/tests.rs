use super::*;
use crate::{Best, pack};

const DISTANCES: [Distance; 3] = [Distance::Cosine, Distance::Euclidean, Distance::DotProduct];

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 += 1;
        xxh3_64(&self.0.to_le_bytes()) as usize % end
    }

    fn vector(&mut self, dimensions: usize, scale: f32) -> Vec<f32> {
        (0..dimensions)
            .map(|_| (self.below(2001) as f32 / 1000.0 - 1.0) * scale)
            .collect()
    }

    /// A vector in one of 20 clusters, which are far from the origin.
    fn clustered(&mut self, dimensions: usize) -> Vec<u8> {
        let centre = Random((self.below(20) as u64) << 32).vector(dimensions, 1.0);
        let noise = self.vector(dimensions, 1.0);
        pack(
            &centre
                .iter()
                .zip(noise)
                .map(|(a, b)| 2.0 + a + b)
                .collect::<Vec<_>>(),
        )
    }

    fn extreme(&mut self, dimensions: usize) -> Vec<u8> {
        let scales = [0.0, 1e-44, 1e-20, 1e-14, 1.0, 1.0, 1e13, 1e20, f32::MAX];
        let scale = scales[self.below(scales.len())];
        let mut vector = self.vector(dimensions, scale);
        if self.below(2) == 0 {
            vector.fill(0.0);
            vector[self.below(dimensions)] = scale;
        }
        pack(&vector)
    }

    fn filter(&mut self, depth: usize) -> Filter {
        let (column, low, high) = (
            self.below(3) as u8,
            self.below(5) as u64,
            self.below(5) as u64,
        );
        match self.below(if depth == 0 { 2 } else { 5 }) {
            0 => Filter::Between { column, low, high },
            1 => Filter::AnyOf {
                column,
                labels: vec![low, low + high],
            },
            2 => Filter::All(vec![self.filter(depth - 1), self.filter(depth - 1)]),
            3 => Filter::Any(vec![self.filter(depth - 1), self.filter(depth - 1)]),
            _ => Filter::Not(self.filter(depth - 1).into()),
        }
    }
}

fn filled(distance: Distance, vectors: &[Vec<u8>], sample: usize) -> Codes {
    let mut codes = Codes::new(distance, vectors[0].len() / 4, 0, &vectors[..sample]);
    for (number, vector) in vectors.iter().enumerate() {
        codes.put(&number.to_le_bytes(), vector, &[]);
    }
    codes
}

fn number(key: &[u8]) -> usize {
    usize::from_le_bytes(key.try_into().unwrap())
}

/// How many of the ten best a search finds, and how many vectors it reads.
fn search(codes: &Codes, vectors: &[Vec<u8>], query: &Query) -> (usize, usize) {
    let mut costs: Vec<_> = vectors.iter().map(|it| query.cost(it).unwrap()).collect();
    let (mut best, mut read) = (Best::new(10), 0);
    for Candidate { bound, key, .. } in codes.candidates(query, None, codes.margin()) {
        if !best.wants(bound) {
            break;
        }
        best.offer(costs[number(key)], ());
        read += 1;
    }
    costs.sort_by(f64::total_cmp);
    let tenth = costs[9] + 1e-12 * costs[9].abs();
    (
        best.into_sorted().iter().filter(|it| it.0 <= tenth).count(),
        read,
    )
}

#[test]
fn a_search_of_many_vectors_finds_the_best_and_reads_few() {
    let mut random = Random(1);
    for dimensions in [24, 200] {
        let vectors: Vec<_> = (0..5000).map(|_| random.clustered(dimensions)).collect();
        for distance in DISTANCES {
            let codes = filled(distance, &vectors, Codes::SAMPLE);
            let (mut found, mut read) = (0, 0);
            for _ in 0..100 {
                let query = Query::new(distance, &random.clustered(dimensions)).unwrap();
                let one = search(&codes, &vectors, &query);
                (found, read) = (found + one.0, read + one.1);
            }
            assert!(found >= 995 && read < 5000, "{distance:?}: {found}, {read}");
        }
    }
}

#[test]
fn a_search_of_few_vectors_is_exact_whatever_their_numbers() {
    for seed in 0..300 {
        let mut random = Random(seed << 32);
        let dimensions = [1, 2, 3, 64, 65, 4096][random.below(6)];
        let vectors: Vec<_> = (0..70).map(|_| random.extreme(dimensions)).collect();
        let distance = DISTANCES[random.below(3)];
        let codes = filled(distance, &vectors, random.below(8));
        for _ in 0..10 {
            let query = Query::new(distance, &random.extreme(dimensions)).unwrap();
            assert_eq!(search(&codes, &vectors, &query).0, 10, "seed {seed}");
            let bounds: Vec<_> = codes
                .candidates(&query, None, codes.margin())
                .map(|it| it.bound)
                .collect();
            assert!(bounds.len() == 70 && bounds.is_sorted(), "seed {seed}");
        }
    }
}

#[test]
fn ties_with_a_zero_vector_end_a_search() {
    let mut random = Random(2);
    let vectors: Vec<_> = (0..500).map(|_| random.clustered(8)).collect();
    for distance in [Distance::Cosine, Distance::DotProduct] {
        let query = Query::new(distance, &pack(&[0.0; 8])).unwrap();
        assert_eq!(
            search(&filled(distance, &vectors, 50), &vectors, &query),
            (10, 10)
        );
    }
}

#[test]
fn the_candidates_are_the_keys_whose_last_labels_match() {
    let mut random = Random(3);
    let mut codes = Codes::new(Distance::Cosine, 4, 2, &[random.clustered(4)]);
    let mut model = std::collections::BTreeMap::new();
    for _ in 0..200 {
        for _ in 0..50 {
            let (put, removed) = (random.below(3000), random.below(3000));
            let labels = [random.below(5) as u64, random.below(5) as u64];
            codes.put(&put.to_le_bytes(), &random.clustered(4), &labels);
            model.insert(put, labels);
            codes.remove(&removed.to_le_bytes());
            model.remove(&removed);
        }
        let query = Query::new(Distance::Cosine, &random.clustered(4)).unwrap();
        let filter = random.filter(3);
        let mut found: Vec<_> = codes
            .candidates(&query, Some(&filter), codes.margin())
            .map(|it| number(it.key))
            .collect();
        found.sort_unstable();
        let matching = model.iter().filter(|it| filter.matches(it.1));
        assert_eq!(found, matching.map(|it| *it.0).collect::<Vec<_>>());
    }
}

#[test]
fn codes_wear_by_deletes_and_by_writes_far_from_their_centre() {
    let mut random = Random(4);
    let vectors: Vec<_> = (0..4000).map(|_| random.clustered(16)).collect();
    let query = Query::new(Distance::Euclidean, &vectors[0]).unwrap();
    for sample in [0, Codes::SAMPLE] {
        let mut codes = filled(Distance::Euclidean, &vectors[..1500], sample);
        assert_eq!(codes.candidates(&query, None, codes.margin()).count(), 1500);
        assert!(!codes.is_worn(), "new codes are never worn");
        for (number, vector) in vectors.iter().enumerate() {
            codes.put(&number.to_le_bytes(), vector, &[]);
        }
        assert_eq!(codes.is_worn(), sample == 0);
        (0..3000_usize).for_each(|number| codes.remove(&number.to_le_bytes()));
        assert!(codes.is_worn());
    }
}

#[test]
fn a_scan_in_several_parts_lists_each_vector_once() {
    let mut random = Random(5);
    let vectors: Vec<_> = (0..263_000).map(|_| random.clustered(4)).collect();
    let codes = filled(Distance::Euclidean, &vectors, Codes::SAMPLE);
    let query = Query::new(Distance::Euclidean, &vectors[0]).unwrap();
    let mut found: Vec<_> = codes
        .candidates(&query, None, codes.margin())
        .map(|it| number(it.key))
        .collect();
    found.sort_unstable();
    assert!(found.into_iter().eq(0..vectors.len()));
}
