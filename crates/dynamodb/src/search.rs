//! `SearchVectors`: the entries of a vector index that are nearest to a vector.

use bytes::Bytes;
use items::program::Step;
use items::{Encoded, EncodedItem, Number, Path, Projection, Value, ValueRef};
use model::limits::{MAX_DIMENSIONS, MAX_ENCODED_ITEM_BYTES, MAX_MESSAGE_BYTES, MAX_SEARCH_HITS};
use model::{Hit, Search, Table, TableId, TableName};
use serde::Serialize;

use crate::body::{ItemJson, to_json_or_refuse};
use crate::capacity::Detail;
use crate::expression::{SearchCondition, Substitutions};
use crate::json::{Json, SEARCH_VECTOR};
use crate::{Error, member, page, table_name};

/// The size of all items in a response: almost 16 MB. A shard's answer must fit into a message.
const MAX_RESULT_BYTES: u32 = 15 << 20;
const _: () = assert!(MAX_RESULT_BYTES as usize + MAX_ENCODED_ITEM_BYTES < MAX_MESSAGE_BYTES);
const LEAST_CAPACITY_BYTES: u64 = 1024;

/// A search.
#[derive(Debug, Clone)]
pub struct SearchVectors {
    /// The table.
    pub table: TableName,
    /// The index.
    pub index: String,
    /// Packed.
    vector: Bytes,
    limit: u32,
    condition: Option<SearchCondition>,
    projection: Option<Projection>,
    capacity: Detail,
}

impl SearchVectors {
    /// Checks all that does not depend on the table.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let table = table_name::parse(request)?;
        let index = page::index_name(member::required(request, "IndexName")?.as_str()?)?;
        let numbers = member::required(request, SEARCH_VECTOR)?.as_array()?;
        member::check_length(SEARCH_VECTOR, numbers.len(), MAX_DIMENSIONS.into())?;
        let top = member::required(request, "TopK")?.as_integer("Integer")?;
        let capacity = Detail::parse(request)?;
        if !(1..=i64::from(MAX_SEARCH_HITS)).contains(&top) {
            return Err(Error::validation(format!(
                "Provided TopK value '{top}' is out of valid range. The value must be between 1 \
                 and {MAX_SEARCH_HITS} inclusive"
            )));
        }
        let vector = packed(numbers)?;
        let mut substitutions = Substitutions::parse(request)?;
        let condition = member::text(request, "SearchConditionExpression")?;
        let condition = condition
            .map(|text| substitutions.search_condition(text))
            .transpose()?;
        let projection = member::text(request, "ProjectionExpression")?;
        let projection = projection
            .map(|text| substitutions.projection(text))
            .transpose()?;
        substitutions.finish()?;
        Ok(Self {
            table,
            index,
            vector,
            limit: top as u32,
            condition,
            projection,
            capacity,
        })
    }

    /// The index table to ask, and the question.
    pub fn plan(&self, table: &Table) -> Result<(TableId, Search), Error> {
        let name = &self.index;
        let global = table
            .features
            .global
            .iter()
            .find(|it| it.index.name == *name);
        let Some((global, vector)) = global.and_then(|it| Some((it, it.index.vector.as_ref()?)))
        else {
            let message = format!("The table does not have the specified index: {name}");
            return Err(Error::validation(message));
        };
        let entries = global.serving.ok_or_else(|| {
            Error::validation(format!("Cannot search backfilling vector index: {name}"))
        })?;
        let (found, expected) = (self.vector.len() / size_of::<f32>(), vector.dimensions);
        if found != usize::from(expected) {
            return Err(Error::validation(format!(
                "Input search vector dimension {found} does not match vector index dimension \
                 {expected}"
            )));
        }
        let (hash, condition) = (global.index.partition.first(), self.condition.as_ref());
        let columns: Vec<_> = global.index.columns().cloned().collect();
        let test = hash
            .map(|hash| SearchCondition::hash_test(condition, &hash.name))
            .transpose()?;
        let filter = condition.map(|it| it.filter(&columns)).transpose()?;
        let partition = test.zip(hash).map(|(test, hash)| test.partition(hash));
        // A shard can't select elements of the packed vector.
        let projection = self.projection.as_ref().map(|_| {
            let (of_vector, mut others) = self.paths(&vector.attribute);
            others.extend(of_vector.first().map(|it| Path::attribute(&it.attribute)));
            Projection(others)
        });
        let search = Search {
            attribute: vector.attribute.clone(),
            distance: vector.distance,
            columns,
            vector: self.vector.clone(),
            partition: partition.transpose()?,
            filter,
            limit: self.limit,
            projection,
            max_bytes: MAX_RESULT_BYTES,
        };
        Ok((entries, search))
    }

    /// The projected paths that begin with this attribute, and the others.
    fn paths(&self, attribute: &str) -> (Vec<Path>, Vec<Path>) {
        let paths = self.projection.iter().flat_map(|it| &it.0).cloned();
        paths.partition(|path| path.attribute == attribute)
    }

    /// The response. `search` is from [`Self::plan`].
    pub fn response(&self, search: &Search, hits: &[Hit]) -> Result<Vec<u8>, Error> {
        let name = search.attribute.as_str();
        let (of_vector, others) = self.paths(name);
        let others = Projection(others);
        let results = hits.iter().map(|hit| {
            let entry = EncodedItem::from_bytes(hit.item.clone());
            let (others, numbers) = match entry.get(name).and_then(ValueRef::key_bytes) {
                Some(packed) => (others.apply(&entry), selected(packed, &of_vector)),
                None => (entry, Vec::new()),
            };
            let item = if numbers.is_empty() {
                others
            } else {
                // Only the JSON is used, so the vector can come last whatever its name.
                let vector = Encoded::from(&Value::L(numbers));
                EncodedItem::of_values(others.iter().chain([(name, vector.as_value())]))
            };
            SearchResult {
                item: ItemJson(item),
                score: search.distance.score(hit.cost).into(),
            }
        });
        to_json_or_refuse(&Response {
            search_results: results.collect(),
            consumed_capacity: (self.capacity != Detail::None).then(|| Capacity {
                vector_search_request_bytes: capacity_bytes(search, hits) as f64,
            }),
        })
    }
}

