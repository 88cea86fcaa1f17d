//! Finds the project's files.

use std::path::{Path, PathBuf};
use std::{env, fs};

pub(crate) fn root() -> PathBuf {
    let own = env::var_os("CARGO_MANIFEST_DIR").expect("cargo or scripts/test runs the tests");
    Path::new(&own).ancestors().nth(2).unwrap().to_owned()
}

/// All files with this ending below a directory.
pub(crate) fn files(directory: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if !["target", "node_modules"].contains(&name.as_str()) && !name.starts_with('.') {
                files(&path, ending, found);
            }
        } else if name.ends_with(ending) {
            found.push(path);
        }
    }
}

/// Checkouts share their test binaries, so a path from the compiler may be that of another one.
#[test]
fn no_path_of_the_checkout_is_compiled_in() {
    let variables = ["CARGO_MANIFEST_", "CARGO_BIN_EXE_"];
    let mut paths = Vec::new();
    files(&root(), ".rs", &mut paths);
    assert!(paths.len() > 100, "{paths:?}");
    paths.retain(|path| {
        let source = fs::read_to_string(path).unwrap();
        let compiles_in = |name| source.contains(&format!("env!(\"{name}"));
        variables.iter().any(compiles_in)
    });
    assert!(
        paths.is_empty(),
        "read cargo's variables with `std::env::var` in {paths:#?}"
    );
}
