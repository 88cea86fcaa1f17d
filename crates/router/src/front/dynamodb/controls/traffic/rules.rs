//! The faults that tests have added: which requests they fit, and what they do. No I/O.

use std::time::Duration;

use ::dynamodb::access::matches;
use ::dynamodb::throttling::Limit;
use ::dynamodb::{Error, OperationName as Op};
use serde_json::{Value, json};

use super::super::Refusal;
use super::super::members::{Members, quoted, required};
use super::plan::{Access, Part, Plan, Subject, internal_error, name};
use super::report::{Cause, Event};

/// The most rules, also those that are used up.
pub(super) const MAX_RULES: usize = 1000;
const MAX_DELAY_MILLIS: u32 = 600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Throttle(Limit),
    Fail,
    LoseAnswer { close: bool },
    Delay { millis: u32 },
    Unprocessed(u32),
    ShortPage(u32),
    Conflict,
    Stale,
    FailedStatement(u32),
    Cancel,
}

/// Each effect with its defaults.
const EFFECTS: [Effect; 10] = [
    Effect::Throttle(Limit::Provisioned),
    Effect::Fail,
    Effect::LoseAnswer { close: false },
    Effect::Delay { millis: 0 },
    Effect::Unprocessed(1),
    Effect::ShortPage(1),
    Effect::Conflict,
    Effect::Stale,
    Effect::FailedStatement(1),
    Effect::Cancel,
];

impl Effect {
    fn name(self) -> &'static str {
        match self {
            Self::Throttle(_) => name::THROTTLE,
            Self::Fail => name::FAIL,
            Self::LoseAnswer { .. } => name::LOSE_ANSWER,
            Self::Delay { .. } => name::DELAY,
            Self::Unprocessed(_) => name::UNPROCESSED,
            Self::ShortPage(_) => name::SHORT_PAGE,
            Self::Conflict => name::CONFLICT,
            Self::Stale => name::STALE,
            Self::FailedStatement(_) => name::FAILED_STATEMENT,
            Self::Cancel => name::CANCEL,
        }
    }

    /// Reads the members that only this effect has.
    fn with(self, members: &mut Members) -> Result<Self, Refusal> {
        let mut count = |default| Ok(members.count("count", 1..=u32::MAX)?.unwrap_or(default));
        Ok(match self {
            Self::Unprocessed(default) => Self::Unprocessed(count(default)?),
            Self::ShortPage(default) => Self::ShortPage(count(default)?),
            Self::FailedStatement(default) => Self::FailedStatement(count(default)?),
            Self::Throttle(default) => {
                let named = members.choice("error", &Limit::ALL.map(|it| (it.name(), it)))?;
                Self::Throttle(named.unwrap_or(default))
            }
            Self::LoseAnswer { .. } => Self::LoseAnswer {
                close: members.flag("close")?,
            },
            Self::Delay { .. } => {
                let millis = members.count("milliseconds", 0..=MAX_DELAY_MILLIS)?;
                let millis = required("milliseconds", millis)?;
                Self::Delay { millis }
            }
            Self::Fail | Self::Conflict | Self::Stale | Self::Cancel => self,
        })
    }

    fn member(self) -> Option<(&'static str, Value)> {
        match self {
            Self::Throttle(limit) => Some(("error", limit.name().into())),
            Self::LoseAnswer { close } => Some(("close", close.into())),
            Self::Delay { millis } => Some(("milliseconds", millis.into())),
            Self::Unprocessed(count) | Self::ShortPage(count) | Self::FailedStatement(count) => {
                Some(("count", count.into()))
            }
            Self::Fail | Self::Conflict | Self::Stale | Self::Cancel => None,
        }
    }

    /// Whether some requests of this operation can have the effect.
    fn suits(self, operation: Op) -> bool {
        match self {
            Self::Throttle(_) | Self::Fail | Self::LoseAnswer { .. } | Self::Delay { .. } => true,
            Self::Unprocessed(_) => matches!(
                operation,
                Op::BatchGetItem | Op::BatchReplaceItem | Op::BatchWriteItem
            ),
            Self::ShortPage(_) => matches!(operation, Op::Query | Op::Scan | Op::ExecuteStatement),
            Self::Stale => matches!(
                operation,
                Op::GetItem
                    | Op::BatchGetItem
                    | Op::Query
                    | Op::Scan
                    | Op::ExecuteStatement
                    | Op::BatchExecuteStatement
            ),
            Self::FailedStatement(_) => operation == Op::BatchExecuteStatement,
            Self::Cancel => matches!(
                operation,
                Op::TransactGetItems | Op::TransactWriteItems | Op::ExecuteTransaction
            ),
            Self::Conflict => matches!(
                operation,
                Op::PutItem
                    | Op::UpdateItem
                    | Op::DeleteItem
                    | Op::ExecuteStatement
                    | Op::TransactGetItems
                    | Op::TransactWriteItems
                    | Op::ExecuteTransaction
            ),
        }
    }
}

