//! Lets tests control the server: reset it, provoke errors, and list its calls.
//!
//! Only [`start_controlled`](crate::start_controlled) gives a router [`Controls`]. No setting of a
//! real router leads there. All routers of a process share one.
//!
//! | part | does |
//! |---|---|
//! | [`effects`] | names the effects of `--rough` |
//! | [`interface`] | serves `POST /_minidynamo/NAME`, and reads the [members] of its requests |
//! | [`roles`] | gives the key `role:FUNCTION` the rights of that function's role |
//! | [`state`] | resets tables and triggers, expires items, and holds or awaits background work |
//! | [`traffic`] | records the requests to DynamoDB's port, and gives them their faults |

mod effects;
pub(super) mod interface;
mod members;
mod roles;
mod state;
pub(super) mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;
use locks::Mutex;
use rpc::hooks::TestHooks;
use serde_json::{Value, json};
use watchdog::tasks::spawn_owned;

use self::effects::Effect;
pub use self::effects::RoughEffects;
use self::members::quoted;
use self::state::State;
use self::traffic::Traffic;
use super::Service;
use crate::core::access::keyring::Grant;

/// What the flags of `local` and `dev` have chosen.
#[derive(Debug, Clone, Default)]
pub struct ControlSettings {
    /// Allows `reset`, and `expire` with a time. Both delete data that no client has deleted.
    pub may_reset: bool,
    /// The number of `--rough`.
    pub rough: Option<u64>,
    /// Without them, `--rough` has a fixed set of effects, and the same choices for each test.
    pub rough_effects: Option<RoughEffects>,
    /// Tables obey their throughput.
    pub throttle: bool,
    /// Only the control `expire` deletes expired items.
    pub manual_expiry: bool,
    /// The seed's functions, for each of their names.
    pub functions: BTreeMap<String, transfer::Function>,
}

impl ControlSettings {
    fn has(&self, effect: Effect) -> bool {
        self.rough.is_some() && effect.is_in(self.rough_effects.as_ref())
    }
}

/// See the [module](self).
pub struct Controls {
    settings: ControlSettings,
    state: State,
    /// The roles that requests have used, by the function's name in the key.
    grants: Mutex<BTreeMap<String, Arc<Grant>>>,
    pub(super) traffic: Traffic,
}

/// Why a control has not done its work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(super) status: StatusCode,
    pub(super) message: String,
}

impl Refusal {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { status, message }
    }

    /// The request is wrong. The message names the member.
    fn mistake(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }
}

impl Controls {
    pub fn new(settings: ControlSettings) -> Arc<Self> {
        Arc::new(Self {
            state: State::new(&settings),
            traffic: Traffic::new(&settings),
            grants: Mutex::default(),
            settings,
        })
    }

    /// Puts a router under control, before it serves.
    pub(crate) fn attach(&self, service: &Arc<Service>) {
        self.state.attach(service);
        self.traffic.attach(service);
    }

    /// Each data node of the process needs these.
    pub fn node_hooks(&self) -> Arc<dyn TestHooks> {
        self.state.node_hooks()
    }

    /// The answer of the control `status`.
    pub(crate) fn status(&self) -> Value {
        let (settings, (test, provoked_errors)) = (&self.settings, self.traffic.test_and_errors());
        json!({
            // JavaScript would round a large number.
            "rough": settings.rough.map(|it| it.to_string()),
            "roughEffects": settings.rough_effects.as_ref().map(RoughEffects::names),
            "paused": self.state.is_paused(),
            "throttle": settings.throttle,
            "expiry": if settings.manual_expiry { "manual" } else { "automatic" },
            "holds": self.state.holds(),
            "faults": self.traffic.rules(false),
            "test": test,
            "provokedErrors": provoked_errors,
        })
    }

    /// The answer of the control `calls`, with so many of the newest.
    pub(crate) fn last_calls(&self, last: usize) -> Vec<u8> {
        self.traffic.calls(false, last)
    }

    /// Stops or continues the effects of `--rough`. Either way, later reads see the earlier writes.
    async fn set_paused(&self, is_paused: bool) -> Result<(), Refusal> {
        if self.settings.rough.is_none() || !(is_paused || self.state.is_paused()) {
            return Ok(());
        }
        self.state.set_paused(is_paused)?;
        self.traffic.set_paused(is_paused);
        self.show_writes().await
    }

    /// With chosen effects, what a test meets must not depend on the tests before it.
    async fn begin(&self, test: String) -> Result<(), Refusal> {
        self.traffic.begin(test);
        if self.state.is_paused() {
            self.set_paused(false).await
        } else if self.settings.rough_effects.is_some() {
            self.show_writes().await
        } else {
            Ok(())
        }
    }

    /// Afterwards, `--rough` hides none of the earlier writes.
    async fn show_writes(&self) -> Result<(), Refusal> {
        self.traffic.end_staleness();
        self.state.end_lag().await?;
        self.traffic.note_indexed();
        Ok(())
    }

    /// The lines of the control `report`.
    fn report(&self) -> Vec<String> {
        let held = |what| format!("hold: the {what} get no writes. Call release.");
        let holds = self.state.holds().into_iter().map(held);
        self.traffic.report().into_iter().chain(holds).collect()
    }

    /// The message for a name that is none of the seed's functions.
    fn unknown(&self, function: &str) -> String {
        let known = self.settings.functions.keys().take(20);
        let known: Vec<_> = known.map(|it| quoted(it)).collect();
        let advice = if known.is_empty() {
            "give its template to --seed".to_owned()
        } else {
            format!("it has {}", known.join(", "))
        };
        let function = quoted(function);
        format!("the seed has no function {function}, or several; {advice}")
    }

    /// A reset continues after its client has disconnected.
    async fn reset(self: &Arc<Self>, to: Option<String>) -> Result<(), Refusal> {
        let this = Arc::clone(self);
        let reset = async move { this.state.reset(to.as_deref(), &this.traffic).await };
        let broken = |error| {
            let message = format!("the reset has failed: {error}; reset again");
            Err(Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, message))
        };
        spawn_owned(reset).await.unwrap_or_else(broken)
    }

    /// Remembers the state to which `reset` returns. Call it after the seed, before the port opens.
    pub async fn remember_start(&self) {
        if self.settings.may_reset {
            self.state.remember_start().await;
        }
    }
}
