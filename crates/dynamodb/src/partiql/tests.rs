use std::ops::Bound;

use items::{EncodedItem, KeyAttribute, Kind};
use model::{Action, GlobalIndex, Index, Page, Projected, Table, TableId};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

use super::parser::MAX_NESTING;
use super::statement::MAX_LENGTH;
use super::*;
use crate::body::ItemJson;
use crate::json::Json;
use crate::key::tests::{hash_range, item};
use crate::request::{OnItems, Request};
use crate::{Error, OperationName, Region};

const ITEM: &str = r#"{"p":{"S":"a"},"c":{"S":"b"},"n":{"N":"5"},"s":{"S":"it's"},"z":{"NULL":true},
    "ns":{"NS":["1"]},"m":{"M":{"l":{"L":[{"N":"1"},{"N":"2"}]}}}}"#;
const KEY: &str = "p = 'a' AND c = 'b'";

/// The table `abc` with the key `p`, `c`. Its local index has the key `p`, `l`, and its global index
/// has `g`, `h`, `i`. They project only keys.
fn table() -> Table {
    let key = |name: &&str| KeyAttribute {
        name: (*name).to_owned(),
        kind: Kind::S,
    };
    let index = |name: &str, partition: &str, sort: &[&str]| Index {
        name: name.to_owned(),
        partition: vec![key(&partition)],
        sort: sort.iter().map(key).collect(),
        projected: Projected::Only(Vec::new()),
        vector: None,
    };
    let mut table = Table::new(TableId(1), "abc".parse().unwrap(), Vec::new());
    table.settings.schema = hash_range(Kind::S);
    table.features.local = vec![index("local", "p", &["l"])];
    table.features.global = vec![GlobalIndex {
        index: index("global", "g", &["h", "i"]),
        serving: Some(TableId(2)),
        building: None,
        is_damaged: false,
    }];
    table
}

/// Executes a request on a table in which each key has [`ITEM`], and each range is empty. Returns
/// the reads and the response. For a write, the response is the new item.
fn run(request: &Value) -> Result<(String, Value), Error> {
    run_on(request, false)
}

fn run_on(request: &Value, is_local: bool) -> Result<(String, Value), Error> {
    let (body, table) = (request.to_string(), table());
    let request = Json::parse(body.as_bytes())?;
    let execute = ExecuteStatement::parse_with(&request, is_local)?;
    let Some(mut selection) = execute.select(&table)? else {
        let schema = &table.settings.schema;
        let new = match execute.write(schema)?.write(schema)?.action {
            Action::Put(new) => Some(EncodedItem::from_bytes(new)),
            Action::Update(update) => {
                (update.apply(Some(&item(ITEM)), &mut 0)).map_err(Error::update_failed)?
            }
            _ => None,
        };
        return Ok((
            String::new(),
            serde_json::from_slice(&crate::body::to_json(&new.map(ItemJson))).unwrap(),
        ));
    };
    let mut reads = Vec::new();
    while let Some(read) = selection.next_read() {
        reads.push(describe(&read));
        match read {
            Read::Item(_) => selection.add_item(Some(item(ITEM)))?,
            Read::Page(_) => selection.add_page(Page::default()),
        }
    }
    let response = serde_json::from_slice(&execute.page_response(&selection, &table)?).unwrap();
    Ok((reads.join(" "), response))
}

/// `a=b` is a get, `a[b,c)` is a query, and `-` means backward.
fn describe(read: &Read) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace('\0', "");
    let scan = match read {
        Read::Item(key) => return format!("{}={}", text(&key.partition), text(&key.sort)),
        Read::Page(plan) => &plan.scan,
    };
    let Some(range) = &scan.partition else {
        return "scan".to_owned();
    };
    let start = match &range.sort.0 {
        Bound::Included(key) => format!("[{}", text(key)),
        Bound::Excluded(key) => format!("({}", text(key)),
        Bound::Unbounded => "(".to_owned(),
    };
    let end = match &range.sort.1 {
        Bound::Included(key) => format!("{}]", text(key)),
        Bound::Excluded(key) => format!("{})", text(key).replace('\u{1}', "+")),
        Bound::Unbounded => ")".to_owned(),
    };
    let direction = if scan.backward { "-" } else { "" };
    format!("{direction}{}{start},{end}", text(&range.key))
}

fn statement(text: &str) -> Result<(String, Value), Error> {
    run(&json!({ "Statement": text }))
}

