//! Checks that the documents match the code and the files.

use std::fs;
use std::path::Path;

use crate::checkout::{files, root};

/// The targets of Markdown links to files.
fn links(text: &str) -> Vec<&str> {
    let targets = text.split("](").skip(1);
    let targets = targets.filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains("://")).collect()
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(text: &str) -> Vec<String> {
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let mut words = heading.trim_start_matches('#').trim().to_lowercase();
        words.retain(|letter| letter.is_alphanumeric() || " -_".contains(letter));
        words.replace(' ', "-")
    };
    headings.map(anchor).collect()
}

/// The paths of pages in any text, such as a message or a comment.
fn mentions(text: &str) -> Vec<&str> {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && !"/._-#".contains(it));
    let words = words.map(|it| it.trim_matches(['.', '/']));
    words
        .filter(|it| it.starts_with("docs/") && it.contains(".md"))
        .collect()
}

fn leads_somewhere(document: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => document.to_owned(),
        _ => document.with_file_name(file),
    };
    let has_anchor = |text: String| anchors(&text).iter().any(|it| it == anchor);
    target.exists() && (anchor.is_empty() || fs::read_to_string(target).is_ok_and(has_anchor))
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let (mut documents, mut broken) = (Vec::new(), Vec::new());
    files(&root(), ".md", &mut documents);
    assert!(documents.len() > 10, "{documents:?}");
    for document in documents {
        let text = fs::read_to_string(&document).unwrap();
        let links = links(&text).into_iter();
        let links = links.filter(|it| !leads_somewhere(&document, it));
        broken.extend(links.map(|it| format!("{}: {it}", document.display())));
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn every_page_that_a_message_a_help_text_or_a_comment_names_exists() {
    let (mut all, mut broken, mut count) = (Vec::new(), Vec::new(), 0);
    for directory in ["", ".cargo", ".ci", ".github"] {
        files(&root().join(directory), "", &mut all);
    }
    for file in all {
        // Pictures and archives are no text.
        for page in mentions(&fs::read_to_string(&file).unwrap_or_default()) {
            count += 1;
            if !leads_somewhere(&root().join("README.md"), page) {
                broken.push(format!("{}: {page}", file.display()));
            }
        }
    }
    assert!(count > 50 && broken.is_empty(), "{count}: {broken:#?}");
}

#[test]
fn the_book_has_every_page_under_its_title() {
    let docs = root().join("docs");
    let mut pages = Vec::new();
    let contents = fs::read_to_string(docs.join("SUMMARY.md")).unwrap();
    files(&docs, ".md", &mut pages);
    pages.retain(|it| !it.ends_with("SUMMARY.md"));
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let (title, _) = text.split_once("\n\n").unwrap();
        let path = page.strip_prefix(&docs).unwrap().display();
        let entry = format!("[{}]({path})", title.trim_start_matches("# "));
        assert!(contents.contains(&entry), "SUMMARY.md lacks {entry}");
    }
}

#[test]
fn every_test_that_the_requirements_name_exists() {
    let table = fs::read_to_string(root().join("docs/internals/requirements.md")).unwrap();
    let quoted = table.split('`').skip(1).step_by(2);
    let names = quoted.filter(|word| word.matches('_').count() >= 3 && !word.contains(['/', ':']));
    let mut sources = Vec::new();
    files(&root().join("crates"), ".rs", &mut sources);
    let sources: String = sources
        .iter()
        .map(|path| fs::read_to_string(path).unwrap())
        .collect();
    let mut count = 0;
    for name in names {
        assert!(sources.contains(&format!("fn {name}(")), "no test `{name}`");
        count += 1;
    }
    assert!(count > 20, "only {count} tests are named");
}

#[test]
fn links_and_anchors_are_found() {
    let page = "# A shard's `read_mode`, step-wise\n```sh\n# a comment\n```\n## 2. Keys\n";
    assert_eq!(anchors(page), ["a-shards-read_mode-step-wise", "2-keys"]);
    let text = "see [a](x/a.md), [b](https://example.org/b) and [c](c.md#d)";
    assert_eq!(links(text), ["x/a.md", "c.md#d"]);
    let message = "See docs/SUMMARY.md#start. Or https://example.org/docs/b.md";
    assert_eq!(mentions(message), ["docs/SUMMARY.md#start"]);
}
