//! The node's gRPC server, and its limits.

use std::sync::Arc;
use std::time::Duration;

use environment::{AnswerHttp1, Incoming, Memory, MessageLimits, Messages, Refusal};
use locks::watch;
use model::limits;
use rpc::recipient::OnlyFor;
use tonic::service::interceptor::InterceptedService;

use crate::service::Service;

/// Limit in bytes for incomplete requests and unsent answers. Complete requests are counted by
/// admission control.
const MESSAGE_MEMORY: usize = 256 * 1024 * 1024;
const MESSAGES: MessageLimits = MessageLimits {
    longest: limits::MAX_MESSAGE_BYTES,
    streams: &[
        "/minidynamo.internal.v1.DataNode/Operate",
        "/minidynamo.internal.v1.DataNode/Raft",
        "/minidynamo.internal.v1.DataNode/Snapshot",
    ],
    refuse: |refusal| {
        let why = match refusal {
            Refusal::NoRoom => "the node has no free memory for this message",
            Refusal::TooSlow => {
                "the message was dropped because it arrived at less than 64 KiB per second"
            }
        };
        api::Error::new(api::Reason::Overloaded, why).into()
    },
};

/// The answer to clients that don't speak gRPC.
const NOT_GRPC: &str = "\
This is a data node of Mini-DynamoDB. Only routers and other data nodes talk to it, by gRPC.

Programs and the command line use a router (port 7400).
Health checks: /health/live and /health/ready on the port of --admin-listen (7580)
";

/// Serves until the node stops.
pub(super) async fn serve(
    service: Arc<Service>,
    listener: Incoming,
    mut stop: watch::Receiver<bool>,
) -> Result<(), String> {
    let only_for = OnlyFor(service.node);
    let service = rpc::server_of(service);
    let server = tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(Duration::from_secs(2)))
        .http2_keepalive_timeout(Some(Duration::from_secs(2)))
        // After a pause, many calls have timed out. By default, 20 of them close the connection.
        .http2_max_pending_accept_reset_streams(Some(4096))
        .initial_stream_window_size(4 * 1024 * 1024)
        .initial_connection_window_size(16 * 1024 * 1024)
        .accept_http1(true)
        .layer(AnswerHttp1(NOT_GRPC))
        .layer(Messages {
            memory: Memory::new(MESSAGE_MEMORY),
            limits: MESSAGES,
        })
        .add_service(InterceptedService::new(service, only_for));
    let stopped = async move {
        let _ = stop.wait_for(|stop| *stop).await;
    };
    let incoming = listener.until(stopped, ());
    // Given a signal, even one that never comes, the server lets requests in flight finish. The end
    // of `incoming` starts the shutdown.
    let end = server
        .serve_with_incoming_shutdown(incoming, std::future::pending())
        .await;
    end.map_err(|error| format!("the node's gRPC server failed: {error}"))
}
