//! Lets tests control the server: reset it, provoke errors, and list its calls.
//!
//! Only [`start_controlled`](crate::start_controlled) gives a router [`Controls`]. No setting of a
//! real router leads there. All routers of a process share one.
//!
//! | part | does |
//! |---|---|
//! | [`interface`] | serves `POST /_minidynamo/NAME`, and reads the [members] of its requests |
//! | [`roles`] | gives the key `role:FUNCTION` the rights of that function's role |
//! | [`state`] | resets tables and triggers, expires items, and holds or awaits background work |
//! | [`traffic`] | records the requests to DynamoDB's port, and gives them their faults |

pub(super) mod interface;
mod members;
mod roles;
mod state;
pub(super) mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;
use parking_lot::Mutex;
use rpc::hooks::TestHooks;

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
    /// The seed of `--rough`.
    pub rough: Option<u64>,
    /// Provisioned tables obey their throughput.
    pub throttle: bool,
    /// Only the control `expire` deletes expired items.
    pub manual_expiry: bool,
    /// The seed's functions, for each of their names.
    pub functions: BTreeMap<String, transfer::Function>,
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
        tokio::spawn(reset).await.unwrap_or_else(broken)
    }

    /// Remembers the state to which `reset` returns. Call it after the seed, before the port opens.
    pub async fn remember_start(&self) {
        if self.settings.may_reset {
            self.state.remember_start().await;
        }
    }
}
