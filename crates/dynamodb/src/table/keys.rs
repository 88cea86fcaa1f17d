//! The members `AttributeDefinitions` and `KeySchema`, of tables and of indexes.

use std::collections::BTreeSet;

use items::limits::MAX_KEY_NAME_BYTES;
use items::{KeyAttribute, KeySchema, Kind};
use model::{Features, Index, limits};

use crate::Error;
use crate::constraints::{Constraints, Member, outside};

/// The names of attributes, each with a second member: its type or its role in the key.
pub(super) type Pairs = Vec<(String, &'static str)>;

/// `AttributeDefinitions`: the types of key attributes.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Definitions(Pairs);

/// `KeySchema`: the roles of key attributes.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct KeyElements(Pairs);

pub(super) fn pairs(
    request: &Member<'_>,
    constraints: &mut Constraints,
    [list, second]: [&str; 2],
    choices: &[&'static str],
) -> Result<Pairs, Error> {
    let mut pairs = Vec::new();
    if let Some(list) = request.get(list)? {
        for attribute in list.elements()? {
            constraints.required(&attribute, &["AttributeName", second])?;
            let lengths = 1..=MAX_KEY_NAME_BYTES;
            let name = constraints.text(&attribute, "AttributeName", lengths, str::len)?;
            let second = constraints.choice(&attribute, second, choices)?;
            pairs.push((
                name.unwrap_or_default().to_owned(),
                second.unwrap_or_default(),
            ));
        }
    }
    Ok(pairs)
}

fn names(pairs: &Pairs) -> String {
    let names: Vec<_> = pairs.iter().map(|(name, _)| name.as_str()).collect();
    names.join(", ")
}

/// The key attributes of a table and its indexes, and the filters of vector indexes, each once.
pub(super) fn all<'a>(schema: &'a KeySchema, features: &'a Features) -> Vec<&'a KeyAttribute> {
    let mut all = Vec::new();
    for key in schema
        .attributes()
        .chain(features.indexes().flat_map(Index::attributes))
        .chain(features.indexes().flat_map(Index::columns))
    {
        if !all.contains(&key) {
            all.push(key);
        }
    }
    all
}

impl Definitions {
    pub(super) fn parse(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Self, Error> {
        let members = ["AttributeDefinitions", "AttributeType"];
        pairs(request, constraints, members, &["B", "N", "S"]).map(Self)
    }

    /// These definitions, and then those that a table has.
    pub(super) fn with_existing(&self, schema: &KeySchema, features: &Features) -> Self {
        let existing = all(schema, features).into_iter();
        let existing = existing.map(|key| (key.name.clone(), key.kind.name()));
        Self(self.0.iter().cloned().chain(existing).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<KeyAttribute> {
        let (name, kind) = self.0.iter().find(|(defined, _)| defined == name)?;
        let (name, kind) = (name.clone(), Kind::from_name(kind)?);
        Some(KeyAttribute { name, kind })
    }

    fn of(&self, keys: &KeyElements) -> Result<Vec<KeyAttribute>, Error> {
        let attribute = |(name, _): &(String, &str)| self.get(name);
        keys.0.iter().map(attribute).collect::<Option<_>>().ok_or_else(|| {
            Error::invalid_value(&format!(
                "Some index key attributes are not defined in AttributeDefinitions. Keys: [{}], \
                 AttributeDefinitions: [{}]",
                names(&keys.0),
                names(&self.0),
            ))
        })
    }

    /// Refuses a definition that gives a key attribute another type than it has.
    pub(super) fn check_kinds(&self, schema: &KeySchema, features: &Features) -> Result<(), Error> {
        let is_redefined = |key: &&KeyAttribute| {
            let mut defined = self.0.iter();
            defined.any(|(name, kind)| *name == key.name && *kind != key.kind.name())
        };
        match all(schema, features).into_iter().find(is_redefined) {
            None => Ok(()),
            Some(KeyAttribute { name, .. }) => Err(Error::invalid_value(&format!(
                "Attributes cannot be redefined. {name} is already a key attribute of another type"
            ))),
        }
    }

    /// Also refuses an attribute that is defined twice.
    pub(super) fn check_all_used(
        &self,
        schema: &KeySchema,
        features: &Features,
    ) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        if let Some((name, _)) = self.0.iter().find(|(name, _)| !seen.insert(name)) {
            return Err(Error::validation(format!(
                "Attribute Name is duplicated: {name}"
            )));
        }
        let used = all(schema, features);
        if used.len() == self.0.len() {
            return Ok(());
        }
        if features.indexes().next().is_none() {
            return Err(Error::invalid_value(
                "Number of attributes in KeySchema does not exactly match number of attributes \
                 defined in AttributeDefinitions",
            ));
        }
        let used: Vec<_> = used.iter().map(|key| key.name.as_str()).collect();
        Err(Error::invalid_value(&format!(
            "Some AttributeDefinitions are not used. AttributeDefinitions: [{}], keys used: [{}]",
            names(&self.0),
            used.join(", "),
        )))
    }
}

impl KeyElements {
    pub(super) fn parse(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Self, Error> {
        constraints.required(request, &["KeySchema"])?;
        pairs(
            request,
            constraints,
            ["KeySchema", "KeyType"],
            &["HASH", "RANGE"],
        )
        .map(Self)
    }

    /// Like [`parse`](Self::parse), for a table. Only global indexes have longer keys.
    pub(super) fn parse_of_table(
        request: &Member<'_>,
        constraints: &mut Constraints,
    ) -> Result<Self, Error> {
        let keys = Self::parse(request, constraints)?;
        if let Some(list) = request.get("KeySchema")?
            && let Some(rule) = outside("length", keys.0.len(), &(0..=2))
        {
            let shown = |(name, kind): &_| {
                format!("KeySchemaElement(attributeName={name}, keyType={kind})")
            };
            let all: Vec<_> = keys.0.iter().map(shown).collect();
            constraints.broken(&list, &format!("[{}]", all.join(", ")), &rule);
        }
        Ok(keys)
    }

    /// The key of a table or a local index.
    pub(super) fn of_table(&self, definitions: &Definitions) -> Result<KeySchema, Error> {
        let invalid = |problem| Err(Error::validation(format!("Invalid KeySchema: {problem}")));
        match self.0[..] {
            [] | [_, _, _, ..] => return invalid("A table has 1 or 2 key attributes"),
            _ if definitions.0.len() < self.0.len() => {
                return invalid("Some index key attribute have no definition");
            }
            [(_, "HASH"), (_, "HASH")] => {
                return invalid("The second KeySchemaElement is not a RANGE key type");
            }
            _ => {}
        }
        let (mut partition, mut sort) = self.of_global_index(definitions)?;
        Ok(KeySchema {
            partition: partition.remove(0),
            sort: sort.pop(),
        })
    }

    /// The attributes of the partition key, at least one, and those of the sort key.
    pub(super) fn of_global_index(
        &self,
        definitions: &Definitions,
    ) -> Result<(Vec<KeyAttribute>, Vec<KeyAttribute>), Error> {
        const MOST: usize = limits::MAX_INDEX_KEY_ATTRIBUTES;
        let keys = &self.0;
        let hashes = keys.iter().take_while(|(_, role)| *role == "HASH").count();
        let is_twice = |(at, (name, _)): (usize, &(String, &str))| {
            keys[..at].iter().any(|(other, _)| other == name)
        };
        let problem = if hashes == 0 {
            "Invalid KeySchema: The first KeySchemaElement is not a HASH key type"
        } else if keys[hashes..].iter().any(|(_, role)| *role == "HASH") {
            return Err(Error::invalid_value(
                "All HASH key attributes must precede RANGE key attributes in the KeySchema",
            ));
        } else if hashes > MOST || keys.len() - hashes > MOST {
            "Invalid KeySchema: An index has at most 4 HASH and 4 RANGE key attributes"
        } else if keys.iter().enumerate().any(is_twice) {
            "Both the Hash Key and the Range Key element in the KeySchema have the same name"
        } else {
            let mut partition = definitions.of(self)?;
            let sort = partition.split_off(hashes);
            return Ok((partition, sort));
        };
        Err(Error::validation(problem))
    }
}
