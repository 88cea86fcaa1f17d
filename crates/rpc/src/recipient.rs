//! Ensures that a call reaches the data node that it is meant for.
//!
//! A host name can lead to another node for a while. For example, pods swap their IP addresses, and
//! the name server still has the old ones. That connection is healthy, so nothing would end it.
//!
//! So each call names its node in a header. Any other node refuses the call, and names itself in
//! the same header. The caller then drops the connection, and its next call looks the name up again.
//! A call without the header is for any node, and passes.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use locks::Mutex;
use model::NodeId;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Interceptor;
use tonic::transport::{Channel, Error};
use tower::{Service, ServiceExt as _};

use crate::multiplexer::Multiplexer;
use crate::operate::Operate;

const HEADER: &str = "minidynamo-node";

/// For the server of this node: refuses calls that are meant for another one.
#[derive(Debug, Clone, Copy)]
pub struct OnlyFor(pub NodeId);

impl Interceptor for OnlyFor {
    fn call(&mut self, request: tonic::Request<()>) -> Result<tonic::Request<()>, Status> {
        let Self(own) = *self;
        let named = request.metadata().get(HEADER);
        if named.is_none_or(|it| *it == own.0.to_string()) || mutant!(AnswersForAnotherNode) {
            return Ok(request);
        }
        let message = format!("another data node answers at its address: {own}");
        let mut refusal = Status::unavailable(message);
        refusal.metadata_mut().insert(HEADER, own.0.into());
        Err(refusal)
    }
}

/// Whether a call has failed because it reached another node.
pub fn is_misdirected(status: &Status) -> bool {
    status.metadata().contains_key(HEADER)
}

/// The caller's side. Clones share the connection.
#[derive(Debug, Clone)]
pub struct NodeChannel {
    current: Arc<Mutex<Channel>>,
    /// `None` if any node may answer.
    recipient: Option<Arc<Recipient>>,
    /// Learns when bytes of the answers to operations arrive.
    pub(crate) multiplexer: Option<Arc<Multiplexer<Operate>>>,
}

pub(crate) struct Recipient {
    pub(crate) node: NodeId,
    /// Creates a channel to the node's address, which connects on first use.
    pub(crate) new_channel: Box<dyn Fn() -> Channel + Send + Sync>,
}

impl std::fmt::Debug for Recipient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.node)
    }
}

impl NodeChannel {
    pub(crate) fn new(first: Channel, recipient: Option<Recipient>) -> Self {
        Self {
            current: Arc::new(Mutex::new(first)),
            recipient: recipient.map(Arc::new),
            multiplexer: None,
        }
    }
}

impl Service<Request<Body>> for NodeChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Response<Body>, Error>>;

    /// Each call waits for its channel itself.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let Self {
            current,
            recipient,
            multiplexer,
        } = self.clone();
        let multiplexer = multiplexer.filter(|_| request.uri().path().ends_with("/Operate"));
        if let Some(Recipient { node, .. }) = recipient.as_deref() {
            request.headers_mut().insert(HEADER, node.0.into());
        }
        let channel = current.lock().clone();
        Box::pin(async move {
            let response = channel.oneshot(request).await?;
            if let Some(recipient) = recipient
                && response.headers().contains_key(HEADER)
            {
                *current.lock() = (recipient.new_channel)();
            }
            let Some(multiplexer) = multiplexer else {
                return Ok(response);
            };
            let note = move |frame| {
                multiplexer.note_sign_of_life();
                frame
            };
            Ok(response.map(|body| Body::new(body.map_frame(note))))
        })
    }
}
