//! `DescribeStream` for a stream whose shards close by age.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::stream::{DescribeStream, LinkList, ListedLink};
use locks::Mutex;
use model::{Consistency, LinkId, Stream, TableId};
use tokio::time::Instant;

use super::{Call, Failure, OpenTable, Service, some_at_a_time};

/// A list asks all shards of its table, so its later pages reuse it for this long.
const REUSE: Duration = Duration::from_secs(5);

/// A table, the version of the features that its shards have, and a stream.
type Key = (TableId, u64, u64);
type List = Arc<Vec<ListedLink>>;

/// The lists that have further pages, with the times at which they were read.
#[derive(Default)]
pub(in crate::front::dynamodb) struct RecentLists(Mutex<BTreeMap<Key, (Instant, List)>>);

impl RecentLists {
    fn get(&self, key: Key) -> Option<List> {
        let mut lists = self.0.lock();
        lists.retain(|_, (read, _)| read.elapsed() < REUSE);
        lists.get(&key).map(|(_, list)| Arc::clone(list))
    }
}

impl Service {
    pub(super) async fn describe_links(
        &self,
        describe: &DescribeStream,
        (open, stream): (&OpenTable, &Stream),
        call: Call<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let (table, parent) = (&open.value, describe.parent_link(stream));
        let key = (table.id, table.configured, stream.id);
        let recent = self.link_lists.get(key);
        if let Some(list) = recent.filter(|_| parent.is_none() && !describe.is_first()) {
            return Ok(describe.response_of_links(table, stream, &list).0.into());
        }
        let list = self.list_links((open, stream), parent, call).await?;
        let (response, has_more) = describe.response_of_links(table, stream, &list);
        if has_more && parent.is_none() {
            self.link_lists
                .0
                .lock()
                .insert(key, (Instant::now(), Arc::new(list)));
        }
        Ok(response.into())
    }

    async fn list_links(
        &self,
        (open, stream): (&OpenTable, &Stream),
        parent: Option<LinkId>,
        call: Call<'_>,
    ) -> Result<Vec<ListedLink>, Failure> {
        // Only the leader knows for certain that a link has ended.
        let consistency = Consistency::strong_if(parent.is_some() || stream.disabled.is_some());
        let ask = |shard| async move {
            let read = |consistency| {
                self.database
                    .stream_links(call, (open, shard), stream.id, consistency)
            };
            match read(consistency).await {
                // A follower may not have the stream yet.
                Ok(Some((chain, ..))) if chain.links.is_empty() => {
                    (shard, read(Consistency::Strong).await)
                }
                answer => (shard, answer),
            }
        };
        let routes = self.database.routes(open);
        let mut list = LinkList::new(&routes, parent);
        while let Some(shards) = list.next_shards() {
            for (shard, answer) in some_at_a_time(shards.into_iter().map(ask)).await {
                if let Some((chain, progress, holder)) = answer? {
                    list.add((shard, holder), &chain, progress.stream(stream.id));
                }
            }
        }
        Ok(list.finish())
    }
}
