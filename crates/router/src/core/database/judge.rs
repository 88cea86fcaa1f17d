//! The part of the [gate](super::gate) that asks the policies of a caller.
//!
//! An operation states its [needs](Need) before it opens a table. The gate asks twice:
//!
//! 1. Before it looks for a table: can any statement allow this action here?
//! 2. With the table's record: does one allow this request? A missing table counts as one without
//!    tags, so a refusal shows nothing.
//!
//! The visit's [clearance](crate::core::access::clearance) then opens exactly these tables.

use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::permission::{Denial, Need};
use api::{Error, Reason};
use model::{Table, TableName, TableState};

use super::Database;
use super::call::Call;
use super::gate::{may_be_hidden, needed, owners};
use crate::core::access::clearance::Judged;
use crate::core::directory::TableEntry;
use crate::core::tables::describe;
use crate::core::visit::Visit;

impl Database {
    /// Fails unless the caller's policies allow all needs. A caller without policies costs nothing:
    /// its rights are checked when it opens a table.
    pub(crate) async fn judge(
        &self,
        call: Call<'_>,
        needs: impl FnOnce() -> Result<Vec<Need>, Error>,
    ) -> Result<(), Error> {
        if !call.caller.has_policies() {
            return Ok(());
        }
        let needs = needs()?;
        if let [need] = &needs[..]
            && let Some(cleared) = self.allow_at_once(call, need)
        {
            return cleared;
        }
        let denials = Box::pin(self.denials(call, needs)).await?;
        match denials.into_iter().flatten().next() {
            Some(denial) => Err(Error::new(Reason::PermissionDenied, denial.message)),
            None => Ok(()),
        }
    }

    /// The usual case: the router's copy has the table, so the first question would save no work.
    /// `None` unless the need is allowed.
    fn allow_at_once(&self, call: Call<'_>, need: &Need) -> Option<Result<(), Error>> {
        let (visit, name) = (call.caller.visit()?, need.table.as_ref()?.as_str());
        let table = &self.directory.available(name)?.value;
        if need.right >= Right::Admin || table.is_hidden() {
            return None;
        }
        let judge = visit.judge(self.now_millis())?;
        let how = judge.decide(need, Some(table)).ok()?;
        Some(visit.clear(need, Some((name, Judged::Table(table.id))), &how))
    }

    /// The refusal of each need, if any. Only without any does it clear their tables.
    pub(crate) async fn denials(
        &self,
        call: Call<'_>,
        mut needs: Vec<Need>,
    ) -> Result<Vec<Option<Denial>>, Error> {
        let visit = call.caller.visit();
        let Some((visit, judge)) = visit.and_then(|it| Some((it, it.judge(self.now_millis())?)))
        else {
            return Ok(Vec::new());
        };
        let mut records = Records::new();
        let (mut denials, mut allowed) = (Vec::with_capacity(needs.len()), Vec::new());
        for need in &mut needs {
            let hidden = self.through_owner(need);
            if let Err(denial) = judge.precheck(need) {
                denials.push(Some(denial));
                continue;
            }
            let record = self.record_for(call, need, &mut records).await?;
            let verdict = judge.decide(need, record.as_ref().map(|it| &it.value));
            denials.push(verdict.map(|how| allowed.push((how, record, hidden))).err());
        }
        let mut verdicts = denials.iter().zip(&needs);
        if let Some((denial, need)) = verdicts.find_map(|(it, need)| Some((it.as_ref()?, need))) {
            self.note_denial(visit, need, denial);
            return Ok(denials);
        }
        for (need, (how, record, hidden)) in needs.iter().zip(allowed) {
            let judged = record.map_or(Judged::Missing, |it| Judged::Table(it.value.id));
            visit.clear(
                need,
                need.table.as_ref().map(|it| (it.as_str(), judged)),
                &how,
            )?;
            if let Some(TableEntry { value, .. }) = hidden.as_deref() {
                visit.clear(
                    need,
                    Some((value.name.as_str(), Judged::Table(value.id))),
                    &how,
                )?;
            }
        }
        Ok(denials)
    }

