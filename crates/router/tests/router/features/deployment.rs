//! Settings that deployment tools wait for.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_a_router_with_encrypted_disks_reports_encryption() {
    let mut things = Things::start("", json!({"SSESpecification": {"Enabled": true}})).await;
    for (encrypted_disks, status) in [(true, "ENABLED"), (false, "DISABLED")] {
        let mut options = things.cluster.options();
        options.dynamodb = Some(::router::DynamoDb {
            encrypted_disks,
            ..::router::DynamoDb::new(([127, 0, 0, 1], 0).into())
        });
        things.router = Client::start(options).await;
        let table = things
            .call("DescribeTable", json!({"TableName": TABLE}))
            .await;
        assert_eq!(table["Table"]["SSEDescription"], json!({"Status": status}));
    }
}
