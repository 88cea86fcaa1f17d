//! The verdict on a need.

use std::collections::BTreeMap;
use std::net::IpAddr;

use items::KeyAttribute;
use model::{Table, TableName};
use policy::{Context, Decision, Policies, Request, Source};

use super::facts::{Facts, Reach};
use super::{Need, Resource, Subject, lambda_arn};
use crate::access::{AccessKey, Principal};
use crate::tags::{self, Tags};
use crate::{OperationName, time};

/// The actions that read items. A Deny of one of them can keep a caller from copies of all items.
const READS: [&str; 6] = [
    "dynamodb:BatchGetItem",
    "dynamodb:GetItem",
    "dynamodb:PartiQLSelect",
    "dynamodb:Query",
    "dynamodb:Scan",
    "dynamodb:SearchVectors",
];

const RETURN_VALUES: &str = "dynamodb:ReturnValues";
const RESOURCE_TAG: &str = "aws:ResourceTag/";

/// How and when a request arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Circumstances {
    /// The client's address.
    pub source: Option<IpAddr>,
    /// Whether the connection is encrypted.
    pub is_secure: bool,
    /// Milliseconds since the Unix epoch.
    pub now_millis: u64,
}

/// A refusal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    /// For the caller, in AWS's words.
    pub message: String,
    /// The Deny that decided. It is for the operator, not for the caller.
    pub statement: Option<String>,
}

/// What has allowed a need.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Allowed<'a> {
    /// The key's `rights` and `tables`.
    ByRights,
    /// An Allow.
    ByStatement(Source<'a>),
}

/// An Allow, or else the Deny if there is one.
type Verdict<'a> = Result<Allowed<'a>, Option<Source<'a>>>;

/// Judges the needs of one request.
#[derive(Debug)]
pub struct Judge<'a> {
    key: &'a AccessKey,
    principal: &'a Principal,
    now_millis: u64,
    /// The condition keys of the [`Circumstances`] that the policies read.
    circumstances: Context,
}

/// A need with its table's record.
struct Case<'c> {
    need: &'c Need,
    table: Option<&'c Table>,
    arn: &'c str,
}

impl<'a> Judge<'a> {
    /// For a caller who has the rights and policies of this key.
    pub fn new(key: &'a AccessKey, principal: &'a Principal, circumstances: Circumstances) -> Self {
        let (mut context, seconds) = (Context::default(), circumstances.now_millis / 1000);
        let mut offer = |name, value: &dyn Fn() -> String| {
            if key.policies().is_some_and(|it| it.may_read(name)) {
                context.set(name, value());
            }
        };
        if let Some(source) = circumstances.source {
            offer("aws:SourceIp", &|| source.to_canonical().to_string());
        }
        offer("aws:SecureTransport", &|| {
            circumstances.is_secure.to_string()
        });
        offer("aws:CurrentTime", &|| {
            time::format(seconds, ["-", ":"], "Z")
        });
        offer("aws:EpochTime", &|| seconds.to_string());
        Self {
            key,
            principal,
            now_millis: circumstances.now_millis,
            circumstances: context,
        }
    }

    /// Refuses a need that nothing can allow, whatever its table is like.
    pub fn precheck(&self, need: &Need) -> Result<(), Denial> {
        if self.has_right(need)
            || matches!(need.resource, Resource::Streams) && self.decide(need, None).is_ok()
        {
            return Ok(());
        }
        let arn = need.arn(&self.principal.scope);
        let request = Request {
            action: &need.action,
            resource: &arn,
            context: &[&self.principal.context, &self.circumstances],
            all_items: need.has_all_items(),
        };
        let policies = self.key.policies().filter(|_| takes_allow(need));
        if policies.is_some_and(|it| it.may_allow(&request)) {
            return Ok(());
        }
        // A Deny has its own text.
        self.decide(need, None)?;
        Err(self.denial(need, &arn, None))
    }

    /// Like [`precheck`](Self::precheck), but it also refuses what a Deny forbids for all items.
    pub fn may_allow_some_items(&self, need: &Need) -> Result<(), Denial> {
        self.precheck(need)?;
        let arn = need.arn(&self.principal.scope);
        let request = Request {
            action: &need.action,
            resource: &arn,
            context: &[&self.principal.context, &self.circumstances],
            all_items: false,
        };
        let policies = self.key.policies();
        match policies.and_then(|it| it.always_denies(&request)) {
            Some(deny) => Err(self.denial(need, &arn, Some(deny))),
            None => Ok(()),
        }
    }

