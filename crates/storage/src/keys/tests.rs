use std::ops::{Bound, RangeBounds as _};

use model::{HashRange, Partition, TableId};
use proptest::prelude::*;

use super::*;

fn shard_id() -> impl Strategy<Value = ShardId> {
    // Use few different ids, including the ends of the range, so that adjacent ids occur.
    let table = prop_oneof![1u64..4, Just(u64::MAX), 1u64..];
    let index = prop_oneof![0u32..3, Just(u32::MAX)];
    (table, index).prop_map(|(table, number)| ShardId {
        table: TableId(table),
        number,
    })
}

fn item_key() -> impl Strategy<Value = model::Key> {
    let bytes = |range| proptest::collection::vec(any::<u8>(), range).prop_map(Bytes::from);
    (bytes(1..40), bytes(0..3)).prop_map(|(partition, sort)| model::Key { partition, sort })
}

fn generation_number() -> impl Strategy<Value = u32> {
    prop_oneof![0u32..4, Just(u32::MAX)]
}

fn key() -> impl Strategy<Value = Key> {
    prop_oneof![
        shard_id().prop_map(Key::Replica),
        shard_id().prop_map(|shard| Key::Settings(shard.table)),
        shard_id().prop_map(Key::Generation),
        shard_id().prop_map(Key::Check),
        (shard_id(), generation_number())
            .prop_map(|(shard, generation)| Key::Meta { shard, generation }),
        (shard_id(), generation_number(), any::<u64>()).prop_map(|(shard, generation, index)| {
            Key::Requests {
                shard,
                generation,
                index,
            }
        }),
        (shard_id(), generation_number(), item_key()).prop_map(|(shard, generation, key)| {
            Key::Item {
                shard,
                generation,
                key,
            }
        }),
        (shard_id(), generation_number(), any::<u128>()).prop_map(|(shard, generation, id)| {
            Key::Prepared {
                shard,
                generation,
                transaction: TransactionId(id),
            }
        }),
        (shard_id(), generation_number(), any::<u64>()).prop_map(|(shard, generation, index)| {
            Key::Responses {
                shard,
                generation,
                index,
            }
        }),
        (shard_id(), generation_number(), any::<u128>()).prop_map(|(shard, generation, hash)| {
            Key::Token {
                shard,
                generation,
                hash,
            }
        }),
        (shard_id(), generation_number(), derived()).prop_map(|(shard, generation, record)| {
            Key::Derived {
                shard,
                generation,
                record,
            }
        }),
    ]
}

fn derived() -> impl Strategy<Value = Derived> {
    prop_oneof![
        Just(Derived::Schema),
        Just(Derived::Progress),
        Just(Derived::Backups),
        Just(Derived::Archiving),
        Just(Derived::Rounds),
        Just(Derived::Keeping),
        Just(Derived::Sections),
        Just(Derived::Lineage),
        Just(Derived::Hidden),
        any::<u64>().prop_map(Derived::Links),
        any::<u64>()
            .prop_map(|at| Derived::Commit((model::Timestamp(at), TransactionId((!at).into())))),
        any::<u32>().prop_map(Derived::Cursor),
        item_key().prop_map(|key| Derived::Collection(key.partition)),
        (0u8..5, item_key()).prop_map(|(number, key)| Derived::LocalEntry(number, key)),
        any::<u64>().prop_map(Derived::Change),
        any::<u64>().prop_map(|table| Derived::ComparedAfter(TableId(table))),
    ]
}

