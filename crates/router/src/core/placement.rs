//! Chooses the data nodes for the replicas of a new table, at random and balanced.
//!
//! The replicas of a shard are on different nodes and spread over the zones as evenly as possible:
//! no zone gets a second replica while another zone with a free node has none. Among the remaining
//! nodes, those with the fewest replicas of this table come first. Ties are broken at random.
//!
//! If all nodes are equal (no node has a zone, or all zones have equally many nodes), each node
//! gets `shards × replicas / nodes` replicas, rounded up or down:
//!
//! | nodes | shards × replicas | each node gets |
//! |---|---|---|
//! | 3 | 12 × 3 | 12 |
//! | 4 | 3 × 3 | 2 or 3 |
//! | 7 | 1 × 5 | 0 or 1 |
//! | 2 in each of 3 zones | 10 × 3 | 5, and each shard has a replica in each zone |
//! | 4 in `a`, 1 in `b`, 1 in `c` | 8 × 3 | 2 in `a`, 8 in `b`, 8 in `c`: every shard survives the loss of a zone |
//!
//! The first node of a shard is its *preferred leader* (decision 29): the one of its nodes that is
//! the preferred leader of the fewest shards of this table so far. Ties are broken at random. If
//! all nodes are equal, each node gets an equal number of shards to lead, plus or minus one.
//!
//! If the table has a *home* with a live node, each shard gets a replica in that zone, and its
//! preferred leader is there.
//!
//! Nodes that are down get replicas only if there are fewer live nodes than a shard has replicas.
//! The live ones must then be a majority, and one of them is the preferred leader. The others
//! create their replicas when they return (decision 21).
//!
//! # Caveats
//!
//! Only the new table counts. The balance over all tables is only statistical. If zones have
//! different sizes, their nodes have different loads (decision 17).

mod cluster;
pub(crate) mod home;
#[cfg(test)]
mod testing;

pub(crate) use self::cluster::{Cluster, after_move, too_many_away};

use std::collections::BTreeMap;

use model::{CollectTree as _, NodeId};
use rand::Rng;
use rand::seq::SliceRandom as _;

/// A data node that may get replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    pub node: NodeId,
    /// The operator's label. Each node without a label counts as a zone of its own.
    pub zone: Option<String>,
}

/// The table has more replicas than there are nodes, or the live nodes are no majority of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{replicas} replicas need {replicas} data nodes with a majority live, but there are {live} \
     live and {down} down"
)]
pub struct TooFewNodes {
    /// Requested replicas per shard.
    pub replicas: u32,
    pub live: usize,
    pub down: usize,
}

/// Chooses the nodes of each shard's replicas. The first one is the shard's preferred leader.
pub fn place(
    candidates: &[Candidate],
    shards: u32,
    replicas: u32,
    random: &mut impl Rng,
) -> Result<Vec<Vec<NodeId>>, TooFewNodes> {
    place_with_down(candidates, &[], None, shards, replicas, random)
}

/// Like [`place`], but also uses nodes that are down if the live ones are too few, and
/// respects a home.
pub fn place_with_down(
    live: &[Candidate],
    down: &[Candidate],
    home: Option<&str>,
    shards: u32,
    replicas: u32,
    random: &mut impl Rng,
) -> Result<Vec<Vec<NodeId>>, TooFewNodes> {
    let needed = replicas as usize;
    if needed == 0 || live.len() <= needed / 2 || live.len() + down.len() < needed {
        return Err(TooFewNodes {
            replicas,
            live: live.len(),
            down: down.len(),
        });
    }
    let mut candidates: Vec<&Candidate> = live.iter().collect();
    let mut in_every_shard: Vec<NodeId> = Vec::new();
    if live.len() < needed {
        candidates.extend(down);
        in_every_shard.extend(live.iter().map(|candidate| candidate.node));
    }
    let zones: BTreeMap<NodeId, Option<&str>> = candidates
        .into_iter()
        .map(|candidate| (candidate.node, candidate.zone.as_deref()))
        .collect_tree();
    let mut counts: BTreeMap<NodeId, u32> = zones.keys().map(|&node| (node, 0)).collect_tree();
    let mut led_shards = counts.clone();
    let is_home = |it: &&Candidate| home.is_some() && it.zone.as_deref() == home;
    let mut at_home: Vec<NodeId> = live.iter().filter(is_home).map(|it| it.node).collect();
    at_home.shuffle(random);
    let shards = (0..shards).map(|_| {
        let leader = at_home.iter().min_by_key(|&node| led_shards.get(node));
        let first = match leader {
            Some(leader) if in_every_shard.is_empty() => std::slice::from_ref(leader),
            _ => &in_every_shard,
        };
        let mut nodes = choose(&counts, &zones, first, needed, random);
        for node in &nodes {
            *counts.entry(*node).or_default() += 1;
        }
        let live_nodes = &mut nodes[..needed.min(live.len())];
        live_nodes.shuffle(random);
        preferred_leader_first(live_nodes, &at_home, &mut led_shards);
        nodes
    });
    Ok(shards.collect())
}

