//! The audit log: one line of JSON for each operation of an administrator or operator, and for each
//! refusal.
//!
//! The ordinary log drops lines under load, so this one has its own thread. A refusal that repeats
//! is only counted, so strangers can neither fill the disk quickly nor displace other lines.
//! Operations never wait for the log: a full disk must not block a repair.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use ::dynamodb::access::Requester;
use locks::{Condvar, Mutex};
use pulse::Work;
use serde_json::{Value, json};
use watchdog::tasks::restarting_on_thread;

/// The interval between two lines with the count of a repeated refusal.
const COUNT_INTERVAL: Duration = Duration::from_mins(1);
/// How many kinds of refusals are told apart in that time, for valid keys and for strangers each. All
/// further ones share one count.
const MOST_KINDS: usize = 1000;
/// How much may wait for a disk that is slow or full.
const MOST_WAITING_BYTES: usize = 8 << 20;
/// The pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest name of a table. A request that is refused may have a longer one.
const MOST_NAME_CHARS: usize = 255;

/// How an operation has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Ok,
    Failed,
    /// It may have taken effect.
    Unknown,
    Unauthenticated,
    Denied,
    Throttled,
}

/// One line.
pub(crate) struct Entry<'a> {
    pub(crate) millis: u64,
    pub(crate) key: Option<&'a str>,
    /// The ARN of a temporary key.
    pub(crate) session: Option<&'a str>,
    /// Who has assumed its role, or has asked for one.
    pub(crate) requester: Option<&'a Requester>,
    /// The statement of a policy that has decided.
    pub(crate) statement: Option<&'a str>,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) operation: &'a str,
    pub(crate) table: Option<&'a str>,
    pub(crate) outcome: Outcome,
}

impl Entry<'_> {
    fn json(&self) -> Value {
        let mut line = json!({
            "time": ::dynamodb::time::utc(self.millis),
            "key": self.key,
            "address": self.peer.map(|peer| peer.to_string()),
            "operation": cut(self.operation),
            "table": self.table.map(cut),
            "outcome": format!("{:?}", self.outcome).to_lowercase(),
        });
        for (name, text) in [("session", self.session), ("statement", self.statement)] {
            if let Some(text) = text {
                line[name] = text.into();
            }
        }
        if let Some(it) = self.requester {
            line["role"] = cut(&it.role).into();
            match &it.issuer {
                Some(issuer) => (line["issuer"], line["sub"]) = (json!(issuer), json!(it.subject)),
                None => line["assumed_by"] = json!(it.subject),
            }
            // The tags of a refused call can be large, and have no effect.
            if !it.tags.is_empty() && self.session.is_some() {
                line["tags"] = json!(it.tags);
            }
        }
        line
    }
}

/// The beginning of a name from outside.
pub(crate) fn cut(name: &str) -> &str {
    &name[..name.floor_char_boundary(MOST_NAME_CHARS)]
}

/// What makes two refusals the same: key, statement and requester, machine, operation, table and outcome.
type Kind = (
    [Option<String>; 5],
    Option<IpAddr>,
    String,
    Option<String>,
    Outcome,
);

/// An open audit log.
#[derive(Debug)]
pub struct AuditLog {
    shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    path: PathBuf,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Lines that are not written yet.
    waiting: String,
    /// The recent refusals: how often each was repeated, and when last.
    refusals: BTreeMap<Option<Kind>, (u64, u64, Value)>,
    /// How many of them are of valid keys, and how many of strangers.
    kinds: [usize; 2],
    /// Lines for which there was no room.
    lost: u64,
    /// Why the last write has failed.
    error: Option<String>,
    is_closed: bool,
}