#[test]
fn a_response_counts_the_items_read_only_if_the_request_asks() {
    let text = "SELECT * FROM abc WHERE p = 'a' AND c IN ['x', 'y'] AND n = 6";
    assert_eq!(statement(text).unwrap().1, json!({ "Items": [] }));
    let request = json!({ "Statement": text, "ReturnScannedCount": true });
    let (_, response) = run(&request).unwrap();
    assert_eq!(response, json!({ "Items": [], "ScannedCount": 2 }));
}

#[test]
fn the_where_clause_determines_the_reads() {
    for (rest, expected) in [
        ("", "scan"),
        ("WHERE c = 'b'", "scan"),
        ("WHERE p > 'a'", "scan"),
        ("WHERE p = 'a' OR n = 1", "scan"),
        ("WHERE NOT p = 'a'", "scan"),
        ("WHERE p = 'a'", "a(,)"),
        ("WHERE ('b' = c) AND (n = 1 AND 'a' = p)", "a=b"),
        ("WHERE p = 'a' AND (n = 1 OR n = 2)", "a(,)"),
        ("WHERE p = 'a' AND p = 'b'", ""),
        ("WHERE p = 'a' AND c > 'b' AND 'e' >= c", "a(b,e]"),
        ("WHERE p = 'a' AND c BETWEEN 'e' AND 'b'", ""),
        ("WHERE p = 'a' AND BEGINS_WITH(c, 'b') = true", "a[b,c)"),
        (
            "WHERE p IN ['b', 'a', 'b'] AND c IN ('x', 'y')",
            "a=x a=y b=x b=y",
        ),
        ("WHERE p = 'a' AND (c < 'b' OR c > 'b')", "a(,b) a(b,)"),
        ("WHERE p = 'a' AND (c <> 'b' OR c = 'x')", "a(,)"),
        (
            "WHERE p = 'a' AND (c < 'b' OR c > 'x') ORDER BY c DESC",
            "-a(x,) -a(,b)",
        ),
        (
            "WHERE p IN ['a', 'b'] AND c IN ['x', 'y'] ORDER BY p DESC",
            "b=x b=y a=x a=y",
        ),
        (
            "WHERE p IN ['a', 'b'] ORDER BY p ASC, c DESC",
            "-a(,) -b(,)",
        ),
        (".global WHERE g = 'a' AND h = 'b' AND i >= 'c'", "a[bc,b+)"),
        (".global WHERE g = 'a' AND (i = 'b' OR i = 'c')", "a[,)"),
        (".global WHERE g = 'a' ORDER BY h, i", "a[,)"),
        (
            ".global WHERE g = 'a' AND h = 'b' AND i >= 'c' ORDER BY i",
            "a[bc,b+)",
        ),
        (".global WHERE n = 1", "scan"),
        (".\"local\" WHERE p = 'a' AND l = 'b'", "a[b,b+)"),
    ] {
        let (reads, _) = statement(&format!("SELECT * FROM abc {rest}")).unwrap();
        assert_eq!(reads, expected, "{rest}");
    }
}

#[test]
fn conditions_have_two_values() {
    for (condition, holds) in [
        ("n = 5.0 AND n != 6 AND n <> -.5 AND n < 7e3", true),
        ("s = 'it''s' -- a comment", true),
        ("/* ? */ \"n\" BETWEEN 1 AND 5;", true),
        ("n NOT BETWEEN 1 AND 5", false),
        ("n NOT IN [1, 2]", true),
        ("NOT gone = 1", true),
        ("(n = 5 OR n = 1 AND n = 2)", true),
        ("gone IS MISSING AND z IS NOT MISSING AND z IS NULL", true),
        ("gone IS NULL", false),
        (
            "s IS string AND m IS NOT LIST AND attribute_type(ns, 'NS')",
            true,
        ),
        ("m.l[1] = 2 AND m['l'] = [1, 2] AND ns = <<1>>", true),
        ("contains(s, 't') AND Size(m.l) = 2", true),
        ("contains(s, 't') = false", false),
        ("size(n) <> 1", false),
        ("(n > 1) = (c = 'b') AND (n > 9) = (c = 'x')", true),
        ("((n > 1) = (n > 9) OR (n > 9) = (n > 1))", false),
        ("((n > 1) = (n > 9)) <> (n = 5)", true),
        ("(gone = (n > 9) OR (n > 1) = s)", false),
        ("gone <> (n > 9)", true),
        ("attribute_exists(n) AND attribute_not_exists(data)", true),
    ] {
        let (_, page) =
            statement(&format!("select * from abc where {KEY} and {condition}")).unwrap();
        assert_eq!(page["Items"] != json!([]), holds, "{condition}");
    }
}

