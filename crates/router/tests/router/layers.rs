//! Keeps the router's layers: each folder of `src` uses only itself and those below it.

use std::fs;
use std::path::{Path, PathBuf};

/// From the bottom up.
const LAYERS: [&str; 3] = ["core", "work", "front"];
/// The files that put the layers together.
const ASSEMBLY: [&str; 4] = ["bench_support", "lib", "registration", "router"];

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|it| files(&it.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// The lines that reach beyond the `allowed` layers. `depth` is the number of modules above the
/// file's code. Comments may link to anything.
fn upward<'a>(code: &'a str, depth: usize, allowed: &[&str]) -> Vec<&'a str> {
    let is_allowed = |path: &str| {
        allowed
            .iter()
            .any(|it| path.starts_with(&format!("{it}::")))
    };
    let roots = ["crate::".to_owned(), "super::".repeat(depth)];
    let is_upward = |line: &&str| {
        let mut paths = roots.iter().flat_map(|root| line.split(root).skip(1));
        !line.trim_start().starts_with("//") && !paths.all(is_allowed)
    };
    code.lines().filter(is_upward).collect()
}

#[test]
fn no_layer_uses_one_above_it() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut found = Vec::new();
    for file in files(&source) {
        let module = file.strip_prefix(&source).unwrap().with_extension("");
        let top = module.iter().next().unwrap().to_str().unwrap();
        let Some(layer) = LAYERS.iter().position(|it| *it == top) else {
            assert!(ASSEMBLY.contains(&top), "{top} belongs into a layer");
            continue;
        };
        let code = fs::read_to_string(&file).unwrap();
        let lines = upward(&code, module.iter().count(), &LAYERS[..=layer]);
        found.extend(lines.iter().map(|it| format!("{}: {it}", file.display())));
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn every_way_upwards_is_noticed() {
    let fine = "//! [a](crate::work)\nuse crate::core::admin;\nuse super::admin;";
    assert_eq!(upward(fine, 2, &["core"]), [""; 0]);
    for line in [
        "use crate::work::triggers;",
        "use crate::{core::admin, work};",
        "use crate::RouterService;",
        "let service = super::super::front::dynamodb::Service::new();",
    ] {
        assert_eq!(upward(line, 2, &["core"]), [line]);
    }
}
