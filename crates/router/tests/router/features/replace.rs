//! `ReplaceItem` and `PatchItem`, alone and in a `BatchReplaceItem`

use std::sync::Arc;

use model::Command;

use super::insert::outcomes;
use super::*;
use crate::support::now_millis;
use crate::support::relay::{Fate, Relay};

const KEY: &str = "p=a s=a";
const BAD: Option<&str> = Some("p=a s=a v=bad");
const GOOD: Option<&str> = Some("p=a s=a v=good");
const LATER: Option<&str> = Some("p=a s=a v=later");

/// Stores this item, or none.
async fn store(router: &Client, stored: Option<&str>) {
    let body = json!({"TableName": TABLE, "Key": item(KEY), "Item": stored.map(item)});
    let request = DynamodbRequest {
        operation: stored.map_or("DeleteItem", |_| "PutItem").to_owned(),
        body: body.to_string().into(),
    };
    router.key_value().dynamodb(request).await.unwrap();
}

impl Things {
    async fn replacement(&self, expected: Option<&str>, wanted: Option<&str>) -> Value {
        let id = self.describe().await["TableId"].take();
        json!({"TableId": id, "Key": item(KEY), "ExpectedItem": expected.map(item), "Item": wanted.map(item)})
    }

    /// A patch that makes `v` good. `unchanged` more paths are absent from both images.
    async fn patch(&self, unchanged: usize) -> Value {
        let more = (0..unchanged).map(|it| format!("absent{it}"));
        let paths = json!({"Paths": more.chain(["v".to_owned()]).collect::<Vec<_>>()});
        merged(self.replacement(BAD, GOOD).await, &paths)
    }

    async fn replaced_item(&self) -> Option<String> {
        let request = json!({"Key": item(KEY), "ConsistentRead": true});
        self.call("GetItem", request).await.get("Item").map(text)
    }
}

#[tokio::test]
async fn the_stored_item_decides_the_outcome_and_a_dry_run_writes_nothing() {
    let things = Things::start("", json!({})).await;
    for case @ (stored, expected, wanted, overwrites, outcome) in [
        (BAD, BAD, GOOD, false, "REPLACED"),
        (BAD, BAD, None, false, "REPLACED"),
        (None, None, GOOD, false, "REPLACED"),
        (GOOD, BAD, GOOD, false, "UNCHANGED"),
        (None, BAD, None, false, "UNCHANGED"),
        (LATER, BAD, GOOD, false, "CONFLICT"),
        (LATER, None, GOOD, false, "CONFLICT"),
        (None, BAD, GOOD, false, "CONFLICT"),
        (Some(KEY), BAD, None, false, "CONFLICT"),
        (Some("p=a s=a v=bad w=more"), BAD, GOOD, false, "CONFLICT"),
        (LATER, BAD, GOOD, true, "REPLACED"),
        (GOOD, BAD, GOOD, true, "UNCHANGED"),
    ] {
        store(&things.router, stored).await;
        for is_dry in [true, false] {
            let flags = json!({"Overwrite": overwrites, "DryRun": is_dry});
            let request = merged(things.replacement(expected, wanted).await, &flags);
            assert_eq!(
                things.call("ReplaceItem", request).await["Outcome"],
                outcome,
                "{case:?}"
            );
            let left = if is_dry || outcome == "CONFLICT" {
                stored
            } else {
                wanted
            };
            assert_eq!(things.replaced_item().await.as_deref(), left, "{case:?}");
        }
    }
}

#[tokio::test]
async fn values_are_compared_and_not_their_text() {
    let things = Things::start("", json!({})).await;
    // Updates build the item in another order than a put.
    for (name, value) in [
        ("t", json!({"SS": ["b"]})),
        ("t", json!({"SS": ["a"]})),
        ("n", json!({"N": "7.5"})),
        ("n", json!({"N": "2.5"})),
        ("m", json!({"NS": ["10", "2"]})),
    ] {
        let update = json!({"Key": item(KEY), "AttributeUpdates": {name: {"Action": "ADD", "Value": value}}});
        things.call("UpdateItem", update).await;
    }
    let same = json!({"m": {"NS": ["2.0", "1e1"]}, "n": {"N": "0.10E2"}, "t": {"SS": ["b", "a"]}});
    let mut request = things.replacement(None, GOOD).await;
    request["ExpectedItem"] = merged(item(KEY), &same);
    assert_eq!(
        things.call("ReplaceItem", request).await["Outcome"],
        "REPLACED"
    );
}

