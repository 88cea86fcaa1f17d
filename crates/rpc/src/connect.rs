//! Connections from routers and data nodes to a data node.

use std::sync::Arc;
use std::time::Duration;

use api::internal::data_node_client::DataNodeClient;
use api::internal::data_node_server::{DataNode, DataNodeServer};
use environment::{Network, Socket};
use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use model::NodeId;
use model::limits::{MAX_MESSAGE_BYTES, MAX_REPORT_BYTES};
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint, Error};
use tower::{Service, service_fn};

use crate::Timing;
use crate::multiplexer::Multiplexer;
use crate::operate::Operate;
use crate::recipient::{NodeChannel, Recipient};

/// For the answer to a ping. Without an answer, the connection counts as lost.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time between two HTTP/2 pings on a connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// Flow-control windows of the connection. They hold frames of several operations with large values
/// in both directions.
const STREAM_WINDOW: u32 = 4 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;

/// A client for unary calls and for the stream.
pub type Client = DataNodeClient<NodeChannel>;

/// Creates a channel to the data node at `host:port`. It connects on first use, and again after the
/// connection broke. An error means that the address is invalid.
pub fn channel(
    network: &Arc<dyn Network>,
    address: &str,
    timing: &Timing,
) -> Result<Channel, Error> {
    Ok(endpoint(address, timing)?.connect_with_connector_lazy(connector(network)))
}

/// Like [`channel`], but connects at once. An error can also mean that the data node is
/// unreachable.
pub async fn connect(
    network: &Arc<dyn Network>,
    address: &str,
    timing: &Timing,
) -> Result<Channel, Error> {
    endpoint(address, timing)?
        .connect_with_connector(connector(network))
        .await
}

/// Creates a client whose calls only this node answers. It connects like a [`channel`].
pub fn client_for(
    node: NodeId,
    network: &Arc<dyn Network>,
    address: &str,
    timing: &Timing,
) -> Result<Client, Error> {
    let recipient = recipient(node, network, endpoint(address, timing)?);
    let first = (recipient.new_channel)();
    Ok(limited(NodeChannel::new(first, Some(recipient))))
}

/// Like [`client_for`], but connects at once.
pub(crate) async fn connected_client_for(
    node: NodeId,
    multiplexer: &Arc<Multiplexer<Operate>>,
    network: &Arc<dyn Network>,
    address: &str,
    timing: &Timing,
) -> Result<Client, Error> {
    let first = connect(network, address, timing).await?;
    let recipient = recipient(node, network, endpoint(address, timing)?);
    let mut channel = NodeChannel::new(first, Some(recipient));
    channel.multiplexer = Some(Arc::clone(multiplexer));
    Ok(limited(channel))
}

/// Creates a client for whichever node answers on the channel.
pub fn client_of(channel: Channel) -> Client {
    limited(NodeChannel::new(channel, None))
}

fn recipient(node: NodeId, network: &Arc<dyn Network>, endpoint: Endpoint) -> Recipient {
    let network = Arc::clone(network);
    let new_channel = Box::new(move || endpoint.connect_with_connector_lazy(connector(&network)));
    Recipient { node, new_channel }
}

/// Creates a client with the system's limit on the size of messages.
fn limited(channel: NodeChannel) -> Client {
    DataNodeClient::new(channel)
        .max_decoding_message_size(MAX_REPORT_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Creates a data node's end of such clients, with the same limits.
pub fn server_of<S: DataNode>(service: Arc<S>) -> DataNodeServer<S> {
    DataNodeServer::from_arc(service)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_REPORT_BYTES)
}

/// Keep-alive detects a node that disappeared without closing the connection. The connect timeout
/// also limits the connector.
fn endpoint(address: &str, timing: &Timing) -> Result<Endpoint, Error> {
    Ok(Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(timing.connect_timeout)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

type Connecting = BoxFuture<'static, std::io::Result<TokioIo<Socket>>>;

/// Adapts the network to tonic's connector interface.
fn connector(
    network: &Arc<dyn Network>,
) -> impl Service<Uri, Response = TokioIo<Socket>, Error = std::io::Error, Future = Connecting>
+ Send
+ 'static {
    let network = Arc::clone(network);
    service_fn(move |uri: Uri| -> Connecting {
        let connecting = network.connect_to(&uri);
        Box::pin(async move { connecting.await.map(TokioIo::new) })
    })
}
