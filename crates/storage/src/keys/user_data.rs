//! Which records have the keys or the values of users' items. The others have only numbers, hashes
//! and the definitions of tables.

use bytes::Bytes;
use model::{Backfill, Progress, codec};

use super::derived::{CHANGE, COLLECTION, LOCAL_ENTRY, PROGRESS};
use super::range::beyond;
use super::{
    GENERATION_LEN, KIND_ITEM, KIND_PREPARED, KIND_RESPONSES, KeyRange, NODE, SHARD_GENERATION,
    SHARD_LEN,
};

/// The length of an item's key up to the end of its hash.
const HASHED_LEN: usize = GENERATION_LEN + 1 + 8;

/// Where a kind of record has users' data.
enum Place {
    Nowhere,
    Key,
    Value,
    /// A backfill notes the key at which it continues.
    Progress,
}

fn place(key: &[u8]) -> Place {
    if key.starts_with(&NODE.to_bytes()) || key.get(SHARD_LEN) != Some(&SHARD_GENERATION) {
        return Place::Nowhere;
    }
    match key.get(GENERATION_LEN).copied() {
        Some(KIND_ITEM | LOCAL_ENTRY | COLLECTION) => Place::Key,
        Some(KIND_PREPARED | KIND_RESPONSES | CHANGE) => Place::Value,
        Some(PROGRESS) => Place::Progress,
        _ => Place::Nowhere,
    }
}

/// Whether any record under this key could have users' data.
pub(crate) fn may_have_user_data(key: &[u8]) -> bool {
    !matches!(place(key), Place::Nowhere)
}

/// Whether this record has users' data. Without a value, it is a deletion.
pub(crate) fn has_user_data(key: &[u8], value: Option<&Bytes>) -> bool {
    match place(key) {
        Place::Nowhere => false,
        Place::Key => true,
        Place::Value => value.is_some(),
        Place::Progress => value.is_some_and(names_item),
    }
}

fn names_item(progress: &Bytes) -> bool {
    let Ok(Progress { feeds, .. }) = codec::decode(progress) else {
        return true;
    };
    let mut backfills = feeds.iter().map(|it| &it.backfill);
    backfills.any(|it| matches!(it, Backfill::After(Some(_))))
}

/// The beginning of a key that has nothing of a user's key but its hash.
pub(crate) fn anonymous_part(key: &[u8]) -> &[u8] {
    let len = match key.get(GENERATION_LEN) {
        Some(&KIND_ITEM) => HASHED_LEN,
        _ => GENERATION_LEN + 1,
    };
    key.get(..len).unwrap_or(key)
}

/// Widens a range until its ends have no user's key.
pub(crate) fn anonymize(range: &mut KeyRange) {
    range.start.truncate(anonymous_part(&range.start).len());
    let end = anonymous_part(&range.end);
    if end.len() < range.end.len() {
        range.end = beyond(end.to_vec());
    }
}

#[cfg(test)]
mod tests {
    use model::{Feed, ShardId, TableId};

    use super::*;
    use crate::keys::{Derived, item};

    const SHARD: ShardId = ShardId {
        table: TableId(1),
        number: 0,
    };

    fn secret() -> model::Key {
        model::Key::new("secret".into()).unwrap()
    }

    #[test]
    fn the_progress_of_a_shard_counts_only_while_it_names_an_item() {
        let key = Derived::Progress.encode(SHARD, 1);
        for (backfill, expected) in [
            (Backfill::After(None), false),
            (Backfill::After(Some(secret())), true),
            (Backfill::Logged(5), false),
        ] {
            let progress = codec::encode(&Progress {
                feeds: vec![Feed {
                    table: TableId(2),
                    settled: 0,
                    backfill,
                    compared_millis: 0,
                    fault: None,
                }],
                ..Progress::default()
            });
            assert_eq!(has_user_data(&key, Some(&progress)), expected);
        }
    }

    #[test]
    fn an_anonymous_range_has_no_key_and_covers_the_old_one() {
        for key in [
            item(SHARD, 1, &secret()),
            Derived::LocalEntry(0, secret()).encode(SHARD, 1),
            Derived::Collection(secret().partition).encode(SHARD, 1),
        ] {
            let mut range = key.to_vec()..[&key[..], &[0]].concat();
            anonymize(&mut range);
            assert!(range.contains(&key.to_vec()));
            let ends = [&range.start[..], &range.end].concat();
            assert!(!ends.windows(2).any(|it| it == b"se"), "{range:?}");
            let once = range.clone();
            anonymize(&mut range);
            assert_eq!(range, once);
        }
    }
}
