//! Keeps the layers of the router and its core, and of the data node, its worker and its upkeep: none
//! names a module above it.

use std::fs;
use std::path::{Path, PathBuf};

use crate::checkout;

/// The modules in one folder.
struct Layers {
    /// Relative to the checkout.
    folder: &'static str,
    /// The folder's path in code.
    root: &'static str,
    /// The modules of each layer, from the bottom up.
    modules: &'static [&'static [&'static str]],
    /// The modules that put the layers together, as paths below the folder.
    assembly: &'static [&'static str],
}

const ROUTER: Layers = Layers {
    folder: "crates/router/src",
    root: "crate::",
    modules: &[&["core"], &["work"], &["front"]],
    assembly: &["bench_support", "lib", "registration", "router"],
};

const CORE: Layers = Layers {
    folder: "crates/router/src/core",
    root: "crate::core::",
    modules: &[
        &["timing"],
        &["backoff"],
        &["functions"],
        &["leaders"],
        &["recent"],
        &["health"],
        &["metrics"],
        &["responses"],
        &["nearest"],
        &["busy_keys"],
        &["own_writes"],
        &["fresh_index"],
        &["access"],
        &["backup_keys"],
        &["protection"],
        &["division"],
        &["reporter"],
        &["directory"],
        &["session"],
        &["data_nodes"],
        &["serving"],
        &["placement"],
        &["activity"],
        &["options"],
        &["visit"],
        &["admin"],
        &["background"],
        &["tables"],
        &["transaction"],
        &["cluster"],
        &["database"],
    ],
    assembly: &[],
};

const WORKER: Layers = Layers {
    folder: "crates/datanode/src/worker",
    root: "crate::worker::",
    modules: &[
        &["input", "log_budget", "log_size", "output", "status"],
        // Parts of the state.
        &[
            "absences",
            "clock",
            "disks",
            "freshness",
            "levels",
            "preferred_leader",
            "probation",
            "relied",
            "throttle",
            "transfers",
        ],
        &["group"],
        &["state"],
        // The steps of a turn.
        &[
            "at_least",
            "checkpoints",
            "compaction",
            "damage",
            "effects",
            "flush",
            "lagging",
            "leadership",
            "members",
            "quiesce",
            "requests",
            "snapshots",
            "succession",
            "witness",
        ],
    ],
    assembly: &["tests"],
};

const DATA_NODE: Layers = Layers {
    folder: "crates/datanode/src",
    root: "crate::",
    modules: &[
        // The decisions, with the operations and messages that they are about.
        &[
            "admission",
            "failure",
            "operation",
            "tuning",
            "wire",
            "worker",
        ],
        &[
            "damage",
            "erasure",
            "read_error",
            "stalls",
            "stream_reads",
            "tables",
            "work_meter",
        ],
        &["board"],
        &["splits"],
        &["searches"],
        &["replica_readers"],
        &["upkeep"],
    ],
    assembly: &[
        "applier",
        "content",
        "device",
        "disk_use",
        "forward",
        "health",
        "lib",
        "log_writer",
        "metrics",
        "node",
        "options",
        "peers",
        "quarantine",
        "runtime",
        "scope",
        "senders",
        "service",
        "settings",
        "snapshot",
        "survivor",
        "tasks",
        "testing",
        "worker/tests",
    ],
};

const UPKEEP: Layers = Layers {
    folder: "crates/datanode/src/upkeep",
    root: "crate::upkeep::",
    modules: &[
        &["links"],
        &["census", "feed", "inspection", "roll"],
        &["settle"],
        &["expiry"],
    ],
    assembly: &[],
};

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|it| files(&it.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// The lines that reach into `root` beyond the `allowed` modules. The file's code is `depth` modules
/// below `root`. Comments may link to anything.
fn upward<'a>(code: &'a str, root: &str, depth: usize, allowed: &[&str]) -> Vec<&'a str> {
    let is_allowed = |path: &str| {
        // The second form ends a visibility, as in `pub(in crate::upkeep)`.
        let begins_with = |module| [format!("{module}::"), format!("{module})")];
        let mut beginnings = allowed.iter().flat_map(begins_with);
        // After `use crate::core;`, the check of that folder would not see the paths into it.
        let whole_module = path.strip_suffix(';').filter(|_| root != "crate::");
        beginnings.any(|it| path.starts_with(&it))
            || whole_module.is_some_and(|it| allowed.contains(&it))
    };
    let mut in_tests = false;
    let is_upward = |line: &&str| {
        let begins_tests = ["mod tests {", "pub(crate) mod tests {"].contains(line);
        in_tests = begins_tests || (in_tests && *line != "}");
        let parents = "super::".repeat(depth + usize::from(in_tests));
        let roots = [root.to_owned(), parents];
        let mut paths = roots.iter().flat_map(|root| line.split(root).skip(1));
        !line.trim_start().starts_with("//") && !paths.all(is_allowed)
    };
    code.lines().filter(is_upward).collect()
}

fn check(layers: &Layers) {
    let source = checkout::root().join(layers.folder);
    let mut found = Vec::new();
    for file in files(&source) {
        let module = file.strip_prefix(&source).unwrap().with_extension("");
        if layers.assembly.iter().any(|it| module.starts_with(it)) {
            continue;
        }
        let top = module.iter().next().unwrap().to_str().unwrap();
        let layer = layers.modules.iter().position(|it| it.contains(&top));
        let layer = layer.unwrap_or_else(|| panic!("{top} belongs into a layer"));
        let code = fs::read_to_string(&file).unwrap();
        let allowed = layers.modules[..=layer].concat();
        let lines = upward(&code, layers.root, module.iter().count(), &allowed);
        found.extend(lines.iter().map(|it| format!("{}: {it}", file.display())));
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn no_layer_of_the_router_uses_one_above_it() {
    check(&ROUTER);
}

#[test]
fn the_modules_of_the_routers_core_form_no_circle() {
    let shared_layer = CORE.modules.iter().find(|it| it.len() > 1);
    assert_eq!(
        shared_layer, None,
        "modules of one layer could use each other"
    );
    check(&CORE);
}

#[test]
fn no_layer_of_the_worker_uses_one_above_it() {
    check(&WORKER);
}

#[test]
fn no_layer_of_the_data_node_uses_one_above_it() {
    check(&DATA_NODE);
}

#[test]
fn no_layer_of_the_upkeep_uses_one_above_it() {
    check(&UPKEEP);
}

#[test]
fn inline_tests_are_one_module_deeper() {
    let code = "mod tests {\nuse super::*;\nuse super::super::state;\n}\nuse super::Worker;";
    let found = upward(code, WORKER.root, 1, &["group"]);
    assert_eq!(found, ["use super::super::state;", "use super::Worker;"]);
}

#[test]
fn a_module_may_be_imported_whole_only_from_below() {
    let code = "use crate::core::timing;\nuse crate::core::database;";
    let found = upward(code, CORE.root, 1, &["timing"]);
    assert_eq!(found, ["use crate::core::database;"]);
}

#[test]
fn every_way_upwards_is_noticed() {
    let fine = "//! [a](crate::work)\nuse crate::core::admin;\nuse super::admin;";
    assert_eq!(upward(fine, ROUTER.root, 2, &["core"]), [""; 0]);
    for line in [
        "use crate::work::triggers;",
        "use crate::{core::admin, work};",
        "use crate::core;",
        "use crate::RouterService;",
        "let service = super::super::front::dynamodb::Service::new();",
    ] {
        assert_eq!(upward(line, ROUTER.root, 2, &["core"]), [line]);
    }
}
