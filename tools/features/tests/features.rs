//! Checks the promise of this crate's manifest.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::process::Command;

/// Each crate that a selection builds, with its features.
fn resolved(selection: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--locked",
            "--prefix=none",
            "--format={p} {f}",
            selection,
        ])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn this_crate_turns_on_the_features_of_the_whole_workspace() {
    let (ours, all) = (resolved("--package=features"), resolved("--workspace"));
    let fewer: Vec<_> = ours.difference(&all).collect();
    assert!(
        fewer.is_empty(),
        "tools/features/Cargo.toml lacks features of {fewer:#?}"
    );
}
