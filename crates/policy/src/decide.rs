//! Decides a request by all policies of its caller.

use std::fmt;
use std::sync::Arc;

use crate::action::in_lower_case;
use crate::context::{Context, Facts, Open};
use crate::document::{Invalid, Policy};
use crate::key::{self, Key};
use crate::principal::{Principal, Who};
use crate::scope::Scope;
use crate::statement::Statement;

/// What a caller wants to do.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Request<'a> {
    /// Such as `dynamodb:GetItem`.
    pub action: &'a str,
    /// An ARN, or `*` for an action without a resource.
    pub resource: &'a str,
    /// The first context that has a key counts.
    pub context: &'a [&'a Context],
    /// The request shows or copies all items, so an Allow with a condition on items does not count.
    pub all_items: bool,
}

/// What the policies say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision<'a> {
    /// This is the first Allow that applies, and no Deny does.
    Allow(Source<'a>),
    /// This is the first Deny that applies.
    Deny(Source<'a>),
    /// No statement applies.
    Nothing,
}

/// Names a statement: `shop.json, statement 2 (Sid)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Source<'a>(&'a str);

impl fmt::Display for Source<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// The policies of one key or role, or the trust policy of one role.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Policies {
    all: Vec<Arc<Policy>>,
    scope: Scope,
    /// See [`Self::may_read`].
    unused_keys: Vec<&'static str>,
}

impl Policies {
    /// Refuses policies that name several accounts or regions, unless `scope` says which is ours.
    pub fn new(all: Vec<Arc<Policy>>, scope: &Scope) -> Result<Self, Invalid> {
        let statements: Vec<_> = all.iter().flat_map(|it| &it.statements).collect();
        scope.check(&statements)?;
        let keys: Vec<_> = statements.iter().flat_map(|it| it.keys()).collect();
        Ok(Self {
            unused_keys: key::unused(&keys),
            scope: scope.clone(),
            all,
        })
    }

    /// The documents, in their order.
    pub fn documents(&self) -> &[Arc<Policy>] {
        &self.all
    }

    /// Whether a condition or a variable has this key.
    pub fn use_key(&self, name: &str) -> bool {
        let mut keys = self.statements().flat_map(Statement::keys);
        keys.any(|it| key::same(&it.name, name))
    }

    /// Whether a decision can depend on this key, or on tags with this prefix, such as
    /// `aws:ResourceTag/`. If not, a context needs no such key. It is true for all unknown names.
    pub fn may_read(&self, name: &str) -> bool {
        !self.unused_keys.contains(&name)
    }

    /// Decides a request whose context is complete.
    pub fn decide(&self, request: &Request<'_>) -> Decision<'_> {
        in_lower_case(request.action, |action| {
            self.verdict(|it| self.applies(it, action, request, Open::None))
        })
    }

    /// Whether an Allow can apply, whatever the values of the keys that the context lacks.
    pub fn may_allow(&self, request: &Request<'_>) -> bool {
        in_lower_case(request.action, |action| {
            let mut allows = self.statements().filter(|it| !it.is_deny);
            allows.any(|it| self.applies(it, action, request, Open::Absent))
        })
    }

    /// A Deny that applies, and has no condition.
    pub fn always_denies(&self, request: &Request<'_>) -> Option<Source<'_>> {
        in_lower_case(request.action, |action| {
            let mut denies = (self.statements()).filter(|it| it.is_deny && !it.has_conditions());
            let found = denies.find(|it| self.applies(it, action, request, Open::None));
            found.map(|it| Source(&it.label))
        })
    }

    /// A Deny of one of these actions that can apply to some items of one of these resources.
    ///
    /// The keys of `dynamodb:` can have any value. Other keys have those in `context`. With
    /// `only_partial`, a Deny counts only if it names keys or attributes.
    pub fn may_deny(
        &self,
        actions: &[&str],
        resources: &[String],
        context: &[&Context],
        only_partial: bool,
    ) -> Option<Source<'_>> {
        let facts = self.facts(context, Open::OfDynamodb);
        let can_apply = |statement: &&Statement| {
            let is_named = |it: &&str| in_lower_case(it, |it| statement.actions.contain(it));
            let is_listed = |it: &String| statement.resources.contain(it, facts);
            statement.is_deny
                && actions.iter().any(is_named)
                && (!only_partial || statement.keys().any(Key::names_parts))
                && resources.iter().any(is_listed)
                && statement.conditions_hold(facts)
        };
        (self.statements().find(can_apply)).map(|it| Source(&it.label))
    }

    /// What a trust policy says. An Allow may name only the user's account: see
    /// [`Self::trusts_by_name`].
    pub fn trusts(&self, who: Who<'_>, action: &str, context: &[&Context]) -> Decision<'_> {
        self.trust(who, action, context, true)
    }

    /// Whether a trust policy allows this caller itself. If it allows only the caller's account,
    /// the caller's own policies must allow the action too.
    pub fn trusts_by_name(&self, who: Who<'_>, action: &str, context: &[&Context]) -> bool {
        matches!(self.trust(who, action, context, false), Decision::Allow(_))
    }

    fn trust(
        &self,
        who: Who<'_>,
        action: &str,
        contexts: &[&Context],
        accounts_count: bool,
    ) -> Decision<'_> {
        let facts = self.facts(contexts, Open::None);
        in_lower_case(action, |action| {
            self.verdict(|statement| {
                let includes = |it: &Principal| {
                    (accounts_count || statement.is_deny || !matches!(it, Principal::Account(_)))
                        && it.includes(who, &self.scope, statement.is_deny)
                };
                statement.actions.contain(action)
                    && statement.principals.iter().any(includes)
                    && statement.conditions_hold(facts)
            })
        })
    }

    fn facts<'a>(&'a self, contexts: &'a [&'a Context], open: Open) -> Facts<'a> {
        let scope = Some(&self.scope);
        Facts {
            contexts,
            open,
            scope,
        }
    }

    pub(crate) fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.all.iter().flat_map(|it| &it.statements)
    }

    fn applies(&self, it: &Statement, action: &str, request: &Request<'_>, open: Open) -> bool {
        let facts = self.facts(request.context, open);
        let is_too_narrow = request.all_items && !it.is_deny && it.is_on_items();
        (!is_too_narrow || mutant!(PolicyItemRuleAllowsAll))
            && it.actions.contain(action)
            && it.resources.contain(request.resource, facts)
            && (it.is_deny || !it.resources.lack_an_exception(facts))
            && it.conditions_hold(facts)
    }

    fn verdict(&self, applies: impl Fn(&Statement) -> bool) -> Decision<'_> {
        let first = |is_deny| {
            let mut statements = self.statements();
            let found = statements.find(|it| it.is_deny == is_deny && applies(it));
            found.map(|it| Source(&it.label))
        };
        match first(true) {
            Some(source) if !mutant!(PolicyDenyIgnored) => Decision::Deny(source),
            _ => first(false).map_or(Decision::Nothing, Decision::Allow),
        }
    }
}
