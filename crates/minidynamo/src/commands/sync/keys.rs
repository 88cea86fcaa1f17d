//! The keys of a side, and their renewal.
//!
//! A task fetches new keys while requests still use the old ones. So a slow or failing provider
//! delays nothing until the keys have expired. No type with a secret has `Debug`.

mod process;
mod profile;
mod provider;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use locks::Mutex;
use sync::Fault;
use tokio::time::Instant;
use watchdog::tasks::spawn_owned;

use self::provider::Provider;
pub(super) use self::provider::{is_switched_on, region};
use super::side::Side;

/// For keys with a token and no known end. A role has new keys five minutes before the old ones expire.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Between two fetches, however many requests are refused.
const MIN_PAUSE: Duration = Duration::from_millis(250);
/// The same after a failure, which can last until the user logs in.
const FAILURE_PAUSE: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(super) struct Keys {
    pub(super) id: String,
    pub(super) secret: String,
    pub(super) token: Option<String>,
    expiry: Option<SystemTime>,
}

impl Keys {
    fn new(id: &str, secret: &str, token: Option<&str>) -> Self {
        Self {
            id: id.to_owned(),
            secret: secret.to_owned(),
            token: token.filter(|it| !it.is_empty()).map(str::to_owned),
            expiry: None,
        }
    }

    fn signs_like(&self, other: &Self) -> bool {
        (&self.id, &self.secret, &self.token) == (&other.id, &other.secret, &other.token)
    }

    fn has_expired(&self) -> bool {
        self.expiry
            .is_some_and(|expiry| expiry <= SystemTime::now())
    }

    fn renew_after(&self) -> Option<Duration> {
        match self.expiry {
            Some(expiry) => Some(expiry.duration_since(SystemTime::now()).unwrap_or_default() / 2),
            None => self.token.as_ref().map(|_| RENEWAL_INTERVAL),
        }
    }
}

type Fetch = Shared<BoxFuture<'static, Result<Arc<Keys>, Fault>>>;

pub(super) struct Keyring {
    provider: Provider,
    /// Such as `the keys in MINIDYNAMO_FROM_KEY`.
    pub(super) origin: String,
    /// How to give other keys.
    advice: String,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    keys: Option<Arc<Keys>>,
    renew_at: Option<Instant>,
    next_fetch: Option<Instant>,
    fetch: Option<Fetch>,
}

impl Keyring {
    /// Chooses the provider, and does not ask it yet.
    pub(super) fn of(side: &Side<'_>) -> Result<Arc<Self>, String> {
        let (provider, origin) = Provider::choose(side)?;
        Ok(Arc::new(Self {
            provider,
            origin,
            advice: format!(
                "give keys with --{}-profile, or in {} as ID:SECRET",
                side.flag,
                side.variable("KEY")
            ),
            state: Mutex::default(),
        }))
    }

    /// The keys, if they need no wait. Starts a renewal that is due.
    pub(super) fn ready(self: &Arc<Self>) -> Option<Arc<Keys>> {
        self.ready_or_fetch().ok()
    }

    pub(super) async fn get(self: &Arc<Self>) -> Result<Arc<Keys>, Fault> {
        match self.ready_or_fetch() {
            Ok(keys) => Ok(keys),
            Err(fetch) => fetch.await,
        }
    }

    fn ready_or_fetch(self: &Arc<Self>) -> Result<Arc<Keys>, Fetch> {
        let mut state = self.state.lock();
        if state.renew_at.is_some_and(|due| due <= Instant::now()) {
            drop(self.fetch(&mut state));
        }
        let keys = state.keys.clone().filter(|keys| !keys.has_expired());
        keys.ok_or_else(|| self.fetch(&mut state))
    }

    /// Looks for other keys after the server has refused these. Returns the request's fault.
    pub(super) async fn refused(self: &Arc<Self>, used: &Keys, exception: &str) -> Fault {
        let Self { origin, advice, .. } = &**self;
        let denied = Fault::Denied(format!("{exception} for {origin}: {advice}"));
        if matches!(self.provider, Provider::Fixed(_)) {
            return denied;
        }
        let fetch = self.fetch(&mut self.state.lock());
        match fetch.await {
            Ok(keys) if !keys.signs_like(used) => {
                Fault::Unsent(format!("{origin} were renewed after {exception}"))
            }
            Ok(_) if exception.starts_with("ExpiredToken") => {
                Fault::Unsent(format!("{origin} have expired: renew them"))
            }
            Ok(_) => denied,
            Err(fault) => fault,
        }
    }

    /// Starts a fetch, or joins the one under way. It continues if its callers leave.
    fn fetch(self: &Arc<Self>, state: &mut State) -> Fetch {
        let (this, due) = (Arc::clone(self), state.next_fetch);
        let start = || {
            let task = spawn_owned(async move {
                if let Some(due) = due {
                    tokio::time::sleep_until(due).await;
                }
                this.store(this.provider.fetch().await)
            });
            let failed = |_| Err(Fault::Denied("the task for its keys has failed".to_owned()));
            task.map(move |ended| ended.unwrap_or_else(failed))
                .boxed()
                .shared()
        };
        state.fetch.get_or_insert_with(start).clone()
    }

    fn store(&self, fetched: Result<Keys, String>) -> Result<Arc<Keys>, Fault> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let pause = fetched
            .as_ref()
            .map_or(Some(RETRY_INTERVAL), Keys::renew_after);
        state.renew_at = pause.and_then(|pause| now.checked_add(pause));
        let least = fetched.as_ref().map_or(FAILURE_PAUSE, |_| MIN_PAUSE);
        (state.fetch, state.next_fetch) = (None, Some(now + least));
        let Self { origin, advice, .. } = self;
        match fetched {
            Ok(keys) => Ok(Arc::clone(state.keys.insert(Arc::new(keys)))),
            Err(why) => Err(Fault::Unsecured(format!(
                "can't get {origin}: {why}; you can {advice}"
            ))),
        }
    }
}
