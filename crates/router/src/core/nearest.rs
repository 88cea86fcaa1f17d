//! Finds the best hits of a search among several shards.
//!
//! Hashes spread the entries evenly, so a shard rarely has much more than its *share* of the best
//! hits. Each hit costs a read. So the router asks each shard only for that share. It asks again,
//! for the whole limit, if a shard's last hit is still among the best.
//!
//! A shard may split meanwhile. So each answer tells for which hashes it stands, and replaces all
//! answers that overlap it. The search ends when every hash has one answer.

use api::Error;
use futures::future::try_join_all;
use model::{HashRange, Hit, KeyHash};

/// What one shard has found, best first.
struct Answer {
    hashes: HashRange,
    hits: Vec<Hit>,
    /// The cost of the last hit, if the shard's share may have left out others.
    cut_at: Option<f64>,
}

/// The best `limit` hits of all shards, best first. `shards` may lack splits. `ask` sends a search
/// with a limit to the shard that has a hash, and also returns that shard's range.
pub(crate) async fn gather<F>(
    shards: Vec<HashRange>,
    limit: u32,
    ask: impl Fn(KeyHash, u32) -> F,
) -> Result<Vec<Hit>, Error>
where
    F: Future<Output = Result<(Vec<Hit>, HashRange), Error>>,
{
    let ask = &ask;
    let answer = |(hash, wanted): (u64, u32)| async move {
        let (hits, hashes) = ask(KeyHash(hash), wanted).await?;
        let is_cut = wanted < limit && hits.len() >= wanted as usize;
        let cut_at = hits.last().filter(|_| is_cut).map(|hit| hit.cost);
        Ok::<_, Error>(Answer {
            hashes,
            hits,
            cut_at,
        })
    };
    let mut questions: Vec<_> = shards
        .into_iter()
        .map(|it| (it.first, share(limit, it)))
        .collect();
    // Sorted by their hashes, and without overlaps.
    let mut answers = Vec::<Answer>::new();
    while !questions.is_empty() {
        for new in try_join_all(questions.into_iter().map(answer)).await? {
            let start = answers.partition_point(|old| old.hashes.last < new.hashes.first);
            let end = answers.partition_point(|old| old.hashes.first <= new.hashes.last);
            answers.splice(start..end, [new]);
        }
        questions = open_questions(&answers, limit);
    }
    let mut hits: Vec<_> = answers.into_iter().flat_map(|it| it.hits).collect();
    hits.sort_by(|a, b| a.cost.total_cmp(&b.cost));
    hits.truncate(limit as usize);
    Ok(hits)
}

/// How many hits to ask of these hashes: over three standard deviations more than expected. A
/// second question repeats the shard's whole scan, which costs more than some spare hits.
fn share(limit: u32, hashes: HashRange) -> u32 {
    let part = (hashes.last - hashes.first) as f64 / u64::MAX as f64;
    let expected = f64::from(limit) * part;
    limit.min((expected + 3.0 * (expected * (1.0 - part)).sqrt()) as u32 + 2)
}

/// A hash and a limit for each range that has no answer, or may have better hits.
fn open_questions(answers: &[Answer], limit: u32) -> Vec<(u64, u32)> {
    let hits = answers.iter().flat_map(|answer| &answer.hits);
    let mut costs: Vec<_> = hits.map(|hit| hit.cost).collect();
    costs.sort_by(f64::total_cmp);
    let worst = costs.get(limit.saturating_sub(1) as usize);
    let gap = |first, last| (first, share(limit, HashRange { first, last }));
    let (mut questions, mut next) = (Vec::new(), Some(0));
    for Answer { hashes, cut_at, .. } in answers {
        if let Some(first) = next.filter(|first| *first < hashes.first) {
            questions.push(gap(first, hashes.first - 1));
        }
        if cut_at.is_some_and(|cost| worst.is_none_or(|worst| cost < *worst))
            && !mutant!(SearchAsksOnce)
        {
            questions.push((hashes.first, limit));
        }
        next = hashes.last.checked_add(1);
    }
    questions.extend(next.map(|first| gap(first, u64::MAX)));
    questions
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use bytes::Bytes;
    use futures::FutureExt as _;

    use super::*;

    /// Expects the best 10 of some entries, whose hashes are listed best first. The router knows 8
    /// shards, and `shards` says how many there are at each question. Returns the limits asked for.
    fn search(entries: &[u64], shards: impl Fn(usize) -> u32) -> Vec<u32> {
        let limits = RefCell::new(Vec::new());
        let ask = |hash, limit: u32| {
            let ranges = HashRange::divide(shards(limits.borrow().len()));
            limits.borrow_mut().push(limit);
            let range = ranges.into_iter().find(|it| it.contains(hash)).unwrap();
            let own = entries
                .iter()
                .enumerate()
                .filter(|(_, it)| range.contains(KeyHash(**it)));
            let hits = own.map(|(rank, _)| Hit {
                cost: rank as f64,
                item: Bytes::new(),
            });
            ready(Ok((hits.take(limit as usize).collect(), range)))
        };
        let hits = gather(HashRange::divide(8), 10, ask)
            .now_or_never()
            .unwrap()
            .unwrap();
        let ranks: Vec<_> = hits.iter().map(|hit| hit.cost as usize).collect();
        assert_eq!(ranks, (0..entries.len().min(10)).collect::<Vec<_>>());
        limits.take()
    }

    fn spread() -> Vec<u64> {
        (0..200_u64)
            .map(|it| it.wrapping_mul(0x9E37_79B9_7F4A_7C15))
            .collect()
    }

    #[test]
    fn only_a_shard_that_may_have_better_hits_is_asked_again() {
        assert_eq!(search(&[], |_| 8), [6; 8]);
        assert_eq!(search(&spread(), |_| 8), [6; 8]);
        for entries in [vec![5; 7], [vec![5; 7], spread()].concat()] {
            assert_eq!(search(&entries, |_| 8)[8..], [10]);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_missing_second_question_is_noticed() {
        let test = only_a_shard_that_may_have_better_hits_is_asked_again;
        assert!(mutants::is_noticed(mutants::Mutant("SearchAsksOnce"), test));
    }

    #[test]
    fn a_split_at_any_moment_loses_and_doubles_nothing() {
        let crowded = spread().iter().map(|hash| hash | (7 << 61)).collect();
        for entries in [spread(), crowded] {
            for moment in 0..32 {
                search(&entries, |now| if now < moment { 8 } else { 32 });
                // A replica of the parent that is behind answers after a child.
                search(&entries, |now| if now == moment { 8 } else { 32 });
            }
        }
    }

    #[test]
    fn one_shard_without_an_answer_fails_the_search() {
        let halves = HashRange::divide(2);
        let ask = |KeyHash(hash), _| {
            ready(match hash {
                0 => Ok((Vec::new(), halves[0])),
                _ => Err(Error::new(api::Reason::NoQuorum, "")),
            })
        };
        assert!(
            gather(halves.clone(), 1, ask)
                .now_or_never()
                .unwrap()
                .is_err()
        );
    }
}
