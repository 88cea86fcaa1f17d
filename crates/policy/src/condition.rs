//! One operator with one key of a `Condition`.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::arn::ArnPattern;
use crate::context::Facts;
use crate::json::shown;
use crate::key::{FUNCTION_ARN, Key};
use crate::pattern::{Pattern, Syntax};
use crate::scalar::{self, Network, Number};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Comparison {
    Equals,
    EqualsIgnoreCase,
    Like,
    Arn,
    /// With the orders of the request's value that pass.
    Number(&'static [Ordering]),
    Date(&'static [Ordering]),
    Bool,
    Binary,
    Address,
    Null,
}

impl Comparison {
    /// Also returns whether the operator is negated.
    fn parse(name: &str) -> Option<(Self, bool)> {
        let order = |name| -> Option<(&'static [Ordering], bool)> {
            Some(match name {
                "Equals" => (&[Equal], false),
                "NotEquals" => (&[Equal], true),
                "LessThan" => (&[Less], false),
                "LessThanEquals" => (&[Less, Equal], false),
                "GreaterThan" => (&[Greater], false),
                "GreaterThanEquals" => (&[Greater, Equal], false),
                _ => return None,
            })
        };
        if let Some(rest) = name.strip_prefix("Numeric") {
            return order(rest).map(|it| (Self::Number(it.0), it.1));
        }
        if let Some(rest) = name.strip_prefix("Date") {
            return order(rest).map(|it| (Self::Date(it.0), it.1));
        }
        let comparison = match name {
            "StringEquals" | "StringNotEquals" => Self::Equals,
            "StringEqualsIgnoreCase" | "StringNotEqualsIgnoreCase" => Self::EqualsIgnoreCase,
            "StringLike" | "StringNotLike" => Self::Like,
            "ArnEquals" | "ArnLike" | "ArnNotEquals" | "ArnNotLike" => Self::Arn,
            "IpAddress" | "NotIpAddress" => Self::Address,
            "Bool" => Self::Bool,
            "BinaryEquals" => Self::Binary,
            "Null" => Self::Null,
            _ => return None,
        };
        Some((comparison, name.contains("Not")))
    }

    /// Whether a value of the request has the type that this compares.
    fn understands(self, given: &str) -> bool {
        match self {
            Self::Number(_) => Number::parse(given).is_some(),
            Self::Date(_) => scalar::time(given).is_some(),
            Self::Address => given.parse::<IpAddr>().is_ok(),
            _ => true,
        }
    }
}

/// How many of the request's values must pass.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Quantifier {
    Single,
    All,
    Any,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Operator {
    comparison: Comparison,
    quantifier: Quantifier,
    is_negated: bool,
    if_exists: bool,
}

impl Operator {
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        let unknown = || format!("the operator `{}` is unknown; correct it", shown(name));
        let (quantifier, rest) = match name.split_once(':') {
            None => (Quantifier::Single, name),
            Some(("ForAllValues", rest)) => (Quantifier::All, rest),
            Some(("ForAnyValue", rest)) => (Quantifier::Any, rest),
            Some(_) => return Err(unknown()),
        };
        let base = rest.strip_suffix("IfExists");
        let (comparison, is_negated) = Comparison::parse(base.unwrap_or(rest))
            .filter(|it| it.0 != Comparison::Null || base.is_none())
            .ok_or_else(unknown)?;
        Ok(Self {
            comparison,
            quantifier,
            is_negated,
            if_exists: base.is_some(),
        })
    }
}

/// A value in the policy, with the way to compare it.
#[derive(Debug, Clone, PartialEq)]
enum Value {
    Text(Pattern),
    TextIgnoringCase(Pattern),
    Arn(ArnPattern),
    /// An ARN whose account and region count as in a `Resource`.
    Resource(ArnPattern),
    Number(String, &'static [Ordering]),
    Date(i64, &'static [Ordering]),
    Bool(bool),
    /// Base64, which spells each value in one way.
    Binary(String),
    Network(Network),
    IsAbsent(bool),
}

impl Value {
    fn parse(text: &str, comparison: Comparison, variables: bool) -> Result<Self, String> {
        let wildcards = comparison == Comparison::Like;
        let pattern = || {
            let syntax = Syntax {
                wildcards,
                variables,
            };
            Pattern::parse(text, syntax)
        };
        let (value, expected) = match comparison {
            Comparison::Equals | Comparison::Like => return pattern().map(Self::Text),
            Comparison::EqualsIgnoreCase => return pattern().map(Self::TextIgnoringCase),
            Comparison::Arn => return ArnPattern::parse(text, variables).map(Self::Arn),
            Comparison::Number(orders) => (
                Number::parse(text).map(|_| Self::Number(text.to_owned(), orders)),
                "a number",
            ),
            Comparison::Date(orders) => (
                scalar::time(text).map(|it| Self::Date(it, orders)),
                "a time such as 2030-01-31T12:00:00Z",
            ),
            Comparison::Bool => (scalar::boolean(text).map(Self::Bool), "true or false"),
            Comparison::Null => (scalar::boolean(text).map(Self::IsAbsent), "true or false"),
            Comparison::Binary => (
                (STANDARD.decode(text).ok()).map(|_| Self::Binary(text.to_owned())),
                "Base64",
            ),
            Comparison::Address => (
                Network::parse(text).map(Self::Network),
                "an address or a range such as 10.0.0.0/8",
            ),
        };
        value.ok_or_else(|| format!("the value `{}` must be {expected}", shown(text)))
    }

    fn matches(&self, given: &str, facts: Facts<'_>) -> bool {
        match self {
            Self::Text(pattern) => pattern.matches(given, facts),
            Self::TextIgnoringCase(pattern) => pattern.equals_ignoring_case(given, facts),
            Self::Arn(pattern) => pattern.matches(given, None, facts),
            Self::Resource(pattern) => pattern.matches(given, facts.scope, facts),
            Self::Number(number, orders) => Number::parse(given)
                .zip(Number::parse(number))
                .is_some_and(|(given, number)| orders.contains(&given.compare(number))),
            Self::Date(time, orders) => {
                scalar::time(given).is_some_and(|it| orders.contains(&it.cmp(time)))
            }
            Self::Bool(wanted) => scalar::boolean(given) == Some(*wanted),
            Self::Binary(wanted) => given == wanted,
            Self::Network(network) => given.parse().is_ok_and(|it| network.contains(it)),
            Self::IsAbsent(wanted) => !wanted,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Condition {
    operator: Operator,
    pub(crate) key: Key,
    values: Vec<Value>,
    variables: Vec<Key>,
}

impl Condition {
    pub(crate) fn parse(
        operator: Operator,
        key: &str,
        texts: &[String],
        has_variables: bool,
    ) -> Result<Self, String> {
        let mut condition = Self {
            operator,
            key: Key::parse(key)?,
            values: Vec::new(),
            variables: Vec::new(),
        };
        for text in texts {
            let value = Value::parse(text, operator.comparison, has_variables)?;
            match &value {
                Value::Text(it) | Value::TextIgnoringCase(it) => {
                    condition.variables.extend(it.keys().cloned());
                }
                Value::Arn(it) => condition.variables.extend(it.keys().cloned()),
                _ => {}
            }
            condition.values.push(value);
            let has_wildcards = matches!(operator.comparison, Comparison::Like | Comparison::Arn);
            if condition.key.name == FUNCTION_ARN
                && let Some((start, name)) = text.split_once(":function:")
                && (has_wildcards || !text.contains(['*', '?']))
            {
                // Only the name selects a function, so a version or an alias does not count.
                let parts = name.rsplit_once(':').filter(|it| !it.1.contains('}'));
                let arn = format!("{start}:function:{}", parts.map_or(name, |it| it.0));
                let pattern = ArnPattern::parse(&arn, has_variables)?;
                condition.values.push(Value::Resource(pattern));
            }
        }
        Ok(condition)
    }

    /// Its own key, and those of its variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        std::iter::once(&self.key).chain(&self.variables)
    }

    /// Whether it lists the texts that pass, and so keeps out all others.
    pub(crate) fn lists_texts(&self) -> bool {
        let is_narrow = |value: &Value| match value {
            Value::Text(it) | Value::TextIgnoringCase(it) => !it.is_only_wildcards(),
            Value::Arn(it) => matches!(it, ArnPattern::Fields(_)),
            _ => false,
        };
        !self.operator.is_negated && self.values.iter().all(is_narrow)
    }

    pub(crate) fn holds_if_absent(&self) -> bool {
        let operator = self.operator;
        match operator.quantifier {
            Quantifier::All => true,
            Quantifier::Any => false,
            Quantifier::Single => {
                operator.if_exists
                    || operator.is_negated
                    || self.values.contains(&Value::IsAbsent(true))
            }
        }
    }

    /// Whether it holds. With an open key it may hold, which counts too.
    pub(crate) fn holds(&self, facts: Facts<'_>, in_deny: bool) -> bool {
        if self.keys().any(|it| facts.is_open(it)) {
            return true;
        }
        let passes = |given: &String| {
            let is_listed = self.values.iter().any(|it| it.matches(given, facts));
            if self.operator.is_negated {
                // A value of another type is unequal to all, but that is no reason to allow.
                !is_listed && (in_deny || self.operator.comparison.understands(given))
            } else {
                is_listed
            }
        };
        let given = facts.values(&self.key);
        match self.operator.quantifier {
            _ if given.is_empty() => self.holds_if_absent(),
            Quantifier::All if !mutant!(PolicyOneValueSuffices) => given.iter().all(passes),
            // Several values never satisfy a plain operator in an Allow. In a Deny one of them
            // suffices, or a caller could dodge it by adding a second key to a batch.
            Quantifier::Single
                if given.len() > 1 && self.operator.comparison != Comparison::Null =>
            {
                in_deny && given.iter().any(passes)
            }
            _ => given.iter().any(passes),
        }
    }
}
