//! Tables with a home.

use model::{GlobalIndex, Index, Projected};

use super::*;

impl World {
    fn set_home(&mut self, zone: &str) {
        self.table.settings.tags = [(::dynamodb::tags::HOME.to_owned(), zone.to_owned())].into();
    }

    /// How many shards prefer each of the first nodes.
    fn led<const N: usize>(&self) -> [usize; N] {
        let nodes = self.table.shards.iter().map(|shard| shard.nodes[0].0);
        std::array::from_fn(|i| nodes.clone().filter(|node| *node == i as u64 + 1).count())
    }
}

#[test]
fn leaders_follow_the_tag_at_once_and_then_stay() {
    let mut world = World::new("abccd", &[&[1, 2, 3, 4, 5][..]; 20]);
    for (home, led) in [
        (Some("b"), [0, 20, 0, 0, 0]),
        (Some("nowhere"), [4; 5]),
        (Some("c"), [0, 0, 10, 10, 0]),
        (None, [4; 5]),
    ] {
        match home {
            Some(zone) => world.set_home(zone),
            None => world.table.settings.tags.clear(),
        }
        world.run(1);
        assert!(world.changes.len() <= 16);
        world.run(9);
        assert_eq!(world.led(), led, "{home:?}");
        world.changes.clear();
        world.run(130);
        assert_eq!(world.changes, []);
    }
}

#[test]
fn a_home_that_is_down_gets_no_leaders_and_another_zone_can_become_the_home() {
    let mut world = World::new("abc", &[FIRST; 3]);
    world.kill(2);
    world.set_home("b");
    world.run(70);
    assert_eq!(world.changes, []);
    world.set_home("c");
    world.run(2);
    assert_eq!(world.led(), [0, 0, 3]);
}

#[test]
fn a_shard_goes_home_when_its_split_has_ended() {
    let mut world = World::new("abc", &[FIRST]);
    world.set_home("b");
    world.report = |_, replicas| replicas[0].copy = Some(Cut::default());
    world.run(5);
    assert_eq!(world.changes, []);
    world.report = |_, _| {};
    world.run(2);
    assert_eq!(world.led(), [0, 1, 0]);
}

#[test]
fn balancing_and_repairs_keep_a_voter_at_home() {
    let mut world = World::new("abcdefga", &[FIRST; 12]);
    world.set_home("a");
    world.run(300);
    assert_eq!(world.led::<8>()[1..7], [0; 6]);
    world.forget(1);
    world.run(300);
    assert_eq!(world.led::<8>()[7], 12);
}

#[test]
fn an_index_follows_its_table_and_not_the_tag_that_placed_it() {
    let mut world = World::new("abc", &[FIRST; 3]);
    world.set_home("b");
    let mut value = Table {
        id: TableId(6),
        shards: Vec::new(),
        ..world.table.clone()
    };
    value.features.global.push(GlobalIndex {
        index: Index {
            name: "index".to_owned(),
            partition: Vec::new(),
            sort: Vec::new(),
            projected: Projected::All,
            vector: None,
        },
        serving: Some(TableId(7)),
        building: None,
        is_damaged: false,
    });
    world.table.name = value.index_table_name("index", TableId(7)).unwrap();
    world.set_home("c");
    let entry = Arc::new(TableEntry { value, version: 0 });
    world.snapshot.set_table(TableId(6), Some(entry));
    world.run(2);
    assert_eq!(world.led(), [0, 3, 0]);
}
