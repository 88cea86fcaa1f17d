//! Which paths of a line the writer takes: `--attribute`, `--all-attributes`, or the line's own.

use std::collections::BTreeSet;

use dynamodb::replace::paths;
use items::{KeySchema, Path};

use super::change::Change;
use super::shown;
use crate::failure::Failure;

pub(super) enum Choice {
    /// The paths in each line's `Metadata`, or else the whole item.
    OfLines,
    /// Every path in which the images differ.
    All,
    Named {
        paths: Vec<Path>,
        /// Those that have differed in no line so far.
        unused: BTreeSet<Path>,
    },
}

impl Choice {
    /// Reads the flags.
    pub(super) fn new(named: &[String], is_all: bool, schema: &KeySchema) -> Result<Self, Failure> {
        if named.is_empty() {
            return Ok(if is_all { Self::All } else { Self::OfLines });
        }
        let parse = |text: &String| {
            let refused =
                |problem: &str| Failure::usage(format!("--attribute {}: {problem}", shown(text)));
            let path = paths::parse(text).map_err(|error| refused(&error.message))?;
            if schema.attributes().any(|it| it.name == path.attribute) {
                return Err(refused("it is part of the key, which never changes"));
            }
            Ok(path)
        };
        let paths = named.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        let unused = paths.iter().cloned().collect();
        Ok(Self::Named { paths, unused })
    }

    /// Sets the line's paths. Returns `false` if none of the chosen ones differs.
    pub(super) fn choose(&mut self, change: &mut Change) -> Result<bool, String> {
        let chosen = match (self, &change.paths) {
            (Self::OfLines, None) => return Ok(true),
            _ if change.is_blind() => {
                return Err("without old images, only whole items can be written".to_owned());
            }
            (Self::OfLines, Some(own)) => change.differing(own),
            (Self::All, _) if !change.is_update() => return Ok(true),
            (Self::All, _) => change.differences(),
            (Self::Named { paths, unused }, _) => {
                let differing = change.differing(paths);
                unused.retain(|it| !differing.contains(it));
                differing
            }
        };
        let has_any = !chosen.is_empty();
        change.paths = Some(paths::outermost(chosen));
        Ok(has_any)
    }

    /// Fails if a named path has differed in no line. `changed` lists the attributes that have.
    pub(super) fn refuse_unused(&self, changed: &str) -> Result<(), Failure> {
        let Self::Named { unused, .. } = self else {
            return Ok(());
        };
        let Some(path) = unused.first() else {
            return Ok(());
        };
        let known = match changed {
            "" => "no line updates an item".to_owned(),
            changed => format!("check its spelling: the lines change {changed}"),
        };
        Err(Failure::usage(format!(
            "--attribute {} differs in no line: {known}",
            shown(&paths::text(path))
        )))
    }
}
