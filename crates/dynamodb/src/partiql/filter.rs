//! Conditions without a statement, for items that a client has.

use items::{EncodedItem, Op, Path, Program, Value};

use super::condition;
use super::item::holds;
use super::parser::Parser;
use super::statement::MAX_LENGTH;
use super::token::{self, Dialect, Token};
use crate::{Error, member};

/// What would follow `WHERE`.
#[derive(Debug, Clone)]
pub struct Filter(Program);

impl Filter {
    /// Reads a condition. `parameters` has a value for each `?`.
    pub fn parse(text: &str, parameters: Vec<Value>) -> Result<Self, Error> {
        let mut parser = Parser::new(text, parameters, Dialect::Cluster)?;
        let condition = parser.condition()?;
        parser.finish()?;
        condition::program([&condition]).map(Self)
    }

    /// The same for a request's `Condition`, which is no longer than a statement.
    pub(crate) fn bounded(text: &str, parameters: Vec<Value>) -> Result<Self, Error> {
        member::check_length("Condition", text.chars().count(), MAX_LENGTH)?;
        Self::parse(text, parameters)
    }

    /// Whether it holds for an item.
    pub fn holds(&self, item: &EncodedItem) -> Result<bool, Error> {
        holds(&self.0, item)
    }

    pub(crate) fn program(&self) -> &Program {
        &self.0
    }

    /// The paths that it reads, maybe repeated.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.0.iter().filter_map(|op| match op {
            Op::Attribute(path) | Op::Exists(path) => Some(path),
            _ => None,
        })
    }

    /// Whether it asks if this path is missing.
    pub fn tests_absence(&self, path: &Path) -> bool {
        let ops = &self.0.0;
        ops.iter().enumerate().any(|(position, op)| {
            let negations = ops[position + 1..].iter().take_while(|it| **it == Op::Not);
            matches!(op, Op::Exists(tested) if tested == path) && negations.count() % 2 == 1
        })
    }
}

/// Finds misspelt names: the paths of a text that no item has.
#[derive(Debug, Default)]
pub struct UnseenNames(Vec<Unseen>);

#[derive(Debug)]
struct Unseen {
    path: Path,
    /// Whether an item has the path.
    test: Program,
    is_in_double_quotes: bool,
}

impl UnseenNames {
    /// Adds paths that occur in this condition or statement.
    pub fn add<'p>(&mut self, text: &str, paths: impl Iterator<Item = &'p Path>) {
        let tokens = token::split(text, Dialect::Bulk).unwrap_or_default();
        for path in paths {
            if self.0.iter().any(|it| it.path == *path) {
                continue;
            }
            let quoted = path.attribute.replace('"', "\"\"");
            self.0.push(Unseen {
                path: path.clone(),
                test: Program(vec![Op::Exists(path.clone())]),
                is_in_double_quotes: path.steps.is_empty()
                    && tokens.contains(&Token::Name(&quoted)),
            });
        }
    }

    /// Takes the paths that this item has as seen.
    pub fn see(&mut self, item: &EncodedItem) {
        self.0.retain(|it| it.test.holds(item, &mut 0) == Ok(false));
    }

    /// A sentence for each path that no item had.
    pub fn warnings(&self) -> Vec<String> {
        let warning = |Unseen {
                           path,
                           is_in_double_quotes,
                           ..
                       }: &Unseen| {
            if *is_in_double_quotes {
                let text = path.attribute.replace('\'', "''");
                format!(
                    "no item has the attribute \"{path}\": a string needs single quotes, as in '{text}'"
                )
            } else {
                format!("no item has the attribute {path}: check its spelling")
            }
        };
        self.0.iter().map(warning).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attribute;
    use crate::json::Json;

    #[test]
    fn a_name_that_no_item_has_gets_a_warning() {
        let item = br#"{"status":{"S":"ok"},"m":{"M":{"a":{"N":"1"}}}}"#;
        let item = attribute::parse_item(&Json::parse(item).unwrap()).unwrap();
        for (text, expected) in [
            (r#""status" = 'void' AND m.a > 0"#, None),
            ("gone IS MISSING OR attribute_not_exists(m.b)", None),
            ("gone IS NOT MISSING", Some("gone: check its spelling")),
            ("m.b = 1 OR size(m.b) = 1", Some("m.b: check its spelling")),
            (r#"status <> "it's""#, Some("single quotes, as in 'it''s'")),
        ] {
            let filter = Filter::parse(text, Vec::new()).unwrap();
            let mut names = UnseenNames::default();
            names.add(text, filter.paths().filter(|it| !filter.tests_absence(it)));
            names.see(&item);
            let warnings = names.warnings();
            assert_eq!(warnings.len(), usize::from(expected.is_some()), "{text}");
            assert!(
                warnings.concat().ends_with(expected.unwrap_or_default()),
                "{warnings:?}"
            );
        }
    }
}
