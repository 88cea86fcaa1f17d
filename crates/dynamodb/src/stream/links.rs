//! Joins the [chains](model::Chain) of a table's change logs to the list of a stream's shards.
//!
//! The list is sorted by id, and so by time. Each page therefore needs all change logs. Only the
//! children of one link need no more than their own logs and their parent's.

use std::collections::{BTreeMap, BTreeSet};

use model::{Chain, LinkId, StreamRange, Table, split};
use serde_json::{Value, json};

use super::shards::{parent_among, stream_shards};
use super::{link_id, may_exist, number_after, sequence_number};

/// A link as `DescribeStream` shows it.
#[derive(Debug)]
pub struct ListedLink {
    pub(super) id: LinkId,
    parent: Option<LinkId>,
    range: StreamRange,
}

impl ListedLink {
    pub(super) fn to_json(&self) -> Value {
        let (number, StreamRange { after, last, .. }) = (self.id.shard, self.range);
        let start = number_after(number, after);
        let mut range = json!({"StartingSequenceNumber": start});
        if let Some(last) = last {
            let end = if last > after {
                sequence_number(number, last)
            } else {
                start
            };
            range["EndingSequenceNumber"] = end.into();
        }
        let mut shard = json!({"SequenceNumberRange": range, "ShardId": link_id(self.id)});
        if let Some(parent) = self.parent {
            shard["ParentShardId"] = link_id(parent).into();
        }
        shard
    }
}

/// Collects links. The router reads the chains of [`next_shards`](Self::next_shards) until there
/// are none.
#[derive(Debug)]
pub struct LinkList<'a> {
    table: &'a Table,
    /// Only the children of this link are wanted.
    parent: Option<LinkId>,
    to_ask: BTreeSet<u32>,
    links: BTreeMap<LinkId, ListedLink>,
}

impl<'a> LinkList<'a> {
    /// Begins a list of all links, or of the children of one.
    pub fn new(table: &'a Table, parent: Option<LinkId>) -> Self {
        let mut to_ask = BTreeSet::new();
        match parent {
            Some(parent) => to_ask.extend([parent.shard]),
            None => to_ask.extend(table.shards.iter().map(|it| it.number)),
        }
        Self {
            table,
            parent,
            to_ask,
            links: BTreeMap::new(),
        }
    }

    /// The shards whose change logs are to be asked next.
    pub fn next_shards(&mut self) -> Option<BTreeSet<u32>> {
        Some(std::mem::take(&mut self.to_ask)).filter(|it| !it.is_empty())
    }

    /// Takes a chain. If the shard `asked` has split, the one that has `answered` descends from it.
    pub fn add(
        &mut self,
        (asked, answered): (u32, u32),
        chain: &Chain,
        whole: Option<StreamRange>,
    ) {
        let mut parent = chain.dropped.filter(|it| may_exist(self.table, it.shard));
        for (id, range) in whole.into_iter().flat_map(|whole| chain.ranges(whole)) {
            let is_own = split::source(id.shard) == split::source(asked);
            if is_own && (self.parent.is_none() || self.parent == parent) {
                self.links.insert(id, ListedLink { id, parent, range });
            }
            // A recovery takes the links of the lost change log out of the stream.
            if is_own || may_exist(self.table, id.shard) {
                parent = Some(id);
            }
        }
        let upper = |shard| Some(split::children(shard)?[1]);
        let Some(parent) = self.parent else {
            let unrecorded = split::ancestors(answered).take_while(|it| *it >= asked);
            return self.to_ask.extend(unrecorded.filter_map(upper));
        };
        let closed_by_age = self.links.keys().any(|it| it.shard == parent.shard);
        if asked == parent.shard && answered != asked && !closed_by_age {
            let all = stream_shards(self.table);
            let children = all
                .iter()
                .copied()
                .filter(|it| parent_among(&all, *it) == Some(asked));
            self.to_ask.extend(children.chain(upper(asked)));
        }
    }

    /// The links, sorted by id.
    pub fn finish(self) -> Vec<ListedLink> {
        self.links.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use model::{Link, NodeId, TableId};

    use super::*;

    const WHOLE: StreamRange = StreamRange {
        id: 0,
        after: 0,
        last: None,
    };

    /// The times of the listed links and of their parents. The shard 0 had the links 1 and 2. It has
    /// split into 3 and 4, and 4 into 5 and 6. `known` is the router's record.
    fn list(known: &Table, real: &Table, parent: Option<u64>) -> Vec<(u64, u64)> {
        let id = |millis: u64| LinkId {
            millis,
            shard: [0, 0, 4096, 4097, 12290, 12291][millis as usize - 1],
        };
        let mut list = LinkList::new(known, parent.map(id));
        while let Some(shards) = list.next_shards() {
            let answers = shards
                .into_iter()
                .filter_map(|it| Some((it, real.continuing(it)?.number)));
            for (asked, answered) in answers {
                let ids = (2..=6)
                    .map(id)
                    .filter(|it| split::is_within(answered, it.shard));
                let links = ids.map(|id| Link {
                    id,
                    opened_millis: 0,
                    after: 0,
                });
                let chain = Chain {
                    dropped: Some(id(1)),
                    links: links.collect(),
                };
                list.add((asked, answered), &chain, Some(WHOLE));
            }
        }
        list.finish()
            .iter()
            .map(|it| (it.id.millis, it.parent.unwrap().millis))
            .collect()
    }

    #[test]
    fn each_link_is_listed_once_with_its_nearest_parent_that_was_not_lost() {
        let old = Table::new(TableId(1), "people".parse().unwrap(), vec![vec![NodeId(1)]]);
        let mut real = old.clone();
        assert!(real.split(0, 100) && real.split(4097, 200));
        let check = |known: &Table, real: &Table, all: &[(u64, u64)]| {
            assert_eq!(list(known, real, None), all);
            for parent in 1..=6 {
                let children: Vec<_> = all.iter().copied().filter(|it| it.1 == parent).collect();
                assert_eq!(list(known, real, Some(parent)), children);
            }
        };
        for known in [&old, &real] {
            check(known, &real, &[(2, 1), (3, 2), (4, 2), (5, 4), (6, 4)]);
        }
        let recovered = real.shard(12290).unwrap().recovered(NodeId(1), 0);
        real.place(recovered);
        check(&real, &real, &[(2, 1), (3, 2), (6, 2)]);
    }

    #[test]
    fn a_link_ends_at_its_last_position_or_at_its_start() {
        for (last, end) in [
            (None, None),
            (Some(4), Some(number_after(7, 4))),
            (Some(6), Some(sequence_number(7, 6))),
        ] {
            let link = ListedLink {
                id: LinkId {
                    millis: 9,
                    shard: 7,
                },
                parent: None,
                range: StreamRange {
                    after: 4,
                    last,
                    ..WHOLE
                },
            };
            let range = &link.to_json()["SequenceNumberRange"];
            assert_eq!(range["StartingSequenceNumber"], number_after(7, 4));
            assert_eq!(range["EndingSequenceNumber"], json!(end));
        }
    }
}
