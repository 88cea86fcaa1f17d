//! Scans: the items of a table, page by page.

use api::v1;
use bytes::Bytes;

use crate::retry::call;
use crate::retry_policy::Kind;
use crate::{Client, Consistency, Error, Item};

/// The page of a table to read. The default is the first one.
#[derive(Debug, Clone, Default)]
pub struct Scan {
    /// Starts after this key: [`Page::next`] of the previous page.
    pub after: Option<Bytes>,
    /// The maximum number of items. `None` for as many as fit into 1 MiB.
    pub limit: Option<u32>,
    /// Omits the values.
    pub keys_only: bool,
    /// The consistency of each item.
    pub consistency: Consistency,
    /// To read a table in parallel: the segment to read, and the number of segments.
    pub segment: Option<(u32, u32)>,
}

/// A page of a table's items.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// Keys and items, ordered by a hash of the key.
    pub items: Vec<(Bytes, Item)>,
    /// The key after which the next page starts. `None` if there are no further items. A page without
    /// items can have one.
    pub next: Option<Bytes>,
}

impl Client {
    /// Reads a page of a table's items.
    ///
    /// Scanning page by page returns each item exactly once if nothing writes to it.
    pub async fn scan(&self, table: &str, scan: &Scan) -> Result<Page, Error> {
        let (segment, total_segments) = scan.segment.unwrap_or_default();
        let message = v1::ScanRequest {
            table: table.to_owned(),
            after: scan.after.clone().unwrap_or_default(),
            limit: scan.limit.unwrap_or_default(),
            keys_only: scan.keys_only,
            consistent: scan.consistency == Consistency::Strong,
            segment,
            total_segments,
        };
        let answered = call(self, Kind::Read, self.data_timeout(), |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.key_value().scan(request).await }
        });
        let page = answered.await?.answer;
        let items = page.items.into_iter().map(|item| {
            let v1::ScannedItem {
                key,
                value,
                version,
            } = item;
            (key, Item { value, version })
        });
        Ok(Page {
            items: items.collect(),
            next: Some(page.next).filter(|next| !next.is_empty()),
        })
    }
}
