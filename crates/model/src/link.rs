//! Stream shards that close by age.
//!
//! A *link* is a range of a shard's change log, which consumers see as a shard of the stream. The
//! links of a stream form a [`Chain`] in each shard. Their borders are stored, because the times of
//! changes can fall, and are trimmed with the changes.

use serde::{Deserialize, Serialize};

use crate::{Progress, StreamRange};

/// Names a link in its stream. A child sorts after its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LinkId {
    /// Its time of birth, raised above its parent's and above [`Stream::id`](crate::Stream::id).
    pub millis: u64,
    /// The number of the shard that writes its changes.
    pub shard: u32,
}

/// See the [module](self). It ends where the next one begins, or with its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// It never changes.
    pub id: LinkId,
    /// Its age counts from this time, which follows a clock that is set back.
    pub opened_millis: u64,
    /// The position before its first change.
    pub after: u64,
}

/// The links of one stream in a shard and its ancestors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chain {
    /// The parent of the first link, if it had one.
    pub dropped: Option<LinkId>,
    /// Oldest first.
    pub links: Vec<Link>,
}

impl Chain {
    /// Each link with its part of the stream's changes.
    pub fn ranges(&self, whole: StreamRange) -> impl Iterator<Item = (LinkId, StreamRange)> {
        let borders = self.links.iter().skip(1).map(|next| Some(next.after));
        let links = self.links.iter().zip(borders.chain([whole.last]));
        links.map(move |(&Link { id, after, .. }, last)| {
            (
                id,
                StreamRange {
                    after,
                    last,
                    ..whole
                },
            )
        })
    }

    /// The progress with one link in place of the whole stream. `None` if there is no such link.
    pub fn narrow(&self, stream: u64, link: LinkId, mut progress: Progress) -> Option<Progress> {
        let range = progress.streams.iter_mut().find(|it| it.id == stream)?;
        *range = self.ranges(*range).find(|(id, _)| *id == link)?.1;
        Some(progress)
    }
}
