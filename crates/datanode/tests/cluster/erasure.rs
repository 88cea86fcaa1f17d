//! What a node must find out before it calls deleted data erased.

use std::time::Duration;

use api::v1::{Erasure, ErasureHoldReason};
use tokio::time::{Instant, sleep};

use crate::support::{Cluster, put};

/// Waits until the first node's report meets a condition.
async fn report_when(cluster: &Cluster, holds: impl Fn(&Erasure) -> bool) -> Erasure {
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        let erasure = cluster.metrics_of(0).await.erasure;
        if holds(&erasure) {
            return erasure;
        }
        assert!(Instant::now() < deadline, "{erasure:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

/// It runs on one thread, so that a mutant reaches the eraser.
#[tokio::test]
async fn a_replica_that_may_have_missed_a_deletion_holds_the_time_back() {
    let mut cluster = Cluster::start(3).await;
    let table = cluster.create_table("people", 1, 3).await;
    let written = cluster.operate(cluster.nodes()[0], table.shard_of("a"), put("a", "1"));
    written.await.unwrap();
    cluster.end(2).await;
    cluster.end(1).await;

    let wanted = cluster.erase(0).await;
    let is_erased = |it: &Erasure| it.erased_before_millis >= wanted;
    let held = report_when(&cluster, |it| is_erased(it) || !it.holds.is_empty()).await;
    let holds: Vec<_> = held
        .holds
        .iter()
        .map(|it| (it.reason(), &*it.table))
        .collect();
    assert_eq!(
        holds,
        [(ErasureHoldReason::NoLeader, "people")],
        "it does not ask its leader"
    );

    cluster.start_again(1).await;
    cluster.start_again(2).await;
    report_when(&cluster, is_erased).await;
}

#[tokio::test]
async fn a_replica_that_is_created_late_sets_the_time_back_to_its_tables_creation() {
    let cluster = Cluster::start(1).await;
    let wanted = cluster.erase(0).await;
    report_when(&cluster, |it| it.erased_before_millis >= wanted).await;

    let table = cluster.create_table("people", 1, 1).await;
    let erasure = cluster.metrics_of(0).await.erasure;
    assert_eq!(erasure.erased_before_millis, table.table.created_millis);
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutant_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("ErasureSkipsCheckpoint"),
        a_replica_that_may_have_missed_a_deletion_holds_the_time_back,
        "it does not ask its leader",
    );
}
