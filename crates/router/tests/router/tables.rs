//! The life cycle of tables, with failures of the processes involved.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::Reason;
use api::v1::{MoveReplicaRequest, ReplicaState, TableDescription, TableState};
use coordination::registry;
use environment::{Clock, Now};
use model::{Command, Operation, ShardId};

use crate::support::cluster::{Client, Cluster};
use crate::support::flaky::Flaky;
use crate::support::relay::Fate;
use crate::support::{error, eventually, reason};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn a_table_is_created_shown_listed_and_deleted() {
    let cluster = Cluster::start(4).await;
    let client = cluster.router().await;
    let created = client.create("people", 6).await.unwrap();
    let summary = created.summary.clone().unwrap();
    assert_eq!(summary.name, "people");
    assert_eq!(summary.state(), TableState::Available);
    assert_eq!((summary.shards, summary.replicas), (6, 3));
    assert_eq!(created.shards.len(), 6);
    assert_eq!(created.shards[0].first_hash, 0);
    assert_eq!(created.shards[5].last_hash, u64::MAX);
    for shard in &created.shards {
        assert_eq!(shard.replicas.len(), 3);
        assert!(!shard.leader.is_empty() && shard.term > 0);
        assert!(shard.replicas.iter().all(|r| !r.address.is_empty()));
    }
    let described = client.describe("people", false).await.unwrap();
    assert_eq!(described.summary.as_ref(), Some(&summary));
    assert_eq!(client.list("", 0).await.unwrap().tables, [summary]);

    client.put("people", "k", "v").await.unwrap();
    client.drop_table("people").await.unwrap();
    assert_eq!(
        reason(client.describe("people", false).await),
        Reason::TableNotFound
    );
    assert_eq!(
        reason(client.get("people", "k").await),
        Reason::TableNotFound
    );
    assert!(client.list("", 0).await.unwrap().tables.is_empty());
    for node in cluster.describe_nodes(None).await {
        assert_eq!((node.replica_count, node.quarantined), (0, 0));
    }
    let store = cluster.store.session();
    assert!(registry::read_tombstones(&*store).await.unwrap().is_empty());
    let tables = registry::read_tables(&*store).await.unwrap();
    assert!(tables.entries.is_empty());
}

/// A clock that does not advance.
#[derive(Debug)]
struct Stopped(Now);

impl Clock for Stopped {
    fn now(&self) -> Now {
        self.0
    }
}

#[tokio::test]
async fn a_table_is_as_old_as_the_clock_of_the_environment_says() {
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.environment.clock = Arc::new(Stopped(Now {
        monotonic_millis: 1,
        wall_millis: 2,
    }));
    let client = Client::start(options).await;
    let created = client.create("people", 1).await.unwrap().summary.unwrap();
    assert_eq!(created.created_at_millis, 2);
}

#[tokio::test]
async fn what_one_router_does_holds_for_the_others_at_once() {
    let cluster = Cluster::start(3).await;
    let (one, two) = tokio::join!(cluster.router(), cluster.router());
    for i in 0..2 {
        let name = format!("table-{i}");
        one.create(&name, 2).await.unwrap();
        two.put(&name, "k", "v").await.unwrap();
        assert_eq!(one.get(&name, "k").await.unwrap(), Some("v".to_owned()));
        two.drop_table(&name).await.unwrap();
        let eventual = one.get_eventual(&name, "k").await;
        assert_eq!(reason(eventual), Reason::TableNotFound);
        assert_eq!(reason(one.get(&name, "k").await), Reason::TableNotFound);
        assert_eq!(
            reason(one.put(&name, "k", "v").await),
            Reason::TableNotFound
        );
    }
}

