//! The two readings of an import, for a file that the console has sent.
//!
//! The first one checks all items. The second one passes on the last item of each key, and the page
//! writes these. All functions block.

use std::sync::Arc;

use dynamodb::item_file;
use dynamodb::json::Json;
use serde_json::Value;
use transfer::{Application, Definition, Format, Item, Place, Schema, Sink, Upload};

use super::batches::{Batch, Entry};
use super::losses;
use super::repeats::Ledger;
use crate::failure::Failure;

/// The most bytes of all items in DynamoDB's JSON. Each row of a CSV repeats the headings in it.
const MAX_JSON_BYTES: usize = 200_000_000;
const PREVIEW_ITEMS: usize = 3;
/// Bounds the memory for the tree of an item in the preview.
const MAX_PREVIEW_BYTES: usize = 32 << 10;

/// A file, and where its items go.
pub(crate) struct Plan {
    pub(crate) upload: Arc<Upload>,
    pub(crate) format: Format,
    pub(crate) table: String,
    pub(crate) schema: Schema,
}

/// What the user must know before the first write.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) warnings: Vec<String>,
    /// What `import` refuses without `--accept-loss`.
    pub(crate) losses: Vec<String>,
    /// The first item that an index would refuse. `import` takes it only with `--keep-existing`.
    pub(crate) misfit: Option<String>,
}

/// A file whose items are all valid.
pub(crate) struct Checked {
    plan: Plan,
    ledger: Ledger,
}

impl Plan {
    /// `reserve` is asked for the memory that the keys take.
    pub(crate) fn check(
        self,
        reserve: impl Fn(usize) -> Result<(), Failure>,
    ) -> Result<(Checked, Findings), Failure> {
        let mut ledger = Ledger::in_memory()?;
        let mut json_bytes = 0;
        let mut findings = self.read(|batch| {
            json_bytes += batch.bytes;
            if json_bytes > MAX_JSON_BYTES {
                return Err(Failure::usage(format!(
                    "the file's items have more than {} MB in DynamoDB's JSON: use `minidynamo \
                     import`",
                    MAX_JSON_BYTES / 1_000_000
                )));
            }
            reserve(Ledger::bytes_for(&batch))?;
            ledger.add(&batch)
        })?;
        let repeats = ledger.compare()?;
        findings.losses.extend(repeats.map(|it| it.loss()));
        Ok((Checked { plan: self, ledger }, findings))
    }

    fn read(&self, take: impl FnMut(Batch) -> Result<(), Failure>) -> Result<Findings, Failure> {
        let mut collector = Collector {
            schema: &self.schema,
            take,
            failure: None,
            findings: Findings::default(),
        };
        match self.upload.read(&self.table, &self.format, &mut collector) {
            Ok(()) => Ok(collector.findings),
            Err(error) => Err(collector.failure.unwrap_or(Failure::usage(error.message))),
        }
    }
}

impl Checked {
    /// Passes each item's JSON to `take`. Returns the first ones as the table would store them:
    /// `01067` is `1067`.
    pub(crate) fn pass_items(
        mut self,
        mut take: impl FnMut(&str) -> Result<(), Failure>,
    ) -> Result<Vec<Value>, Failure> {
        let mut preview = Vec::new();
        self.plan.read(|mut batch| {
            self.ledger.keep_last(&mut batch)?;
            if preview.len() < PREVIEW_ITEMS {
                preview.extend(batch.entries.iter().map(|it| as_stored(&it.item)));
            }
            batch.entries.iter().try_for_each(|it| take(&it.item.json))
        })?;
        Ok(preview.into_iter().flatten().collect())
    }
}

/// `None` for an item that is too long for a preview.
fn as_stored(item: &Item) -> Option<Value> {
    if item.json.len() > MAX_PREVIEW_BYTES {
        return None;
    }
    let encoded = item_file::read(&Json::parse(item.json.as_bytes()).ok()?).ok()?;
    let mut json = Vec::new();
    item_file::write(&encoded.into_bytes(), &mut json);
    serde_json::from_slice(&json).ok()
}