#[tokio::test]
async fn a_request_that_does_not_fit_the_table_is_refused() {
    let things = Things::start("", json!({})).await;
    store(&things.router, BAD).await;
    let too_large = format!("{KEY} v={}", "x".repeat(model::limits::MAX_ITEM_BYTES));
    for (member, value, problem) in [
        ("TableId", json!("other"), "another TableId"),
        ("Key", item("p=a s=b"), "the same key"),
        ("Item", item("p=b s=a"), "the same key"),
        ("ExpectedItem", item("p=a s=b"), "the same key"),
        ("Key", item("p=a"), "key"),
        ("Item", item(&too_large), "maximum allowed size"),
    ] {
        let mut request = things.replacement(BAD, GOOD).await;
        request[member] = value;
        things.refuses("ReplaceItem", request, problem).await;
    }
    assert_eq!(things.replaced_item().await.as_deref(), BAD);
}

#[tokio::test]
async fn a_write_between_the_read_and_the_write_survives() {
    let things = Things::start("", json!({})).await;
    let mut options = things.cluster.options();
    options.environment.network = Arc::new(Relay::default());
    let other = Client::start(options).await;
    let relay = &things.cluster.relay;
    for (stored, wanted, later) in [
        (BAD, GOOD, LATER),
        (BAD, None, LATER),
        (None, GOOD, LATER),
        (BAD, GOOD, None),
    ] {
        store(&other, stored).await;
        let request = things.replacement(stored, wanted).await;
        let held = relay.record(|it| matches!(it, Command::Write { .. }), Fate::Hold);
        let overtake = async {
            eventually("the write is on its way", async || !held.lock().is_empty()).await;
            store(&other, later).await;
            relay.pass_all();
        };
        let (answer, ()) = tokio::join!(things.attempt("ReplaceItem", request), overtake);
        assert_eq!(
            things.replaced_item().await.as_deref(),
            later,
            "a later write is lost"
        );
        let refusal = answer.unwrap_err();
        assert!(refusal.contains("condition"), "{refusal}");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_write_without_its_condition_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("ReplaceWithoutCondition"),
        a_write_between_the_read_and_the_write_survives,
        "a later write is lost",
    );
}

#[tokio::test]
async fn a_patch_compares_and_writes_only_its_paths() {
    let things = Things::start("", json!({})).await;
    let busy = Some("p=a s=a v=bad w=sold");
    let mended = Some("p=a s=a v=good w=sold");
    // With many paths, the router reads first.
    for unchanged in [0, 200] {
        for (stored, more, outcome, left) in [
            (busy, json!({}), "REPLACED", mended),
            (busy, json!({"DryRun": true}), "REPLACED", busy),
            (busy, json!({"Paths": null}), "REPLACED", mended),
            (mended, json!({}), "UNCHANGED", mended),
            (LATER, json!({}), "CONFLICT", LATER),
            (LATER, json!({"Overwrite": true}), "REPLACED", GOOD),
            (None, json!({"Overwrite": true}), "CONFLICT", None),
            (busy, json!({"CheckedPaths": ["w"]}), "CONFLICT", busy),
            (busy, json!({"Condition": "w = 'open'"}), "CONFLICT", busy),
            (busy, json!({"Condition": "w = 'sold'"}), "REPLACED", mended),
        ] {
            store(&things.router, stored).await;
            let request = merged(things.patch(unchanged).await, &more);
            let response = things.call("PatchItem", request).await;
            let found = things.replaced_item().await;
            assert_eq!(found.as_deref(), left, "a wrong item after {more}");
            assert_eq!(response, json!({"Outcome": outcome}), "{stored:?} {more}");
        }
    }
    for (member, value, problem) in [
        ("TableId", json!("other"), "another TableId"),
        ("Paths", json!(["s"]), "part of the key"),
        ("Paths", json!(["v[0]"]), "a list is a single value"),
        ("Paths", json!([]), "length"),
        ("Paths", json!(vec!["v"; 4097]), "at most 4096 paths"),
        ("CheckedPaths", json!(vec!["v"; 4097]), "at most 4096 paths"),
        ("Paths", json!(vec!["v".repeat(50_000); 3]), "131072 bytes"),
        (
            "ExpectedItem",
            json!({"v": {"L": vec![json!({"M": {}}); 205_000]}}),
            "maximum allowed size",
        ),
        ("Condition", json!("v ="), "well formed"),
        (
            "RequestId",
            json!({"Token": "x", "IssuedAtMillis": 1}),
            "hexadecimal",
        ),
    ] {
        let mut request = things.patch(0).await;
        request[member] = value;
        things.refuses("PatchItem", request, problem).await;
    }
}