#[tokio::test]
async fn what_breaks_a_rule_is_refused_and_nothing_created() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    let create = async |name: &str, shards, replicas| {
        reason(client.create_with(name, shards, replicas, SECOND).await)
    };
    assert_eq!(create("x", 1, 3).await, Reason::InvalidRequest);
    assert_eq!(create("people", 0, 3).await, Reason::InvalidRequest);
    assert_eq!(create("people", 4097, 3).await, Reason::InvalidRequest);
    for replicas in [0, 1, 2, 4, 7] {
        assert_eq!(create("people", 1, replicas).await, Reason::InvalidRequest);
    }
    assert_eq!(create("people", 1, 5).await, Reason::TooFewNodes);
    assert!(client.list("", 0).await.unwrap().tables.is_empty());
    assert_eq!(
        reason(client.drop_table("people").await),
        Reason::TableNotFound
    );
}

#[tokio::test]
async fn one_replica_is_for_a_cluster_of_one_node() {
    let cluster = Cluster::start(1).await;
    let mut options = cluster.options();
    options.allow_single_replica = true;
    let client = Client::start(options).await;
    client
        .create_with("people", 3, 1, 5 * SECOND)
        .await
        .unwrap();
    client.put("people", "k", "v").await.unwrap();
}

#[tokio::test]
async fn lists_come_in_pages_by_name() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    for name in ["ddd", "bbb", "aaa", "ccc", "eee"] {
        client.create(name, 1).await.unwrap();
    }
    let mut pages = Vec::new();
    let mut after = String::new();
    loop {
        let page = client.list(&after, 2).await.unwrap();
        pages.push(page.tables.into_iter().map(|t| t.name).collect::<Vec<_>>());
        if page.next.is_empty() {
            break;
        }
        after = page.next;
    }
    assert_eq!(pages, [vec!["aaa", "bbb"], vec!["ccc", "ddd"], vec!["eee"]]);
}

#[tokio::test]
async fn a_deletion_goes_on_under_another_controller() {
    let cluster = Cluster::start(3).await;
    let one = cluster.router().await;
    let two = cluster.router().await;
    one.create("people", 1).await.unwrap();
    cluster.relay.rule(hold_seals);
    let late = two.drop_table_within("people", SECOND / 2).await;
    assert_eq!(reason(late), Reason::TableNotReady);
    assert_eq!(reason(two.get("people", "k").await), Reason::TableNotFound);
    assert_eq!(reason(two.create("people", 1).await), Reason::TableNotReady);
    one.router.shutdown().await;
    cluster.relay.pass_all();
    // A second call waits for the deletion in progress.
    match two.drop_table("people").await {
        Ok(()) => {}
        Err(status) => assert_eq!(error(&status).reason, Reason::TableNotFound),
    }
    assert!(two.list("", 0).await.unwrap().tables.is_empty());
}

fn hold_seals(_: model::ShardId, operation: &Operation) -> Fate {
    match operation {
        Operation::Command(command) if **command == Command::Seal => Fate::Hold,
        _ => Fate::Pass,
    }
}

