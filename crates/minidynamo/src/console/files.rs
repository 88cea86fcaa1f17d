//! The page's files, which are a part of the binary.

use std::path::Path;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;

macro_rules! embed {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../console/", $name)))),*]
    };
}

/// Names and contents.
const FILES: &[(&str, &str)] = embed![
    "api.js",
    "changes/differences.js",
    "changes/excerpts.js",
    "changes/images.js",
    "changes/job.js",
    "changes/list.js",
    "changes/row.js",
    "changes/undo.js",
    "chart.js",
    "clipboard.js",
    "console.css",
    "contact.js",
    "controls.js",
    "dialogs.js",
    "dom.js",
    "exact.js",
    "format.js",
    "icon.svg",
    "import/choices.js",
    "import/dialog.js",
    "import/file.js",
    "index.html",
    "items/batches.js",
    "items/code.js",
    "items/columns.js",
    "items/conditions.js",
    "items/download.js",
    "items/editor.js",
    "items/grid.js",
    "items/nested.js",
    "items/overflow.js",
    "items/plain.js",
    "items/requests.js",
    "items/sample.js",
    "items/search.js",
    "items/selection.js",
    "items/values.js",
    "main.js",
    "metrics.js",
    "page.js",
    "patience.js",
    "poll.js",
    "shell.js",
    "storage.js",
    "tables/attributes.js",
    "tables/backups.js",
    "tables/emptying.js",
    "tables/forms.js",
    "tables/histories.js",
    "tables/indexes.js",
    "tables/map.js",
    "tables/presence.js",
    "tables/recovery.js",
    "tables/safeguard.js",
    "tables/settings.js",
    "tables/stream.js",
    "tables/triggers.js",
    "tables/unfinished.js",
    "tables/vectors.js",
    "time.js",
    "views/backups.js",
    "views/calls.js",
    "views/changes.js",
    "views/items.js",
    "views/login.js",
    "views/overview.js",
    "views/partiql.js",
    "views/similar.js",
    "views/stream.js",
    "views/table.js",
    "views/tables.js",
    "views/top.js",
    "work.js",
    "zones.js",
];

pub(super) fn routes() -> Router {
    FILES.iter().fold(Router::new(), |routes, &(name, text)| {
        let (path, kind) = match Path::new(name).extension().and_then(|it| it.to_str()) {
            Some("html") => ("", "text/html; charset=utf-8"),
            Some("css") => (name, "text/css; charset=utf-8"),
            Some("svg") => (name, "image/svg+xml"),
            _ => (name, "text/javascript; charset=utf-8"),
        };
        let file = async move || ([(CONTENT_TYPE, kind)], text);
        routes.route(&format!("/{path}"), get(file))
    })
}
