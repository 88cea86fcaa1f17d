//! Keeps the schedule of erasure in the file `erasure`: a line with a checksum, and then JSON.
//!
//! The file only saves work. Without it, the node knows of nothing that is erased, and begins anew.

use std::convert::Infallible;
use std::path::PathBuf;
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
    // In a new directory, the file describes another node.
    let stored = stored.ok().filter(|_| !data_dir.is_new());
    let Some(mut schedule) = stored.and_then(|it| decode(&it)) else {
        return Schedule::new(now, data_dir.is_new(), limit, rand::random());
    };
    // For 0.7.0: it may have run since, and takes in old data without a note.
    if data_dir.had_old_format() {
        schedule.lower(None);
    }
    schedule.resume(limit, now, rand::random());
    schedule
}

fn checksum(json: &str) -> String {
    format!("{:016x}", KeyHash::of(json.as_bytes()).0)
}

fn encode(schedule: &Schedule) -> serde_json::Result<String> {
    let json = serde_json::to_string(schedule)?;
    Ok(format!("{}\n{json}", checksum(&json)))
}

fn decode(file: &[u8]) -> Option<Schedule> {
    let (expected, json) = str::from_utf8(file).ok()?.split_once('\n')?;
    serde_json::from_str(json)
        .ok()
        .filter(|_| checksum(json) == expected)
}

/// Writes the file after each change.
#[derive(Clone)]
pub(in crate::node) struct ScheduleFile {
    pub(in crate::node) erasure: Arc<Erasure>,
    pub(in crate::node) disk: Arc<dyn Disk>,
    pub(in crate::node) dir: PathBuf,
    pub(in crate::node) lock: Lock,
    pub(in crate::node) offload: Offload,
}

impl ScheduleFile {
    pub(in crate::node) async fn run(self) -> Infallible {
        let mut changes = self.erasure.state.subscribe();
        let mut saved = None;
        loop {
            let setbacks = changes.borrow_and_update().setbacks;
            let schedule = changes.borrow().schedule.for_file();
            if saved.as_ref() != Some(&schedule) {
                if !self.save(schedule.clone()).await {
                    tokio::time::sleep(RETRY).await;
                    continue;
                }
                saved = Some(schedule);
            }
            self.erasure.saved_setbacks.send_replace(setbacks);
            // This task has the sender too.
            let _ = changes.changed().await;
        }
    }

    async fn save(&self, schedule: Schedule) -> bool {
        let (disk, dir, lock) = (Arc::clone(&self.disk), self.dir.clone(), self.lock.clone());
        let written = self.offload.run(move || {
            let _held = lock;
            data_dir::replace_file(&*disk, &dir, NAME, encode(&schedule)?.as_bytes())
        });
        matches!(written.await, Ok(Ok(())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_claims_nothing() {
        let schedule = Schedule::new(1_700_000_000_000, true, Limit(1 << 30), 0.5);
        let file = encode(&schedule).unwrap();
        assert_eq!(decode(file.as_bytes()), Some(schedule));
        assert_eq!(decode(file.replace(":17", ":19").as_bytes()), None);
        assert_eq!(decode(b""), None);
    }
}
