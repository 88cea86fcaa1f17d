//! Searches the shards that this node leads for expired items, and proposes their deletion.
//!
//! A shard is read again only if it has changed or one of its items is due. For a large table that is
//! nearly always. So a shard rests after a search, in proportion to what it has kept, unless [many
//! items expire](pass). A search has two speeds:
//!
//! | speed | pages | deletions |
//! |---|---|---|
//! | usual | small, in turn with the node's other shards | one command at a time, unless commits are slow |
//! | hurried | large, without rests | several commands for each shard |
//!
//! At both speeds, deletions [wait for the readers](pacer) of the change log.

mod pacer;
mod pass;
mod triggers;
mod wave;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use environment::Priority;
use futures::{StreamExt as _, stream};
use locks::watch;
use model::{Key, Upkeep};
use shard::{Expiring, ReadHandle};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::pacer::Pacer;
pub(super) use self::pacer::has_readers;
use self::pass::Pass;
use self::triggers::Triggers;
use super::links::Links;
use crate::board::wait_for_news;
use crate::stalls::SearchState;

/// A page ends with this many expired items, or this many bytes.
const PAGE: (usize, usize) = (64, 256 << 10);
/// A hurried page has this many times the bytes, and one expired item for so many of them.
const HURRIED: (usize, usize) = (4, 1 << 10);
/// The commands under way for one shard. Their deletions fit into the budget of one entry.
const SHARD_COMMANDS: usize = 4;
/// The hurried commands under way for the node.
const NODE_COMMANDS: usize = 32;
/// How long a usual and a hurried command may keep those of other shards waiting.
const TURN: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(5));
/// The pause while an index throttles the shard's writes.
const THROTTLE_PAUSE: Duration = Duration::from_millis(100);
/// If no item of a shard has the attribute, it rests this many times as long. So tables that don't
/// use their attribute cost next to nothing.
const IDLE_FACTOR: u32 = 20;
/// A rest counts as one step in this time, so that it is not taken for a [stall](crate::stalls).
const REST_STEP: Duration = Duration::from_secs(30);

/// What the searches of a node share.
pub(super) struct Searches {
    /// Held for one usual page.
    reading: Mutex<()>,
    /// Held for the rest that one page has earned.
    resting: Mutex<()>,
    usual_commands: Semaphore,
    hurried_commands: Semaphore,
    triggers: Mutex<Triggers>,
    started: Instant,
}

impl Default for Searches {
    fn default() -> Self {
        Self {
            reading: Mutex::default(),
            resting: Mutex::default(),
            usual_commands: Semaphore::new(1),
            hurried_commands: Semaphore::new(NODE_COMMANDS),
            triggers: Mutex::default(),
            started: Instant::now(),
        }
    }
}

/// The searches of one shard.
struct Search<'a> {
    shared: &'a Searches,
    links: &'a Links,
    reader: &'a ReadHandle,
    attribute: &'a str,
    /// A test's hooks delay the deletions by this time.
    delay: Duration,
    pass: locks::Mutex<Pass>,
    pacer: Mutex<Pacer>,
    /// The size of the items whose deletion is under way.
    proposed_bytes: AtomicU64,
    /// The shard's LSN when the last search began, plus its deletions.
    known_lsn: u64,
    state: Arc<locks::Mutex<SearchState>>,
}

struct Page {
    found: Expiring,
    /// The version of the table's features.
    version: u64,
    before_seconds: u64,
    is_hurried: bool,
}

