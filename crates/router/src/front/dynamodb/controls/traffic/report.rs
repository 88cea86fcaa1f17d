//! Tells a test what the server did to it with the usual cure, and which errors it got. No I/O.

use std::collections::VecDeque;
use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use items::View;
use model::{Key, Table};
use serde::Serialize;

use super::super::members::quoted;
use super::calls::Call;
use super::plan::name;

/// A report has the newest lines, because a test fails soon after the cause.
pub(super) const MAX_LINES: usize = 20;
/// For so many of a line's events, it notices when the client repeats them.
const MAX_AWAITED: usize = 1024;

/// A line has so many reasons of a cancelled transaction. Its message has the codes of all.
const MAX_REASONS: usize = 10;

/// Who has decided on an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Rule(u64),
    Rough(u64),
    Capacity,
    Hold,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rule(id) => write!(f, "rule {id}"),
            Self::Rough(number) => write!(f, "rough {number}"),
            Self::Capacity => f.write_str("--throttle"),
            Self::Hold => f.write_str("hold"),
        }
    }
}

/// What the server has done. A text is the item's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Event {
    Throttled,
    OverCapacity,
    Failed,
    Lost,
    Delayed(u32),
    Unprocessed(usize),
    FailedStatements(usize),
    Cut {
        items: u32,
        has_limit: bool,
        has_token: bool,
    },
    Conflict,
    Cancelled,
    Stale(String),
    Reordered,
    IndexLag,
    Held,
    Expired,
    Repeated,
}

impl Event {
    pub(super) fn effect(&self) -> &'static str {
        match self {
            Self::Throttled | Self::OverCapacity => name::THROTTLE,
            Self::Failed => name::FAIL,
            Self::Lost => name::LOSE_ANSWER,
            Self::Delayed(_) => name::DELAY,
            Self::Unprocessed(_) => name::UNPROCESSED,
            Self::FailedStatements(_) => name::FAILED_STATEMENT,
            Self::Cut {
                has_limit: true, ..
            } => name::SHORT_LIMIT,
            Self::Cut { .. } => name::SHORT_PAGE,
            Self::Conflict => name::CONFLICT,
            Self::Cancelled => name::CANCEL,
            Self::Stale(_) => name::STALE,
            Self::Reordered => name::REORDER,
            Self::IndexLag | Self::Held => name::INDEX_LAG,
            Self::Expired => name::LATE_EXPIRY,
            Self::Repeated => name::REPEATED_RECORDS,
        }
    }

    /// Whether its cure is to send something again.
    pub(super) fn needs_repeat(&self) -> bool {
        matches!(
            self,
            Self::Throttled | Self::Failed | Self::Unprocessed(_) | Self::FailedStatements(_)
        )
    }

    /// The rest of a sentence about the request, and the cure.
    fn text(&self) -> String {
        let some =
            |count: usize, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        match self {
            Self::Throttled => "was throttled. Let the SDK retry after a wait.".into(),
            Self::OverCapacity => {
                "exceeded the capacity. Retry later, or raise the throughput.".into()
            }
            Self::Failed => "failed with status 500. Let the SDK retry.".into(),
            Self::Lost => "lost its response. Make the request safe to repeat.".into(),
            Self::Delayed(millis) => format!("was delayed by {millis} ms. Check your timeouts."),
            Self::Unprocessed(count) => format!(
                "left {} unprocessed. Send UnprocessedItems or UnprocessedKeys again.",
                some(*count, "item")
            ),
            Self::FailedStatements(count) => format!(
                "had {} throttled. Check each response's Error, and send those again.",
                some(*count, "statement")
            ),
            Self::Cut {
                items,
                has_limit,
                has_token,
            } => format!(
                "was cut after {}{}. Follow {}.",
                some(*items as usize, "item"),
                if *has_limit { ", before its Limit" } else { "" },
                if *has_token {
                    "NextToken"
                } else {
                    "LastEvaluatedKey"
                }
            ),
            Self::Conflict => "met a conflicting transaction. Send it again.".into(),
            Self::Cancelled => "was cancelled with ThrottlingError. Send it again.".into(),
            Self::Stale(key) => format!("missed the last write of {key}. Set ConsistentRead."),
            Self::Reordered => "returned its items in another order. Match them by key.".into(),
            Self::IndexLag => {
                "may have missed recent writes. Read the table, or call settle first.".into()
            }
            Self::Held => "saw no write since the hold. Call release first.".into(),
            Self::Expired => "met an expired item. Check the TTL attribute in your code.".into(),
            Self::Repeated => "got a batch of records twice. Make it idempotent.".into(),
        }
    }
}

