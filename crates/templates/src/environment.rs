//! The environment variables of functions, and the list of functions with their roles.
//!
//! Whoever reaches the server may read the variables. So a value that depends on a secret is left out,
//! unless it only names a table, which the list of tables shows anyway.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::Naming;
use crate::node::Members;
use crate::project::Project;
use crate::references::arn;
use crate::resources::{Resource, SAM_FUNCTION, SERVERLESS_FUNCTION};
use crate::roles::Roles;
use crate::stack::Stack;
use crate::{Function, Origin, Result, Template, Variables, terraform};

/// A function in a template.
pub(crate) struct Environment {
    /// Its name at AWS, then its other names.
    pub(crate) names: Vec<String>,
    pub(crate) function: Function,
}

impl<'a> Project<'a> {
    pub(crate) fn describe_functions(
        &'a self,
        templates: &[Template],
    ) -> Result<BTreeMap<String, Function>> {
        let stacks = self.open(templates)?;
        let mut public = BTreeSet::new();
        for stack in stacks {
            let tables = stack.resources.values().filter(|it| it.is_table());
            for name in tables.filter_map(|it| stack.name(it).ok()) {
                public.extend([arn("dynamodb", &format!("table/{name}")), name]);
            }
        }
        let mut found = Vec::new();
        for stack in stacks {
            let all = stack.resources.iter();
            let all = all.filter(|it| it.1.is_lambda() || it.1.kind == SERVERLESS_FUNCTION);
            for (id, function) in all.filter(|it| stack.exists(&it.1.node) != Ok(false)) {
                let Ok(name) = stack.function_name(function) else {
                    continue;
                };
                let mut names = vec![name.clone(), id.clone(), function.key.clone()];
                let known = self.functions.borrow().get(&name).cloned();
                names.extend(known.and_then(|it| it.overridden));
                names.extend(self.construct_names(&name).own);
                let variables = || stack.variables(function, &public);
                let variables = self.with_naming(Naming::Exact, variables);
                found.push((stack, function, names, variables));
            }
        }
        // Roles come last, so that they can't use up the budget for the variables.
        let (mut roles, mut functions) = (Roles::new(self), Vec::new());
        for (stack, function, names, variables) in found {
            let role = roles.of(stack, function);
            let role = role.map_err(|it| self.secrets.borrow().hide(&it.to_string()));
            let function = Function { variables, role };
            functions.push(Environment { names, function });
        }
        for plan in templates.iter().filter(|it| it.origin == Origin::Terraform) {
            functions.extend(terraform::environments(self, plan)?);
        }
        Ok(by_name(&functions))
    }
}

/// A name belongs to the function that has it at AWS, or else to the only one that has it.
fn by_name(functions: &[Environment]) -> BTreeMap<String, Function> {
    let mut owners: BTreeMap<&String, BTreeSet<(bool, usize)>> = BTreeMap::new();
    for (number, function) in functions.iter().enumerate() {
        for name in &function.names {
            let is_other = function.names.first() != Some(name);
            owners.entry(name).or_default().insert((is_other, number));
        }
    }
    let clear = owners.into_iter().filter_map(|(name, owners)| {
        let &(is_other, number) = owners.first()?;
        let is_clear = !is_other || owners.len() == 1;
        is_clear.then(|| (name.clone(), functions[number].function.clone()))
    });
    clear.collect()
}

impl Stack<'_> {
    fn variables(&self, function: &Resource, public: &BTreeSet<String>) -> Variables {
        let of = |properties| self.member(&self.member(&properties, "Environment")?, "Variables");
        let mut maps = match function.kind.as_str() {
            SAM_FUNCTION => vec![of(self.root.get("Globals").get("Function"))],
            SERVERLESS_FUNCTION => vec![
                self.own("provider.environment"),
                self.resolve(&function.node.get("environment")),
            ],
            _ => Vec::new(),
        };
        maps.push(of(function.properties()));
        // A later value replaces an earlier one, also if it can't be resolved.
        let mut written = Members::new();
        for map in maps.iter().flatten() {
            written.extend(self.copy(map).unwrap_or_default());
        }
        let resolved = written.into_iter().filter_map(|(name, value)| {
            self.project.has_read_secret.set(false);
            let value = self.final_text(&value).ok()?;
            let is_hidden = self.project.has_read_secret.get() && !public.contains(&value);
            (!is_hidden).then_some((name, value))
        });
        resolved.collect()
    }
}
