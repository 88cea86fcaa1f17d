//! Background work fills the links, so that each of its commands takes seconds.

use serde_json::json;
use tokio::time::sleep;

use super::backlog::Stored;
use super::load::Load;
use super::tables::TABLE;
use super::{Checked, SECOND, Script, function};

const SHARDS: u32 = 6;
const BURST: Load = Load {
    batches_per_second: 0,
    batch_items: 1,
    item_bytes: 40_000,
    keys: 75,
    lasting_one_in: 1,
};
/// An item goes to a leader and two followers. It may first reach a node that does not lead.
const COPIES: f64 = 4.0;
/// A record goes to one router. A page that takes seconds may be asked for once more.
const READ_COPIES: f64 = 2.0;
/// In bytes a second. Heartbeats and reports take up to half of it, and one full connection 200,000.
const QUIET: u64 = 40_000;

/// What shows that the work has ended.
#[derive(Clone, Copy)]
enum End {
    Indexed,
    Delivered,
    Active(&'static str),
}

impl Script {
    pub(super) async fn fill_links_by_index(&self) -> Checked {
        self.create_with_index(TABLE, SHARDS).await?;
        let crossed = self.network.crossed_bytes();
        self.fill(BURST).await?;
        self.falls_quiet(End::Indexed, crossed, 2.0 * COPIES).await
    }

    pub(super) async fn fill_links_by_backfill(&self) -> Checked {
        self.create_and_fill().await?;
        let crossed = self.network.crossed_bytes();
        self.add_index(TABLE).await?;
        self.falls_quiet(End::Active(TABLE), crossed, COPIES).await
    }

    pub(super) async fn fill_links_by_restore(&self) -> Checked {
        self.create_and_fill().await?;
        let request = json!({"TableName": TABLE, "BackupName": "backup"});
        let backup = self.call("CreateBackup", &request).await?;
        let arn = &backup["BackupDetails"]["BackupArn"];
        // It is refused until the backup is complete.
        let request = json!({"BackupArn": arn, "TargetTableName": "restored"});
        self.call("RestoreTableFromBackup", &request).await?;
        let crossed = self.network.crossed_bytes();
        self.falls_quiet(End::Active("restored"), crossed, COPIES)
            .await
    }

    pub(super) async fn fill_links_by_trigger(&self) -> Checked {
        self.create(TABLE, SHARDS).await?;
        let stream = json!({"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"});
        let request = json!({"TableName": TABLE, "StreamSpecification": stream});
        let updated = self.call("UpdateTable", &request).await?;
        self.until_active(TABLE).await?;
        self.fill(BURST).await?;
        self.until_replicated().await?;
        let crossed = self.network.crossed_bytes();
        let request = json!({
            "EventSourceArn": updated["TableDescription"]["LatestStreamArn"],
            "FunctionName": function::NAME,
            "StartingPosition": "TRIM_HORIZON",
        });
        self.call("CreateEventSourceMapping", &request).await?;
        self.falls_quiet(End::Delivered, crossed, READ_COPIES).await
    }

    async fn create_and_fill(&self) -> Checked {
        self.create(TABLE, SHARDS).await?;
        let crossed = self.network.crossed_bytes();
        self.fill(BURST).await?;
        self.until_replicated().await?;
        self.check_copies(crossed, COPIES)
    }

    fn check_copies(&self, crossed: u64, most: f64) -> Checked {
        let bytes = self.network.crossed_bytes() - crossed;
        let copies = bytes as f64 / (BURST.keys * BURST.item_bytes) as f64;
        let seen = format!("{copies:.1} copies of each item, of at most {most}");
        self.require("bytes-in-proportion", copies <= most, seen)
    }

    async fn has_ended(&self, end: End) -> Checked<bool> {
        match end {
            End::Active(table) => self.is_active(table).await,
            End::Delivered => {
                let collector = self.with_cluster(|it| it.collector.clone()).await;
                Ok(collector.is_some_and(|it| it.keys() == BURST.keys))
            }
            End::Indexed => {
                let stored = self.with_cluster(|it| Stored::read(it)).await;
                Ok(stored.indexed == Some(BURST.keys))
            }
        }
    }

    /// The work began when so many bytes had `crossed`. It may send the `most` copies of each item.
    async fn falls_quiet(&self, end: End, crossed: u64, most: f64) -> Checked {
        let mut seconds = 0;
        while !self.has_ended(end).await? {
            self.check_copies(crossed, most)?;
            if seconds == 60 {
                return Err(("work-ends", format!("it still runs after {seconds} s")));
            }
            sleep(SECOND).await;
            seconds += 1;
        }
        self.until_replicated().await?;
        let ended = self.network.crossed_bytes();
        sleep(4 * SECOND).await;
        let rate = (self.network.crossed_bytes() - ended) / 4;
        let seen = format!("{rate} bytes a second after the work has ended");
        self.require("links-fall-quiet", rate <= QUIET, seen)?;
        self.check_copies(crossed, most)
    }
}
