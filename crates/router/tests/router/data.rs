//! Gets, puts and deletes through a router: exactly once, promptly, and on any replica that can
//! answer.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::{Reason, v1};
use model::limits::MAX_VALUE_BYTES;
use model::{Consistency, Operation, Read};

use crate::support::cluster::{Client, Cluster};
use crate::support::flaky::Flaky;
use crate::support::relay::Fate;
use crate::support::{LONGEST, error, eventually, now_millis, promptly, reason, within};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn a_steady_load_costs_the_store_no_read() {
    let cluster = Cluster::start(3).await;
    let way = Flaky::new(&cluster.store);
    let client = Client::start(cluster.options_through(&way)).await;
    client.create("people", 4).await.unwrap();
    client.put("people", "warm", "up").await.unwrap();
    // The directory may still be reading the last changes.
    eventually("the store is left alone", async || {
        let before = way.reads();
        tokio::time::sleep(Duration::from_millis(100)).await;
        way.reads() == before
    })
    .await;
    let before = way.reads();
    for i in 0..100 {
        client.put("people", &i.to_string(), "v").await.unwrap();
        client.get("people", &i.to_string()).await.unwrap();
    }
    assert_eq!(way.reads(), before);
}

#[tokio::test]
async fn a_write_takes_effect_once_whether_its_answer_is_lost_or_its_caller_sends_it_again() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    let absent = v1::condition::Kind::NotExists(v1::condition::NotExists {});
    let request = v1::PutRequest {
        expires: 0,
        table: "people".to_owned(),
        key: "k".into(),
        value: "v".into(),
        // With this condition, a second application would fail.
        condition: Some(v1::Condition { kind: Some(absent) }),
        request_id: Some(v1::RequestId {
            client_id: 7,
            sequence: 1,
            issued_at_millis: now_millis(),
        }),
    };
    let is_lost = AtomicBool::new(false);
    cluster.relay.rule(move |_, _| {
        if is_lost.swap(true, Ordering::SeqCst) {
            Fate::Pass
        } else {
            Fate::LoseAnswer
        }
    });
    let mut versions = Vec::new();
    for _ in 0..2 {
        let answer = client.key_value().put(request.clone()).await.unwrap();
        versions.push(answer.into_inner().version);
    }
    assert_eq!(versions[0], versions[1]);
}

#[tokio::test]
async fn puts_and_deletes_have_conditions() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    let put = async |value: &str, kind: v1::condition::Kind| {
        let request = v1::PutRequest {
            table: "people".to_owned(),
            key: "k".into(),
            value: value.to_owned().into(),
            condition: Some(v1::Condition { kind: Some(kind) }),
            request_id: None,
            expires: 0,
        };
        client.key_value().put(request).await
    };
    let absent = v1::condition::Kind::NotExists(v1::condition::NotExists {});
    let version = put("one", absent).await.unwrap().into_inner().version;
    assert_eq!(reason(put("two", absent).await), Reason::ConditionFailed);
    let is = v1::condition::Kind::VersionIs(version);
    let second = put("two", is).await.unwrap().into_inner().version;
    assert!(second > version);
    let request = v1::DeleteRequest {
        table: "people".to_owned(),
        key: "k".into(),
        condition: Some(v1::Condition { kind: Some(is) }),
        request_id: None,
    };
    let refused = client.key_value().delete(request).await;
    assert_eq!(reason(refused), Reason::ConditionFailed);
    let request = v1::GetRequest {
        table: "people".to_owned(),
        key: "k".into(),
        consistent: true,
    };
    let got = client.key_value().get(request).await.unwrap().into_inner();
    assert_eq!((&got.value[..], got.version), (&b"two"[..], second));
}

#[tokio::test]
async fn a_dead_leader_is_passed_over_and_the_next_one_remembered() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    client.put("people", "k", "1").await.unwrap();
    let described = client.describe("people", false).await.unwrap();
    let leader = &described.shards[0].leader;
    let mut nodes = cluster.nodes.iter_mut();
    let leader = nodes.find(|node| node.id.to_string() == *leader).unwrap();
    leader.stop().await;
    client.put("people", "k", "2").await.unwrap();
    // On a busy machine, a slow answer or another election can cause retries.
    eventually("20 puts need one attempt each", async || {
        let before = cluster.relay.operations();
        for _ in 0..20 {
            client.put("people", "k", "3").await.unwrap();
        }
        cluster.relay.operations() == before + 20
    })
    .await;
}

