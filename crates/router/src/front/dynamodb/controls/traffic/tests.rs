use std::time::Duration;

use ::dynamodb::json::Json;
use ::dynamodb::table::CreateTable;
use ::dynamodb::{OperationName as Op, Region};
use bytes::Bytes;
use items::EncodedItem;
use model::{Consistency, Key, Table, TableId};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::super::RoughEffects;
use super::buckets::{Buckets, account};
use super::calls::{Call, Calls, MAX_CALLS, MAX_REQUEST_BYTES, Request};
use super::images::{Images, MAX_IMAGES};
use super::plan::{Access, Cut, Part, Plan, Subject};
use super::report::{Cause, Event, Line, MAX_LINES, Report};
use super::rough::{ERROR_DISTANCE, Rough};
use super::rules::{MAX_RULES, Rule, Rules};
use super::{Members, Refusal};

const EVENTUAL: Access = Access::Get(Consistency::Eventual);

/// It has 2 read units and 1 write unit. Its index `by_x` has 1 of each.
fn table(name: &str) -> Table {
    let units = |read| json!({"ReadCapacityUnits": read, "WriteCapacityUnits": 1});
    let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
    let attributes = ["id", "x"].map(|it| json!({"AttributeName": it, "AttributeType": "S"}));
    let request = json!({
        "TableName": name, "KeySchema": key("id"), "AttributeDefinitions": attributes,
        "ProvisionedThroughput": units(2),
        "GlobalSecondaryIndexes": [{
            "IndexName": "by_x", "KeySchema": key("x"), "Projection": {"ProjectionType": "ALL"},
            "ProvisionedThroughput": units(1),
        }],
    });
    let request = request.to_string();
    let new = CreateTable::parse(&Json::parse(request.as_bytes()).unwrap(), 0).unwrap();
    let mut table = Table::new(TableId(name.len() as u64), new.name, Vec::new());
    (table.settings, table.features) = (new.settings, new.features);
    table
}

fn keys(count: usize) -> Vec<Key> {
    let key = |number: usize| Key {
        partition: number.to_string().into(),
        sort: Bytes::new(),
    };
    (0..count).map(key).collect()
}

fn parts<'a>(table: &'a Table, keys: &'a [Key], access: Access) -> Vec<Part<'a>> {
    keys.iter()
        .map(|key| Part::item(table, key, access))
        .collect()
}

fn subject<'a>(operation: Op, parts: &'a [Part<'a>]) -> Subject<'a> {
    Subject {
        operation,
        region: Region::default(),
        body: b"{}",
        tables: &[],
        parts,
        limit: None,
        is_later_page: false,
    }
}

fn rule(rule: &Value) -> Result<Rule, Refusal> {
    Rule::parse(Members::parse(rule.to_string().as_bytes())?)
}

fn rules(all: &[Value]) -> Rules {
    let mut rules = Rules::default();
    for it in all {
        rules.add(rule(it).unwrap()).unwrap();
    }
    rules
}

fn plan(subject: Subject<'_>, decide: impl FnOnce(Subject<'_>, &mut Plan)) -> Plan {
    let mut plan = Plan::default();
    decide(subject, &mut plan);
    plan.refuse_if_needed(subject);
    plan
}

fn withheld(plan: &Plan) -> Vec<usize> {
    let mut positions: Vec<_> = plan.withheld.iter().map(|it| it.0).collect();
    positions.sort_unstable();
    positions
}

fn refusal(plan: &Plan) -> Value {
    serde_json::from_slice(&plan.refusal.as_ref().unwrap().body()).unwrap()
}

