//! One page of a `SELECT`: which reads fill it, and where the next page begins.

use std::ops::{Bound, RangeBounds};

use items::{EncodedItem, KeyAttribute, Op, Program};
use model::{
    Consistency, HashRange, Index, IndexSource, Key, KeyHash, Page, Partition, Scan, Select, Table,
    TableId, limits,
};

use super::columns::Columns;
use super::condition::{self, Condition};
use super::item::holds;
use super::next_token::{self, Position};
use super::ranges::{Keys, point};
use super::statement::{Order, Statement};
use crate::body::{ItemJson, fitting, json_bytes};
use crate::capacity::{ConsumedCapacity, Detail, Units};
use crate::page::{self, Plan, Usage};
use crate::{Error, index, key, units};

/// One read for a [`Selection`].
#[derive(Debug)]
pub enum Read {
    /// The item with this key. Pass it to [`Selection::add_item`].
    Item(Key),
    /// A page of a query or a scan. Pass it to [`Selection::add_page`].
    Page(Box<Plan>),
}

/// A page of a `SELECT`. The router executes [`next_read`](Self::next_read) until there is none.
#[derive(Debug, Clone)]
pub struct Selection<'s> {
    statement: &'s Statement,
    columns: &'s Columns,
    /// The table that has the entries of the index, and where in it they are.
    index: Option<(TableId, IndexSource)>,
    /// What the statement reads, in order. `None` is a scan.
    reads: Vec<Option<Partition>>,
    has_sort_key: bool,
    backward: bool,
    filter: Program,
    position: Position,
    /// The key at which the last read has stopped, whether or not its item passed the filter.
    last_key: Option<Key>,
    /// How many more items and bytes the page may read.
    limit: u32,
    max_bytes: u32,
    /// How many more of its keys or ranges the page may read. `None`: all.
    reads_left: Option<usize>,
    pub(super) items: Vec<ItemJson>,
    /// The read and the key of each item.
    origins: Vec<(u8, Key)>,
    scanned: u32,
    table_units: f64,
    index_units: f64,
}

