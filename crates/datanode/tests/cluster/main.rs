//! Tests with three data nodes in one process, with real disks and real gRPC, but without a router.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod changes;
mod erasure;
mod failures;
mod splits;
mod store;
mod support;
mod transactions;

use std::time::Duration;

use api::Reason;
use coordination::embedded::Embedded;
use coordination::records::LiveNodeRecord;
use coordination::registry;
use model::{ClusterId, Consistency, Response};
use support::{Cluster, get, is_found, put};

#[tokio::test(flavor = "multi_thread")]
async fn a_put_handed_to_each_replica_is_read_back_from_each() {
    let cluster = Cluster::start(3).await;
    let table = cluster.create_table("people", 2, 3).await;
    for (i, node) in cluster.nodes().into_iter().enumerate() {
        let key = format!("key-{i}");
        let written = cluster
            .operate(node, table.shard_of(&key), put(&key, "value"))
            .await;
        assert!(
            matches!(written, Ok(Response::Applied { .. })),
            "{written:?}"
        );
        for reader in cluster.nodes() {
            let read = cluster
                .operate(reader, table.shard_of(&key), get(&key, Consistency::Strong))
                .await;
            assert!(is_found(&read, "value"), "{read:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_refuses_calls_for_another_node() {
    let cluster = Cluster::start(1).await;
    let (own, (address, _)) = (cluster.nodes()[0], cluster.addresses_of(0).await);
    let (network, timing) = (
        cluster.options(0).environment.network,
        rpc::Timing::default(),
    );
    for node in [own, model::NodeId(!own.0)] {
        let mut client = rpc::client_for(node, &network, &address, &timing).unwrap();
        let request = api::internal::DescribeRequest::default();
        let refusal = client.describe(request).await.err();
        let is_misdirected = refusal.as_ref().map(rpc::recipient::is_misdirected);
        assert_eq!(is_misdirected, (node != own).then_some(true));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_catches_up_only_when_its_shard_has_a_leader() {
    let mut cluster = Cluster::start(3).await;
    cluster.create_table("people", 1, 3).await;
    for _ in 0..3 {
        cluster.end(0).await;
    }
    cluster.start_again(0).await;
    let mut progress = cluster.catch_up_of(0);
    progress.changed().await.unwrap();
    assert!(progress.borrow().reason.starts_with("1 replica has not"));
    cluster.start_again(1).await;
    let caught_up = tokio::time::timeout(support::PATIENCE, progress.wait_for(|it| it.ready));
    drop(caught_up.await.unwrap().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_new_disk_waits_for_the_replicas_of_the_old_one() {
    let mut cluster = Cluster::start(1).await;
    cluster.create_table("people", 2, 1).await;
    let mut options = cluster.options(1);
    options.advertise = Some(cluster.addresses_of(0).await.0);
    cluster.end(0).await;
    cluster.start_with(options).await;
    let mut progress = cluster.catch_up_of(0);
    progress.changed().await.unwrap();
    assert!(progress.borrow().reason.ends_with("at this address: 2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_that_a_node_does_not_hold_is_refused() {
    let cluster = Cluster::start(3).await;
    let table = cluster.create_table("people", 1, 3).await;
    let mut shard = table.shard_of("a");
    shard.number += 1;
    for consistency in [Consistency::Eventual, Consistency::Strong] {
        let refused = cluster
            .operate(cluster.nodes()[0], shard, get("a", consistency))
            .await;
        assert_eq!(refused.unwrap_err().reason, Reason::ShardNotHosted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_is_there_after_all_nodes_were_restarted() {
    let mut cluster = Cluster::start(3).await;
    let table = cluster.create_table("people", 4, 3).await;
    for i in 0..200 {
        let key = format!("key-{i}");
        let written = cluster
            .operate(cluster.nodes()[0], table.shard_of(&key), put(&key, &key))
            .await;
        assert!(
            matches!(written, Ok(Response::Applied { .. })),
            "{written:?}"
        );
    }
    cluster.restart().await;
    cluster.wait_for_leaders(&table).await;
    for i in 0..200 {
        let key = format!("key-{i}");
        let read = cluster
            .operate(
                cluster.nodes()[1],
                table.shard_of(&key),
                get(&key, Consistency::Strong),
            )
            .await;
        assert!(is_found(&read, &key), "{read:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_running_node_s_directory_is_refused_and_takes_nothing_from_the_original() {
    let cluster = Cluster::start(1).await;
    let copy = cluster.start_copy_of(0).await;
    assert_eq!(copy.node_id(), cluster.nodes()[0]);
    let reason = within(copy.failed()).await;
    assert!(
        reason.contains("is this a copy of its directory?"),
        "{reason}"
    );
    let (told, is) = cluster.addresses_of(0).await;
    assert_eq!(told, is, "the others still find the original");
    copy.shutdown().await;
    let (told, is) = cluster.addresses_of(0).await;
    assert_eq!(told, is);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_refused_although_the_original_has_no_session() {
    let cluster = Cluster::start_behind_switches(1).await;
    cluster.cut_off().await;
    cluster.wait_until_gone(&cluster.registration(0)).await;
    let copy = cluster.start_copy_of(0).await;
    let reason = within(copy.failed()).await;
    assert!(
        reason.contains("is this a copy of its directory?"),
        "{reason}"
    );
    copy.shutdown().await;
    cluster.let_in();
    cluster.wait_until_registered(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_could_not_see_the_original_ends_when_that_is_back() {
    let cluster = Cluster::start_behind_switches(1).await;
    cluster.cut_off().await;
    cluster.wait_until_gone(&cluster.registration(0)).await;
    // The original continues to serve, but its address is no longer in the store.
    cluster.hide_address(0).await;
    let copy = cluster.start_copy_of(0).await;
    within(copy.ready()).await.unwrap();
    let (told, original) = cluster.addresses_of(0).await;
    assert_eq!(told, copy.address().to_string());
    assert_ne!(told, original);
    cluster.let_in();
    let reason = within(copy.failed()).await;
    assert!(reason.contains("in use by the running node"), "{reason}");
    copy.shutdown().await;
    cluster.wait_until_registered(0).await;
    let (told, is) = cluster.addresses_of(0).await;
    assert_eq!(told, is);
    // The copy's epoch is void permanently.
    let again = cluster.start_again_on_the_copy(0).await;
    assert!(within(again.ready()).await.is_err());
    again.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_processes_of_one_node_the_one_whose_stream_is_open_is_heard() {
    let cluster = Cluster::start(1).await;
    let original = cluster.raft_stream(0, 10).await;
    let copy = cluster.raft_stream(0, 11).await;
    let refused = within(copy.ended).await.unwrap();
    assert!(refused.unwrap_err().message().contains("another process"));
    drop(original.frames);
    within(original.ended).await.unwrap().unwrap();
    // The original has no open stream any more, so the other process is accepted.
    let copy = cluster.raft_stream(0, 11).await;
    drop(copy.frames);
    within(copy.ended).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_messages_are_skipped_and_counted_and_their_stream_goes_on() {
    let cluster = Cluster::start(1).await;
    let stream = cluster.raft_stream(0, 10).await;
    // Protobuf decodes a body of a newer version as none.
    let messages = vec![api::internal::GroupMessage::default(); 2];
    let frame = api::internal::PeerFrame {
        from: 99,
        to: cluster.nodes()[0].0,
        messages,
        incarnation: 10,
        ..Default::default()
    };
    stream.frames.send(frame).await.unwrap();
    drop(stream.frames);
    within(stream.ended).await.unwrap().unwrap();
    assert_eq!(cluster.metrics_of(0).await.unknown_messages, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_was_moved_is_the_node_and_what_it_was_copied_from_is_not() {
    let mut cluster = Cluster::start(1).await;
    let node = cluster.nodes()[0];
    cluster.end(0).await;
    let moved = cluster.start_copy_of(0).await;
    within(moved.ready()).await.unwrap();
    assert_eq!(moved.node_id(), node);
    moved.shutdown().await;
    let old = datanode::start(cluster.options(0)).await.unwrap();
    let reason = within(old.ready()).await.unwrap_err();
    assert!(reason.contains("outdated copy"), "{reason}");
    old.shutdown().await;
    // The directory that was used last may continue, any number of times.
    for _ in 0..2 {
        let moved = cluster.start_again_on_the_copy(0).await;
        within(moved.ready()).await.unwrap();
        moved.shutdown().await;
    }
}

/// The cluster id in a store.
async fn cluster_of(store: &Embedded) -> ClusterId {
    let found = registry::read_cluster(&*store.session()).await.unwrap();
    found.unwrap().value.cluster_id
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_store_gets_the_cluster_back_and_a_new_node_never_stands_in_the_way() {
    let mut cluster = Cluster::start(1).await;
    cluster.create_table("people", 1, 1).await;
    let old = registry::read_cluster(&*cluster.session().await).await;
    let old = old.unwrap().unwrap().value.cluster_id;
    cluster.end(0).await;
    let empty = cluster.empty_store();
    // The new node starts first, and generates a cluster id.
    let start = async |number| {
        let mut options = cluster.options(number);
        options.coordination = empty.clone();
        let node = datanode::start(options).await.unwrap();
        within(node.ready()).await.unwrap();
        node
    };
    let new = start(1).await;
    assert_ne!(cluster_of(&empty).await, old);
    let node = start(0).await;
    assert_eq!(cluster_of(&empty).await, old);
    new.shutdown().await;
    // The new node has no data, so it joins the others' cluster.
    let new = start(1).await;
    assert_eq!(cluster_of(&empty).await, old);
    new.shutdown().await;
    node.shutdown().await;
}

async fn within<T>(work: impl Future<Output = T>) -> T {
    let patience = std::time::Duration::from_secs(30);
    tokio::time::timeout(patience, work).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_node_that_died_while_it_confirmed_has_left_is_cleared_away() {
    let cluster = Cluster::start(2).await;
    let (gone, other) = (cluster.nodes()[0], model::NodeId(1));
    // Only the first of the two steps of the confirmation was made.
    let swept = cluster.leave_tombstones(model::TableId(1), &[]).await;
    let owed = cluster.leave_tombstones(model::TableId(2), &[other]).await;
    let confirmed = cluster.leave_tombstones(model::TableId(3), &[gone]).await;
    cluster.wait_until_gone(&swept).await;
    cluster.wait_until_gone(&confirmed).await;
    assert!(
        cluster.is_there(&owed).await,
        "a node that is away will find its tombstone"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_registration_was_taken_away_registers_again() {
    let cluster = Cluster::start(1).await;
    let owner = cluster.registrar_of(0).await.unwrap();
    cluster.take_registration(0, None).await;
    cluster.wait_until_registered_by(0, owner).await;
    // A delayed write of this process's earlier session replaces the registration. It would
    // disappear with that session.
    let earlier = cluster.session().await;
    cluster.take_registration(0, Some(&*earlier)).await;
    cluster.wait_until_registered_by(0, owner).await;
    earlier.close().await;
    assert_eq!(cluster.registrar_of(0).await, Some(owner));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waits_for_its_registration_goes_on_with_everything_else() {
    let cluster = Cluster::start(1).await;
    let owner = cluster.registrar_of(0).await.unwrap();
    let intruder = cluster.session().await;
    let elsewhere = |live: &mut LiveNodeRecord| live.host = "elsewhere".to_owned();
    cluster
        .change_registration(0, Some(&*intruder), elsewhere)
        .await;
    // The node handles tombstones meanwhile. This takes less time than waiting for another process
    // with the same id.
    for table in 1..=3 {
        let swept = cluster.leave_tombstones(model::TableId(table), &[]).await;
        let gone = cluster.wait_until_gone(&swept);
        tokio::time::timeout(Duration::from_secs(5), gone)
            .await
            .unwrap();
    }
    assert_ne!(cluster.registrar_of(0).await, Some(owner));
    intruder.close().await;
    cluster.wait_until_registered_by(0, owner).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_killed_and_started_again_replaces_its_registration_at_once() {
    let mut cluster = Cluster::start(1).await;
    let killed = cluster.end_and_leave_registered(0).await;
    let starting = cluster.start_again(0);
    tokio::time::timeout(Duration::from_secs(5), starting)
        .await
        .unwrap();
    let owner = cluster.registrar_of(0).await;
    killed.close().await;
    assert!(owner.is_some());
    assert_eq!(cluster.registrar_of(0).await, owner, "it was its own");
}
