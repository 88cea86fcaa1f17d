//! The cluster's job that finds the changes of a period.

use std::convert::Infallible;
use std::time::Duration;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::commands::backup::wait::{self, Progress};
use crate::commands::{Context, repeat};
use crate::failure::Failure;

/// The lease lasts ten minutes, so several renewals may fail.
const RENEW_EVERY: Duration = Duration::from_secs(30);

pub(super) struct Job<'a> {
    context: &'a Context,
    table: &'a str,
    id: Value,
    pub(super) from_millis: u64,
    pub(super) until_millis: u64,
}

/// It may be empty although more pages follow.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Page {
    pub(super) changes: Vec<Box<RawValue>>,
    pub(super) next_token: Option<String>,
}

impl<'a> Job<'a> {
    pub(super) async fn begin(
        context: &'a Context,
        table: &'a str,
        request: &Value,
    ) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Begun {
            changes_id: Value,
            from_time: f64,
            to_time: f64,
        }
        let begun: Begun = call(context, "BeginChanges", request).await?;
        let millis = |seconds: f64| (seconds * 1000.0).round() as u64;
        Ok(Self {
            context,
            table,
            id: begun.changes_id,
            from_millis: millis(begun.from_time),
            until_millis: millis(begun.to_time),
        })
    }

    pub(super) async fn wait_until_ready(&self) -> Result<(), Failure> {
        let progress = |_, status: &Value| Progress {
            done: status["ReadItemCount"].as_u64().unwrap_or_default(),
            total: status["ItemCount"].as_u64().unwrap_or_default(),
            has_ended: status["Status"] == "READY",
        };
        let requests = [self.status_request()];
        let tables = [self.table.to_owned()];
        let ready = wait::for_all(
            self.context,
            ("GetChanges", &requests),
            &tables,
            "items",
            progress,
        );
        ready.await.map(drop).map_err(repeat::explain)
    }

    pub(super) async fn page(&self, token: Option<&str>) -> Result<Page, Failure> {
        let request = json!({ "TableName": self.table, "ChangesId": self.id, "NextToken": token });
        call(self.context, "GetChanges", &request).await
    }

    /// Ignores errors. If the lease has ended, the next page fails.
    pub(super) async fn keep_lease(&self) -> Infallible {
        loop {
            sleep(RENEW_EVERY).await;
            let _ = call::<IgnoredAny>(self.context, "GetChanges", &self.status_request()).await;
        }
    }

    pub(super) async fn end(&self) -> Result<(), Failure> {
        let request = json!({ "TableName": self.table, "ChangesId": self.id });
        call::<IgnoredAny>(self.context, "EndChanges", &request)
            .await
            .map(drop)
    }

    fn status_request(&self) -> Value {
        json!({ "TableName": self.table, "ChangesId": self.id, "StatusOnly": true })
    }
}

async fn call<T: DeserializeOwned>(
    context: &Context,
    operation: &str,
    request: &Value,
) -> Result<T, Failure> {
    let limit = context.admin_timeout;
    let client = context.client.with_timeout(limit);
    repeat::parse(&repeat::call(&client, limit, operation, &request.to_string()).await?)
}