/// Passes on each item as a batch of its own.
struct Collector<'a, F> {
    schema: &'a Schema,
    take: F,
    /// Why `take` has ended the reading.
    failure: Option<Failure>,
    findings: Findings,
}

impl<F: FnMut(Batch) -> Result<(), Failure>> Sink for Collector<'_, F> {
    fn define(&mut self, table: &str, definition: Definition, at: Place) -> Result<(), String> {
        let Findings {
            warnings, losses, ..
        } = &mut self.findings;
        if losses.is_empty() {
            losses.extend(losses::of_keys(table, self.schema, &definition, &at));
        }
        let warning = "the file defines a table, but the console takes only its items";
        if !warnings.iter().any(|it| it == warning) {
            warnings.push(warning.to_owned());
        }
        Ok(())
    }

    fn application(&mut self, _: Application) -> Result<(), String> {
        Err("the console takes only items".to_owned())
    }

    fn item(&mut self, table: &str, item: Item, at: Place) -> Result<(), String> {
        let mut batch = Batch {
            table: table.to_owned(),
            ..Batch::default()
        };
        let entry = Entry::new(table, self.schema, item, at)?;
        if self.findings.misfit.is_none() {
            self.findings.misfit = entry.misfit(self.schema);
        }
        batch.push(entry);
        self.failure = (self.take)(batch).err();
        let failure = self.failure.as_ref();
        failure.map_or(Ok(()), |it| Err(it.message.clone()))
    }

    fn schema(&mut self, _: &str) -> Result<Schema, String> {
        Ok(self.schema.clone())
    }

    fn unfinished_scan(&mut self, at: Place) -> Result<(), String> {
        self.findings.losses.push(losses::of_scan(&at));
        Ok(())
    }

    fn warn(&mut self, warning: String) {
        self.findings.warnings.push(warning);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plan(text: &str, format: Format) -> Plan {
        Plan {
            upload: Arc::new(Upload::new("f", text.into()).unwrap()),
            format,
            table: "t".to_owned(),
            schema: Schema::of(&json!({
                "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
                "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
            })),
        }
    }

    #[test]
    fn each_loss_is_named_and_the_last_item_of_a_key_is_passed_on() {
        let text = r#"{"KeySchema":[{"AttributeName":"n","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"n","AttributeType":"N"}]}
            {"Items":[{"id":"a","n":1},{"id":"b"},{"id":"a","n":2}],"NextToken":"x"}"#;
        let (checked, findings) = plan(text, Format::Json).check(|_| Ok(())).unwrap();
        let [keys, scan, repeats] = &findings.losses[..] else {
            panic!("{:?}", findings.losses)
        };
        assert!(keys.contains("has the keys n:N"), "{keys}");
        assert!(scan.contains("the scan may have more items"), "{scan}");
        assert!(repeats.contains("lose 1 item in all"), "{repeats}");
        let mut items = String::new();
        let passed = checked.pass_items(|it| {
            items.push_str(it);
            Ok(())
        });
        assert_eq!(passed.unwrap()[0], json!({"id": {"S": "b"}}));
        assert_eq!(items, r#"{"id":{"S":"b"}}{"id":{"S":"a"},"n":{"N":"2"}}"#);
    }

    #[test]
    fn the_check_ends_at_the_limits_of_memory_and_of_json() {
        let full = Failure::new("no memory");
        let refused = plan(r#"{"id":"a"}"#, Format::Json).check(|_| Err(full.clone()));
        assert_eq!(refused.err(), Some(full));

        let text = format!("id,{}\n{}", "n".repeat(60_000), "a,b\n".repeat(100_000));
        let csv = Format::Csv(transfer::Csv::default());
        let failure = plan(&text, csv).check(|_| Ok(())).err().unwrap();
        assert!(failure.message.contains("more than 200 MB"), "{failure:?}");
    }
}
