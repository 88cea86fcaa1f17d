//! Gives a restored table the settings that a restore leaves off.

use serde_json::{Value, json};

use crate::commands::Context;
use crate::commands::backup::call;
use crate::failure::Failure;

const STREAM: &str = "StreamSpecification";
const PROTECTION: &str = "DeletionProtectionEnabled";

/// `table` is the description of the new table, and `wanted` the `SourceSettings` of the old one.
/// What the table has already is skipped, so that an interrupted command can be repeated.
pub(super) async fn apply(context: &Context, table: &Value, wanted: &Value) -> Result<(), Failure> {
    let name = &table["TableName"];
    let update = async |operation: &str, member: &str, value: &Value| {
        call(
            context,
            operation,
            &json!({ "TableName": name, member: value }),
        )
        .await
    };
    if wanted["Tags"]
        .as_array()
        .is_some_and(|tags| !tags.is_empty())
    {
        let request = json!({ "ResourceArn": table["TableArn"], "Tags": wanted["Tags"] });
        // Its response is empty, which is no JSON.
        let client = context.client.with_timeout(context.admin_timeout);
        client.dynamodb("TagResource", &request.to_string()).await?;
    }
    // The stream precedes expiry, so that it reports the items that expire at once.
    if wanted[STREAM]["StreamEnabled"] == true && table[STREAM]["StreamEnabled"] != true {
        update("UpdateTable", STREAM, &wanted[STREAM]).await?;
    }
    if let Some(days) = wanted["RecoveryPeriodInDays"].as_u64() {
        let value = json!({ "PointInTimeRecoveryEnabled": true, "RecoveryPeriodInDays": days });
        update(
            "UpdateContinuousBackups",
            "PointInTimeRecoverySpecification",
            &value,
        )
        .await?;
    }
    if let Some(attribute) = wanted["TimeToLiveAttribute"].as_str() {
        let expiry = call(context, "DescribeTimeToLive", &json!({ "TableName": name })).await?;
        if expiry["TimeToLiveDescription"]["AttributeName"] != attribute {
            let value = json!({ "AttributeName": attribute, "Enabled": true });
            update("UpdateTimeToLive", "TimeToLiveSpecification", &value).await?;
        }
    }
    if wanted[PROTECTION] == true && table[PROTECTION] != true {
        update("UpdateTable", PROTECTION, &true.into()).await?;
    }
    Ok(())
}

/// Names what is on in `SourceSettings`. `None` if nothing is.
pub(super) fn names(settings: &Value) -> Option<String> {
    let all = [
        ("expiry", settings["TimeToLiveAttribute"].is_string()),
        ("stream", settings[STREAM]["StreamEnabled"] == true),
        ("tags", !settings["Tags"][0].is_null()),
        ("deletion protection", settings[PROTECTION] == true),
        (
            "point-in-time restore",
            settings["RecoveryPeriodInDays"].is_u64(),
        ),
    ];
    let names: Vec<_> = all
        .into_iter()
        .filter_map(|(name, is_on)| is_on.then_some(name))
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}
