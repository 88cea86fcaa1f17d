//! Lists which keys the archives in the store need, and which have plain files.
//!
//! It covers other clusters too, because a cluster that replaces a lost one has that one's keys.

use std::collections::BTreeSet;

use backup::{Folder, KeyId, catalogue};
use futures::future::try_join_all;
use model::ClusterId;
use tokio::time::Instant;

use super::removal::{self, Cure};
use super::{
    BackupAdmin, Error, active_key, cataloguer, describe, own_cluster, record, repository,
};
use crate::core::admin::Admin;

/// How many archives are read at a time.
const AT_ONCE: usize = 8;
/// A page ends once it has this many archives.
const PAGE_ENTRIES: usize = 1000;

/// What a catalogue, or some files of an archive, need. The message `ArchiveKeys` explains the fields.
#[derive(Default)]
pub(crate) struct Needs {
    pub(crate) path: String,
    pub(crate) kind: &'static str,
    pub(crate) table: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) is_own: bool,
    pub(crate) keys: BTreeSet<KeyId>,
    pub(crate) plain_files: usize,
    pub(crate) plain_until_millis: Option<u64>,
    pub(crate) awaits_encrypted_copy: bool,
    pub(crate) trouble: Option<backup::Error>,
    pub(crate) cure: Cure,
}

#[derive(Default)]
pub(crate) struct Page {
    pub(crate) needs: Vec<Needs>,
    /// The path after which the next page begins.
    pub(crate) next: Option<String>,
}

/// The page after this path. It ends soon after `until`, also if it is not full.
pub(crate) async fn page(admin: &BackupAdmin, after: &str, until: Instant) -> Result<Page, Error> {
    active_key::refresh(admin).await?;
    let repository = repository(admin)?;
    let mut page = Page::default();
    if after.is_empty() {
        for cluster in repository.clusters().await? {
            page.needs.extend(of_catalogue(admin, cluster).await?);
        }
    }
    let is_open = |folder: &str| *end_of(folder) > *after;
    let is_wanted = |cluster, table| is_open(&format!("{cluster}/{table}"));
    let mut ids = repository.archives(is_wanted).await?;
    ids.retain(|it| is_open(&it.to_string()));
    ids.sort_by_cached_key(ToString::to_string);
    for some in ids.chunks(AT_ONCE) {
        let reads = some
            .iter()
            .map(|id| of_archive(admin, repository.folder(*id), after));
        for part in try_join_all(reads).await? {
            page.needs.extend(part.needs);
            if part.next.is_some() {
                page.next = part.next;
                return Ok(page);
            }
        }
        if page.needs.len() >= PAGE_ENTRIES || Instant::now() >= until {
            page.next = some.last().map(|it| end_of(&it.to_string()));
            break;
        }
    }
    Ok(page)
}

/// A path that follows all files of a folder.
fn end_of(folder: &str) -> String {
    format!("{folder}/~")
}

async fn of_catalogue(admin: &BackupAdmin, cluster: ClusterId) -> Result<Option<Needs>, Error> {
    let mut needs = Needs {
        path: catalogue::path(cluster),
        kind: "catalogue",
        is_own: cluster == own_cluster(admin)?,
        ..Needs::default()
    };
    match cataloguer::unverified(admin, &repository(admin)?, cluster).await {
        Ok(None) => return Ok(None),
        Ok(Some(found)) if found.key.is_some() => needs.keys.extend(found.key),
        Ok(Some(found)) => {
            needs.plain_files = 1;
            needs.plain_until_millis = Some(found.content.written_millis.saturating_add(1));
        }
        Err(error) if error.is_about_file() => needs.trouble = Some(error),
        Err(error) => return Err(error.into()),
    }
    let key = needs.keys.first().copied();
    needs.cure = removal::cure_of_catalogue(admin, cluster, key, needs.trouble.is_some())?;
    Ok(Some(needs))
}

async fn of_archive(admin: &Admin, folder: Folder, after: &str) -> Result<Page, Error> {
    let id = folder.id;
    let path = id.to_string();
    let mut usage = folder
        .usage(if after.starts_with(&path) { after } else { "" })
        .await?;
    let mut page = Page {
        needs: Vec::new(),
        next: usage.next.take(),
    };
    // A deleted backup may leave empty directories.
    if usage.keys.is_empty() && usage.plain.is_empty() && usage.unreadable.is_empty() {
        return Ok(page);
    }
    let plain = match folder.plain_need(&usage).await {
        Err(error) if error.is_about_file() => {
            usage.unreadable.push(error);
            None
        }
        need => need?,
    };
    let info = folder.described().await?;
    let (cure, writer) = removal::cure_of_archive(admin, id)?;
    // A command will name this table, and a forger may have written `archive.json`.
    let table = writer.map(|it| it.name);
    let table = table.or_else(|| Some(info.as_ref()?.table.name.clone()));
    page.needs.push(Needs {
        cure,
        path,
        kind: if record::is_continuous(id.number) {
            "history"
        } else {
            "backup"
        },
        table: table.map(|it| it.to_string()),
        name: info.and_then(|it| it.name),
        is_own: id.cluster == own_cluster(admin)?,
        keys: usage.keys,
        plain_files: usage.plain.len(),
        plain_until_millis: plain.map(|it| it.until_millis),
        awaits_encrypted_copy: plain.is_some_and(|it| it.lacks_encrypted_copy)
            && describe::is_written(admin, id)?,
        trouble: usage.unreadable.pop(),
    });
    Ok(page)
}
