//! What the page can ask for. A call has the name of a command, and answers like its `--output json`.
//! `whoami`, `backup-cluster` and [`read-file`](super::upload) have no command. The calls below
//! `controls/` answer like those controls for tests, and `sql` like `ExecuteStatement`.

use std::sync::Arc;
use std::time::Duration;

use api::v1::cluster_client::ClusterClient;
use api::v1::key_value_client::KeyValueClient;
use api::v1::tables_client::TablesClient;
use api::{Error, Reason, v1};
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::HeaderMap;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::post;
use axum::{Extension, Router};
use bytes::Bytes;
use environment::Connection;
use model::limits::MAX_MESSAGE_BYTES;
use router::{Channel, InProcess};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tonic::Status;

use super::{Refusal, document, upload};
use crate::commands::sql::advice;
use crate::failure::Failure;
use crate::output::json;

/// A foreign page can't send this header without asking for permission, which it does not get.
const OWN_HEADER: &str = "x-minidynamo-console";
/// How long an operation of DynamoDB's protocol may take, as on its own port.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The router refuses a longer statement, and the search for its mistakes would be slow.
const MAX_ADVISED_BYTES: usize = 32 << 10;

type Caller = Extension<Channel>;
pub(super) type Answer = Result<Response, Refusal>;

pub(super) fn routes(router: InProcess) -> Router {
    let mut all = Router::new();
    if router.has_controls() {
        let status = post(controls_status).with_state(router.clone());
        let calls = post(last_calls).with_state(router.clone());
        all = all
            .route("/controls/status", status)
            .route("/controls/calls", calls);
    }
    all.route("/whoami", post(whoami).with_state(router.clone()))
        .route("/status", post(status))
        .route("/top", post(top))
        .route("/list-tables", post(list_tables))
        .route("/backup-cluster", post(backup_cluster))
        .route("/describe-table", post(describe_table))
        .route("/ok-to-stop", post(ok_to_stop))
        .route("/drain-node", post(drain_node))
        .route("/sql", post(sql))
        .route(
            "/read-file/{table}",
            post(upload::read_file).with_state(router.clone()),
        )
        .route("/dynamodb/{operation}", post(dynamodb))
        .route_layer(DefaultBodyLimit::max(MAX_MESSAGE_BYTES))
        .route_layer(from_fn_with_state(router, identify))
}

/// Refuses strangers before their bodies are read. The router checks the rights of the others.
async fn identify(State(router): State<InProcess>, mut request: Request, next: Next) -> Answer {
    if !request.headers().contains_key(OWN_HEADER) {
        let message = format!("a call of the console needs the header {OWN_HEADER}");
        return Err(Refusal(Error::new(Reason::PermissionDenied, message)));
    }
    let connection = request.extensions().get::<Arc<Connection>>().cloned();
    let channel = router.channel(&connection.unwrap_or_default(), request.headers());
    request.extensions_mut().insert(channel.map_err(Refusal)?);
    Ok(next.run(request).await)
}

/// The right of the caller's key, so that the page offers only what can work.
async fn whoami(State(router): State<InProcess>, request: Request) -> Answer {
    let connection = request.extensions().get::<Arc<Connection>>().cloned();
    let (connection, headers) = (connection.unwrap_or_default(), request.headers());
    let right = router.right(&connection, headers).map_err(Refusal)?;
    let mut answer = serde_json::json!({"right": right.name()});
    if router.has_policies(&connection, headers) {
        answer["policies"] = true.into();
    }
    Ok(document(answer.to_string()))
}

async fn controls_status(
    State(router): State<InProcess>,
    Extension(connection): Extension<Arc<Connection>>,
    headers: HeaderMap,
) -> Answer {
    let status = router.controls_status(&connection, &headers);
    Ok(document(status.map_err(Refusal)?))
}

async fn last_calls(
    State(router): State<InProcess>,
    Extension(connection): Extension<Arc<Connection>>,
    headers: HeaderMap,
    body: Bytes,
) -> Answer {
    #[derive(Deserialize)]
    struct Arguments {
        last: usize,
    }
    let Arguments { last } = parse(&body)?;
    let calls = router.last_calls(&connection, &headers, last);
    Ok(document(calls.map_err(Refusal)?))
}

async fn status(Extension(channel): Caller) -> Answer {
    let mut cluster = ClusterClient::new(channel).max_decoding_message_size(usize::MAX);
    let status = cluster.status(v1::StatusRequest {}).await?;
    Ok(document(json::status(status.get_ref())))
}

