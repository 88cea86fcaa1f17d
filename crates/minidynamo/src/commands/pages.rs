//! Responses of DynamoDB's protocol that come in pages.

use client::Client;
use dynamodb::item_file;
use dynamodb::json::Json;
use futures::{Stream, stream};
use items::{EncodedItem, KeySchema};
use model::Key;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::Context;
use super::call::{Call, Operation, parse, unreadable};
use crate::failure::Failure;

/// A page of items. They stay text, because a tree of JSON takes a hundred times as much memory.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Page {
    #[serde(default)]
    pub(super) items: Vec<Box<RawValue>>,
    pub(super) last_evaluated_key: Option<Value>,
    pub(super) next_token: Option<String>,
    /// How many items were read, before the filter.
    pub(super) scanned_count: Option<u64>,
}

impl Page {
    /// The items as trees, one at a time.
    pub(super) fn trees(&self) -> impl Iterator<Item = Result<Value, Failure>> {
        let items = self.items.iter();
        items.map(|item| parse(item.get().as_bytes()))
    }
}

/// Reads an item or a key of a router's answer.
pub(super) fn parse_item(text: &str, schema: &KeySchema) -> Result<(Key, EncodedItem), Failure> {
    let item = Json::parse(text.as_bytes()).and_then(|it| item_file::parse(&it, schema));
    item.map_err(|error| unreadable(&error))
}

/// All pages of a `Scan` or a `Query`, read consistently.
pub(super) fn consistent<'a>(
    context: &'a Context,
    table: &str,
    operation: Operation,
    mut request: Value,
) -> impl Stream<Item = Result<Page, Failure>> + use<'a> {
    request["TableName"] = table.into();
    request["ConsistentRead"] = true.into();
    stream::try_unfold(Some(request), move |request| async move {
        let Some(mut request) = request else {
            return Ok(None);
        };
        let call = Call::new(&context.client, operation, &request).waiting_out(&context.throttle);
        let page = call.repeated_for(context.admin_timeout).parsed().await;
        let mut page: Page = page.map_err(Failure::without_codes)?;
        let next = page.last_evaluated_key.take().map(|key| {
            request["ExclusiveStartKey"] = key;
            request
        });
        Ok(Some((page, next)))
    })
}

/// The names of all tables, without index tables.
pub(super) async fn table_names(client: &Client) -> Result<Vec<String>, Failure> {
    let members = [
        "TableNames",
        "LastEvaluatedTableName",
        "ExclusiveStartTableName",
    ];
    let names = list(client, Operation::ListTables, json!({}), members).await?;
    let names = names.iter().filter_map(Value::as_str);
    Ok(names.map(str::to_owned).collect())
}

/// All tags of the table with this ARN.
pub(super) async fn tags(client: &Client, arn: &Value) -> Result<Vec<Value>, Failure> {
    let request = json!({ "ResourceArn": arn });
    list(
        client,
        Operation::ListTagsOfResource,
        request,
        ["Tags", "NextToken", "NextToken"],
    )
    .await
}

/// Joins the list `member` of all pages. `last` in a response is `start` in the next request.
async fn list(
    client: &Client,
    operation: Operation,
    mut request: Value,
    [member, last, start]: [&str; 3],
) -> Result<Vec<Value>, Failure> {
    let mut all = Vec::new();
    loop {
        let page = Call::new(client, operation, &request).await?;
        all.extend(page[member].as_array().into_iter().flatten().cloned());
        if page[last].is_null() {
            return Ok(all);
        }
        request[start] = page[last].clone();
    }
}
