//! Checks the entries, and that the product's code names the same mutants, independent of features.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use catalogue::{ALL, CaughtBy};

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

/// The names in `mutant!(…)` in the code (not in comments) of all crates.
fn named_in_code() -> BTreeSet<String> {
    let mut files = Vec::new();
    for parent in ["../../crates", "../../tools"] {
        for entry in std::fs::read_dir(parent).unwrap() {
            let entry = entry.unwrap();
            let folder = entry.path().join("src");
            if folder.is_dir() {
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
fn names_are_unique_and_in_kebab_case() {
    let names = ALL.iter().flat_map(|entry| [entry.name, entry.mutant.0]);
    assert_eq!(names.collect::<BTreeSet<_>>().len(), 2 * ALL.len());
    for name in ALL.iter().map(|entry| entry.name) {
        let plain = |c: char| c.is_ascii_lowercase() || c == '-';
        assert!(name.chars().all(plain) && name.len() > 5, "{name}");
    }
}

#[test]
fn each_has_a_sentence_that_is_its_own() {
    let sentences: BTreeSet<_> = ALL.iter().map(|entry| entry.mistake).collect();
    assert_eq!(sentences.len(), ALL.len());
    for entry in ALL {
        assert!(entry.mistake.ends_with('.'), "{entry:?}");
        assert!(!entry.violates.is_empty(), "{entry:?}");
        assert!(!entry.needs.is_empty(), "{entry:?}");
    }
}

#[test]
fn every_mutant_has_a_site_and_every_site_a_mutant() {
    let catalogue = ALL.iter().map(|entry| entry.mutant.to_string());
    assert_eq!(catalogue.collect::<BTreeSet<_>>(), named_in_code());
}

#[test]
fn a_crate_that_must_catch_a_mutant_has_a_test_that_names_it() {
    let crates = Path::new("../../crates");
    for entry in ALL {
        let CaughtBy::Test(name) = entry.caught_by else {
            continue;
        };
        let mut files = Vec::new();
        sources(&crates.join(name), &mut files);
        let mutant = entry.mutant.0;
        let site = format!("mutant!({mutant})");
        let named = files.iter().any(|file| {
            let text = std::fs::read_to_string(file).unwrap();
            text.replace(&site, "").contains(mutant)
        });
        assert!(named, "no test of `{name}` activates {mutant}");
    }
}
