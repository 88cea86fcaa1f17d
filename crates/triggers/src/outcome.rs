//! Judges a function's answer.
//!
//! Lambda marks a failure with a header. Its runtime interface emulator does not, so a body that
//! looks like one of its errors is a failure too. A mistaken success would lose records.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::error::excerpt;

/// A longer answer is a failure, so the caller can stop reading it.
pub const MAX_ANSWER_BYTES: usize = 6 << 20;
const TIMED_OUT: &str = "Task timed out after ";

/// How a call ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The function has processed all records.
    Success,
    /// The function says that the records with these sequence numbers failed.
    Partial(Vec<String>),
    /// The function has failed, or may have.
    Failed(Failure),
    /// The function did not run, for this reason. That uses no retry.
    NotReached(String),
}

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The HTTP status, if there was an answer.
    pub status: Option<u16>,
    /// Lambda's kind of the error, such as `Unhandled`. A partial failure has none.
    pub function_error: Option<String>,
    /// One short line without control characters.
    pub message: String,
}

/// The members of an answer that matter. The parser skips all others without storing them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer<'a> {
    error_type: Option<IgnoredAny>,
    stack_trace: Option<IgnoredAny>,
    #[serde(borrow)]
    error_message: Option<&'a RawValue>,
    #[serde(borrow)]
    batch_item_failures: Option<&'a RawValue>,
}

impl Answer<'_> {
    fn is_error(&self) -> bool {
        let signs = [
            self.error_type.is_some(),
            self.stack_trace.is_some(),
            self.error_message.is_some(),
        ];
        signs.into_iter().filter(|it| *it).count() >= 2
            || self
                .error_message
                .is_some_and(|it| it.get().contains(TIMED_OUT))
    }

    /// `None`: the list is malformed.
    fn failed_records(&self) -> Option<Vec<String>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Item {
            item_identifier: String,
        }
        let list = self.batch_item_failures.map_or("[]", RawValue::get);
        let items: Vec<Item> = serde_json::from_str(list).ok()?;
        Some(items.into_iter().map(|it| it.item_identifier).collect())
    }
}

impl Outcome {
    /// Judges an HTTP response. `function_error` is its header `X-Amz-Function-Error`.
    pub fn of_answer(
        status: u16,
        function_error: Option<&str>,
        body: &[u8],
        partial_failures: bool,
    ) -> Self {
        let text = String::from_utf8_lossy(&body[..body.len().min(MAX_ANSWER_BYTES)]);
        let text = text.trim();
        let describe = |what: &str| match text {
            "" => what.to_owned(),
            _ => format!("{what}: {}", excerpt(text)),
        };
        let failed = |what: &str| {
            Self::Failed(Failure {
                status: Some(status),
                function_error: Some(excerpt(function_error.unwrap_or("Unhandled"))),
                message: describe(what),
            })
        };
        match status {
            _ if function_error.is_some() => return failed("the function failed"),
            200..=299 => {}
            // These say nothing about the records, so they must not get them dropped.
            300..=399 | 401 | 403 | 404 | 429 | 503 => {
                let what = format!("the call was refused with status {status}");
                return Self::NotReached(describe(&what));
            }
            _ => return failed(&format!("the function answered with status {status}")),
        }
        if body.len() > MAX_ANSWER_BYTES {
            return failed("the function's answer is longer than 6 MiB");
        }
        let object = text.starts_with('{').then_some(text);
        let answer = object.and_then(|it| serde_json::from_str::<Answer<'_>>(it).ok());
        if text.starts_with(TIMED_OUT) || answer.as_ref().is_some_and(Answer::is_error) {
            return failed("the function failed");
        }
        if !partial_failures || matches!(text, "" | "null" | "[]" | "\"\"") {
            return Self::Success;
        }
        match answer.as_ref().and_then(Answer::failed_records) {
            Some(numbers) if numbers.is_empty() => Self::Success,
            Some(numbers) => Self::Partial(numbers),
            None => failed("the function's answer is no valid report of batchItemFailures"),
        }
    }

    /// The request was sent, but no whole answer came in time.
    pub fn failed(message: impl AsRef<str>) -> Self {
        Self::Failed(Failure {
            status: None,
            function_error: Some("Unhandled".to_owned()),
            message: excerpt(message.as_ref()),
        })
    }

    /// The request could not be sent.
    pub fn not_reached(message: impl AsRef<str>) -> Self {
        Self::NotReached(excerpt(message.as_ref()))
    }

    /// What went wrong, unless the call succeeded.
    pub fn problem(&self) -> Option<&str> {
        match self {
            Self::Success => None,
            Self::Partial(_) => Some("the function reported failed records"),
            Self::Failed(Failure { message, .. }) | Self::NotReached(message) => Some(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_judged_without_and_with_partial_failures() {
        for (status, body, expected) in [
            (204, "", ["ok", "ok"]),
            (200, "null\n", ["ok", "ok"]),
            (200, "[]", ["ok", "ok"]),
            (200, r#"{"errorMessage": "none"}"#, ["ok", "ok"]),
            (200, r#"{"batchItemFailures": null}"#, ["ok", "ok"]),
            (
                200,
                r#"{"batchItemFailures": [{"itemIdentifier": "1"}]}"#,
                ["ok", "partial"],
            ),
            (
                200,
                r#"{"batchItemFailures": [{"id": "1"}]}"#,
                ["ok", "failed"],
            ),
            (200, "{garbage", ["ok", "failed"]),
            (
                200,
                r#"{"errorType": "E", "errorMessage": ""}"#,
                ["failed"; 2],
            ),
            (200, "Task timed out after 3.00 seconds", ["failed"; 2]),
            (502, "", ["failed"; 2]),
            (302, "", ["not reached"; 2]),
            (429, "", ["not reached"; 2]),
        ] {
            let judge = |partial| match Outcome::of_answer(status, None, body.as_bytes(), partial) {
                Outcome::Success => "ok",
                Outcome::Partial(_) => "partial",
                Outcome::Failed(_) => "failed",
                Outcome::NotReached(_) => "not reached",
            };
            assert_eq!([false, true].map(judge), expected, "{status} {body}");
        }
    }

    #[test]
    fn a_problem_is_one_short_line() {
        let garbage = Outcome::of_answer(200, Some("Unhandled"), b"\x1b[2J\n\xff", false);
        assert_eq!(
            garbage.problem(),
            Some("the function failed: \\u{1b}[2J\\n\u{fffd}")
        );
        let long = Outcome::of_answer(200, None, &vec![b'x'; MAX_ANSWER_BYTES + 1], false);
        assert!(long.problem().unwrap().len() < 500);
    }
}
