//! The gRPC server: our services, `grpc.health.v1`, reflection and limits.

use std::sync::Arc;
use std::time::Duration;

use api::v1::cluster_server::ClusterServer;
use api::v1::key_value_server::KeyValueServer;
use api::v1::tables_server::TablesServer;
use api::{Error, Reason};
use environment::{AnswerHttp1, Incoming, MessageLimits, Messages, Refusal};
use locks::watch;
use model::limits::MAX_MESSAGE_BYTES;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::{Code, Status};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::Layer;
use tower::util::MapResponse;

use super::Services;
use super::call::{no_memory, oversize};
use super::counting::Counting;
use super::sender::Authenticate;
use crate::core::database::Database;
use crate::core::health::Health;
use crate::core::options::StartError;

/// Flow-control windows. A stream's window holds the largest item, a connection's window several of
/// them. The transport buffers this much for requests that are not read yet.
const STREAM_WINDOW: u32 = 1024 * 1024;
const CONNECTION_WINDOW: u32 = 4 * 1024 * 1024;
/// Limit on concurrent calls per connection. The transport's default is 200.
const MAX_CONCURRENT_STREAMS: u32 = 4096;
/// A client may cancel all its calls before the server has begun them. Beyond this number the
/// transport closes the connection. Its default is 20.
const MAX_CANCELLED_STREAMS: usize = MAX_CONCURRENT_STREAMS as usize;
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) const OPERATE: &str = "/minidynamo.v1.KeyValue/Operate";

/// How the size and memory of messages are limited.
const MESSAGES: MessageLimits = MessageLimits {
    longest: MAX_MESSAGE_BYTES,
    streams: &[
        OPERATE,
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
    ],
    refuse,
};

/// The response to HTTP requests that are not gRPC.
const NOT_GRPC: &str = "\
This is a router of Mini-DynamoDB. It speaks gRPC, not HTTP/1.

From a terminal:  minidynamo --router http://HOST:PORT status
From a program:   any gRPC client; server reflection is on
Health checks:    /health/live and /health/ready on the port of --admin-listen (7480)
";

pub(crate) type Serving =
    std::pin::Pin<Box<dyn Future<Output = Result<(), tonic::transport::Error>> + Send>>;

/// Serves incoming connections until `stop` is cancelled, then finishes the calls in flight.
pub(crate) fn serve(
    services: &Services,
    incoming: Incoming,
    health: HealthReporter,
    stop: CancellationToken,
) -> Result<Serving, StartError> {
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(api::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let broken = |error: tonic_reflection::server::Error| StartError::Reflection(error.to_string());
    let reflection_v1 = reflection().build_v1().map_err(broken)?;
    // Some clients only know this version, for example Python's `grpcio-reflection`.
    let reflection_v1alpha = reflection().build_v1alpha().map_err(broken)?;
    let health = tonic_health::pb::health_server::HealthServer::new(
        tonic_health::server::HealthService::from_health_reporter(health),
    );
    let server = Server::builder()
        .max_concurrent_streams(MAX_CONCURRENT_STREAMS)
        .http2_max_pending_accept_reset_streams(Some(MAX_CANCELLED_STREAMS))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .accept_http1(true)
        .layer(AnswerHttp1(NOT_GRPC))
        .layer(Checks(Arc::clone(&services.database)))
        .add_routes(routes(services))
        .add_service(health)
        .add_service(reflection_v1)
        .add_service(reflection_v1alpha);
    let gone = services.closing.clone().drop_guard();
    let incoming = incoming.until(stop.cancelled_owned(), gone);
    // The server finishes calls in flight after a shutdown signal, but also when `incoming` ends.
    // We use the latter.
    let never = std::future::pending();
    Ok(Box::pin(
        server.serve_with_incoming_shutdown(incoming, never),
    ))
}

/// Our own services.
pub(super) fn routes(services: &Services) -> Routes {
    let key_value = KeyValueServer::new(services.clone())
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(api::MAX_ANSWER_BYTES);
    Routes::new(key_value)
        .add_service(TablesServer::new(services.clone()))
        .add_service(ClusterServer::new(services.clone()))
}

/// What each call passes before it reaches a service: the count of its response, the check of its
/// key, then the limits.
#[derive(Clone)]
pub(super) struct Checks(pub(super) Arc<Database>);

type NameOversize = fn(http::Response<Body>) -> http::Response<Body>;

impl<S> Layer<S> for Checks {
    type Service =
        Counting<Authenticate<<Messages as Layer<MapResponse<S, NameOversize>>>::Service>>;

    fn layer(&self, inner: S) -> Self::Service {
        let messages = Messages {
            memory: Arc::clone(&self.0.memory),
            limits: MESSAGES,
        };
        let inner = Authenticate {
            database: Arc::clone(&self.0),
            inner: messages.layer(MapResponse::new(inner, name_oversize as NameOversize)),
        };
        let database = Arc::clone(&self.0);
        Counting { database, inner }
    }
}

/// The status for a message that was not read. The request was certainly not applied.
fn refuse(refusal: Refusal) -> Status {
    match refusal {
        Refusal::NoRoom => no_memory().into(),
        Refusal::TooSlow => Error::new(
            Reason::Overloaded,
            "the request was dropped because it arrived at less than 64 KiB per second: send \
             smaller requests, or fewer at a time",
        )
        .into(),
    }
}

/// The transport refuses oversized messages with `OutOfRange`. Replaces that status with our own
/// error.
fn name_oversize<B: Default>(response: http::Response<B>) -> http::Response<B> {
    let code = response.headers().get("grpc-status");
    if code.is_none_or(|code| Code::from_bytes(code.as_bytes()) != Code::OutOfRange) {
        return response;
    }
    oversize().into_http()
}

/// Publishes the router's health through `grpc.health.v1`.
pub(crate) async fn report_health(reporter: HealthReporter, mut health: watch::Receiver<Health>) {
    loop {
        let status = if health.borrow_and_update().ready {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        };
        for service in SERVICES {
            reporter.set_service_status(service, status).await;
        }
        if health.changed().await.is_err() {
            return;
        }
    }
}

/// The service names for health checks. The empty name stands for the whole server.
pub(crate) const SERVICES: [&str; 4] = [
    "",
    "minidynamo.v1.KeyValue",
    "minidynamo.v1.Tables",
    "minidynamo.v1.Cluster",
];
