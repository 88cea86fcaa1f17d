//! Lets a command that reads or writes many items wait while the cluster throttles it.
//!
//! A fixed timeout does not suit such a command. With 20 read units, a key pays for one page of a
//! scan for 12 s, and four readers of one command take turns. So the timeout counts only the time
//! without progress. It begins anew when any request of the command is served, and it leaves out
//! the pause that the router then asks for:
//!
//! | time | event | the command gives up at |
//! |---|---|---|
//! | 0 s | a page is served | |
//! | 0 s | the next one is refused, with a pause of 12 s | 72 s |
//! | 12 s | it is refused again, because another client has used the key | 72 s |
//! | 20 s | it is served, and the next one is refused for 12 s | 92 s |

use std::sync::Arc;
use std::time::Duration;

use client::Reason;
use environment::jittered;
use locks::Mutex;
use tokio::time::{Instant, sleep};

use super::call::BACKOFF;
use crate::client_args::OutputFormat;
use crate::output;

/// The user hears of the throttling once the pauses add up to this. A busy moment stays below it.
const NOTICEABLE: Duration = Duration::from_secs(1);

/// All requests of a command share it. Their client should be one
/// [without retries](client::Client::without_overload_retries), so that it sees each refusal.
#[derive(Debug, Clone)]
pub(super) struct Throttle {
    /// How long a request waits without progress.
    timeout: Duration,
    /// The format of the remark. `None` if no user watches.
    format: Option<OutputFormat>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// The first refusal since the last progress.
    stalled_at: Option<Instant>,
    /// The time before this does not count as waiting. It may be in the future.
    excused_until: Option<Instant>,
    /// The sum of the pauses that routers have asked for.
    paused: Duration,
}

impl Throttle {
    pub(super) fn new(timeout: Duration, format: OutputFormat) -> Self {
        Self {
            timeout,
            format: Some(format),
            state: Arc::default(),
        }
    }

    /// For a server's own import.
    pub(super) fn silent() -> Self {
        Self {
            timeout: api::deadline::DEFAULT_ADMIN,
            format: None,
            state: Arc::default(),
        }
    }

    /// Begins as a new command would, so the user hears of the next throttling too.
    pub(super) fn reset(&self) {
        *self.state.lock() = State::default();
    }

    /// Repeats a request while it gets `OVERLOADED`, which has no effect. Returns that error only
    /// after the timeout.
    pub(super) async fn wait_out<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, client::Error>
    where
        F: Future<Output = Result<T, client::Error>>,
    {
        let mut first_refusal = None;
        let mut backoff = BACKOFF;
        loop {
            let result = attempt().await;
            let Some(pause) = self.note(&result) else {
                return result;
            };
            let since = *first_refusal.get_or_insert_with(Instant::now);
            if self.start_of_wait(since).elapsed() >= self.timeout {
                return result;
            }
            sleep(pause.max(jittered(backoff.take()))).await;
        }
    }

    /// Notes how an attempt has ended. If it was throttled, returns the pause that the router asks for.
    pub(super) fn note<T>(&self, result: &Result<T, client::Error>) -> Option<Duration> {
        let refusal = match result {
            Ok(_) => {
                self.note_progress();
                return None;
            }
            Err(client::Error::Service(error)) if error.reason == Reason::Overloaded => error,
            Err(_) => return None,
        };
        let pause = refusal.retry_after.unwrap_or_default();
        let has_become_noticeable = self.state.lock().add_refusal(pause);
        if has_become_noticeable && let Some(format) = self.format {
            let text = format!("throttled, so this takes longer: {}", refusal.message);
            output::remark_in(format, &text);
        }
        Some(pause)
    }

    pub(super) fn note_progress(&self) {
        let mut state = self.state.lock();
        state.stalled_at = None;
        state.excused_until = Some(Instant::now());
    }

    /// From when the timeout counts for a request that has been throttled since this time.
    pub(super) fn start_of_wait(&self, since: Instant) -> Instant {
        let excused_until = self.state.lock().excused_until;
        excused_until.map_or(since, |it| it.max(since))
    }
}

impl State {
    /// Returns whether this refusal makes the throttling [noticeable](NOTICEABLE).
    fn add_refusal(&mut self, pause: Duration) -> bool {
        let stalled_at = *self.stalled_at.get_or_insert_with(Instant::now);
        self.excused_until = self.excused_until.max(Some(stalled_at + pause));
        let was_noticeable = self.paused >= NOTICEABLE;
        self.paused = self.paused.saturating_add(pause);
        !was_noticeable && self.paused >= NOTICEABLE
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    fn refusal(reason: Reason, seconds: u64) -> Result<(), client::Error> {
        let error = api::Error::new(reason, "why").retry_after(Duration::from_secs(seconds));
        Err(error.into())
    }

    /// Whether a request is served that is refused with this pause until that time, and after how
    /// long it ends. All times are seconds.
    async fn wait(throttle: &Throttle, pause: u64, until: u64) -> (bool, u64) {
        let began = Instant::now();
        let attempt = || {
            ready(if began.elapsed().as_secs() < until {
                refusal(Reason::Overloaded, pause)
            } else {
                Ok(())
            })
        };
        let result = throttle.wait_out(attempt).await;
        (result.is_ok(), began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_may_be_longer_than_the_timeout() {
        let throttle = Throttle::silent();
        for _ in 0..3 {
            assert_eq!(wait(&throttle, 100, 100).await, (true, 100));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_without_progress_gives_up_after_the_first_pause_and_the_timeout() {
        assert_eq!(wait(&Throttle::silent(), 12, 1000).await, (false, 72));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_while_others_of_the_command_are_served() {
        let throttle = Throttle::silent();
        let others = async {
            for _ in 0..20 {
                assert_eq!(wait(&throttle, 50, 50).await, (true, 50));
            }
        };
        let (starved, ()) = tokio::join!(wait(&throttle, 10, 1000), others);
        assert_eq!(starved, (true, 1000));
    }

    #[tokio::test(start_paused = true)]
    async fn another_error_ends_the_wait_at_once() {
        let began = Instant::now();
        let attempt = || ready(refusal(Reason::NoQuorum, 1));
        assert!(Throttle::silent().wait_out(attempt).await.is_err());
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[test]
    fn the_user_hears_of_it_once_and_not_of_a_busy_moment() {
        let mut state = State::default();
        let millis = [100, 100, 800, 5000];
        let remarks = millis.map(|it| state.add_refusal(Duration::from_millis(it)));
        assert_eq!(remarks, [false, false, true, false]);
    }
}
