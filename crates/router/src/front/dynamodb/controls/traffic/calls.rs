//! The newest requests, in bounded memory. No I/O.

use std::collections::VecDeque;
use std::sync::Arc;

use ::dynamodb::error::CancellationReason;
use ::dynamodb::{Error, Exception};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use super::report::Line;

pub(super) const MAX_CALLS: usize = 10_000;
/// A longer request is kept as a string with its first [`CUT_BYTES`].
pub(super) const MAX_REQUEST_BYTES: usize = 8 << 10;
const CUT_BYTES: usize = 1 << 10;

/// One attempt of a client.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Call {
    pub(super) operation: &'static str,
    pub(super) tables: Vec<String>,
    pub(super) index: Option<String>,
    /// `None` if its connection was closed.
    pub(super) status: Option<u16>,
    pub(super) error: Option<&'static str>,
    /// The error's text, as the client got it.
    pub(super) message: Option<String>,
    /// Those of a cancelled transaction, one for each action.
    pub(super) reasons: Vec<Reason>,
    pub(super) fault: Option<&'static str>,
    pub(super) effects: Vec<Line>,
    pub(super) count: Option<u32>,
    pub(super) scanned_count: Option<u32>,
    pub(super) read_units: Option<f64>,
    pub(super) write_units: Option<f64>,
    pub(super) request: Request,
}

#[derive(Debug, Serialize)]
pub(super) struct Reason {
    pub(super) code: &'static str,
    pub(super) message: Option<String>,
}

impl Call {
    pub(super) fn add_table(&mut self, name: &str) {
        if !self.tables.iter().any(|it| it == name) {
            self.tables.push(name.to_owned());
        }
    }

    pub(super) fn set_error(&mut self, error: &Error) {
        self.error = Some(error.exception.name());
        self.message = Some(error.message.clone()).filter(|it| !it.is_empty());
        if let Exception::TransactionCanceled(reasons) = &error.exception {
            let without_item = |it: &CancellationReason| Reason {
                code: it.code,
                message: it.message.clone(),
            };
            self.reasons = reasons.iter().map(without_item).collect();
        }
    }

    /// For example, "the Query of index by-dish of orders".
    pub(super) fn subject(&self) -> String {
        let (operation, tables) = (self.operation, self.tables.join(", "));
        match &self.index {
            Some(index) => format!("the {operation} of index {index} of {tables}"),
            None if tables.is_empty() => format!("the {operation}"),
            None => format!("the {operation} of {tables}"),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Request {
    text: Box<str>,
    is_cut: bool,
}

impl Request {
    pub(super) fn new(body: &[u8]) -> Self {
        let is_cut = body.len() > MAX_REQUEST_BYTES;
        let kept = if is_cut { &body[..CUT_BYTES] } else { body };
        // The cut may divide a character.
        let text = kept.utf8_chunks().next().map_or("", |it| it.valid());
        let text = text.into();
        Self { text, is_cut }
    }
}

impl Serialize for Request {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match serde_json::from_str::<&RawValue>(&self.text) {
            Ok(json) if !self.is_cut => json.serialize(serializer),
            _ => serializer.collect_str(&format_args!("{}...", self.text)),
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Calls {
    kept: VecDeque<Arc<Call>>,
    dropped: u64,
}

impl Calls {
    pub(super) fn add(&mut self, call: Call) {
        if self.kept.len() == MAX_CALLS {
            self.kept.pop_front();
            self.dropped += 1;
        }
        self.kept.push_back(Arc::new(call));
    }

    /// So many of the newest.
    pub(super) fn show(&self, last: usize) -> Vec<u8> {
        #[derive(Serialize)]
        struct Answer<'a> {
            calls: Vec<&'a Call>,
            dropped: u64,
        }

        let older = self.kept.len().saturating_sub(last);
        let answer = Answer {
            calls: self.kept.iter().skip(older).map(Arc::as_ref).collect(),
            dropped: self.dropped + older as u64,
        };
        // Writing to memory can't fail.
        serde_json::to_vec(&answer).unwrap_or_default()
    }
}