#[test]
fn a_wrong_rule_is_refused_with_its_member() {
    for (wrong, member) in [
        (json!({}), "effect"),
        (json!({"effect": "explode"}), "effect"),
        (json!({"effect": "fail", "tabel": "orders"}), "tabel"),
        (json!({"effect": "fail", "count": 2}), "count"),
        (json!({"effect": "fail", "times": -1}), "times"),
        (json!({"effect": "fail", "skip": "1"}), "skip"),
        (json!({"effect": "fail", "table": "a b"}), "table"),
        (
            json!({"effect": "fail", "operation": "putitem"}),
            "operation",
        ),
        (
            json!({"effect": "fail", "operation": "ListTables", "table": "t"}),
            "table",
        ),
        (
            json!({"effect": "fail", "operation": "PutItem", "index": "i"}),
            "index",
        ),
        (
            json!({"effect": "fail", "operation": "Restore*", "table": "*"}),
            "table",
        ),
        (json!({"effect": "stale", "index": "i"}), "index"),
        (json!({"effect": "conflict", "index": "i"}), "index"),
        (
            json!({"effect": "unprocessed", "operation": "Put*"}),
            "operation",
        ),
        (json!({"effect": "short-page", "count": 0}), "count"),
        (json!({"effect": "delay"}), "milliseconds"),
        (
            json!({"effect": "delay", "milliseconds": 600_001}),
            "milliseconds",
        ),
        (json!({"effect": "throttle", "error": "Oops"}), "error"),
        (json!({"effect": "lose-answer", "close": 1}), "close"),
    ] {
        let Refusal { status, message } = rule(&wrong).unwrap_err();
        assert_eq!(status, 400);
        assert!(
            message.contains(&format!("`{member}`")),
            "{wrong}: {message}"
        );
    }
    let fail = json!({"effect": "fail", "table": null});
    let mut full = rules(&vec![fail.clone(); MAX_RULES]);
    assert!(full.add(rule(&fail).unwrap()).is_err());
}

#[test]
fn the_first_rule_wins_that_fits_and_neither_skips_nor_is_used_up() {
    let (orders, keys) = (table("orders"), keys(1));
    let put = parts(&orders, &keys, Access::Write);
    let mut rules = rules(&[
        json!({"effect": "conflict", "table": "users"}),
        json!({"effect": "fail", "table": "ord*", "skip": 2, "times": 2}),
        json!({"effect": "throttle", "operation": "*Item"}),
        json!({"effect": "delay", "milliseconds": 1, "skip": 1, "times": 0}),
    ]);
    let mut next = || {
        plan(subject(Op::PutItem, &put), |it, plan| {
            rules.decide(it, plan);
        })
        .fault
    };
    let faults: Vec<_> = (0..6).map(|_| next().unwrap_or("-")).collect();
    assert_eq!(faults, ["throttle", "-", "fail", "fail", "delay", "delay"]);
    let hits: Vec<_> = rules.show().iter().map(|it| it["hits"].clone()).collect();
    assert_eq!(hits, [0, 2, 1, 2]);
}

#[test]
fn a_rule_fits_only_requests_that_can_have_its_effect() {
    let (orders, keys) = (table("orders"), keys(1));
    let item = |access| Some(Part::item(&orders, &keys[0], access));
    let page = |index| {
        Some(Part::many(
            &orders,
            index,
            Access::Page(Consistency::Eventual),
        ))
    };
    let strong = Access::Get(Consistency::Strong);
    for (rule, operation, part, fits) in [
        (
            json!({"effect": "stale"}),
            Op::GetItem,
            item(EVENTUAL),
            true,
        ),
        (json!({"effect": "stale"}), Op::GetItem, item(strong), false),
        (json!({"effect": "stale"}), Op::Query, page(None), false),
        (
            json!({"effect": "conflict"}),
            Op::TransactGetItems,
            item(strong),
            true,
        ),
        (
            json!({"effect": "conflict"}),
            Op::ExecuteStatement,
            page(None),
            false,
        ),
        (
            json!({"effect": "short-page"}),
            Op::ExecuteStatement,
            item(Access::Write),
            false,
        ),
        (
            json!({"effect": "lose-answer"}),
            Op::GetItem,
            item(EVENTUAL),
            false,
        ),
        (
            json!({"effect": "lose-answer", "operation": "*"}),
            Op::GetItem,
            item(EVENTUAL),
            true,
        ),
        (
            json!({"effect": "fail", "index": "*"}),
            Op::Query,
            page(None),
            false,
        ),
        (
            json!({"effect": "fail", "index": "by_*"}),
            Op::Query,
            page(Some("by_x")),
            true,
        ),
        (json!({"effect": "fail"}), Op::DescribeTable, None, false),
        (
            json!({"effect": "fail", "operation": "Describe*"}),
            Op::DescribeTable,
            None,
            true,
        ),
    ] {
        let mut rules = rules(std::slice::from_ref(&rule));
        let subject = subject(operation, part.as_slice());
        let plan = plan(subject, |it, plan| rules.decide(it, plan));
        assert_eq!(plan.fault.is_some(), fits, "{rule} {operation:?}");
    }
}