/// The expected order of keys, defined without their encoding.
#[allow(clippy::too_many_lines)] // One arm for each kind of key.
fn rank(key: &Key) -> impl Ord + use<> {
    let none = (0, 0, 0, Bytes::new(), Bytes::new());
    match key {
        Key::Replica(shard) => (0, *shard, 0, 0, none),
        &Key::Settings(table) => (
            0,
            ShardId {
                table: TableId(u64::MAX),
                number: u32::MAX,
            },
            1,
            0,
            (1, table.0, 0, Bytes::new(), Bytes::new()),
        ),
        Key::Generation(shard) => (1, *shard, 0, 0, none),
        Key::Check(shard) => (1, *shard, 0, 1, none),
        Key::Meta { shard, generation } => (1, *shard, 1, *generation, none),
        Key::Requests {
            shard,
            generation,
            index,
        } => (
            1,
            *shard,
            1,
            *generation,
            (1, *index, 0, Bytes::new(), Bytes::new()),
        ),
        Key::Item {
            shard,
            generation,
            key,
        } => (
            1,
            *shard,
            1,
            *generation,
            (
                2,
                key.hash().0,
                key.partition.len(),
                key.partition.clone(),
                key.sort.clone(),
            ),
        ),
        Key::Prepared {
            shard,
            generation,
            transaction,
        } => {
            let id = Bytes::copy_from_slice(&transaction.0.to_be_bytes());
            (1, *shard, 1, *generation, (3, 0, 0, id, Bytes::new()))
        }
        Key::Responses {
            shard,
            generation,
            index,
        } => (
            1,
            *shard,
            1,
            *generation,
            (4, *index, 0, Bytes::new(), Bytes::new()),
        ),
        Key::Token {
            shard,
            generation,
            hash,
        } => {
            let hash = Bytes::copy_from_slice(&hash.to_be_bytes());
            (1, *shard, 1, *generation, (5, 0, 0, hash, Bytes::new()))
        }
        Key::Derived {
            shard,
            generation,
            record,
        } => {
            let numbered = |kind, number| (kind, number, 0, Bytes::new(), Bytes::new());
            let rank = match record.clone() {
                Derived::Schema => numbered(6, 0),
                Derived::Progress => numbered(7, 0),
                Derived::Cursor(source) => numbered(8, source.into()),
                Derived::Collection(partition) => (9, 0, 0, partition, Bytes::new()),
                Derived::LocalEntry(number, key) => (
                    10 + number,
                    key.hash().0,
                    key.partition.len(),
                    key.partition,
                    key.sort,
                ),
                Derived::Change(position) => numbered(20, position),
                Derived::ComparedAfter(table) => numbered(21, table.0),
                Derived::Backups => numbered(22, 0),
                Derived::Archiving => numbered(23, 0),
                Derived::Rounds => numbered(24, 0),
                Derived::Keeping => numbered(25, 0),
                Derived::Commit((at, _)) => numbered(26, at.0),
                Derived::Sections => numbered(27, 0),
                Derived::Lineage => numbered(28, 0),
                Derived::Links(stream) => numbered(29, stream),
                Derived::Hidden => numbered(30, 0),
            };
            (1, *shard, 1, *generation, rank)
        }
    }
}

fn bound() -> impl Strategy<Value = Bound<Bytes>> {
    let sort = || proptest::collection::vec(any::<u8>(), 0..3).prop_map(Bytes::from);
    prop_oneof![
        sort().prop_map(Bound::Included),
        sort().prop_map(Bound::Excluded),
        Just(Bound::Unbounded),
    ]
}