#[tokio::test]
async fn a_creation_goes_on_under_another_controller() {
    let cluster = Cluster::start(3).await;
    let one = cluster.router().await;
    let two = cluster.router().await;
    cluster.peers.cut(true);
    let late = one.create_with("people", 2, 3, SECOND / 2).await;
    assert_eq!(reason(late), Reason::TableNotReady);
    let put = two.put("people", "k", "v").await;
    assert_eq!(reason(put), Reason::TableNotReady);
    let again = two.create("people", 1).await;
    assert_eq!(reason(again), Reason::TableAlreadyExists);
    one.router.shutdown().await;
    cluster.peers.cut(false);
    eventually("the table is available", async || {
        two.put("people", "k", "v").await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn a_router_with_an_old_cache_never_reaches_the_new_table_by_the_old_id() {
    let cluster = Cluster::start(3).await;
    let one = cluster.router().await;
    let way = Flaky::new(&cluster.store);
    let stale = Client::start(cluster.options_through(&way)).await;
    one.create("people", 1).await.unwrap();
    stale.put("people", "k", "old").await.unwrap();
    way.cut();
    one.drop_table("people").await.unwrap();
    one.create("people", 1).await.unwrap();
    let refused = stale.put_within("people", "k", "late", SECOND).await;
    assert!(reason(refused).certainly_not_applied());
    assert_eq!(one.get("people", "k").await.unwrap(), None);
    way.mend();
    stale.put("people", "k", "new").await.unwrap();
    assert_eq!(
        one.get("people", "k").await.unwrap(),
        Some("new".to_owned())
    );
}

#[tokio::test]
async fn verify_compares_the_hashes_of_all_replicas_and_a_dead_one_shows_as_unreachable() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 2).await.unwrap();
    client.put("people", "k", "v").await.unwrap();
    let described = client.describe("people", true).await.unwrap();
    for shard in &described.shards {
        assert!(shard.verification.unwrap().equal);
        let mut hashes = shard.replicas.iter().map(|r| &r.content_hash);
        let first = hashes.next().unwrap();
        assert!(first.len() == 32 && hashes.all(|hash| hash == first));
    }
    cluster.nodes[1].stop().await;
    let described = client.describe("people", true).await.unwrap();
    let dead = cluster.nodes[1].id.to_string();
    for shard in &described.shards {
        let mut replicas = shard.replicas.iter();
        let replica = replicas.find(|replica| replica.node == dead).unwrap();
        assert_eq!(replica.state(), ReplicaState::Unreachable);
        assert!(!replica.detail.is_empty());
        assert!(!shard.verification.unwrap().equal);
    }
}

#[tokio::test]
async fn verify_does_not_wait_for_a_replica_that_has_moved_away() {
    let cluster = Cluster::start(4).await;
    let client = cluster.router().await;
    let created = client.create("people", 1).await.unwrap();
    let nodes = |table: &TableDescription| -> Vec<String> {
        table.shards[0]
            .replicas
            .iter()
            .map(|it| it.node.clone())
            .collect()
    };
    let mut all = cluster.nodes.iter().map(|it| it.id.to_string());
    let to = all.find(|it| !nodes(&created).contains(it)).unwrap();
    let from = nodes(&created)[2].clone();
    let held = cluster
        .relay
        .record(|it| matches!(it, Command::Checkpoint { .. }), Fate::Hold);
    let moves = async {
        eventually("the checkpoint is sent", async || !held.lock().is_empty()).await;
        let request = MoveReplicaRequest {
            table: "people".into(),
            shard: 0,
            from_node: from.clone(),
            to_node: to.clone(),
        };
        client.operator().move_replica(request).await.unwrap();
        eventually("the replica has moved", async || {
            !nodes(&client.describe("people", false).await.unwrap()).contains(&from)
        })
        .await;
        cluster.relay.pass_all();
    };
    let (verified, ()) = tokio::join!(client.describe("people", true), moves);
    let shard = &verified.unwrap().shards[0];
    // It is repeated with the new replica if the router knows that one in time.
    let mut details = shard.replicas.iter().map(|it| &it.detail);
    assert!(!details.any(|it| it.contains("did not reach")), "{shard:?}");
}

#[tokio::test]
async fn status_shows_processes_and_shards_that_cannot_serve() {
    let mut cluster = Cluster::start(3).await;
    let (one, two) = tokio::join!(cluster.router(), cluster.router());
    one.create("people", 2).await.unwrap();
    let status = two.status().await.unwrap();
    assert_eq!(status.routers.len(), 2);
    assert_eq!(status.routers.iter().filter(|r| r.controller).count(), 1);
    assert_eq!(status.nodes.len(), 3);
    let mut nodes = status.nodes.iter();
    assert!(nodes.all(|n| n.live && n.reachable && n.replicas == 2));
    assert_eq!((status.tables, status.shards), (1, 2));
    assert!(status.problems.is_empty(), "{:?}", status.problems);

    cluster.nodes[0].stop().await;
    cluster.nodes[1].stop().await;
    eventually("no shard can serve", async || {
        let status = two.status().await.unwrap();
        assert_eq!(status.nodes.iter().filter(|n| n.live).count(), 1);
        assert_eq!(status.nodes.iter().filter(|n| n.reachable).count(), 1);
        let problems = status.problems.iter();
        let problems = problems.map(|p| (p.shard, p.reason.as_str()));
        problems.eq([(0, "NO_QUORUM"), (1, "NO_QUORUM")])
    })
    .await;
}

#[tokio::test]
async fn a_deletion_that_no_majority_has_heard_of_waits_until_a_node_returns() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 2).await.unwrap();
    for node in [0, 1] {
        cluster.nodes[node].stop().await;
    }
    // The nodes that are down may still serve requests, and the router can't rule that out.
    let late = client.drop_table_within("people", 3 * SECOND).await;
    let late = error(&late.unwrap_err());
    assert_eq!(late.reason, Reason::TableNotReady);
    let down = [0, 1].map(|node| cluster.nodes[node].id.to_string());
    for what in [&down[0], &down[1], "2 of its 2 shards", "forget-node"] {
        assert!(late.message.contains(what), "{late}");
    }
    let described = client.describe("people", false).await.unwrap();
    assert_eq!(described.summary.unwrap().state(), TableState::Deleting);
    let progress = described.progress.unwrap();
    assert_eq!(
        (progress.sealed_shards, progress.waits_for),
        (0, down.into())
    );
    cluster.nodes[1].restart().await;
    eventually("the table is gone", async || {
        client.list("", 0).await.unwrap().tables.is_empty()
    })
    .await;
    let store = cluster.store.session();
    let tombstones = registry::read_tombstones(&*store).await.unwrap();
    let nodes: Vec<_> = tombstones.into_values().flatten().collect();
    assert_eq!(nodes, [cluster.nodes[0].id]);
}