#[derive(Debug)]
pub(super) struct Rule {
    operation: Option<String>,
    table: Option<String>,
    index: Option<String>,
    effect: Effect,
    skip: u32,
    /// 0: always.
    times: u32,
    /// How many requests it has fitted.
    fitted: u64,
}

impl Rule {
    pub(super) fn parse(mut members: Members) -> Result<Self, Refusal> {
        let effect = members.choice("effect", &EFFECTS.map(|it| (it.name(), it)))?;
        let effect = required("effect", effect)?.with(&mut members)?;
        let rule = Self {
            operation: members.text("operation")?,
            table: pattern(&mut members, "table")?,
            index: pattern(&mut members, "index")?,
            effect,
            skip: members.count("skip", 0..=u32::MAX)?.unwrap_or(0),
            times: members.count("times", 0..=u32::MAX)?.unwrap_or(1),
            fitted: 0,
        };
        members.finish(&format!("a rule with the effect `{}`", effect.name()))?;
        rule.check().map_err(Refusal::mistake)?;
        Ok(rule)
    }

    /// Says why the rule can never fit.
    fn check(&self) -> Result<(), String> {
        let (effect, given) = (self.effect.name(), self.operation.as_deref().unwrap_or("*"));
        let (mut fitting, shown) = (Op::ALL.to_vec(), quoted(given));
        let mut keep = |keeps: &dyn Fn(Op) -> bool, otherwise: String| {
            fitting.retain(|it| keeps(*it));
            if fitting.is_empty() {
                return Err(otherwise);
            }
            Ok(())
        };
        keep(
            &|it| matches(given, it.name()),
            format!("`operation`: DynamoDB has no operation {shown}; write it like PutItem"),
        )?;
        let suited = Op::ALL.iter().filter(|it| self.effect.suits(**it));
        let suited: Vec<_> = suited.map(|it| it.name()).collect();
        keep(
            &|it| self.effect.suits(it),
            format!(
                "`operation`: {shown} can't have the `effect` {effect}, which is for {}",
                suited.join(", ")
            ),
        )?;
        keep(
            &|it| self.is_meant_for(it),
            format!("`operation`: the `effect` {effect} needs the whole name, such as Query"),
        )?;
        keep(
            &|it| self.table.is_none() || names_tables(it),
            format!("`table`: a rule for {shown} can't choose a table; leave that member out"),
        )?;
        keep(
            &|it| self.index.is_none() || (reads_index(it) && self.effect != Effect::Conflict),
            format!("`index`: no read of an index fits this `operation` and the `effect` {effect}"),
        )
    }

    /// A query must not use up a rule that waits for a get.
    fn is_meant_for(&self, operation: Op) -> bool {
        self.effect != Effect::Stale
            || matches!(operation, Op::GetItem | Op::BatchGetItem)
            || self.operation.as_deref() == Some(operation.name())
    }

    fn hits(&self) -> u64 {
        self.fitted.saturating_sub(self.skip.into())
    }

    /// The positions of the parts that it fits. `None` if it does not fit the request.
    fn fit(&self, subject: Subject<'_>) -> Option<Vec<usize>> {
        let is_named = |name| self.operation.as_ref().is_none_or(|it| matches(it, name));
        let is_used_up = self.times > 0 && self.hits() >= self.times.into();
        if is_used_up
            || !is_named(subject.operation.name())
            || !self.effect.suits(subject.operation)
            || !self.is_meant_for(subject.operation)
        {
            return None;
        }
        if subject.parts.is_empty() {
            let has_table = |pattern: &String| subject.tables.iter().any(|it| matches(pattern, it));
            let fits = self.operation.is_some()
                && self.index.is_none()
                && self.table.as_ref().is_none_or(has_table);
            return fits.then(Vec::new);
        }
        let parts = subject.parts.iter().enumerate();
        let parts = parts.filter(|(_, part)| self.fits_part(subject, part));
        Some(parts.map(|it| it.0).collect()).filter(|it: &Vec<_>| !it.is_empty())
    }

    fn fits_part(&self, subject: Subject<'_>, part: &Part<'_>) -> bool {
        let fits = |pattern: &Option<String>, name: Option<&str>| {
            let is_named = |pattern: &String| name.is_some_and(|it| matches(pattern, it));
            pattern.as_ref().is_none_or(is_named)
        };
        let can_have_it = match self.effect {
            Effect::Stale => part.access.is_eventual() && part.resource().index.is_none(),
            Effect::ShortPage(_) => matches!(part.access, Access::Page(_)),
            Effect::Conflict => part.access == Access::Write || subject.is_transaction(),
            // A read applies nothing, so only a rule that names it is meant for it.
            Effect::LoseAnswer { .. } => part.access == Access::Write || self.operation.is_some(),
            _ => true,
        };
        can_have_it
            && fits(&self.table, Some(part.table.name.as_str()))
            && fits(&self.index, part.index)
    }

