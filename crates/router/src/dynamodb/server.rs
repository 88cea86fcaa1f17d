//! The HTTP server for DynamoDB's protocol.
//!
//! | request | response |
//! |---|---|
//! | `POST /` with `X-Amz-Target` | the result of the operation |
//! | `GET /` | `healthy: …`, for load balancers and tools |
//! | `OPTIONS /` | the headers that let a web page call this server |
//!
//! # Web pages
//!
//! Without access keys, any page in a developer's browser could empty the database. So the server
//! then accepts only requests whose `Origin` is a page of this machine, and whose `Host` is an
//! address or `localhost`. The second rule stops pages whose own name points to this machine.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::json::Json;
use ::dynamodb::{Error, Exception};
use bytes::{Bytes, BytesMut};
use environment::{CALL_BYTES, Connection, Held, Incoming, SLOWEST, Socket, WINDOW};
use futures::StreamExt as _;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, CONNECTION, CONTENT_TYPE, HOST, ORIGIN,
};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming as Body};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::server::Connected as _;

use super::Service;

/// The longest body that DynamoDB accepts, in bytes.
const MAX_BODY_BYTES: usize = 16 << 20;
/// How long an operation may take. The SDKs wait longer.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How long a connection may be idle, including the time for a request's headers. SDKs keep theirs
/// for up to a minute. If the server closed them first, requests would fail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);

const TOO_MANY_VALUES: &str =
    "The request has more values than the memory for one request can hold. Split it into several";

type HttpResponse = Response<Full<Bytes>>;

/// Serves incoming connections until `stop` is cancelled, then finishes the requests in flight.
pub(crate) async fn serve(service: Arc<Service>, incoming: Incoming, stop: CancellationToken) {
    let connections = TaskTracker::new();
    let mut incoming = Box::pin(incoming.until(stop.clone().cancelled_owned(), ()));
    while let Some(socket) = incoming.next().await {
        // A connection that was not established.
        let Ok(socket) = socket else { continue };
        let (service, stop) = (Arc::clone(&service), stop.clone());
        connections.spawn(serve_connection(service, socket, stop));
    }
    connections.close();
    connections.wait().await;
}