#[test]
fn projections_are_flat() {
    for (columns, expected) in [
        ("n, gone", json!({"n": {"N": "5"}})),
        ("m.l[1], n.x", json!({"l[1]": {"N": "2"}})),
        ("gone", json!({})),
    ] {
        let (_, page) = statement(&format!("SELECT {columns} FROM abc WHERE {KEY}")).unwrap();
        assert_eq!(page, json!({"Items": [expected]}), "{columns}");
    }
}

#[test]
fn updates_change_the_item() {
    for (changes, name, expected) in [
        ("SET n = n + 2 - 1", "n", json!({"N": "6"})),
        (
            "SET x = 1 SET data = -1 REMOVE s",
            "data",
            json!({"N": "-1"}),
        ),
        ("REMOVE s, z SET x = 1", "z", Value::Null),
        ("SET x = if_not_exists(x, 1) + n", "x", json!({"N": "6"})),
        (
            "SET x = list_append([], ['a'])",
            "x",
            json!({"L": [{"S": "a"}]}),
        ),
        (
            "SET x = {'k': NULL}",
            "x",
            json!({"M": {"k": {"NULL": true}}}),
        ),
        (
            "SET ns = set_add(ns, <<2>>)",
            "ns",
            json!({"NS": ["1", "2"]}),
        ),
        ("SET ns = SET_DELETE(ns, <<1>>)", "ns", Value::Null),
    ] {
        for text in [
            format!("UPDATE abc {changes} WHERE {KEY}"),
            format!("FROM abc WHERE {KEY} {changes}"),
        ] {
            assert_eq!(statement(&text).unwrap().1[name], expected, "{text}");
        }
    }
}

#[test]
fn parameters_are_values_in_the_order_of_the_text() {
    let text = "x' OR ? --";
    let parameters = json!([{"S": "a"}, {"S": "b"}, {"S": text}, {"B": "AA=="}]);
    for statement in [
        "FROM abc WHERE p = ? AND c = ? SET x = [?, {'?': ?}]",
        "INSERT INTO abc VALUE {'p': ?, 'c': ?, 'x': [?, {'?': ?}]}",
    ] {
        let (_, new) = run(&json!({"Statement": statement, "Parameters": parameters})).unwrap();
        let expected = json!({"L": [{"S": text}, {"M": {"?": {"B": "AA=="}}}]});
        assert_eq!(new["x"], expected, "{statement}");
    }
}

