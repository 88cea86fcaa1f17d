//! One operation of a client: its access key, and what the audit log says about it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ::dynamodb::OperationName;
use ::dynamodb::access::{Principal, Requester, Right};
use ::dynamodb::permission::{Allowed, Circumstances, Denial, Judge, Need};
use api::{Error, Reason};
use environment::{Applicant, Clock, Connection};
use locks::Mutex;
use tokio::time::Instant;

use crate::core::access::audit::{AuditLog, Entry, Outcome, cut};
use crate::core::access::clearance::{Clearance, Judged};
use crate::core::access::keyring::Grant;
use crate::core::access::limits::Use;
use crate::core::access::rates::Rate;
use crate::core::access::tenants::Tenant;
use crate::core::activity::slow::{HttpRequestId, Trace};
use crate::core::options::Options;
use crate::core::responses::{Failed, FailedSteps};

/// What a client has asked for.
pub(crate) enum Operation {
    Dynamodb(OperationName),
    /// One of Lambda's calls for triggers.
    Lambda(&'static str),
    /// One of the controls for tests, or the console's reading of a file.
    Control(&'static str),
    /// One of the calls of STS.
    Sts(&'static str),
    /// A call of gRPC, by its path.
    Call(http::Uri),
    /// An operation on gRPC's stream.
    Streamed(&'static str),
}

impl Operation {
    /// Whether it can read several items at once, or write them.
    pub(crate) fn is_batch(&self) -> bool {
        use OperationName::{
            BatchExecuteStatement, BatchGetItem, BatchReplaceItem, BatchWriteItem,
            ExecuteTransaction, TransactWriteItems,
        };
        match self {
            Self::Dynamodb(it) => {
                matches!(it, BatchExecuteStatement | BatchGetItem | BatchWriteItem)
                    || matches!(
                        it,
                        BatchReplaceItem | ExecuteTransaction | TransactWriteItems
                    )
            }
            Self::Call(_) => matches!(self.name(), "BatchGet" | "BatchPut"),
            Self::Lambda(_) | Self::Control(_) | Self::Sts(_) | Self::Streamed(_) => false,
        }
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Dynamodb(operation) => operation.name(),
            Self::Call(uri) => uri.path().rsplit('/').next().unwrap_or_default(),
            Self::Lambda(name) | Self::Control(name) | Self::Sts(name) | Self::Streamed(name) => {
                name
            }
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
    failed_steps: Mutex<FailedSteps>,
    pub(crate) applicant: Applicant,
    audit: Option<Audit>,
    /// Only for a caller with policies.
    policies: Option<Box<WithPolicies>>,
}

struct WithPolicies {
    source: Option<IpAddr>,
    is_secure: bool,
    clearance: Mutex<Clearance>,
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
    /// Only for a call that assumes a role.
    requester: Option<Box<Requester>>,
    noted: Mutex<Noted>,
}

#[derive(Default)]
struct Noted {
    is_privileged: bool,
    tables: BTreeSet<String>,
    outcome: Option<Outcome>,
    /// The statement of a policy that has decided.
    statement: Option<String>,
}

impl Visit {
    pub(crate) fn new(
        options: &Options,
        grant: Option<Arc<Grant>>,
        peer: Option<SocketAddr>,
        operation: Operation,
    ) -> Self {
        Self::since(Instant::now(), options, grant, peer, operation)
    }

    /// For a request that was parsed before its visit began.
    pub(crate) fn since(
        arrived: Instant,
        options: &Options,
        grant: Option<Arc<Grant>>,
        peer: Option<SocketAddr>,
        operation: Operation,
    ) -> Self {
        let audit = options.access.audit_log.as_ref().map(|log| Audit {
            log: Arc::clone(log),
            clock: Arc::clone(&options.environment.clock),
            peer,
            requester: None,
            noted: Mutex::default(),
        });
        let has_policies = grant.as_ref().is_some_and(|it| it.key.policies().is_some());
        let policies = || WithPolicies {
            source: peer.map(|it| it.ip().to_canonical()),
            is_secure: false,
            clearance: Mutex::default(),
        };
        Self {
            policies: has_policies.then(|| Box::new(policies())),
            trace: options.slow_log.as_ref().map(|it| Trace::new(it, arrived)),
            grant,
            operation,
            reads: Mutex::default(),
            failed_steps: Mutex::default(),
            applicant: Applicant::default(),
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
            failed_steps: Mutex::default(),
            applicant: Applicant::default(),
            audit: None,
            policies: None,
        }
    }

    /// For a request of HTTP/1, whose response has this id. It leaves its queue if the input of the
    /// connection ends.
    pub(crate) fn attach(
        &mut self,
        connection: &Arc<Connection>,
        id: &HttpRequestId,
        is_retry: bool,
    ) {
        self.applicant = Applicant::on(Arc::clone(connection), is_retry);
        if let Some(trace) = &mut self.trace {
            trace.request_id = Some(*id);
        }
    }

    /// For a call that assumes a role.
    pub(crate) fn asked_by(mut self, requester: &Requester) -> Self {
        if let Some(audit) = &mut self.audit {
            audit.requester = Some(Box::new(requester.clone()));
        }
        self
    }

    /// Says whether the request has come over TLS.
    pub(crate) fn secure(mut self, is_secure: bool) -> Self {
        if let Some(policies) = &mut self.policies {
            policies.is_secure = is_secure;
        }
        self
    }

    /// Notes that a step of the request has waited this long for its turn.
    pub(crate) fn queued(&self, wait: Duration) {
        if let Some(trace) = &self.trace {
            trace.queued(wait);
        }
    }

    /// Notes that the metrics have counted a failed step of the request, on these tables.
    pub(crate) fn note_failed_step<'t>(&self, tables: impl IntoIterator<Item = &'t str>) {
        let mut steps = self.failed_steps.lock();
        steps.any = true;
        steps.tables.extend(tables.into_iter().map(str::to_owned));
    }

    /// Adds these steps to the failure of the whole request.
    pub(crate) fn with_failed_steps(&self, mut failed: Failed) -> Failed {
        failed.steps = self.failed_steps.lock().clone();
        failed
    }

    pub(crate) fn key_id(&self) -> Option<&str> {
        self.grant.as_ref().map(|grant| grant.key.id())
    }

    /// Only for a session of a role with `tenant_tag`.
    pub(crate) fn tenant(&self) -> Option<&Tenant> {
        self.grant.as_ref()?.tenant.as_ref()
    }

    pub(crate) fn principal(&self) -> Option<&Principal> {
        self.grant.as_ref().map(|grant| &grant.principal)
    }

    pub(crate) fn has_policies(&self) -> bool {
        self.policies.is_some()
    }

    /// `None` without policies.
    pub(crate) fn judge(&self, now_millis: u64) -> Option<Judge<'_>> {
        let (grant, policies) = self.grant.as_ref().zip(self.policies.as_ref())?;
        let circumstances = Circumstances {
            source: policies.source,
            is_secure: policies.is_secure || grant.assumes_tls || mutant!(EveryKeyAssumesTls),
            now_millis,
        };
        Some(Judge::new(&grant.key, &grant.principal, circumstances))
    }

    /// Notes that the judge has allowed a need for this table.
    pub(crate) fn clear(
        &self,
        need: &Need,
        table: Option<(&str, Judged)>,
        how: &Allowed<'_>,
    ) -> Result<(), Error> {
        let Some(policies) = &self.policies else {
            return Ok(());
        };
        let mut clearance = policies.clearance.lock();
        if let Allowed::ByStatement(statement) = how {
            clearance.lists_all |= need.is_list;
            if let Some(audit) = self.audit.as_ref().filter(|_| need.right >= Right::Admin) {
                let noted = &mut audit.noted.lock().statement;
                noted.get_or_insert_with(|| statement.to_string());
            }
        }
        clearance.add(table, need.right)
    }

    pub(crate) fn judged(&self, table: &str) -> Judged {
        let policies = self.policies.as_ref();
        policies.map_or(Judged::ByName, |it| it.clearance.lock().judged(table))
    }

    /// Whether a list may show something that needs this right.
    pub(crate) fn allows(&self, right: Right, table: Option<&str>) -> bool {
        let policies = self.policies.as_ref().filter(|_| right < Right::Operator);
        self.has_right(right, table)
            || policies.is_some_and(|it| {
                let clearance = it.clearance.lock();
                clearance.allows(right, table) || (clearance.lists_all && right == Right::Read)
            })
    }

    fn has_right(&self, right: Right, table: Option<&str>) -> bool {
        let grant = self.grant.as_ref();
        grant.is_none_or(|grant| grant.key.allows(right, table))
    }

    /// With policies, `rights` alone open nothing below `operator`, because a Deny beats them.
    fn opens(&self, right: Right, table: Option<&str>) -> bool {
        match &self.policies {
            Some(it) if right < Right::Operator => it.clearance.lock().allows(right, table),
            Some(it) => {
                self.has_right(right, table) && it.clearance.lock().add(None, right).is_ok()
            }
            None => self.has_right(right, table),
        }
    }

    /// For an operation that fails without this right.
    pub(crate) fn demand(&self, right: Right, table: Option<&str>) -> Result<(), Error> {
        let Some(grant) = self.grant.as_ref().filter(|_| !self.opens(right, table)) else {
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

    /// `None` if nothing limits this use.
    pub(crate) fn rate(&self, of: Use) -> Option<Rate<'_>> {
        self.grant.as_ref()?.rate(of)
    }

    /// Fails while the key or its tenant is in debt.
    pub(crate) fn check_rate(&self, of: Use) -> Result<(), Error> {
        let Some(rate) = self.rate(of) else {
            return Ok(());
        };
        let checked = rate.check(self.key_id().unwrap_or_default());
        checked.inspect_err(|_| self.refuse(None, Outcome::Throttled))
    }

    /// Notes the outcome, unless the operation was refused.
    pub(crate) fn end(&self, outcome: Outcome) {
        if let Some(audit) = &self.audit {
            audit.noted.lock().outcome.get_or_insert(outcome);
        }
    }

    /// Gives the operation a line in the audit log, whatever its rights.
    pub(crate) fn note_privileged(&self) {
        if let Some(audit) = &self.audit {
            audit.noted.lock().is_privileged = true;
        }
    }

    /// Records that a policy has refused an operation without a table.
    pub(crate) fn refuse_with(&self, denial: &Denial) {
        self.deny(None, denial);
    }

    pub(crate) fn deny(&self, table: Option<&str>, denial: &Denial) {
        self.refuse_by(denial.statement.as_deref(), table, Outcome::Denied);
    }

    fn refuse(&self, table: Option<&str>, outcome: Outcome) {
        self.refuse_by(None, table, outcome);
    }

    fn refuse_by(&self, statement: Option<&str>, table: Option<&str>, outcome: Outcome) {
        if let Some(audit) = &self.audit {
            audit.noted.lock().outcome = Some(outcome);
            let entry = self.entry(audit, table, outcome);
            audit.log.refuse(&Entry { statement, ..entry });
        }
    }

    fn entry<'a>(
        &'a self,
        audit: &'a Audit,
        table: Option<&'a str>,
        outcome: Outcome,
    ) -> Entry<'a> {
        Entry {
            millis: audit.clock.now().wall_millis,
            key: self.key_id(),
            session: self
                .principal()
                .filter(|it| it.is_session)
                .map(|it| it.arn.as_str()),
            requester: (audit.requester.as_deref())
                .or_else(|| self.principal()?.requester.as_ref()),
            statement: None,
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
            trace.end(self.operation.name(), self.key_id(), self.tenant());
        }
        let Some(audit) = &self.audit else { return };
        let noted = audit.noted.lock();
        let outcome = noted.outcome.unwrap_or(Outcome::Unknown);
        if !noted.is_privileged || outcome == Outcome::Denied {
            return;
        }
        let tables = noted.tables.iter().map(|table| Some(table.as_str()));
        for table in tables.chain(noted.tables.is_empty().then_some(None)) {
            let (statement, entry) = (
                noted.statement.as_deref(),
                self.entry(audit, table, outcome),
            );
            audit.log.record(&Entry { statement, ..entry });
        }
    }
}
