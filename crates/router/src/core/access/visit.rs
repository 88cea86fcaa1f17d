//! One operation of a client.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::OperationName;
use ::dynamodb::access::Right;
use api::{Error, Reason};
use environment::Clock;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::audit::{AuditLog, Entry, Outcome, cut};
use super::keyring::Grant;
use super::limits::{Bucket, Use};
use crate::core::activity::slow::Trace;
use crate::core::options::Options;

/// What a client has asked for.
pub(crate) enum Operation {
    Dynamodb(OperationName),
    /// One of Lambda's calls for triggers.
    Lambda(&'static str),
    /// One of the controls for tests.
    Control(&'static str),
    /// A call of gRPC, by its path.
    Call(http::Uri),
    /// An operation on gRPC's stream.
    Streamed(&'static str),
}

impl Operation {
    pub(crate) fn is_batch(&self) -> bool {
        use OperationName::{BatchExecuteStatement, BatchGetItem, BatchWriteItem};
        match self {
            Self::Dynamodb(it) => {
                matches!(it, BatchExecuteStatement | BatchGetItem | BatchWriteItem)
            }
            Self::Call(_) => matches!(self.name(), "BatchGet" | "BatchPut"),
            Self::Lambda(_) | Self::Control(_) | Self::Streamed(_) => false,
        }
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Dynamodb(operation) => operation.name(),
            Self::Call(uri) => uri.path().rsplit('/').next().unwrap_or_default(),
            Self::Lambda(name) | Self::Control(name) | Self::Streamed(name) => name,
        }
    }
}

/// An operation with its access key. If it has used the right `admin` or `operator`, it writes its
/// line to the audit log when it is dropped. So a client that disconnects leaves a line too.
pub(crate) struct Visit {
    /// `None`: slow requests are not logged.
    pub(crate) trace: Option<Trace>,
    /// `None`: the client needs no key, and may do everything.
    grant: Option<Arc<Grant>>,
    pub(crate) operation: Operation,
    pub(crate) reads: Mutex<Reads>,
    audit: Option<Audit>,
}

/// What an operation has read for its answer.
#[derive(Default)]
pub(crate) struct Reads {
    pub(crate) bytes: usize,
    /// The turn of the last read, if that was large.
    pub(crate) turn: Option<environment::Turn>,
}

struct Audit {
    log: Arc<AuditLog>,
    clock: Arc<dyn Clock>,
    peer: Option<SocketAddr>,
    noted: Mutex<Noted>,
}

#[derive(Default)]
struct Noted {
    is_privileged: bool,
    tables: BTreeSet<String>,
    outcome: Option<Outcome>,
}

impl Visit {
    pub(crate) fn new(
        options: &Options,
        grant: Option<Arc<Grant>>,
        peer: Option<SocketAddr>,
        operation: Operation,
    ) -> Self {
        let audit = options.access.audit_log.as_ref().map(|log| Audit {
            log: Arc::clone(log),
            clock: Arc::clone(&options.environment.clock),
            peer,
            noted: Mutex::default(),
        });
        Self {
            trace: options.slow_log.as_ref().map(Trace::new),
            grant,
            operation,
            reads: Mutex::default(),
            audit,
        }
    }

    /// An operation of this process itself, which is not audited.
    pub(crate) fn own(operation: Operation) -> Self {
        Self {
            trace: None,
            grant: None,
            operation,
            reads: Mutex::default(),
            audit: None,
        }
    }

    /// For a request that was parsed before its visit began.
    pub(crate) fn since(mut self, arrived: Instant) -> Self {
        if let Some(trace) = &mut self.trace {
            trace.arrived = arrived;
        }
        self
    }

    /// Notes that a step of the request has waited this long for its turn.
    pub(crate) fn queued(&self, wait: Duration) {
        if let Some(trace) = &self.trace {
            trace.queued(wait);
        }
    }

    pub(crate) fn key_id(&self) -> Option<&str> {
        self.grant.as_ref().map(|grant| grant.key.id())
    }

    pub(crate) fn allows(&self, right: Right, table: Option<&str>) -> bool {
        let grant = self.grant.as_ref();
        grant.is_none_or(|grant| grant.key.allows(right, table))
    }

    /// Like [`allows`](Self::allows), for an operation that fails without the right.
    pub(crate) fn demand(&self, right: Right, table: Option<&str>) -> Result<(), Error> {
        let Some(grant) = self.grant.as_ref().filter(|_| !self.allows(right, table)) else {
            if let Some(audit) = self.audit.as_ref().filter(|_| right >= Right::Admin) {
                let mut noted = audit.noted.lock();
                noted.is_privileged = true;
                noted.tables.extend(table.map(str::to_owned));
            }
            return Ok(());
        };
        self.refuse(table, Outcome::Denied);
        let table = table.map(cut);
        let message = if let Operation::Dynamodb(operation) = self.operation {
            grant.key.denied(operation.name(), table).message
        } else {
            let of = table.map(|table| format!(" for table {}", table.escape_debug()));
            let (id, right, of) = (grant.key.id(), right.name(), of.unwrap_or_default());
            format!("the access key {id} lacks the right `{right}`{of}: use another key")
        };
        Err(Error::new(Reason::PermissionDenied, message))
    }

    pub(crate) fn bucket(&self, of: Use) -> Option<&Bucket> {
        self.grant.as_ref()?.bucket(of)
    }

    /// Fails while the key is in debt.
    pub(crate) fn check_rate(&self, of: Use) -> Result<(), Error> {
        let Some(wait) = self.bucket(of).and_then(Bucket::debt) else {
            return Ok(());
        };
        self.refuse(None, Outcome::Throttled);
        let limit = match of {
            Use::Read => "read_units",
            Use::Write => "write_units",
        };
        let id = self.key_id().unwrap_or_default();
        let message =
            format!("the access key {id} has used up its {limit}: slow down, or raise them");
        Err(Error::new(Reason::Overloaded, message).retry_after(wait))
    }

    /// Notes the outcome, unless the operation was refused.
    pub(crate) fn end(&self, outcome: Outcome) {
        if let Some(audit) = &self.audit {
            audit.noted.lock().outcome.get_or_insert(outcome);
        }
    }

    fn refuse(&self, table: Option<&str>, outcome: Outcome) {
        if let Some(audit) = &self.audit {
            audit.noted.lock().outcome = Some(outcome);
            audit.log.refuse(&self.entry(audit, table, outcome));
        }
    }

    fn entry<'a>(&'a self, audit: &Audit, table: Option<&'a str>, outcome: Outcome) -> Entry<'a> {
        Entry {
            millis: audit.clock.now().wall_millis,
            key: self.key_id(),
            peer: audit.peer,
            operation: self.operation.name(),
            table,
            outcome,
        }
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        if let Some(trace) = &self.trace {
            trace.end(self.operation.name(), self.key_id());
        }
        let Some(audit) = &self.audit else { return };
        let noted = audit.noted.lock();
        let outcome = noted.outcome.unwrap_or(Outcome::Unknown);
        if !noted.is_privileged || outcome == Outcome::Denied {
            return;
        }
        let tables = noted.tables.iter().map(|table| Some(table.as_str()));
        for table in tables.chain(noted.tables.is_empty().then_some(None)) {
            audit.log.record(&self.entry(audit, table, outcome));
        }
    }
}
