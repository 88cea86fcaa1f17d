//! A policy's document.

use serde_json::value::RawValue;

use crate::json::{self, Object, shown};
use crate::principal::Principal;
use crate::scope::Scope;
use crate::statement::Statement;

/// The largest document, with its white space. AWS's largest managed policy has about half of it.
pub const MAX_POLICY_BYTES: usize = 512 * 1024;

/// The version of the language that has variables.
const VERSION: &str = "2012-10-17";

/// The members around a document in the output of `aws iam get-policy-version`, `get-role-policy`,
/// `get-role` and the like.
const WRAPPERS: [&str; 5] = [
    "PolicyVersion",
    "Document",
    "PolicyDocument",
    "Role",
    "AssumeRolePolicyDocument",
];

/// What a policy is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// What a key or a role may do.
    Identity,
    /// Who may assume a role.
    Trust,
}

/// Why a policy is refused: the file, the statement and the reason, on one line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

impl Invalid {
    pub(crate) fn new(place: &str, reason: &str) -> Self {
        Self(format!("{place}: {reason}"))
    }
}

/// A parsed policy.
#[derive(Debug, Clone, PartialEq)]
pub struct Policy {
    name: String,
    /// Only those that can apply on this server.
    pub(crate) statements: Vec<Statement>,
    doubts: Doubts,
}

/// What probably does not work as its author meant. Each text names the file and the statement.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Doubts {
    /// These mistakes can allow more than was meant, which no caller would report.
    pub(crate) leaks: Vec<String>,
    /// These only allow less.
    pub(crate) warnings: Vec<String>,
}

impl Doubts {
    pub(crate) fn add(&mut self, is_leak: bool, text: String) {
        if is_leak {
            self.leaks.push(text);
        } else {
            self.warnings.push(text);
        }
    }
}

impl Policy {
    /// Reads a document in IAM's JSON. `name` stands for it in messages.
    pub fn parse(name: &str, text: &str, kind: Kind) -> Result<Self, Invalid> {
        let file = shown(name);
        let (statements, has_variables) = outline(text).map_err(|it| Invalid::new(&file, &it))?;
        let mut policy = Self {
            name: name.to_owned(),
            statements: Vec::new(),
            doubts: Doubts::default(),
        };
        for (index, json) in statements.into_iter().enumerate() {
            let place = format!("{file}, statement {}", index + 1);
            let refuse = |reason: String| Invalid::new(&place, &reason);
            let object = Object::parse("the statement", json).map_err(refuse)?;
            let label = match object.text("Sid").map_err(refuse)? {
                Some(id) if !id.is_empty() => format!("{place} ({})", shown(&id)),
                _ => place,
            };
            let doubts = &mut policy.doubts;
            let statement = Statement::parse(&label, &object, kind, has_variables, doubts)
                .map_err(|it| Invalid::new(&label, &it))?;
            if statement.is_some() && !has_variables && json.get().contains("${") {
                doubts.leaks.push(format!(
                    "{label}: `${{…}}` is plain text in this version of the language; \
                     add \"Version\": \"{VERSION}\""
                ));
            }
            policy.statements.extend(statement);
        }
        Ok(policy)
    }

    /// The name that it was parsed with.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The mistakes by which it allows less than its author meant.
    pub fn warnings(&self, scope: &Scope) -> Vec<String> {
        self.doubts_in(scope).warnings
    }

    /// The mistakes by which it may allow more than its author meant.
    pub fn leaks(&self, scope: &Scope) -> Vec<String> {
        self.doubts_in(scope).leaks
    }

    /// Fails with all its [leaks](Self::leaks).
    pub fn check_leaks(&self, scope: &Scope) -> Result<(), Invalid> {
        let leaks = self.leaks(scope);
        if leaks.is_empty() || mutant!(LeakyPolicyLoads) {
            return Ok(());
        }
        Err(Invalid(leaks.join("; ")))
    }

    /// Adds the principals of other accounts, the resources of a Deny that can never match, and the
    /// scans that pass a limit on keys.
    fn doubts_in(&self, scope: &Scope) -> Doubts {
        let own = scope.account();
        let mut doubts = self.doubts.clone();
        for statement in &self.statements {
            let mut accounts = statement.principals.iter().filter_map(Principal::account);
            if let Some(other) = accounts.find(|it| *it != own).map(shown) {
                let text = format!(
                    "{}: a principal of the account `{other}` matches nobody; write `{own}`, or \
                     set `account` in the file of keys",
                    statement.label
                );
                doubts.add(statement.is_deny, text);
            }
            let unmatched = crate::gaps::unmatched(statement, scope);
            doubts.leaks.extend(unmatched);
            let open = crate::gaps::open_scans(statement, &self.statements);
            doubts.leaks.extend(open);
        }
        doubts
    }
}

/// The statements, and whether the document's version has variables.
fn outline(text: &str) -> Result<(Vec<&RawValue>, bool), String> {
    if text.len() > MAX_POLICY_BYTES {
        let limit = MAX_POLICY_BYTES / 1024;
        return Err(format!("the policy is larger than {limit} KiB; split it"));
    }
    let json = serde_json::from_str(text)
        .map_err(|error| format!("the policy is not JSON ({error}); correct it"))?;
    let mut object = Object::parse("the policy", json)?;
    for name in WRAPPERS {
        if let (Some(inner), None) = (object.get(name), object.get("Statement")) {
            object = Object::parse(&format!("`{name}`"), inner)?;
        }
    }
    object.only(&["Version", "Id", "Statement"])?;
    object.text("Id")?;
    let has_variables = match object.text("Version")?.as_deref() {
        Some(VERSION) => true,
        Some("2008-10-17") | None => false,
        Some(other) => {
            let other = shown(other);
            return Err(format!("the version `{other}` is unknown; use `{VERSION}`"));
        }
    };
    let statements = object.get("Statement");
    let statements = statements.ok_or("the policy has no `Statement`; add one")?;
    Ok((json::list(statements), has_variables))
}