/// The vector of the request, the vector of each result, and what is returned. DynamoDB also counts
/// the vectors that a search examines. Here their number depends on a replica's cache.
fn capacity_bytes(search: &Search, hits: &[Hit]) -> u64 {
    let items = hits
        .iter()
        .map(|hit| EncodedItem::from_bytes(hit.item.clone()).size());
    let vectors = search.vector.len() * (1 + hits.len());
    ((vectors + items.sum::<usize>()) as u64).max(LEAST_CAPACITY_BYTES)
}

fn packed(numbers: &[Json<'_>]) -> Result<Bytes, Error> {
    let mut vector = Vec::with_capacity(numbers.len());
    for number in numbers {
        let Json::Float(number) = number else {
            return Err(Error::validation(
                "Search vector contains invalid values. All values in the search vector must be a \
                 32-bit floating-point number attribute",
            ));
        };
        vector.push(*number as f32);
    }
    Ok(vectors::pack(&vector).into())
}

/// The elements of a vector that these paths select.
fn selected(packed: &[u8], paths: &[Path]) -> Vec<Value> {
    let mut wanted =
        vec![paths.iter().any(|it| it.steps.is_empty()); packed.len() / size_of::<f32>()];
    for path in paths {
        if let [Step::Element(position)] = path.steps[..]
            && let Some(is_wanted) = wanted.get_mut(position as usize)
        {
            *is_wanted = true;
        }
    }
    let numbers = vectors::unpack(packed).zip(wanted);
    // Each has the fewest digits that give the same f32 again.
    numbers
        .filter(|(_, is_wanted)| *is_wanted)
        .map(|(number, _)| Value::N(number.to_string().parse().unwrap_or(Number::ZERO)))
        .collect()
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    search_results: Vec<SearchResult>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<Capacity>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Capacity {
    vector_search_request_bytes: f64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SearchResult {
    item: ItemJson,
    /// DynamoDB widens its `f32`, so 0.1 arrives as 0.10000000149011612.
    score: f64,
}

#[cfg(test)]
mod tests;
