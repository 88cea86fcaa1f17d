//! Leaders are balanced by their shares of the hashes.

use model::HashRange;

use super::super::leaders::balance;
use super::super::step::Step;
use super::*;

/// What each node leads of the table, in percent.
fn led<const N: usize>(world: &World) -> [u32; N] {
    std::array::from_fn(|node| {
        let shards = world.table.shards.iter();
        let led = shards.filter(|it| it.nodes[0].0 == node as u64 + 1);
        (100.0 * led.map(|it| it.range.share()).sum::<f64>()).round() as u32
    })
}

#[test]
fn narrow_shards_count_less_and_then_nothing_moves() {
    // Each node leads eight shards, but those of the first one are four times as wide.
    let mut shards = vec![FIRST; 8];
    shards.extend([&[2, 3, 1][..]; 8]);
    shards.extend([&[3, 1, 2][..]; 8]);
    let mut world = World::new("abc", &shards);
    let ranges = [&HashRange::divide(12)[..8], &HashRange::divide(48)[32..]].concat();
    for (shard, range) in world.table.shards.iter_mut().zip(ranges) {
        shard.range = range;
    }
    assert_eq!(led(&world), [67, 17, 17]);
    world.run(100);
    assert_eq!(led(&world), [33; 3]);
    world.changes.clear();
    world.run(200);
    assert_eq!(world.changes, []);
}

#[test]
fn a_chain_reaches_a_node_that_shares_no_shard_with_the_busiest() {
    let mut world = crate::core::data_nodes::testing::World::new(&[
        [1, 2, 3],
        [1, 2, 3],
        [2, 4, 5],
        [3, 4, 6],
        [4, 5, 3],
        [5, 2, 4],
    ]);
    let steps = balance(&world.cluster()).into_iter();
    let moves = steps.map(|(id, step)| match step {
        Step::Change(Change::Prefer(taker)) => (id.number, taker.node),
        _ => panic!("shard {id} gets another step"),
    });
    assert_eq!(moves.collect::<Vec<_>>(), [(0, 3), (3, 6)]);
}
