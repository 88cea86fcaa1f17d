//! Stream shards that close by age.

use model::limits::{MAX_LINKS, STREAM_MILLIS};
use model::{Chain, Features, Link, LinkId, Upkeep};

use super::features::streamed;
use super::splits::CUT;
use super::*;
use crate::links::until_due;

const AGE: u64 = 1000;

fn aged(disabled: Option<u64>) -> Features {
    let mut features = streamed(Features::default());
    features.streams[0].shard_age_millis = Some(AGE);
    features.streams[0].disabled = disabled;
    features
}

fn id(millis: u64) -> LinkId {
    let shard = SHARD.number;
    LinkId { millis, shard }
}

fn chain(machine: &StateMachine) -> Chain {
    machine.reader().items().unwrap().links(1).unwrap().0
}

/// The positions on a link's page, and whether it is the last one.
fn page(machine: &StateMachine, link: LinkId, after: Option<u64>) -> Option<(Vec<u64>, bool)> {
    let page = machine
        .reader()
        .items()
        .unwrap()
        .link(1, link, after, 9)
        .unwrap()?;
    Some((page.changes.iter().map(|it| it.0).collect(), page.is_last))
}

impl Replica {
    /// The link `NOW` has the changes 1 and 2, and the open link `NOW + AGE` has 3.
    fn with_two_links() -> Self {
        let mut replica = Self::new();
        replica.configure(aged(None));
        replica.put_item("a", &[]);
        replica.put_item("b", &[]);
        replica.roll_at(NOW + AGE);
        replica.put_item("c", &[]);
        replica
    }

    fn newest_link(&self) -> Link {
        *chain(&self.machine).links.last().unwrap()
    }

    fn roll(&mut self, open: LinkId, agreed_millis: u64) {
        self.upkeep(Upkeep::Roll {
            stream: 1,
            open,
            agreed_millis,
        });
    }

    fn roll_at(&mut self, millis: u64) {
        self.now_millis = millis;
        self.roll(self.newest_link().id, millis);
    }
}

#[test]
pub(super) fn a_link_has_only_its_own_changes_and_ends_with_an_empty_page() {
    let mut replica = Replica::with_two_links();
    replica.restart();
    for (millis, after, expected) in [
        (NOW, None, Some((vec![1, 2], false))),
        (NOW, Some(2), Some((vec![], true))),
        (NOW + AGE, Some(0), Some((vec![3], false))),
        (NOW + AGE, Some(3), Some((vec![], false))),
        (NOW + 1, None, None),
        // The leader may have this link already.
        (NOW + 2 * AGE, None, Some((vec![], false))),
    ] {
        assert_eq!(page(&replica.machine, id(millis), after), expected);
    }
}

#[test]
pub(super) fn a_repeat_or_a_leader_with_another_time_closes_nothing() {
    let mut replica = Replica::with_two_links();
    let before = chain(&replica.machine);
    replica.roll(id(NOW), NOW + AGE);
    replica.roll(id(NOW + AGE), NOW + AGE + 60_001);
    replica.configure(aged(None));
    assert_eq!(chain(&replica.machine), before);
}

#[test]
pub(super) fn links_close_and_ids_rise_after_the_clocks_went_back() {
    let (mut replica, earlier) = (Replica::with_two_links(), NOW - STREAM_MILLIS);
    assert_eq!(until_due(&replica.newest_link(), AGE, earlier), None);
    replica.roll_at(earlier);
    let link = replica.newest_link();
    assert_eq!(link.id, id(NOW + AGE + 1));
    let waits = [1, AGE].map(|later| until_due(&link, AGE, earlier + later));
    assert_eq!(waits, [Some(AGE - 1), None]);
}

#[test]
pub(super) fn a_link_is_dropped_a_day_after_its_end_once_it_is_trimmed() {
    for (later, keep_from_millis, is_dropped) in [
        (STREAM_MILLIS - 1, NOW + 1, false),
        (STREAM_MILLIS, 0, false),
        (STREAM_MILLIS, NOW + 1, true),
    ] {
        let mut replica = Replica::with_two_links();
        replica.settle(0, keep_from_millis, u64::MAX);
        replica.roll_at(NOW + AGE + later);
        assert_eq!(
            chain(&replica.machine).dropped,
            is_dropped.then_some(id(NOW))
        );
        assert_eq!(page(&replica.machine, id(NOW), None).is_none(), is_dropped);
    }
}

#[test]
fn a_full_chain_waits_for_another_age() {
    let (mut replica, most) = (Replica::with_two_links(), MAX_LINKS as u64);
    for number in 2..=most {
        replica.roll_at(NOW + number * AGE);
    }
    assert_eq!(chain(&replica.machine).links.len(), MAX_LINKS);
    assert_eq!(
        until_due(&replica.newest_link(), AGE, NOW + most * AGE),
        Some(AGE)
    );
}

#[test]
pub(super) fn each_child_begins_a_link_at_the_time_of_the_split() {
    let (mut replica, millis) = (Replica::with_two_links(), NOW + AGE + 500);
    replica.now_millis = millis;
    let children = replica.children(CUT);
    for (child, ShardId { number: shard, .. }) in children.iter().zip(SHARD.children()) {
        let links: Vec<_> = chain(child)
            .links
            .iter()
            .map(|it| (it.id, it.after))
            .collect();
        assert_eq!(
            links,
            [
                (id(NOW), 0),
                (id(NOW + AGE), 2),
                (LinkId { millis, shard }, 3)
            ]
        );
    }
    assert_eq!(
        page(&children[0], id(NOW + AGE), None),
        Some((vec![3], false))
    );
}

#[test]
fn a_chain_ends_with_its_stream_and_goes_with_it() {
    let mut replica = Replica::with_two_links();
    replica.configure(aged(Some(2)));
    replica.roll_at(NOW + 2 * AGE);
    let children = replica.children(CUT);
    assert!(children.iter().all(|it| chain(it).links.len() == 2));
    assert_eq!(
        page(&children[0], id(NOW + AGE), Some(3)),
        Some((vec![], true))
    );

    let mut replica = Replica::with_two_links();
    replica.configure(Features::default());
    assert_eq!(chain(&replica.machine), Chain::default());
}

#[test]
pub(super) fn a_recovered_shard_has_one_new_link_with_all_records() {
    let (replica, millis) = (Replica::with_two_links(), NOW + 9 * AGE);
    let (mut meta, mut batch) = (replica.machine.meta().clone(), Batch::new());
    replica
        .machine
        .restart_chains(millis, &mut meta, &mut batch)
        .unwrap();
    let generation = replica.machine.generation();
    batch.put(
        keys::Key::Meta {
            shard: SHARD,
            generation,
        }
        .encode(),
        meta.encode(),
    );
    replica.store.write(batch).unwrap();
    assert!(verify_shard(replica.store.view(), SHARD).unwrap().agrees());
    assert_eq!(
        page(&replica.machine, id(millis), None),
        Some((vec![1, 2, 3], false))
    );
    assert_eq!(page(&replica.machine, id(NOW), None), None);
}