/// Chooses the nodes of the next shard, one after the other, beginning with `first`. The order of
/// criteria: the zone that this shard uses least, the zone with the lowest average load, the node
/// with the lowest load.
fn choose(
    counts: &BTreeMap<NodeId, u32>,
    zones: &BTreeMap<NodeId, Option<&str>>,
    first: &[NodeId],
    replicas: usize,
    random: &mut impl Rng,
) -> Vec<NodeId> {
    let same_zone = |a: &NodeId, b: &NodeId| {
        let zone = |node| zones.get(node).copied().flatten();
        a == b || (zone(a).is_some() && zone(a) == zone(b))
    };
    let mut in_zones: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for (node, &count) in counts {
        if let Some(zone) = zones.get(node).copied().flatten() {
            let (nodes, total) = in_zones.entry(zone).or_default();
            (*nodes, *total) = (*nodes + 1, *total + u64::from(count));
        }
    }
    // One random number per node and shard breaks ties: a random order, but the same for every
    // comparison.
    let loads: BTreeMap<NodeId, (u64, u64)> = counts
        .iter()
        .map(|(&node, &count)| {
            let zone = zones.get(&node).copied().flatten();
            let of_zone = zone.and_then(|zone| in_zones.get(zone)).copied();
            let (nodes, total) = of_zone.unwrap_or((1, u64::from(count)));
            // The average load as a fixed-point number, so that zones of different sizes can be
            // compared.
            (node, ((total << 32) / nodes.max(1), random.next_u64()))
        })
        .collect_tree();
    let mut chosen: Vec<NodeId> = first.to_vec();
    while chosen.len() < replicas {
        let left = counts.iter().filter(|(node, _)| !chosen.contains(node));
        let next = left.min_by_key(|(node, count)| {
            let used = chosen.iter().filter(|other| same_zone(node, other)).count();
            let (load, tie) = loads.get(node).copied().unwrap_or_default();
            (used, load, **count, tie)
        });
        let Some((&node, _)) = next else { break };
        chosen.push(node);
    }
    chosen
}

