//! Generates the pages of `docs/reference` that come from the code.

mod commands;
mod errors;
mod monitoring;
mod settings;

use std::fs;

use crate::checkout::root;

/// Fails if `docs/reference/PAGE` is stale, and writes the new page, which only has to be committed.
///
/// `source` completes the sentence "This page is generated from".
pub(crate) fn check_page(page: &str, title: &str, source: &str, body: &str) {
    let path = root().join("docs/reference").join(page);
    let body = body.trim();
    let right = format!("# {title}\n\nThis page is generated from {source}.\n\n{body}\n");
    let is_current = fs::read_to_string(&path).is_ok_and(|it| it == right);
    if !is_current {
        fs::write(&path, right).unwrap();
    }
    assert!(
        is_current,
        "docs/reference/{page} was out of date and is written anew: commit it"
    );
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// Turns plain text, which may have `code`, into Markdown.
fn markdown(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(n, part)| match n % 2 {
        0 => part
            .split_inclusive([' ', '\n', '('])
            .map(mark_word)
            .collect(),
        _ => format!("`{part}`"),
    });
    parts.collect()
}

/// The path of a page becomes a link. Flags, and words that Markdown would change, become code.
fn mark_word(text: &str) -> String {
    let word = text.trim_end_matches([' ', '\n', '.', ',', ':', ';', '(', ')']);
    let end = &text[word.len()..];
    if let Some(page) = word.strip_prefix("docs/") {
        let name = page.split(['/', '.']).nth(1).unwrap().replace('-', " ");
        format!(
            "[{}](../{page}){end}",
            name.replace("zookeeper", "ZooKeeper")
        )
    } else if word.starts_with('-') || word.contains(['<', '>', '=', '*', '[', '\\', '_', '/']) {
        format!("`{word}`{end}")
    } else {
        text.to_owned()
    }
}

/// A table's row, from cells of plain text.
fn row(cells: &[&str]) -> String {
    let cells = cells.iter().map(|it| markdown(it).replace('|', "\\|"));
    format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "))
}

#[test]
fn plain_text_stays_text_in_a_table() {
    assert_eq!(
        row(&["`<A|B>`", "<X> (--to), see docs/guides/second-site.md."]),
        "| `<A\\|B>` | `<X>` (`--to`), see [second site](../guides/second-site.md). |\n"
    );
}
