//! The HTTP server for operators, load balancers and Prometheus: `/health/live`, `/health/ready`,
//! `/health/serving`, `/health/caught-up` and `/metrics`. They show no items and no secrets, so they
//! need neither a key nor TLS.
//! A process with a router also serves the [console](crate::console) here, which has its own rules.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use environment::Socket;
use futures::StreamExt as _;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use router::InProcess;
use tls::Admits;
use tonic::transport::server::Connected as _;
use tower::ServiceExt as _;
use watchdog::tasks::{spawn_owned, surviving};

use super::health::{Health, Probes};
use super::metrics::Metrics;
use super::security::Security;
use crate::failure::Failure;
use crate::output::json;

/// How long to wait for a request, also for the next one on the same connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);

const LIVE: &str = "/health/live";
const READY: &str = "/health/ready";
const SERVING: &str = "/health/serving";
const CAUGHT_UP: &str = "/health/caught-up";
const METRICS_PATH: &str = "/metrics";
/// The answer for all other paths.
const ADVICE: &str =
    "try /health/live, /health/ready, /health/serving, /health/caught-up or /metrics\n";

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
/// The version is that of Prometheus' text format.
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What the server reports. Probes and metrics are filled once the process has started its parts.
#[derive(Default)]
pub(super) struct Reports {
    pub(super) probes: Probes,
    pub(super) metrics: Metrics,
    pub(super) security: Arc<Security>,
    /// Empty while the process starts, and in a data node.
    pub(super) console: OnceLock<axum::Router>,
}

impl Reports {
    /// Begins to serve the console, and returns its URL. `address` is that of this server.
    pub(super) fn open_console(
        &self,
        router: InProcess,
        is_in_memory: bool,
        mut address: SocketAddr,
    ) -> String {
        let requests = self.metrics.requests();
        let console =
            crate::console::routes(router, self.security.has_keys(), is_in_memory, requests);
        self.console
            .get_or_init(|| console.fallback(async || (StatusCode::NOT_FOUND, ADVICE)));
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        if address.ip().is_loopback() {
            // It needs no TLS there, so the browser need not know the CA.
            return format!("http://{address}");
        }
        self.security.url(address)
    }
}

/// Starts to listen. The server runs until the process ends.
pub(super) async fn start(
    listen: SocketAddr,
    reports: Arc<Reports>,
) -> Result<SocketAddr, Failure> {
    let failed = |error| {
        Failure::new(format!(
            "can't listen on {listen} for admin HTTP: {error}; choose another --admin-listen, port 0 is any \
             free one"
        ))
    };
    let network = reports.security.network(Admits::Clients);
    let mut incoming = network.listen(listen).await.map_err(failed)?;
    let address = incoming.local_addr().map_err(failed)?;
    spawn_owned(async move {
        while surviving("the admin port", accept(&mut incoming, &reports))
            .await
            .is_none()
        {}
    });
    Ok(address)
}

async fn accept(incoming: &mut environment::Incoming, reports: &Arc<Reports>) {
    while let Some(socket) = incoming.next().await {
        // The listener logs its errors itself.
        if let Ok(socket) = socket {
            spawn_owned(serve(socket, Arc::clone(reports)));
        }
    }
}