proptest! {
    #[test]
    fn the_range_of_a_partition_has_the_sort_keys_between_its_bounds(
        key in item_key(), other in item_key(), sort in (bound(), bound()),
    ) {
        let shard = ShardId { table: TableId(1), number: 0 };
        let range = Ordered::items(shard, 1).partition(&Partition { key: key.partition.clone(), sort: sort.clone() });
        let contains = |key: &model::Key| range.contains(&item(shard, 1, key).to_vec());
        prop_assert_eq!(contains(&key), sort.contains(&key.sort));
        prop_assert_eq!(contains(&other), other.partition == key.partition && sort.contains(&other.sort));
    }

    #[test]
    fn every_key_survives_its_encoding(key in key()) {
        prop_assert_eq!(Key::decode(&key.encode()), Ok(key));
    }

    #[test]
    fn an_items_key_is_cut_from_its_encoding(key in item_key(), lost in 1..40_usize) {
        let encoded = item(ShardId::new(1, 0), 1, &key);
        let cut = encoded.slice(..encoded.len().saturating_sub(key.sort.len() + lost));
        prop_assert!(super::item_key(cut).is_err());
        prop_assert_eq!(super::item_key(encoded), Ok(key));
    }

    #[test]
    fn keys_sort_like_what_they_stand_for(a in key(), b in key()) {
        prop_assert_eq!(rank(&a).cmp(&rank(&b)), a.encode().cmp(&b.encode()));
    }

    #[test]
    fn any_bytes_are_decoded_or_refused_but_never_panic(
        bytes in proptest::collection::vec(any::<u8>(), 0..60),
    ) {
        if let Ok(key) = Key::decode(&bytes) {
            prop_assert_eq!(key.encode().to_vec(), bytes.clone());
        }
        let _ = (item_part(&bytes).len(), generation_part(&bytes).len());
    }

    #[test]
    fn a_changed_bit_is_refused_or_makes_another_key(
        key in key(), at in any::<prop::sample::Index>(), bit in 0u8..8,
    ) {
        let mut bytes = key.encode().to_vec();
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        prop_assert_ne!(Key::decode(&bytes), Ok(key));
    }

    #[test]
    fn a_cut_key_is_refused_unless_it_was_cut_in_the_sort_key(
        key in key(), at in any::<prop::sample::Index>(),
    ) {
        let bytes = key.encode();
        let cut = &bytes[..at.index(bytes.len())];
        match Key::decode(cut) {
            // These end with a key of any length too.
            Err(_) | Ok(Key::Derived { record: Derived::Collection(_) | Derived::LocalEntry(..), .. }) => {}
            Ok(Key::Item { key: shorter, .. }) => {
                let Key::Item { key, .. } = key else { panic!("{key:?} became an item") };
                prop_assert_eq!(shorter.partition, key.partition);
            }
            // It extends the pointer, so that every release drops both together.
            Ok(Key::Generation(shard)) => prop_assert_eq!(key, Key::Check(shard)),
            Ok(other) => panic!("{key:?} was cut into {other:?}"),
        }
    }

    #[test]
    fn ranges_hold_their_own_keys_and_no_others(
        key in key(), shard in shard_id(), generation in generation_number(),
        bounds in any::<(u64, u64)>(),
    ) {
        let bytes = key.encode().to_vec();
        let is_prepared = matches!(key, Key::Prepared { .. });
        let is_responses = matches!(key, Key::Responses { .. });
        let is_token = matches!(key, Key::Token { .. });
        let (in_shard, in_generation, is_requests, hash) = match &key {
            Key::Replica(_) | Key::Settings(_) => (None, None, false, None),
            Key::Generation(shard) | Key::Check(shard) => (Some(*shard), None, false, None),
            Key::Meta { shard, generation }
            | Key::Prepared { shard, generation, .. }
            | Key::Responses { shard, generation, .. }
            | Key::Derived { shard, generation, .. }
            | Key::Token { shard, generation, .. } =>
                (Some(*shard), Some(*generation), false, None),
            Key::Requests { shard, generation, .. } => (Some(*shard), Some(*generation), true, None),
            Key::Item { shard, generation, key } =>
                (Some(*shard), Some(*generation), false, Some(key.hash())),
        };
        let this_shard = in_shard == Some(shard);
        let this_generation = this_shard && in_generation == Some(generation);
        let hash_range = HashRange { first: bounds.0.min(bounds.1), last: bounds.0.max(bounds.1) };
        prop_assert_eq!(replicas().contains(&bytes), matches!(key, Key::Replica(_)));
        prop_assert_eq!(settings().contains(&bytes), matches!(key, Key::Settings(_)));
        prop_assert_eq!(super::shard(shard).contains(&bytes), this_shard);
        prop_assert_eq!(super::generation(shard, generation).contains(&bytes), this_generation);
        prop_assert_eq!(
            range::generations_from(shard, generation).contains(&bytes),
            this_shard && in_generation.is_some_and(|g| g >= generation)
        );
        prop_assert_eq!(items(shard, generation).contains(&bytes), this_generation && hash.is_some());
        prop_assert_eq!(
            prepared(shard, generation).contains(&bytes),
            this_generation && is_prepared
        );
        prop_assert_eq!(requests(shard, generation).contains(&bytes), this_generation && is_requests);
        prop_assert_eq!(
            responses(shard, generation).contains(&bytes),
            this_generation && is_responses
        );
        prop_assert_eq!(tokens(shard, generation).contains(&bytes), this_generation && is_token);
        prop_assert_eq!(
            range::contents(shard, generation).contains(&bytes),
            this_generation && !matches!(key, Key::Meta { .. })
        );
        for range in [hash_range, HashRange::ALL] {
            prop_assert_eq!(
                Ordered::items(shard, generation).hashes(range).contains(&bytes),
                this_generation && hash.is_some_and(|h| range.contains(h))
            );
        }
    }

    #[test]
    fn a_key_moves_to_another_generation_and_keeps_its_part(
        key in key(), shard in shard_id(), generation in generation_number(),
    ) {
        let bytes = key.encode();
        match key {
            Key::Replica(_) | Key::Settings(_) | Key::Generation(_) | Key::Check(_) => {}
            _ => {
                let (moved, _) =
                    from_generation_part(shard, generation, generation_part(&bytes)).unwrap();
                prop_assert_eq!(generation_part(&moved), generation_part(&bytes));
                prop_assert!(super::generation(shard, generation).contains(&moved.to_vec()));
            }
        }
    }
}

