//! Calls of gRPC that this process makes for a client of another port, such as the console's.
//!
//! They pass the same checks as calls from the network, with that client's connection and key. So
//! rights, limits and the audit log work as usual. There is one difference: if the router has access
//! keys, these calls need one, even with `--insecure-listen`.

use std::convert::Infallible;
use std::sync::Arc;

use ::dynamodb::OperationName;
use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::{Error, Reason, convert};
use environment::{Connection, Held};
use http::header::AUTHORIZATION;
use http::{HeaderMap, Request, Response};
use tokio::time::Instant;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{Layer as _, ServiceExt as _};

use super::Services;
use super::sender::{NeedsKey, Sender};
use super::server::{Checks, routes};
use crate::core::access::audit::Outcome;
use crate::core::access::keyring::Holder;
use crate::core::database::Database;
use crate::core::database::call::{Call, Caller};
use crate::core::responses::Protocol;
use crate::core::visit::{Operation, Visit};
use crate::front::dynamodb::controls::Controls;

/// What the generated clients of gRPC take in place of a connection.
pub type Channel = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// A router's services, for callers in its own process.
#[derive(Clone)]
pub struct InProcess {
    database: Arc<Database>,
    services: Channel,
    controls: Option<Arc<Controls>>,
}

impl InProcess {
    pub(crate) fn new(services: &Services, controls: Option<Arc<Controls>>) -> Self {
        let checks = Checks(Arc::clone(&services.database));
        Self {
            database: Arc::clone(&services.database),
            services: Channel::new(checks.layer(routes(services))),
            controls,
        }
    }

    /// A channel for the client that has sent these headers. Fails unless they have a valid key, or
    /// none is needed.
    pub fn channel(
        &self,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
    ) -> Result<Channel, Error> {
        self.right(connection, headers)?;
        let add_sender = add_sender(connection, headers);
        Ok(Channel::new(self.services.clone().map_request(add_sender)))
    }

    /// The highest right that the client with these headers may have. Policies can allow all that
    /// does not need `operator`. Fails like [`channel`](Self::channel).
    pub fn right(&self, connection: &Arc<Connection>, headers: &HeaderMap) -> Result<Right, Error> {
        let Some(Holder::Key(grant)) = self.holder(connection, headers)? else {
            return Ok(Right::Operator);
        };
        let by_policies = grant.key.policies().map(|_| Right::Admin);
        Ok(grant.key.rights().max(by_policies).unwrap_or(Right::Read))
    }

    /// Whether policies decide what the client with these headers may do.
    pub fn has_policies(&self, connection: &Arc<Connection>, headers: &HeaderMap) -> bool {
        let holder = self.holder(connection, headers);
        matches!(holder, Ok(Some(Holder::Key(grant))) if grant.key.policies().is_some())
    }

    /// Whether the router has the controls for tests.
    pub fn has_controls(&self) -> bool {
        self.controls.is_some()
    }

    /// Whether the router can make and read backups.
    pub fn has_backup_store(&self) -> bool {
        self.database.options.backup_store.is_some()
    }

    /// The JSON of the control `status`. The client needs the right `operator`.
    pub fn controls_status(
        &self,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
    ) -> Result<String, Error> {
        let controls = self.open_controls("status", connection, headers)?;
        Ok(controls.status().to_string())
    }

    /// The JSON of the control `calls`, with the newest ones. The client needs the right `operator`.
    pub fn last_calls(
        &self,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
        last: usize,
    ) -> Result<Vec<u8>, Error> {
        let controls = self.open_controls("calls", connection, headers)?;
        Ok(controls.last_calls(last))
    }

    /// Checks the right, and gives the audit log this control's name.
    fn open_controls(
        &self,
        name: &'static str,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
    ) -> Result<&Controls, Error> {
        let Some(controls) = self.controls.as_deref() else {
            let message = "this server has no controls for tests";
            return Err(Error::new(Reason::InvalidRequest, message));
        };
        let visit = self.visit(name, connection, headers)?;
        let call = call_of(&visit);
        if !mutant!(ConsoleControlsUnchecked) {
            self.database.permit(call, None, Right::Operator)?;
        }
        visit.end(Outcome::Ok);
        Ok(controls)
    }

    /// An empty reservation of memory for a file of items. Fails unless the client may write to the
    /// table. Policies still judge each item when it is written.
    pub fn admit_upload(
        &self,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
        table: &str,
    ) -> Result<Held, Error> {
        let visit = self.visit("read-file", connection, headers)?;
        let need = Need::of_table(
            OperationName::BatchWriteItem,
            convert::table_name("table", table)?,
        );
        if !mutant!(UploadUnchecked) {
            self.database.permit_some_items(call_of(&visit), &need)?;
        }
        visit.end(Outcome::Ok);
        let memory = Arc::clone(&self.database.memory);
        Ok(Held::new(memory, Arc::clone(connection)))
    }

    fn visit(
        &self,
        name: &'static str,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
    ) -> Result<Visit, Error> {
        let request = add_sender(connection, headers)(Request::default());
        Sender::new(&request).visit(&self.database, Operation::Control(name))
    }

    fn holder(
        &self,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
    ) -> Result<Option<Holder>, Error> {
        let request = add_sender(connection, headers)(Request::default());
        let holder = Sender::new(&request).identify(&self.database, "");
        holder.inspect_err(|error| {
            let failed = error.into();
            self.database.count_response(Protocol::Grpc, Some(&failed));
        })
    }
}

fn call_of(visit: &Visit) -> Call<'_> {
    Call {
        caller: Caller::Client(visit),
        ..Call::trusted(Instant::now())
    }
}

/// Returns a function that gives a call this connection, and the key in these headers.
fn add_sender(
    connection: &Arc<Connection>,
    headers: &HeaderMap,
) -> impl Fn(Request<Body>) -> Request<Body> + Clone + Send + Sync + use<> {
    let (connection, key) = (Arc::clone(connection), headers.get(AUTHORIZATION).cloned());
    move |mut request: Request<Body>| {
        request.extensions_mut().insert(Arc::clone(&connection));
        request.extensions_mut().insert(NeedsKey);
        let key = key.clone().map(|key| (AUTHORIZATION, key));
        request.headers_mut().extend(key);
        request
    }
}
