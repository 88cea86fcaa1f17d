use std::sync::Arc;

use model::{Distance, GlobalIndex, Index, LoadFrom, Loading, NodeId, Projected, Vector};

use super::*;
use crate::core::data_nodes::testing::World;
use crate::core::directory::TableEntry;

const LIMIT: SplitByLoad = SplitByLoad {
    units: 100,
    after: Duration::from_mins(5),
};

fn wide(shards: usize) -> World {
    World::new(&vec![[1, 2, 3]; shards])
}

fn tag(world: &mut World, key: &str, value: &str) {
    let tags = &mut world.table.settings.tags;
    tags.insert(key.to_owned(), value.to_owned());
}

fn most_shards(world: &mut World) -> Result<usize, String> {
    world.cluster();
    Rules::new(&world.snapshot).most_shards(&world.table, &world.table.shards[0])
}

fn is_due(watch: &mut Watch, world: &mut World, second: u64) -> bool {
    world.cluster();
    let due = watch.observe(Duration::from_secs(second), &world.snapshot, &world.answers);
    due.contains_key(&ShardId::new(7, 0))
}

#[test]
fn a_shard_is_due_after_the_load_of_all_replicas_has_lasted() {
    let (watch, world) = (&mut Watch::new(LIMIT), &mut wide(12));
    world.set_work(0, 1, 60, 0);
    world.set_work(0, 2, 60, 0);
    assert!(!is_due(watch, world, 0) && !is_due(watch, world, 299));
    world.set_work(0, 2, 40, 0);
    assert!(!is_due(watch, world, 300));
    world.set_work(0, 2, 60, 0);
    assert!(!is_due(watch, world, 301) && !is_due(watch, world, 600));
    assert!(is_due(watch, world, 601));

    tag(world, SPLIT_BY_LOAD, "false");
    assert!(!is_due(watch, world, 602));
    tag(world, SPLIT_BY_LOAD, "true");
    assert!(!is_due(watch, world, 603) && is_due(watch, world, 903));

    let off = &mut Watch::new(SplitByLoad::OFF);
    assert!(!is_due(off, world, 0) && !is_due(off, world, 9999));
}

#[test]
fn the_hottest_key_is_no_load() {
    for (all, is_split) in [(10_100, false), (10_101, true)] {
        let (watch, world) = (&mut Watch::new(LIMIT), &mut wide(12));
        world.set_work(0, 1, all, 10_000);
        is_due(watch, world, 0);
        assert_eq!(is_due(watch, world, 300), is_split);
    }
}

#[test]
fn only_nodes_that_can_take_replicas_make_room_for_shards() {
    assert_eq!(most_shards(&mut wide(22)), Ok(48));
    assert!(most_shards(&mut wide(23)).unwrap_err().contains("enough"));

    let world = &mut wide(12);
    world.snapshot.live.retain(|it| it.0 <= 4);
    assert_eq!(most_shards(world), Ok(32));
    let fourth = world.snapshot.members.get_mut(&NodeId(4));
    fourth.unwrap().draining = true;
    assert!(most_shards(world).unwrap_err().contains("enough"));
}

#[test]
fn a_tag_pins_or_frees_any_table() {
    for (shards, has_shards_tag, value, may_split) in [
        (12, false, None, true),
        (11, false, None, false),
        (12, true, None, false),
        (1, true, Some("True"), true),
        (12, false, Some("false"), false),
        (12, false, Some("from an older release"), false),
    ] {
        let world = &mut wide(shards);
        if has_shards_tag {
            tag(world, SHARDS, &shards.to_string());
        }
        if let Some(value) = value {
            tag(world, SPLIT_BY_LOAD, value);
        }
        assert_eq!(most_shards(world).is_ok(), may_split, "{shards} {value:?}");
    }
}

#[test]
fn a_table_that_is_being_restored_keeps_its_shards() {
    let world = &mut wide(12);
    world.table.features.backups.loading = Some(Loading {
        from: LoadFrom::Import("job".to_owned()),
        failure: None,
    });
    assert!(most_shards(world).is_err());
}

#[test]
fn an_index_follows_its_table_and_both_stop_at_64_shards() {
    let world = &mut wide(12);
    for id in (7..=100).map(NodeId) {
        let mut record = world.snapshot.members[&NodeId(1)].clone();
        record.id = id;
        world.snapshot.members.insert(id, record);
        world.snapshot.live.insert(id);
    }
    assert_eq!(most_shards(world), Ok(800));
    world.table.features.global.push(GlobalIndex {
        index: Index {
            name: "by-day".to_owned(),
            partition: Vec::new(),
            sort: Vec::new(),
            projected: Projected::All,
            vector: None,
        },
        serving: Some(TableId(8)),
        building: Some(TableId(9)),
        is_damaged: false,
    });
    assert_eq!(most_shards(world), Ok(64));

    let of_index = |world: &mut World, id, shards| {
        let name = world.table.index_table_name("by-day", TableId(id)).unwrap();
        let mut value = Table::new(TableId(id), name, vec![vec![NodeId(1)]; shards]);
        value.state = TableState::Available;
        let entry = Arc::new(TableEntry { value, version: 0 });
        world.snapshot.set_table(TableId(id), Some(entry.clone()));
        world.cluster();
        Rules::new(&world.snapshot).most_shards(&entry.value, &entry.value.shards[0])
    };
    assert_eq!(of_index(world, 8, 1), Ok(64));
    assert!(of_index(world, 8, 64).unwrap_err().contains("stops at 64"));
    assert!(of_index(world, 9, 1).unwrap_err().contains("not serve"));
    tag(world, SPLIT_BY_LOAD, "false");
    assert!(of_index(world, 8, 1).unwrap_err().contains("pinned"));
    world.table.features.global[0].index.vector = Some(Vector {
        attribute: "v".to_owned(),
        dimensions: 2,
        distance: Distance::Euclidean,
        filters: Vec::new(),
    });
    assert!(of_index(world, 8, 1).unwrap_err().contains("vector"));
}