#[test]
fn a_batch_gets_back_its_last_fitting_parts_but_never_all() {
    let (orders, users, keys) = (table("orders"), table("users"), keys(3));
    let both = [&orders, &users]
        .map(|it| parts(it, &keys, Access::Write))
        .concat();
    let decide = |rule, parts: &[Part<'_>]| {
        let subject = subject(Op::BatchWriteItem, parts);
        plan(subject, |it, plan| rules(&[rule]).decide(it, plan))
    };
    let last = |count: u32, table| json!({"effect": "unprocessed", "count": count, "table": table});
    assert_eq!(withheld(&decide(last(2, "*"), &both)), [4, 5]);
    assert_eq!(withheld(&decide(last(9, "orders"), &both)), [0, 1, 2]);
    assert_eq!(withheld(&decide(last(9, "*"), &both)), [1, 2, 3, 4, 5]);
    let alone = refusal(&decide(last(1, "*"), &both[..1]));
    let reason = json!({
        "reason": "TableWriteProvisionedThroughputExceeded",
        "resource": "arn:aws:dynamodb:local:000000000000:table/orders",
    });
    assert_eq!(alone["ThrottlingReasons"], json!([reason]));
}

#[test]
fn rough_errors_are_rare_repeat_with_the_seed_and_spare_the_next_attempt() {
    let (orders, keys) = (table("orders"), keys(1));
    let put = parts(&orders, &keys, Access::Write);
    let errors = |seed, bodies: u64| {
        let mut rough = Rough::new(seed, None);
        let is_refused = |number: &u64| {
            let body = &(number % bodies).to_le_bytes();
            let subject = Subject {
                body,
                ..subject(Op::PutItem, &put)
            };
            plan(subject, |it, plan| rough.decide(it, plan))
                .refusal
                .is_some()
        };
        (1..5000).filter(is_refused).collect::<Vec<_>>()
    };
    for seed in 0..20 {
        let found = errors(seed, 60);
        assert!(found.len() > 30 && found[0] >= ERROR_DISTANCE);
        let mut distances = found.windows(2).map(|it| it[1] - it[0]);
        // The same body comes again after 60 requests.
        assert!(distances.all(|it| it >= ERROR_DISTANCE && it != 60));
        assert_eq!(found, errors(seed, 60));
        assert_ne!(found, errors(seed + 1, 60));
    }
}

#[test]
fn rough_leaves_one_part_of_a_batch_unless_it_repeats_such_a_part() {
    let (orders, keys) = (table("orders"), keys(5));
    let (all, mut rough) = (parts(&orders, &keys, Access::Write), Rough::new(1, None));
    let mut send = |parts: &[Part<'_>]| {
        let subject = subject(Op::BatchWriteItem, parts);
        withheld(&plan(subject, |it, plan| rough.decide(it, plan)))
    };
    assert_eq!(send(&all[4..]), [0; 0]);
    let left = send(&all[..3]);
    assert_eq!(left.len(), 1);
    assert_eq!(send(&[all[left[0]], all[3]]), [0; 0]);
    assert_eq!(send(&all).len(), 1);
}

#[test]
fn a_rule_and_rough_leave_a_part_of_a_batch_of_replacements_unprocessed() {
    let (orders, keys) = (table("orders"), keys(3));
    let all = parts(&orders, &keys, Access::Write);
    let batch = subject(Op::BatchReplaceItem, &all);
    let mut rules = rules(&[json!({"effect": "unprocessed", "operation": "BatchReplaceItem"})]);
    let by_rule = plan(batch, |it, plan| rules.decide(it, plan));
    assert_eq!(withheld(&by_rule), [2]);
    let by_rough = plan(batch, |it, plan| Rough::new(1, None).decide(it, plan));
    assert_eq!(withheld(&by_rough).len(), 1);
}

