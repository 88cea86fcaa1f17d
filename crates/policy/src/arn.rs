//! Patterns of ARNs: `arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE`.
//!
//! Each field is matched alone. The last one can contain colons, as a stream's label does.

use crate::action::Service;
use crate::context::Facts;
use crate::json::shown;
use crate::key::Key;
use crate::pattern::{Pattern, Syntax};
use crate::scope::{OWN_ACCOUNT, Scope};

/// Places are matched with each other when policies load, so their length has a bound.
const MAX_PLACE_BYTES: usize = 256;

/// The fields of an ARN after `arn:`.
#[derive(Clone, Copy)]
pub(crate) struct Arn<'a> {
    pub(crate) partition: &'a str,
    pub(crate) service: &'a str,
    pub(crate) region: &'a str,
    pub(crate) account: &'a str,
    pub(crate) resource: &'a str,
}

impl<'a> Arn<'a> {
    pub(crate) fn split(text: &'a str) -> Option<Self> {
        let mut fields = text.strip_prefix("arn:")?.splitn(5, ':');
        Some(Self {
            partition: fields.next()?,
            service: fields.next()?,
            region: fields.next()?,
            account: fields.next()?,
            resource: fields.next()?,
        })
    }
}

/// A field that says where a resource is.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Place {
    pub(crate) text: String,
    pub(crate) pattern: Pattern,
    /// Whether it singles out some places. An empty field, `*` and a variable don't.
    pub(crate) is_named: bool,
}

impl Place {
    fn parse(text: &str, syntax: Syntax) -> Result<Self, String> {
        if text.len() > MAX_PLACE_BYTES {
            return Err(format!(
                "`{}` is too long for a region or an account; correct the ARN",
                shown(text)
            ));
        }
        let pattern = Pattern::parse(text, syntax)?;
        let has_variables = pattern.keys().next().is_some();
        Ok(Self {
            text: text.to_owned(),
            is_named: !text.is_empty() && !pattern.is_only_wildcards() && !has_variables,
            pattern,
        })
    }

    fn matches(&self, ours: &str, is_exact: bool, facts: Facts<'_>) -> bool {
        (!is_exact && self.is_named && !ours.is_empty()) || self.pattern.matches(ours, facts)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Fields {
    pub(crate) partition: Place,
    service: Pattern,
    pub(crate) region: Place,
    pub(crate) account: Place,
    pub(crate) resource: Pattern,
}

impl Fields {
    /// Whether all fields but the last match. Without a scope, they are compared exactly.
    fn lead_to(&self, arn: Arn<'_>, scope: Option<&Scope>, facts: Facts<'_>) -> bool {
        let has_region = scope.is_none_or(|it| it.region.is_some());
        let has_account = scope.is_none_or(|it| it.account.is_some());
        let aliases = scope.filter(|_| !mutant!(PolicyMissesOwnArn));
        self.service.matches(arn.service, facts)
            && (self.partition.matches(arn.partition, has_region, facts)
                || aliases.is_some_and(|it| self.partition.pattern.matches(it.partition(), facts)))
            && self.region.matches(arn.region, has_region, facts)
            && (self.account.matches(arn.account, has_account, facts)
                || aliases.is_some() && self.account.text == OWN_ACCOUNT)
    }

    /// Whether it can name a resource of this cluster. `None` unless it names DynamoDB.
    pub(crate) fn can_be_ours(&self, scope: &Scope) -> Option<bool> {
        let ours = Arn {
            partition: "aws",
            service: "dynamodb",
            region: scope.region(),
            account: scope.account(),
            resource: "",
        };
        let places = [&self.partition, &self.region, &self.account];
        let varies = places.iter().any(|it| it.pattern.keys().next().is_some());
        (self.service.outline() == ours.service)
            .then(|| varies || self.lead_to(ours, Some(scope), Facts::NONE))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ArnPattern {
    /// `*`, or in a condition a text that is no ARN until its variables are filled in.
    Whole(Pattern),
    Fields(Box<Fields>),
}

impl ArnPattern {
    pub(crate) fn of_resource(text: &str, variables: bool) -> Result<Self, String> {
        if text != "*" && !text.starts_with("arn:") {
            return Err(format!(
                "the resource `{}` is not an ARN; write it like \
                 `arn:aws:dynamodb:*:*:table/NAME`, or `*`",
                shown(text)
            ));
        }
        Self::parse(text, variables)
    }

    pub(crate) fn parse(text: &str, variables: bool) -> Result<Self, String> {
        let syntax = Syntax {
            wildcards: true,
            variables,
        };
        let Some(rest) = text.strip_prefix("arn:") else {
            return Pattern::parse(text, syntax).map(Self::Whole);
        };
        // A colon inside a variable ends no field.
        let (mut previous, mut in_variable) = (' ', false);
        let mut fields = rest.splitn(5, |char| {
            in_variable |= variables && previous == '$' && char == '{';
            in_variable &= char != '}';
            previous = char;
            char == ':' && !in_variable
        });
        // IAM completes a short ARN with wildcards.
        let mut next = || fields.next().unwrap_or("*");
        Ok(Self::Fields(Box::new(Fields {
            partition: Place::parse(next(), syntax)?,
            service: Pattern::parse(next(), syntax)?,
            region: Place::parse(next(), syntax)?,
            account: Place::parse(next(), syntax)?,
            resource: Pattern::parse(next(), syntax)?,
        })))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.parts().flat_map(Pattern::keys)
    }

    pub(crate) fn parts(&self) -> impl Iterator<Item = &Pattern> {
        let (last, fields) = match self {
            Self::Whole(pattern) => (pattern, None),
            Self::Fields(it) => {
                let places = [&it.partition, &it.region, &it.account];
                let [partition, region, account] = places.map(|it| &it.pattern);
                (
                    &it.resource,
                    Some([partition, &it.service, region, account]),
                )
            }
        };
        fields.into_iter().flatten().chain([last])
    }

    /// Whether this can match a resource of that service's actions.
    pub(crate) fn concerns(&self, service: Service) -> bool {
        let Self::Fields(fields) = self else {
            return true;
        };
        let (name, prefix) = match service {
            Service::Dynamodb => ("dynamodb", ""),
            Service::Lambda => ("lambda", "event-source-mapping:"),
            Service::Sts => ("iam", "role/"),
        };
        (fields.service.matches(name, Facts::NONE) || fields.service.keys().next().is_some())
            && fields.resource.may_begin_with(prefix)
    }

    pub(crate) fn matches(&self, text: &str, scope: Option<&Scope>, facts: Facts<'_>) -> bool {
        match self {
            Self::Whole(pattern) => pattern.matches(text, facts),
            Self::Fields(fields) => Arn::split(text).is_some_and(|arn| {
                fields.lead_to(arn, scope, facts) && fields.resource.matches(arn.resource, facts)
            }),
        }
    }
}
