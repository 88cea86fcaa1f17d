//! Tells the crate its level of optimisation, which cargo gives only to build scripts.

fn main() {
    let level = std::env::var("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=BUILT_WITH_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
}