#[test]
fn rough_cuts_each_first_page_of_two_items_unless_its_limit_is_small() {
    let orders = table("orders");
    let page = [Part::many(&orders, None, Access::Page(Consistency::Strong))];
    let cuts = |limit, is_later_page| {
        let subject = Subject {
            limit,
            is_later_page,
            ..subject(Op::Scan, &page)
        };
        let cut = |seed| plan(subject, |it, plan| Rough::new(seed, None).decide(it, plan)).cut;
        (0..60).filter_map(cut).count()
    };
    assert_eq!(
        [None, Some(3), Some(2), Some(1)].map(|it| cuts(it, false)),
        [60, 60, 0, 0]
    );
    assert!((1..60).contains(&cuts(None, true)));
    for (scanned, draw) in (0..9).flat_map(|it| (0..9).map(move |draw| (it, draw))) {
        for least in [1, 2] {
            let length = Cut { draw, least }.length(scanned);
            assert!(length.map_or(scanned <= least, |it| (least..scanned).contains(&it)));
        }
    }
}

#[test]
fn chosen_effects_follow_the_name_of_the_test_or_else_its_keys() {
    let (orders, keys) = (table("orders"), keys(20));
    let choices = |test: Option<&str>, key: usize| {
        let mut rough = Rough::new(1, "all".parse().ok()).restarted(test);
        let get = parts(&orders, &keys[key..=key], EVENTUAL);
        let next = |_| {
            plan(subject(Op::GetItem, &get), |it, plan| {
                rough.decide(it, plan);
            })
        };
        let plans = (0..30).map(next);
        plans
            .map(|it| (it.refusal.is_some(), it.stale.is_some()))
            .collect::<Vec<_>>()
    };
    assert_eq!(choices(Some("a"), 0), choices(Some("a"), 1));
    assert_ne!(choices(Some("a"), 0), choices(Some("b"), 0));
    assert_eq!(choices(None, 0), choices(None, 0));
    assert_ne!(choices(None, 0), choices(None, 1));
    let errors = (0..20).map(|key| choices(None, key).iter().filter(|it| it.0).count());
    assert_eq!(errors.max(), Some(1));
}

#[test]
fn only_the_chosen_effect_happens() {
    let (orders, keys) = (table("orders"), keys(3));
    let [gets, puts] = [EVENTUAL, Access::Write].map(|it| parts(&orders, &keys, it));
    let page = [Part::many(
        &orders,
        None,
        Access::Page(Consistency::Eventual),
    )];
    let (scan, limit) = (subject(Op::Scan, &page), Some(9));
    let requests = [
        subject(Op::BatchGetItem, &gets),
        subject(Op::BatchExecuteStatement, &puts),
        Subject { limit, ..scan },
        scan,
    ];
    for name in "all,no-index-lag".parse::<RoughEffects>().unwrap().names() {
        let (mut rough, mut seen) = (Rough::new(1, name.parse().ok()), Vec::new());
        for &request in requests.iter().cycle().take(2000) {
            let plan = plan(request, |it, plan| rough.decide(it, plan));
            seen.extend(plan.fault);
            seen.extend(plan.stale.map(|_| "stale"));
            seen.extend(plan.reversal.map(|_| "reorder"));
            seen.extend(plan.late_expiry.map(|_| "late-expiry"));
            seen.extend(
                plan.cut
                    .map(|_| request.limit.map_or("short-page", |_| "short-limit")),
            );
            seen.extend(rough.repeats_records().map(|_| "repeated-records"));
        }
        seen.dedup();
        assert_eq!(seen, [name]);
    }
}

#[test]
fn a_report_keeps_the_newest_line_of_each_kind() {
    let mut report = Report::default();
    for number in 0..=MAX_LINES {
        report.add(
            Line::new(Cause::Rule(1), &number.to_string(), &Event::Failed),
            None,
        );
        report.add(
            Line::new(Cause::Rough(7), "it", &Event::Unprocessed(number)),
            None,
        );
    }
    let lines = report.show("effects");
    assert_eq!(
        (lines.len(), &*lines[0]),
        (MAX_LINES + 1, "Earlier effects: 2.")
    );
    let last = &lines[MAX_LINES];
    assert!(last.starts_with("rough 7: it left 20 items") && last.ends_with("(20 more like this)"));
}

