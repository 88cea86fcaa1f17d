//! Compares all items of two tables, while they change.
//!
//! Servers scan in different orders. So a comparison scans the source, and gets each key from the
//! target. To find what only the target has, it adds the hashes of the source's keys to buckets, and
//! subtracts those of the target's keys. It asks the source only for keys whose bucket has a rest,
//! which saves most read units. A key that differs is a [`Suspect`], and is read again beside the scans.

mod digest;
mod suspect;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::future::{try_join, try_join_all};
use futures::{FutureExt, StreamExt, TryStreamExt};
use model::Backoff;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::digest::{Digest, hash};
use self::suspect::{Finding, Suspect};
use crate::description::{self, Description};
use crate::keys::{Key, Schema};
use crate::limits::{Held, Memory};
use crate::read::Items;
use crate::side::Side;
use crate::{Context, Error, Phase, Progress, Server, tables};

const SEGMENTS: u32 = 4;
const BUCKETS: u64 = 1 << 16;
/// The most keys that are compared together.
const GROUP_KEYS: usize = 100;
/// The scans wait while suspects take this much memory.
const SUSPECTS_BYTES: usize = 4 << 20;
/// The memory of a suspect without its key, and of a group's task.
const SUSPECT_BYTES: usize = 256;
const GROUP_BYTES: usize = 4096;
/// The pauses before suspects are read again.
const RECHECK_PAUSES: Backoff =
    Backoff::new(Duration::from_millis(200), Duration::from_millis(1300));

/// The result of a comparison.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The items of the source.
    pub items: u64,
    /// The keys whose items are missing, extra or changed in the target, and the tables that it lacks.
    pub differences: u64,
}

/// Compares the tables, and tells the watcher each key that differs. It writes nothing.
pub async fn verify(
    source: Arc<dyn Server>,
    target: Arc<dyn Server>,
    context: &Context,
) -> Result<Verdict, Error> {
    let source = Side::source(source, context, false);
    let target = Side::target(target, context, false);
    let (mut checked, mut lacking) = (Vec::new(), Vec::new());
    for name in tables::names(&source).await? {
        let from = Description::get(&source, &name).await?;
        if let Some(to) = Description::find(&target, &name).await? {
            from.check_target(&to)?;
            checked.push(from);
        } else {
            lacking.push(name);
        }
    }
    // A named table, or a target without any of the tables, shows a mistake in the command.
    if let Some(name) = lacking.first()
        && (checked.is_empty() || !context.tables.is_empty())
    {
        return Err(description::missing(&target, name));
    }
    if checked.is_empty() {
        return Err(Error::NoTable(format!(
            "{source} has no tables: check --from"
        )));
    }
    for name in &lacking {
        context.watcher.lacks(name);
    }
    let all = checked
        .iter()
        .map(|it| compare(&source, &target, &it.name, &it.schema, true));
    let verdicts = try_join_all(all).await?;
    Ok(Verdict {
        items: verdicts.iter().map(|it| it.items).sum(),
        differences: verdicts.iter().map(|it| it.differences).sum::<u64>() + lacking.len() as u64,
    })
}

/// Compares one table. Without `report`, it tells the watcher nothing, and ends at the first difference.
pub(crate) async fn compare(
    source: &Side,
    target: &Side,
    name: &str,
    schema: &Schema,
    report: bool,
) -> Result<Verdict, Error> {
    let _turn = source.limits().comparisons.acquire().await;
    let expected = Description::get(source, name).await?.table["ItemCount"].as_u64();
    let (suspects, groups) = unbounded();
    let comparison = Comparison {
        side: source.clone(),
        name: name.to_owned(),
        schema: schema.clone(),
        source: Items::new(source, name, schema),
        target: Items::new(target, name, schema),
        report,
        expected: expected.unwrap_or(0),
        buckets: (0..BUCKETS).map(|_| 0.into()).collect(),
        memory: Memory::new(SUSPECTS_BYTES),
        suspects,
        counts: Counts::default(),
        enough: CancellationToken::new(),
    };
    comparison.count(0);
    let rechecks = groups
        .map(Ok)
        .try_for_each_concurrent(None, |it| comparison.recheck(it));
    let work = try_join(comparison.scan().boxed(), rechecks.boxed());
    comparison
        .enough
        .run_until_cancelled(work)
        .await
        .transpose()?;
    let Counts {
        items,
        differences,
        busy,
        ..
    } = comparison.counts;
    let busy = busy.into_inner();
    if report && busy > 0 {
        let text =
            format!("{name}: items that change too fast on both sides to be compared: {busy}");
        source.context().watcher.say(&text);
    }
    Ok(Verdict {
        items: items.into_inner(),
        differences: differences.into_inner(),
    })
}

/// The digests of items. `None`: there is no item.
type Digests = BTreeMap<Key, Option<Digest>>;
type Group = (Vec<(Key, Suspect)>, Held);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    SourceItems,
    TargetKeys,
    Extras,
}

