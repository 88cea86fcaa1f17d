//! What the policies of a caller have allowed for one operation. No I/O.
//!
//! It begins empty. So an operation that was not [judged](crate::core::database::judge) opens no table.

use ::dynamodb::access::Right;
use api::{Error, Reason};
use model::{Features, Index, TableId};

/// For which table of a name a verdict holds. Another one may have other tags and keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Judged {
    /// The caller has no policies, and its rights go by the name alone.
    ByName,
    Table(TableId),
    Missing,
}

impl Judged {
    /// SDKs repeat the request after this error, and it is judged anew.
    pub(crate) fn check(self, name: &str, found: TableId) -> Result<(), Error> {
        if self == Self::ByName || self == Self::Table(found) || mutant!(ReplacedTableKeepsVerdict)
        {
            return Ok(());
        }
        Err(replaced(name))
    }
}

/// A verdict on an index rests on its keys. So it ends if another index gets the name.
pub(crate) fn check_indexes(name: &str, judged: &Features, found: &Features) -> Result<(), Error> {
    let differs = |old: &Index| found.indexes().any(|it| it.name == old.name && it != old);
    if judged.indexes().any(differs) {
        return Err(replaced(name));
    }
    Ok(())
}

fn replaced(name: &str) -> Error {
    let message =
        format!("table {name} or its index was created again during the request: try again");
    Error::new(Reason::Overloaded, message).with("table", name)
}

#[derive(Debug, Default)]
pub(crate) struct Clearance {
    tables: Vec<(String, Judged, Right)>,
    highest: Option<Right>,
    /// A policy allows a list, which then shows all tables.
    pub(crate) lists_all: bool,
}

impl Clearance {
    /// Fails if an earlier part of the operation was judged on another table of this name.
    pub(crate) fn add(&mut self, table: Option<(&str, Judged)>, right: Right) -> Result<(), Error> {
        self.highest = self.highest.max(Some(right));
        let Some((name, judged)) = table else {
            return Ok(());
        };
        match self.tables.iter_mut().find(|it| it.0 == name) {
            Some(known) if known.1 != judged => return Err(replaced(name)),
            Some(known) => known.2 = known.2.max(right),
            None => self.tables.push((name.to_owned(), judged, right)),
        }
        Ok(())
    }

    /// Only the key's own `rights` lead to `operator`, which holds for all tables.
    pub(crate) fn allows(&self, right: Right, table: Option<&str>) -> bool {
        let is_cleared = |name| self.tables.iter().any(|it| it.0 == name && it.2 >= right);
        self.highest == Some(Right::Operator)
            || mutant!(UnjudgedTableOpens)
            || table.map_or(
                right == Right::Read || self.highest >= Some(right),
                is_cleared,
            )
    }

    pub(crate) fn judged(&self, name: &str) -> Judged {
        match self.tables.iter().find(|it| it.0 == name) {
            _ if self.highest == Some(Right::Operator) => Judged::ByName,
            known => known.map_or(Judged::Missing, |it| it.1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_ends_with_the_keys_of_its_index() {
        let schema = items::KeySchema::plain();
        let with = |sort: &[_]| Features {
            local: vec![Index {
                name: "by-day".to_owned(),
                partition: vec![schema.partition.clone()],
                sort: sort.to_vec(),
                projected: model::Projected::All,
                vector: None,
            }],
            ..Features::default()
        };
        let (old, new) = (with(&[]), with(std::slice::from_ref(&schema.partition)));
        check_indexes("orders", &old, &old).unwrap();
        check_indexes("orders", &Features::default(), &new).unwrap();
        let error = check_indexes("orders", &old, &new).unwrap_err();
        assert_eq!(error.reason, Reason::Overloaded);
    }

    fn cleared() -> Clearance {
        let mut clearance = Clearance::default();
        let orders = ("orders", Judged::Table(TableId(1)));
        clearance.add(Some(orders), Right::Write).unwrap();
        clearance
            .add(Some(("new", Judged::Missing)), Right::Read)
            .unwrap();
        clearance
    }

    #[test]
    fn only_judged_tables_open_and_only_with_the_judged_right() {
        for (right, table, opens) in [
            (Right::Write, Some("orders"), true),
            (Right::Admin, Some("orders"), false),
            (Right::Write, Some("new"), false),
            (Right::Read, Some("users"), false),
            (Right::Admin, None, false),
        ] {
            assert_eq!(cleared().allows(right, table), opens, "{right:?} {table:?}");
        }
    }

    #[test]
    fn a_verdict_does_not_hold_for_a_later_table_of_the_name() {
        let mut clearance = cleared();
        let holds = |name, id| clearance.judged(name).check(name, TableId(id)).is_ok();
        assert_eq!(
            [holds("orders", 1), holds("orders", 2), holds("new", 3)],
            [true, false, false]
        );
        let later = ("orders", Judged::Table(TableId(2)));
        assert!(clearance.add(Some(later), Right::Write).is_err());
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn wider_clearances_are_noticed() {
        use mutants::{Mutant, is_noticed};
        assert!(is_noticed(
            Mutant("UnjudgedTableOpens"),
            only_judged_tables_open_and_only_with_the_judged_right
        ));
        assert!(is_noticed(
            Mutant("ReplacedTableKeepsVerdict"),
            a_verdict_does_not_hold_for_a_later_table_of_the_name
        ));
    }
}
