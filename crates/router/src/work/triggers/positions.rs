//! How far a trigger has come in each shard of its stream, and which shards it may read. No I/O.
//!
//! A finished shard is replaced by those that follow it. So the record never has more entries than
//! the stream has shards, and an empty one means that the stream has ended.

use std::collections::BTreeMap;

use model::Table;
use model::split::{self, Fate, is_within};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Positions {
    /// By shard: no record up to this position needs another call. 0 is the shard's beginning.
    pub(super) after: BTreeMap<u32, u64>,
}

impl Positions {
    /// Whether no unfinished shard has earlier records of this shard's keys.
    pub(super) fn is_ready(&self, table: &Table, shard: u32) -> bool {
        let generations = if mutant!(TriggerAwaitsOnlyParent) {
            1
        } else {
            usize::MAX
        };
        if split::ancestors(shard)
            .take(generations)
            .any(|it| self.after.contains_key(&it))
        {
            return mutant!(TriggerChildBeforeParent);
        }
        let root = root(shard);
        let mut rows = table.shards.iter().filter(|it| it.is_recovered());
        let row = rows.find(|it| it.stems_from(root));
        let given_up = row.into_iter().flat_map(|it| &it.given_up);
        let mut earlier = given_up.take_while(|&&it| !is_within(it, root));
        !earlier.any(|&lost| {
            let mut open = self.after.keys();
            open.any(|&it| is_within(it, lost) || is_within(lost, it))
        })
    }

    pub(super) fn finish(&mut self, shard: u32, successors: &[u32]) {
        self.after.remove(&shard);
        for &next in successors {
            self.after.entry(next).or_insert(0);
        }
    }
}

fn root(shard: u32) -> u32 {
    split::ancestors(shard).last().unwrap_or(shard)
}

pub(super) fn children(shard: u32) -> Vec<u32> {
    split::children(shard).into_iter().flatten().collect()
}

/// The shards that follow this one, if a recovery has taken its change log out of the stream.
pub(super) fn successors_of_lost(table: &Table, shard: u32) -> Option<Vec<u32>> {
    match table.fate(shard) {
        Fate::Split if table.continuing(shard).is_none() => Some(children(shard)),
        Fate::GivenUp => table.shards.iter().find_map(|row| {
            let lost = row.given_up.iter().position(|&it| is_within(shard, it))?;
            let next = row.given_up.get(lost + 1).unwrap_or(&row.number);
            Some(vec![root(*next)])
        }),
        Fate::Split | Fate::Listed | Fate::Unlisted | Fate::Unknown => None,
    }
}

#[cfg(test)]
mod tests {
    use coordination::records::encode_body;
    use model::limits::{MAX_SHARDS, MAX_ZNODE_BYTES};
    use model::{NodeId, TableId};

    use super::*;

    fn split_table() -> Table {
        let mut table = Table::new(TableId(1), "people".parse().unwrap(), vec![vec![NodeId(1)]]);
        assert!(table.split(0, 1000));
        table
    }

    fn recover(table: &mut Table, row: usize, random: u32) -> u32 {
        table.shards[row] = table.shards[row].recovered(NodeId(1), random << 16);
        table.shards[row].number
    }

    /// The shards that are read side by side, round by round.
    fn rounds(table: &Table, first: &[u32]) -> Vec<Vec<u32>> {
        let after = first.iter().map(|&it| (it, 0)).collect();
        let (mut positions, mut rounds) = (Positions { after }, Vec::new());
        while !positions.after.is_empty() {
            let mut ready: Vec<_> = positions.after.keys().copied().collect();
            ready.retain(|&it| positions.is_ready(table, it));
            assert!(!ready.is_empty(), "{positions:?}");
            for &shard in &ready {
                let next = successors_of_lost(table, shard);
                let next = next.or_else(|| table.split_hash(shard).map(|_| children(shard)));
                positions.finish(shard, &next.unwrap_or_default());
            }
            rounds.push(ready);
        }
        rounds
    }

    #[test]
    fn a_recovered_shard_follows_all_that_had_its_keys() {
        let mut table = split_table();
        let new = recover(&mut table, 1, 1);
        assert_eq!(successors_of_lost(&table, 0), None);
        for first in [&[0][..], &[0, 4096, new]] {
            assert_eq!(
                rounds(&table, first),
                [vec![0], vec![4096, 4097], vec![new]]
            );
        }
        let unlisted = children(4097);
        assert_eq!(rounds(&table, &unlisted), [unlisted, vec![new]]);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_child_before_its_parent_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("TriggerChildBeforeParent"),
            a_recovered_shard_follows_all_that_had_its_keys
        ));
    }

    /// Without a recovery, each ancestor has a position until it is finished.
    #[test]
    fn a_shard_waits_for_older_ancestors_if_its_parent_was_lost() {
        let mut table = split_table();
        assert!(table.split(4097, 2000));
        let (new, upper) = (recover(&mut table, 1, 1), children(4097)[1]);
        let rounds = rounds(&table, &[0, 4096, upper, new]);
        assert_eq!(rounds[0], [0]);
        assert!(rounds[1..].concat().contains(&upper));
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_look_at_the_parent_alone_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("TriggerAwaitsOnlyParent"),
            a_shard_waits_for_older_ancestors_if_its_parent_was_lost
        ));
    }

    #[test]
    fn no_shard_is_left_out_after_its_ancestors_were_lost() {
        let mut table = split_table();
        let first = recover(&mut table, 0, 1);
        assert!(table.split(first, 500));
        let second = recover(&mut table, 0, 2);
        assert_eq!(successors_of_lost(&table, 0), Some(children(0)));
        let expected = [
            vec![0],
            children(0),
            vec![first],
            children(first),
            vec![second],
        ];
        assert_eq!(rounds(&table, &[0]), expected);
    }

    #[test]
    fn the_largest_stream_fits_into_a_znode() {
        let after = (0..2 * MAX_SHARDS)
            .map(|it| (u32::MAX - it, u64::MAX))
            .collect();
        assert!(encode_body(&Positions { after }).len() < MAX_ZNODE_BYTES / 2);
    }
}
