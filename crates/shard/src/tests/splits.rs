//! The copy for a split, the retired parent, and what the children get.

use model::{Cursor, Cut, Features, HashRange, IndexWrite, KeyHash, Upkeep};
use storage::snapshot::{FIRST_GENERATION, select_generation};

use super::features::{INDEX, by_g, global, item, s, streamed};
use super::tokens::{TOKEN, with};
use super::*;

pub(super) const CUT: Cut = Cut {
    at: 1 << 63,
    from: 0,
};
const MOVED: Response = Response::Moved(CUT.at);

fn ids() -> [ShardId; 2] {
    model::split::children(SHARD.number)
        .unwrap()
        .map(|number| ShardId { number, ..SHARD })
}

fn split(version: u64, cut: Cut) -> Command {
    Upkeep::Split { version, cut }.into()
}

/// A replica with both kinds of indexes, a stream, and 20 items.
fn filled() -> Replica {
    let mut replica = Replica::new();
    replica.configure(Features {
        local: vec![by_g()],
        ..streamed(global())
    });
    for name in 0..20 {
        replica.put_item(&name.to_string(), &[("g", s("first"))]);
    }
    replica
}

impl Replica {
    /// Copies in steps of a few records, and calls `meanwhile` in the middle of each.
    fn copy(&mut self, cut: Cut, mut meanwhile: impl FnMut(&mut Self)) -> Result<(), Broken> {
        self.machine.begin_copy(cut, ids().map(Some))?;
        while let Some(step) = self.machine.copy_step() {
            let records = step.read(500).unwrap();
            meanwhile(self);
            self.machine.copy_records(&records)?;
        }
        Ok(())
    }

    pub(super) fn children(&mut self, cut: Cut) -> [StateMachine; 2] {
        assert_eq!(self.one(split(0, cut)), MOVED);
        if !self.machine.has_copy(cut) {
            self.copy(cut, |_| ()).unwrap();
        }
        self.machine.finish_copy().unwrap().unwrap();
        ids().map(|child| {
            let mut batch = Batch::new();
            select_generation(&mut batch, child, FIRST_GENERATION);
            self.store.write(batch).unwrap();
            assert!(verify_shard(self.store.view(), child).unwrap().agrees());
            StateMachine::open(Arc::new(self.store.clone()), child)
                .unwrap()
                .unwrap()
        })
    }

    /// Some change that depends only on the seed and on the length of the log.
    fn stir(&mut self, seed: u64) {
        let index = self.machine.meta().applied_index;
        let random = KeyHash::of(&(seed << 32 | index).to_be_bytes()).0;
        let (name, group) = ((random % 30).to_string(), index.to_string());
        let put = item(&name, &[("g", s(&group))]);
        match (random >> 32) % 5 {
            0 => drop(self.one(self.command(&name, Action::Delete))),
            1 => drop(self.settle(self.progress().last - 3, 0, 1500)),
            2 => {
                let (id, time) = (index.into(), at(NOW + index, 0));
                self.one(prepare(
                    id,
                    time,
                    vec![write(&name, put, Condition::Always)],
                ));
                self.one(decide(id, time, !index.is_multiple_of(3)));
            }
            _ => drop(self.one(self.command(&name, put))),
        }
    }
}

fn apply(child: &mut StateMachine, command: Command) -> Response {
    let entry = entry(child.meta().applied_index + 1, NOW, vec![command]);
    child.apply(&[entry]).unwrap()[0].responses.remove(0)
}

#[test]
pub(super) fn the_keys_of_an_earlier_copy_do_not_enter_the_children() {
    let mut replica = filled();
    replica.copy(CUT, |_| ()).unwrap();
    replica.machine.end_copy();
    replica.one(replica.command("7", Action::Delete));
    for child in replica.children(CUT) {
        assert_eq!(child.reader().get(&key("7")).unwrap(), None);
    }
}

#[test]
pub(super) fn children_that_are_copied_under_writes_equal_those_that_are_built_later() {
    for seed in 0..8 {
        let (mut early, cut) = (filled(), Cut { from: 10, ..CUT });
        early.settle(10, 0, u64::MAX);
        early.copy(cut, |it| it.stir(seed)).unwrap();
        (0..10).for_each(|_| early.stir(seed));
        let children = early.children(cut);

        let mut late = Replica::new();
        late.machine.apply(&early.log).unwrap();
        late.now_millis += 3_600_000;
        late.children(cut);
        for child in ids() {
            let all = |it: &Replica| {
                it.store
                    .view()
                    .scan(&keys::shard(child))
                    .map(Result::unwrap)
            };
            assert!(all(&early).eq(all(&late)), "seed {seed}");
        }
        for key in (0..30).map(|name| key(&name.to_string())) {
            let mut expected = [None, None];
            expected[usize::from(key.hash().0 >= cut.at)] =
                early.machine.reader().get(&key).unwrap();
            assert_eq!(
                children.each_ref().map(|it| it.reader().get(&key).unwrap()),
                expected
            );
        }
        for child in children {
            assert_eq!(
                child.reader().configured().unwrap().progress.local[0].0,
                child.meta().items
            );
        }
    }
}

#[test]
pub(super) fn a_shard_splits_only_when_it_is_quiet_and_then_is_frozen() {
    let mut replica = filled();
    replica.one(prepare(
        1,
        at(NOW + 1, 0),
        vec![write("a", item("a", &[]), Condition::Always)],
    ));
    assert_ne!(replica.one(split(0, CUT)), MOVED);
    replica.one(decide(1, at(NOW + 1, 0), true));
    assert_ne!(replica.one(split(1, CUT)), MOVED);
    assert_ne!(
        replica.one(split(0, Cut { from: 1, ..CUT })),
        MOVED,
        "the index needs that change"
    );
    let commands = vec![
        split(0, CUT),
        replica.command("a", Action::Delete),
        Command::Seal,
    ];
    assert_eq!(replica.step(commands), [MOVED; 3]);

    let mut lagging = Replica::new();
    replica.send_snapshot(&lagging.store);
    lagging.machine.reload().unwrap();
    assert_eq!(
        lagging.machine.reader().retired().map(|it| it.cut),
        Some(CUT)
    );
}