#[tokio::test]
async fn a_creation_whose_nodes_died_waits_for_them_or_is_deleted_without_them() {
    let mut cluster = Cluster::start(3).await;
    cluster.peers.cut(true);
    let client = cluster.router().await;
    let create = |name| client.create_with(name, 2, 3, 5 * SECOND);
    let killed = async {
        eventually("the nodes have replicas", async || {
            let held = cluster.describe_nodes(None).await;
            held.iter().all(|node| node.replica_count == 4)
        })
        .await;
        for node in [0, 1] {
            cluster.nodes[node].stop().await;
        }
    };
    let (created, _, ()) = tokio::join!(create("people"), create("unwanted"), killed);
    let late = error(&created.unwrap_err());
    assert_eq!(late.reason, Reason::TableNotReady);
    assert!(
        late.message.contains(&cluster.nodes[0].id.to_string()),
        "{late}"
    );
    client.drop_table("unwanted").await.unwrap();
    cluster.peers.cut(false);
    cluster.nodes[0].restart().await;
    eventually("the other table is available", async || {
        client.put("people", "k", "v").await.is_ok()
    })
    .await;
    let held = cluster.describe_nodes(None).await;
    assert!(
        held.iter()
            .all(|node| (node.replica_count, node.quarantined) == (2, 0))
    );
}

#[tokio::test]
async fn a_deletion_seals_the_unlisted_children_of_a_split() {
    let cluster = Cluster::start(1).await;
    cluster.relay.hide_splits();
    cluster.relay.refuse_destroy();
    let mut options = cluster.options();
    options.allow_single_replica = true;
    options.timing.destroy_timeout = Duration::from_millis(50);
    let client = Client::start(options).await;
    let created = client
        .create_with("people", 1, 1, Duration::from_secs(20))
        .await;
    let table = created.unwrap().summary.unwrap().id.parse().unwrap();
    cluster.nodes[0]
        .split(ShardId { table, number: 0 }, 100)
        .await;

    let seals = cluster
        .relay
        .record(|it| matches!(it, Command::Seal), Fate::Pass);
    client.drop_table("people").await.unwrap();
    let sealed: BTreeSet<_> = seals.lock().iter().map(|it| it.0.number).collect();
    assert_eq!(sealed, [0, 4096, 4097].into());
}

#[cfg(feature = "mutants")]
#[test]
fn a_deletion_that_misses_a_split_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("DeletionMissesChildren"),
        a_deletion_seals_the_unlisted_children_of_a_split,
        "left: {0}",
    );
}