impl<'s> Selection<'s> {
    pub(super) fn new(
        statement: &'s Statement,
        (columns, order): (&'s Columns, &[Order]),
        table: &Table,
        limit: u32,
    ) -> Result<Self, Error> {
        let mut selection = Self {
            statement,
            columns,
            index: None,
            reads: vec![None],
            has_sort_key: table.settings.schema.sort.is_some(),
            backward: false,
            filter: condition::program(statement.condition.conjuncts())?,
            position: Position::default(),
            last_key: None,
            limit,
            max_bytes: limits::MAX_PAGE_BYTES as u32,
            reads_left: None,
            items: Vec::new(),
            origins: Vec::new(),
            scanned: 0,
            table_units: 0.0,
            index_units: 0.0,
        };
        let index = statement.index.as_ref();
        let index = index.map(|name| selection.use_index(table, name));
        let keys = Keys::new(&table.settings.schema, index.transpose()?);
        let mut ranges = keys.ranges(&statement.condition)?;
        if !order.is_empty() {
            selection.backward = arrange(ranges.as_deref_mut(), order, keys, &statement.condition)?;
        }
        if let Some(ranges) = ranges {
            selection.reads = ranges.into_iter().map(Some).collect();
        }
        Ok(selection)
    }

    /// Reads this index instead of the table.
    fn use_index<'t>(&mut self, table: &'t Table, name: &str) -> Result<&'t Index, Error> {
        if table.features.indexes().all(|index| index.name != name) {
            let message = "The table does not have the specified index";
            return Err(Error::validation(message));
        }
        page::refuse_vector_index(table, name, false)?;
        let mut found = index::find(table, name)?;
        let index = found.index;
        let lacks = |name: &&String| !index.projects(&table.settings.schema, name);
        let selected = listed(self.columns.attributes().filter(lacks));
        let filtered = listed(page::attributes(&self.filter).filter(lacks));
        if let IndexSource::Local { whole_items, .. } = &mut found.source {
            *whole_items = !selected.is_empty();
        } else if self.statement.consistency == Consistency::Strong {
            return Err(Error::validation(
                "Strongly consistent read is not supported on Global Secondary Indexes",
            ));
        } else if !selected.is_empty() {
            return Err(Error::invalid_value(&format!(
                "Global secondary index {name} does not project [{selected}]"
            )));
        }
        self.index = Some((found.table, found.source));
        // The shard fetches whole items for the selected attributes, and the filter sees those.
        if !selected.is_empty() {
            return Ok(index);
        }
        let conjuncts = self.statement.condition.conjuncts();
        let is_fixed = |key: &KeyAttribute| {
            let mut tests = conjuncts.iter();
            tests.any(|it| matches!(it, Condition::Test(..)) && it.fixes(&key.name))
        };
        if !filtered.is_empty() && index.partition.iter().all(is_fixed) {
            return Err(page::unprojected_filter(name, &filtered));
        }
        Ok(index)
    }

    /// Continues at the position from a token, which must be among the keys that are read.
    pub(super) fn resume(&mut self, position: Position, table: &Table) -> Result<(), Error> {
        let read = self.reads.get(usize::from(position.read));
        let read = read.ok_or_else(next_token::invalid)?;
        if let Some(after) = &position.after {
            let schema = &table.settings.schema;
            let key = match &self.statement.index {
                Some(name) => {
                    let index = index::find(table, name)?.index;
                    let keys = index.key_attributes(schema, after);
                    keys.and_then(|keys| key::of_entry(&keys, schema, index).ok())
                }
                None => (schema.item(&after.partition, &after.sort))
                    .and_then(|keys| key::named(&keys, schema).ok()),
            };
            let contains = |range: &Partition| {
                range.key == after.partition && range.sort.contains(&after.sort)
            };
            if key.as_ref() != Some(after) || !read.as_ref().is_none_or(contains) {
                return Err(next_token::invalid());
            }
        }
        self.position = position;
        Ok(())
    }

    /// Ends the page after so many evaluated items at the latest.
    pub fn limit_to(&mut self, items: u32) {
        self.limit = self.limit.min(items);
    }

    /// What the page has read so far.
    pub fn usage(&self) -> Usage {
        Usage {
            count: self.items.len() as u32,
            scanned: self.scanned,
            table_units: self.table_units,
            index_units: self.index_units,
        }
    }

    /// Ends the page after so many of its keys or ranges.
    pub(super) fn limit_reads(&mut self, most: usize) {
        self.reads_left = Some(most);
    }

    /// What to read now. `None` if the page is complete.
    pub fn next_read(&self) -> Option<Read> {
        if self.limit == 0 || self.max_bytes == 0 || self.reads_left == Some(0) {
            return None;
        }
        let range = self.reads.get(usize::from(self.position.read))?.as_ref();
        if let Some(key) = range.and_then(|range| self.only_key(range)) {
            return Some(Read::Item(key));
        }
        let hashes = range.map_or(HashRange::ALL, |range| {
            let KeyHash(first) = KeyHash::of(&range.key);
            HashRange { first, last: first }
        });
        let select = if self.columns.is_all() {
            Select::All
        } else {
            Select::Parts(model::index::projection(self.columns.attributes()))
        };
        let scan = Scan {
            hashes,
            partition: range.cloned(),
            backward: self.backward,
            after: self.position.after.clone(),
            limit: self.limit,
            max_bytes: self.max_bytes,
            filter: (!self.filter.0.is_empty()).then(|| self.filter.clone()),
            select,
        };
        let index = self.index;
        Some(Read::Page(Box::new(Plan { index, scan })))
    }

    /// The key, if the range has room for only one item.
    fn only_key(&self, range: &Partition) -> Option<Key> {
        let sort = match (self.index, self.has_sort_key) {
            (Some(_), _) => return None,
            (None, true) => point(&range.sort)?.clone(),
            (None, false) => bytes::Bytes::new(),
        };
        let partition = range.key.clone();
        Some(Key { partition, sort })
    }

    /// Adds the result of a [`Read::Item`].
    pub fn add_item(&mut self, item: Option<EncodedItem>) -> Result<(), Error> {
        let bytes = item.as_ref().map_or(0, EncodedItem::size);
        self.count(u32::from(item.is_some()), bytes as u32);
        let range = self.reads.get(usize::from(self.position.read));
        self.last_key = range.and_then(|range| self.only_key(range.as_ref()?));
        if let Some(item) = item
            && holds(&self.filter, &item)?
        {
            self.items.push(self.columns.flat(item));
            let read = self.position.read;
            self.origins
                .extend(self.last_key.clone().map(|key| (read, key)));
        }
        self.finish_read();
        Ok(())
    }

    /// Adds the result of a [`Read::Page`].
    pub fn add_page(&mut self, page: Page) {
        self.count(page.scanned, page.bytes);
        self.last_key.clone_from(&page.last_key);
        self.items.reserve(page.items.len());
        self.origins.reserve(page.items.len());
        for (key, item) in page.items {
            let item = EncodedItem::from_bytes(item.value);
            self.items.push(self.columns.flat(item));
            self.origins.push((self.position.read, key));
        }
        match page.last_key {
            Some(key) if !self.ends_range(&key) => {
                self.position.after = Some(key);
                // The shard has ended the page, perhaps because of the work that it took.
                self.limit = 0;
            }
            _ => self.finish_read(),
        }
    }

    /// Leaves the items beyond `most` bytes of JSON for the next page.
    pub(super) fn cut(&mut self, most: usize) {
        let lengths = self.items.iter().map(|it| json_bytes(it.0.as_bytes()));
        let count = fitting(lengths, most);
        if count >= self.origins.len() {
            return;
        }
        self.items.truncate(count);
        self.origins.truncate(count);
        let (read, key) = self.origins[count - 1].clone();
        (self.position.read, self.position.after) = (read, Some(key.clone()));
        let range = self.reads.get(usize::from(read));
        if range.and_then(|it| self.only_key(it.as_ref()?)).is_some() || self.ends_range(&key) {
            self.finish_read();
        }
        self.last_key = Some(key);
    }

    /// Whether no key can follow this one in the current read.
    fn ends_range(&self, key: &Key) -> bool {
        let Some(Some(Partition { sort, .. })) = self.reads.get(usize::from(self.position.read))
        else {
            return false;
        };
        let end = if self.backward { &sort.0 } else { &sort.1 };
        matches!(end, Bound::Included(last) if *last == key.sort)
    }

    fn finish_read(&mut self) {
        self.position.read += 1;
        self.position.after = None;
        self.reads_left = self.reads_left.map(|it| it.saturating_sub(1));
    }

    /// Counts a read against the limits of the page. Capacity is that of a `Query`.
    fn count(&mut self, scanned: u32, bytes: u32) {
        self.limit = self.limit.saturating_sub(scanned);
        self.scanned += scanned;
        self.max_bytes = self.max_bytes.saturating_sub(bytes);
        let units = |bytes: u32| units::read(bytes as usize, self.statement.consistency);
        match self.index {
            None => self.table_units += units(bytes),
            Some((_, IndexSource::Local { whole_items, .. })) if whole_items => {
                self.table_units += f64::from(scanned) * units(bytes / scanned.max(1));
                self.index_units += units(0);
            }
            Some(_) => self.index_units += units(bytes),
        }
    }

    /// Where the next page begins. `None` after the last page.
    pub(super) fn rest(&self) -> Option<&Position> {
        (usize::from(self.position.read) < self.reads.len()).then_some(&self.position)
    }

    /// The member `LastEvaluatedKey`. Every page but the last has it, unless the page ends after
    /// whole ranges in which it found nothing.
    pub(super) fn last_evaluated_key(&self, table: &Table) -> Option<ItemJson> {
        let last_found = self.origins.last().map(|(_, key)| key);
        let key = self.rest().and(self.last_key.as_ref().or(last_found))?;
        let schema = &table.settings.schema;
        let attributes = match &self.statement.index {
            Some(name) => index::find(table, name)
                .ok()?
                .index
                .key_attributes(schema, key),
            None => schema.item(&key.partition, &key.sort),
        };
        attributes.map(ItemJson)
    }

    pub(super) fn consumed(&self, detail: Detail) -> Option<ConsumedCapacity<'s>> {
        let statement = self.statement;
        let mut capacity = detail.report(&statement.table, Units::plain(self.table_units))?;
        if let (Some(name), Some((_, source))) = (&statement.index, self.index) {
            capacity.add_index(name, source == IndexSource::Items, self.index_units);
        }
        Some(capacity)
    }
}

