//! A table's name in a request, or its Amazon Resource Name (ARN) instead.

use model::{TableName, limits};

use crate::{Error, json::Json};

/// The `TableName` of a request about items, or of one action in a transaction.
///
/// The message of an error has the prefix `1 validation error detected: `.
pub(crate) fn parse(request: &Json<'_>) -> Result<TableName, Error> {
    match request.get("TableName") {
        Some(name) => from_text(name.as_str()?),
        None => Err(invalid("Member must not be null")),
    }
}

/// A name or an ARN. `BatchGetItem` and `BatchWriteItem` use them as names of members.
pub(crate) fn from_text(text: &str) -> Result<TableName, Error> {
    checked(text).map_err(invalid)
}

/// A name or an ARN, or else the rule that it breaks.
pub(crate) fn checked(text: &str) -> Result<TableName, &'static str> {
    plain(in_arn(text).unwrap_or(text))
}

/// The same without ARNs. The names of indexes follow this rule too.
pub(crate) fn plain(name: &str) -> Result<TableName, &'static str> {
    name.parse().map_err(|_| {
        if name.len() < limits::MIN_TABLE_NAME_BYTES {
            "Member must have length greater than or equal to 3"
        } else if name.len() > limits::MAX_TABLE_NAME_BYTES {
            "Member must have length less than or equal to 255"
        } else {
            "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+"
        }
    })
}

/// The name in `arn:aws:dynamodb:REGION:ACCOUNT:table/NAME`. This server has no regions and no
/// accounts, so it accepts any.
///
/// For an index or a stream, the result contains a `/` and is not a valid name.
pub(crate) fn in_arn(text: &str) -> Option<&str> {
    let parts: Vec<_> = text.strip_prefix("arn:")?.splitn(5, ':').collect();
    match parts[..] {
        [_, "dynamodb", _, _, resource] => resource.strip_prefix("table/"),
        _ => None,
    }
}

fn invalid(rule: &str) -> Error {
    Error::constraint("TableName", rule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Exception;

    fn parsed(name: &str) -> Result<TableName, Error> {
        let request = serde_json::json!({ "TableName": name }).to_string();
        parse(&Json::parse(request.as_bytes()).unwrap())
    }

    #[test]
    fn a_name_or_the_arn_of_a_table_in_any_region_and_account() {
        let longest = "x".repeat(255);
        let arn = format!("arn:aws:dynamodb:eu-west-1:123456789012:table/{longest}");
        for (text, name) in [
            ("abc", "abc"),
            ("A.b-c_9", "A.b-c_9"),
            (&longest, &longest),
            ("arn:aws:dynamodb:local:000000000000:table/abc", "abc"),
            ("arn:aws-cn:dynamodb:cn-north-1:1:table/abc", "abc"),
            ("arn:aws:dynamodb:::table/abc", "abc"),
            (&arn, &longest),
        ] {
            assert_eq!(parsed(text).unwrap().as_str(), name);
        }
    }

    #[test]
    fn other_texts_are_refused_with_the_rule_that_they_break() {
        let pattern = "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+";
        let short = "Member must have length greater than or equal to 3";
        let long = "Member must have length less than or equal to 255";
        let too_long = "x".repeat(256);
        for (text, rule) in [
            ("", short),
            ("ab", short),
            (&too_long, long),
            ("a!b", pattern),
            ("a b", pattern),
            ("abé", pattern),
            ("a\"b", pattern),
            ("arn:aws:dynamodb:local:000000000000:table/", short),
            ("arn:aws:dynamodb:local:000000000000:table/ab", short),
            (
                "arn:aws:dynamodb:local:000000000000:table/abc/index/i",
                pattern,
            ),
            (
                "arn:aws:dynamodb:local:000000000000:table/abc/stream/2026-01-01T00:00:00.000",
                pattern,
            ),
            ("arn:aws:dynamodb:local:000000000000:backup/abc", pattern),
            ("arn:aws:s3:local:000000000000:table/abc", pattern),
            ("arn:aws:dynamodb:table/abc", pattern),
        ] {
            let error = parsed(text).unwrap_err();
            assert_eq!(error.exception, Exception::Validation, "{text}");
            assert!(
                error
                    .message
                    .ends_with(&format!("failed to satisfy constraint: {rule}")),
                "{text}: {error}"
            );
        }
    }

    #[test]
    fn a_missing_name_and_a_name_of_another_type() {
        let parse = |request: &str| parse(&Json::parse(request.as_bytes()).unwrap()).unwrap_err();
        for request in ["{}", r#"{"TableName":null}"#] {
            let message = "1 validation error detected: Value at 'TableName' failed to satisfy \
                constraint: Member must not be null";
            assert_eq!(parse(request), Error::validation(message));
        }
        for request in [
            r#"{"TableName":1}"#,
            r#"{"TableName":{}}"#,
            r#"{"TableName":["abc"]}"#,
        ] {
            assert_eq!(parse(request).exception, Exception::Serialization);
        }
    }
}
