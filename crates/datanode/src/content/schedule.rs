//! When a node checks its replicas by itself. Each replica's record says what its last check has
//! covered, so a restart neither skips a check nor repeats those that are done.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use environment::Priority;
use model::ShardId;
use storage::keys;
use storage::meta::CheckRecord;
use storage::state::Soundness;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{ContentChecks, record_of};

/// The shortest pause before a check without a verdict, or with a mismatch, is repeated.
const RETRY: Duration = Duration::from_secs(3);
/// Checks that can wait rest for so many times their duration, within the limit.
const REST_FACTOR: u32 = 9;
const LONGEST_REST: Duration = Duration::from_mins(5);

/// The node's replicas, each with the time of its creation in milliseconds.
pub(crate) type Hosted = BTreeMap<ShardId, u64>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// The store has found or repaired a damaged file with keys of the replica.
    Damage,
    /// The store has checked all its files, or has forgotten a finding that no check has followed.
    Regular,
}

impl Occasion {
    fn priority(self) -> Priority {
        match self {
            Self::Damage => Priority::Repair,
            Self::Regular => Priority::Normal,
        }
    }

    fn is_due(
        self,
        now: &Soundness,
        last: &CheckRecord,
        shard: ShardId,
        created_millis: u64,
    ) -> bool {
        match self {
            Self::Damage => now.digest_in(&keys::shard(shard)) != last.findings,
            Self::Regular if now.forgotten() > last.found => true,
            Self::Regular => match last.files_checked_at {
                None => now.checked_at > Some(created_millis / 1000),
                known => now.checked_at != known,
            },
        }
    }
}

fn rest_after(begun: Instant) -> Duration {
    (begun.elapsed() * REST_FACTOR).min(LONGEST_REST)
}

impl ContentChecks {
    /// The loops are separate, so that a slow regular check delays no urgent one.
    pub(crate) async fn run<F: Future<Output = Hosted>>(
        &self,
        hosted: impl Fn() -> F,
    ) -> Infallible {
        tokio::select! {
            biased;
            never = self.follow_mismatches() => never,
            never = self.follow(Occasion::Damage, &hosted) => never,
            never = self.follow(Occasion::Regular, &hosted) => never,
        }
    }

    async fn follow<F: Future<Output = Hosted>>(
        &self,
        occasion: Occasion,
        hosted: impl Fn() -> F,
    ) -> Infallible {
        let mut news = self.links.readers.board().damage.soundness.subscribe();
        let (mut seen, mut left) = (Soundness::default(), BTreeSet::new());
        loop {
            let soundness = news.borrow_and_update().clone();
            let (is_news, undone) = (soundness != seen, std::mem::take(&mut left));
            seen = soundness;
            for (shard, created_millis) in hosted().await {
                self.note_step(occasion.priority());
                if (is_news || undone.contains(&shard))
                    && !self.check_if_due(occasion, shard, created_millis).await
                {
                    left.insert(shard);
                }
            }
            if left.is_empty() {
                self.note_step(occasion.priority());
                while timeout(LONGEST_REST, news.changed()).await.is_err() {
                    self.note_step(occasion.priority());
                }
            } else {
                let _ = timeout(RETRY, news.changed()).await;
            }
        }
    }

    /// Returns false if it must be tried again.
    async fn check_if_due(&self, occasion: Occasion, shard: ShardId, created_millis: u64) -> bool {
        if self.links.readers.get(shard).is_none() || self.has_hole(shard) {
            return false;
        }
        let store = Arc::clone(&self.store);
        let Ok(last) = self.read(move || Ok(record_of(&*store, shard)?)).await else {
            return false;
        };
        if !occasion.is_due(&self.store.soundness(), &last, shard, created_millis) {
            return true;
        }
        if occasion == Occasion::Damage {
            return self.check(shard, Priority::Repair).await.is_ok();
        }
        let begun = Instant::now();
        let checked = self.check(shard, Priority::Normal).await;
        sleep(rest_after(begun)).await;
        checked.is_ok()
    }

    /// Asks the peers about each new mismatch at once. Repeats the others in turn, with rests.
    async fn follow_mismatches(&self) -> Infallible {
        let mut news = self.links.readers.board().damage.mismatches.subscribe();
        let (mut asked, mut rests_until) = (BTreeMap::new(), Instant::now());
        loop {
            let all = news.borrow_and_update().clone();
            asked.retain(|shard, _| all.contains_key(shard));
            match all.into_iter().min_by_key(|it| asked.get(&it.0).copied()) {
                None => drop(news.changed().await),
                Some((shard, _)) if asked.contains_key(&shard) && Instant::now() < rests_until => {
                    let _ = timeout_at(rests_until, news.changed()).await;
                }
                Some((shard, mismatch)) => {
                    let begun = Instant::now();
                    self.confirm(shard, mismatch).await;
                    asked.insert(shard, begun);
                    rests_until = Instant::now() + rest_after(begun).max(RETRY);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::state::Finding;

    use super::*;

    #[test]
    fn a_check_is_due_once_after_each_pass_and_each_step_of_a_finding() {
        let (shard, mut now, mut last) = (
            ShardId::new(1, 0),
            Soundness::default(),
            CheckRecord::default(),
        );
        let mut due = |now: &Soundness| {
            let due = [Occasion::Damage, Occasion::Regular]
                .map(|it| it.is_due(now, &last, shard, 10_000));
            if due.contains(&true) {
                last.found = now.found;
                (last.files_checked_at, last.findings) =
                    (now.checked_at, now.digest_in(&keys::shard(shard)));
            }
            due
        };
        for (seconds, expected) in [(10, false), (11, true), (11, false), (5, true)] {
            now.checked_at = Some(seconds);
            assert_eq!(due(&now), [false, expected]);
        }
        for (table, expected) in [(2, false), (1, true)] {
            let keys = keys::shard(ShardId::new(table, 0));
            now.findings.push(Finding {
                keys,
                ..Finding::default()
            });
            now.found += 1;
            assert_eq!(due(&now), [expected, false]);
        }
        now.findings[1].repaired_at = Some(0);
        assert_eq!([due(&now), due(&now)], [[true, false], [false; 2]]);
        now.findings.remove(0);
        assert_eq!(due(&now), [false; 2]);
        now.found += 2;
        assert_eq!(
            due(&now),
            [false, true],
            "a forgotten finding may have had any keys"
        );
    }
}
