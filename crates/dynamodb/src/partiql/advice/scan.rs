//! Finds the index that spares a `SELECT` its scan.
//!
//! Unlike an SQL database, DynamoDB never chooses an index: the statement must name it. The planner
//! tells whether it would then read only some keys. But the index may also return something else than
//! the table. For example, one with the key `tenant`, `day` lacks each item that has no `day`. The
//! advice says such things, and prefers an index for which there is nothing to say.

use std::cmp::Reverse;

use items::{KeyAttribute, KeySchema, Op};
use model::{Consistency, Index, Projected};

use crate::json::Json;
use crate::partiql::ranges::Keys;
use crate::partiql::reach::Verb;
use crate::partiql::statement::{Members, Statement};
use crate::partiql::token::Dialect;

/// A global index of a statement's table. A local one has the table's partition key, so it spares no
/// scan.
#[derive(Debug)]
pub struct Candidate {
    /// Its keys and attributes.
    pub index: Index,
    /// It can't be read yet.
    pub is_building: bool,
}

/// Names the best index for an `ExecuteStatement` that scans its table. `None` if it does not scan
/// the table, or if it would scan each index too.
pub fn for_scan(request: &Json<'_>, schema: &KeySchema, indexes: &[Candidate]) -> Option<String> {
    let statement = Members::parse(request)
        .ok()?
        .statement(Dialect::Cluster)
        .ok()?;
    let ranges = Keys::new(schema, None).ranges(&statement.condition);
    if statement.names_index() || ranges.ok()?.is_some() {
        return None;
    }
    let fits = indexes
        .iter()
        .filter_map(|it| Fit::of(it, &statement, schema));
    let best = fits.min_by_key(Fit::rank)?;
    let mut advice = format!(
        r#"the statement scans the whole table: FROM "{}"."{}" avoids that"#,
        statement.table.as_str(),
        best.candidate.index.name
    );
    let drawbacks = best.drawbacks(statement.consistency);
    if !drawbacks.is_empty() {
        advice.push_str(", but the index ");
        advice.push_str(&drawbacks.join(", and "));
    }
    Some(advice)
}

/// How well an index suits a statement that would read only some of its keys.
struct Fit<'a> {
    candidate: &'a Candidate,
    /// The selected and the tested attributes that it does not project.
    lacking: Vec<&'a str>,
    /// It does not project all attributes, and the statement selects `*`.
    cuts_items: bool,
    /// Its sort attributes that a matching item may lack. The index does not have such an item.
    optional: Vec<&'a str>,
    /// How many of its key attributes narrow the read.
    narrowing: usize,
}

impl<'a> Fit<'a> {
    fn of(candidate: &'a Candidate, statement: &'a Statement, schema: &KeySchema) -> Option<Self> {
        let index = &candidate.index;
        let Verb::Select(selected, _) = statement.verb() else {
            return None;
        };
        let condition = &statement.condition;
        // The planner refuses a value that does not fit the key, and too many values.
        let ranges = Keys::new(schema, Some(index)).ranges(condition);
        if index.vector.is_some() || ranges.ok()?.is_none() {
            return None;
        }
        let cuts_items = selected.is_empty() && index.projected != Projected::All;
        let needed = selected.into_iter().chain(statement.tested());
        let mut lacking: Vec<&str> = needed.map(String::as_str).collect();
        lacking.retain(|name| !index.projects(schema, name));
        lacking.sort_unstable();
        lacking.dedup();

        let is_compared = |key: &KeyAttribute| condition.demands(&key.name, is_key_comparison);
        let is_in_table_key = |key: &KeyAttribute| schema.attributes().any(|it| it == key);
        let sort = index.sort.iter();
        let optional = sort.filter(|key| !is_compared(key) && !is_in_table_key(key));
        Some(Self {
            candidate,
            lacking,
            cuts_items,
            optional: optional.map(|key| key.name.as_str()).collect(),
            narrowing: index
                .attributes()
                .take_while(|key| is_compared(key))
                .count(),
        })
    }

    /// The lowest is the best. The gravest drawback comes first.
    fn rank(&self) -> ([bool; 4], Reverse<usize>) {
        let drawbacks = [
            !self.lacking.is_empty(),
            !self.optional.is_empty(),
            self.cuts_items,
            self.candidate.is_building,
        ];
        (drawbacks, Reverse(self.narrowing))
    }

    /// Each continues the words "the index".
    fn drawbacks(&self, consistency: Consistency) -> Vec<String> {
        let mut drawbacks = Vec::new();
        if self.candidate.is_building {
            drawbacks.push("is still being built".to_owned());
        }
        if !self.lacking.is_empty() {
            drawbacks.push(format!("does not project {}", quoted(&self.lacking)));
        } else if self.cuts_items {
            drawbacks.push("projects only some attributes".to_owned());
        }
        if !self.optional.is_empty() {
            drawbacks.push(format!(
                "has only the items with {}",
                quoted(&self.optional)
            ));
        }
        if consistency == Consistency::Strong {
            drawbacks.push("can't be read consistently".to_owned());
        }
        drawbacks
    }
}

/// Whether it holds only for a value of the constant's type. `contains` also holds for a list.
fn is_key_comparison(op: &Op) -> bool {
    !matches!(op, Op::Contains | Op::HasKind(_))
}

fn quoted(names: &[&str]) -> String {
    format!("`{}`", names.join("`, `"))
}

#[cfg(test)]
mod tests {
    use items::Kind;
    use model::{Distance, Vector};
    use serde_json::{Value, json};

    use super::*;
    use crate::key::tests::hash_range;

