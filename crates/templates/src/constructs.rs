//! The names that a program of CDK gives its functions.
//!
//! The construct `Shop/Orders/Ship` gets a logical id such as `OrdersShipC2EE6D16`. Its function is
//! also known as `OrdersShip`, and by each end of its path: `Ship`, `Orders-Ship` and
//! `Shop-Orders-Ship`. A name that fits several functions equally well stands for none.

use std::collections::{BTreeMap, BTreeSet};

use crate::project::Project;
use crate::resources::Resource;
use crate::stack::Stack;
use crate::{ConstructNames, Origin};

const HASH_DIGITS: usize = 8;
/// Only so many parts of a path make names.
const MAX_PARTS: usize = 16;

/// How well a name fits a function, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// Its name at AWS, or its logical id.
    Own,
    WithoutHash,
    EndOfPath,
}

impl Project<'_> {
    /// Takes all functions, each with its name at AWS.
    pub(crate) fn name_constructs(&self, functions: &[(&Stack<'_>, &Resource, String)]) {
        let mut claims: BTreeMap<String, BTreeMap<Fit, BTreeSet<&String>>> = BTreeMap::new();
        for (stack, function, name) in functions {
            let own = [name, &function.key].map(|it| (Fit::Own, it.clone()));
            for (fit, claimed) in own.into_iter().chain(stack.construct_names(function)) {
                let fits = claims.entry(claimed).or_default();
                fits.entry(fit).or_default().insert(name);
            }
        }
        let mut constructs = self.constructs.borrow_mut();
        for (claimed, mut fits) in claims {
            let Some((fit, owners)) = fits.pop_first().filter(|it| it.0 != Fit::Own) else {
                continue;
            };
            for owner in &owners {
                let names: &mut ConstructNames = constructs.entry((*owner).clone()).or_default();
                match (owners.len(), fit) {
                    (1, Fit::WithoutHash) => names.own.insert(0, claimed.clone()),
                    (1, _) => names.own.push(claimed.clone()),
                    _ => names.shared.push(claimed.clone()),
                }
            }
        }
    }

    /// Takes a function's name at AWS.
    pub(crate) fn construct_names(&self, function: &str) -> ConstructNames {
        let constructs = self.constructs.borrow();
        constructs.get(function).cloned().unwrap_or_default()
    }
}

impl Stack<'_> {
    fn construct_names(&self, function: &Resource) -> Vec<(Fit, String)> {
        // `cdk synth` writes the path, but a program that runs by itself does not.
        let path = function.node.get("Metadata").get("aws:cdk:path");
        let is_of_cdk = path.as_str().is_some() || matches!(self.origin, Origin::Cdk { .. });
        if !is_of_cdk || self.exists(&function.node) == Ok(false) {
            return Vec::new();
        }
        let stem = without_hash(&function.key);
        let mut names = Vec::from_iter(stem.map(|it| (Fit::WithoutHash, it.to_owned())));
        let parts: Vec<_> = match path.as_str() {
            Some(path) => path.split('/').collect(),
            None => vec![&self.label, stem.unwrap_or(&function.key)],
        };
        // CDK leaves these out of logical ids too.
        let parts = parts.into_iter().rev();
        let parts = parts.filter(|it| !matches!(*it, "Resource" | "Default"));
        let is_foreign = |it: char| !it.is_ascii_alphanumeric() && !matches!(it, '-' | '_');
        let mut name = String::new();
        for part in parts.take(MAX_PARTS) {
            let separator = if name.is_empty() { "" } else { "-" };
            name = format!("{}{separator}{name}", part.replace(is_foreign, ""));
            if !name.is_empty() && self.spend(&function.node, name.len()).is_ok() {
                names.push((Fit::EndOfPath, name.clone()));
            }
        }
        names
    }
}

fn without_hash(id: &str) -> Option<&str> {
    let (stem, hash) = id.split_at_checked(id.len().checked_sub(HASH_DIGITS)?)?;
    let is_hash = hash
        .bytes()
        .all(|it| matches!(it, b'0'..=b'9' | b'A'..=b'F'));
    (is_hash && !stem.is_empty()).then_some(stem)
}
