//! Calls of gRPC that this process makes for a client of another port, such as the console's.
//!
//! They pass the same checks as calls from the network, with that client's connection and key. So
//! rights, limits and the audit log work as usual. There is one difference: if the router has access
//! keys, these calls need one, even without `--certs`.

use std::convert::Infallible;
use std::sync::Arc;

use ::dynamodb::access::Right;
use api::Error;
use environment::Connection;
use http::header::AUTHORIZATION;
use http::{HeaderMap, Request, Response};
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{Layer as _, ServiceExt as _};

use super::Services;
use super::sender::{NeedsKey, Sender};
use super::server::{Checks, routes};
use crate::core::access::keyring::Holder;
use crate::core::database::Database;

/// What the generated clients of gRPC take in place of a connection.
pub type Channel = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// A router's services, for callers in its own process.
#[derive(Clone)]
pub struct InProcess {
    database: Arc<Database>,
    services: Channel,
}

impl InProcess {
    pub(crate) fn new(services: &Services) -> Self {
        let checks = Checks(Arc::clone(&services.database));
        Self {
            database: Arc::clone(&services.database),
            services: Channel::new(checks.layer(routes(services))),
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

    fn holder(
        &self,
        connection: &Arc<Connection>,
        headers: &HeaderMap,
    ) -> Result<Option<Holder>, Error> {
        let request = add_sender(connection, headers)(Request::default());
        Sender::new(&request).identify(&self.database, "")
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
