//! The tags of a table: `TagResource`, `UntagResource` and `ListTagsOfResource`.

use std::collections::BTreeMap;

use model::{TableName, TableSettings};
use serde_json::json;

use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, Exception, Region, table, table_name};

#[cfg(test)]
mod tests;

/// The tag that sets the number of shards when a table is created.
pub const SHARDS: &str = "minidynamo:shards";
/// The maximum number of a table's tags.
const MAX_TAGS: usize = 50;

/// `TagResource`. Its response has an empty body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagResource {
    /// The table.
    pub table: TableName,
    tags: BTreeMap<String, String>,
}

/// `UntagResource`. Its response has an empty body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UntagResource {
    /// The table.
    pub table: TableName,
    keys: Vec<String>,
}

impl TagResource {
    /// Checks everything that does not depend on the table's present tags.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let mut constraints = Constraints::default();
        let member = Member::request(request);
        constraints.required(&member, &["ResourceArn", "Tags"])?;
        let tags = read(&member, &mut constraints)?;
        constraints.check()?;
        if tags.is_empty() {
            return Err(Error::validation(
                "Atleast one Tag needs to be provided as Input.",
            ));
        }
        let table = resource(request)?;
        Ok(Self { table, tags })
    }

    /// Adds the tags and replaces those with the same keys.
    pub fn apply(&self, settings: &mut TableSettings) -> Result<(), Error> {
        let shards = self.tags.get(SHARDS);
        if shards.is_some() && shards != settings.tags.get(SHARDS) {
            return Err(Error::invalid_value(&format!(
                "{SHARDS} only has an effect when a table is created"
            )));
        }
        add(&mut settings.tags, self.tags.clone())
    }
}

impl UntagResource {
    /// Checks everything that does not depend on the table's present tags.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let mut constraints = Constraints::default();
        let member = Member::request(request);
        constraints.required(&member, &["ResourceArn", "TagKeys"])?;
        let mut keys = Vec::new();
        if let Some(list) = member.get("TagKeys")? {
            for key in list.elements()? {
                keys.push(key.text()?.to_owned());
            }
        }
        constraints.check()?;
        if keys.is_empty() {
            return Err(Error::validation(
                "Atleast one Tag Key needs to be provided as Input.",
            ));
        }
        let table = resource(request)?;
        Ok(Self { table, keys })
    }

    /// Removes the tags. Unknown keys are not an error.
    pub fn apply(&self, settings: &mut TableSettings) {
        for key in &self.keys {
            settings.tags.remove(key);
        }
    }
}

/// The table of a request about tags, which has a `ResourceArn` instead of a `TableName`.
pub fn resource(request: &Json<'_>) -> Result<TableName, Error> {
    let Some(arn) = request.get("ResourceArn") else {
        return Err(Error::validation("Invalid TableArn"));
    };
    let arn = arn.as_str()?;
    let name = table_name::in_arn(arn).and_then(|name| name.parse().ok());
    name.ok_or_else(|| {
        Error::validation(format!(
            "Invalid TableArn: Invalid ResourceArn provided as input {arn}"
        ))
    })
}

/// There is no table with this name, in the words of the operations on tags.
pub fn resource_not_found(name: &TableName) -> Error {
    resource_not_found_in(name, Region::default())
}

/// [`resource_not_found`] with an ARN in this region.
pub fn resource_not_found_in(name: &TableName, region: Region<'_>) -> Error {
    // DynamoDB's spelling.
    let message = format!(
        "Requested resource not found: ResourcArn: {} not found",
        table::arn_in(name, region)
    );
    Error::new(Exception::ResourceNotFound, message)
}

/// The response to `ListTagsOfResource`: all tags on one page.
pub fn list(settings: &TableSettings) -> String {
    json!({ "Tags": pairs(settings) }).to_string()
}

pub(crate) fn pairs(settings: &TableSettings) -> serde_json::Value {
    let tags = settings.tags.iter();
    tags.map(|(key, value)| json!({"Key": key, "Value": value}))
        .collect()
}

/// The request's `Tags`, which may be absent.
pub(crate) fn read(
    request: &Member<'_>,
    constraints: &mut Constraints,
) -> Result<BTreeMap<String, String>, Error> {
    let mut tags = BTreeMap::new();
    let Some(list) = request.get("Tags")? else {
        return Ok(tags);
    };
    for tag in list.elements()? {
        constraints.required(&tag, &["Key", "Value"])?;
        let key = constraints
            .text(&tag, "Key", 1..=128, characters)?
            .unwrap_or_default();
        let value = constraints
            .text(&tag, "Value", 0..=256, characters)?
            .unwrap_or_default();
        let reserved = key
            .get(..4)
            .is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws:"));
        for (text, is_valid, rule) in [
            (key, key.chars().all(is_allowed), ALLOWED),
            (value, value.chars().all(is_allowed), ALLOWED),
            (key, !reserved, "Member must not start with aws:"),
            (key, !tags.contains_key(key), "Member must have unique keys"),
        ] {
            if !is_valid {
                constraints.broken(&tag, text, rule);
            }
        }
        tags.insert(key.to_owned(), value.to_owned());
    }
    Ok(tags)
}

/// Adds tags to those of a table.
pub(crate) fn add(
    tags: &mut BTreeMap<String, String>,
    new: BTreeMap<String, String>,
) -> Result<(), Error> {
    let added = new.keys().filter(|key| !tags.contains_key(*key)).count();
    if tags.len() + added > MAX_TAGS {
        return Err(Error::invalid_value(&format!(
            "a table can have at most {MAX_TAGS} tags"
        )));
    }
    tags.extend(new);
    Ok(())
}

/// DynamoDB's rule for the characters of keys and values.
const ALLOWED: &str =
    r"Member must satisfy regular expression pattern: ^([\p{L}\p{Z}\p{N}_.:/=+\-@]*)$";

fn is_allowed(c: char) -> bool {
    c.is_alphanumeric() || (c.is_whitespace() && !c.is_control()) || "_.:/=+-@".contains(c)
}

fn characters(text: &str) -> usize {
    text.chars().count()
}