async fn top(Extension(channel): Caller) -> Answer {
    let request = v1::TopRequest::default();
    let top = ClusterClient::new(channel).top(request).await?;
    Ok(document(json::top(top.get_ref())))
}

async fn list_tables(Extension(channel): Caller) -> Answer {
    let mut tables = TablesClient::new(channel);
    let mut all = v1::ListTablesResponse::default();
    loop {
        let request = v1::ListTablesRequest {
            after: all.next,
            limit: 0,
        };
        let page = tables.list_tables(request).await?.into_inner();
        all.tables.extend(page.tables);
        (all.next, all.outdated) = (page.next, page.outdated);
        if all.next.is_empty() {
            return Ok(document(json::tables(&all)));
        }
    }
}

/// The cluster's id in the backup store, by which the page tells its histories from those of others.
async fn backup_cluster(Extension(channel): Caller) -> Answer {
    // No name follows this one, so the page is empty.
    let request = v1::ListTablesRequest {
        after: "~".to_owned(),
        limit: 1,
    };
    let page = TablesClient::new(channel).list_tables(request).await?;
    let answer = serde_json::json!({"id": page.get_ref().backup_cluster_id});
    Ok(document(answer.to_string()))
}

async fn describe_table(Extension(channel): Caller, body: Bytes) -> Answer {
    #[derive(Deserialize)]
    struct Arguments {
        name: String,
    }
    let Arguments { name } = parse(&body)?;
    let verify = false;
    let mut tables = TablesClient::new(channel).max_decoding_message_size(usize::MAX);
    let table = tables.describe_table(v1::DescribeTableRequest { name, verify });
    Ok(document(json::table(table.await?.get_ref())))
}

async fn ok_to_stop(Extension(channel): Caller, body: Bytes) -> Answer {
    #[derive(Deserialize)]
    struct Arguments {
        nodes: Vec<String>,
    }
    let Arguments { nodes } = parse(&body)?;
    let request = v1::OkToStopRequest {
        nodes,
        ..Default::default()
    };
    let answer = ClusterClient::new(channel).ok_to_stop(request).await?;
    Ok(document(crate::commands::ok_to_stop::document(
        answer.get_ref(),
    )))
}

async fn drain_node(Extension(channel): Caller, body: Bytes) -> Answer {
    #[derive(Deserialize)]
    struct Arguments {
        node: String,
        undo: bool,
    }
    let Arguments { node, undo } = parse(&body)?;
    let request = v1::DrainNodeRequest {
        node: node.clone(),
        undo,
    };
    let done = ClusterClient::new(channel).drain_node(request).await?;
    let replicas = done.get_ref().replicas;
    Ok(document(json::drained(&node, !undo, replicas)))
}

async fn dynamodb(
    Extension(channel): Caller,
    Path(operation): Path<String>,
    body: Bytes,
) -> Answer {
    Ok(document(operate(channel, &operation, body).await?))
}

/// A failure has the detail `advice`, if the command has some.
async fn sql(Extension(channel): Caller, body: Bytes) -> Answer {
    #[derive(Deserialize)]
    struct Arguments {
        #[serde(rename = "Statement")]
        statement: String,
    }
    let Arguments { statement } = parse(&body)?;
    if statement.len() <= MAX_ADVISED_BYTES {
        advice::check(&statement)?;
    }
    let answer = operate(channel, "ExecuteStatement", body).await;
    answer.map(document).map_err(|refusal| {
        let mut failure = Failure::from(refusal);
        let advice = advice::for_failure(&failure, &statement);
        let advice = advice.map(|it| ("advice".to_owned(), it));
        failure.details.extend(advice);
        failure.into()
    })
}

/// Runs an operation of DynamoDB's protocol, and returns the body of its response.
pub(super) async fn operate(
    channel: Channel,
    operation: &str,
    body: Bytes,
) -> Result<Bytes, Refusal> {
    let operation = operation.to_owned();
    let mut request = tonic::Request::new(v1::DynamodbRequest { operation, body });
    request.set_timeout(TIMEOUT);
    let mut items = KeyValueClient::new(channel).max_decoding_message_size(api::MAX_ANSWER_BYTES);
    Ok(items.dynamodb(request).await?.into_inner().body)
}

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    serde_json::from_slice(body).map_err(|error| Refusal(Error::invalid("body", error)))
}

impl From<Status> for Refusal {
    fn from(status: Status) -> Self {
        Self(Error::try_from(&status).unwrap_or_else(Error::outcome_unknown))
    }
}
