//! Checks a resource policy, and writes it in the form in which DynamoDB returns it.

use std::collections::BTreeMap;

use policy::matches_wildcards;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Error;

const MAX_BYTES: usize = 20_480;
const VERSIONS: [&str; 2] = ["2008-10-17", "2012-10-17"];
const STREAM_ACTIONS: [&str; 4] = [
    "dynamodb:describestream",
    "dynamodb:getrecords",
    "dynamodb:getsharditerator",
    "dynamodb:liststreams",
];
/// The only account of `local`, which is the author of each policy.
const AUTHOR: &str = "arn:aws:iam::000000000000:root";

/// A value or a list of them. A list of one is written as its value.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum OneOrMore<T> {
    More(Vec<T>),
    One(T),
}

impl<T> OneOrMore<T> {
    fn all(&self) -> &[T] {
        match self {
            Self::More(all) => all,
            Self::One(one) => std::slice::from_ref(one),
        }
    }

    fn shorten(&mut self) {
        if let Self::More(all) = self
            && all.len() == 1
        {
            *self = Self::One(all.remove(0));
        }
    }
}

type Texts = OneOrMore<String>;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Principal {
    /// Only `*` is valid.
    Anyone(String),
    ByKind(BTreeMap<String, Texts>),
}

/// The members have the order in which they are written.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Statement {
    #[serde(skip_serializing_if = "Option::is_none")]
    sid: Option<String>,
    effect: Effect,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_principal: Option<Principal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    action: Option<Texts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_action: Option<Texts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    resource: Option<Texts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_resource: Option<Texts>,
    /// By operator, and then by key.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    condition: BTreeMap<String, BTreeMap<String, OneOrMore<Value>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Effect {
    Allow,
    Deny,
}

/// A valid policy.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct Document {
    version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(default)]
    statement: Vec<Statement>,
}

fn invalid(reason: &str) -> Error {
    Error::invalid_value(&format!("Invalid policy document: {reason}"))
}

impl Document {
    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        if text.len() > MAX_BYTES {
            let message = format!("Maximum policy size of {MAX_BYTES} bytes exceeded");
            return Err(Error::invalid_value(&message));
        }
        let json = serde_json::from_str::<Value>(text).ok();
        let mut json = json
            .filter(Value::is_object)
            .ok_or_else(|| invalid("This policy contains invalid Json"))?;
        if let Some(statement) = json.get_mut("Statement").filter(|it| it.is_object()) {
            *statement = Value::Array(vec![statement.take()]);
        }
        let mut document: Self = serde_json::from_value(json)
            .map_err(|error| invalid(&format!("Could not parse the policy: {error}")))?;
        let version = document
            .version
            .get_or_insert_with(|| VERSIONS[0].to_owned());
        if !VERSIONS.contains(&version.as_str()) {
            return Err(invalid("The policy must contain a valid version string"));
        }
        if document.statement.is_empty() {
            return Err(invalid("Could not parse the policy: Statement is empty!"));
        }
        for statement in &mut document.statement {
            statement.normalise()?;
            statement.check()?;
        }
        document.check_actions(|it| it == "*" || it.starts_with("dynamodb:"))?;
        Ok(document)
    }

    pub(super) fn check_for_table(&self) -> Result<(), Error> {
        self.check_actions(|it| !STREAM_ACTIONS.contains(&it))
    }

    /// `is_valid` gets each name in lower case.
    fn check_actions(&self, is_valid: impl Fn(&str) -> bool) -> Result<(), Error> {
        let lists = self
            .statement
            .iter()
            .flat_map(|it| [&it.action, &it.not_action]);
        let names = lists.flatten().flat_map(Texts::all);
        let wrong = names.filter(|it| !is_valid(&it.to_ascii_lowercase()));
        let wrong: Vec<_> = wrong.map(|it| format!("\"{it}\"")).collect();
        if wrong.is_empty() {
            return Ok(());
        }
        let wrong = wrong.join(", ");
        Err(invalid(&format!(
            "The following action names are invalid: {wrong}"
        )))
    }

    /// Whether it certainly denies its author the next change. Conditions are not evaluated.
    pub(super) fn locks_out_of(&self, arn: &str) -> bool {
        let mut denials = self.statement.iter().filter(|it| it.effect == Effect::Deny);
        denials.any(|it| it.condition.is_empty() && it.concerns_next_change(arn))
    }

    pub(super) fn canonical(&self) -> String {
        String::from_utf8_lossy(&crate::body::to_json(self)).into_owned()
    }
}