#[test]
fn a_bucket_holds_300_seconds_and_an_empty_index_holds_up_writes() {
    let (orders, keys, start) = (table("orders"), keys(25), Instant::now());
    let (writes, reads) = (
        parts(&orders, &keys, Access::Write),
        parts(&orders, &keys, EVENTUAL),
    );
    let mut buckets = Buckets::default();
    let send = |buckets: &mut Buckets, operation, parts: &[Part<'_>], seconds| {
        let now = start + Duration::from_secs(seconds);
        plan(subject(operation, parts), |it, plan| {
            drop(buckets.decide(it, plan, now));
        })
    };
    for _ in 0..12 {
        assert_eq!(
            send(&mut buckets, Op::BatchWriteItem, &writes, 0).fault,
            None
        );
    }
    assert!(
        send(&mut buckets, Op::BatchWriteItem, &writes, 0)
            .refusal
            .is_some()
    );
    assert_eq!(send(&mut buckets, Op::BatchGetItem, &reads, 0).fault, None);
    assert_eq!(
        withheld(&send(&mut buckets, Op::BatchWriteItem, &writes, 23)),
        [23, 24]
    );
    let canceled = refusal(&send(
        &mut buckets,
        Op::TransactWriteItems,
        &writes[..2],
        26,
    ));
    let codes = [0, 1].map(|it| canceled["CancellationReasons"][it]["Code"].clone());
    assert_eq!(codes, ["None", "ProvisionedThroughputExceeded"]);

    let of_index = Part::many(&orders, Some("by_x"), Access::Write).resource();
    buckets.charge(&account(of_index), 400.0, start + Duration::from_secs(26));
    let held_up = refusal(&send(&mut buckets, Op::PutItem, &writes[..1], 100));
    assert_eq!(
        held_up["ThrottlingReasons"][0]["reason"],
        "IndexWriteProvisionedThroughputExceeded"
    );
    assert_eq!(
        send(&mut buckets, Op::PutItem, &writes[..1], 127).fault,
        None
    );
}

#[test]
fn an_old_image_is_shown_only_for_the_last_write_and_only_for_a_while() {
    let (keys, id, now) = (keys(MAX_IMAGES + 1), TableId(1), Instant::now());
    let (old, mut images) = (
        EncodedItem::from_bytes(Bytes::from("old")),
        Images::default(),
    );
    images.add((id, &keys[0]), Some(&old), 7, now);
    let read = |images: &Images, version, millis| {
        let (mut item, later) = (None, now + Duration::from_millis(millis));
        images.turn_back((id, &keys[0]), (&mut item, version), Cause::Rough(1), later);
        item.is_some()
    };
    assert_eq!(
        [(7, 1000), (7, 1001), (8, 0)].map(|it| read(&images, it.0, it.1)),
        [true, false, false]
    );
    for key in &keys[1..] {
        images.add((id, key), None, 1, now);
    }
    assert!(!read(&images, 7, 0));
}

#[test]
fn only_the_newest_calls_and_the_beginning_of_a_long_request_are_kept() {
    let long = json!({"ab": "é".repeat(MAX_REQUEST_BYTES)}).to_string();
    let mut calls = Calls::default();
    for body in std::iter::repeat_n(r#"{"n": 1}"#, MAX_CALLS + 1).chain([long.as_str()]) {
        let request = Request::new(body.as_bytes());
        calls.add(Call {
            request,
            ..Call::default()
        });
    }
    let shown: Value = serde_json::from_slice(&calls.show(usize::MAX)).unwrap();
    assert_eq!(shown["dropped"], 2);
    assert_eq!(shown["calls"][0]["request"], json!({"n": 1}));
    let cut = shown["calls"][MAX_CALLS - 1]["request"].as_str().unwrap();
    assert!(long.starts_with(cut.strip_suffix("...").unwrap()) && cut.len() < 2000);
}
