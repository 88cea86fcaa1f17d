//! The time-outs that the templates of a seed give their functions.
//!
//! They are read at each start, because the database does not store them. That happens before the
//! routers start, whose functions never change.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use transfer::{Application, Definition, Input, Item, Options, Place, Schema, Sink};

/// The longest time-out for each name of a function.
pub(crate) type Timeouts = BTreeMap<String, Duration>;

/// Leaves all errors and warnings to the import of the seed.
pub(crate) fn of_seed(paths: &[PathBuf], parameters: &[String]) -> Timeouts {
    let mut found = Found::default();
    if let Some((input, options)) = seed_input(paths, parameters) {
        drop(input.read(&options, &mut found));
    }
    found.0
}

/// The files of a seed that can be read beside its import. `None` if there are none.
pub(super) fn seed_input(paths: &[PathBuf], parameters: &[String]) -> Option<(Input, Options)> {
    // A pipe can be read only once.
    let paths = paths.iter().filter(|it| it.is_file() || it.is_dir());
    let paths: Vec<_> = paths.filter(|it| it.as_os_str() != "-").cloned().collect();
    let pairs = parameters.iter().filter_map(|it| it.split_once('='));
    let options = Options {
        names_from_files: true,
        parameters: pairs.map(|it| (it.0.to_owned(), it.1.to_owned())).collect(),
        ..Options::default()
    };
    if paths.is_empty() {
        return None;
    }
    Some((Input::find(&paths).ok()?, options))
}

/// Templates come first, so it ends the reading at anything else.
#[derive(Default)]
struct Found(Timeouts);

impl Sink for Found {
    fn application(&mut self, application: Application) -> Result<(), String> {
        for trigger in application.triggers {
            let ids = trigger
                .function_names
                .iter()
                .chain(&trigger.construct_names.own);
            for name in ids.filter_map(|it| triggers::function_name(it)) {
                let longest = self.0.entry(name).or_default();
                *longest = trigger.timeout.unwrap_or_default().max(*longest);
            }
        }
        Ok(())
    }

    fn define(&mut self, _: &str, _: Definition, _: Place) -> Result<(), String> {
        Err(String::new())
    }

    fn item(&mut self, _: &str, _: Item, _: Place) -> Result<(), String> {
        Err(String::new())
    }

    fn schema(&mut self, _: &str) -> Result<Schema, String> {
        Err(String::new())
    }

    fn warn(&mut self, _: String) {}
}