impl Statement {
    fn normalise(&mut self) -> Result<(), Error> {
        for principal in [&mut self.principal, &mut self.not_principal]
            .into_iter()
            .flatten()
        {
            principal.normalise()?;
        }
        let actions = [&mut self.action, &mut self.not_action];
        let resources = [&mut self.resource, &mut self.not_resource];
        for texts in actions.into_iter().chain(resources).flatten() {
            texts.shorten();
        }
        for values in self.condition.values_mut().flat_map(BTreeMap::values_mut) {
            values.shorten();
        }
        Ok(())
    }

    fn check(&self) -> Result<(), Error> {
        let is_given = |it: &Option<Texts>| it.as_ref().is_some_and(|it| !it.all().is_empty());
        for (name, plain, negated) in [
            ("Action", is_given(&self.action), is_given(&self.not_action)),
            (
                "Resource",
                is_given(&self.resource),
                is_given(&self.not_resource),
            ),
            (
                "Principal",
                self.principal.is_some(),
                self.not_principal.is_some(),
            ),
        ] {
            if !plain && !negated {
                return Err(invalid(&format!("Missing required field {name}")));
            }
            if plain && negated {
                return Err(invalid(&format!(
                    "A statement has both {name} and Not{name}"
                )));
            }
        }
        let is_public = self.principal.as_ref().is_none_or(|it| it.includes("*"));
        if self.effect == Effect::Allow && is_public && self.condition.is_empty() {
            return Err(invalid(
                "A statement allows everyone. Name its principals, or add a condition",
            ));
        }
        Ok(())
    }

    fn concerns_next_change(&self, arn: &str) -> bool {
        let is_action =
            |it: &str| matches_wildcards(&it.to_ascii_lowercase(), "dynamodb:putresourcepolicy");
        let is_resource = |it: &str| matches_wildcards(it, arn);
        let lists =
            |texts: &Texts, fits: &dyn Fn(&str) -> bool| texts.all().iter().any(|it| fits(it));
        self.principal.iter().all(|it| it.includes(AUTHOR))
            && self.action.iter().all(|it| lists(it, &is_action))
            && self.resource.iter().all(|it| lists(it, &is_resource))
            && !self.not_principal.iter().any(|it| it.includes(AUTHOR))
            && !self.not_action.iter().any(|it| lists(it, &is_action))
            && !self.not_resource.iter().any(|it| lists(it, &is_resource))
    }
}

impl Principal {
    fn includes(&self, arn: &str) -> bool {
        let Self::ByKind(kinds) = self else {
            return true;
        };
        let mut names = kinds.get("AWS").into_iter().flat_map(Texts::all);
        names.any(|it| it == "*" || it == arn)
    }

    /// Only the form is checked, because `local` knows no users, roles or services.
    fn normalise(&mut self) -> Result<(), Error> {
        let unknown = || Error::invalid_value("Invalid principal in policy document.");
        let kinds = match self {
            Self::Anyone(text) if text == "*" => return Ok(()),
            Self::ByKind(kinds) if !kinds.is_empty() => kinds,
            _ => return Err(unknown()),
        };
        for (kind, names) in kinds {
            let canonical = names.all().iter().map(|name| match kind.as_str() {
                "AWS" => of_aws(name),
                "Service" | "Federated" | "CanonicalUser" if !name.is_empty() => Some(name.clone()),
                _ => None,
            });
            let canonical: Option<Vec<_>> = canonical.collect();
            *names = Texts::More(canonical.filter(|it| !it.is_empty()).ok_or_else(unknown)?);
            names.shorten();
        }
        Ok(())
    }
}

/// A canonical policy with all its lists sorted, because their order has no meaning.
pub(super) fn unordered(canonical: &str) -> Value {
    fn sort(value: &mut Value) {
        match value {
            Value::Array(elements) => {
                elements.iter_mut().for_each(sort);
                elements.sort_by_cached_key(Value::to_string);
            }
            Value::Object(members) => members.values_mut().for_each(sort),
            _ => {}
        }
    }
    let mut value = serde_json::from_str(canonical).unwrap_or_default();
    sort(&mut value);
    value
}

/// The canonical form of an account, a user, a role or a session. `None` for anything else.
fn of_aws(name: &str) -> Option<String> {
    let is_account = |it: &str| it.len() == 12 && it.bytes().all(|it| it.is_ascii_digit());
    if is_account(name) {
        return Some(format!("arn:aws:iam::{name}:root"));
    }
    let is_valid = match name.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["*"] => true,
        ["arn", _, "iam" | "sts", "", account, resource] => {
            let kinds = ["user/", "role/", "assumed-role/", "federated-user/"];
            let is_known = resource == "root" || kinds.iter().any(|it| resource.starts_with(it));
            is_account(account) && is_known && !resource.contains('*')
        }
        _ => false,
    };
    is_valid.then(|| name.to_owned())
}