#[tokio::test]
async fn an_item_may_keep_a_value_that_an_index_has_left_out_but_gets_none() {
    let things = Things::start("", json!({})).await;
    let [bad, good] = ["g= p=a s=a v=bad", "g= p=a s=a v=good"].map(Some);
    store(&things.router, bad).await;
    let create = json!({"Create": index("late", "g", "", "ALL")});
    things.change_index("g", create).await;
    things.until_active(TABLE).await;
    for (operation, request, left) in [
        ("ReplaceItem", things.replacement(bad, good).await, good),
        ("ReplaceItem", things.replacement(good, bad).await, bad),
        ("PatchItem", things.patch(200).await, good),
    ] {
        for is_dry in [true, false] {
            let request = merged(request.clone(), &json!({"DryRun": is_dry}));
            assert_eq!(things.call(operation, request).await["Outcome"], "REPLACED");
        }
        assert_eq!(things.replaced_item().await.as_deref(), left);
    }
    for stored in [GOOD, None] {
        store(&things.router, stored).await;
        let request = things.replacement(stored, good).await;
        things
            .refuses("ReplaceItem", request, "IndexName: late")
            .await;
    }
}

#[tokio::test]
async fn a_write_to_another_attribute_does_not_hold_up_a_patch() {
    let things = Things::start("", json!({})).await;
    let mut options = things.cluster.options();
    options.environment.network = Arc::new(Relay::default());
    let other = Client::start(options).await;
    let relay = &things.cluster.relay;
    store(&other, BAD).await;
    let request = things.patch(0).await;
    let held = relay.record(|it| matches!(it, Command::Write { .. }), Fate::Hold);
    let overtake = async {
        eventually("the write is on its way", async || !held.lock().is_empty()).await;
        store(&other, Some("p=a s=a v=bad w=sold")).await;
        relay.pass_all();
    };
    tokio::join!(things.call("PatchItem", request), overtake);
    assert_eq!(
        things.replaced_item().await.unwrap(),
        "p=a s=a v=good w=sold"
    );
}

