//! Makes the plan of a statement: reads the items consistently, and evaluates it for each.
//!
//! The requests have no filter. The command must see the other items too, to notice a misspelt name.

use std::fs::File;

use dynamodb::partiql::{BulkStatement, UnseenNames};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use items::{EncodedItem, Path};
use model::Key;
use serde_json::{Value, json};
use transfer::changes::BOTH_IMAGES;

use super::Run;
use crate::commands::call::Operation;
use crate::commands::pages;
use crate::commands::writer::Verb;
use crate::commands::writer::change::{Change, shown_key};
use crate::commands::writer::plan::{NewPlan, Plan};
use crate::commands::writer::preview::Preview;
use crate::commands::writer::target::Target;
use crate::failure::Failure;

/// How many requests run at once. A scan has this many segments.
const READERS: usize = 4;

/// The plan's warnings are about names that no item has.
pub(super) async fn plan(run: &Run<'_>, file: File) -> Result<Plan, Failure> {
    let target = &run.target;
    let statement = &run.statement;
    let mut metadata = Change::metadata_of(&target.id, &target.name, BOTH_IMAGES);
    metadata["BulkId"] = json!({ "S": format!("{:016x}", rand::random::<u64>()) });
    let mut planner = Planner {
        target,
        statement,
        metadata,
        changed: statement.changed(),
        names: statement.names(),
        plan: NewPlan::new(file, Preview::new(Verb::Bulk, target)),
    };
    match &run.left {
        // A few items say nothing about names, and the first plan has checked those.
        Some(left) => left.read(run, |key, item| planner.add(key, item)).await?,
        None => read_all(run, &mut planner).await?,
    }
    planner
        .plan
        .finish(&target.schema)
        .map_err(|error| unwritable(&error))
}

/// Reads each item that may match.
async fn read_all(run: &Run<'_>, planner: &mut Planner<'_>) -> Result<(), Failure> {
    let target = &run.target;
    let segment = |number| json!({ "Segment": number, "TotalSegments": READERS });
    let (operation, requests) = match run.statement.queries(&target.schema) {
        Some(queries) => (Operation::Query, queries),
        None => (Operation::Scan, (0..READERS).map(segment).collect()),
    };
    let reader = |request| {
        Box::pin(pages::consistent(
            run.context,
            &target.name,
            operation,
            request,
        ))
    };
    let mut pages = stream::iter(requests)
        .map(reader)
        .flatten_unordered(READERS);
    let bar = ProgressBar::new_spinner();
    let mut items = 0;
    while let Some(page) = pages.try_next().await? {
        // The connection's task sends the requests for further pages, which the cluster reads meanwhile.
        tokio::task::yield_now().await;
        for item in &page.items {
            let (key, item) = pages::parse_item(item.get(), &target.schema)?;
            planner.add(key, item)?;
        }
        items += page.items.len();
        bar.set_message(format!("{items} items read"));
    }
    if items > 0 {
        planner.plan.preview.warnings = planner.names.warnings();
    }
    Ok(())
}

struct Planner<'a> {
    target: &'a Target,
    statement: &'a BulkStatement,
    metadata: Value,
    changed: Vec<Path>,
    names: UnseenNames,
    plan: NewPlan,
}

impl Planner<'_> {
    fn add(&mut self, key: Key, old: EncodedItem) -> Result<(), Failure> {
        let schema = &self.target.schema;
        self.names.see(&old);
        let failed = |error: dynamodb::Error| {
            let cure = self.statement.advice();
            let key = shown_key(&old, schema);
            Failure::usage(format!(
                "the statement fails for the item {key}: {}; {cure}",
                error.message
            ))
        };
        if !self.statement.matches(&old).map_err(failed)? {
            return Ok(());
        }
        let new = self.statement.evaluate(&old).map_err(failed)?;
        let Some(change) = Change::planned(&self.metadata, schema, (key, old), new, &self.changed)
        else {
            self.plan.preview.unaffected += 1;
            return Ok(());
        };
        self.plan.preview.count_attributes(&change);
        self.plan.add(&change).map_err(|error| unwritable(&error))
    }
}

fn unwritable(error: &std::io::Error) -> Failure {
    Failure::new(format!(
        "can't save the plan: {error}; set XDG_STATE_HOME, or TMPDIR for a dry run, to a directory with room for it"
    ))
}
