//! The deprecated commands for quarantined tables still work.

use std::time::Duration;

use coordination::ANY_VERSION;
use serde_json::Value;

use crate::support::{ClusterOptions, create_until_there, eventually};

const WITHIN: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_table_is_shown_and_kept_and_a_listed_one_is_never_dropped() {
    let mut cluster = ClusterOptions::new(3, 1).start().await;
    create_until_there(&[cluster.tables(0)], "people", 1, WITHIN).await;
    let cli = cluster.cli();
    cli.ok(&["put", "people", "ada", "Ada"]).await;
    let table = cluster.tables(0).describe("people", false).await.unwrap();
    let id = table.summary.unwrap().id;
    let refused = cli.run(&["drop-quarantined", &id]).await;
    refused.assert_failed(4, "use delete-table");
    let unknown = cli.run(&["keep-quarantined", "00000000000000ff"]).await;
    unknown.assert_failed(7, "quarantined replica");

    // With one of three replicas, the table stays in quarantine.
    for node in &mut cluster.nodes[1..] {
        node.terminate().await;
    }
    let session = cluster.session().await;
    for path in ["/names/people".to_owned(), format!("/tables/{id}")] {
        session.delete(&path, ANY_VERSION).await.unwrap();
    }
    eventually("the table is shown", WITHIN, || async {
        let shown = cli.ok(&["--output", "json", "list-quarantined"]).await;
        let shown: Value = serde_json::from_str(&shown).unwrap();
        (shown["tables"][0]["id"] == id.as_str())
            .then_some(())
            .ok_or(shown)
    })
    .await;
    let refused = cli.run(&["keep-quarantined", &id]).await;
    refused.assert_failed(4, "stays in quarantine");

    cluster.nodes[1].start().await;
    eventually("the table is kept", WITHIN, || async {
        let kept = cli.run(&["keep-quarantined", &id]).await;
        kept.stdout
            .contains("table people")
            .then_some(())
            .ok_or(kept.stderr)
    })
    .await;
}