async fn serve_connection(service: Arc<Service>, socket: Socket, stop: CancellationToken) {
    let peer = socket.connect_info();
    let respond = service_fn(move |request| {
        let (service, peer) = (Arc::clone(&service), Arc::clone(&peer));
        async move { Ok::<_, Infallible>(respond(&service, &peer, request).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        // Otherwise, hyper looks for the end of the connection during each request, and allocates a
        // buffer for it. Now a request goes on after its client has left, as a write did anyway.
        .half_close(true)
        .serve_connection(TokioIo::new(socket), respond);
    let mut connection = std::pin::pin!(connection);
    // An error means that the client is gone or does not speak HTTP.
    tokio::select! {
        _ = connection.as_mut() => return,
        () = stop.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

async fn respond(
    service: &Service,
    peer: &Arc<Connection>,
    request: Request<Body>,
) -> HttpResponse {
    if let Err(message) = check_source(service, request.headers(), request.uri()) {
        // Without the headers below, a web page can't even read the refusal.
        return plain(StatusCode::FORBIDDEN, message);
    }
    let origin = request.headers().get(ORIGIN).cloned();
    let mut response = match *request.method() {
        Method::POST => {
            let mut response = post(service, peer, request).await;
            if let Ok(id) = HeaderValue::from_bytes(&request_id()) {
                response.headers_mut().insert("x-amzn-requestid", id);
            }
            response
        }
        Method::GET => healthy(request.headers()),
        Method::OPTIONS => preflight(),
        _ => plain(StatusCode::METHOD_NOT_ALLOWED, ""),
    };
    if let Some(origin) = origin {
        let allowed = if service.verifier.is_some() {
            HeaderValue::from_static("*")
        } else {
            origin
        };
        let headers = response.headers_mut();
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        let exposed = "x-amzn-requestid,x-amz-crc32";
        headers.insert(
            ACCESS_CONTROL_EXPOSE_HEADERS,
            HeaderValue::from_static(exposed),
        );
    }
    response
}

/// Refuses requests that a web page of another machine could have sent.
fn check_source(service: &Service, headers: &HeaderMap, uri: &Uri) -> Result<(), &'static str> {
    if service.verifier.is_some() {
        return Ok(());
    }
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    if headers.contains_key(ORIGIN) {
        let origin = text(ORIGIN).and_then(|origin| origin.parse::<Uri>().ok());
        if !origin.is_some_and(|origin| origin.host().is_some_and(is_loopback)) {
            return Err(
                "requests from web pages of other machines need access keys (--access-keys)",
            );
        }
    }
    // HTTP/1.0 clients send none.
    let in_header = !headers.contains_key(HOST) || text(HOST).is_some_and(is_address_or_loopback);
    let in_uri = uri
        .authority()
        .is_none_or(|host| is_address_or_loopback(host.as_str()));
    if !in_header || !in_uri {
        return Err("without access keys, this server is reached by its address or as `localhost`");
    }
    Ok(())
}

/// Whether a request's host, with or without a port, is one that no web page can have as its name.
fn is_address_or_loopback(host: &str) -> bool {
    let Ok(parsed) = host.parse::<Authority>() else {
        return false;
    };
    let host = parsed.host();
    !parsed.as_str().contains('@') && (address(host).is_some() || is_loopback(host))
}

fn address(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[')
        .trim_end_matches(']')
        .parse()
        .ok()
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.to_ascii_lowercase().ends_with(".localhost")
        || address(host).is_some_and(|address| address.is_loopback())
}

fn plain(status: StatusCode, text: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = status;
    response
}

fn healthy(headers: &HeaderMap) -> HttpResponse {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.unwrap_or("dynamodb.local.amazonaws.com");
    plain(StatusCode::OK, format!("healthy: {host} "))
}

fn preflight() -> HttpResponse {
    let mut response = plain(StatusCode::OK, "");
    let headers = response.headers_mut();
    headers.insert(
        ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("*, authorization"),
    );
    headers.insert(
        ACCESS_CONTROL_ALLOW_METHODS,
        HeaderValue::from_static("GET, POST, OPTIONS"),
    );
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("172800"));
    response
}

/// Executes an operation.
async fn post(service: &Service, peer: &Arc<Connection>, request: Request<Body>) -> HttpResponse {
    let (parts, body) = request.into_parts();
    if !has_json(&parts.headers) {
        return plain(StatusCode::NOT_FOUND, "<UnknownOperationException/>\n");
    }
    let held = Held::new(Arc::clone(&service.database.memory), Arc::clone(peer));
    let result = match read(body, &held).await {
        Ok(body) => {
            let tree = Json::memory(&body);
            if tree + 2 * body.len() > service.database.memory.share() {
                // It would never fit, so the client must not repeat it.
                Err(Error::validation(TOO_MANY_VALUES))
            } else if held.grow(tree) {
                let deadline = Instant::now() + TIMEOUT;
                service.execute(&parts, &body, deadline).await
            } else {
                Err(no_memory())
            }
        }
        Err(Unread::TooLong) => {
            let mut response = plain(StatusCode::PAYLOAD_TOO_LARGE, "");
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
            return response;
        }
        Err(Unread::NoMemory) => Err(no_memory()),
        Err(Unread::Broken) => Err(Error::malformed_json()),
    };
    let (status, body) = match result {
        Ok(body) => (StatusCode::OK, body),
        Err(error) => {
            let status = StatusCode::from_u16(error.status());
            (
                status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                error.body(),
            )
        }
    };
    let checksum = crc32fast::hash(&body);
    let mut response = plain(status, held.answer(body.into()));
    let headers = response.headers_mut();
    let json = HeaderValue::from_static("application/x-amz-json-1.0");
    headers.insert(CONTENT_TYPE, json);
    headers.insert("x-amz-crc32", checksum.into());
    response
}

fn no_memory() -> Error {
    let message =
        "The server has no free memory for this request. Send fewer or smaller requests at a time.";
    Error::new(Exception::Throttling, message)
}

fn has_json(headers: &HeaderMap) -> bool {
    let kind = headers
        .get(CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    let kind = kind.and_then(|kind| kind.split(';').next()).map(str::trim);
    kind.is_some_and(|kind| {
        kind.eq_ignore_ascii_case("application/x-amz-json-1.0")
            || kind.eq_ignore_ascii_case("application/json")
    })
}

/// 52 capital letters and digits, as in AWS. Clients write it to their logs.
fn request_id() -> [u8; 52] {
    let random: [u8; 52] = rand::random();
    random.map(|byte| b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[usize::from(byte % 32)])
}

/// Why a request's body was not read.
enum Unread {
    TooLong,
    NoMemory,
    /// It ended early or arrived too slowly.
    Broken,
}

/// Reads a body. Its memory is reserved before it arrives. Each [`WINDOW`] must bring [`SLOWEST`]
/// bytes or the end.
async fn read(mut body: Body, held: &Held) -> Result<Bytes, Unread> {
    let announced = body.size_hint().exact().map(|bytes| bytes as usize);
    if announced.is_some_and(|bytes| bytes > MAX_BODY_BYTES) {
        return Err(Unread::TooLong);
    }
    let grow = |bytes| held.grow(bytes).then_some(()).ok_or(Unread::NoMemory);
    // Once for the body, and once for the items in it.
    grow(CALL_BYTES + 2 * announced.unwrap_or(0))?;
    let mut arrived = BytesMut::with_capacity(announced.unwrap_or(0));
    let mut check_at = Instant::now() + WINDOW;
    let mut wanted = SLOWEST;
    loop {
        let frame = match timeout_at(check_at, body.frame()).await {
            Ok(None) => return Ok(arrived.freeze()),
            Ok(Some(Ok(frame))) => frame,
            Ok(Some(Err(_))) => return Err(Unread::Broken),
            Err(_) if arrived.len() < wanted => return Err(Unread::Broken),
            Err(_) => {
                check_at += WINDOW;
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
        if arrived.len() + data.len() > MAX_BODY_BYTES {
            return Err(Unread::TooLong);
        }
        if announced == Some(data.len()) {
            // The whole body in one part, which is most of them: no copy.
            return Ok(data);
        }
        arrived.extend_from_slice(&data);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_loopback() {
        for host in [
            "localhost",
            "LOCALHOST",
            "db.localhost",
            "127.0.0.1",
            "127.1.2.3",
            "[::1]",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in [
            "example.com",
            "10.0.0.1",
            "localhost.example.com",
            "",
            "127.0.0.1.nip.io",
        ] {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn a_host_that_is_no_address_could_be_a_web_page() {
        for host in ["localhost:8000", "127.0.0.1:8000", "10.0.0.1", "[::1]:8000"] {
            assert!(is_address_or_loopback(host), "{host}");
        }
        for host in [
            "",
            "a b",
            "a{b.example",
            "example.com",
            "example.com@localhost",
        ] {
            assert!(!is_address_or_loopback(host), "{host}");
        }
    }

    #[test]
    fn request_ids_have_amazons_form() {
        let is_valid = |byte: &u8| byte.is_ascii_uppercase() || byte.is_ascii_digit();
        assert!(request_id().iter().all(is_valid));
        assert_ne!(request_id(), request_id());
    }
}