    fn apply(&self, cause: Cause, subject: Subject<'_>, fitting: Vec<usize>, plan: &mut Plan) {
        let first = fitting.first().copied().unwrap_or(0);
        let throttle_last = |count: usize, limit| {
            let last = fitting.iter().rev().take(count);
            last.map(|&at| (at, subject.throttled(limit, at))).collect()
        };
        plan.note(self.effect.name());
        let event = match self.effect {
            Effect::Throttle(mut limit) => {
                // This operation has no such exception.
                if (limit, subject.operation) == (Limit::Provisioned, Op::BatchExecuteStatement) {
                    limit = Limit::Rate;
                }
                plan.refusal = Some(subject.throttled(limit, first));
                Event::Throttled
            }
            Effect::Fail => {
                plan.refusal = Some(internal_error());
                Event::Failed
            }
            Effect::LoseAnswer { close } => {
                plan.loss = Some(close);
                Event::Lost
            }
            Effect::Delay { millis } => {
                plan.delay = Some(Duration::from_millis(millis.into()));
                Event::Delayed(millis)
            }
            // A batch of one part has nothing else to do, so it is throttled.
            Effect::Unprocessed(_) if subject.parts.len() < 2 => {
                plan.withheld = throttle_last(1, Limit::Provisioned);
                Event::Throttled
            }
            Effect::Unprocessed(count) => {
                let count = (subject.parts.len() - 1).min(count as usize);
                plan.withheld = throttle_last(count, Limit::Provisioned);
                Event::Unprocessed(plan.withheld.len())
            }
            Effect::FailedStatement(count) => {
                plan.withheld = throttle_last(count as usize, Limit::Rate);
                Event::FailedStatements(plan.withheld.len())
            }
            Effect::Cancel => {
                plan.withheld = vec![(first, subject.throttled(Limit::Rate, first))];
                Event::Cancelled
            }
            Effect::Conflict => {
                plan.withheld = vec![(first, Error::transaction_conflict())];
                Event::Conflict
            }
            // Only the read shows whether these two change anything.
            Effect::ShortPage(count) => {
                plan.limit = Some((count, cause));
                return;
            }
            Effect::Stale => {
                plan.stale = Some((fitting, cause));
                return;
            }
        };
        plan.tell(cause, event);
    }
}

fn pattern(members: &mut Members, name: &str) -> Result<Option<String>, Refusal> {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"_.-*".contains(&it);
    match members.text(name)? {
        Some(text) if !text.bytes().all(is_allowed) => Err(Refusal::mistake(format!(
            "`{name}` must be a name of letters, digits, `_`, `.` and `-`, with `*` for any text"
        ))),
        text => Ok(text),
    }
}

fn reads_index(operation: Op) -> bool {
    [Op::Query, Op::Scan, Op::SearchVectors, Op::ExecuteStatement].contains(&operation)
}

fn names_tables(operation: Op) -> bool {
    use Op::{DeleteBackup, DescribeBackup, DescribeEndpoints, DescribeLimits, ListTables};
    let is_of_job = ["Export", "Import", "Restore"]
        .iter()
        .any(|it| operation.name().contains(it));
    let others = [
        DeleteBackup,
        DescribeBackup,
        DescribeEndpoints,
        DescribeLimits,
        Op::ListBulkOperations,
        Op::ListGlobalTables,
        ListTables,
    ];
    !is_of_job && !others.contains(&operation)
}

/// The rules with their ids, oldest first.
#[derive(Debug, Default)]
pub(super) struct Rules {
    all: Vec<(u64, Rule)>,
    last_id: u64,
}

impl Rules {
    pub(super) fn add(&mut self, rule: Rule) -> Result<u64, Refusal> {
        if self.all.len() >= MAX_RULES {
            return Err(Refusal::mistake(format!(
                "the server has {MAX_RULES} rules, which is its limit: remove them with `faults` \
                 and `clear`"
            )));
        }
        self.last_id += 1;
        self.all.push((self.last_id, rule));
        Ok(self.last_id)
    }

    pub(super) fn clear(&mut self) {
        self.all.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn show(&self) -> Vec<Value> {
        let show = |(id, rule): &(u64, Rule)| {
            let mut shown = json!({
                "id": id,
                "operation": rule.operation,
                "table": rule.table,
                "index": rule.index,
                "effect": rule.effect.name(),
                "skip": rule.skip,
                "times": rule.times,
                "hits": rule.hits(),
            });
            if let Some((name, value)) = rule.effect.member() {
                shown[name] = value;
            }
            shown
        };
        self.all.iter().map(show).collect()
    }

    /// Applies the first rule that fits, and that does not let the request pass.
    pub(super) fn decide(&mut self, subject: Subject<'_>, plan: &mut Plan) {
        for (id, rule) in &mut self.all {
            if let Some(fitting) = rule.fit(subject) {
                rule.fitted += 1;
                if rule.hits() > 0 {
                    return rule.apply(Cause::Rule(*id), subject, fitting, plan);
                }
            }
        }
    }
}