async fn serve(socket: Socket, reports: Arc<Reports>) {
    let (reports, peer) = (&*reports, &socket.connect_info());
    let service = service_fn(move |mut request: Request<Incoming>| async move {
        if let Some(console) = reports.console.get()
            && ![LIVE, READY, SERVING, CAUGHT_UP, METRICS_PATH].contains(&request.uri().path())
        {
            request.extensions_mut().insert(Arc::clone(peer));
            return console.clone().oneshot(request).await;
        }
        let response = answer(request.method(), request.uri().path(), reports).await;
        Ok::<_, Infallible>(response.map(Body::new))
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .serve_connection(TokioIo::new(socket), service);
    // Fails if the caller disconnects.
    let _ = connection.await;
}

async fn answer(method: &Method, path: &str, reports: &Reports) -> Response<Full<Bytes>> {
    let (status, kind, body) = match path {
        LIVE => (StatusCode::OK, JSON, "{\"live\":true}\n".to_owned()),
        READY => report(&reports.probes.health()),
        SERVING => report(&reports.probes.serving()),
        CAUGHT_UP => report(&reports.probes.caught_up()),
        METRICS_PATH => {
            let health = reports.probes.health();
            let text = reports.metrics.render(&health, &reports.security).await;
            (StatusCode::OK, METRICS, text)
        }
        _ => return respond(StatusCode::NOT_FOUND, TEXT, ADVICE.to_owned()),
    };
    if method != Method::GET && method != Method::HEAD {
        let refusal = "only GET\n".to_owned();
        let mut response = respond(StatusCode::METHOD_NOT_ALLOWED, TEXT, refusal);
        let allowed = hyper::header::HeaderValue::from_static("GET, HEAD");
        response.headers_mut().insert(ALLOW, allowed);
        return response;
    }
    respond(status, kind, body)
}

fn report(health: &Health) -> (StatusCode, &'static str, String) {
    let status = if health.ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, JSON, json::render(health) + "\n")
}

fn respond(status: StatusCode, kind: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let kind = hyper::header::HeaderValue::from_static(kind);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    async fn ask(method: &Method, path: &str, reports: &Reports) -> (u16, String) {
        let response = answer(method, path, reports).await;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    fn ready(reason: &'static str) -> Reports {
        let reports = Reports::default();
        let probe = move || Health {
            ready: reason.is_empty(),
            reason: reason.to_owned(),
        };
        let probes = vec![("router".to_owned(), Box::new(probe) as _)];
        reports.probes.set(probes);
        reports
    }

    #[tokio::test]
    async fn health_is_told_by_status_and_document() {
        for (path, reports, expected) in [
            (
                "/health/live",
                Reports::default(),
                (200, "{\"live\":true}\n"),
            ),
            (
                "/health/ready",
                Reports::default(),
                (503, "{\"ready\":false,\"reason\":\"starting\"}\n"),
            ),
            (
                "/health/ready",
                ready("no ZooKeeper"),
                (
                    503,
                    "{\"ready\":false,\"reason\":\"router: no ZooKeeper\"}\n",
                ),
            ),
            (
                "/health/ready",
                ready(""),
                (200, "{\"ready\":true,\"reason\":\"\"}\n"),
            ),
        ] {
            let (status, body) = ask(&Method::GET, path, &reports).await;
            assert_eq!((status, body.as_str()), expected);
        }
    }

    #[tokio::test]
    async fn metrics_say_whether_the_process_is_ready_even_while_it_starts() {
        for (reports, ready, problem) in [
            (Reports::default(), 0, 1),
            (ready("no ZooKeeper"), 0, 1),
            (ready(""), 1, 0),
        ] {
            let (status, body) = ask(&Method::GET, "/metrics", &reports).await;
            assert_eq!(status, 200);
            for line in [
                format!("minidynamo_ready {ready}"),
                format!("minidynamo_problem {problem}"),
            ] {
                assert!(body.lines().any(|found| found == line), "{line}: {body}");
            }
        }
    }

    #[tokio::test]
    async fn a_process_has_caught_up_if_it_is_ready_and_its_replicas_have() {
        let current = datanode::Health::ready("");
        for (reason, replicas, expected) in [
            ("", None, [200, 200]),
            ("", Some(datanode::Health::waiting("behind")), [200, 503]),
            ("", Some(current.clone()), [200, 200]),
            ("shutting down", Some(current), [503, 503]),
        ] {
            let reports = ready(reason);
            if let Some((_, replicas)) = replicas.map(locks::watch::channel) {
                reports.probes.catch_up.set(replicas).unwrap();
            }
            for (path, status) in [READY, CAUGHT_UP].into_iter().zip(expected) {
                assert_eq!(ask(&Method::GET, path, &reports).await.0, status, "{path}");
            }
        }
    }

    #[tokio::test]
    async fn other_paths_and_methods_are_refused() {
        let reports = Reports::default();
        assert_eq!(ask(&Method::GET, "/", &reports).await.0, 404);
        assert_eq!(ask(&Method::GET, "/health", &reports).await.0, 404);
        assert_eq!(ask(&Method::POST, "/health/live", &reports).await.0, 405);
        assert_eq!(ask(&Method::DELETE, "/health/ready", &reports).await.0, 405);
    }

    #[tokio::test]
    async fn it_listens_on_a_free_port_and_speaks_http() {
        let reports = Arc::new(Reports::default());
        let listen = "127.0.0.1:0".parse().unwrap();
        let address = start(listen, Arc::clone(&reports)).await.unwrap();
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = b"GET /health/live HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
        stream.write_all(request).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
        let taken = start(address, reports).await.unwrap_err();
        assert_eq!(taken.exit, 1);
        assert!(
            taken.message.contains("--admin-listen"),
            "{}",
            taken.message
        );
    }
}