impl AuditLog {
    /// Fails unless the file can be written now.
    pub fn open(path: &Path) -> io::Result<Self> {
        append_to(path)?;
        let shared = Arc::new(Shared {
            path: path.to_owned(),
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let thread = std::thread::Builder::new().name("audit-log".to_owned());
        let writing = Arc::clone(&shared);
        let write = move || restarting_on_thread("the audit log", || writing.write_until_closed());
        let writer = Mutex::new(Some(thread.spawn(write)?));
        Ok(Self { shared, writer })
    }

    /// Why lines are missing in the file, if any are.
    pub fn trouble(&self) -> Option<String> {
        let path = self.shared.path.display();
        if watchdog::report().hung.contains(&Work::AuditLog) {
            return Some(format!(
                "the audit log {path} can't be written: the write hangs"
            ));
        }
        let state = self.shared.state.lock();
        match (&state.error, state.lost) {
            (Some(error), _) => Some(format!("the audit log {path} can't be written: {error}")),
            (None, 0) => None,
            (None, _) => Some(format!(
                "the audit log {path} is written too slowly, and loses lines"
            )),
        }
    }

    /// Writes what is left, and waits for that up to this long.
    pub fn close(&self, timeout: Duration) {
        self.shared.state.lock().is_closed = true;
        self.shared.changed.notify_one();
        let (writer, begun) = (self.writer.lock().take(), Instant::now());
        while writer.as_ref().is_some_and(|it| !it.is_finished()) && begun.elapsed() < timeout {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    pub(crate) fn record(&self, entry: &Entry<'_>) {
        let line = entry.json();
        self.shared.state.lock().add(&line);
        self.shared.changed.notify_one();
    }

    /// Records a refusal, or counts it if it is a repetition.
    pub(crate) fn refuse(&self, entry: &Entry<'_>) {
        let (who, key) = (entry.requester, entry.session.or(entry.key));
        let (role, subject) = who.map(|it| (cut(&it.role), &*it.subject)).unzip();
        let issuer = who.and_then(|it| it.issuer.as_deref());
        let kind = Some((
            [key, entry.statement, role, issuer, subject].map(|it| it.map(str::to_owned)),
            entry.peer.map(|peer| peer.ip()),
            cut(entry.operation).to_owned(),
            entry.table.map(|table| cut(table).to_owned()),
            entry.outcome,
        ));
        let mut state = self.shared.state.lock();
        let is_new = !state.refusals.contains_key(&kind);
        let kinds = &mut state.kinds[usize::from(entry.outcome == Outcome::Unauthenticated)];
        if is_new && *kinds < MOST_KINDS {
            *kinds += 1;
            let line = entry.json();
            state.add(&line);
            state.refusals.insert(kind, (0, 0, line));
            self.shared.changed.notify_one();
            return;
        }
        let counted = state.refusals.entry(kind.filter(|_| !is_new));
        let (count, millis, _) = counted.or_insert_with(|| (0, 0, json!({"outcome": "refused"})));
        (*count, *millis) = (*count + 1, entry.millis);
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        self.close(Duration::ZERO);
    }
}

impl State {
    fn add(&mut self, line: &Value) {
        if self.waiting.len() < MOST_WAITING_BYTES {
            self.waiting += &line.to_string();
            self.waiting.push('\n');
        } else {
            self.lost += 1;
        }
    }

    fn add_counts(&mut self) {
        self.kinds = [0; 2];
        for (count, millis, mut line) in std::mem::take(&mut self.refusals).into_values() {
            if count > 0 {
                line["time"] = ::dynamodb::time::utc(millis).into();
                line["repeated"] = count.into();
                self.add(&line);
            }
        }
    }
}

impl Shared {
    fn write_until_closed(&self) {
        let mut count_at = Instant::now() + COUNT_INTERVAL;
        let mut unwritten = Vec::new();
        let mut state = self.state.lock();
        loop {
            let is_last = state.is_closed;
            if is_last || Instant::now() >= count_at {
                state.add_counts();
                count_at = Instant::now() + COUNT_INTERVAL;
            }
            if unwritten.is_empty() {
                unwritten = std::mem::take(&mut state.waiting).into_bytes();
                if let lost @ 1.. = std::mem::take(&mut state.lost) {
                    state.add(&json!({"lost_lines": lost}));
                }
            }
            if unwritten.is_empty() {
                if is_last {
                    return;
                }
                self.changed.wait_until(&mut state, count_at);
                continue;
            }
            drop(state);
            let error = append(&self.path, &mut unwritten).err();
            self.state.lock().error = error.as_ref().map(ToString::to_string);
            match error {
                Some(_) if is_last => return,
                Some(_) => std::thread::sleep(RETRY_PAUSE),
                None => {}
            }
            state = self.state.lock();
        }
    }
}

/// The file is opened for each write, so that it can be rotated without a signal.
fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)
}

/// Removes from `bytes` what it has written, so that a retry continues in the middle of a line.
fn append(path: &Path, bytes: &mut Vec<u8>) -> io::Result<()> {
    let _busy = pulse::busy(Work::AuditLog);
    let mut file = append_to(path)?;
    while !bytes.is_empty() {
        match file.write(bytes)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => drop(bytes.drain(..written)),
        }
    }
    match file.sync_data() {
        // A pipe or a terminal, as in a container. Each system has other errors for them.
        Err(_) if file.metadata().is_ok_and(|it| !it.is_file()) => Ok(()),
        // A file system that can't sync.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    fn entry(table: &str, outcome: Outcome) -> Entry<'_> {
        Entry {
            session: None,
            requester: None,
            statement: None,
            millis: 1000,
            key: Some("shop"),
            peer: Some(([10, 0, 0, 9], 1).into()),
            operation: "DeleteTable",
            table: Some(table),
            outcome,
        }
    }

    fn lines(path: &Path) -> Vec<Value> {
        let text = std::fs::read_to_string(path).unwrap();
        text.lines().map(|line| line.parse().unwrap()).collect()
    }

    #[test]
    fn refusals_that_repeat_are_counted_and_names_stay_text() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = AuditLog::open(file.path()).unwrap();
        let name = "\"\n{é".repeat(1000);
        for _ in 0..5 {
            log.refuse(&entry(&name, Outcome::Denied));
        }
        for number in 1..MOST_KINDS + 7 {
            log.refuse(&entry(&number.to_string(), Outcome::Denied));
        }
        log.record(&entry("orders", Outcome::Ok));
        log.close(LONG);
        let lines = lines(file.path());
        assert_eq!(lines[0]["table"], name[..255]);
        let expected = json!({
            "time": "1970-01-01T00:00:01.000Z", "key": "shop", "address": "10.0.0.9:1",
            "operation": "DeleteTable", "table": "orders", "outcome": "ok",
        });
        assert_eq!(lines[MOST_KINDS], expected);
        let counts: Vec<_> = lines[MOST_KINDS + 1..]
            .iter()
            .map(|it| &it["repeated"])
            .collect();
        assert_eq!(counts, [7, 4]);
    }

