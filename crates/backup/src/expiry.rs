//! Decides which scheduled backups of a table may be deleted.
//!
//! Only the expiry that a backup has recorded counts, never a router's present settings. And a newer
//! scheduled backup must be sound. So the last one stays if backups fail, or if the table is deleted.

use model::ArchiveId;

use crate::{Error, Folder, Repository, Scheduled, Summaries, verify};

/// Takes the backups of one table, oldest first. `now_millis` must not be ahead of the store's clock.
/// Fails if the newest complete one is damaged.
pub async fn expired(
    repository: &Repository,
    backups: &[ArchiveId],
    summaries: &Summaries,
    now_millis: u64,
) -> Result<Vec<Folder>, Error> {
    let is_over = |it: Scheduled| it.expiry_millis.is_some_and(|it| it <= now_millis);
    let scheduled = |id: &ArchiveId| {
        Some((
            repository.folder(*id),
            summaries.get(&id.number)?.scheduled?,
        ))
    };
    let mut older: Vec<_> = backups.iter().filter_map(scheduled).collect();
    let mut expired = Vec::new();
    for (folder, scheduled) in &older {
        if is_over(*scheduled) {
            let own = folder
                .info()
                .await
                .ok()
                .flatten()
                .and_then(|it| it.scheduled);
            if own.is_some_and(is_over) || mutant!(ExpiryByIndex) {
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
            let damage = verify(&newest, |_| {}).await?.damage.pop();
            return damage.map_or(Ok(expired), Err);
        }
    }
    Ok(expired)
}
