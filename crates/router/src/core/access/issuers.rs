//! The public keys of the issuers of web tokens.
//!
//! A router fetches an issuer's keys when a token needs them, and remembers them. Each issuer has its
//! own lock, so a slow one holds up only its own tokens. Anybody can send tokens, so the fetches have
//! a limited rate.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Once};
use std::time::Duration;

use ::dynamodb::access::Issuer;
use ::dynamodb::sts::{self, Code, Fault, KeySet, Location};
use async_trait::async_trait;
use locks::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore};
use tokio::time::{Instant, timeout};
use watchdog::tasks::spawn_owned;

/// After this time, the next token fetches the keys again. So a withdrawn key stops working.
const FRESH_FOR: Duration = Duration::from_mins(5);
/// The least time between two fetches from one issuer.
const FETCH_PAUSE: Duration = Duration::from_secs(10);
/// For the discovery and the keys together.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DOCUMENT_BYTES: usize = 1 << 20;
/// How many requests may wait for one issuer. They hold memory that others need.
const MAX_WAITING: usize = 256;

/// Fetches the documents of issuers.
#[async_trait]
pub trait Fetcher: fmt::Debug + Send + Sync {
    /// The body at this URL, or why there is none. It follows no redirect, and fails if the body is
    /// longer than `max_bytes`.
    async fn get(&self, url: &str, max_bytes: usize) -> Result<Vec<u8>, String>;
}

/// What a router knows of each issuer, by its URL.
#[derive(Default)]
pub(crate) struct Issuers(HashMap<String, Arc<Known>>);

struct Known {
    issuer: Issuer,
    /// The newest keys, and when they arrived. A failed fetch keeps them.
    keys: Mutex<Option<(Arc<KeySet>, Instant)>>,
    /// When the last fetch has ended. A fetch holds this lock.
    fetched: Arc<tokio::sync::Mutex<Option<Instant>>>,
    waiting: Semaphore,
    warned_of_party: Once,
}

impl Issuers {
    /// An issuer whose keys are in the same place as in `old` keeps them.
    pub(super) fn new(issuers: &[Issuer], old: Option<&Self>) -> Self {
        let known = |issuer: &Issuer| {
            let kept = old.and_then(|old| old.0.get(&issuer.url));
            let kept = kept.filter(|it| Location::of(&it.issuer) == Location::of(issuer));
            let new = || Known {
                issuer: issuer.clone(),
                keys: Mutex::default(),
                fetched: Arc::default(),
                waiting: Semaphore::new(MAX_WAITING),
                warned_of_party: Once::new(),
            };
            let known = kept.cloned().unwrap_or_else(|| Arc::new(new()));
            (issuer.url.clone(), known)
        };
        Self(issuers.iter().map(known).collect())
    }

    /// Logs once that an issuer gives tokens whose `azp` is not their audience.
    pub(crate) fn warn_of_party(&self, issuer: &str) {
        let warning = "a web token was issued to another client (`azp`) than its audience, and is \
                       accepted: set `use_azp = true` for its issuer to decide as AWS does";
        if let Some(known) = self.0.get(issuer) {
            known
                .warned_of_party
                .call_once(|| tracing::warn!(issuer, "{warning}"));
        }
    }

    /// The best keys that the router can get for a token. `fits` says whether they have signed it,
    /// or `None` if it names another key. That one may be new, so only fresh keys can refuse it.
    pub(crate) async fn keys(
        &self,
        url: &str,
        fetcher: Option<Arc<dyn Fetcher>>,
        fits: impl Fn(&KeySet) -> Option<bool>,
    ) -> Result<Arc<KeySet>, Fault> {
        let missing = || {
            let message = "The router could not get the keys of the token's issuer. Its log says \
                           why. Try again later";
            Fault::new(Code::IdpCommunication, message)
        };
        let known = self.0.get(url).ok_or_else(missing)?;
        let asked = Instant::now();
        let newest = || known.keys.lock().clone();
        if let Some((keys, arrived)) = newest()
            && fits(&keys) == Some(true)
        {
            if arrived.elapsed() < FRESH_FOR {
                return Ok(keys);
            }
            // One token waits for fresh keys. The others go on with these.
            if let Ok(last) = Arc::clone(&known.fetched).try_lock_owned() {
                Arc::clone(known).refresh(last, fetcher).await;
            }
        } else if let Ok(_waiting) = known.waiting.try_acquire() {
            let last = Arc::clone(&known.fetched).lock_owned().await;
            Arc::clone(known).refresh(last, fetcher).await;
        }
        let (keys, arrived) = newest().ok_or_else(missing)?;
        let is_fixed = matches!(Location::of(&known.issuer), Location::Text(_));
        let can_tell = is_fixed || arrived >= asked || fits(&keys).is_some();
        can_tell.then_some(keys).ok_or_else(missing)
    }
}

impl Known {
    /// The fetch outlives its request. Otherwise a client that hangs up could use up each turn, and
    /// keep the router from ever getting new keys.
    async fn refresh(
        self: Arc<Self>,
        mut last: OwnedMutexGuard<Option<Instant>>,
        fetcher: Option<Arc<dyn Fetcher>>,
    ) {
        if last.is_some_and(|it| it.elapsed() < FETCH_PAUSE) {
            return;
        }
        let update = async move {
            self.update(fetcher.as_deref()).await;
            *last = Some(Instant::now());
        };
        let _ = spawn_owned(update).await;
    }

