//! What a request is about, and what will be done to it.

use std::time::Duration;

use ::dynamodb::throttling::{self, Limit, Resource};
use ::dynamodb::{Error, Exception, OperationName, Region};
use model::{Consistency, Key, Table};

/// What a part of a request does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Get(Consistency),
    Page(Consistency),
    Search,
    Write,
}

/// An item of a request, or its page.
#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    pub(super) table: &'a Table,
    pub(super) index: Option<&'a str>,
    pub(super) key: Option<&'a Key>,
    pub(super) access: Access,
}

impl<'a> Part<'a> {
    pub(crate) fn item(table: &'a Table, key: &'a Key, access: Access) -> Self {
        Self {
            key: Some(key),
            ..Self::many(table, None, access)
        }
    }

    pub(crate) fn many(table: &'a Table, index: Option<&'a str>, access: Access) -> Self {
        Self {
            table,
            index,
            key: None,
            access,
        }
    }

    /// Whose throughput it uses. A local index has that of its table.
    pub(super) fn resource(self) -> Resource<'a> {
        let global = &self.table.features.global;
        let is_global = |name: &&str| global.iter().any(|it| it.index.name == *name);
        Resource {
            table: self.table,
            index: self.index.filter(is_global),
            is_write: self.access == Access::Write,
        }
    }
}

/// A valid request.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) operation: OperationName,
    pub(super) region: Region<'a>,
    pub(super) body: &'a [u8],
    pub(super) tables: &'a [String],
    /// Only an operation on items has some.
    pub(super) parts: &'a [Part<'a>],
    /// Its `Limit`.
    pub(super) limit: Option<i64>,
    /// Whether it continues an earlier page.
    pub(super) is_later_page: bool,
}

impl Subject<'_> {
    pub(super) fn is_transaction(self) -> bool {
        use OperationName::{ExecuteTransaction, TransactGetItems, TransactWriteItems};
        [ExecuteTransaction, TransactGetItems, TransactWriteItems].contains(&self.operation)
    }

    /// The error that throttles the part at this position.
    pub(super) fn throttled(self, limit: Limit, position: usize) -> Error {
        let part = self.parts.get(position);
        limit.error(part.map(|it| it.resource()), self.region)
    }
}

/// What the `calls` say about a fault.
pub(super) mod name {
    pub(crate) const THROTTLE: &str = "throttle";
    pub(crate) const FAIL: &str = "fail";
    pub(crate) const LOSE_ANSWER: &str = "lose-answer";
    pub(crate) const DELAY: &str = "delay";
    pub(crate) const UNPROCESSED: &str = "unprocessed";
    pub(crate) const SHORT_PAGE: &str = "short-page";
    pub(crate) const CONFLICT: &str = "conflict";
    pub(crate) const STALE: &str = "stale";
    /// Only `--rough` does this.
    pub(crate) const REORDER: &str = "reorder";
}

/// What will be done to a request.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The first effect that it has met.
    pub(super) fault: Option<&'static str>,
    /// It gets this error, and is not applied.
    pub(super) refusal: Option<Error>,
    /// The parts of a batch that are not applied, by their positions.
    pub(super) withheld: Vec<(usize, Error)>,
    /// Its answer is lost. With `true`, its connection is closed.
    pub(super) loss: Option<bool>,
    pub(super) delay: Option<Duration>,
    /// The page evaluates at most so many items.
    pub(super) limit: Option<u32>,
    /// The page is cut, at a place that this random number chooses.
    pub(super) cut: Option<u64>,
    /// The parts whose reads miss a write, and for how long after it.
    pub(super) stale: Option<(Vec<usize>, Duration)>,
    pub(super) is_reversed: bool,
}

impl Plan {
    pub(super) fn note(&mut self, fault: &'static str) {
        self.fault.get_or_insert(fault);
    }

    pub(super) fn withholds(&self, position: usize) -> Option<&Error> {
        let found = self.withheld.iter().find(|it| it.0 == position);
        found.map(|it| &it.1)
    }

    /// Refuses a request that can't do without the parts that are withheld.
    pub(super) fn refuse_if_needed(&mut self, subject: Subject<'_>) {
        let Some((_, first)) = self.withheld.first().filter(|_| self.refusal.is_none()) else {
            return;
        };
        if subject.is_transaction() {
            self.refusal = Some(throttling::canceled(subject.parts.len(), &self.withheld));
        } else if self.withheld.len() == subject.parts.len()
            && subject.operation != OperationName::BatchExecuteStatement
        {
            self.refusal = Some(first.clone());
        }
    }
}

pub(super) fn internal_error() -> Error {
    Error::new(Exception::InternalServer, "Internal server error")
}