impl Search<'_> {
    async fn run(&mut self) -> Infallible {
        let (links, reader) = (self.links, self.reader);
        let mut news = links.readers.board().subscribe(reader.shard());
        let mut last_begun = None;
        loop {
            let (lsn, begun) = (reader.last_lsn(), Instant::now());
            *self.pass.get_mut() = Pass::new(self.before_seconds(links.clock.now().wall_millis));
            let is_whole = self.search().await;
            if is_whole {
                self.pacer.get_mut().end_search();
            }
            let pass = std::mem::take(self.pass.get_mut());
            self.known_lsn = lsn.0 + pass.deleted_items();
            let (ended, size) = (Instant::now(), reader.size());
            self.set_overdue(!is_whole || pass.stays_overdue(size));

            let earliest = if is_whole { pass.earliest } else { Some(0) };
            self.note_searched(lsn.0, earliest);
            let due = pass.due_seconds(last_begun.replace(begun).map(|it| begun - it));
            let rest = async {
                self.shared
                    .rest(
                        pass.kept()[1] as usize,
                        links.tuning.expiry_bytes_per_second,
                    )
                    .await;
                sleep_until(ended + ended.elapsed() * IDLE_FACTOR * u32::from(earliest.is_none()))
                    .await;
            };
            tokio::select! {
                biased;
                () = self.with_steps(rest) => {}
                () = self.wait(&mut news, due, || is_whole && pass.is_outgrown(size, reader.size())) => {}
            }
            sleep_until(ended + Duration::from_millis(links.tuning.expiry_pause_millis)).await;
            self.wait(&mut news, earliest, || reader.last_lsn() != lsn)
                .await;
        }
    }

    fn note_step(&self) {
        self.state.lock().steps += 1;
    }

    fn note_searched(&self, lsn: u64, earliest: Option<u64>) {
        let mut state = self.state.lock();
        state.searched_lsn = Some(lsn);
        state.due_millis = self.due_millis(earliest);
    }

    /// For a wait on purpose: a rest, or the queue behind another search.
    async fn with_steps<T>(&self, wait: impl Future<Output = T>) -> T {
        let mut wait = pin!(wait);
        loop {
            match timeout(REST_STEP, &mut wait).await {
                Ok(output) => return output,
                Err(_) => self.note_step(),
            }
        }
    }

    /// When items with this expiry may be deleted.
    fn due_millis(&self, expiry: Option<u64>) -> Option<u64> {
        let delay_millis = 1000 + self.links.tuning.expiry_delay_millis;
        expiry.map(|it| it.saturating_mul(1000).saturating_add(delay_millis))
    }

    /// Waits until items with this expiry may be deleted, or until the shard `has_changed`.
    async fn wait(
        &self,
        news: &mut watch::Receiver<()>,
        expiry: Option<u64>,
        has_changed: impl Fn() -> bool,
    ) {
        let due_millis = self.due_millis(expiry);
        let left = || due_millis.map(|due| due.saturating_sub(self.links.clock.now().wall_millis));
        while !has_changed() && left() != Some(0) {
            wait_for_news(news, left()).await;
        }
    }

    /// Returns false if the search has not reached the last item, and must be repeated.
    async fn search(&self) -> bool {
        let pages = stream::unfold(Some(None), |next| async {
            let page = self.read_page(next?).await?;
            let next = page.found.last_key.clone().map(Some);
            Some((page, next))
        });
        let at_once = if self.delay.is_zero() {
            SHARD_COMMANDS
        } else {
            usize::MAX
        };
        let ends = pages.boxed().map(|page| async {
            let is_last = page.found.last_key.is_none();
            self.delete(page).await;
            is_last
        });
        let ends = ends.buffer_unordered(at_once).boxed();
        ends.fold(false, |any, is_last| std::future::ready(any || is_last))
            .await
    }

    async fn read_page(&self, after: Option<Key>) -> Option<Page> {
        let (links, shard) = (self.links, self.reader.shard());
        let has_clients = links.scheduler.demand_for_routers().has_clients();
        let changes = self.reader.last_lsn().0.saturating_sub(self.known_lsn);
        let is_hurried = self.pass.lock().should_hurry(has_clients, changes);
        let (turn, priority) = match is_hurried {
            true if has_clients => (None, Priority::Repair),
            true => (None, Priority::Normal),
            false => (
                Some(self.with_steps(self.shared.reading.lock()).await),
                Priority::Normal,
            ),
        };
        let slice = links.scheduler.background(priority).await;
        let table = Arc::clone(links.tables.borrow().get(&shard.table)?);
        let name = table
            .features
            .expiry
            .clone()
            .filter(|it| it == self.attribute)?;
        let now_millis = links.clock.now().wall_millis;
        let (reader, before_seconds) = (self.reader.clone(), self.before_seconds(now_millis));
        let most = match slice.bytes(PAGE.1) {
            bytes if is_hurried => (HURRIED.0 * bytes / HURRIED.1, HURRIED.0 * bytes),
            bytes => (PAGE.0, bytes),
        };
        let read = move || (reader.items()?).expiring(&name, after.as_ref(), before_seconds, most);
        let mut found = links.read(read).await?;
        drop((slice, turn));
        self.note_step();
        self.pass.lock().add_page(&found);
        let is_overdue = self.pass.lock().is_overdue();
        self.set_overdue(is_overdue);
        if !found.expired.is_empty() && !links.clocks_agree(shard, now_millis).await {
            found.expired.clear();
        }
        Some(Page {
            found,
            version: table.features.version,
            before_seconds,
            is_hurried,
        })
    }

    async fn delete(&self, page: Page) {
        let mut keys = &page.found.expired[..];
        let Some(bytes_each) = page.found.expired_bytes.checked_div(keys.len()) else {
            return;
        };
        if !self.delay.is_zero() {
            sleep(self.delay).await;
        }
        while !keys.is_empty() {
            let mut pacer = self.pacer.lock().await;
            let count = pacer.admit(self, keys.len(), bytes_each as u64).await;
            let bytes = (count * bytes_each) as u64;
            self.proposed_bytes.fetch_add(bytes, Ordering::Relaxed);
            drop(pacer);
            let (admitted, rest) = keys.split_at(count);
            self.propose(&page, admitted.to_vec()).await;
            self.proposed_bytes.fetch_sub(bytes, Ordering::Relaxed);
            keys = rest;
        }
        // The shard keeps items that were renewed or are in a transaction.
        let (reader, keys) = (self.reader.clone(), page.found.expired);
        let count = move || reader.items()?.count_absent(&keys);
        let deleted = self.links.read(count).await.unwrap_or(0);
        self.pass.lock().add_deleted(deleted, deleted * bytes_each);
        let board = self.links.readers.board();
        board
            .expired_items
            .fetch_add(deleted as u64, Ordering::Relaxed);
    }

    async fn propose(&self, page: &Page, keys: Vec<Key>) {
        let (links, shard) = (self.links, self.reader.shard());
        // Deletions fill the change log like other writes.
        let board = links.readers.board();
        while board.is_throttled(shard, links.clock.now().monotonic_millis) {
            sleep(THROTTLE_PAUSE).await;
        }
        let expire = Upkeep::Expire {
            version: page.version,
            attribute: self.attribute.to_owned(),
            before_seconds: page.before_seconds,
            keys,
        };
        let (turn, longest) = if page.is_hurried {
            (self.shared.hurried_commands.acquire().await, TURN.1)
        } else {
            (self.shared.usual_commands.acquire().await, TURN.0)
        };
        let mut proposal = pin!(links.propose(shard, expire));
        let is_slow = timeout(longest, &mut proposal).await.is_err();
        drop(turn);
        if is_slow {
            proposal.await;
        }
    }

    fn before_seconds(&self, wall_millis: u64) -> u64 {
        wall_millis.saturating_sub(self.links.tuning.expiry_delay_millis) / 1000
    }

    fn set_overdue(&self, is_overdue: bool) {
        let since = is_overdue.then(|| self.links.clock.now().monotonic_millis);
        self.links
            .readers
            .board()
            .set_expiry_overdue(self.reader.shard(), since);
    }
}