#[test]
fn statements_that_break_a_rule_are_refused() {
    let many = |count: u32| {
        (0..count)
            .map(|it| format!("'{it}'"))
            .collect::<Vec<_>>()
            .join(",")
    };
    let too_many = format!("SELECT * FROM abc WHERE p IN [{0}] AND c IN [{0}]", many(8));
    let long_list = format!("SELECT * FROM abc WHERE n IN [{}]", many(101));
    let deep = format!("UPDATE abc SET x = {}1{}", "[".repeat(32), "]".repeat(32));
    let long = " ".repeat(MAX_LENGTH + 1);
    for (text, problem) in [
        ("", "greater than or equal to 1"),
        (long.as_str(), "less than or equal to 8192"),
        ("DROP TABLE abc", "processed: Expected data manipulation"),
        ("UPDATE abc WHERE p = 'a'", "Expected data manipulation"),
        (
            "SELECT * FROM abc LIMIT 1",
            "Unexpected token after expression",
        ),
        (
            "SELECT * FROM abc; DELETE FROM abc",
            "Unexpected token after",
        ),
        (
            "SELECT * FROM abc WHERE n < TRUE 1",
            "Unexpected token after",
        ),
        ("SELECT * FROM abc # no comment", "Unexpected term"),
        ("SELECT * FROM abc WHERE s = 'a", "Unterminated quotes"),
        ("SELECT * FROM abc /*", "Unterminated comment"),
        ("SELECT m.inner FROM abc", "Unexpected keyword"),
        (
            "SELECT COUNT(*) FROM abc",
            "Unexpected path component at 1:8:5",
        ),
        (
            "SELECT n,\n size (s) FROM abc",
            "Unexpected path component at 2:2:4",
        ),
        ("SELECT * FROM abc x", "Aliasing is not supported"),
        ("SELECT n, m.n FROM abc", "Duplicate identifiers"),
        ("SELECT * FROM abc WHERE p = ?", "Number of parameters"),
        ("SELECT * FROM abc WHERE n < TRUE", "operand type: BOOL"),
        ("SELECT * FROM abc WHERE n", "Expected a condition"),
        ("SELECT * FROM abc WHERE upper(s) = 'A'", "function: upper"),
        ("SELECT * FROM abc WHERE p = 1", "table's schema: Key p"),
        ("SELECT * FROM abc WHERE p = ''", "empty string value"),
        (too_many.as_str(), "Too many decomposed"),
        (long_list.as_str(), "number of operands: 101"),
        (
            "SELECT * FROM abc WHERE p = 'a' AND (c < 'e' OR c > 'b')",
            "Overlapping",
        ),
        ("SELECT * FROM abc ORDER BY c", "Must have WHERE clause"),
        (
            "SELECT * FROM abc WHERE n = 1 ORDER BY c",
            "non-optional hash key",
        ),
        (
            "SELECT * FROM abc WHERE p = 'a' ORDER BY n",
            "part of the primary key",
        ),
        (
            "SELECT * FROM abc WHERE p IN ['a', 'b'] ORDER BY c",
            "Must have hash key",
        ),
        (
            "SELECT * FROM abc.other",
            "does not have the specified index",
        ),
        (
            "SELECT * FROM abc.global WHERE g = 'a' ORDER BY i",
            "sequence of the key schema",
        ),
        (
            "SELECT * FROM abc.global WHERE g = 'a' ORDER BY i, h",
            "sequence of the key schema",
        ),
        ("SELECT n FROM abc.global", "does not project [n]"),
        (
            "SELECT * FROM abc.local WHERE p = 'a' AND n = 1",
            "filter attributes: [n]",
        ),
        ("INSERT INTO abc VALUE {'p': 'a'}", "Missing the key c"),
        ("INSERT INTO abc VALUE [1]", "not a map"),
        ("INSERT INTO abc VALUE {'p': 1, 'p': 2}", "Duplicate name"),
        ("UPDATE abc SET x = <<>>", "Empty bags"),
        (
            "UPDATE abc SET x = <<1, 'a'>>",
            "only strings or only numbers",
        ),
        ("UPDATE abc SET x = <<1, 1.0>>", "duplicates"),
        ("UPDATE abc SET x = 1e200", "Number overflow"),
        ("UPDATE abc SET x = n + 'a'", "operand type: S"),
        ("UPDATE abc SET x = set_add(ns, <<1>>)", "the assigned path"),
        ("UPDATE abc SET m.x = 1 REMOVE m", "paths overlap"),
        (deep.as_str(), "Nesting Levels"),
        (
            "INSERT INTO abc VALUE {'p': 'a',\n'é': crimson, 'x': true}",
            "Unsupported data type: crimson under key root at 2:6:7",
        ),
        (
            "UPDATE abc SET c = 'x' WHERE p = 'a' AND c = 'b'",
            "part of the key",
        ),
        ("UPDATE abc SET x = 1 WHERE p = 'a'", "mandatory equality"),
        ("DELETE FROM abc", "mandatory equality"),
        (
            "DELETE FROM abc WHERE p = 'a' AND c = 'b' OR n = 1",
            "mandatory equality",
        ),
        (
            "DELETE FROM abc WHERE p = 'a' AND c = 1",
            "table's schema: Key c",
        ),
        ("DELETE FROM abc.local", "not supported on an index"),
        (
            "DELETE FROM abc RETURNING ALL NEW *",
            "Invalid returning clause",
        ),
        (
            "EXISTS(SELECT * FROM abc)",
            "only be used in ExecuteTransaction",
        ),
    ] {
        let error = statement(text).unwrap_err();
        assert!(error.message.contains(problem), "{text}: {error}");
    }
}

