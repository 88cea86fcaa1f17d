//! Checks that the catalogue and the product's code name the same mutants, independent of features.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use mutants::{CaughtBy, Mutant};

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// The names in `mutant!(…)` in the code (not in comments) of all other crates.
fn named_in_code() -> BTreeSet<String> {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for parent in ["../../crates", "../../tools"] {
        for entry in std::fs::read_dir(own.join(parent)).unwrap() {
            let entry = entry.unwrap();
            let folder = entry.path().join("src");
            if folder.is_dir() && Some(entry.file_name().as_os_str()) != own.file_name() {
                sources(&folder, &mut files);
            }
        }
    }
    let mut named = BTreeSet::new();
    for file in files {
        let text = std::fs::read_to_string(file).unwrap();
        let code = text
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"));
        for line in code {
            for site in line.split("mutant!(").skip(1) {
                named.insert(site.split(')').next().unwrap().to_owned());
            }
        }
    }
    named
}

#[test]
fn every_mutant_has_a_site_and_every_site_a_mutant() {
    let catalogue = Mutant::ALL.iter().map(|mutant| format!("{mutant:?}"));
    assert_eq!(catalogue.collect::<BTreeSet<_>>(), named_in_code());
}

#[test]
fn a_crate_that_must_catch_a_mutant_has_a_test_that_names_it() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates");
    for mutant in Mutant::ALL {
        let CaughtBy::Test(name) = mutant.caught_by() else {
            continue;
        };
        let mut files = Vec::new();
        sources(&crates.join(name), &mut files);
        let (variant, site) = (format!("{mutant:?}"), format!("mutant!({mutant:?})"));
        let named = files.iter().any(|file| {
            let text = std::fs::read_to_string(file).unwrap();
            text.replace(&site, "").contains(&variant) || text.contains(mutant.name())
        });
        assert!(named, "no test of `{name}` activates {mutant}");
    }
}
