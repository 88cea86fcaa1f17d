//! `--seed` of `dev` and `local`.

use std::path::PathBuf;

use client::{Client, Reason};
use transfer::{Input, Options};

use super::pipeline::Import;
use super::{mappings, tables};
use crate::failure::Failure;

/// Imports the files, unless the database has tables. After a failure it deletes all that it
/// has created, because the next start would take it for complete.
pub(crate) async fn seed(
    client: &Client,
    paths: &[PathBuf],
    parameters: &[String],
    skips_invalid_items: bool,
) -> Result<(), Failure> {
    let parameters = super::parameters(parameters)?;
    if !client.list_tables().await?.tables.is_empty() {
        tracing::info!("--seed is ignored, because the database has tables");
        return Ok(());
    }
    let input = Input::find(paths).map_err(|error| Failure::usage(error.message))?;
    let options = Options {
        names_from_files: true,
        parameters,
        skips_invalid_items,
        ..Options::default()
    };
    let mut import = Import::new(client, false);
    let Err(mut failure) = import.run(input, options, &|_| {}).await else {
        for warning in &import.warnings {
            tracing::warn!("--seed: {}", warning.escape_debug());
        }
        tracing::info!("--seed has imported {}", super::count(import.items()));
        return Ok(());
    };
    if failure.reason == Reason::TableNotFound.as_str() {
        failure = failure.with_advice("a seed must define each table before its items");
    }
    for mappings::Created { uuid, .. } in &import.created_triggers {
        if mappings::delete(client, uuid).await.is_err() {
            failure = failure.with_advice(&format!("delete the trigger {uuid}"));
        }
    }
    for table in &import.created {
        if tables::delete(client, table).await.is_err() {
            failure = failure.with_advice(&format!("delete the incomplete table {table}"));
        }
    }
    Err(failure)
}