#[test]
fn nesting_has_a_limit() {
    for (start, open, inner, close) in [
        ("SELECT * FROM abc WHERE ", "(", "n = 1", ")"),
        (
            "SELECT * FROM abc WHERE ",
            "(n = 1 OR n = 2 AND ",
            "n = 1",
            ")",
        ),
        ("SELECT * FROM abc WHERE ", "NOT ", "n = 1", ""),
        ("SELECT * FROM abc WHERE ", "n = (", "1", ")"),
        ("SELECT * FROM abc WHERE ", "size(", "n", ")"),
        ("UPDATE abc SET x = ", "(", "1", ")"),
        ("UPDATE abc SET x = ", "list_append(x, ", "x", ")"),
        ("INSERT INTO abc VALUE ", "{'a': ", "1", "}"),
    ] {
        for depth in [MAX_NESTING, MAX_NESTING + 1] {
            let text = format!(
                "{start}{}{inner}{}",
                open.repeat(depth),
                close.repeat(depth)
            );
            let too_deep = statement(&text).is_err_and(|it| it.message.contains("of nesting"));
            assert_eq!(too_deep, depth > MAX_NESTING, "{open}");
        }
    }
}

#[test]
fn a_token_continues_only_its_own_request() {
    let page = |last: &str, token: &Value| {
        run(&json!({
            "Statement": "SELECT * FROM abc WHERE p = 'a' AND c IN ['b', ?]",
            "Parameters": [{"S": last}],
            "Limit": 1,
            "NextToken": token,
        }))
    };
    let (reads, first) = page("c", &Value::Null).unwrap();
    assert_eq!(reads, "a=b");
    let token = &first["NextToken"];
    let (reads, second) = page("c", token).unwrap();
    assert_eq!((reads.as_str(), second.get("NextToken")), ("a=c", None));
    let other = page("d", token).unwrap_err();
    assert_eq!(other.message, "NextToken does not match request");
    for damaged in ["!", "AAAA", &token.as_str().unwrap()[4..]] {
        let error = page("c", &json!(damaged)).unwrap_err();
        assert_eq!(error.message, "Invalid NextToken");
    }
}

/// Valid statements, with blanks between all tokens.
const SAMPLES: [&str; 7] = [
    "SELECT m . l [ 0 ] , n FROM abc WHERE p IN [ 'a' , 'b' ] AND ( c < 'b' OR c BETWEEN 'c' AND 'e' ) ORDER BY p DESC , c",
    "SELECT * FROM abc . global WHERE g = 'a' AND h = 'b' AND begins_with ( i , 'c' ) AND NOT size ( h ) <> 1",
    "INSERT INTO abc VALUE { 'p' : 'a' , 'c' : 'b' , 'x' : [ << 1 , 2e3 >> , NULL , - .5 ] }",
    "UPDATE abc SET n = n + 1 , ns = set_add ( ns , << 2 >> ) REMOVE m . l [ 1 ] WHERE p = 'a' AND c = 'b' RETURNING MODIFIED NEW *",
    "FROM abc WHERE p = 'a' AND c = 'b' AND z IS NOT MISSING SET x = list_append ( if_not_exists ( x , [ ] ) , [ TRUE ] )",
    "DELETE FROM \"abc\" WHERE p = 'a' AND c = 'b' AND contains ( s , 't' ) = FALSE RETURNING ALL OLD *",
    "EXISTS ( SELECT * FROM abc WHERE p = 'a' AND c = 'b' AND attribute_type ( n , 'N' ) )",
];

/// A sample in which some tokens are replaced, removed or added.
fn damaged_statement() -> impl Strategy<Value = String> {
    let tokens = SAMPLES.iter().flat_map(|sample| sample.split(' '));
    let odd = [
        "?",
        "'",
        "\"",
        "''",
        "\"\"",
        "--",
        "/*",
        "é",
        "\0",
        "1e",
        "99999999999",
    ];
    let tokens: Vec<_> = tokens.chain(odd).collect();
    let edits = prop::collection::vec((any::<usize>(), 0..3, select(tokens)), 0..4);
    (
        select(SAMPLES.to_vec()),
        edits,
        select(vec![" ", " ", " ", ""]),
    )
        .prop_map(|(sample, edits, blank)| {
            let mut tokens: Vec<_> = sample.split(' ').collect();
            for (position, edit, token) in edits {
                let position = position % tokens.len();
                match edit {
                    0 => tokens[position] = token,
                    1 => _ = tokens.remove(position),
                    _ => tokens.insert(position, token),
                }
            }
            tokens.join(blank)
        })
}

