//! Reads pages of streams. If the replica does not have the stream, the link or the position yet, the
//! page is empty.
//!
//! Even an empty page names the position at which the next one begins. A reader that asked for the
//! oldest change again would not notice what was trimmed in between.

use model::{Cause, Chain, ChangePage, LinkId, Progress};
use storage::keys::Derived;

use super::items::Items;
use crate::error::ReadError;

impl Items {
    /// Reads a page of what this shard, or an ancestor, has written to a stream.
    pub fn stream(
        &self,
        ancestor: Option<u32>,
        id: u64,
        after: Option<u64>,
        limit: usize,
    ) -> Result<ChangePage, ReadError> {
        let progress = self.configured_of(ancestor)?.map(|it| it.progress);
        self.stream_page(&progress.unwrap_or_default(), id, after, limit)
    }

    /// The links of a stream, with the state of the change log.
    pub fn links(&self, stream: u64) -> Result<(Chain, Progress), ReadError> {
        Ok((
            self.record(&Derived::Links(stream))?,
            self.record(&Derived::Progress)?,
        ))
    }

    /// Reads a page of a link. `None` if the link was dropped, or never existed.
    pub fn link(
        &self,
        stream: u64,
        link: LinkId,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Option<ChangePage>, ReadError> {
        let (mut chain, progress) = self.links(stream)?;
        if chain.links.last().is_none_or(|last| last.id < link) && !mutant!(UnknownLinkEnds) {
            return Ok(Some(empty_page(after)));
        }
        if mutant!(LinkReadsPastEnd) {
            chain.links.retain(|it| it.id <= link);
        }
        let Some(progress) = chain.narrow(stream, link, progress) else {
            return Ok(None);
        };
        let mut page = self.stream_page(&progress, stream, after, limit)?;
        // Some consumers drop the records of a page that has no next iterator.
        page.is_last &= page.changes.is_empty();
        Ok(Some(page))
    }

    fn stream_page(
        &self,
        progress: &Progress,
        id: u64,
        after: Option<u64>,
        limit: usize,
    ) -> Result<ChangePage, ReadError> {
        let mut page = empty_page(after);
        let Some(range) = progress.stream(id) else {
            return Ok(page);
        };
        let (oldest, end) = (
            range.before_oldest(progress.trimmed),
            range.last.unwrap_or(u64::MAX),
        );
        let mut start = after.map_or(oldest, |after| after.max(range.after));
        if start < oldest {
            // The copies of a backfill have positions, but no reader misses them.
            let (hidden_after, hidden_last): (u64, u64) = self.record(&Derived::Hidden)?;
            if start < hidden_after || hidden_last < oldest {
                page.is_trimmed = true;
                return Ok(page);
            }
            start = oldest;
        }
        let most = usize::try_from(end.saturating_sub(start)).unwrap_or(usize::MAX);
        page.changes = self.changes(start, limit.min(most))?;
        let reached = page.changes.last().map_or(start, |(position, _)| *position);
        page.after = Some(reached);
        page.is_last = reached >= end;
        page.changes
            .retain(|(_, change)| !matches!(change.cause, Cause::Backfill(_)));
        for (_, change) in &mut page.changes {
            change.cause = change.cause.untimed();
        }
        Ok(page)
    }
}

fn empty_page(after: Option<u64>) -> ChangePage {
    ChangePage {
        after: Some(after.unwrap_or(0)),
        ..ChangePage::default()
    }
}
