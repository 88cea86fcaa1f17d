//! The HTTP server for DynamoDB's protocol.
//!
//! | request | response |
//! |---|---|
//! | `POST /` with `X-Amz-Target` | the result of the operation |
//! | `GET /`, `HEAD /` | `healthy: …`, or status 503 while the router is not ready. In place of DynamoDB Local: status 400 |
//! | `OPTIONS /` | the headers that let a web page call this server |
//! | paths below `/2015-03-31/` and `/2017-03-31/` | [Lambda's calls](super::lambda) for triggers |
//! | paths below `/_minidynamo/` | the [controls](super::controls) for tests, or status 404 |
//! | `POST /` with a form | [STS's calls](super::sts) for temporary keys |
//! | a call for [another service](super::other_services) | an error that says how it got here |
//!
//! Other paths, such as `/health/ready`, get the same responses as `/`. Only `/health/live` does not
//! depend on readiness. `/health/serving` also fails while the router is [cut off](crate::core::serving).
//! A check below `/health/` that does not exist gets status 404, so that a misspelling shows at once.
//!
//! Without access keys it serves only some [sources](crate::core::access::sources). With TLS, only operations need
//! it, so that health checks work in plaintext.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::sts::{Action, Code, Fault};
use ::dynamodb::{Error, Exception};
use api::Reason;
use bytes::{Bytes, BytesMut};
use environment::{CALL_BYTES, Connection, Held, Incoming, SLOWEST, Socket, WINDOW};
use futures::StreamExt as _;
use futures::future::poll_immediate;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, CONNECTION, CONTENT_TYPE,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::{Body as _, Incoming as Body};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::server::Connected as _;
use watchdog::tasks::spawn_owned;

use super::compression::Compression;
use super::controls::traffic::Ending;
use super::controls::{self, interface};
use super::error::reason_of_status;
use super::grpc_port::GRPC_PORT_HEADER;
use super::head::Head;
use super::idle::{Activity, Watched};
use super::lambda::{self, Refusal};
use super::request_id::RequestIds;
use super::{Exchange, Service, other_services, sts, wakes};
use crate::core::access::USE_TLS;
use crate::core::access::sources::Sources;
use crate::core::activity::slow::HttpRequestId;
use crate::core::options::DynamoDb;
use crate::core::responses::{Failed, Protocol};
use crate::core::serving::CUT_OFF;

/// The longest body that DynamoDB accepts, in bytes. It holds before and after unpacking.
pub(super) const MAX_BODY_BYTES: usize = 16 << 20;
/// How long an operation may take. The SDKs wait longer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

// A name that is given as text is parsed at each use.
static CHECKSUM: HeaderName = HeaderName::from_static("x-amz-crc32");
static REQUEST_ID: HeaderName = HeaderName::from_static("x-amzn-requestid");

/// The content types of an operation.
const JSON_TYPES: [&str; 2] = ["application/x-amz-json-1.0", "application/json"];

const SERVING: &str = "/health/serving";
/// What may follow `/health/`. A router can't answer `caught-up`, which is about a data node.
const CHECKS: [&str; 4] = ["", "live", "ready", "serving"];
const NO_SUCH_CHECK: &str =
    "this port has no such health check: use /health/serving, or the port of --admin-listen\n";
const TOO_MANY_VALUES: &str =
    "The request has more values than the memory for one request can hold. Split it into several";

const SEND_POST: &str = "This is Mini-DynamoDB. Send operations by POST, with an AWS SDK";

const NOT_READY: &str = "not ready: the router is starting or shutting down. /health/ready at its \
                         --admin-listen address has the reason\n";

const NO_MEMORY: &str =
    "The server has no free memory for this request. Send fewer or smaller requests at a time.";

const DAMAGED: &str = "The body is not compressed as its Content-Encoding says";

const INCOMPLETE: &str = "The body of the request arrived too slowly or ended early. Send it again";

type HttpResponse = Response<Full<Bytes>>;

/// Marks a response that the metrics leave out: to a health check, a preflight or a control.
#[derive(Clone)]
struct Uncounted;

/// Marks a response that a test wants to lose.
#[derive(Clone)]
struct Lost;

/// What the requests of one connection share. So they count no references that other connections
/// count too.
struct Client {
    service: Arc<Service>,
    options: Arc<DynamoDb>,
    peer: Arc<Connection>,
    activity: Activity,
    ids: RequestIds,
}