    #[test]
    fn strangers_do_not_hide_what_a_key_was_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let log = AuditLog::open(file.path()).unwrap();
        for number in 0..=MOST_KINDS {
            log.refuse(&entry(&number.to_string(), Outcome::Unauthenticated));
        }
        log.refuse(&entry("orders", Outcome::Denied));
        log.close(LONG);
        assert_eq!(lines(file.path())[MOST_KINDS]["outcome"], "denied");
    }

    #[test]
    fn a_device_needs_no_sync() {
        let mut bytes = b"line\n".to_vec();
        append(Path::new("/dev/null"), &mut bytes).unwrap();
        assert!(bytes.is_empty());
    }

    #[test]
    fn lines_wait_while_the_file_cannot_be_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.log");
        let log = AuditLog::open(&path).unwrap();
        std::fs::remove_dir_all(&folder).unwrap();
        log.record(&entry("orders", Outcome::Ok));
        let wait_until = |has_trouble: bool| {
            let begun = Instant::now();
            while log.trouble().is_some() != has_trouble {
                assert!(begun.elapsed() < LONG);
                std::thread::sleep(Duration::from_millis(2));
            }
        };
        wait_until(true);
        std::fs::create_dir(&folder).unwrap();
        wait_until(false);
        assert_eq!(lines(&path).len(), 1);
    }
}
