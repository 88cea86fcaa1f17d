//! The options of an import of CSV.

use std::collections::{BTreeMap, BTreeSet};

use model::CollectTree as _;

use super::{OPTIONS, PARAMETERS, checked};
use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, member};

/// How an import reads its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Csv {
    /// What stands between two cells.
    pub delimiter: u8,
    /// The names of the columns. `None`: the first row of each file has them.
    pub header: Option<Vec<String>>,
    /// `S`, `N` or `B`, for each key attribute of the table and its indexes.
    pub types: BTreeMap<String, String>,
}

impl Csv {
    /// Reads the request in a job's record. `None` for another format.
    pub fn of(request: &str) -> Result<Option<Self>, Error> {
        Self::parse(&Json::parse(request.as_bytes())?)
    }

    pub(super) fn parse(request: &Json<'_>) -> Result<Option<Self>, Error> {
        let options = Member::request(request).get(OPTIONS)?;
        let options = options.map(|it| it.get("Csv")).transpose()?.flatten();
        if member::text(request, "InputFormat")? != Some("CSV") {
            let message = "InputFormatOptions needs the InputFormat CSV: leave it out";
            return options.map_or(Ok(None), |_| Err(Error::invalid_value(message)));
        }
        let mut csv = Self {
            delimiter: b',',
            header: None,
            types: BTreeMap::new(),
        };
        if let Some(options) = options {
            let mut constraints = Constraints::default();
            let rule = "Member must satisfy regular expression pattern: [,;:|\\t ]";
            let is_known = |it: &str| ",;:|\t ".contains(it);
            let given = checked(
                &mut constraints,
                &options,
                "Delimiter",
                1..=1,
                (is_known, rule),
            )?;
            constraints.check()?;
            csv.delimiter = given.and_then(|it| it.bytes().next()).unwrap_or(b',');
            csv.header = options
                .get("HeaderList")?
                .as_ref()
                .map(header)
                .transpose()?;
        }
        let table = member::required(request, PARAMETERS)?;
        for attribute in member::required(table, "AttributeDefinitions")?.as_array()? {
            let text = |name| {
                member::required(attribute, name)?
                    .as_str()
                    .map(str::to_owned)
            };
            csv.types
                .insert(text("AttributeName")?, text("AttributeType")?);
        }
        Ok(Some(csv))
    }
}

fn header(list: &Member<'_>) -> Result<Vec<String>, Error> {
    let names = list.elements()?.map(|it| it.text().map(str::to_owned));
    let names = names.collect::<Result<Vec<_>, _>>()?;
    let distinct: BTreeSet<_> = names.iter().filter(|it| !it.is_empty()).collect_tree();
    if distinct.len() != names.len() || !(1..=255).contains(&names.len()) {
        return Err(Error::invalid_value(
            "HeaderList must have 1 to 255 different names, and no empty one",
        ));
    }
    Ok(names)
}
