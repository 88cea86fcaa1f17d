//! Keeps plain files from deciding what a restore loads, and refuses one that needs a locked file.
//!
//! Only the time of a restore says whether it may use plain files, and that time may come from the
//! files. So a [`Point`] is first chosen among all of them, and then checked against the signed ones.

use backup::{Folder, Info, Timeline};
use model::Timestamp;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::Point;
use crate::work::backups::load::may_have_ended;
use crate::work::backups::{BackupAdmin, Error, repository, timeline};

/// `at` is the time in the request. `listed` is the `archive.json` by which the archive was found.
/// The point was chosen from `timeline`.
pub(super) async fn authenticate(
    admin: &BackupAdmin,
    folder: &Folder,
    mut point: Point,
    (at, listed): (Option<u64>, Option<&Info>),
    mut timeline: Timeline,
    deadline: Instant,
) -> Result<Point, Error> {
    let folder = folder.for_restore(point.time.millis());
    let info = folder.info_for(point.copy).await?;
    let is_history = info.time.is_none();
    if !folder.takes_plain() {
        let is_other = |it: &Info| {
            it.table.name != info.table.name || it.name != info.name || it.time != info.time
        };
        if listed.is_some_and(is_other) {
            return Err(Error::Delayed(format!(
                "{}/archive.json has just changed",
                folder.id
            )));
        }
        (point, timeline) = among_signed(admin, &folder, point, at, info).await?;
    }
    if is_history {
        point.warning = check_changes(admin, &folder, &timeline, &point, deadline).await?;
    }
    Ok(point)
}

/// Fails if the changes from the point `start` up to the time `end` need a locked file.
pub(crate) async fn check_period(
    admin: &BackupAdmin,
    start: &Point,
    end: Timestamp,
    deadline: Instant,
) -> Result<(), Error> {
    let millis = start.time.millis();
    let folder = repository(admin)?.folder(start.archive).for_restore(millis);
    if folder.encryption().generation.is_some() {
        let timeline = timeline(admin, &folder, Some(millis)).await?;
        let whole = Point {
            time: end,
            ..start.clone()
        };
        check_changes(admin, &folder, &timeline, &whole, deadline).await?;
    }
    Ok(())
}

/// Fails if a change file between the point's copy and its time is locked and needed. Returns a warning.
async fn check_changes(
    admin: &BackupAdmin,
    folder: &Folder,
    timeline: &Timeline,
    point: &Point,
    deadline: Instant,
) -> Result<Option<String>, Error> {
    let copies = &timeline.copies;
    let Some((_, copy)) = copies.complete.iter().find(|it| it.0 == point.copy) else {
        return Err(folder.lacks_copy(copies).into());
    };
    let check = Box::pin(folder.check_history(timeline, copy, point.time));
    // A slow store must not make a long history impossible to restore.
    let limit = deadline.saturating_duration_since(Instant::now()) / 2;
    let warning = match timeout(limit, admin.backups.call_lists.in_turn(check)).await {
        Ok(passed) => passed?.as_ref().map(may_have_ended),
        Err(_) => Some(
            "the backup store was too slow to list all files first: the restore waits if it needs a locked one, \
             and may pass one that marks the history's end"
                .to_owned(),
        ),
    };
    if let Some(warning) = &warning {
        warn!(archive = %folder.id, warning, "a restore does not read all files up to its time");
    }
    Ok(warning)
}

/// Chooses the point again, with a reader that takes no plain file. Returns that reader's timeline too.
async fn among_signed(
    admin: &BackupAdmin,
    folder: &Folder,
    point: Point,
    at: Option<u64>,
    info: Info,
) -> Result<(Point, Timeline), Error> {
    let mut timeline = timeline(admin, folder, at.or(Some(point.time.millis()))).await?;
    // A whole second was rounded up if the history seemed to begin within it.
    let asked = at.map(Timestamp::end_of_millis);
    let time = asked
        .filter(|it| timeline.copies.serving(*it).is_some() && !mutant!(ForgedStartRoundsTime))
        .unwrap_or(point.time);
    let lacks_changes = info.time.is_none() && timeline.resolved() < Some(time);
    if let Some(error) = timeline.unreadable.take().filter(|_| lacks_changes) {
        return Err(error.into());
    }
    let latest_copy = info.time.map_or(time, |_| Timestamp(u64::MAX));
    let Some((copy, manifest)) = timeline.copies.serving(latest_copy) else {
        return Err(folder.lacks_copy(&timeline.copies).into());
    };
    let newest = timeline.newest.clone().filter(|_| info.time.is_none());
    let point = Point {
        copy: *copy,
        time,
        table: newest.map_or(info.table, |it| it.table),
        items: manifest.items,
        bytes: manifest.bytes,
        ..point
    };
    Ok((point, timeline))
}
