//! One statement of a policy: how it is read, and when it applies.

use std::collections::BTreeSet;

use serde_json::value::RawValue;

use crate::action::{Actions, Service, WEB_IDENTITY};
use crate::arn::{ArnPattern, Fields};
use crate::condition::{Condition, Operator};
use crate::context::Facts;
use crate::document::{Doubts, Kind};
use crate::json::{self, Object, shown};
use crate::key::{self, FULL_TABLE_SCAN, Key, LEADING_KEYS};
use crate::misspelt;
use crate::principal::Principal;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Resources {
    pub(crate) patterns: Vec<ArnPattern>,
    variables: Vec<Key>,
    pub(crate) is_negated: bool,
}

impl Resources {
    /// Keeps the patterns that can match a resource of these actions.
    fn parse(object: &Object<'_>, actions: &Actions, has_variables: bool) -> Result<Self, String> {
        let (texts, is_negated) = either(object, "Resource", "NotResource")?;
        let mut services = Service::ALL.to_vec();
        services.retain(|it| actions.concern(*it));
        let mut patterns = Vec::new();
        for text in texts.iter().filter(|_| !services.is_empty()) {
            let pattern = ArnPattern::of_resource(text, has_variables)?;
            if services.iter().any(|it| pattern.concerns(*it)) {
                patterns.push(pattern);
            }
        }
        let variables = patterns.iter().flat_map(ArnPattern::keys);
        Ok(Self {
            variables: variables.cloned().collect(),
            patterns,
            is_negated,
        })
    }

    /// Whether they contain this resource, or may, if a variable is open.
    pub(crate) fn contain(&self, resource: &str, facts: Facts<'_>) -> bool {
        let has_open = self.variables.iter().any(|it| facts.is_open(it));
        let is_listed = self.patterns.iter().any(|pattern| {
            if has_open && pattern.keys().any(|it| facts.is_open(it)) {
                return !self.is_negated;
            }
            pattern.matches(resource, facts.scope, facts)
        });
        is_listed != self.is_negated
    }

    /// Whether these are all resources but some, and a variable fails to say which.
    pub(crate) fn lack_an_exception(&self, facts: Facts<'_>) -> bool {
        let mut parts = self.patterns.iter().flat_map(ArnPattern::parts);
        self.is_negated && !parts.all(|it| it.is_filled(facts))
    }
}

/// The strings of whichever element is there, and whether that is the negated one.
fn either(object: &Object<'_>, plain: &str, negated: &str) -> Result<(Vec<String>, bool), String> {
    match (object.get(plain), object.get(negated)) {
        (Some(json), None) => Ok((json::strings(plain, json)?, false)),
        (None, Some(json)) => Ok((json::strings(negated, json)?, true)),
        (None, None) => Err(format!("it has no `{plain}`; add it, or `{negated}`")),
        (Some(_), Some(_)) => Err(format!("it has `{plain}` and `{negated}`; remove one")),
    }
}