proptest! {
    #![proptest_config(Config {
        cases: 3000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn no_statement_panics(text in damaged_statement()) {
        let parameters = vec![json!({"S": "a"}); text.matches('?').count()];
        let parameters = Some(parameters).filter(|it| !it.is_empty());
        let request = json!({"Statement": text, "Parameters": parameters});
        let _ = run(&request);
        let body = json!({"TransactStatements": [request]}).to_string();
        if let Ok(transaction) = ExecuteTransaction::parse(&Json::parse(body.as_bytes()).unwrap()) {
            let schema = hash_range(Kind::S);
            let _ = transaction.lookups(|_| Some(&schema));
            let _ = transaction.writes(|_| Some(&schema));
        }
    }
}

#[test]
fn an_error_has_its_place() {
    // The place is between the bars.
    for marked in [
        "|SELEC| * FROM abc",
        "SELECT * |FORM| abc",
        "SELECT a, |max|(b) FROM abc",
        "SELECT * FROM abc WHERE||  ",
        "SELECT * FROM abc WHERE a = 'ü😀' |b|",
        "SELECT * FROM abc -- a\n WHERE |value| = 1",
        "SELECT * FROM abc WHERE a = |'|open",
        "SELECT * FROM abc WHERE a |§| 1",
        "SELECT * FROM abc |/* open|",
        "SELECT * FROM abc WHERE a = |1e999| AND b = 1",
        "SELECT * FROM abc WHERE a = 1",
    ] {
        let body = json!({"Statement": marked.replace('|', "")}).to_string();
        let bars = marked.chars().enumerate().filter(|(_, it)| *it == '|');
        let bars: Vec<_> = bars.map(|(position, _)| position).collect();
        let expected = bars.first().map(|start| *start..bars[1] - 1);
        let request = Json::parse(body.as_bytes()).unwrap();
        assert_eq!(error_place(&request), expected, "{marked}");
    }
}

#[test]
fn paths_after_from_and_comparisons_with_conditions_are_limited() {
    for (rest, problem) in [
        ("abc.one.two", "at most 2 components"),
        ("abc.\"\"", "cannot be an empty string"),
        ("abc WHERE a = (b = (c = (d > 1)))", "More than 2 levels"),
    ] {
        let error = statement(&format!("SELECT * FROM {rest}")).unwrap_err();
        assert!(error.message.contains(problem), "{error}");
    }
}

#[test]
fn a_select_continues_after_the_last_item_whose_json_fits() {
    let (table, large) = (table(), crate::body::tests::tiny_numbers(8));
    let found = |sort: &'static str| {
        let (partition, sort, value) = ("a".into(), sort.into(), large.as_bytes().clone());
        (
            model::Key { partition, sort },
            model::VersionedValue { value, version: 1 },
        )
    };
    let request = Json::parse(br#"{"Statement":"SELECT * FROM abc"}"#).unwrap();
    let execute = ExecuteStatement::parse(&request).unwrap();
    let mut selection = execute.select(&table).unwrap().unwrap();
    selection.add_page(Page {
        items: vec![found("b"), found("c")],
        ..Page::default()
    });
    let body = execute.page_response(&selection, &table).unwrap();
    let body: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(body["Items"].as_array().unwrap().len(), 1);
    let next =
        json!({"Statement": "SELECT * FROM abc", "NextToken": body["NextToken"]}).to_string();
    let request = Json::parse(next.as_bytes()).unwrap();
    let execute = ExecuteStatement::parse(&request).unwrap();
    let read = execute.select(&table).unwrap().unwrap().next_read();
    assert!(matches!(read, Some(Read::Page(it)) if it.scan.after == Some(found("b").0)));
}