#[test]
fn the_layout_is_pinned_because_it_is_on_disk() {
    let shard = ShardId {
        table: TableId(0x0102_0304_0506_0708),
        number: 9,
    };
    let prefix = [1, 2, 3, 4, 5, 6, 7, 8, 0, 0, 0, 9];
    let expect = |key: Key, rest: &[u8]| {
        assert_eq!(key.encode().as_ref(), [&prefix[..], rest].concat());
    };
    let generation = 5;
    expect(Key::Generation(shard), &[0]);
    expect(Key::Check(shard), &[0, 1]);
    expect(Key::Meta { shard, generation }, &[1, 0, 0, 0, 5, 0]);
    expect(
        Key::Requests {
            shard,
            generation,
            index: 7,
        },
        &[1, 0, 0, 0, 5, 1, 0, 0, 0, 0, 0, 0, 0, 7],
    );
    let key = model::Key {
        partition: Bytes::from_static(b"a"),
        sort: Bytes::from_static(b"s"),
    };
    let item_bytes = [
        0xe6, 0xc6, 0x32, 0xb6, 0x1e, 0x96, 0x4e, 0x1f, 0, 1, b'a', b's',
    ];
    expect(
        Key::Item {
            shard,
            generation,
            key: key.clone(),
        },
        &[&[1, 0, 0, 0, 5, 2], &item_bytes[..]].concat(),
    );
    assert_eq!(item_part(&item(shard, generation, &key)), item_bytes);
    expect(
        Key::Prepared {
            shard,
            generation,
            transaction: TransactionId(0x0a0b),
        },
        &[&[1, 0, 0, 0, 5, 3], &[0; 14][..], &[0x0a, 0x0b]].concat(),
    );
    assert_eq!(
        Key::Replica(shard).encode().as_ref(),
        [&[0; 13][..], &prefix].concat()
    );
}

#[test]
fn what_is_wrong_with_a_key_is_named() {
    let shard = ShardId {
        table: TableId(1),
        number: 0,
    };
    let mut long = Key::Generation(shard).encode().to_vec();
    long.push(0);
    assert_eq!(Key::decode(&long), Err(KeyDecodeError::TooLong(1)));
    assert_eq!(Key::decode(&long[..12]), Err(KeyDecodeError::TooShort(12)));
    long[12] = 7;
    assert_eq!(
        Key::decode(&long),
        Err(KeyDecodeError::UnknownTag { tag: 7, at: 12 })
    );
    let reserved = ShardId {
        table: TableId(0),
        number: 1,
    };
    assert_eq!(
        Key::decode(&Key::Generation(reserved).encode()),
        Err(KeyDecodeError::ReservedTable)
    );
    let key = model::Key::new(Bytes::from_static(b"key")).unwrap();
    let mut wrong = item(shard, 1, &key).to_vec();
    wrong[GENERATION_LEN + 1] ^= 1;
    assert_eq!(Key::decode(&wrong), Err(KeyDecodeError::WrongHash));
}
