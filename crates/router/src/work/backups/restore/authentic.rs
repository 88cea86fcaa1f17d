//! Keeps plain files from deciding what a restore loads.
//!
//! Only the time of a restore says whether it may use plain files, and that time may come from the
//! files. So a [`Point`] is first chosen among all of them, and then checked against the signed ones.

use backup::{Folder, Info};
use model::Timestamp;

use super::Point;
use crate::work::backups::{BackupAdmin, Error, timeline};

/// `at` is the time in the request. `listed` is the `archive.json` by which the archive was found.
pub(super) async fn authenticate(
    admin: &BackupAdmin,
    folder: &Folder,
    point: Point,
    at: Option<u64>,
    listed: Option<&Info>,
) -> Result<Point, Error> {
    let folder = folder.for_restore(point.time.millis());
    let info = folder.info_for(point.copy).await?;
    if folder.takes_plain() {
        return Ok(point);
    }
    let is_other = |it: &Info| {
        it.table.name != info.table.name || it.name != info.name || it.time != info.time
    };
    if listed.is_some_and(is_other) {
        return Err(Error::Delayed(format!(
            "{}/archive.json has just changed",
            folder.id
        )));
    }
    let mut timeline = timeline(admin, &folder, at.or(Some(point.time.millis()))).await?;
    // A whole second was rounded up if the history seemed to begin within it.
    let asked = at.map(Timestamp::end_of_millis);
    let time = asked
        .filter(|it| timeline.copies.serving(*it).is_some())
        .unwrap_or(point.time);
    let lacks_changes = info.time.is_none() && timeline.resolved() < Some(time);
    if let Some(error) = timeline.unreadable.take().filter(|_| lacks_changes) {
        return Err(error.into());
    }
    let latest_copy = info.time.map_or(time, |_| Timestamp(u64::MAX));
    let Some((copy, manifest)) = timeline.copies.serving(latest_copy) else {
        return Err(folder.lacks_copy(&timeline.copies).into());
    };
    let newest = timeline.newest.filter(|_| info.time.is_none());
    Ok(Point {
        copy: *copy,
        time,
        table: newest.map_or(info.table, |it| it.table),
        items: manifest.items,
        bytes: manifest.bytes,
        ..point
    })
}