/// Puts the ranges into the order of `ORDER BY`. Returns whether each is read backward.
fn arrange(
    ranges: Option<&mut [Partition]>,
    order: &[Order],
    keys: Keys<'_>,
    condition: &Condition,
) -> Result<bool, Error> {
    if condition.conjuncts().is_empty() {
        return Err(Error::validation(
            "Must have WHERE clause in the statement when using ORDER BY clause.",
        ));
    }
    let ranges = ranges.ok_or_else(|| {
        Error::validation(
            "Must have at least one non-optional hash key condition in WHERE clause when using \
             ORDER BY clause.",
        )
    })?;
    let is_key = |term: &&Order| keys.attributes().any(|key| key.name == term.attribute);
    if let Some(term) = order.iter().find(|term| !is_key(term)) {
        return Err(Error::validation(format!(
            "Variable reference {} in ORDER BY clause must be part of the primary key",
            term.attribute
        )));
    }
    check_sequence(order, keys.partition, condition)?;
    check_sequence(order, keys.sort, condition)?;
    let partitions_descend = descends(order, keys.partition)?;
    let backward = descends(order, keys.sort)?.unwrap_or(false);
    if partitions_descend.is_none() && ranges.chunk_by(|a, b| a.key == b.key).count() > 1 {
        return Err(Error::validation(
            "Must have hash key in ORDER BY clause when more than one hash key condition specified \
             in WHERE clause.",
        ));
    }
    let partitions_descend = partitions_descend.unwrap_or(false);
    if partitions_descend {
        ranges.reverse();
    }
    if partitions_descend != backward {
        for of_one_partition in ranges.chunk_by_mut(|a, b| a.key == b.key) {
            of_one_partition.reverse();
        }
    }
    Ok(backward)
}