/// An event in words.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Line {
    effect: &'static str,
    text: String,
    /// The length of the text's beginning, which has the cause and the subject.
    #[serde(skip)]
    head: usize,
}

impl Line {
    /// `subject` is, for example, "the Scan of orders".
    pub(super) fn new(cause: Cause, subject: &str, event: &Event) -> Self {
        let head = format!("{cause}: {} ", quoted(subject));
        Self {
            effect: event.effect(),
            head: head.len(),
            text: head + &event.text(),
        }
    }

    /// `None` unless the call has failed.
    pub(super) fn of_error(call: &Call) -> Option<Self> {
        let error = call.error?;
        let message = call.message.iter().map(|it| format!(": {it}"));
        let reasons = call.reasons.iter().zip(1..).filter_map(|(reason, action)| {
            Some(format!("; action {action}: {}", reason.message.as_ref()?))
        });
        let details: String = message.chain(reasons.take(MAX_REASONS)).collect();
        let details = details.replace(char::is_control, " ");
        let text = format!("{} failed with {error}{details}", quoted(&call.subject()));
        Some(Self {
            effect: error,
            head: text.len(),
            text,
        })
    }

    fn kind(&self) -> (&str, &str) {
        (self.effect, &self.text[..self.head])
    }
}

/// The events of one kind.
#[derive(Default)]
struct Tally {
    count: usize,
    /// Those that the client has sent again.
    repeated: usize,
    /// The hashes of what it should still send.
    awaited: Vec<u64>,
}

/// The last line of each kind.
#[derive(Default)]
pub(super) struct Report {
    lines: VecDeque<(Line, Tally)>,
    dropped: usize,
}

impl Report {
    pub(super) fn add(&mut self, line: Line, awaited: Option<u64>) {
        let alike = self.lines.iter().position(|it| it.0.kind() == line.kind());
        let earlier = alike.and_then(|at| self.lines.remove(at));
        let mut tally = earlier.map_or_default(|it| it.1);
        tally.count += 1;
        tally.awaited.extend(awaited);
        tally.awaited.truncate(MAX_AWAITED);
        self.lines.push_back((line, tally));
        if self.lines.len() > MAX_LINES {
            self.dropped += self.lines.pop_front().map_or(0, |it| it.1.count);
        }
    }

    pub(super) fn note_repeats(&mut self, hashes: &[u64]) {
        for (_, tally) in &mut self.lines {
            tally.repeated += tally
                .awaited
                .extract_if(.., |it| hashes.contains(it))
                .count();
        }
    }

    /// `what` names the lines: "effects" or "errors".
    pub(super) fn show(&self, what: &str) -> Vec<String> {
        let dropped = (self.dropped > 0).then(|| format!("Earlier {what}: {}.", self.dropped));
        let lines = self.lines.iter().map(|(Line { text, .. }, tally)| {
            let cured = if tally.repeated == tally.count {
                " The client did so."
            } else {
                ""
            };
            match tally.count - 1 {
                0 => format!("{text}{cured}"),
                more => format!("{text}{cured} ({more} more like this)"),
            }
        });
        dropped.into_iter().chain(lines).collect()
    }
}

/// A key on one line, such as `customer="ada", number=3`.
pub(super) fn key_text(table: &Table, key: &Key) -> String {
    let schema = &table.settings.schema;
    let item = schema.item(&key.partition, &key.sort).unwrap_or_default();
    let parts = schema.attributes().filter_map(|attribute| {
        let value = match item.get(&attribute.name)?.view() {
            View::S(text) => format!("\"{}\"", quoted(text)),
            View::N(number) => number.to_string(),
            View::B(bytes) => quoted(&BASE64_STANDARD.encode(bytes)),
            _ => return None,
        };
        Some(format!("{}={value}", quoted(&attribute.name)))
    });
    parts.collect::<Vec<_>>().join(", ")
}