impl Client {
    /// An empty reservation of memory for a request.
    fn hold(&self) -> Held {
        Held::new(
            Arc::clone(&self.service.database.memory),
            Arc::clone(&self.peer),
        )
    }
}

/// The response to an operation, without its headers.
struct Answer {
    status: StatusCode,
    body: Bytes,
    exchange: Exchange,
}

/// Serves incoming connections until `stop` is cancelled, then finishes the requests in flight.
pub(crate) async fn serve(
    service: Arc<Service>,
    options: Arc<DynamoDb>,
    incoming: Incoming,
    stop: CancellationToken,
) {
    let connections = TaskTracker::new();
    let mut incoming = Box::pin(incoming.until(stop.clone().cancelled_owned(), ()));
    while let Some(socket) = incoming.next().await {
        // A connection that was not established.
        let Ok(socket) = socket else { continue };
        let client = Client {
            service: Arc::clone(&service),
            options: Arc::clone(&options),
            peer: socket.connect_info(),
            activity: Activity::default(),
            ids: RequestIds::new(),
        };
        // Each poll locks the token, so each connection has its own.
        let serving = serve_connection(client, socket, stop.child_token());
        spawn_owned(connections.track_future(serving));
    }
    if let Some(controls) = &service.controls {
        controls.traffic.end_delays();
    }
    connections.close();
    connections.wait().await;
}

