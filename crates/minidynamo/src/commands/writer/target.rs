//! The table that the writer writes to.

use client::Reason;
use items::{EncodedItem, KeySchema};
use model::Index;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::change::{Change, add_item};
use super::expiry::Expiry;
use crate::commands::call::{Call, Operation};
use crate::commands::{Context, described, left_out, pages};
use crate::failure::Failure;
use crate::output;

/// How many calls of [`Target::read_item`] may run at once.
pub(in crate::commands) const MAX_READS: usize = 32;

pub(in crate::commands) struct Target {
    /// As the user has given it.
    pub(in crate::commands) name: String,
    pub(in crate::commands) id: String,
    pub(in crate::commands) schema: KeySchema,
    pub(in crate::commands) expiry: Expiry,
    /// Those that may have left items out.
    pub(in crate::commands) indexes: Vec<Index>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Found {
    item: Option<Box<RawValue>>,
}

impl Target {
    /// Reads the item of a line consistently.
    pub(in crate::commands) async fn read_item(
        &self,
        context: &Context,
        change: &Change,
    ) -> Result<Option<EncodedItem>, Failure> {
        let mut request = json!({ "TableName": self.name, "ConsistentRead": true }).to_string();
        request.pop();
        add_item(&mut request, "Key", Some(&change.keys));
        request.push('}');
        let call = Call::with_items(&context.client, Operation::GetItem, request);
        let call = call.waiting_out(&context.throttle);
        let found = call.repeated_for(context.admin_timeout).parsed().await;
        let found: Found = found.map_err(Failure::without_codes)?;
        let parse = |text: &RawValue| Ok(pages::parse_item(text.get(), &self.schema)?.1);
        found.item.as_deref().map(parse).transpose()
    }

    pub(in crate::commands) async fn describe(
        context: &Context,
        name: &str,
    ) -> Result<Self, Failure> {
        let request = json!({ "TableName": name });
        // A wrong address fails at once, as with other commands.
        let call = Call::new(&context.client, Operation::DescribeTable, &request);
        let described = call.await.map_err(Failure::without_codes)?;
        let table = &described["Table"];
        let incomplete = || {
            Failure::new(format!(
                "the router names no id or key of table {name}: upgrade it"
            ))
        };
        Ok(Self {
            name: name.to_owned(),
            id: table["TableId"].as_str().ok_or_else(incomplete)?.to_owned(),
            schema: described::key_schema(table).ok_or_else(incomplete)?,
            indexes: left_out::indexes(table),
            expiry: expiry(context, &request).await?,
        })
    }
}

async fn expiry(context: &Context, request: &Value) -> Result<Expiry, Failure> {
    let call = Call::new(&context.client, Operation::DescribeTimeToLive, request);
    let response = match call.repeated_for(context.admin_timeout).await {
        Err(failure) if failure.reason == Reason::PermissionDenied.as_str() => {
            output::remark(
                "warning: this key may not call DescribeTimeToLive, so expired items are not counted",
            );
            return Ok(Expiry::Unknown);
        }
        response => response.map_err(Failure::without_codes)?,
    };
    let described = &response["TimeToLiveDescription"];
    let is_on = matches!(
        described["TimeToLiveStatus"].as_str(),
        Some("ENABLED" | "ENABLING")
    );
    Ok(described["AttributeName"]
        .as_str()
        .filter(|_| is_on)
        .map_or(Expiry::Off, |name| Expiry::Attribute(name.to_owned())))
}