/// With `is_used` false, checks only the form: other services have their own keys and values.
fn conditions(
    json: &RawValue,
    has_variables: bool,
    is_used: bool,
) -> Result<Vec<Condition>, String> {
    let mut all = Vec::new();
    for (name, keys) in Object::parse("`Condition`", json)?.0 {
        let operator = is_used.then(|| Operator::parse(&name)).transpose()?;
        for (key, values) in Object::parse(&format!("`{}`", shown(&name)), keys)?.0 {
            let values = json::scalars(values).ok_or_else(|| {
                let key = shown(&key);
                format!("`{key}` must have a string, a number, a Boolean or a list of them")
            })?;
            if let Some(operator) = operator {
                all.push(Condition::parse(operator, &key, &values, has_variables)?);
            }
        }
    }
    Ok(all)
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Statement {
    /// The file, the number and the `Sid`.
    pub(crate) label: String,
    pub(crate) is_deny: bool,
    pub(crate) actions: Actions,
    /// Empty in a trust policy.
    pub(crate) resources: Resources,
    /// Empty in an identity policy.
    pub(crate) principals: Vec<Principal>,
    conditions: Vec<Condition>,
}

impl Statement {
    /// Returns nothing for a statement that never applies here. Adds to `doubts`.
    pub(crate) fn parse(
        label: &str,
        object: &Object<'_>,
        kind: Kind,
        has_variables: bool,
        doubts: &mut Doubts,
    ) -> Result<Option<Self>, String> {
        let common = ["Sid", "Effect", "Action", "NotAction", "Condition"];
        let own: &[&str] = match kind {
            Kind::Identity => &["Resource", "NotResource"],
            Kind::Trust => &["Principal"],
        };
        object.only(&[&common, own].concat())?;
        let is_deny = match object.text("Effect")?.as_deref() {
            Some("Allow") => false,
            Some("Deny") => true,
            _ => return Err("`Effect` must be `Allow` or `Deny`".to_owned()),
        };
        let (names, is_negated) = either(object, "Action", "NotAction")?;
        let mut statement = Self {
            label: label.to_owned(),
            is_deny,
            actions: Actions::parse(&names, is_negated)?,
            resources: Resources::default(),
            principals: Vec::new(),
            conditions: Vec::new(),
        };
        if let Some(name) = misspelt::action(&names).map(|it| shown(it)) {
            let text = format!(
                "{label}: `{name}` is no action that the server knows, so it matches no request; \
                 correct or remove it"
            );
            // A Deny's `Action` and an Allow's `NotAction` both list what must not happen.
            doubts.add(is_deny != is_negated, text);
        }
        let actions = &statement.actions;
        let is_used = match kind {
            Kind::Identity => {
                statement.resources = Resources::parse(object, actions, has_variables)?;
                Service::ALL.iter().any(|it| actions.concern(*it))
                    && (statement.resources.is_negated || !statement.resources.patterns.is_empty())
            }
            Kind::Trust => {
                let json = object.get("Principal");
                let json = json.ok_or("it has no `Principal`; say who may assume the role")?;
                statement.principals = Principal::parse_all(json)?;
                actions.concern(Service::Sts) && !statement.principals.is_empty()
            }
        };
        if let Some(json) = object.get("Condition") {
            statement.conditions = conditions(json, has_variables, is_used)?;
        }
        if !is_used {
            let names_ours = !is_negated && names.iter().any(|it| key::has_prefix(it, "dynamodb:"));
            if is_deny && names_ours && kind == Kind::Identity {
                doubts.leaks.push(format!(
                    "{label}: this Deny names no resource of DynamoDB, so it refuses nothing; \
                     correct or remove it"
                ));
            }
            return Ok(None);
        }
        statement.checked(kind, doubts)
    }

    fn checked(self, kind: Kind, doubts: &mut Doubts) -> Result<Option<Self>, String> {
        self.check_subjects()?;
        let label = &self.label;
        let unknown = self.keys().find(|it| !it.is_known_in(kind));
        if let Some(key) = unknown.map(|it| shown(&it.name)) {
            let problem = format!("the server does not know the key `{key}`");
            if self.is_deny {
                return Err(format!(
                    "{problem}, so it can't enforce this Deny; correct or remove the key"
                ));
            }
            doubts.warnings.push(format!(
                "{label}: {problem}, so this statement allows nothing; correct or remove the key"
            ));
            if !mutant!(PolicyUnknownKeyAllows) {
                return Ok(None);
            }
        }
        Ok(Some(self))
    }

    /// An issuer gives tokens for any audience to all its users, so only `sub` tells them apart.
    fn check_subjects(&self) -> Result<(), String> {
        if self.is_deny || !self.actions.contain(WEB_IDENTITY) {
            return Ok(());
        }
        let listing = self.conditions.iter().filter(|it| it.lists_texts());
        let limited: BTreeSet<String> =
            (listing.map(|it| key::folded(&it.key.name).collect())).collect();
        for principal in &self.principals {
            if let Principal::Issuer { url, .. } = principal
                && !limited.contains(&key::folded(&format!("{url}:sub")).collect::<String>())
            {
                return Err(format!(
                    "it trusts every token of its issuer; add a condition with StringEquals or \
                     StringLike that names the subjects in `{}:sub`",
                    shown(url)
                ));
            }
        }
        Ok(())
    }

    /// The actions that pass this Allow's limit on partition keys by naming no key.
    pub(crate) fn reads_without_key(&self) -> Vec<&'static str> {
        if self.is_deny || self.on(LEADING_KEYS).next().is_none() || self.needs_a_key() {
            return Vec::new();
        }
        let mut actions = vec!["Scan"];
        if self.on(FULL_TABLE_SCAN).next().is_none() {
            actions.push("PartiQLSelect");
        }
        actions.retain(|it| self.names_any(it));
        actions
    }

    /// Whether it refuses this action of DynamoDB in every request on the resources of `allow`.
    pub(crate) fn always_refuses(&self, action: &str, allow: &Self) -> bool {
        let (own, other) = (&self.resources, &allow.resources);
        // In a resource, only `*` is no ARN.
        let has_all = self.arns().count() < own.patterns.len();
        let has_same =
            !other.is_negated && other.patterns.iter().all(|it| own.patterns.contains(it));
        self.is_deny
            && self.conditions.is_empty()
            && self.names_any(action)
            && !own.is_negated
            && (has_all || has_same)
    }

    /// Whether it covers one of these actions of DynamoDB, which spaces separate.
    pub(crate) fn names_any(&self, actions: &str) -> bool {
        let is_named = |it| (self.actions).contain(&format!("dynamodb:{it}").to_lowercase());
        actions.split_whitespace().any(is_named)
    }

    /// The conditions on this key.
    pub(crate) fn on(&self, key: &'static str) -> impl Iterator<Item = &Condition> {
        self.conditions.iter().filter(move |it| it.key.name == key)
    }

    /// Whether it applies only to requests that name a partition key.
    pub(crate) fn needs_a_key(&self) -> bool {
        !self.on(LEADING_KEYS).all(Condition::holds_if_absent)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        let of_conditions = self.conditions.iter().flat_map(Condition::keys);
        of_conditions.chain(&self.resources.variables)
    }

    pub(crate) fn arns(&self) -> impl Iterator<Item = &Fields> {
        self.resources.patterns.iter().filter_map(|it| match it {
            ArnPattern::Fields(fields) => Some(&**fields),
            ArnPattern::Whole(_) => None,
        })
    }

    pub(crate) fn is_on_items(&self) -> bool {
        self.keys().any(Key::is_on_items)
    }

    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn conditions_hold(&self, facts: Facts<'_>) -> bool {
        (self.conditions.iter()).all(|it| it.holds(facts, self.is_deny))
    }
}