/// Moves the node to the front that is the preferred leader of the fewest shards, and counts this
/// shard for it. Nodes at home come before all others. The first node wins ties.
fn preferred_leader_first(
    nodes: &mut [NodeId],
    at_home: &[NodeId],
    led_shards: &mut BTreeMap<NodeId, u32>,
) {
    let rank = |node: &NodeId| (!at_home.contains(node), led_shards.get(node).copied());
    let fewest = (0..nodes.len()).min_by_key(|&place| nodes.get(place).map(rank));
    let Some(place) = fewest else { return };
    nodes.swap(0, place);
    if let Some(&leader) = nodes.first() {
        *led_shards.entry(leader).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use proptest::prelude::*;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    fn nodes(count: u64, zones: u64) -> Vec<Candidate> {
        let zone = |i: u64| (zones > 0).then(|| format!("z{}", i % zones));
        (0..count)
            .map(|i| Candidate {
                node: NodeId(i * 7 + 1),
                zone: zone(i),
            })
            .collect()
    }

    fn counts(nodes: &[Candidate], shards: &[Vec<NodeId>]) -> Vec<usize> {
        nodes
            .iter()
            .map(|candidate| {
                let holds = |shard: &&Vec<NodeId>| shard.contains(&candidate.node);
                shards.iter().filter(holds).count()
            })
            .collect()
    }

    /// How many shards have each node as preferred leader.
    fn led_shards(nodes: &[Candidate], shards: &[Vec<NodeId>]) -> Vec<usize> {
        let led_by = |candidate: &Candidate| {
            let is_led = |shard: &&Vec<NodeId>| shard[0] == candidate.node;
            shards.iter().filter(is_led).count()
        };
        nodes.iter().map(led_by).collect()
    }

    /// How many replicas a shard has in each zone that it uses.
    fn per_zone(nodes: &[Candidate], shard: &[NodeId]) -> BTreeMap<Option<String>, usize> {
        let mut found = BTreeMap::new();
        for candidate in nodes {
            if shard.contains(&candidate.node) {
                *found.entry(candidate.zone.clone()).or_default() += 1;
            }
        }
        found
    }

    fn is_a_share(nodes: &[Candidate], shards: u32, replicas: u32, placed: &[Vec<NodeId>]) -> bool {
        let share = (shards * replicas) as usize / nodes.len();
        counts(nodes, placed)
            .iter()
            .all(|&count| count == share || count == share + 1)
    }

    /// Places shards on nodes without zones. `five` asks for five replicas, if there are enough
    /// nodes. Returns the nodes, the number of replicas and the shards.
    fn placed_anywhere(
        count: u64,
        shards: u32,
        five: bool,
        seed: u64,
    ) -> (Vec<Candidate>, u32, Vec<Vec<NodeId>>) {
        let replicas = if five && count >= 5 { 5 } else { 3 };
        let nodes = nodes(count, 0);
        let random = &mut StdRng::seed_from_u64(seed);
        let placed = place(&nodes, shards, replicas, random).unwrap();
        (nodes, replicas, placed)
    }

    proptest! {
        #[test]
        fn replicas_differ_and_no_node_is_more_than_one_above_its_share(
            count in 3u64..20,
            shards in 1u32..80,
            five: bool,
            seed: u64,
        ) {
            let (nodes, replicas, placed) = placed_anywhere(count, shards, five, seed);
            prop_assert_eq!(placed.len(), shards as usize);
            for shard in &placed {
                let different: BTreeSet<_> = shard.iter().collect();
                prop_assert_eq!(different.len(), replicas as usize);
            }
            prop_assert!(is_a_share(&nodes, shards, replicas, &placed));
        }

        #[test]
        fn every_node_is_preferred_leader_of_about_its_share_of_the_shards(
            count in 3u64..20,
            shards in 1u32..80,
            five: bool,
            seed: u64,
        ) {
            let (nodes, _, placed) = placed_anywhere(count, shards, five, seed);
            let led_shards = led_shards(&nodes, &placed);
            let share = shards as usize / nodes.len();
            let near = |&count: &usize| count + 1 >= share && count <= share + 2;
            prop_assert!(led_shards.iter().all(near), "{:?}", led_shards);
        }

        #[test]
        fn zones_of_equal_size_are_used_evenly_and_so_are_their_nodes(
            zones in 2u64..7,
            per_zone_nodes in 1u64..4,
            shards in 1u32..60,
            five: bool,
            seed: u64,
        ) {
            let replicas = if five { 5 } else { 3 };
            let nodes = nodes(zones * per_zone_nodes, zones);
            prop_assume!(nodes.len() >= replicas as usize);
            let random = &mut StdRng::seed_from_u64(seed);
            let placed = place(&nodes, shards, replicas, random).unwrap();
            for shard in &placed {
                let used = per_zone(&nodes, shard);
                prop_assert_eq!(used.len(), (replicas as usize).min(zones as usize));
                let most = (replicas as usize).div_ceil(zones as usize);
                prop_assert!(used.values().all(|&count| count <= most), "{:?}", used);
            }
            prop_assert!(
                is_a_share(&nodes, shards, replicas, &placed),
                "{:?}",
                counts(&nodes, &placed)
            );
        }

        #[test]
        fn a_shard_spans_as_many_zones_as_there_are_whatever_their_sizes(
            labels in proptest::collection::vec(0u8..5, 5..14),
            shards in 1u32..40,
            five: bool,
            seed: u64,
        ) {
            let replicas = if five { 5 } else { 3 };
            let nodes: Vec<Candidate> = (1..)
                .zip(&labels)
                .map(|(id, label)| Candidate { node: NodeId(id), zone: Some(label.to_string()) })
                .collect();
            let zones: BTreeSet<_> = labels.iter().collect();
            let random = &mut StdRng::seed_from_u64(seed);
            let placed = place(&nodes, shards, replicas, random).unwrap();
            for shard in &placed {
                let used = per_zone(&nodes, shard);
                prop_assert_eq!(used.len(), (replicas as usize).min(zones.len()));
            }
        }
    }

    #[test]
    fn of_12_shards_each_of_3_nodes_leads_4_and_each_of_5_leads_2_or_3() {
        for seed in 0..200 {
            let random = &mut StdRng::seed_from_u64(seed);
            for (count, expected) in [(3, 4..=4), (5, 2..=3)] {
                let nodes = nodes(count, 0);
                let led_shards = led_shards(&nodes, &place(&nodes, 12, 3, random).unwrap());
                assert!(
                    led_shards.iter().all(|n| expected.contains(n)),
                    "{led_shards:?}"
                );
            }
        }
    }

    #[test]
    fn too_few_nodes_are_an_error_that_counts_them() {
        let random = &mut StdRng::seed_from_u64(1);
        for (replicas, live, down) in [(3, 2, 0), (3, 1, 2), (5, 2, 4), (5, 3, 1), (1, 0, 1)] {
            let all = nodes(6, 0);
            let error = place_with_down(
                &all[..live],
                &all[live..live + down],
                None,
                1,
                replicas,
                random,
            );
            let expected = TooFewNodes {
                replicas,
                live,
                down,
            };
            assert_eq!(error, Err(expected));
        }
        assert_eq!(
            place(&nodes(2, 0), 1, 3, random).unwrap_err().to_string(),
            "3 replicas need 3 data nodes with a majority live, but there are 2 live and 0 down"
        );
    }

    #[test]
    fn nodes_that_are_down_get_only_the_replicas_that_live_nodes_cannot_take() {
        let random = &mut StdRng::seed_from_u64(1);
        // The live nodes come first.
        for (replicas, live, held, leads) in [
            (3, 2, vec![12, 12, 12], vec![6, 6, 0]),
            (3, 2, vec![12, 12, 6, 6], vec![6, 6, 0, 0]),
            (3, 3, vec![12, 12, 12, 0], vec![4, 4, 4, 0]),
            (5, 3, vec![12, 12, 12, 8, 8, 8], vec![4, 4, 4, 0, 0, 0]),
        ] {
            let all = nodes(held.len() as u64, 0);
            let placed =
                place_with_down(&all[..live], &all[live..], None, 12, replicas, random).unwrap();
            assert_eq!(counts(&all, &placed), held);
            assert_eq!(led_shards(&all, &placed), leads);
        }
    }

    #[test]
    fn the_live_nodes_of_a_home_share_all_leaders() {
        let random = &mut StdRng::seed_from_u64(1);
        for (zones, live, home, leads) in [
            (3, 6, "z1", vec![0, 6, 0, 0, 6, 0]),
            (5, 5, "z1", vec![0, 12, 0, 0, 0]),
            (3, 2, "z1", vec![0, 12, 0]),
            (3, 2, "z2", vec![6, 6, 0]),
            (3, 3, "nowhere", vec![4, 4, 4]),
        ] {
            let all = nodes(leads.len() as u64, zones);
            let (live, down) = all.split_at(live);
            let placed = place_with_down(live, down, Some(home), 12, 3, random).unwrap();
            assert_eq!(led_shards(&all, &placed), leads);
            assert!(placed.iter().all(|it| per_zone(&all, it).len() == 3));
        }
    }

    #[test]
    fn the_same_seed_draws_the_same_placement_and_another_seed_another() {
        let draw = |seed| place(&nodes(9, 0), 20, 3, &mut StdRng::seed_from_u64(seed)).unwrap();
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }
}