async fn serve_connection(client: Client, socket: Socket, stop: CancellationToken) {
    let client = &client;
    let respond = service_fn(move |request| {
        client.activity.set_has_request(true);
        async move {
            let response = respond(client, request).await;
            client.activity.set_has_request(false);
            count(&client.service, &response);
            match response.extensions().get::<Lost>() {
                // After an error, hyper closes the connection.
                Some(Lost) => Err(std::io::Error::from(std::io::ErrorKind::ConnectionAborted)),
                // The client's next attempt passes the balancer again.
                None if client.service.database.reach.was_cut_off() => Ok(closing(response)),
                None => Ok(response),
            }
        }
    });
    let socket = Watched::new(socket, &client.activity);
    let connection = http1::Builder::new()
        // The socket has this timeout.
        .header_read_timeout(None)
        // Otherwise, hyper looks for the end of the connection during each request, and allocates a
        // buffer for it. Only a request that waits for a turn has the socket look for it.
        .half_close(true)
        .serve_connection(TokioIo::new(socket), respond);
    let mut connection = std::pin::pin!(connection);
    // An error means that the client is gone or does not speak HTTP.
    tokio::select! {
        biased;
        _ = wakes::filtered(connection.as_mut()) => return,
        () = stop.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    client.activity.stop();
    let _ = connection.await;
}

async fn respond(client: &Client, request: Request<Body>) -> HttpResponse {
    let service = &client.service;
    let options = &client.options;
    let peer = &client.peer;
    let (parts, body) = request.into_parts();
    let head = Head::read(&parts);
    if interface::is_addressed(&head) {
        return uncounted(Box::pin(control(client, &head, body)).await);
    }
    let id = client.ids.next();
    let is_lambda = lambda::is_addressed(&head) || lambda::is_list_operation(&head);
    let check = if is_lambda {
        Sources::check_rest
    } else {
        Sources::check
    };
    if !service.has_keys()
        && let Err(refusal) = check(&options.sources, head.source())
    {
        let error = Error::new(Exception::AccessDenied, refusal.advice(options.is_local));
        // Without the headers below, a web page can't even read the refusal.
        return refused(StatusCode::FORBIDDEN, &error, &id);
    }
    let origin = head.headers.origin.value().cloned();
    let is_probe = matches!(head.uri.path(), "/health/ready" | "/health/live" | SERVING);
    let has_form = head.method == Method::POST
        || head.method == Method::GET && !is_probe && head.uri.query().is_some();
    let mut response = match *head.method {
        Method::OPTIONS => uncounted(preflight(&head, is_lambda)),
        _ if is_lambda => with_request_id(Box::pin(call_lambda(client, &head, body)).await, &id),
        _ if has_form && sts::is_addressed(&head) => {
            with_request_id(Box::pin(call_sts(client, &head, body, &id)).await, &id)
        }
        _ if !is_probe && let Some(answer) = other_services::answer(head.method, &head.headers) => {
            with_request_id(for_other_service(answer), &id)
        }
        Method::POST if !service.database.admits(peer) => {
            service.turn_away(peer, &head);
            let error = Error::new(Exception::AccessDenied, USE_TLS);
            let response = closing(refused(StatusCode::FORBIDDEN, &error, &id));
            failing(response, Reason::Unauthenticated.into())
        }
        Method::POST if !head.headers.has_type(&JSON_TYPES) => {
            with_request_id(unknown_protocol(), &id)
        }
        Method::POST => match post(client, &head, body, &id).await {
            Some(answer) => answer.into_response(parts.headers),
            None => closing(with_request_id(
                plain(StatusCode::PAYLOAD_TOO_LARGE, ""),
                &id,
            )),
        },
        // Presets of test runners take this error for the sign that DynamoDB Local is up. Some never
        // read it, so an open connection would keep their process alive.
        Method::GET | Method::HEAD if options.is_local && !is_probe => {
            let error = Error::new(Exception::MissingAuthenticationToken, SEND_POST);
            uncounted(closing(refused(StatusCode::BAD_REQUEST, &error, &id)))
        }
        Method::GET | Method::HEAD => {
            let mut response = health(service, &head);
            let port = &service.grpc_port;
            if let Some(answer) = port.answer(head.headers.all, peer.peer(), options.is_local) {
                response.headers_mut().insert(GRPC_PORT_HEADER, answer);
            }
            uncounted(response)
        }
        _ => {
            let error = Error::new(Exception::UnknownOperation, SEND_POST);
            refused(StatusCode::METHOD_NOT_ALLOWED, &error, &id)
        }
    };
    if let Some(origin) = origin {
        let allowed = if service.has_keys() {
            HeaderValue::from_static("*")
        } else {
            origin
        };
        let headers = response.headers_mut();
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        let exposed = if is_lambda {
            "x-amzn-requestid,x-amzn-errortype"
        } else {
            "x-amzn-requestid,x-amz-crc32"
        };
        headers.insert(
            ACCESS_CONTROL_EXPOSE_HEADERS,
            HeaderValue::from_static(exposed),
        );
    }
    response
}

fn plain(status: StatusCode, text: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = status;
    response
}

/// A response with the headers that SDKs read.
///
/// It reuses the memory of `headers`, and hyper reuses it again for the next request.
fn json(status: StatusCode, mut headers: HeaderMap, body: Bytes) -> HttpResponse {
    headers.clear();
    let json = HeaderValue::from_static("application/x-amz-json-1.0");
    headers.insert(CONTENT_TYPE, json);
    headers.insert(&CHECKSUM, crc32fast::hash(&body).into());
    let mut response = plain(status, body);
    *response.headers_mut() = headers;
    response
}

fn with_request_id(mut response: HttpResponse, id: &HttpRequestId) -> HttpResponse {
    if let Ok(id) = HeaderValue::from_bytes(id) {
        response.headers_mut().insert(&REQUEST_ID, id);
    }
    response
}

fn closing(mut response: HttpResponse) -> HttpResponse {
    let close = HeaderValue::from_static("close");
    response.headers_mut().insert(CONNECTION, close);
    response
}

fn refused(status: StatusCode, error: &Error, id: &HttpRequestId) -> HttpResponse {
    let response = json(status, HeaderMap::new(), error.body().into());
    failing(with_request_id(response, id), error.into())
}

fn for_other_service(answer: other_services::Answer) -> HttpResponse {
    let mut response = plain(answer.status, answer.body);
    let kind = HeaderValue::from_static(answer.content_type);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

fn unknown_protocol() -> HttpResponse {
    plain(StatusCode::NOT_FOUND, "<UnknownOperationException/>\n")
}

fn uncounted(mut response: HttpResponse) -> HttpResponse {
    response.extensions_mut().insert(Uncounted);
    response
}

/// Tells the metrics more about an error than its status does.
fn failing(mut response: HttpResponse, failed: Failed) -> HttpResponse {
    response.extensions_mut().insert(failed);
    response
}

/// Each response passes here.
fn count(service: &Service, response: &HttpResponse) {
    let extensions = response.extensions();
    if extensions.get::<Uncounted>().is_some() {
        return;
    }
    let status = response.status();
    let by_status = (!status.is_success()).then(|| reason_of_status(status.as_u16()).into());
    let failed = extensions.get::<Failed>().or(by_status.as_ref());
    service.database.count_response(Protocol::Dynamodb, failed);
}

fn health(service: &Service, head: &Head<'_>) -> HttpResponse {
    let path = head.uri.path();
    let check = path.strip_prefix("/health/");
    if check.is_some_and(|it| !CHECKS.contains(&it)) {
        return plain(StatusCode::NOT_FOUND, NO_SUCH_CHECK);
    }
    let is_ready = service.database.health.borrow().ready;
    if !is_ready && path != "/health/live" {
        return plain(StatusCode::SERVICE_UNAVAILABLE, NOT_READY);
    }
    if watchdog::is_exiting() && path == SERVING {
        return plain(
            StatusCode::SERVICE_UNAVAILABLE,
            "not serving: the process is stuck\n",
        );
    }
    if service.database.is_cut_off() && path == SERVING {
        return plain(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not serving: {CUT_OFF}\n"),
        );
    }
    let host = head.headers.host.text();
    let host = host.unwrap_or("dynamodb.local.amazonaws.com");
    plain(StatusCode::OK, format!("healthy: {host} "))
}

/// Only the request of a web page has an origin, and needs these headers.
fn preflight(head: &Head<'_>, is_lambda: bool) -> HttpResponse {
    let mut response = plain(StatusCode::OK, "");
    if !head.headers.origin.is_present() {
        return response;
    }
    let methods = if is_lambda {
        "GET, POST, PUT, DELETE, OPTIONS"
    } else {
        "GET, POST, OPTIONS"
    };
    let headers = response.headers_mut();
    headers.insert(
        ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("*, authorization"),
    );
    headers.insert(
        ACCESS_CONTROL_ALLOW_METHODS,
        HeaderValue::from_static(methods),
    );
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("172800"));
    response
}

/// Executes an operation. `None` if its body is too long.
async fn post(client: &Client, parts: &Head<'_>, body: Body, id: &HttpRequestId) -> Option<Answer> {
    let service = &client.service;
    let peer = &client.peer;
    let held = client.hold();
    let mut exchange = Exchange {
        id: *id,
        ending: Ending::default(),
        failed: None,
    };
    let result = match receive(service, peer, parts, body, &held).await {
        Ok((sent, unpacked)) => {
            let body: &[u8] = unpacked.as_ref().unwrap_or(&sent);
            let request = std::pin::pin!(async {
                let packed = unpacked.as_ref().map_or(0, |_| sent.len());
                let reserve = tree_memory(service, &held, 2 * body.len() + packed);
                let _inside = service.enter().await;
                let bodies = (&sent[..], body);
                service
                    .execute(peer, parts, bodies, reserve, Instant::now(), &mut exchange)
                    .await
            });
            service.database.decoding(body.len(), request).await
        }
        Err(Unread::TooLong) => return None,
        Err(Unread::NoMemory) => Err(overloaded(NO_MEMORY)),
        Err(Unread::Broken) => Err(overloaded(INCOMPLETE)),
        Err(Unread::Damaged) => Err(Error::serialization(DAMAGED)),
        Err(Unread::Unsigned(error)) => Err(error),
    };
    let (status, body) = match result {
        Ok(body) => (StatusCode::OK, body),
        Err(error) => {
            exchange.failed.get_or_insert_with(|| (&error).into());
            let status = StatusCode::from_u16(error.status());
            (
                status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                error.body(),
            )
        }
    };
    let body = held.answer(body.into());
    exchange.ending.wait().await;
    Some(Answer {
        status,
        body,
        exchange,
    })
}

impl Answer {
    /// It reuses the memory of the request's headers.
    fn into_response(self, headers: HeaderMap) -> HttpResponse {
        let response = json(self.status, headers, self.body);
        let mut response = with_request_id(response, &self.exchange.id);
        if let Some(failed) = self.exchange.failed {
            response = failing(response, failed);
        }
        if self.exchange.ending.closes_connection {
            response.extensions_mut().insert(Lost);
        }
        response
    }
}

/// Executes one of Lambda's calls.
async fn call_lambda(client: &Client, parts: &Head<'_>, body: Body) -> HttpResponse {
    let service = &client.service;
    let peer = &client.peer;
    let held = client.hold();
    let result = if service.database.admits(peer) {
        match read(body, &held).await {
            Ok(body) => {
                let _inside = service.enter().await;
                service
                    .lambda(peer, parts, &body, Instant::now() + TIMEOUT)
                    .await
            }
            Err(Unread::TooLong) => Err(crate::work::triggers::calls::too_long().into()),
            Err(Unread::NoMemory) => Err(overloaded(NO_MEMORY).into()),
            Err(_) => Err(overloaded(INCOMPLETE).into()),
        }
    } else {
        service.turn_away(peer, parts);
        Err(Refusal {
            failed: Reason::Unauthenticated.into(),
            ..Error::new(Exception::AccessDenied, USE_TLS).into()
        })
    };
    let (status, body) = match &result {
        Ok((status, body)) => (*status, body.clone()),
        Err(Refusal { error, .. }) => (error.exception.status(), error.body()),
    };
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = plain(status, held.answer(body.into()));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Err(refusal) = result {
        headers.insert("x-amzn-errortype", HeaderValue::from_static(refusal.name));
        response = failing(response, refusal.failed);
    }
    response
}

/// Executes one of STS's calls.
async fn call_sts(
    client: &Client,
    parts: &Head<'_>,
    body: Body,
    id: &HttpRequestId,
) -> HttpResponse {
    let service = &client.service;
    let peer = &client.peer;
    let held = client.hold();
    let id = String::from_utf8_lossy(id);
    let xml = |result: Result<String, Fault>| {
        let mut response = match result {
            Ok(body) => plain(StatusCode::OK, body),
            Err(fault) => {
                let status = StatusCode::from_u16(fault.code.status());
                let response = plain(status.unwrap_or(StatusCode::BAD_REQUEST), fault.body(&id));
                failing(response, sts::reason_of(fault.code).into())
            }
        };
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/xml"));
        response
    };
    if !service.database.admits(peer) {
        service.turn_away(peer, parts);
        let response = closing(xml(Err(Fault::new(Code::AccessDenied, USE_TLS))));
        return failing(response, Reason::Unauthenticated.into());
    }
    let most = ::dynamodb::sts::MAX_BODY_BYTES;
    let body = match read_up_to(most, body, &held).await {
        Ok(body) => body,
        Err(Unread::TooLong) => {
            let message = format!("The form is longer than {most} bytes");
            return closing(xml(Err(Fault::new(Code::Validation, message))));
        }
        Err(Unread::NoMemory) => return xml(Err(overloaded(NO_MEMORY).into())),
        Err(_) => return xml(Err(overloaded(INCOMPLETE).into())),
    };
    let form = sts::parameters(parts, &body);
    let Some(action) = Action::of(&form) else {
        let answer = other_services::answer(parts.method, &parts.headers);
        return answer.map_or_else(unknown_protocol, for_other_service);
    };
    xml(service
        .sts(peer, (parts, &body[..]), (action, &form), &id)
        .await)
}

/// Executes a control for tests.
async fn control(client: &Client, parts: &Head<'_>, body: Body) -> HttpResponse {
    let service = &client.service;
    let peer = &client.peer;
    let held = client.hold();
    let source = interface::check_source(&client.options, service.has_keys(), parts);
    let page = parts.headers.origin.value().filter(|_| source.is_ok());
    let body = async {
        let most = interface::MAX_BODY_BYTES;
        let read = read_up_to(most, body, &held).await;
        read.map_err(|unread| {
            let message = match unread {
                Unread::TooLong => format!("the body is longer than {most} bytes"),
                Unread::NoMemory => NO_MEMORY.to_owned(),
                _ => INCOMPLETE.to_owned(),
            };
            controls::Refusal::new(StatusCode::BAD_REQUEST, message)
        })
    };
    let result = match source {
        Ok(()) if parts.method == Method::OPTIONS => Ok(preflight(parts, false)),
        Ok(()) => {
            let answer = service.control(peer, parts, body).await;
            answer.map(|body| plain(StatusCode::OK, body))
        }
        Err(refusal) => Err(refusal),
    };
    let mut response = result.unwrap_or_else(|refusal| {
        let body = serde_json::json!({"message": refusal.message});
        plain(refusal.status, body.to_string())
    });
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.extend(page.map(|it| (ACCESS_CONTROL_ALLOW_ORIGIN, it.clone())));
    response
}

/// Reserves the memory for the tree of a request's JSON, step by step. The request has
/// `other_bytes` for its body and its encoded items.
fn tree_memory(
    service: &Service,
    held: &Held,
    other_bytes: usize,
) -> impl FnMut(usize) -> Result<(), Error> {
    let mut needed = CALL_BYTES + other_bytes;
    move |bytes| {
        needed += bytes;
        if needed > service.database.memory.share() {
            // It would never fit, so the client must not repeat it.
            Err(Error::validation(TOO_MANY_VALUES))
        } else if held.grow(bytes) {
            Ok(())
        } else {
            Err(overloaded(NO_MEMORY))
        }
    }
}

/// Refuses a request with an error that all SDKs repeat.
fn overloaded(message: &str) -> Error {
    Error::new(Exception::Throttling, message)
}

/// Why a request's body was not read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unread {
    TooLong,
    NoMemory,
    /// It ended early or arrived too slowly.
    Broken,
    /// It can't be unpacked.
    Damaged,
    /// It is compressed, and its signature is refused with this error.
    Unsigned(Error),
}