    /// The verdict. `table` is the record of [`Need::table`], if that exists. A verdict without a
    /// record does not hold for a table that is found later.
    pub fn decide(&self, need: &Need, table: Option<&Table>) -> Result<Allowed<'a>, Denial> {
        let arn = &need.arn(&self.principal.scope);
        let case = Case { need, table, arn };
        let verdict = match (self.key.policies(), &need.subject) {
            (None, _) => self.by_rights(need),
            (Some(policies), Subject::Items(facts)) => self.on_items(policies, &case, facts),
            (Some(policies), _) => self.on_others(policies, &case),
        };
        let verdict = match (verdict, self.key.policies(), &need.resource) {
            (Err(None), Some(policies), Resource::Streams) if need.table.is_some() => {
                let arn = &need.table_arn(&self.principal.scope, "/stream/", "*");
                self.on_others(policies, &Case { arn, ..case })
            }
            (verdict, ..) => verdict,
        };
        verdict.map_err(|deny| self.denial(need, arn, deny))
    }

    fn has_right(&self, need: &Need) -> bool {
        let table = need.table.as_ref().map(TableName::as_str);
        self.key.allows(need.right, table)
    }

    fn by_rights(&self, need: &Need) -> Verdict<'a> {
        self.has_right(need)
            .then_some(Allowed::ByRights)
            .ok_or(None)
    }

    fn on_items(&self, policies: &'a Policies, case: &Case<'_>, facts: &Facts) -> Verdict<'a> {
        let judge = |reach: Reach, keys: [&[KeyAttribute]; 4]| {
            // Without its keys, a request could be about any item. So could one for a hidden table,
            // which only rights allow: its keys are not those of its owner.
            let is_unknown = matches!(reach, Reach::Unknown) || case.need.rights_only;
            let mut context = facts.context(policies, reach, keys.into_iter().flatten());
            let mut values = facts.return_values().iter();
            let mut value = values.next();
            let allowed = loop {
                if let Some(value) = value.filter(|_| policies.may_read(RETURN_VALUES)) {
                    context.set(RETURN_VALUES, *value);
                }
                let allowed = self.ask(policies, case, &context, is_unknown)?;
                value = values.next();
                if value.is_none() {
                    break allowed;
                }
            };
            if is_unknown {
                self.refuse_if_deniable(policies, case, &[&case.need.action], false)?;
            }
            Ok(allowed)
        };
        let Some(table) = case.table else {
            // Only a caller who could use such a table learns that there is none.
            let mut verdict = Err(None);
            for reach in facts.keys.guesses() {
                verdict = verdict.or_else(|deny| judge(reach, [&[]; 4]).map_err(|it| deny.or(it)));
            }
            return verdict;
        };
        let schema = &table.settings.schema;
        let partition = std::slice::from_ref(&schema.partition);
        let mut keys = [partition, schema.sort.as_slice(), &[], &[]];
        let Resource::Index(name) = &case.need.resource else {
            return judge(facts.keys.reach(partition), keys);
        };
        // The operation may find an index that this record lacks, so its keys are not just absent.
        let Some(index) = table.features.indexes().find(|it| it.name == *name) else {
            return judge(Reach::Unknown, keys);
        };
        (keys[2], keys[3]) = (&index.partition[..], &index.sort[..]);
        judge(facts.keys.reach(&index.partition), keys)
    }

    fn on_others(&self, policies: &'a Policies, case: &Case<'_>) -> Verdict<'a> {
        let subject = &case.need.subject;
        let all_items = case.need.has_all_items();
        let (added, keys) = match subject {
            Subject::Tags(tags) => (Some(tags), tags.keys().cloned().collect()),
            Subject::RemovedTags(keys) => (None, keys.clone()),
            _ => (None, Vec::new()),
        };
        let allowed = for_tags("aws:RequestTag/", added, |added| {
            let mut context = added.clone();
            if !keys.is_empty() {
                context.set_all("aws:TagKeys", keys.clone());
            }
            if let Resource::Trigger(it) = &case.need.resource {
                context.set(
                    "lambda:FunctionArn",
                    lambda_arn(&self.principal.scope, "function", &it.function),
                );
            }
            self.ask(policies, case, &context, all_items)
        })?;
        if matches!(subject, Subject::Source) && !mutant!(JudgeCopiesDespiteDeny) {
            // A Deny of one way to read hides nothing from a caller who may scan it all.
            let may_scan = self.may_scan(policies, case);
            self.refuse_if_deniable(policies, case, &READS, may_scan)?;
        } else if matches!(subject, Subject::Search) {
            self.refuse_if_deniable(policies, case, &READS, true)?;
        }
        Ok(allowed)
    }

    fn may_scan(&self, policies: &'a Policies, case: &Case<'_>) -> bool {
        let need = &Need::own(OperationName::Scan, case.need.table.clone());
        let (arn, mut context) = (&need.arn(&self.principal.scope), Context::default());
        context.set("dynamodb:Select", super::on_items::ALL);
        context.set("dynamodb:ReturnConsumedCapacity", "NONE");
        self.ask(policies, &Case { need, arn, ..*case }, &context, true)
            .is_ok()
    }

    /// The verdict with the request's own condition keys.
    fn ask(
        &self,
        policies: &'a Policies,
        &Case { need, table, arn }: &Case<'_>,
        own: &Context,
        all_items: bool,
    ) -> Verdict<'a> {
        let of_stream;
        let tags = match (&need.resource, table) {
            (Resource::Table | Resource::Index(_), Some(table)) => Some(&table.settings.tags),
            (Resource::Stream(name), Some(table)) => {
                let resource = tags::Resource {
                    table: name.table.clone(),
                    stream: Some(name.clone()),
                };
                of_stream = resource.tags(table, self.now_millis).ok();
                of_stream.as_ref()
            }
            (Resource::Trigger(it), _) if !mutant!(TriggerHasNoTags) => Some(&it.tags),
            _ => None,
        };
        // A policy reaches the entries of an index only by the names of the table and the index.
        let takes_allow = takes_allow(need) && !table.is_some_and(Table::is_hidden);
        let tags = tags.filter(|_| policies.may_read(RESOURCE_TAG));
        for_tags(RESOURCE_TAG, tags, |tags| {
            let decision = policies.decide(&Request {
                action: &need.action,
                resource: arn,
                context: &[own, tags, &self.principal.context, &self.circumstances],
                all_items,
            });
            match decision {
                Decision::Deny(source) => Err(Some(source)),
                Decision::Allow(source) if takes_allow => Ok(Allowed::ByStatement(source)),
                Decision::Allow(_) | Decision::Nothing => self.by_rights(need),
            }
        })
    }

    /// Fails if a Deny of one of these actions can apply to some items of the table, or of the index
    /// that is read.
    fn refuse_if_deniable(
        &self,
        policies: &'a Policies,
        case: &Case<'_>,
        actions: &[&str],
        only_partial: bool,
    ) -> Result<(), Option<Source<'a>>> {
        let arn = |kind, name| case.need.table_arn(&self.principal.scope, kind, name);
        let mut arns = vec![arn("", "")];
        if let Resource::Index(name) = &case.need.resource {
            arns.push(arn("/index/", name));
        } else {
            let indexes = case.table.into_iter().flat_map(|it| it.features.indexes());
            arns.extend(indexes.map(|it| arn("/index/", &it.name)));
        }
        let tags = case.table.map(|table| &table.settings.tags);
        for_tags(RESOURCE_TAG, tags, |tags| {
            let context = [tags, &self.principal.context, &self.circumstances];
            let deny = policies.may_deny(actions, &arns, &context, only_partial);
            deny.map_or(Ok(()), |source| Err(Some(source)))
        })
    }

    fn denial(&self, need: &Need, arn: &str, deny: Option<Source<'_>>) -> Denial {
        let (user, action) = (&self.principal.arn, &need.action);
        let reason = match deny {
            Some(_) => "with an explicit deny in an identity-based policy".to_owned(),
            None if need.rights_only => {
                let right = need.right.name();
                format!("because it needs the right `{right}`, which no policy gives")
            }
            None => format!("because no identity-based policy allows the {action} action"),
        };
        Denial {
            message: format!(
                "User: {user} is not authorized to perform: {action} on resource: {arn} {reason}"
            ),
            statement: deny.map(|source| source.to_string()),
        }
    }
}

fn takes_allow(need: &Need) -> bool {
    !need.rights_only || mutant!(JudgeGivesOperator)
}

/// Calls `judge` with the tags as condition keys.
///
/// The names of condition keys ignore case, but those of tags don't. So `judge` must accept each
/// value of tags such as `env` and `ENV`, or one would hide the other.
fn for_tags<T, E>(
    prefix: &str,
    tags: Option<&Tags>,
    judge: impl Fn(&Context) -> Result<T, E>,
) -> Result<T, E> {
    let mut context = Context::default();
    let mut hidden = BTreeMap::<String, Vec<&String>>::new();
    for (name, value) in tags.into_iter().flatten() {
        let key = [prefix, name].concat();
        if context.get(&key).is_some() {
            hidden.entry(key.to_lowercase()).or_default().push(value);
        } else {
            context.set(&key, value.as_str());
        }
    }
    let accepted = judge(&context)?;
    for (key, values) in hidden {
        for value in values {
            context.set(&key, value.as_str());
            judge(&context)?;
        }
    }
    Ok(accepted)
}
