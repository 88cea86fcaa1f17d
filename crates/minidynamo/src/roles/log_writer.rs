//! Writes a server's output from a dedicated thread.
//!
//! Standard error may be a pipe that is closed or not read, or a file on a full disk. Writes then
//! fail or block, which must not affect the tasks that log. So the tasks only add their lines to a
//! queue:
//!
//! | standard error | the lines |
//! |---|---|
//! | works | are written in order |
//! | fails | are lost and counted. The next successful write starts with a line that gives their number |
//! | blocks | wait, up to [`MAX_WAITING_BYTES`]. Further lines are lost and counted |

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::output::terminal;

/// Maximum size of the queue.
const MAX_WAITING_BYTES: usize = 4 * 1024 * 1024;
/// Pause before a blocked descriptor is tried again.
const RETRY: Duration = Duration::from_millis(10);

/// The writer of this process. A server creates it when it starts logging.
static WRITER: OnceLock<LogWriter> = OnceLock::new();

/// See the [module](self). Writing to it always succeeds and never blocks.
#[derive(Clone)]
pub(super) struct LogWriter {
    queue: Sender<Item>,
    waiting: Arc<AtomicUsize>,
    lost: Arc<AtomicU64>,
}

enum Item {
    /// For standard error.
    Log(Vec<u8>),
    /// For standard output.
    Result(Vec<u8>),
    /// Sends a message once everything before it was written or has failed.
    Flush(Sender<()>),
}

impl LogWriter {
    /// Returns the writer of this process. The first call starts its thread.
    pub(super) fn of_process() -> Self {
        let writer = || Self::start(io::stderr, io::stdout);
        WRITER.get_or_init(writer).clone()
    }

    fn start<E: Write, O: Write>(
        errors: impl Fn() -> E + Send + 'static,
        results: impl Fn() -> O + Send + 'static,
    ) -> Self {
        let (queue, items) = channel();
        let writer = Self {
            queue,
            waiting: Arc::default(),
            lost: Arc::default(),
        };
        let counters = Counters {
            waiting: Arc::clone(&writer.waiting),
            lost: Arc::clone(&writer.lost),
        };
        let run = move || counters.run(&items, &errors, &results);
        // If the thread can't start, all lines are lost. That is better than a server that does not
        // start.
        let _ = std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(run);
        writer
    }

    /// Queues text for standard error.
    pub(super) fn log(&self, text: &[u8]) {
        self.leave(text, Item::Log);
    }

    /// Queues text for standard output.
    pub(super) fn result(&self, text: &[u8]) {
        self.leave(text, Item::Result);
    }

    fn leave(&self, text: &[u8], item: fn(Vec<u8>) -> Item) {
        let waiting = self.waiting.fetch_add(text.len(), Ordering::Relaxed);
        let sent = waiting < MAX_WAITING_BYTES && self.queue.send(item(text.to_vec())).is_ok();
        if !sent {
            self.waiting.fetch_sub(text.len(), Ordering::Relaxed);
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until everything was written or has failed, at most for this time.
    pub(super) fn flush(&self, patience: Duration) {
        let (done, wait) = channel();
        if self.queue.send(Item::Flush(done)).is_ok() {
            let _ = wait.recv_timeout(patience);
        }
    }
}

struct Counters {
    waiting: Arc<AtomicUsize>,
    lost: Arc<AtomicU64>,
}

impl Counters {
    fn run<E: Write, O: Write>(
        &self,
        items: &Receiver<Item>,
        errors: &impl Fn() -> E,
        results: &impl Fn() -> O,
    ) {
        while let Ok(item) = items.recv() {
            match item {
                Item::Log(text) => {
                    let shown = terminal::safe_for(&io::stderr(), &text, terminal::STYLES);
                    let written = self
                        .tell_of_lost(errors)
                        .and_then(|()| write(&mut errors(), &shown));
                    if written.is_err() {
                        self.lost.fetch_add(1, Ordering::Relaxed);
                    }
                    self.waiting.fetch_sub(text.len(), Ordering::Relaxed);
                }
                Item::Result(text) => {
                    let _ = write(&mut results(), &text);
                    self.waiting.fetch_sub(text.len(), Ordering::Relaxed);
                }
                Item::Flush(done) => {
                    let _ = done.send(());
                }
            }
        }
    }

    fn tell_of_lost<E: Write>(&self, errors: &impl Fn() -> E) -> io::Result<()> {
        let lost = self.lost.load(Ordering::Relaxed);
        if lost == 0 {
            return Ok(());
        }
        let line = format!("{lost} lines of the log were lost: standard error did not take them\n");
        write(&mut errors(), line.as_bytes())?;
        self.lost.fetch_sub(lost, Ordering::Relaxed);
        Ok(())
    }
}

/// Writes the whole text, even if the descriptor blocks for a long time.
fn write(to: &mut impl Write, mut text: &[u8]) -> io::Result<()> {
    while !text.is_empty() {
        match to.write(text) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => text = text.get(written..).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // Another process shares the descriptor and has made it non-blocking.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::thread::sleep(RETRY),
            Err(error) => return Err(error),
        }
    }
    to.flush()
}

impl Write for LogWriter {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.log(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{SyncSender, sync_channel};

    use locks::Mutex;

    use super::*;

    const SOON: Duration = Duration::from_secs(20);

    /// A reader that can be closed or stop reading.
    #[derive(Clone)]
    struct Reader {
        gone: Arc<Mutex<bool>>,
        read: Arc<Mutex<Vec<u8>>>,
        busy: Option<SyncSender<()>>,
    }

    impl Write for Reader {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            if let Some(busy) = &self.busy {
                let _ = busy.send(());
            }
            if *self.gone.lock() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            self.read.lock().extend(text);
            Ok(text.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn writer(busy: Option<SyncSender<()>>) -> (LogWriter, Reader) {
        let reader = Reader {
            gone: Arc::default(),
            read: Arc::default(),
            busy,
        };
        let errors = reader.clone();
        (LogWriter::start(move || errors.clone(), io::sink), reader)
    }

    fn read(reader: &Reader) -> String {
        String::from_utf8(reader.read.lock().clone()).unwrap()
    }

    #[test]
    fn what_nobody_reads_is_lost_and_counted() {
        let (writer, reader) = writer(None);
        writer.log(b"one\n");
        writer.flush(SOON);
        *reader.gone.lock() = true;
        writer.log(b"two\n");
        writer.log(b"three\n");
        writer.flush(SOON);
        *reader.gone.lock() = false;
        writer.log(b"four\n");
        writer.flush(SOON);
        let lost = "2 lines of the log were lost: standard error did not take them\n";
        assert_eq!(read(&reader), format!("one\n{lost}four\n"));
    }

    #[test]
    fn a_reader_that_does_not_read_blocks_nobody_and_costs_little_memory() {
        let (busy, reading) = sync_channel(0);
        let (writer, reader) = writer(Some(busy));
        let line = vec![b'x'; 1024 * 1024];
        for _ in 0..10 {
            writer.log(&line);
        }
        assert!(writer.waiting.load(Ordering::Relaxed) <= MAX_WAITING_BYTES);
        assert_eq!(writer.lost.load(Ordering::Relaxed), 6);
        writer.flush(Duration::from_millis(1));
        drop(reading);
        writer.flush(SOON);
        assert_eq!(read(&reader).matches('x').count(), 4 << 20);
    }
}