/// Followers forward writes, so the number of attempts does not show which node the router asks.
#[tokio::test]
async fn writes_go_to_the_leader_unless_it_is_silent() {
    // The leadership must not move away from the silent node.
    let cluster = Cluster::tuned(3, |tuning| tuning.preferred_leader_ticks = 100_000).await;
    let (client, relay) = (cluster.router().await, &cluster.relay);
    client.create("people", 1).await.unwrap();
    eventually("20 puts go to the leader", async || {
        let mut asked = BTreeSet::new();
        for _ in 0..20 {
            client.put("people", "k", "1").await.unwrap();
            asked.insert(relay.last_asked());
        }
        let described = client.describe("people", false).await.unwrap();
        let shard = &described.shards[0];
        let leader = shard.replicas.iter().filter(|r| r.node == shard.leader);
        asked.iter().eq(leader.map(|replica| &replica.address))
    })
    .await;
    relay.silence(&relay.last_asked());
    eventually("20 puts need one attempt each", async || {
        let before = relay.operations();
        for _ in 0..20 {
            client.put("people", "k", "2").await.unwrap();
        }
        relay.operations() == before + 20
    })
    .await;
}

#[tokio::test]
async fn without_a_majority_no_quorum_is_said_promptly_and_eventual_gets_see_old_data() {
    let cluster = Cluster::start(3).await;
    let mut client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    client.put("people", "k", "v").await.unwrap();
    cluster.peers.cut(true);
    eventually("all replicas are behind", async || {
        let status = client.status().await.unwrap();
        let says_so = |node: &v1::NodeStatus| node.trouble.starts_with("1 replica is behind");
        status.behind_replicas == 3 && status.nodes.iter().all(says_so)
    })
    .await;
    client.deadline = LONGEST;
    let calls = async || {
        let put = client.put("people", "k", "w").await;
        assert_eq!(reason(put), Reason::NoQuorum);
        assert_eq!(reason(client.get("people", "k").await), Reason::NoQuorum);
        let old = client.get_eventual("people", "k").await.unwrap();
        assert_eq!(old.as_deref(), Some("v"));
        let keys = vec![key_of("people", "k"); 3];
        let request = v1::BatchGetRequest {
            keys,
            consistent: false,
        };
        let request = within(LONGEST, request);
        let batch = client.key_value().batch_get(request).await.unwrap();
        let mut results = batch.into_inner().results.into_iter();
        assert!(results.all(|result| matches!(
            result.result,
            Some(v1::batch_get_result::Result::Item(item)) if item.value == "v"
        )));
    };
    for _ in 0..3 {
        promptly(calls()).await;
    }
    cluster.peers.cut(false);
    eventually("writes succeed again", async || {
        client.put("people", "k", "w").await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn a_callers_deadline_is_kept_and_a_malformed_one_refused() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    cluster.relay.hold_all();
    let both = futures::future::join(
        client.put_within("people", "k", "v", SECOND / 2),
        client.get_with("people", "k", true, SECOND / 2),
    );
    // Counted in turns of the router's own runtime, which a busy machine delays like the router.
    let late = async {
        for _ in 0..400 {
            tokio::time::sleep(SECOND / 100).await;
        }
    };
    let (put, get) = tokio::select! {
        ended = both => ended,
        () = late => panic!("a call ignores its deadline"),
    };
    let unknown = error(&put.unwrap_err());
    assert_eq!(unknown.reason, Reason::OutcomeUnknown);
    assert_eq!(unknown.metadata["table"], "people");
    assert_eq!(reason(get), Reason::NoQuorum);
    let mut request = within(SECOND, v1::GetRequest::default());
    let malformed = "soon".parse().unwrap();
    request.metadata_mut().insert("grpc-timeout", malformed);
    let refused = error(&client.key_value().get(request).await.unwrap_err());
    assert_eq!(refused.metadata["field"], "grpc-timeout");
}

#[tokio::test]
async fn a_call_that_its_client_drops_is_cancelled_wherever_it_was_sent() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    cluster.relay.hold_all();
    let (sent, cancelled) = (cluster.relay.operations(), cluster.relay.cancelled());
    {
        // The deadline of this call is later than all timeouts in this test.
        let call = client.put("people", "k", "v");
        let asked = eventually("two nodes are asked", async || {
            cluster.relay.operations() >= sent + 2
        });
        tokio::select! {
            answer = call => panic!("{answer:?}"),
            () = asked => {}
        }
    }
    eventually("the nodes hear of it", async || {
        cluster.relay.cancelled() >= cancelled + 2
    })
    .await;
}

#[tokio::test]
async fn eventual_gets_spread_over_all_replicas() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    for _ in 0..100 {
        client.get_eventual("people", "k").await.unwrap();
    }
    for node in cluster.describe_nodes(None).await {
        assert!(node.eventual_reads > 10, "{}", node.eventual_reads);
    }
}

