//! The copy that `local` makes of DynamoDB Local's file.

use std::path::Path;

use client::Client;
use transfer::{Input, Options};

use super::losses::Losses;
use super::pipeline::Import;
use crate::failure::Failure;

/// Copies all tables into an empty database. Returns the lines for the user. After a failure, the
/// caller must discard that database.
pub(crate) async fn copy_dynamodb_local(
    client: &Client,
    file: &Path,
    skips_invalid_items: bool,
) -> Result<Vec<String>, Failure> {
    let input = Input::of_dynamodb_local(file.to_owned());
    let options = Options {
        skips_invalid_items,
        ..Options::default()
    };
    let mut import = Import::new(client, false);
    import.losses = Losses::of_start(&options, &[]);
    // The copy is no change that a consumer or a trigger should see.
    import.enables_streams_last = true;
    import.run(input, options, &|_| {}).await?;
    let file = file.display();
    let copied = import.tables.iter().map(|(name, table)| {
        let items = super::count(table.items);
        format!("copied table {name} with {items} from {file}")
    });
    let warnings = import.warnings.iter().map(|it| format!("warning: {it}"));
    Ok(copied.chain(warnings).collect())
}