impl Drop for Search<'_> {
    fn drop(&mut self) {
        self.set_overdue(false);
    }
}

impl Searches {
    /// Searches one shard again and again, until it is dropped.
    pub(super) async fn run(
        self: Arc<Self>,
        links: Arc<Links>,
        reader: ReadHandle,
        attribute: String,
    ) -> Infallible {
        let hooks = links.tuning.hooks.as_ref();
        let Some(delay) = hooks.map_or(Some(Duration::ZERO), |it| it.expiry_delay()) else {
            std::future::pending().await
        };
        let mut search = Search {
            shared: &self,
            links: &links,
            reader: &reader,
            attribute: &attribute,
            delay,
            pass: locks::Mutex::default(),
            pacer: Mutex::new(Pacer::new()),
            proposed_bytes: AtomicU64::new(0),
            known_lsn: reader.last_lsn().0,
            state: links.readers.board().stalls.add_search(reader.shard()),
        };
        search.run().await
    }

    /// Waits so long that all shards together read at this rate on average. They take turns, so
    /// that a small shard does not wait for the whole rest of a large one.
    async fn rest(&self, mut bytes: usize, bytes_per_second: u32) {
        while bytes > 0 {
            let (_turn, page) = (self.resting.lock().await, bytes.min(PAGE.1));
            sleep(Duration::from_secs(page as u64) / bytes_per_second.max(1)).await;
            bytes -= page;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn shards_share_the_rate_and_a_small_one_is_searched_again_soon() {
        let (searches, begun) = (Searches::default(), Instant::now());
        let seconds = async |pages: usize| {
            searches.rest(pages * PAGE.1, PAGE.1 as u32).await;
            begun.elapsed().as_secs()
        };
        assert_eq!(
            tokio::join!(seconds(100), seconds(1), seconds(0)),
            (101, 2, 0)
        );
    }
}