#[derive(Default)]
struct Counts {
    items: AtomicU64,
    differences: AtomicU64,
    busy: AtomicU64,
    /// The longest time for which a key has differed before it became equal.
    lag_millis: AtomicU64,
}

struct Comparison {
    /// For the clock and the watcher.
    side: Side,
    name: String,
    schema: Schema,
    source: Items,
    target: Items,
    report: bool,
    expected: u64,
    buckets: Vec<AtomicU64>,
    memory: Memory,
    suspects: UnboundedSender<Group>,
    counts: Counts,
    enough: CancellationToken,
}

impl Comparison {
    async fn scan(&self) -> Result<(), Error> {
        let pass = |pass| try_join_all((0..SEGMENTS).map(move |it| self.scan_segment(pass, it)));
        try_join(pass(Pass::SourceItems), pass(Pass::TargetKeys)).await?;
        if self.buckets.iter().any(|it| it.load(Relaxed) != 0) {
            pass(Pass::Extras).await?;
        }
        self.suspects.close_channel();
        Ok(())
    }

    async fn scan_segment(&self, pass: Pass, segment: u32) -> Result<(), Error> {
        let mut after = None;
        loop {
            let page = match pass {
                Pass::SourceItems => self.source.scan(segment, SEGMENTS, after.as_ref()).await?,
                _ => {
                    self.target
                        .scan_keys(segment, SEGMENTS, after.as_ref())
                        .await?
                }
            };
            for items in page.items.chunks(GROUP_KEYS) {
                let (mut wanted, mut unknown) = (Digests::new(), Vec::new());
                for item in items {
                    let key = self.schema.key(item)?;
                    let hash = hash(&key);
                    let bucket = &self.buckets[(hash % BUCKETS) as usize];
                    match pass {
                        Pass::SourceItems => {
                            bucket.fetch_add(hash, Relaxed);
                            wanted.insert(key, Some(Digest::of(item)));
                        }
                        Pass::TargetKeys => _ = bucket.fetch_sub(hash, Relaxed),
                        Pass::Extras => unknown.extend((bucket.load(Relaxed) != 0).then_some(key)),
                    }
                }
                if pass == Pass::SourceItems {
                    self.count(items.len() as u64);
                } else {
                    wanted = digests(&self.source, unknown).await?;
                    wanted.retain(|_, digest| digest.is_none());
                }
                self.check(wanted).await?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn count(&self, items: u64) {
        let progress = Progress {
            phase: Phase::Comparing,
            scanned: self.counts.items.fetch_add(items, Relaxed) + items,
            expected: self.expected,
            ..Progress::default()
        };
        if self.report {
            self.side.context().watcher.progress(&self.name, &progress);
        }
    }

    /// Compares the target with what the source had.
    async fn check(&self, wanted: Digests) -> Result<(), Error> {
        let found = digests(&self.target, wanted.keys().cloned().collect()).await?;
        let (mut group, mut bytes, now) = (Vec::new(), GROUP_BYTES, self.side.now_millis());
        for ((key, source), target) in wanted.into_iter().zip(found.into_values()) {
            if source != target {
                bytes += SUSPECT_BYTES + 3 * key.as_str().len();
                group.push((key, Suspect::new(source, target, now)));
            }
        }
        if !group.is_empty() {
            let held = self.memory.take(bytes).await;
            // The receiver lives as long as the scans.
            _ = self.suspects.unbounded_send((group, held));
        }
        Ok(())
    }

    async fn recheck(&self, (mut group, _held): Group) -> Result<(), Error> {
        let counts = &self.counts;
        let mut pauses = RECHECK_PAUSES;
        while !group.is_empty() {
            sleep(pauses.take()).await;
            let keys: Vec<_> = group.iter().map(|it| it.0.clone()).collect();
            // Taken first, so that an outage during the reads leaves `sync` another pause.
            let now = self.side.now_millis();
            let source = digests(&self.source, keys.clone()).await?;
            let target = digests(&self.target, keys).await?;
            group.retain_mut(|(key, suspect)| {
                let lag = counts.lag_millis.load(Relaxed);
                match suspect.observe(source[key], target[key], now, lag) {
                    None => return true,
                    Some(Finding::Equal { lag }) => _ = counts.lag_millis.fetch_max(lag, Relaxed),
                    Some(Finding::Busy) => _ = counts.busy.fetch_add(1, Relaxed),
                    Some(Finding::Differs(how)) => {
                        counts.differences.fetch_add(1, Relaxed);
                        if self.report {
                            self.side
                                .context()
                                .watcher
                                .differs(&self.name, &key.to_string(), how);
                        } else {
                            self.enough.cancel();
                        }
                    }
                }
                false
            });
        }
        Ok(())
    }
}

/// The result has exactly these keys.
async fn digests(items: &Items, mut keys: Vec<Key>) -> Result<Digests, Error> {
    let mut digests = Digests::new();
    while !keys.is_empty() {
        for (key, item) in items.get(&mut keys).await?.items {
            digests.insert(key, item.as_deref().map(Digest::of));
        }
    }
    Ok(digests)
}
