//! An index of a table's backups on demand, so that a search by name or expiry need not read each.
//!
//! It is only a cache: the list of folders says which backups exist, and their own files decide.

use std::collections::BTreeMap;

use environment::join_all;
use model::{ArchiveId, ClusterId, TableId};
use serde::{Deserialize, Serialize};

use crate::repository::AT_ONCE;
use crate::{Error, Repository, Scheduled};

/// Up to this many backups may be missing in the index. So a table with few has none.
pub const FEW_BACKUPS: usize = 4;

/// A part of a backup's `archive.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// See [`crate::Info::name`].
    pub name: Option<String>,
    /// See [`crate::Info::scheduled`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<Scheduled>,
}

/// By the numbers of the backups.
pub type Summaries = BTreeMap<u64, Summary>;

fn path((cluster, table): (ClusterId, TableId)) -> String {
    format!("{cluster}/{table}/backups.json")
}

impl Repository {
    /// What the index of a table has.
    pub async fn indexed(&self, table: (ClusterId, TableId)) -> Result<Summaries, Error> {
        self.read_cache(&path(table)).await
    }

    /// Takes all backups on demand of one of the cluster's own tables, in order, and updates its
    /// index. Leaves out those that can't be read.
    pub async fn summaries(
        &self,
        table: (ClusterId, TableId),
        backups: &[ArchiveId],
    ) -> Result<Summaries, Error> {
        if backups.is_empty() {
            return self.delete(&[path(table)]).await.map(|()| Summaries::new());
        }
        let (mut index, mut found, mut unread) =
            (self.indexed(table).await?, Summaries::new(), Vec::new());
        for id in backups {
            match index.remove_entry(&id.number) {
                Some(known) => found.extend([known]),
                None => unread.push(self.folder(*id)),
            }
        }
        let known = found.len();
        for some in unread.chunks(AT_ONCE) {
            let infos = join_all(some.iter().map(crate::Folder::info)).await;
            if infos.iter().all(|it| matches!(it, Err(Error::Store(_)))) {
                break;
            }
            for (folder, info) in some.iter().zip(infos) {
                if let Ok(Some(crate::Info {
                    name, scheduled, ..
                })) = info
                {
                    found.insert(folder.id.number, Summary { name, scheduled });
                }
            }
        }
        if found.len() > known + FEW_BACKUPS {
            // The next call reads them again if this fails.
            drop(self.write_json(&path(table), &found).await);
        }
        Ok(found)
    }
}
