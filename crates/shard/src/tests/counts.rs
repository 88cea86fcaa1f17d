//! How many keys of the store each command costs. Every replica pays for each of them.

use super::*;

/// The keys that an entry looks up, puts and removes, by their kinds and in their order.
fn keys_of(replica: &mut Replica, commands: Vec<Command>) -> [String; 3] {
    let machine = &mut replica.machine;
    let cold = ColdStore::new(Arc::new(replica.store.clone()));
    machine.store = cold.clone();
    let entry = entry(machine.meta.applied_index + 1, replica.now_millis, commands);
    let (staged, batch) = machine.stage(&[entry]).unwrap();
    let changed = |is_put| {
        let changed = batch.iter().filter(|(_, value)| value.is_some() == is_put);
        changed.map(|(key, _)| key.clone()).collect()
    };
    let keys: [Vec<Bytes>; 3] = [cold.cool().1, changed(true), changed(false)];
    machine.end(staged, &replica.store.write(batch)).unwrap();
    keys.map(|keys| keys.iter().map(|it| kind(it)).collect::<Vec<_>>().join(" "))
}

fn kind(key: &[u8]) -> String {
    let name = match keys::Key::decode(key).unwrap() {
        keys::Key::Derived { record, .. } => format!("{record:?}"),
        other => format!("{other:?}"),
    };
    name.chars().take_while(char::is_ascii_alphabetic).collect()
}

#[test]
fn each_command_touches_only_the_keys_that_it_needs() {
    let mut replica = Replica::new();
    replica.step(Vec::new());
    let one = |name, sequence| put(name, "1", request(NOW, sequence));
    let time = at(NOW + 1, 0);
    for (what, commands, expected) in [
        ("an empty entry", vec![], ["", "Meta", ""]),
        (
            "a put of a new item",
            vec![one("a", 1)],
            ["Item", "Meta Requests Item", ""],
        ),
        (
            "a put of an item with a summary",
            vec![one("a", 2)],
            ["", "Meta Requests Item", ""],
        ),
        (
            "a batch",
            vec![one("a", 3), one("b", 4), one("c", 5)],
            ["Item Item", "Meta Requests Item Item Item", ""],
        ),
        (
            "a transaction within the shard",
            vec![transact_write(1, NOW, puts(&[("a", "2"), ("b", "2")]))],
            ["", "Meta Requests Item Item", ""],
        ),
        (
            "a prepare",
            vec![prepare(2, time, puts(&[("a", "3")]))],
            ["Item", "Meta Item Prepared", ""],
        ),
        (
            "a commit",
            vec![decide(2, time, true)],
            [
                "Item Commit",
                "Meta Requests Item Keeping Commit",
                "Prepared",
            ],
        ),
        (
            "a release",
            vec![release(2, time)],
            ["Commit", "Meta Keeping", "Commit"],
        ),
    ] {
        assert_eq!(keys_of(&mut replica, commands), expected, "{what}");
    }
    replica.now_millis += 2 * replica.bounds.millis;
    let forgotten = ["Requests"; 5].join(" ");
    assert_eq!(keys_of(&mut replica, vec![]), ["", "Meta", &forgotten]);
    replica.check();
}
