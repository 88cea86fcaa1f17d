//! Which items and attributes a statement can reach. Policies are judged by that.

use items::{EncodedItem, Op, Program, Value};
use model::Image;

use super::condition::{Condition, Operand};
use super::statement::{Form, Statement};

/// What a statement does.
pub(crate) enum Verb<'s> {
    /// The attributes that it returns, which are none for `*`, and those that it sorts by.
    Select(Vec<&'s String>, Vec<&'s String>),
    Exists,
    Insert(&'s EncodedItem),
    Update(&'s Program, Image),
    Delete(Image),
}

impl Statement {
    pub(crate) fn verb(&self) -> Verb<'_> {
        match &self.form {
            Form::Select(columns, order) => {
                let order = order.iter().map(|it| &it.attribute);
                Verb::Select(columns.attributes().collect(), order.collect())
            }
            Form::Exists => Verb::Exists,
            Form::Insert(item) => Verb::Insert(item),
            Form::Update(program, image) => Verb::Update(program, *image),
            Form::Delete(image) => Verb::Delete(*image),
        }
    }

    /// Whether the error for a failed condition contains the item.
    pub(crate) fn returns_failed(&self) -> bool {
        self.return_failed && !matches!(self.form, Form::Select(..) | Form::Insert(_))
    }

    /// The attributes in the `WHERE` clause, each once.
    pub(crate) fn tested(&self) -> Vec<&String> {
        let mut names = Vec::new();
        add_names(&self.condition, &mut names);
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The value that a statement about one item takes for this key attribute.
    pub(crate) fn key_value(&self, name: &str) -> Option<&Value> {
        let mut parts = self.condition.conjuncts().iter();
        parts.find_map(|part| match part.comparison(name)? {
            (Op::Equal, values) => values.first().copied(),
            _ => None,
        })
    }

    /// All values of this key attribute that a `SELECT` can read. `None` if it does not list them.
    pub(crate) fn listed_values(&self, name: &str) -> Option<Vec<&Value>> {
        listed(&self.condition, name)
    }
}

fn add_names<'c>(condition: &'c Condition, names: &mut Vec<&'c String>) {
    let parts = match condition {
        Condition::All(parts) | Condition::Any(parts) => &parts[..],
        Condition::Not(inner) => std::slice::from_ref(&**inner),
        Condition::If(parts) => &parts[..],
        Condition::Test(op, operands) => {
            if let Op::Exists(path) = op {
                names.push(&path.attribute);
            }
            names.extend(operands.iter().filter_map(|operand| match operand {
                Operand::Path(path) | Operand::Size(path) => Some(&path.attribute),
                Operand::Value(_) => None,
            }));
            return;
        }
    };
    for part in parts {
        add_names(part, names);
    }
}

/// It has a result exactly if the condition [fixes](Condition::fixes) the attribute.
fn listed<'c>(condition: &'c Condition, name: &str) -> Option<Vec<&'c Value>> {
    match condition {
        // The planner reads only what all parts list, so any one of them covers that.
        Condition::All(parts) => {
            let lists = parts.iter().filter_map(|part| listed(part, name));
            lists.min_by_key(Vec::len)
        }
        Condition::Any(parts) => {
            let lists = parts.iter().map(|part| listed(part, name));
            Some(lists.collect::<Option<Vec<_>>>()?.concat())
        }
        _ => match condition.comparison(name)? {
            (Op::Equal | Op::In(_), values) => Some(values),
            _ => None,
        },
    }
}
