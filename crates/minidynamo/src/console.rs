//! The console: a web page on a router's admin port. Its files are in the crate's folder `console`.
//!
//! The page makes the [calls] of the command line, with the user's access key. There are no
//! sessions and no cookies, so a foreign page has nothing that it could use. These rules keep it out:
//!
//! | rule | stops |
//! |---|---|
//! | without access keys: only loopback, and the [`Sources`] of DynamoDB's port | other machines, and pages whose name points to this one |
//! | with access keys: only TLS or loopback | secrets in plaintext |
//! | calls are `POST` with a header of ours, and there is no CORS | forms and scripts of other pages |
//! | the content security policy | markup in items, and framing |

mod calls;
mod files;
mod history;
mod upload;

use std::sync::Arc;

use api::{Error, Reason};
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use environment::Connection;
use router::{InProcess, RequestMetrics, Sources};
use serde_json::json;

use self::history::History;
use crate::failure::Failure;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'";

const HEADERS: [(HeaderName, &str); 5] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (CACHE_CONTROL, "no-store"),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (
        HeaderName::from_static("cross-origin-resource-policy"),
        "same-origin",
    ),
];

const ONLY_LOOPBACK: &str = "without access keys, the console answers only on its own machine, as \
                             localhost: use a tunnel such as `ssh -L`, or start the server with --certs";
const ONLY_TLS: &str = "the console takes secrets from other machines only over TLS: use https://, \
                        which needs --certs, or a tunnel such as `ssh -L`";

/// The console's routes. Each request must have its [`Connection`] among its extensions.
///
/// This begins to record the [history] of `requests`. It needs no key, like `/metrics`, which has
/// the same counters.
pub(crate) fn routes(
    router: InProcess,
    has_keys: bool,
    is_in_memory: bool,
    requests: impl Fn() -> Vec<RequestMetrics> + Clone + Send + 'static,
) -> Router {
    let history = History::start(requests);
    let points = async move |Path(after): Path<u64>| {
        document(json!({"points": history.after(after)}).to_string())
    };
    let about = json!({
        "keys": has_keys,
        "version": env!("CARGO_PKG_VERSION"),
        "controls": router.has_controls(),
        "in_memory": is_in_memory,
        "backup_store": router.has_backup_store(),
        "upload_bytes": transfer::Upload::MAX_BYTES,
    })
    .to_string();
    files::routes()
        .route("/about.json", get(async move || document(about)))
        .route("/history/{after}", get(points))
        .nest("/api", calls::routes(router))
        .route_layer(from_fn_with_state(has_keys, guard))
}

async fn guard(State(has_keys): State<bool>, request: Request, next: Next) -> Response {
    let connection = request.extensions().get::<Arc<Connection>>();
    let is_private = connection.is_some_and(|it| it.is_private());
    let mut response = match refusal(has_keys, is_private, &request) {
        Some(why) => Refusal(Error::new(Reason::PermissionDenied, why)).into_response(),
        None => next.run(request).await,
    };
    let headers = HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}

/// `is_private`: the connection uses TLS, or comes from loopback.
fn refusal(has_keys: bool, is_private: bool, request: &Request) -> Option<&'static str> {
    if has_keys {
        return (!is_private).then_some(ONLY_TLS);
    }
    // Without keys there is no TLS.
    let is_local = is_private && Sources::default().admits(request.headers(), request.uri());
    (!is_local).then_some(ONLY_LOOPBACK)
}

fn document(json: impl IntoResponse) -> Response {
    ([(CONTENT_TYPE, "application/json")], json).into_response()
}

/// An error, in the form of `--output json`.
struct Refusal(Error);

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let Self(error) = self;
        // Never with `WWW-Authenticate`, or the browser would remember the key for foreign pages.
        let status = match error.reason {
            Reason::Unauthenticated => StatusCode::UNAUTHORIZED,
            Reason::PermissionDenied => StatusCode::FORBIDDEN,
            reason if reason.is_retryable() => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::BAD_REQUEST,
        };
        let (reason, details) = (error.reason.as_str(), &error.metadata);
        let message = api::error::without_codes(&error.message, details);
        let body = json!({"error": {"reason": reason, "message": message, "details": details}});
        (status, document(body.to_string())).into_response()
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        let reason = Reason::from_name(failure.reason).unwrap_or(Reason::InvalidRequest);
        let mut error = Error::new(reason, failure.message);
        error.metadata = failure.details;
        Self(error)
    }
}

impl From<Refusal> for Failure {
    fn from(Refusal(error): Refusal) -> Self {
        Self {
            details: error.metadata,
            ..Self::of(error.reason, error.message)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_machines_need_keys_and_tls() {
        for (has_keys, is_private, host, expected) in [
            (false, true, "localhost:7480", None),
            (false, true, "rebound.example:7480", Some(ONLY_LOOPBACK)),
            (false, false, "localhost:7480", Some(ONLY_LOOPBACK)),
            (true, true, "db.example:7480", None),
            (true, false, "db.example:7480", Some(ONLY_TLS)),
        ] {
            let request = Request::builder().header("host", host);
            let request = request.body(axum::body::Body::empty()).unwrap();
            assert_eq!(refusal(has_keys, is_private, &request), expected, "{host}");
        }
    }
}
