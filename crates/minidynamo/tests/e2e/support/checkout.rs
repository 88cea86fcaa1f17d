//! Finds the checkout and the binary under test.
//!
//! Cargo and `scripts/test` name both when they start a test. Checkouts share their test binaries,
//! so a path from the compiler may be that of another one.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("no {name}: run tests with scripts/test"))
}

/// The folder of the crate `minidynamo`.
pub(crate) fn crate_folder() -> &'static Path {
    static FOLDER: LazyLock<String> = LazyLock::new(|| variable("CARGO_MANIFEST_DIR"));
    Path::new(&*FOLDER)
}

pub(crate) fn root() -> PathBuf {
    crate_folder().join("../..")
}

pub(crate) fn binary() -> &'static str {
    static BINARY: LazyLock<String> = LazyLock::new(|| variable("CARGO_BIN_EXE_minidynamo"));
    &BINARY
}