/// After a write, an eventual scan becomes a consistent one. Without a leader there must be time
/// left for the eventual answer.
#[tokio::test]
async fn an_eventual_scan_right_after_a_write_needs_no_leader() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    client.put("people", "k", "v").await.unwrap();
    cluster.relay.rule(|_, operation| match operation {
        Operation::Read(Read::Scan {
            consistency: Consistency::Strong,
            ..
        }) => Fate::Hold,
        _ => Fate::Pass,
    });
    let scan = v1::ScanRequest {
        table: "people".to_owned(),
        ..v1::ScanRequest::default()
    };
    let page = client.key_value().scan(within(SECOND, scan)).await;
    assert_eq!(page.unwrap().into_inner().items.len(), 1);
}

fn key_of(table: &str, key: &str) -> v1::KeyOf {
    v1::KeyOf {
        table: table.to_owned(),
        key: key.to_owned().into(),
    }
}

#[tokio::test]
async fn batches_have_a_result_for_each_item() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 3).await.unwrap();
    let item = |table: &str, key: &str| v1::PutRequest {
        table: table.to_owned(),
        key: key.to_owned().into(),
        value: key.to_owned().into(),
        request_id: None,
        expires: 0,
        condition: None,
    };
    let items = vec![item("people", "a"), item("nobody", "b"), item("people", "")];
    let answer = client
        .key_value()
        .batch_put(v1::BatchPutRequest { items })
        .await
        .unwrap();
    let reasons = answer
        .into_inner()
        .results
        .into_iter()
        .map(|r| match r.result.unwrap() {
            v1::batch_put_result::Result::Item(_) => "ok".to_owned(),
            v1::batch_put_result::Result::Error(error) => error.reason,
        });
    assert_eq!(
        reasons.collect::<Vec<_>>(),
        ["ok", "TABLE_NOT_FOUND", "INVALID_REQUEST"]
    );
    let keys = vec![
        key_of("people", "a"),
        key_of("people", "b"),
        key_of("nobody", "a"),
    ];
    let answer = client
        .key_value()
        .batch_get(v1::BatchGetRequest {
            keys,
            consistent: true,
        })
        .await
        .unwrap();
    let found = answer
        .into_inner()
        .results
        .into_iter()
        .map(|r| match r.result.unwrap() {
            v1::batch_get_result::Result::Item(item) => item.found.to_string(),
            v1::batch_get_result::Result::Error(error) => error.reason,
        });
    assert_eq!(
        found.collect::<Vec<_>>(),
        ["true", "false", "TABLE_NOT_FOUND"]
    );
}

#[tokio::test]
async fn the_results_of_a_batch_keep_its_order_across_tables_shards_and_parts() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 3).await.unwrap();
    client.create("places", 1).await.unwrap();
    let item = |number: usize| v1::PutRequest {
        table: ["people", "places", "nobody"][number % 3].to_owned(),
        key: number.to_string().into(),
        // Some fill a part alone.
        value: vec![7; if number.is_multiple_of(10) { 70_000 } else { 1 } + number].into(),
        ..v1::PutRequest::default()
    };
    let items: Vec<_> = (0..100).map(item).collect();
    let key = |it: &v1::PutRequest| v1::KeyOf {
        table: it.table.clone(),
        key: it.key.clone(),
    };
    let gets = v1::BatchGetRequest {
        keys: items.iter().map(key).collect(),
        consistent: false,
    };
    let (mut calls, puts) = (
        client.key_value(),
        v1::BatchPutRequest {
            items: items.clone(),
        },
    );
    let puts = calls.batch_put(puts).await.unwrap().into_inner().results;
    let gets = calls.batch_get(gets).await.unwrap().into_inner().results;
    assert_eq!((puts.len(), gets.len()), (100, 100));
    for ((item, put), get) in items.iter().zip(puts).zip(gets) {
        use v1::{batch_get_result as get, batch_put_result as put};
        match (put.result.unwrap(), get.result.unwrap()) {
            (put::Result::Item(put), get::Result::Item(get)) => {
                assert_eq!(
                    (get.version, get.value.len()),
                    (put.version, item.value.len())
                );
            }
            (put::Result::Error(_), get::Result::Error(_)) => assert_eq!(item.table, "nobody"),
            results => panic!("{results:?}"),
        }
    }
}

