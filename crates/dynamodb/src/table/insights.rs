//! The settings of Contributor Insights. Only `minidynamo local` takes them, and it measures nothing.

use std::collections::BTreeMap;

use model::{Table, TableName, TableSettings};
use serde_json::{Value, json};

use super::settings::{merge, stored};
use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, Exception, member};

/// The member of the stored description with the mode of each index that has them on. The table's
/// own mode has the empty name.
pub(super) const STORED: &str = "ContributorInsights";
const ACTION: &str = "ContributorInsightsAction";
const MODE: &str = "ContributorInsightsMode";
const DEFAULT_MODE: &str = "ACCESSED_AND_THROTTLED_KEYS";
const MAX_PAGE: u32 = 100;

/// `UpdateContributorInsights`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateInsights {
    /// The table's name.
    pub name: TableName,
    pub(crate) index: Option<String>,
    /// `None` turns them off.
    mode: Option<&'static str>,
}

impl UpdateInsights {
    pub(crate) fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let (mut constraints, member) = (Constraints::default(), Member::request(request));
        constraints.required(&member, &[ACTION])?;
        let action = constraints.choice(&member, ACTION, &["ENABLE", "DISABLE"])?;
        let mode = constraints.choice(&member, MODE, &[DEFAULT_MODE, "THROTTLED_KEYS"])?;
        let index = constraints.text(&member, "IndexName", 3..=255, str::len)?;
        Ok(Self {
            name: constraints.table_name(&member)?,
            index: index.map(str::to_owned),
            mode: (action == Some("ENABLE")).then_some(mode.unwrap_or(DEFAULT_MODE)),
        })
    }

    /// Changes the setting of the table, or of one of its global secondary indexes.
    pub fn apply(&self, table: &mut Table) -> Result<(), Error> {
        if let Some(name) = &self.index {
            let mut indexes = table.features.global.iter().map(|it| &it.index);
            if !indexes.any(|it| it.name == *name && it.vector.is_none()) {
                return Err(no_index(&table.name, name));
            }
        }
        let index = self.index.as_deref().unwrap_or_default();
        set(&mut table.settings, index, self.mode);
        Ok(())
    }

    /// The response, which already has the final status.
    pub fn response(&self) -> String {
        let index = self.index.as_deref().unwrap_or_default();
        summary(self.name.as_str(), index, self.mode).to_string()
    }
}

/// `ListContributorInsights`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListInsights {
    /// `None`: all tables.
    pub table: Option<TableName>,
    /// The last entry of the page before, as `TABLE/INDEX`.
    after: String,
    limit: usize,
}

impl ListInsights {
    pub(crate) fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let mut constraints = Constraints::default();
        let table = constraints.name(&Member::request(request), "TableName")?;
        constraints.check()?;
        let after = member::text(request, "NextToken")?;
        let limit = member::integer(request, "MaxResults", 0..=MAX_PAGE)?;
        Ok(Self {
            table,
            after: after.unwrap_or_default().to_owned(),
            limit: limit.filter(|it| *it > 0).unwrap_or(MAX_PAGE) as usize,
        })
    }

    /// A page of those tables and indexes that have them on.
    pub fn response<'a>(&self, tables: impl IntoIterator<Item = &'a Table>) -> String {
        let mut all = BTreeMap::new();
        for table in tables {
            let (name, stored) = (table.name.as_str(), stored(&table.settings));
            for (index, mode) in stored[STORED].as_object().into_iter().flatten() {
                all.insert(
                    format!("{name}/{index}"),
                    summary(name, index, mode.as_str()),
                );
            }
        }
        let mut rest = all.into_iter().filter(|it| it.0 > self.after);
        let (tokens, page): (Vec<_>, Vec<_>) = rest.by_ref().take(self.limit).unzip();
        let mut response = json!({ "ContributorInsightsSummaries": page });
        if rest.next().is_some() {
            response["NextToken"] = json!(tokens.last());
        }
        response.to_string()
    }
}

/// The response to `DescribeContributorInsights`.
pub(crate) fn describe(index: Option<&str>, table: &Table) -> Result<String, Error> {
    if let Some(name) = index
        && !table.features.indexes().any(|it| it.name == name)
    {
        return Err(no_index(&table.name, name));
    }
    let (index, stored) = (index.unwrap_or_default(), stored(&table.settings));
    Ok(summary(table.name.as_str(), index, stored[STORED][index].as_str()).to_string())
}

/// A table that has them off everywhere keeps no trace of them in its record.
pub(super) fn set(settings: &mut TableSettings, index: &str, mode: Option<&str>) {
    let mut stored = stored(settings);
    merge(&mut stored, &json!({STORED: {index: mode}}));
    if stored[STORED] == json!({}) {
        merge(&mut stored, &json!({ STORED: null }));
    }
    settings.description = stored.to_string();
}

fn summary(table: &str, index: &str, mode: Option<&str>) -> Value {
    let status = mode.map_or("DISABLED", |_| "ENABLED");
    let mut summary = json!({"TableName": table, "ContributorInsightsStatus": status});
    let index = (!index.is_empty()).then_some(index);
    merge(&mut summary, &json!({"IndexName": index, MODE: mode}));
    summary
}

fn no_index(table: &TableName, index: &str) -> Error {
    let message =
        format!("Requested resource not found: Index: {index} not found for table: {table}");
    Error::new(Exception::ResourceNotFound, message)
}
