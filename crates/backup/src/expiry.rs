//! Decides which scheduled backups of a table may be deleted.
//!
//! Both the expiry that a backup has recorded and the present `keep` must allow it. And a newer
//! scheduled backup must be sound. So the last one stays if backups fail, or if the table is deleted.

use model::ArchiveId;

use crate::{Error, Folder, Info, Repository, Scheduled, Summaries, verify};

impl Scheduled {
    /// The expiry of a backup of this time, if the cluster keeps its backups for `keep_millis`.
    fn expiry_of(self, made_millis: u64, keep_millis: u64) -> Option<u64> {
        let recorded = self.expiry_millis?;
        if mutant!(ExpiryIgnoresKeep) {
            return Some(recorded);
        }
        Some(recorded.max(made_millis.saturating_add(keep_millis)))
    }
}

impl Info {
    /// From when on the backup may be deleted, given the present `keep`. `None`: it stays.
    pub fn expiry_millis(&self, keep_millis: u64) -> Option<u64> {
        self.scheduled?.expiry_of(self.time?.millis(), keep_millis)
    }
}

/// Takes the backups of one table, oldest first. `now_millis` comes from the retention clock.
/// Fails if the newest complete one is damaged or locked. Other locked ones stay.
pub async fn expired(
    repository: &Repository,
    backups: &[ArchiveId],
    summaries: &Summaries,
    now_millis: u64,
    keep_millis: u64,
) -> Result<Vec<Folder>, Error> {
    let is_over = |expiry: Option<u64>| expiry.is_some_and(|it| it <= now_millis);
    let scheduled = |id: &ArchiveId| {
        Some((
            repository.folder(*id),
            summaries.get(&id.number)?.scheduled?,
        ))
    };
    let mut older: Vec<_> = backups.iter().filter_map(scheduled).collect();
    let mut expired = Vec::new();
    for (folder, scheduled) in &older {
        // The index lacks a backup's time, but has the start of its slot.
        if is_over(scheduled.expiry_of(scheduled.slot_millis, keep_millis)) {
            let info = folder.info().await.ok().flatten();
            let has_expired = is_over(info.and_then(|it| it.expiry_millis(keep_millis)));
            if (has_expired || mutant!(ExpiryByIndex)) && folder.check_unlocked().await.is_ok() {
                expired.push(folder.clone());
            }
        }
    }
    while let Some((newest, _)) = older.pop() {
        expired.pop_if(|it| it.id == newest.id);
        if expired.is_empty() || mutant!(ExpiryWithoutReadBack) {
            break;
        }
        if !newest.copies().await?.complete.is_empty() {
            let mut found = verify(&newest, |_| {}).await?;
            return found
                .damage
                .pop()
                .or(found.locked.pop())
                .map_or(Ok(expired), Err);
        }
    }
    Ok(expired)
}
