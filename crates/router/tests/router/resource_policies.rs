//! Only `local` without access keys stores resource policies.

use router::RouterService;
use serde_json::{Value, json};

use crate::rights::{send, start_with};
use crate::support::cluster::Cluster;

const ARN: &str = "arn:aws:dynamodb:local:000000000000:table/existing";

fn policy() -> String {
    let statement =
        json!({"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Scan", "Resource": "*"});
    json!({ "Statement": statement }).to_string()
}

fn new_table() -> Value {
    json!({
        "TableName": "guarded",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "ResourcePolicy": policy(),
    })
}

async fn start(is_local: bool, has_keys: bool) -> (Cluster, RouterService) {
    start_with(|options| {
        let dynamodb = options.dynamodb.as_mut().unwrap();
        dynamodb.is_local = is_local;
        dynamodb.access_keys.take_if(|_| !has_keys);
    })
    .await
}

#[tokio::test]
async fn a_cluster_and_a_server_with_keys_refuse_them() {
    for (is_local, has_keys) in [(false, false), (false, true), (true, true)] {
        let (_cluster, router) = start(is_local, has_keys).await;
        let change = json!({"ResourceArn": ARN, "Policy": policy()});
        for (operation, request, expected) in [
            ("PutResourcePolicy", &change, "UnknownOperation"),
            ("PutResourcePolicy", &json!({}), "UnknownOperation"),
            ("DeleteResourcePolicy", &change, "UnknownOperation"),
            ("GetResourcePolicy", &change, "PolicyNotFound"),
            (
                "CreateTable",
                &new_table(),
                "does not support ResourcePolicy",
            ),
        ] {
            let response = send(&router, "admin", operation, request).await;
            assert!(response.to_string().contains(expected), "{response}");
        }
    }
}

#[tokio::test]
async fn local_stores_a_policy_but_neither_enforces_nor_describes_it() {
    let (_cluster, router) = start(true, false).await;
    let created = send(&router, "any", "CreateTable", &new_table()).await;
    assert!(!created.to_string().contains("Policy"), "{created}");
    let resource = json!({"ResourceArn": created["TableDescription"]["TableArn"]});
    let stored = send(&router, "any", "GetResourcePolicy", &resource).await;
    assert!(stored["Policy"].as_str().unwrap().contains("dynamodb:Scan"));
    let page = send(&router, "any", "Scan", &json!({"TableName": "guarded"})).await;
    assert_eq!(page["Count"], 0);
    let deleted = send(&router, "any", "DeleteResourcePolicy", &resource).await;
    assert_eq!(deleted["RevisionId"], stored["RevisionId"]);
}