    /// It projects all attributes. Its keys are strings.
    fn index(name: &str, partition: &[&str], sort: &[&str]) -> Candidate {
        let key = |name: &&str| KeyAttribute {
            name: (*name).to_owned(),
            kind: Kind::S,
        };
        let index = Index {
            name: name.to_owned(),
            partition: partition.iter().map(key).collect(),
            sort: sort.iter().map(key).collect(),
            projected: Projected::All,
            vector: None,
        };
        Candidate {
            index,
            is_building: false,
        }
    }

    /// The index `a`, which projects only the keys and `n`.
    fn narrow() -> Candidate {
        let mut candidate = index("narrow", &["a"], &[]);
        candidate.index.projected = Projected::Only(vec!["n".to_owned()]);
        candidate
    }

    fn building() -> Candidate {
        Candidate {
            is_building: true,
            ..index("new", &["a"], &[])
        }
    }

    /// The index and its drawbacks, for the table `abc` with the key `p`, `c`.
    fn advice_for(request: &Value, indexes: &[Candidate]) -> Option<String> {
        let body = request.to_string();
        let request = Json::parse(body.as_bytes()).unwrap();
        let advice = for_scan(&request, &hash_range(Kind::S), indexes)?;
        let start = r#"the statement scans the whole table: FROM "abc".""#;
        let rest = advice.strip_prefix(start).unwrap();
        let rest = rest.replace(r#"" avoids that"#, "");
        Some(rest.replace(", but the index", ":"))
    }

    fn advice(statement: &str, indexes: &[Candidate]) -> Option<String> {
        advice_for(&json!({ "Statement": statement }), indexes)
    }

    #[test]
    fn an_index_is_named_if_the_condition_fixes_its_partition_key_and_not_that_of_the_table() {
        let indexes = [index("one", &["a"], &[]), index("two", &["x", "y"], &[])];
        let values: Vec<_> = (0..51).map(|it| format!("'{it}'")).collect();
        let too_many = format!("a IN [{}]", values.join(","));
        for (condition, expected) in [
            ("a = 'v'", Some("one")),
            ("n > 1 AND a IN ['v', 'w']", Some("one")),
            ("a = 'v' OR (a = 'w' AND n = 1)", Some("one")),
            ("x = 'v' AND y IN ['v', 'w']", Some("two")),
            ("x = 'v'", None),
            ("x = 'v' OR y = 'w'", None),
            ("a = 'v' OR n = 1", None),
            ("NOT a = 'v'", None),
            ("a <> 'v'", None),
            ("a > 'v'", None),
            ("a.b = 'v'", None),
            ("a = n", None),
            ("a = 1", None),
            ("a = ''", None),
            (too_many.as_str(), None),
            ("a = 'v' AND p = 'w'", None),
        ] {
            let found = advice(&format!("SELECT * FROM abc WHERE {condition}"), &indexes);
            assert_eq!(found.as_deref(), expected, "{condition}");
        }
    }

    #[test]
    fn only_a_select_from_the_table_gets_advice_and_no_vector_index_is_named() {
        for statement in [
            "SELECT * FROM abc",
            "SELECT * FROM abc.one WHERE a = 'v'",
            "DELETE FROM abc WHERE a = 'v'",
            "SELECT WHERE a = 'v'",
        ] {
            let found = advice(statement, &[index("one", &["a"], &[])]);
            assert_eq!(found, None, "{statement}");
        }
        let mut near = index("near", &["a"], &[]);
        near.index.vector = Some(Vector {
            attribute: "v".to_owned(),
            dimensions: 2,
            distance: Distance::Cosine,
            filters: Vec::new(),
        });
        assert_eq!(advice("SELECT * FROM abc WHERE a = 'v'", &[near]), None);
    }

    #[test]
    fn the_advice_says_how_the_index_differs_from_the_table() {
        let sorted = || index("sorted", &["a"], &["d", "c"]);
        let sparse = "sorted: has only the items with `d`";
        for (columns, more, candidate, expected) in [
            ("p, c, n.m", "", narrow(), "narrow"),
            ("*", "", narrow(), "narrow: projects only some attributes"),
            (
                "z, n",
                "AND y = z",
                narrow(),
                "narrow: does not project `y`, `z`",
            ),
            ("*", "", building(), "new: is still being built"),
            ("*", "AND d > 'v'", sorted(), "sorted"),
            ("*", "", sorted(), sparse),
            ("*", "AND d <> 'v'", sorted(), sparse),
            ("*", "AND d IS NULL", sorted(), sparse),
        ] {
            let statement = format!("SELECT {columns} FROM abc WHERE a = 'v' {more}");
            let found = advice(&statement, &[candidate]);
            assert_eq!(found.as_deref(), Some(expected), "{statement}");
        }
        let request = json!({
            "Statement": "SELECT * FROM abc WHERE a = ?",
            "Parameters": [{ "S": "v" }],
            "ConsistentRead": true,
        });
        assert_eq!(
            advice_for(&request, &[building()]).as_deref(),
            Some("new: is still being built, and can't be read consistently")
        );
    }

    #[test]
    fn the_best_index_has_the_least_drawback_and_then_the_narrowest_read() {
        // From the worst to the best.
        let indexes = [
            index("sparse", &["a"], &["z"]),
            narrow(),
            building(),
            index("wide", &["a"], &[]),
            index("exact", &["a"], &["n"]),
        ];
        let statement = "SELECT * FROM abc WHERE a = 'v' AND n = 'w'";
        for (last, best) in indexes.iter().enumerate() {
            let found = advice(statement, &indexes[..=last]).unwrap();
            assert!(found.starts_with(&best.index.name), "{found}");
        }
    }
}
