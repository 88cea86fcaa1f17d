//! `--seed` of `dev` and `local`.
//!
//! A seed is all or nothing. After a failure it deletes its tables. After an interruption, the next
//! start finds their names in the record of its [`progress`], and does not serve them.

pub(super) mod progress;

use std::path::PathBuf;

use client::{Client, Reason};
use coordination::Connect;
use transfer::{Input, Options};

use self::progress::{Progress, Record};
use super::losses::Losses;
use super::pipeline::Import;
use super::write::Existing;
use super::{mappings, tables};
use crate::failure::Failure;

/// The value of `--interrupted-seed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum InterruptedSeed {
    /// Delete its tables
    Delete,
    /// Serve its tables as they are
    Keep,
}

/// The seed of a start.
pub(crate) struct Seed {
    /// Empty without `--seed`.
    pub(crate) paths: Vec<PathBuf>,
    pub(crate) parameters: Vec<String>,
    pub(crate) skips_invalid_items: bool,
    pub(crate) if_interrupted: Option<InterruptedSeed>,
}

impl Seed {
    /// Deals with an interrupted seed, and imports the files unless the database has tables. Every
    /// start calls it, also one without files.
    pub(crate) async fn run(&self, client: &Client, store: &dyn Connect) -> Result<(), Failure> {
        let mut progress = Progress::open(store).await?;
        let result = self.run_with(client, &mut progress).await;
        progress.close().await;
        result
    }

    async fn run_with(&self, client: &Client, progress: &mut Progress) -> Result<(), Failure> {
        let parameters = super::parameters(&self.parameters)?;
        let has_files = !self.paths.is_empty();
        let decision = (progress.record()).map(|record| decide(record, self.if_interrupted));
        let replaces_seed = decision.transpose()? == Some(InterruptedSeed::Delete);
        if replaces_seed {
            let names = progress.tables().join(", ");
            tracing::info!("an earlier --seed was interrupted: deleting its tables {names}");
            discard(client, progress).await?;
            // A client may create such a table now. The record stays, because a seed is due.
            progress.retain(|_| false).await?;
        }
        if !has_files {
            return progress.clear().await;
        }
        if !replaces_seed && !client.list_tables().await?.tables.is_empty() {
            tracing::info!("--seed is ignored, because the database has tables");
            return progress.clear().await;
        }
        let options = Options {
            names_from_files: true,
            parameters,
            skips_invalid_items: self.skips_invalid_items,
            ..Options::default()
        };
        let Err(mut failure) = import(client, &self.paths, options, progress).await else {
            return progress.clear().await;
        };
        if failure.reason == Reason::TableNotFound.as_str() {
            failure = failure.with_advice("a seed must define each table before its items");
        }
        // If this fails too, the record stays for the next start.
        if discard(client, progress).await.is_ok() {
            let _ = progress.clear().await;
        }
        Err(failure)
    }
}

/// What becomes of the tables of an interrupted seed. The user must say it: gRPC, the console and
/// other routers serve during a seed, so the tables may have writes of clients.
fn decide(record: &Record, chosen: Option<InterruptedSeed>) -> Result<InterruptedSeed, Failure> {
    match chosen {
        Some(chosen) => Ok(chosen),
        None if record.tables.is_empty() || mutant!(SeedDeletesWrites) => {
            Ok(InterruptedSeed::Delete)
        }
        None if mutant!(InterruptedSeedServes) => Ok(InterruptedSeed::Keep),
        None => Err(Failure::usage(format!(
            "an earlier seed has not finished, and left these tables incomplete: {}; if it no \
             longer runs, add `--interrupted-seed delete` or `--interrupted-seed keep`",
            record.tables.join(", ")
        ))),
    }
}

async fn import(
    client: &Client,
    paths: &[PathBuf],
    options: Options,
    progress: &mut Progress,
) -> Result<(), Failure> {
    let input = Input::find(paths).map_err(|error| Failure::usage(error.message))?;
    let mut import = Import::new(client, false);
    import.seed = Some(progress);
    // Another item can only be a client's, because only the last item of each key is written.
    import.existing = Existing::Keep;
    import.losses = Losses::of_start(&options, paths);
    import.run(input, options, &|_| {}).await?;
    for warning in &import.warnings {
        tracing::warn!("--seed: {}", warning.escape_debug());
    }
    for (name, table) in import.tables.iter().filter(|it| it.1.skipped > 0) {
        let items = super::count(table.skipped);
        tracing::warn!("--seed has skipped {items} of table {name}: clients have written first");
    }
    tracing::info!("--seed has imported {}", super::count(import.items()));
    Ok(())
}

/// Deletes the tables in the record, with their triggers. It is safe to repeat.
async fn discard(client: &Client, progress: &Progress) -> Result<(), Failure> {
    for table in progress.tables() {
        let described = match tables::describe(client, table).await {
            Err(failure) if tables::is_absent(&failure) => continue,
            described => described?,
        };
        if let Some(stream) = described["LatestStreamArn"].as_str() {
            mappings::delete_all(client, stream).await?;
        }
        match tables::delete(client, table).await {
            // The cluster has finished a deletion that an earlier start began.
            Err(failure) if failure.reason == Reason::TableNotFound.as_str() => {}
            deleted => deleted?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use mutants::{Mutant, is_noticed};

    use super::InterruptedSeed::{Delete, Keep};
    use super::*;

    #[test]
    fn an_interrupted_seed_is_neither_served_nor_deleted_with_writes_of_clients() {
        for (tables, unasked) in [(vec!["people".to_owned()], None), (vec![], Some(Delete))] {
            let record = Record { tables };
            let decided = |chosen| decide(&record, chosen).ok();
            assert_eq!(decided(None), unasked);
            assert_eq!(decided(Some(Keep)), Some(Keep));
            assert_eq!(decided(Some(Delete)), Some(Delete));
        }
    }

    #[test]
    fn the_mutants_are_noticed() {
        let test = an_interrupted_seed_is_neither_served_nor_deleted_with_writes_of_clients;
        assert!(is_noticed(Mutant("InterruptedSeedServes"), test));
        assert!(is_noticed(Mutant("SeedDeletesWrites"), test));
    }
}
