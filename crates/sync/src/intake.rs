//! Moves a stream's records into the directory, whatever the target does.

use std::convert::Infallible;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until, timeout};

use crate::Error;
use crate::directory::{Folder, Journal, Record};
use crate::shared::Job;
use crate::state::Store;
use crate::stream::{Change, Effect, Positions, Reader};

const POSITIONS: &str = "positions";
const RECORDS: &str = "records-";
/// Each save waits for the disk, so a trickle of records is gathered for this time.
const GATHER: Duration = Duration::from_millis(100);
const TRICKLE_BYTES: u64 = 16 << 10;
/// After the stream has failed, the run goes on while rounds end at least this often.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// What the records before an offset include.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reach {
    pub(crate) end: u64,
    /// The moment up to which every shard was read.
    pub(crate) read_to: Option<u64>,
    /// Whether the source has proved that they have every write from before this run.
    pub(crate) is_proved: bool,
    pub(crate) can_prove: bool,
}

impl Reach {
    /// Whether they have every write from before this run, as far as the source can tell.
    pub(crate) fn covers_the_start(&self) -> bool {
        self.is_proved || (!self.can_prove && self.read_to.is_some())
    }
}

/// One file has both, so that no kill separates the records from their positions.
#[derive(Serialize, Deserialize)]
struct Saved<P> {
    end: u64,
    positions: P,
}

pub(crate) fn save(folder: &Folder, end: u64, positions: &Positions) -> Result<(), Error> {
    folder.save(POSITIONS, &Saved { end, positions })
}

/// The offset after the last stored record. Unlike [`load`], this changes no file.
pub(crate) fn end(folder: &Folder) -> Result<u64, Error> {
    Ok(folder.load::<Saved<IgnoredAny>>(POSITIONS)?.end)
}

/// The records that wait, and the positions after them.
pub(crate) fn load(store: &Store) -> Result<(Journal, Positions), Error> {
    let Saved { end, positions } = store.folder.load(POSITIONS)?;
    let records = Journal::open(&store.folder, RECORDS, store.state.applied..end)?;
    Ok((records, positions))
}

pub(crate) async fn run(
    job: Arc<Job>,
    folder: Folder,
    journal: Arc<Mutex<Journal>>,
    positions: Positions,
) -> Result<Infallible, Error> {
    let Err(error) = store_records(&job, &folder, &journal, positions).await;
    // The directory may have the only copy of its records. Applying them also frees a full disk.
    loop {
        let (applied, can_advance) = {
            let status = job.status.lock();
            (
                status.applied,
                status.has_rounds && status.applied < status.stored.end,
            )
        };
        let advanced = job.wait_until(|status| status.applied > applied);
        if !can_advance || timeout(DRAIN_TIMEOUT, advanced).await.is_err() {
            return Err(error);
        }
    }
}

async fn store_records(
    job: &Job,
    folder: &Folder,
    journal: &Mutex<Journal>,
    positions: Positions,
) -> Result<Infallible, Error> {
    let shared = &job.shared;
    let prove = shared.options.until_caught_up;
    let mut reader = Reader::new(&shared.source, &job.pair, &shared.streams, positions, prove)?;
    let mut end = journal.lock().end();
    loop {
        let mut harvest = reader.next().await?;
        let (began, start) = (Instant::now(), end);
        if harvest.must_save {
            let records: Vec<_> = mem::take(&mut harvest.changes)
                .into_iter()
                .map(record)
                .collect();
            end = shared.context.offload.in_place(|| {
                let mut journal = journal.lock();
                journal.append(&records).map(|()| journal.end())
            })?;
            save(folder, end, &harvest.positions)?;
        }
        job.status.lock().stored = Reach {
            end,
            read_to: harvest.read_to,
            is_proved: harvest.proved_to.is_some(),
            can_prove: harvest.can_prove,
        };
        job.wake.notify_one();
        drop(harvest);
        if (1..TRICKLE_BYTES).contains(&(end - start)) {
            sleep_until(began + GATHER).await;
        }
    }
}

fn record(Change { key, effect }: Change) -> Record {
    match effect {
        Effect::Put(item) => Record::Put(key, item),
        Effect::Remove => Record::Remove(key),
        Effect::Unknown => Record::Copy(key),
    }
}
