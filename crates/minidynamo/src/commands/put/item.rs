//! The argument of `--item`, with or without types. The rule is that of `import`.

use serde_json::{Map, Value};

use crate::failure::Failure;

/// Returns the item in DynamoDB's JSON.
pub(super) fn parse(text: &str) -> Result<Value, Failure> {
    let invalid = |error: serde_json::Error| {
        Failure::usage(format!(
            r#"--item is no JSON object ({error}): write it like {{"id":"ada"}} or {{"id":{{"S":"ada"}}}}"#
        ))
    };
    // This also limits the depth.
    let item: Map<String, Value> = serde_json::from_str(text).map_err(invalid)?;
    if transfer::Item::has_types(text.trim()) {
        return Ok(item.into());
    }
    let typed = transfer::Item::parse(text.trim());
    let typed = typed.map_err(|problem| Failure::usage(format!("--item: {problem}")))?;
    serde_json::from_str(&typed.json).map_err(invalid)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn plain_json_gets_types_and_numbers_keep_their_digits() {
        let text = r#" {"id": "a\n", "n": 1234567890123456789012.50, "m": {"S": "x"},
            "l": [ true, null, -1e3, [] ]} "#;
        let expected = json!({
            "id": {"S": "a\n"},
            "n": {"N": "1234567890123456789012.50"},
            "m": {"M": {"S": {"S": "x"}}},
            "l": {"L": [{"BOOL": true}, {"NULL": true}, {"N": "-1e3"}, {"L": []}]},
        });
        assert_eq!(parse(text).unwrap(), expected);
        assert_eq!(parse(&expected.to_string()).unwrap(), expected);
    }

    #[test]
    fn an_item_is_one_object_of_limited_depth() {
        let deep = format!(r#"{{"a":{}{}}}"#, "[".repeat(50_000), "]".repeat(50_000));
        for text in ["", "1", "[]", "{", "{id:1}", "{} {}", &deep] {
            assert_eq!(parse(text).unwrap_err().exit, 2);
        }
    }
}