#[test]
fn a_select_of_keys_that_is_cut_continues_with_the_next_key() {
    let body = br#"{"Statement":"SELECT * FROM abc WHERE p IN ['a', 'x'] AND c = 'b'"}"#;
    let request = Json::parse(body).unwrap();
    let execute = ExecuteStatement::parse(&request).unwrap();
    let mut selection = execute.select(&table()).unwrap().unwrap();
    selection.add_item(Some(item(ITEM))).unwrap();
    selection
        .add_item(Some(item(r#"{"p":{"S":"x"},"c":{"S":"b"}}"#)))
        .unwrap();
    selection.cut(1);
    assert_eq!(describe(&selection.next_read().unwrap()), "x=b");
}

/// A transaction of one statement.
fn transaction(text: &str) -> ExecuteTransaction {
    let body = json!({"TransactStatements": [{"Statement": text}]}).to_string();
    ExecuteTransaction::parse(&Json::parse(body.as_bytes()).unwrap()).unwrap()
}

#[test]
fn exists_tests_only_its_further_condition_and_writes_nothing() {
    let schema = hash_range(Kind::S);
    for (condition, with_item, without_item) in [
        ("gone IS MISSING", true, true),
        ("p IS MISSING", false, true),
        ("n <> 6", true, true),
        ("n = 5", true, false),
        ("p = 'a'", true, false),
        ("gone IS MISSING AND p IS NOT MISSING", true, false),
    ] {
        let guard = transaction(&format!(
            "EXISTS(SELECT * FROM abc WHERE {KEY} AND {condition})"
        ));
        let action = &guard.writes(|_| Some(&schema)).unwrap().actions[0];
        assert_eq!(action.write(&schema).unwrap().action, Action::Keep);
        let holds = |item| action.condition.holds(&item, &mut 0).unwrap();
        assert_eq!(holds(item(ITEM)), with_item, "{condition}");
        assert_eq!(holds(EncodedItem::default()), without_item, "{condition}");
    }
}

#[test]
fn a_filter_on_a_local_index_sees_the_items_that_the_statement_fetches() {
    for (columns, condition, fetches) in [
        ("n", "n = 5", true),
        ("n", "p = 'a' AND n = 5", true),
        ("n", "p IN ['a', 'b'] AND n IS NOT MISSING", true),
        ("m.l[0]", "size(m.l) = 2", true),
        ("c, s", "n = 5", true),
        ("c", "n = 5", false),
        ("*", "n = 5", false),
    ] {
        let text = format!("SELECT {columns} FROM abc.local WHERE {condition}");
        let body = json!({ "Statement": text }).to_string();
        let request = Json::parse(body.as_bytes()).unwrap();
        let execute = ExecuteStatement::parse(&request).unwrap();
        let Some(Read::Page(plan)) = execute.select(&table()).unwrap().unwrap().next_read() else {
            panic!("{text}");
        };
        let source = model::IndexSource::Local {
            number: 0,
            whole_items: fetches,
        };
        assert_eq!(plan.index, Some((TableId(1), source)), "{text}");
        assert_eq!(
            plan.scan.filter.unwrap().holds(&item(ITEM), &mut 0),
            Ok(true),
            "{text}"
        );
    }
}

#[test]
fn projections_in_a_transaction_keep_the_nesting() {
    let schema = hash_range(Kind::S);
    let list = |elements: Value| json!({"m": {"M": {"l": {"L": elements}}}});
    let whole = list(json!([{"N": "1"}, {"N": "2"}]));
    for (columns, expected) in [
        ("n, gone.x", json!({"n": {"N": "5"}})),
        ("m.l[1]", list(json!([{"N": "2"}]))),
        ("m.l[1], m.l[7], m.l[0]", whole.clone()),
        ("m.l[1], m", whole.clone()),
        ("m[0], m.l, m.l.x", whole),
        ("m.gone", json!({})),
    ] {
        let read = transaction(&format!("SELECT {columns} FROM abc WHERE {KEY}"));
        let lookups = read.lookups(|_| Some(&schema)).unwrap();
        let body = read.read_response(&lookups, &[Some(item(ITEM))]).unwrap();
        let response: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(
            response,
            json!({"Responses": [{"Item": expected}]}),
            "{columns}"
        );
    }
}

#[test]
fn a_page_of_local_reads_ten_keys_or_ranges() {
    let keys = |count, before: &str, between| {
        let keys = (0..count).map(|it| format!("{before}'{it:02}'"));
        keys.collect::<Vec<_>>().join(between)
    };
    let listed = |count| format!("p IN [{}]", keys(count, "", ", "));
    for (condition, limit, expected) in [
        (listed(10) + " AND c = 'b'", None, &[10][..]),
        (listed(24) + " AND c = 'b'", None, &[10, 10, 4]),
        (listed(14) + " AND c = 'b' AND n = 6", None, &[10, 4]),
        (listed(14) + " AND c = 'b'", Some(12), &[10, 4]),
        (listed(14) + " AND c = 'b'", Some(6), &[6, 6, 2]),
        (
            listed(7) + " AND c IN ['a', 'b'] ORDER BY p DESC",
            None,
            &[10, 4],
        ),
        (keys(14, "p = ", " OR "), None, &[10, 4]),
    ] {
        let mut request = json!({"Statement": format!("SELECT * FROM abc WHERE {condition}")});
        let (of_cluster, _) = run(&request).unwrap();
        request["Limit"] = json!(limit);
        let mut pages = Vec::new();
        while pages.is_empty() || request["NextToken"].is_string() {
            let (reads, page) = run_on(&request, true).unwrap();
            pages.push(reads);
            request["NextToken"] = page["NextToken"].clone();
        }
        let lengths: Vec<_> = pages.iter().map(|it| it.split(' ').count()).collect();
        assert_eq!(lengths, expected, "{condition}");
        assert_eq!(pages.join(" "), of_cluster, "{condition}");
    }
}

/// The error of a statement alone, in a batch and in a transaction, as the server reads each.
fn errors(statement: &Value, is_local: bool) -> [Option<Error>; 3] {
    let requests = [
        (OperationName::ExecuteStatement, statement.clone()),
        (
            OperationName::BatchExecuteStatement,
            json!({"Statements": [statement]}),
        ),
        (
            OperationName::ExecuteTransaction,
            json!({"TransactStatements": [statement]}),
        ),
    ];
    requests.map(|(operation, request)| {
        let body = request.to_string();
        let json = match Json::request(body.as_bytes(), Some(operation), |_| Ok(())) {
            Ok(json) => json,
            Err(error) => return Some(error),
        };
        match Request::parse(operation, &json, (Region::default(), is_local), &|| 1) {
            Ok(Request::Items(OnItems::Statements(mut batch))) => batch.statements.remove(0).err(),
            parsed => parsed.err(),
        }
    })
}

#[test]
fn only_local_refuses_the_forms_that_dynamodb_lacks() {
    let remove = Some("REMOVE a REMOVE b");
    let nested = Some("nested literal");
    for (text, problem) in [
        ("UPDATE abc REMOVE a, b WHERE p = ?", remove),
        ("FROM abc WHERE p = ? SET x = 1 REMOVE a, b", remove),
        (
            "UPDATE abc SET x = 1, y = 2 REMOVE a REMOVE b WHERE p = ?",
            None,
        ),
        ("INSERT INTO abc VALUE {'m': {'x': ?}}", nested),
        ("INSERT INTO abc VALUE {'l': [?]}", nested),
        ("INSERT INTO abc VALUE {'s': <<?>>}", nested),
        ("UPDATE abc SET x = [{'y': ?}]", nested),
        ("INSERT INTO abc VALUE {'m': {'x': [1]}, 'p': ?}", None),
        ("UPDATE abc SET x = list_append(x, [?])", None),
        ("SELECT * FROM abc WHERE (p IN [?])", None),
    ] {
        let statement = json!({"Statement": text, "Parameters": [{"S": "a"}]});
        assert_eq!(errors(&statement, false), [None, None, None], "{text}");
        for error in errors(&statement, true) {
            let is_expected = error.map(|it| problem.is_some_and(|part| it.message.contains(part)));
            assert_eq!(is_expected, problem.map(|_| true), "{text}");
        }
    }
}

#[test]
fn a_parameter_with_too_many_levels_gets_the_short_text() {
    for levels in [34, 100] {
        let deep = (0..levels).fold(json!({"N": "1"}), |inner, _| json!({"L": [inner]}));
        let statement = json!({"Statement": "UPDATE abc SET x = ?", "Parameters": [deep]});
        for error in errors(&statement, false) {
            let message = error.unwrap().message;
            let text = message.trim_start_matches("Validation failed in TransactStatements[0]: ");
            assert_eq!(text, "Nesting Levels have exceeded supported limits");
        }
    }
}

#[test]
fn a_bad_key_of_a_local_and_a_global_index_is_blamed_on_the_global_one() {
    let mut table = table();
    table.features.global[0].index.sort = table.features.local[0].sort.clone();
    for value in ["1", "''"] {
        let text = format!("INSERT INTO abc VALUE {{'p': 'a', 'c': 'b', 'l': {value}}}");
        let writes = transaction(&text)
            .writes(|_| Some(&table.settings.schema))
            .unwrap();
        let write = writes.actions[0].write(&table.settings.schema).unwrap();
        let error = crate::index::check(&write, &table.features).unwrap_err();
        assert!(error.message.contains("IndexName: global"), "{error}");
    }
}