/// A key of several attributes is sorted by the first one, then by the next. So the terms must name
/// them in this sequence, and may skip only those for which the condition has an `=`.
fn check_sequence(
    order: &[Order],
    key: &[KeyAttribute],
    condition: &Condition,
) -> Result<(), Error> {
    let is_constant = |name: &str| {
        let mut tests = condition.conjuncts().iter();
        tests.any(|it| matches!(it.comparison(name), Some((Op::Equal, _))))
    };
    let names = key.iter().map(|it| it.name.as_str());
    let varying: Vec<&str> = names.filter(|name| !is_constant(name)).collect();
    let terms = order.iter().map(|term| term.attribute.as_str());
    let terms = terms.filter(|name| varying.contains(name));
    if terms.zip(&varying).any(|(term, name)| term != *name) {
        return Err(Error::validation(
            "The attributes of one key must have the sequence of the key schema in ORDER BY clause.",
        ));
    }
    Ok(())
}

/// The direction of the terms for the attributes of one key. `None` if there are none.
fn descends(order: &[Order], key: &[KeyAttribute]) -> Result<Option<bool>, Error> {
    let is_part = |term: &&Order| key.iter().any(|it| it.name == term.attribute);
    let mut directions = order.iter().filter(is_part).map(|term| term.descending);
    let first = directions.next();
    if directions.any(|other| Some(other) != first) {
        return Err(Error::validation(
            "The attributes of one key must have the same direction in ORDER BY clause.",
        ));
    }
    Ok(first)
}

/// Names for a message, each once.
fn listed<'n>(names: impl Iterator<Item = &'n String>) -> String {
    let mut names: Vec<_> = names.map(String::as_str).collect();
    names.sort_unstable();
    names.dedup();
    names.join(", ")
}