    async fn update(&self, fetcher: Option<&dyn Fetcher>) {
        let result = timeout(FETCH_TIMEOUT, self.fetch(fetcher)).await;
        match result.unwrap_or_else(|_| Err(format!("no answer in {FETCH_TIMEOUT:?}"))) {
            Ok(keys) => *self.keys.lock() = Some((Arc::new(keys), Instant::now())),
            Err(reason) => {
                let issuer = &self.issuer.url;
                tracing::warn!(issuer, reason, "can't get the keys of an issuer");
            }
        }
    }

    async fn fetch(&self, fetcher: Option<&dyn Fetcher>) -> Result<KeySet, String> {
        let fetcher = fetcher.ok_or("this router fetches nothing: put the keys into a file");
        let url = match Location::of(&self.issuer) {
            Location::Text(text) => return KeySet::parse(text.as_bytes()),
            Location::Keys(url) => url,
            Location::Discovery(url) => {
                let document = fetcher?.get(&url, MAX_DOCUMENT_BYTES).await?;
                sts::discovered(&self.issuer, &document)?
            }
        };
        KeySet::parse(&fetcher?.get(&url, MAX_DOCUMENT_BYTES).await?)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

    use ::dynamodb::access::IssuerKeys;
    use futures::FutureExt as _;
    use tokio::time::advance;

    use super::*;

    const UP: &str = "https://up.example";
    const SLOW: &str = "https://slow.example";

    #[derive(Debug, Default)]
    struct Mock {
        fetches: AtomicUsize,
        is_down: AtomicBool,
    }

    #[async_trait]
    impl Fetcher for Mock {
        async fn get(&self, url: &str, _: usize) -> Result<Vec<u8>, String> {
            tokio::task::yield_now().await;
            if url.starts_with(SLOW) {
                std::future::pending::<()>().await;
            }
            if url == "https://up.example/.well-known/openid-configuration" {
                return Ok(format!(r#"{{"issuer": "{UP}", "jwks_uri": "{UP}/k"}}"#).into());
            }
            assert_eq!(url, "https://up.example/k");
            self.fetches.fetch_add(1, Ordering::Relaxed);
            if self.is_down.load(Ordering::Relaxed) {
                return Err("down".to_owned());
            }
            Ok(br#"{"keys": []}"#.to_vec())
        }
    }

    fn issuers(old: Option<&Issuers>) -> Issuers {
        let issuer = |url: &str| Issuer {
            url: url.to_owned(),
            keys: IssuerKeys::Discovery,
            audiences: Vec::new(),
            use_azp: false,
        };
        Issuers::new(&[UP, SLOW].map(issuer), old)
    }

    #[tokio::test(start_paused = true)]
    async fn keys_are_fetched_at_a_limited_rate_and_kept_through_an_outage() {
        let (mock, mut known) = (Arc::new(Mock::default()), issuers(None));
        for (wait, fits, is_down, fetches) in [
            (Duration::ZERO, true, false, 1),
            (Duration::ZERO, false, false, 1),
            (FETCH_PAUSE, true, false, 1),
            (Duration::ZERO, false, false, 2),
            (FRESH_FOR, true, false, 3),
            (FRESH_FOR, true, true, 4),
            (Duration::ZERO, true, true, 4),
            (FETCH_PAUSE, true, true, 5),
        ] {
            advance(wait).await;
            mock.is_down.store(is_down, Ordering::Relaxed);
            let fetcher: Arc<dyn Fetcher> = Arc::<Mock>::clone(&mock);
            known.keys(UP, Some(fetcher), |_| Some(fits)).await.unwrap();
            assert_eq!(mock.fetches.load(Ordering::Relaxed), fetches);
            known = issuers(Some(&known));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_fresh_keys_refuse_an_unknown_key() {
        let (mock, known) = (Arc::new(Mock::default()), issuers(None));
        for (seconds, is_down, refuses) in [
            (0, false, true),
            (1, false, false),
            (10, true, false),
            (10, false, true),
        ] {
            advance(Duration::from_secs(seconds)).await;
            mock.is_down.store(is_down, Ordering::Relaxed);
            let keys = known.keys(UP, Some(Arc::<Mock>::clone(&mock)), |_| None);
            assert_eq!(keys.await.is_ok(), refuses);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_hangs_up_does_not_stop_a_fetch() {
        let known = issuers(None);
        let ask = || known.keys(UP, Some(Arc::new(Mock::default())), |_| Some(true));
        assert!(ask().now_or_never().is_none());
        ask().await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_issuer_holds_up_only_its_own_tokens() {
        let (known, begun) = (issuers(None), Instant::now());
        let ask = async |url: &str| {
            let fetcher: Arc<dyn Fetcher> = Arc::new(Mock::default());
            let keys = known.keys(url, Some(fetcher), |_| Some(true)).await;
            (keys.err().map(|it| it.code), begun.elapsed().as_secs())
        };
        let failed = (Some(Code::IdpCommunication), FETCH_TIMEOUT.as_secs());
        let all = tokio::join!(ask(SLOW), ask(SLOW), ask(UP));
        assert_eq!(all, (failed, failed, (None, 0)));
    }
}
