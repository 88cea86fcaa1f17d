//! A vector index gives the results of a search by hand, whatever happens to its table.

use std::fs;
use std::time::Duration;

use client::Client;
use serde_json::{Value, json};

use crate::replacing::all_work;
use crate::splits::split;
use crate::support::{Cli, Cluster, ClusterOptions, eventually, node_id_in};

const TABLE: &str = crate::replacing::TABLE;
const WITHIN: Duration = Duration::from_secs(60);
const ITEMS: u32 = 50;

/// Each round moves all vectors, and gives them another order.
fn distance(id: u32, round: u32) -> u32 {
    5 * ((id * 7 + round * 13) % ITEMS)
}

fn index(name: &str, team: &str) -> Value {
    json!({
        "IndexName": name,
        "VectorAttribute": { "AttributeName": "place" },
        "Dimensions": 2,
        "DistanceFunction": "EUCLIDEAN",
        "SearchSchema": [{ "AttributeName": "team", "SearchSchemaElementType": team }],
        "Projection": { "ProjectionType": "ALL" },
    })
}

struct People {
    client: Client,
    cli: Cli,
    round: u32,
}

impl People {
    /// Repeats a request until it succeeds.
    async fn call(&self, operation: &str, request: Value) -> Value {
        let body = request.to_string();
        let answer = eventually(operation, WITHIN, || self.client.dynamodb(operation, &body));
        serde_json::from_slice(&answer.await).unwrap()
    }

    async fn move_all(&mut self) {
        self.round += 1;
        let number = |number: u32| json!({ "N": number.to_string() });
        let puts = (0..ITEMS).map(|id| {
            let place = [3, 4].map(|side| number(distance(id, self.round) / 5 * side));
            let item = json!({ "id": number(id), "team": number(id % 2), "place": { "L": place } });
            self.call("PutItem", json!({ "TableName": TABLE, "Item": item }))
        });
        futures::future::join_all(puts).await;
    }

    /// The ids and scores that `search` prints.
    async fn search(&self, words: &str) -> Result<Vec<(u32, f64)>, String> {
        let line = format!("--output=json search --limit=100 {words}");
        let output = self.cli.run(&line.split(' ').collect::<Vec<_>>()).await;
        let hits = output.stdout.lines().map(|line| {
            let hit: Value = serde_json::from_str(line).unwrap();
            let id = hit["Item"]["id"]["N"].as_str().unwrap();
            (id.parse().unwrap(), hit["Score"].as_f64().unwrap())
        });
        let hits = hits.collect();
        (output.code == 0).then_some(hits).ok_or(output.stderr)
    }

    async fn search_team(&self, table: &str, index: &str) -> Result<Vec<(u32, f64)>, String> {
        let words = format!("{table} --index={index} --vector=[0,0] --where=team=1");
        self.search(&words).await
    }

    fn team_by_hand(&self) -> Vec<(u32, f64)> {
        let mut ids: Vec<_> = (1..ITEMS).step_by(2).collect();
        ids.sort_by_key(|id| distance(*id, self.round));
        let scored = |id| (id, f64::from(distance(id, self.round)));
        ids.into_iter().map(scored).collect()
    }

    /// A new index refuses searches until it has all items.
    async fn assert_first_answer_is_whole(&self, table: &str, index: &str) {
        let found = eventually(table, WITHIN, || self.search_team(table, index)).await;
        assert_eq!(found, self.team_by_hand(), "{table}");
    }

    async fn assert_indexes_follow(&self, table: &str, after: &str) {
        for index in ["spread", "by-team"] {
            eventually(after, WITHIN, || async {
                let found = self.search_team(table, index).await?;
                let is_right = found == self.team_by_hand();
                is_right.then_some(()).ok_or(format!("{index}: {found:?}"))
            })
            .await;
        }
    }
}

