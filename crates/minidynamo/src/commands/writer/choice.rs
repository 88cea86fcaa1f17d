//! Which paths of a line the writer takes: those that the flags choose, or else the line's own.

use std::collections::BTreeSet;

use dynamodb::replace::paths;
use items::{KeySchema, Path};

use super::change::Change;
use super::fold::Comparison;
use super::shown;
use crate::failure::Failure;

#[derive(Debug, Default, clap::Args)]
#[group(multiple = false)]
pub(super) struct ChoiceFlags {
    /// Compare and write only this attribute, or this member of a map, like address.city. May be repeated
    #[arg(long = "attribute", value_name = "PATH")]
    pub(super) attributes: Vec<String>,
    /// Compare and write only the attributes and members in which a line's images differ
    #[arg(long)]
    pub(super) all_attributes: bool,
    /// Compare and write whole items
    #[arg(long)]
    pub(super) whole_items: bool,
}

pub(super) enum Choice {
    /// The paths in each line's `Metadata`, or else the whole item.
    OfLines,
    WholeItems,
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
    pub(super) fn new(flags: &ChoiceFlags, schema: &KeySchema) -> Result<Self, Failure> {
        let named = &flags.attributes;
        if flags.whole_items {
            return Ok(Self::WholeItems);
        } else if flags.all_attributes {
            return Ok(Self::All);
        } else if named.is_empty() {
            return Ok(Self::OfLines);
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

    pub(super) fn comparison(&self) -> Comparison {
        match self {
            Self::OfLines | Self::WholeItems => Comparison::Whole,
            Self::All => Comparison::AllPaths,
            Self::Named { .. } => Comparison::NamedPaths,
        }
    }

    /// Notes the named paths that differ in a line, although folding may hide them.
    pub(super) fn see(&mut self, change: &Change) {
        if let Self::Named { paths, unused } = self
            && !unused.is_empty()
        {
            let differing = change.differing(paths);
            unused.retain(|it| !differing.contains(it));
        }
    }

    /// Sets the line's paths. Returns `false` if none of the chosen ones differs.
    pub(super) fn choose(&mut self, change: &mut Change) -> Result<bool, String> {
        self.see(change);
        let chosen = match (self, &change.paths) {
            (Self::OfLines, None) => return Ok(true),
            (Self::WholeItems, _) => {
                change.choose_whole_item();
                return Ok(true);
            }
            _ if change.is_blind() => {
                return Err("without old images, only whole items can be written".to_owned());
            }
            (Self::OfLines, Some(own)) => change.differing(own),
            (Self::All, _) if !change.is_update() => {
                change.choose_whole_item();
                return Ok(true);
            }
            (Self::All, _) => change.differences(),
            (Self::Named { paths, .. }, _) => change.differing(paths),
        };
        let has_any = !chosen.is_empty();
        change.paths = Some(paths::outermost(chosen));
        Ok(has_any)
    }

    /// Fails if a named path has differed in no line. `changed` lists the attributes that have.
    pub(super) fn refuse_unused(&self, changed: Option<String>) -> Result<(), Failure> {
        let Self::Named { unused, .. } = self else {
            return Ok(());
        };
        let Some(path) = unused.first() else {
            return Ok(());
        };
        let known = match changed {
            None => "no line updates an item".to_owned(),
            Some(changed) => format!("check its spelling: the lines change {changed}"),
        };
        Err(Failure::usage(format!(
            "--attribute {} differs in no line: {known}",
            shown(&paths::text(path))
        )))
    }
}