/// Returns a body as it was sent, and also unpacked if it is compressed.
async fn receive(
    service: &Service,
    peer: &Connection,
    parts: &Head<'_>,
    body: Body,
    held: &Held,
) -> Result<(Bytes, Option<Bytes>), Unread> {
    let sent = read(body, held).await?;
    let Some(compression) = Compression::of(&parts.headers) else {
        return Ok((sent, None));
    };
    // Unpacking can take long, so a client without a secret must not cause it.
    service
        .signer(peer, parts, &sent)
        .map_err(Unread::Unsigned)?;
    // The items are not in these bytes, but in the unpacked ones.
    held.shrink(sent.len());
    let unpack = || compression.unpack(&sent, held);
    let unpacked = Box::pin(service.database.scheduler().compute(unpack)).await?;
    Ok((sent, Some(unpacked)))
}

fn read(body: Body, held: &Held) -> impl Future<Output = Result<Bytes, Unread>> {
    read_up_to(MAX_BODY_BYTES, body, held)
}

/// Reads a body. Its memory is reserved before it arrives. Each [`WINDOW`] must bring [`SLOWEST`]
/// bytes or the end.
async fn read_up_to(most: usize, mut body: Body, held: &Held) -> Result<Bytes, Unread> {
    let announced = body.size_hint().exact().map(|bytes| bytes as usize);
    if announced.is_some_and(|bytes| bytes > most) {
        return Err(Unread::TooLong);
    }
    let grow = |bytes| held.grow(bytes).then_some(()).ok_or(Unread::NoMemory);
    // Once for the body, and once for the items in it.
    grow(CALL_BYTES + 2 * announced.unwrap_or(0))?;
    let mut arrived = BytesMut::with_capacity(announced.unwrap_or(0));
    let mut check_at: Option<Instant> = None;
    let mut wanted = SLOWEST;
    loop {
        let mut next = poll_fn(|cx| wakes::poll_frame(&mut body, cx));
        // Most bodies arrive with their headers, and need no timer.
        let frame = if let Some(frame) = poll_immediate(&mut next).await {
            Ok(frame)
        } else {
            let at = *check_at.get_or_insert_with(|| Instant::now() + WINDOW);
            timeout_at(at, &mut next).await
        };
        let frame = match frame {
            Ok(None) => return Ok(arrived.freeze()),
            Ok(Some(Ok(frame))) => frame,
            Ok(Some(Err(_))) => return Err(Unread::Broken),
            Err(_) if arrived.len() < wanted => return Err(Unread::Broken),
            Err(_) => {
                check_at = check_at.map(|at| at + WINDOW);
                wanted = arrived.len() + SLOWEST;
                continue;
            }
        };
        let Ok(data) = frame.into_data() else {
            continue;
        };
        if announced.is_none() {
            grow(2 * data.len())?;
        }
        if arrived.len() + data.len() > most {
            return Err(Unread::TooLong);
        }
        if announced == Some(data.len()) {
            // The whole body in one part, which is most of them: no copy.
            return Ok(data);
        }
        arrived.extend_from_slice(&data);
    }
}
