//! Generates the Rust code of the crate `api` from its protobuf files:
//!
//! ```text
//! cargo run -p api-codegen
//! ```
//!
//! Run this after each change to `crates/api/proto`, and commit `crates/api/src/generated`. The
//! generated code is checked in, so that builds of the product need no protobuf compiler. The
//! generator is a separate crate because it must also run while `api` does not compile.

use std::io;
use std::path::PathBuf;

/// The generated files, from the build script.
const FILES: [(&str, &[u8]); 3] = [
    (
        "descriptors.bin",
        include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin")),
    ),
    (
        "minidynamo.internal.v1.rs",
        include_bytes!(concat!(env!("OUT_DIR"), "/minidynamo.internal.v1.rs")),
    ),
    (
        "minidynamo.v1.rs",
        include_bytes!(concat!(env!("OUT_DIR"), "/minidynamo.v1.rs")),
    ),
];

/// The folder of the generated files, in the checkout in which cargo runs this program.
fn checked_in() -> io::Result<PathBuf> {
    let own = std::env::var_os("CARGO_MANIFEST_DIR");
    let own = own.ok_or_else(|| io::Error::other("use `cargo run -p api-codegen`"))?;
    Ok(PathBuf::from(own).join("../../crates/api/src/generated"))
}

fn main() -> io::Result<()> {
    for (name, contents) in FILES {
        std::fs::write(checked_in()?.join(name), contents)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checked_in_code_matches_the_protobuf_files() {
        for (name, contents) in FILES {
            let checked_in = std::fs::read(checked_in().unwrap().join(name)).unwrap();
            assert!(
                checked_in == contents,
                "crates/api/src/generated/{name} is out of date: run `cargo run -p api-codegen`"
            );
        }
    }
}