#[test]
fn a_new_index_ends_the_copy_and_its_backfill_refuses_the_split() {
    let mut replica = Replica::new();
    replica.put_item("a", &[]);
    replica.copy(CUT, |_| ()).unwrap();
    replica.configure(streamed(Features::default()));
    assert!(replica.machine.has_copy(CUT));
    replica.configure(global());
    assert!(!replica.machine.has_copy(CUT));
    assert_ne!(replica.one(split(0, CUT)), MOVED);
}

#[test]
fn a_copy_outruns_large_writes_and_outlasts_an_index() {
    let mut replica = filled();
    let write = |it: &mut Replica| {
        assert!(it.log.len() < 100);
        it.put_item("a", &[("v", s(&it.log.len().to_string().repeat(400)))]);
    };
    replica.copy(CUT, write).unwrap();
    replica.configure(Features::default());
    assert!(replica.machine.has_copy(CUT));
}

#[test]
fn a_copy_notices_damage() {
    let (mut replica, mut batch) = (filled(), Batch::new());
    batch.delete(keys::item(SHARD, 1, &key("3")));
    replica.store.write(batch).unwrap();
    assert!(
        replica
            .copy(CUT, |_| ())
            .unwrap_err()
            .to_string()
            .contains("differ from their hash")
    );
}

#[test]
pub(super) fn both_children_know_the_parents_requests_and_tokens() {
    let mut replica = Replica::new();
    let first = replica.one(put("a", "1", request(NOW, 1)));
    let transaction = |id| with(TOKEN, transact_write(id, NOW, puts(&[("b", "1")])));
    replica.one(transaction(1));
    for mut child in replica.children(CUT) {
        assert_eq!(apply(&mut child, put("a", "1", request(NOW, 1))), first);
        assert!(matches!(
            apply(&mut child, transaction(2)),
            Response::TokenUsed(_)
        ));
        assert_eq!(
            apply(&mut child, put("a", "2", request(NOW, 2))),
            Response::Applied { version: 3 }
        );
    }
}

#[test]
pub(super) fn the_parents_stream_ends_where_those_of_the_children_begin() {
    let [lower, upper] = filled().children(CUT).map(|mut child| {
        apply(
            &mut child,
            transact_write(1, NOW, vec![write("z", item("z", &[]), Condition::Always)]),
        );
        child.reader().items().unwrap()
    });
    let read = |items: &Items, ancestor| {
        let page = items.stream(ancestor, 1, None, 100).ok()?;
        Some((page.changes.len(), page.after?, page.is_last))
    };
    assert_eq!(
        [read(&lower, None), read(&upper, None)],
        [Some((1, 21, false)); 2]
    );
    assert_eq!(read(&lower, Some(SHARD.number)), Some((20, 20, true)));
    assert_eq!(
        [read(&upper, Some(SHARD.number)), read(&lower, Some(9))],
        [None; 2]
    );
}

#[test]
pub(super) fn each_child_expects_what_the_cursors_of_its_source_count() {
    let sum = |machine: &StateMachine| {
        let mut sum = machine.reader().items().unwrap().index_sum(INDEX).unwrap();
        sum.add(usize::MAX).unwrap();
        sum.sum.0
    };
    let mut replica = filled();
    let [lower, upper] = replica.children(CUT);
    assert_eq!([sum(&lower), sum(&upper)], [sum(&replica.machine), 0]);
    let own = upper.shard().number;
    assert_eq!(
        [20, 21].map(|it| upper.lineage.source_at(own, it)),
        [(SHARD.number, 20), (own, u64::MAX)]
    );

    let send = || {
        let writes = vec![IndexWrite {
            position: 5,
            key: key("a"),
            entry: "entry".into(),
        }];
        Command::from(Upkeep::Index {
            source: 0,
            writes,
            last: 5,
        })
    };
    let mut index = Replica::new();
    let whole = index.one(send());
    let empty = Response::Cursor(Box::new(Cursor {
        position: 5,
        sum: 0,
    }));
    assert_eq!(
        index.children(CUT).map(|mut it| apply(&mut it, send())),
        [whole, empty]
    );
}

#[test]
fn the_chosen_hash_halves_the_bytes_and_never_a_partition_key() {
    let choose = |replica: &Replica| {
        let mut search = Halving::new(replica.machine.meta().bytes);
        while !search.is_done {
            search
                .advance(&replica.machine.reader().items().unwrap(), 100)
                .unwrap();
        }
        search.hash(HashRange::ALL)
    };
    assert_eq!(choose(&Replica::new()), Some(1 << 63));
    let mut replica = filled();
    let at = choose(&replica).unwrap();
    assert_eq!(
        (0..20)
            .filter(|name| key(&name.to_string()).hash().0 < at)
            .count(),
        10
    );
    replica.put_item("large", &[("v", s(&"v".repeat(20_000)))]);
    assert_eq!(choose(&replica), None);
}

#[test]
pub(super) fn only_the_upper_child_leaves_the_source_of_its_parent() {
    let left = filled().children(CUT).map(|child| {
        let own = child.shard().number;
        [19, 20, 21].map(|it| Vec::from_iter(child.lineage.sources_left(own, it)))
    });
    assert!(left[0].iter().all(Vec::is_empty));
    assert_eq!(left[1], [vec![], vec![SHARD.number], vec![]]);
}
