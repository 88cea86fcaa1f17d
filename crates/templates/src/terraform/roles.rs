//! The roles of a plan's functions. A plan has a policy's text only if it knows all its values.

use std::sync::Arc;

use serde_json::Value;

use super::references::Instance;
use super::{Found, Reader, elements, text};
use crate::references::REGION;
use crate::roles::managed::{self, Managed};
use crate::roles::statements::{Statements, one_or_more};
use crate::{Role, parameter_flag, quoted};

const ROLE: &str = "aws_iam_role";
const POLICY: &str = "aws_iam_policy";

impl Reader<'_, '_> {
    pub(super) fn role(&self, function: &Instance<'_>) -> Found<Arc<Role>> {
        let role = self.named(function, "role", ROLE)?;
        self.check_known(role, ["inline_policy", "managed_policy_arns"])
            .map_err(|it| format!("{}: {it}", quoted(role.address)))?;
        let mut found = Statements::default();
        for inline in elements(&role.values["inline_policy"]) {
            if text(&inline["name"]).is_some() {
                found.extend(document(role, inline["policy"].as_str())?);
            }
        }
        for arn in elements(&role.values["managed_policy_arns"]) {
            let unknown = || format!("the plan lacks a policy of {}", quoted(role.address));
            found.extend(self.managed(arn.as_str().ok_or_else(unknown)?)?);
        }
        for other in self.plan.all() {
            let is_attached = match other.kind {
                "aws_iam_role_policy" | "aws_iam_role_policy_attachment" => {
                    self.names_role(other, "role", role)
                }
                "aws_iam_policy_attachment" => self.names_role(other, "roles", role),
                _ => continue,
            };
            if is_attached != Ok(false) {
                let statements = self.attached(other)?;
                if !statements.is_empty() && is_attached? {
                    found.extend(statements);
                }
            }
        }
        if self.plan.is_exhausted() {
            return Err("the plan has too many references between its resources".to_owned());
        }
        let region = text(&function.values["region"]).unwrap_or(REGION);
        let name = text(&role.values["name"]).unwrap_or(role.name);
        Ok(found.into_role(name, region))
    }

    fn by_name(&self, kind: &str, name_or_arn: &str) -> Found<&Instance<'_>> {
        let name = name_or_arn.rsplit('/').next();
        let mut all = self.plan.all().filter(|it| it.kind == kind);
        let found = all.find(|it| it.values["name"].as_str() == name);
        found.ok_or_else(|| format!("the plan has no {kind} {}", quoted(name_or_arn)))
    }

    /// The role or the policy that an argument names.
    fn named(&self, of: &Instance<'_>, argument: &str, kind: &str) -> Found<&Instance<'_>> {
        let found = match self.known(of, argument) {
            Some(_) if of.sensitive[argument] == true => Err("it is sensitive".to_owned()),
            Some(name) => self.by_name(kind, &name),
            None => self.origin(of, argument, &[kind]),
        };
        found.map_err(|it| format!("`{argument}` of {}: {it}", quoted(of.address)))
    }

    fn names_role(&self, of: &Instance<'_>, argument: &str, role: &Instance<'_>) -> Found<bool> {
        let given = self.known(of, argument).map(Value::from);
        let names = one_or_more(given.as_ref().unwrap_or(&of.values[argument]));
        let is_unknown = of.values.get(argument).is_none() && given.is_none();
        if is_unknown || names.iter().any(Value::is_null) {
            return Ok(self.named(of, argument, ROLE)?.address == role.address);
        }
        Ok(names.contains(&role.values["name"]))
    }

    fn attached(&self, by: &Instance<'_>) -> Found<Statements> {
        let policy = match self.known(by, "policy_arn") {
            _ if by.kind == "aws_iam_role_policy" => by,
            Some(arn) => return self.managed(&arn),
            None => self.named(by, "policy_arn", POLICY)?,
        };
        document(policy, self.known(policy, "policy").as_deref())
    }

    fn managed(&self, arn: &str) -> Found<Statements> {
        let own = self.by_name(POLICY, arn);
        let is_own = own.is_ok() && !arn.starts_with("arn:");
        match managed::of_aws(arn, self.at) {
            Managed::Known(statements) if !is_own => Ok(statements),
            Managed::Unknown if !is_own => Err(managed::unknown(&quoted(arn))),
            _ => own.and_then(|it| document(it, self.known(it, "policy").as_deref())),
        }
    }
}

fn document(of: &Instance<'_>, text: Option<&str>) -> Found<Statements> {
    let address = quoted(of.address);
    let text = text.ok_or_else(|| {
        let flag = parameter_flag(&format!("{}.policy", of.address));
        let flag = if of.kind == ROLE {
            String::new()
        } else {
            format!(", or add {flag}")
        };
        format!(
            "the plan lacks the policy of {address}, which needs a value from AWS, such as a new table's ARN: give --seed a state{flag}"
        )
    })?;
    let policy: Value =
        serde_json::from_str(text).map_err(|_| format!("the policy of {address} is no JSON"))?;
    let mut found = Statements::default();
    let marks = [&of.sensitive["policy"], &of.sensitive["inline_policy"]];
    found.has_secret = marks.iter().any(|it| it.to_string().contains("true"));
    for statement in one_or_more(&policy["Statement"]) {
        found.add(of.address, policy["Version"].as_str(), statement.clone());
    }
    Ok(found)
}