#[tokio::test]
async fn each_entry_of_a_batch_gets_its_own_result() {
    let things = Things::start("", json!({})).await;
    let table_id = things.describe().await["TableId"].take();
    let patch = json!({"Paths": ["v"]});
    let dry_run = json!({"DryRun": true});
    let of_other_table = json!({"TableId": "other"});
    let cases = [
        // The operation, more members, the stored value, the outcome, and the value that is left.
        ("PatchItem", &patch, "bad", "REPLACED", "good"),
        ("PatchItem", &patch, "later", "CONFLICT", "later"),
        (
            "PatchItem",
            &json!({"Paths": ["s"]}),
            "bad",
            "REFUSED",
            "bad",
        ),
        ("PatchItem", &json!({"Paths": 1}), "bad", "REFUSED", "bad"),
        ("PatchItem", &patch, "good", "UNCHANGED", "good"),
        ("PatchItem", &json!({}), "bad", "REPLACED", "good"),
        ("ReplaceItem", &of_other_table, "bad", "REFUSED", "bad"),
        ("ReplaceItem", &json!({}), "later", "CONFLICT", "later"),
        ("ReplaceItem", &dry_run, "bad", "REPLACED", "bad"),
        ("InsertItem", &dry_run, "bad", "REFUSED", "bad"),
        ("PutItem", &json!({}), "bad", "REFUSED", "bad"),
        ("ReplaceItem", &json!({}), "bad", "REPLACED", "good"),
    ];
    let image = |number: usize, value: &str| format!("p=a s={number:02} v={value}");
    let mut entries = Vec::new();
    let mut expected = Vec::new();
    let mut left = Vec::new();
    for (number, &(operation, more, stored, outcome, value)) in cases.iter().enumerate() {
        things.put(&image(number, stored)).await;
        let request = json!({
            "TableId": table_id, "Key": item(&format!("p=a s={number:02}")),
            "ExpectedItem": item(&image(number, "bad")), "Item": item(&image(number, "good")),
        });
        entries.push(json!({operation: merged(request, more)}));
        expected.push(outcome);
        left.push(image(number, value));
    }
    // It would change the item of the first entry, whichever came first.
    let delete = json!({"TableId": table_id, "Key": item("p=a s=00"), "Overwrite": true});
    entries.push(json!({"ReplaceItem": delete}));
    expected.push("UNPROCESSED");

    let response = things
        .call("BatchReplaceItem", json!({"Entries": entries}))
        .await;
    assert_eq!(outcomes(&response), json!(expected));
    let scan = json!({"ConsistentRead": true});
    assert_eq!(things.read("Scan", scan).await.unwrap(), left);
}

#[tokio::test]
async fn a_repetition_gets_the_outcome_of_the_first_attempt() {
    let things = Things::start("", json!({})).await;
    let mut token = 0;
    for (operation, request) in [
        ("ReplaceItem", things.replacement(BAD, GOOD).await),
        ("PatchItem", things.patch(0).await),
        ("PatchItem", things.patch(200).await),
    ] {
        for (is_first_sent, meanwhile, outcome) in [
            (true, BAD, "REPLACED"),
            (true, GOOD, "REPLACED"),
            (true, LATER, "REPLACED"),
            (false, GOOD, "UNCHANGED"),
            (false, LATER, "CONFLICT"),
        ] {
            store(&things.router, BAD).await;
            token += 1;
            let id = json!({"Token": format!("{token:032x}"), "IssuedAtMillis": now_millis()});
            let first = merged(request.clone(), &json!({"RequestId": id}));
            if is_first_sent {
                // An identity holds across batches and single calls.
                let entries = json!({"Entries": [{operation: first}]});
                things.call("BatchReplaceItem", entries).await;
            }
            store(&things.router, meanwhile).await;
            let mut second = first.clone();
            second["RequestId"]["IsRepeated"] = true.into();
            let response = things.call(operation, second).await;
            assert_eq!(
                things.replaced_item().await.as_deref(),
                meanwhile,
                "applied twice"
            );
            assert_eq!(response["Outcome"], outcome, "{operation} {meanwhile:?}");
            assert!(response["NowMillis"].is_u64());

            // The first attempt may arrive last.
            store(&things.router, BAD).await;
            let _ = things.attempt(operation, first).await;
            assert_eq!(things.replaced_item().await.as_deref(), BAD, "applied late");
        }
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_patch_without_its_condition_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("PatchWithoutCondition"),
        a_patch_compares_and_writes_only_its_paths,
        "a wrong item",
    );
}

#[cfg(feature = "mutants")]
#[test]
fn a_write_without_its_identity_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("ReplaceWithoutIdentity"),
        a_repetition_gets_the_outcome_of_the_first_attempt,
        "applied twice",
    );
}
