//! Chooses where the eventual reads of a stream run.
//!
//! The stream's task answers a few reads of each frame itself, which costs least. It gives further
//! ones to other tasks and threads in groups, so that one stream can use many cores.

use api::Error;
use model::{Key, Read, Response, codec};
use shard::ReadHandle;

use super::Intake;
use super::admit::Admitted;
use crate::admission::overloaded;
use crate::operation::{Reply, ReplySink as _, ShardResult};
use crate::replica_readers::{self, ReplicaReaders};
use crate::service::lanes::Work;

/// The reads that one task or thread takes together.
pub(super) const GROUP: usize = 8;

/// A get that needs the disk, with its correlation id.
pub(super) type DiskRead = (u64, ReadHandle, Key);

/// The queries of a frame.
#[derive(Default)]
pub(super) struct Pages {
    count: usize,
    /// The next group for another task.
    group: Vec<(Reply, ReadHandle, Read)>,
}

/// Fails a read whose answer nobody wants, or has no room.
fn if_wanted(reply: Reply) -> Option<Reply> {
    if reply.is_cancelled() {
        reply.fail(None, crate::worker::cancelled());
    } else if reply.is_crowded() {
        reply.fail(None, overloaded("too many answers wait to be sent"));
    } else {
        return Some(reply);
    }
    None
}

fn get(readers: &ReplicaReaders, reader: &ReadHandle, key: &Key) -> ShardResult {
    let answer = replica_readers::get(reader, key);
    readers.board().work.count_get(reader.shard(), key, &answer);
    answer
}

/// `None` if the page needs a thread.
fn small_page(readers: &ReplicaReaders, reader: &ReadHandle, read: &Read) -> Option<ShardResult> {
    let page = Ok(Response::Page(reader.small_page(read)?));
    readers.board().work.count_read(reader.shard(), read, &page);
    Some(page)
}

fn read_page(readers: &ReplicaReaders, (reply, reader, read): (Reply, ReadHandle, Read)) {
    if let Some(reply) = if_wanted(reply) {
        let page = replica_readers::page(reader.items(), &read);
        readers.board().damage.note_read(reader.shard(), &page);
        readers
            .board()
            .work
            .count_read(reader.shard(), &read, &page);
        reply.answer(None, page);
    }
}

impl Intake {
    /// Fails if the node has too many operations.
    fn prepare(&self, read: &DiskRead) -> Result<Work, Error> {
        let (correlation, reader, key) = read.clone();
        let reply = self.reply(correlation, false, self.admission.admit(key.bytes())?);
        let readers = self.readers.clone();
        Ok(Box::new(move || {
            if let Some(reply) = if_wanted(reply) {
                reply.answer(None, get(&readers, &reader, &key));
            }
        }))
    }

    /// Leaves all these reads to other threads.
    pub(super) fn read_later(&self, reads: &mut Vec<DiskRead>) {
        let is_slow = reads.first().is_some_and(|it| it.1.has_slow_reads());
        for read in reads.drain(..) {
            match self.prepare(&read) {
                Ok(work) if is_slow => self.sink.lanes.run(work),
                Ok(work) => self.sink.lanes.run_short(work),
                Err(error) => self.sink.answer(read.0, None, Err(error)),
            }
        }
    }

    pub(super) fn read_from_disk(&self, reads: &mut Vec<DiskRead>) {
        // On a slow or hung disk, the reads must not wait for each other, nor the stream for them.
        if reads.first().is_some_and(|it| !it.1.has_slow_reads()) && !watchdog::is_stuck() {
            while reads.len() > GROUP {
                let group: Vec<_> = reads[..GROUP]
                    .iter()
                    .map_while(|it| self.prepare(it).ok())
                    .collect();
                if group.is_empty() {
                    break;
                }
                reads.drain(..group.len());
                self.sink.lanes.run_together(group);
            }
            // Another thread takes over the heartbeats. That is not free, so do it once for all reads.
            self.offload.try_in_place(|| {
                for (correlation, reader, key) in reads.drain(..) {
                    self.sink
                        .answer(correlation, None, get(&self.readers, &reader, &key));
                }
            });
        }
        self.read_later(reads);
    }

    /// A task answers a small page. Any other gets a thread, because its size is unknown.
    pub(super) fn query(
        &self,
        reader: ReadHandle,
        read: &Read,
        pages: &mut Pages,
        wait: impl FnOnce() -> Option<u64>,
    ) -> Result<Admitted, Error> {
        pages.count += 1;
        if pages.count > GROUP
            && let Ok(permit) = self.admission.admit(codec::encoded_len(read))
        {
            if let Some(correlation) = wait() {
                let reply = self.reply(correlation, false, permit);
                pages.group.push((reply, reader, read.clone()));
            }
            if pages.group.len() == GROUP {
                self.start_pages(pages);
            }
            return Ok(Admitted::Waits);
        }
        if let Some(page) = small_page(&self.readers, &reader, read) {
            return page.map(Admitted::Answered);
        }
        let bytes = codec::encoded_len(read) + read.page_bytes();
        let permit = self.admission.admit(bytes)?;
        if let Some(correlation) = wait() {
            let reply = self.reply(correlation, false, permit);
            let (readers, query) = (self.readers.clone(), (reply, reader, read.clone()));
            self.sink.run(Box::new(move || read_page(&readers, query)));
        }
        Ok(Admitted::Waits)
    }

    pub(super) fn start_pages(&self, pages: &mut Pages) {
        let group = std::mem::take(&mut pages.group);
        if group.is_empty() {
            return;
        }
        let (sink, readers, admission) = (
            self.sink.clone(),
            self.readers.clone(),
            self.admission.clone(),
        );
        self.sink.lanes.run_as_task(move || {
            for (reply, reader, read) in group {
                let Some(reply) = if_wanted(reply) else {
                    continue;
                };
                if let Some(page) = small_page(&readers, &reader, &read) {
                    reply.answer(None, page);
                    continue;
                }
                let readers = readers.clone();
                match admission.admit(read.page_bytes()) {
                    Ok(permit) => sink.run(Box::new(move || {
                        read_page(&readers, (reply, reader, read));
                        drop(permit);
                    })),
                    Err(error) => reply.fail(None, error),
                }
            }
        });
    }
}
