//! Keeps the schedule of erasure in the file `erasure`: a line with a checksum, and then JSON.
//!
//! The file only saves work. Without it, the node knows of nothing that is erased, and begins anew.

use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use environment::Offload;
use model::KeyHash;
use storage::disk::Disk;

use crate::device::Lock;
use crate::erasure::{Erasure, Limit, Schedule};
use crate::node::data_dir::{self, DataDir};
use crate::options::Options;

const NAME: &str = "erasure";
/// The pause after a failed write, for example on a full disk.
const RETRY: Duration = Duration::from_secs(2);

/// The schedule with which a node starts. Blocks.
pub(in crate::node) fn load(data_dir: &DataDir, options: &Options) -> Schedule {
    let limit = Limit(options.tuning.erase_within_millis);
    let now = options.environment.clock.now().wall_millis;
    let stored = data_dir::read(&*options.storage.disk(), &data_dir.path().join(NAME));
    let Some(mut schedule) = stored.ok().and_then(|it| decode(&it, &data_dir.stamp())) else {
        return Schedule::new(now, data_dir.is_new(), limit, rand::random());
    };
    // For 0.7.0: it may have run since, and takes in old data without a note.
    if data_dir.had_old_format() {
        schedule.lower(None);
    }
    schedule.resume(limit, now, rand::random());
    schedule
}

/// It covers the directory's stamp, so the file counts for no other node, and for no later format.
fn checksum(json: &str, stamp: &str) -> String {
    let text = format!("{stamp} {json}");
    format!("{:016x}", KeyHash::of(text.as_bytes()).0)
}

fn encode(schedule: &Schedule, stamp: &str) -> serde_json::Result<String> {
    let json = serde_json::to_string(schedule)?;
    Ok(format!("{}\n{json}", checksum(&json, stamp)))
}

fn decode(file: &[u8], stamp: &str) -> Option<Schedule> {
    let (expected, json) = str::from_utf8(file).ok()?.split_once('\n')?;
    serde_json::from_str(json)
        .ok()
        .filter(|_| checksum(json, stamp) == expected)
}

fn remove(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    match disk.remove(&dir.join(NAME)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => disk.sync_dir(dir),
    }
}

/// Writes the file after each change.
#[derive(Clone)]
pub(in crate::node) struct ScheduleFile {
    pub(in crate::node) erasure: Arc<Erasure>,
    pub(in crate::node) disk: Arc<dyn Disk>,
    pub(in crate::node) dir: PathBuf,
    pub(in crate::node) stamp: String,
    pub(in crate::node) lock: Lock,
    pub(in crate::node) offload: Offload,
}

impl ScheduleFile {
    pub(in crate::node) async fn run(self) -> Infallible {
        let mut changes = self.erasure.state.subscribe();
        let (mut saved, mut is_failing) = (None, false);
        loop {
            let setbacks = changes.borrow_and_update().setbacks;
            let schedule = changes.borrow().schedule.for_file();
            if saved.as_ref() != Some(&schedule) {
                if let Err(error) = self.save(schedule.clone()).await {
                    if !std::mem::replace(&mut is_failing, true) {
                        tracing::warn!(%error, "can't store how far deleted data is erased");
                    }
                    saved = None;
                    self.withdraw(setbacks).await;
                    tokio::time::sleep(RETRY).await;
                    continue;
                }
                saved = Some(schedule);
                is_failing = false;
            }
            self.erasure.saved_setbacks.send_replace(setbacks);
            // This task has the sender too.
            let _ = changes.changed().await;
        }
    }

    async fn save(&self, schedule: Schedule) -> io::Result<()> {
        let file = encode(&schedule, &self.stamp)?;
        self.on_disk(move |disk, dir| data_dir::replace_file(disk, dir, NAME, file.as_bytes()))
            .await
    }

    /// Removes a file whose time is too late. That needs no space, so arrivals can go on.
    async fn withdraw(&self, setbacks: u64) {
        let saved = *self.erasure.saved_setbacks.borrow();
        if saved < setbacks && self.on_disk(remove).await.is_ok() {
            self.erasure.saved_setbacks.send_replace(setbacks);
        }
    }

    async fn on_disk(
        &self,
        work: impl FnOnce(&dyn Disk, &Path) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let (disk, dir, lock) = (Arc::clone(&self.disk), self.dir.clone(), self.lock.clone());
        let done = self.offload.run(move || {
            let _held = lock;
            work(&*disk, &dir)
        });
        done.await.map_err(|_| io::ErrorKind::Interrupted)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_or_foreign_file_claims_nothing() {
        let schedule = Schedule::new(1_700_000_000_000, true, Limit(1 << 30), 0.5);
        let file = encode(&schedule, "1 7").unwrap();
        assert_eq!(decode(file.as_bytes(), "1 7"), Some(schedule));
        assert_eq!(decode(file.as_bytes(), "1 8"), None);
        assert_eq!(decode(file.replace(":17", ":19").as_bytes(), "1 7"), None);
        assert_eq!(decode(b"", "1 7"), None);
    }
}
