//! No field of a struct literal may take a lock just to read a value.
//!
//! Rust keeps such a guard until the whole statement ends. So the later fields run under a lock that
//! is easy to overlook, and can deadlock. Read the value with `let` first.

use std::fs;
use std::path::Path;

use crate::documents::files;

const GUARDS: [&str; 5] = [
    ".lock()",
    ".read()",
    ".write()",
    ".borrow()",
    ".borrow_and_update()",
];

/// The fields with a temporary guard. It relies on the layout of `rustfmt`.
fn offenders(source: &str) -> Vec<String> {
    let lines: Vec<_> = source.lines().map(str::trim).collect();
    let joined = lines.join("\n").replace("\n.", ".").replace(".await", "");
    let is_name = |it: &str| it.chars().all(|it| it == '_' || it.is_alphanumeric());
    let offends = |line: &&str| {
        line.split_once(": ").is_some_and(|(name, value)| {
            let keeps = |guard| !value.contains('*') && value.ends_with(&format!("{guard},"));
            let takes = |guard| value.contains(guard) && !keeps(guard);
            is_name(name) && GUARDS.into_iter().any(takes)
        })
    };
    joined.lines().filter(offends).map(str::to_owned).collect()
}

#[test]
fn a_temporary_guard_in_a_field_is_found() {
    for (source, offends) in [
        ("  report: self.report.lock().clone(),", true),
        (
            "  differ: self\n    .roster\n    .borrow()\n    .differ(),",
            true,
        ),
        ("  is_idle: !*self.is_busy.borrow(),", true),
        ("  kept: self.life.lock(),", false),
        ("  kept: self.door.write().await,", false),
        ("  let report: Report = self.report.lock().clone();", false),
    ] {
        assert_eq!(offenders(source).len(), usize::from(offends), "{source}");
    }
}

#[test]
fn no_struct_literal_hides_a_lock() {
    let mut paths = Vec::new();
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    for entry in fs::read_dir(crates).unwrap() {
        files(&entry.unwrap().path().join("src"), ".rs", &mut paths);
    }
    assert!(paths.len() > 100, "{paths:?}");
    let mut found = Vec::new();
    for path in paths {
        let fields = offenders(&fs::read_to_string(&path).unwrap());
        found.extend(fields.iter().map(|it| format!("{}: {it}", path.display())));
    }
    assert!(found.is_empty(), "read these with `let` first: {found:#?}");
}