/// Creates the table with one index, and adds the other when the items are there.
async fn backfill(people: &mut People) {
    let types = ["id", "team"].map(|name| json!({ "AttributeName": name, "AttributeType": "N" }));
    let table = json!({
        "TableName": TABLE,
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "AttributeDefinitions": types,
        "BillingMode": "PAY_PER_REQUEST",
        "VectorIndexes": [index("by-team", "HASH")],
    });
    people.call("CreateTable", table).await;
    people.move_all().await;
    let update = json!({
        "TableName": TABLE,
        "AttributeDefinitions": types,
        "VectorIndexUpdates": [{ "Create": index("spread", "INLINE_FILTER") }],
    });
    people.call("UpdateTable", update).await;
    people.assert_first_answer_is_whole(TABLE, "spread").await;
    people.assert_indexes_follow(TABLE, "the backfill").await;

    let team = people.team_by_hand();
    let (first, offset) = team[0];
    let others: Vec<_> = team[1..].iter().map(|it| (it.0, it.1 - offset)).collect();
    let like = format!("{TABLE} --index=by-team --like={first}");
    eventually("the others of an item's team", WITHIN, || async {
        let found = people.search(&like).await?;
        (found == others).then_some(()).ok_or(format!("{found:?}"))
    })
    .await;
}

/// Kills a leader of the index table, and starts a new node in its place.
async fn fail_over_and_repair(cluster: &mut Cluster, people: &mut People, index_table: &str) {
    let described = cluster.assert_replicas_equal(index_table).await;
    let replicas = described.shards.iter().flat_map(|shard| &shard.replicas);
    let leader = replicas.max_by_key(|it| it.state() == api::v1::ReplicaState::Leader);
    let lost = &leader.unwrap().node;
    let node = (0..3).find(|node| node_id_in(&cluster.data_dir(*node)).to_string() == *lost);
    cluster.nodes[node.unwrap()].kill();
    people.move_all().await;
    people.assert_indexes_follow(TABLE, "the failover").await;

    let new = cluster.add_node(&[]);
    cluster.nodes[new].start().await;
    all_work(cluster, lost).await;
    let tables = cluster.tables(0);
    eventually("the index tables are repaired", WITHIN, || async {
        let status = tables.status().await.map_err(|it| it.to_string())?;
        let is_whole = status.under_replicated_shards == 0;
        is_whole.then_some(()).ok_or(format!("{status:?}"))
    })
    .await;
    people.move_all().await;
    people.assert_indexes_follow(TABLE, "the repair").await;
    cluster.assert_verified(index_table).await;
}

async fn restore_one_index(people: &People) {
    let backup = json!({ "TableName": TABLE, "BackupName": "first" });
    let backup = people.call("CreateBackup", backup).await;
    let restore = json!({
        "BackupArn": backup["BackupDetails"]["BackupArn"],
        "TargetTableName": "restored",
        "VectorIndexOverride": [index("by-team", "HASH")],
    });
    people.call("RestoreTableFromBackup", restore).await;
    people
        .assert_first_answer_is_whole("restored", "by-team")
        .await;
    let refusal = people.search_team("restored", "spread").await.unwrap_err();
    assert!(refusal.contains("only by-team"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn vector_indexes_are_filled_split_repaired_restored_and_imported() {
    let options = ClusterOptions::new(3, 0).session_timeout("2s");
    let mut cluster = options.prepare().await;
    let path = |name: &str| cluster.directory.path().join(name).display().to_string();
    let (backups, exported) = (path("backups"), path("exported"));
    fs::create_dir(&backups).unwrap();
    let store = format!("--backup-store=file://{backups}");
    cluster.add_router(&[&store, "--default-shards=1", "--replace-after=1s"]);
    cluster.start_all().await;
    let (cli, options) = (cluster.cli(), client::Options::default());
    let mut people = People {
        client: Client::with_options(cluster.router_addresses(), &options).unwrap(),
        cli: cli.clone(),
        round: 0,
    };
    backfill(&mut people).await;

    let listed = cli.ok(&["list-tables"]).await;
    let mut words = listed.split_whitespace();
    let index_table = words.find(|it| it.contains(".spread.index-")).unwrap();
    for table in [index_table, TABLE] {
        split(&cli, &[table, "0"]).await;
    }
    people.assert_first_answer_is_whole(TABLE, "spread").await;
    people.move_all().await;
    people.assert_indexes_follow(TABLE, "the splits").await;

    fail_over_and_repair(&mut cluster, &mut people, index_table).await;
    restore_one_index(&people).await;
    cli.ok(&["export", "--to", &exported, TABLE]).await;
    cli.ok(&["import", "imported", &exported]).await;
    people.assert_indexes_follow("imported", "the import").await;
}
