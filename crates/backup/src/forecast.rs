//! Predicts until when a history keeps what was deleted before some time.
//!
//! That is longer than its recovery period. A restore to the period's start needs an earlier copy, and
//! all changes since. So [`collect`](crate::collect) removes a deleted item only once a copy that began
//! after the deletion has left the period, and the extra day:
//!
//! ```text
//! copy 1      deletion      copy 2                        copy 1 and the changes before copy 2 go
//! ──┴────────────┴────────────┴──── the period and a day ────┴──▶
//! ```
//!
//! No file says when a copy began. The date of its first file stands in for that, with a *margin* of
//! an hour for slow writes and for clocks that differ.

use crate::{Error, Folder, MAX_RECOVERY_DAYS, Outline, Retention, Timeline};

/// The margin is this fraction of a day.
const MARGIN_PART: u64 = 24;

/// An archive that may have deleted data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    /// It has nothing that was deleted before this time, in milliseconds since the Unix epoch.
    pub since_millis: u64,
    /// What becomes of that data if nobody acts.
    pub fate: Fate,
}

/// When some files are removed. Each reason continues the word "because".
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    /// By this time, in milliseconds since the Unix epoch.
    GoneBy(u64),
    /// Not until an operator acts.
    Stays(String),
    /// Nobody can tell at present.
    Unknown(String),
}

struct History<'a> {
    folder: &'a Folder,
    timeline: Timeline,
    retention: Retention,
}

/// `None` if the history has nothing that was deleted before `before_millis`. While a table writes
/// it, a new copy begins at most `copy_every_millis` after the last one. The result assumes a
/// retention clock that is on time, and a collection at each moment.
pub async fn forecast(
    folder: &Folder,
    before_millis: u64,
    retention: Retention,
    copy_every_millis: u64,
) -> Result<Option<Forecast>, Error> {
    let history = History {
        folder,
        timeline: Timeline::read_all(folder).await?,
        retention,
    };
    let Some(since_millis) = history.since().await?.filter(|it| *it < before_millis) else {
        return Ok(None);
    };
    let fate = match (history.obstacle(), retention.days) {
        (Some(error), _) => Fate::Stays(error.to_string()),
        (None, Some(days)) => history.trim(before_millis, days, copy_every_millis).await?,
        (None, None) => history.purge().await?,
    };
    Ok(Some(Forecast { since_millis, fate }))
}

impl Folder {
    /// A restore from this copy has nothing that was deleted before the returned time, in
    /// milliseconds since the Unix epoch. A day has `day_millis`.
    pub async fn restores_since(&self, copy: u64, day_millis: u64) -> Result<u64, Error> {
        let start = self.start_of(copy, &self.outline(copy).await?).await?;
        let earliest = start.saturating_sub(day_millis / MARGIN_PART);
        Ok(self.id.number.clamp(earliest, start))
    }

    /// The files have later dates if an operator has copied the store. The manifest's time holds then.
    async fn start_of(&self, copy: u64, outline: &Outline) -> Result<u64, Error> {
        let end = outline.highest.millis();
        Ok(self.first_date(copy).await?.map_or(end, |it| it.min(end)))
    }

    async fn first_date(&self, copy: u64) -> Result<Option<u64>, Error> {
        let (files, _) = self.first_copy_files(copy).await?;
        Ok(files.iter().map(|(_, it)| it.modified_millis).min())
    }
}

impl History<'_> {
    fn margin(&self) -> u64 {
        self.retention.day_millis / MARGIN_PART
    }

    /// The time back to which its files reach. `None` if it has no items, and will get none.
    async fn since(&self) -> Result<Option<u64>, Error> {
        let copies = &self.timeline.copies;
        let mut changes = self.folder.changes_from(0).await?;
        let first_change = changes.next().await?;
        let mut dates = Vec::new();
        if let Some((_, file)) = &first_change {
            dates.push(file.modified_millis);
        }
        if let Some((copy, outline)) = copies.complete.first() {
            dates.push(self.folder.start_of(*copy, outline).await?);
        }
        for &copy in &copies.incomplete {
            dates.extend(self.folder.first_date(copy).await?);
        }
        // An attempt to begin a history leaves such a folder if the table changes meanwhile.
        if dates.is_empty() && copies.unreadable.is_empty() && self.retention.days.is_none() {
            return Ok(None);
        }
        let began = self.folder.id.number;
        let oldest = dates.into_iter().min().unwrap_or(began);
        let is_trimmed = first_change.is_some_and(|(name, _)| name.number > 1);
        // A copy whose manifest can't be read may be of any age.
        Ok(Some(if is_trimmed && copies.unreadable.is_empty() {
            began.clamp(oldest.saturating_sub(self.margin()), oldest)
        } else {
            began.min(oldest)
        }))
    }

    /// A file that keeps a collection from its work.
    fn obstacle(&self) -> Option<&Error> {
        let copies = &self.timeline.copies;
        let locked_change = self.timeline.unreadable.as_ref();
        let locked_change = locked_change.filter(|it| it.is_locked());
        // A copy with a damaged manifest goes only with the whole history.
        let damaged_copy = self.retention.days.and(copies.unreadable.first());
        copies.locked().or(locked_change).or(damaged_copy)
    }

    /// For a history that a table writes.
    async fn trim(&self, before_millis: u64, days: u32, copy_every: u64) -> Result<Fate, Error> {
        let copies = &self.timeline.copies.complete;
        let clean_from = before_millis.saturating_add(self.margin());
        for (copy, outline) in copies {
            let end = outline.highest.millis();
            if end >= clean_from && self.folder.start_of(*copy, outline).await? >= clean_from {
                return Ok(self.after_period(end, days));
            }
        }
        let now = self.retention.now_millis;
        let resolved = self.timeline.resolved();
        let is_current =
            resolved.is_some_and(|it| now.saturating_sub(it.millis()) <= self.margin());
        let Some((copy, newest)) = copies.last().filter(|_| is_current) else {
            let reason = "it is paused, or has no full copy yet";
            return Ok(Fate::Unknown(reason.to_owned()));
        };
        let end = newest.highest.millis();
        let duration = end - self.folder.start_of(*copy, newest).await?;
        let next_start = end.max(clean_from).saturating_add(copy_every).max(now);
        Ok(self.after_period(next_start.saturating_add(duration), days))
    }

    /// For a history that has ended.
    async fn purge(&self) -> Result<Fate, Error> {
        let newest = self.timeline.newest.as_ref();
        let days = newest.and_then(|it| it.table.recovery_days);
        let copied = self.timeline.copies.complete.last();
        let copied = copied.map(|(_, it)| it.highest.millis());
        let written = self.folder.last_appended().await?.max(copied);
        Ok(self.after_period(
            written.unwrap_or(self.folder.id.number),
            days.unwrap_or(MAX_RECOVERY_DAYS),
        ))
    }

    fn after_period(&self, millis: u64, days: u32) -> Fate {
        let left = millis.saturating_add(self.retention.kept_millis(days));
        Fate::GoneBy(left.saturating_add(self.margin()))
    }
}