#[tokio::test]
async fn an_answer_that_is_full_says_so_for_what_is_left_out() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    let value = "x".repeat(MAX_VALUE_BYTES);
    client.put("people", "k", &value).await.unwrap();
    let request = v1::BatchGetRequest {
        keys: vec![key_of("people", "k"); 12],
        consistent: true,
    };
    let answer = client.key_value().batch_get(request).await.unwrap();
    let overloaded = answer.into_inner().results.into_iter().filter(|r| {
        matches!(&r.result, Some(v1::batch_get_result::Result::Error(error)) if error.reason == "OVERLOADED")
    });
    assert_eq!(overloaded.count(), 2);
}

#[tokio::test]
async fn what_breaks_a_limit_is_refused_with_its_field() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 1).await.unwrap();
    let field = |status: tonic::Status| {
        let error = error(&status);
        assert_eq!(error.reason, Reason::InvalidRequest);
        error.metadata["field"].clone()
    };
    let key = client.put("people", "", "v").await.unwrap_err();
    assert_eq!(field(key), "key");
    let key = client.get("people", &"k".repeat(2049)).await.unwrap_err();
    assert_eq!(field(key), "key");
    let value = "v".repeat(MAX_VALUE_BYTES + 1);
    let value = client.put("people", "k", &value).await.unwrap_err();
    assert_eq!(field(value), "value");
    let table = client.put("no table", "k", "v").await.unwrap_err();
    assert_eq!(field(table), "table");
    let item = v1::PutRequest {
        table: "people".to_owned(),
        key: "k".into(),
        value: "v".repeat(100 * 1024).into(),
        request_id: None,
        expires: 0,
        condition: None,
    };
    let batch = |items: usize| {
        let items = vec![item.clone(); items];
        let mut client = client.key_value();
        async move { client.batch_put(v1::BatchPutRequest { items }).await }
    };
    assert_eq!(field(batch(0).await.unwrap_err()), "items");
    assert_eq!(field(batch(41).await.unwrap_err()), "items");
    assert_eq!(field(batch(170).await.unwrap_err()), "message");
}

#[tokio::test]
async fn a_scan_returns_each_item_once_over_all_shards_segments_and_page_sizes() {
    let cluster = Cluster::start(3).await;
    let client = cluster.router().await;
    client.create("people", 5).await.unwrap();
    let mut expected = BTreeSet::new();
    for number in 0..40 {
        let key = format!("k{number}");
        client.put("people", &key, "v").await.unwrap();
        expected.insert(key);
    }
    let scan = async |request: v1::ScanRequest| {
        let mut key_value = client.key_value();
        let answer = key_value.scan(within(20 * SECOND, request)).await;
        answer.map(tonic::Response::into_inner)
    };
    for (limit, total_segments) in [(0, 0), (1, 0), (7, 3), (40, 1)] {
        let mut found = Vec::new();
        for segment in 0..total_segments.max(1) {
            let mut request = v1::ScanRequest {
                table: "people".to_owned(),
                limit,
                consistent: true,
                segment,
                total_segments,
                ..v1::ScanRequest::default()
            };
            loop {
                let page = scan(request.clone()).await.unwrap();
                let keys = page.items.iter().map(|item| item.key.to_vec());
                found.extend(keys.map(|key| String::from_utf8(key).unwrap()));
                let full = limit > 0 && page.items.len() == limit as usize;
                assert_eq!(
                    full,
                    !page.next.is_empty(),
                    "only the last page is not full"
                );
                if page.next.is_empty() {
                    break;
                }
                request.after = page.next;
            }
        }
        assert_eq!(found.len(), expected.len());
        assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), expected);
    }
    let wrong = v1::ScanRequest {
        table: "people".to_owned(),
        segment: 3,
        total_segments: 3,
        ..v1::ScanRequest::default()
    };
    assert_eq!(reason(scan(wrong).await), Reason::InvalidRequest);
}
