//! Policies judge our own operations by DynamoDB's actions.

use super::*;

#[tokio::test]
async fn a_replacement_is_a_read_of_the_whole_item_and_a_put_or_a_delete() {
    let (_cluster, router) = &start().await;
    let table = send(
        router,
        "admin",
        "DescribeTable",
        &json!({"TableName": "existing"}),
    )
    .await;
    for (caller, key, is_put, denied) in [
        ("not-b", A, true, None),
        ("not-b", B, true, Some("dynamodb:GetItem")),
        // This key must name the attributes that it reads.
        ("projecting", A, true, Some("dynamodb:GetItem")),
        ("no-put", A, true, Some("dynamodb:PutItem")),
        ("no-put", A, false, None),
        ("no-delete", A, true, None),
        ("no-delete", A, false, Some("dynamodb:DeleteItem")),
    ] {
        let key = json!({"key": {"B": key}});
        let request = json!({
            "TableName": "existing", "TableId": table["Table"]["TableId"],
            "Key": key, "Item": is_put.then_some(&key),
        });
        let response = send(router, caller, "ReplaceItem", &request).await;
        assert_eq!(
            is_denied(&response),
            denied.is_some(),
            "{caller}: {response}"
        );
        assert!(
            response.to_string().contains(denied.unwrap_or("Outcome")),
            "{caller}: {response}"
        );
    }
}

#[tokio::test]
async fn an_insert_is_a_batch_of_writes_and_a_batch_of_reads() {
    let (_cluster, router) = &start().await;
    for (caller, key, answer) in [
        ("a", A, "REPLACED"),
        ("a", B, "dynamodb:BatchWriteItem"),
        ("not-b", A, "UNCHANGED"),
        ("not-b", B, "dynamodb:BatchGetItem"),
    ] {
        let entry = json!({"InsertItem": {"Item": {"key": {"B": key}}}});
        let request = json!({"TableName": "existing", "Entries": [entry]});
        let response = send(router, caller, "BatchReplaceItem", &request).await;
        assert!(
            response.to_string().contains(answer),
            "{caller}: {response}"
        );
    }
}

#[tokio::test]
async fn an_entry_is_denied_exactly_as_its_single_call_although_another_one_opens_the_table() {
    let (_cluster, router) = &start().await;
    let name = json!({"TableName": "existing"});
    let table = send(router, "admin", "DescribeTable", &name).await;
    let request = |key: &str, more: Value| {
        let mut request = more;
        request["TableName"] = "existing".into();
        request["TableId"] = table["Table"]["TableId"].clone();
        request["Key"] = json!({"key": {"B": key}});
        request
    };
    let patch = |key, path| {
        request(
            key,
            json!({"Paths": [path], "ExpectedItem": {}, "Item": {}}),
        )
    };
    let put = |key| request(key, json!({"Item": {"key": {"B": key}}}));
    let mut tested = patch(A, "value");
    tested["Condition"] = "secret = 1".into();
    let calls = [
        ("PatchItem", patch(A, "value")),
        ("PatchItem", patch(B, "value")),
        ("PatchItem", patch(A, "secret")),
        ("PatchItem", tested),
        ("ReplaceItem", put(A)),
        ("ReplaceItem", put(B)),
        ("ReplaceItem", request(A, json!({}))),
    ];
    let entries = calls
        .iter()
        .map(|(operation, request)| json!({*operation: request}));
    let batch = json!({"TableName": "existing", "Entries": entries.collect::<Value>()});
    for caller in ["a", "not-b", "projecting", "no-put", "no-delete"] {
        let response = send(router, caller, "BatchReplaceItem", &batch).await;
        assert!(is_denied(&response), "no entry is denied: {caller}");
        for (position, (operation, request)) in calls.iter().enumerate() {
            let alone = send(router, caller, operation, request).await;
            let error = &response["Results"][position]["Error"];
            assert_eq!(error["Message"], alone["message"], "{caller} {request}");
        }
    }
}

#[cfg(feature = "mutants")]
#[test]
fn an_entry_that_is_not_judged_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("FirstEntryClearsBatch"),
        an_entry_is_denied_exactly_as_its_single_call_although_another_one_opens_the_table,
        "no entry is denied",
    );
}

#[tokio::test]
async fn a_patch_is_an_update() {
    let (_cluster, router) = &start().await;
    let name = json!({"TableName": "existing"});
    let table = send(router, "admin", "DescribeTable", &name).await;
    for (caller, key, answer) in [
        ("no-put", A, "Outcome"),
        ("projecting", A, "Outcome"),
        ("a", A, "Outcome"),
        ("a", B, "dynamodb:UpdateItem"),
    ] {
        for is_dry in [false, true] {
            let request = json!({
                "TableName": "existing", "TableId": table["Table"]["TableId"], "DryRun": is_dry,
                "Key": {"key": {"B": key}}, "Paths": ["value"], "ExpectedItem": {}, "Item": {},
            });
            let response = send(router, caller, "PatchItem", &request).await;
            assert!(
                response.to_string().contains(answer),
                "{caller}: {response}"
            );
        }
    }
}

#[tokio::test]
async fn every_page_of_changes_needs_the_permission_to_export() {
    let keyring = Arc::new(Keyring::load(&key_files()).unwrap());
    let (_cluster, router) = &start_with(|options| {
        options.access.keyring = Some(keyring);
        options.backup_store = Some(Arc::new(backup::MemoryStore::new(now_millis)));
    })
    .await;
    let until = async |operation: &str, request: &Value, text: &str| {
        let mut response = Value::Null;
        eventually(text, async || {
            response = send(router, "not-red", operation, request).await;
            response.to_string().contains(text)
        })
        .await;
        response
    };
    let mut request = json!({
        "TableName": "existing",
        "ResourceArn": "arn:aws:dynamodb:local:000000000000:table/existing",
        "Tags": [{"Key": "team", "Value": "red"}],
        "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true},
    });
    until("UpdateContinuousBackups", &request, "EarliestRestorable").await;
    let now = now_millis() as f64 / 1000.0;
    request["FromTime"] = (now + 0.01).into();
    request["ToTime"] = (now + 0.02).into();
    request["ChangesId"] = until("BeginChanges", &request, "ChangesId").await["ChangesId"].take();
    until("GetChanges", &request, "READY").await;
    for key in ["admin", "all", "no-export"] {
        for operation in ["BeginChanges", "GetChanges"] {
            let response = send(router, key, operation, &request).await;
            assert!(is_denied(&response), "{key} {operation}: {response}");
        }
    }
    send(router, "admin", "TagResource", &request).await;
    until("GetChanges", &request, "dynamodb:ExportTableToPointInTime").await;

    // The history of a deleted table has that table's tags.
    send(router, "admin", "DeleteTable", &request).await;
    let histories = json!({"BackupType": "SYSTEM"});
    let listed = until("ListBackups", &histories, "BackupArn").await;
    request["TableName"] = listed["BackupSummaries"][0]["BackupArn"].clone();
    until(
        "BeginChanges",
        &request,
        "dynamodb:ExportTableToPointInTime",
    )
    .await;
}
