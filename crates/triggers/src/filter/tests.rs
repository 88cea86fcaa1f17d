use serde_json::json;

use super::*;

fn filters(patterns: &[&str]) -> Result<Filters, Error> {
    let texts: Vec<_> = patterns.iter().map(|it| (*it).to_owned()).collect();
    texts.try_into()
}

#[test]
fn each_operator_accepts_and_rejects() {
    for (pattern, accepted, rejected) in [
        (r#"["a", "b"]"#, r#""b""#, r#""ab""#),
        ("[5]", "5.0", r#""5""#),
        ("[null]", "null", "[]"),
        ("[true]", "[false, true]", "[false]"),
        (r#"[{"exists": true}]"#, "1", r#"{"S": "x"}"#),
        (
            r#"{"b": {"S": [{"exists": false}]}}"#,
            "{}",
            r#"{"b": {"S": ""}}"#,
        ),
        (r#"[{"prefix": "ab"}]"#, r#""abc""#, r#""cab""#),
        (r#"[{"suffix": "ab"}]"#, r#""cab""#, r#""abc""#),
        (
            r#"[{"prefix": {"equals-ignore-case": "Ö"}}]"#,
            r#""öl""#,
            r#""ol""#,
        ),
        (r#"[{"equals-ignore-case": "aB"}]"#, r#""Ab""#, r#""Abc""#),
        (r#"[{"wildcard": "a*b*ba"}]"#, r#""axbba""#, r#""aba""#),
        (r#"[{"wildcard": "a\\*"}]"#, r#""a*""#, r#""ab""#),
        (r#"[{"anything-but": "a"}]"#, r#""b""#, "[]"),
        (r#"[{"anything-but": [1, 2]}]"#, "3", "2"),
        (
            r#"[{"anything-but": {"prefix": ["a", "b"]}}]"#,
            r#""c""#,
            r#""bc""#,
        ),
        (r#"[{"numeric": [">", 1, "<=", 5]}]"#, "5", "1"),
        (r#"[{"numeric": [">=", 1]}]"#, "1", r#""2""#),
        (
            r#"[{"cidr": "10.0.0.0/24"}]"#,
            r#""10.0.0.255""#,
            r#""10.0.1.0""#,
        ),
        (
            r#"{"$or": [{"b": [1]}, {"c": [1]}]}"#,
            r#"{"c": 1}"#,
            r#"{"b": 2}"#,
        ),
        (
            r#"{"b": [1], "c": [1]}"#,
            r#"[{"b": 1, "c": 1}]"#,
            r#"[{"b": 1}, {"c": 1}]"#,
        ),
    ] {
        let wrap = |json: &str| format!(r#"{{"a": {json}}}"#);
        let filters = filters(&[r#"{"other": [1]}"#, &wrap(pattern)]).unwrap();
        assert!(filters.pass(wrap(accepted).as_bytes()), "{pattern}");
        assert!(!filters.pass(wrap(rejected).as_bytes()), "{pattern}");
    }
}

#[test]
fn malformed_patterns_are_refused() {
    let deep = format!("{}[1]{}", r#"{"a":"#.repeat(500), "}".repeat(500));
    for pattern in [
        "[]",
        r#"{"a": "x"}"#,
        r#"{"a": []}"#,
        r#"{"a": {}}"#,
        r#"{"a": [[1]]}"#,
        r#"{"a": [{"prefx": "x"}]}"#,
        r#"{"a": [{"prefix": "x", "suffix": "x"}]}"#,
        r#"{"a": [{"exists": "yes"}]}"#,
        r#"{"a": [{"numeric": [">", 5, "<", 1]}]}"#,
        r#"{"a": [{"wildcard": "**"}]}"#,
        r#"{"a": [{"cidr": "10.0.0.0/33"}]}"#,
        r#"{"$or": [1]}"#,
        &deep,
    ] {
        let error = filters(&[pattern]).unwrap_err();
        assert_eq!(error.message, "Invalid filter pattern definition.");
    }
}

#[test]
fn a_record_that_is_too_costly_to_judge_passes() {
    let filters = filters(&[&json!({"a": vec![1; 1000]}).to_string()]).unwrap();
    let passes = |length| filters.pass(json!({"a": vec![2; length]}).to_string().as_bytes());
    assert!(!passes(10) && passes(10_000));
}