    /// Fails if the caller can have this need for no item of its table. It clears nothing.
    pub(crate) fn permit_some_items(&self, call: Call<'_>, need: &Need) -> Result<(), Error> {
        let visit = call.caller.visit();
        let Some((visit, judge)) = visit.and_then(|it| Some((it, it.judge(self.now_millis())?)))
        else {
            let table = need.table.as_ref().map(TableName::as_str);
            return self.permit(call, table, need.right);
        };
        judge.may_allow_some_items(need).map_err(|denial| {
            self.note_denial(visit, need, &denial);
            Error::new(Reason::PermissionDenied, denial.message)
        })
    }

    /// Judges needs again, on what the operation has found meanwhile. It clears nothing.
    pub(crate) fn confirm(
        &self,
        call: Call<'_>,
        needs: &[Need],
        table: Option<&Table>,
    ) -> Result<(), Error> {
        let visit = call.caller.visit();
        let Some((visit, judge)) = visit.and_then(|it| Some((it, it.judge(self.now_millis())?)))
        else {
            return Ok(());
        };
        for need in needs {
            if let Err(denial) = judge.decide(need, table) {
                self.note_denial(visit, need, &denial);
                return Err(Error::new(Reason::PermissionDenied, denial.message));
            }
        }
        Ok(())
    }

    fn note_denial(&self, visit: &Visit, need: &Need, denial: &Denial) {
        let table = need.table.as_ref().map(TableName::as_str);
        visit.deny(table, denial);
        self.count_refusal(visit, table, Reason::PermissionDenied);
    }

    /// Whether a list may show something. It goes by the router's copy, and is not audited.
    pub(crate) fn policies_allow(&self, call: Call<'_>, need: &Need) -> bool {
        let visit = call.caller.visit();
        let judge = visit.and_then(|it| it.judge(self.now_millis()));
        let (name, snapshot) = (need.table.as_ref(), self.directory.snapshot());
        let table = name.and_then(|it| snapshot.by_name(it.as_str()));
        judge.is_some_and(|it| it.decide(need, table.map(|it| &it.value)).is_ok())
    }

    /// Turns a need for a hidden table into the one for its owner, which only `rights` can allow.
    /// Returns the hidden table.
    fn through_owner(&self, need: &mut Need) -> Option<Arc<TableEntry>> {
        let name = need.table.as_ref()?.as_str();
        if !may_be_hidden(name) {
            return None;
        }
        let snapshot = self.directory.snapshot();
        let hidden = snapshot.by_name(name).filter(|it| it.value.is_hidden())?;
        let owners = owners(&snapshot);
        let (right, owner) = needed(&hidden.value, need.right, &owners);
        (need.right, need.table) = (right, Some(owner.clone()));
        need.rights_only |= !mutant!(HiddenTableByPolicy);
        Some(Arc::clone(hidden))
    }

    /// Administration is judged on the latest record, and all else on the router's copy.
    async fn record_for(
        &self,
        call: Call<'_>,
        need: &Need,
        records: &mut Records,
    ) -> Result<Option<Arc<TableEntry>>, Error> {
        let Some(name) = &need.table else {
            return Ok(None);
        };
        if let Some((_, record)) = records.iter().find(|it| it.0 == *name) {
            return Ok(record.clone());
        }
        let known = self.directory.snapshot().by_name(name.as_str()).cloned();
        let record = match known {
            Some(it) if need.right < Right::Admin && it.value.state == TableState::Available => {
                Some(it)
            }
            // In a box, so that the future of each other request stays small.
            _ => match Box::pin(describe::find(&self.admin, name, call.deadline)).await {
                Ok((entry, _)) => Some(entry),
                Err(error) if error.reason == Reason::TableNotFound => None,
                Err(error) => return Err(error),
            },
        };
        records.push((name.clone(), record.clone()));
        Ok(record)
    }
}

/// All needs of an operation are judged on the same record of a table.
type Records = Vec<(TableName, Option<Arc<TableEntry>>)>;
