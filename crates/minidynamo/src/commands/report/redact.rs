//! Keeps secrets and items out of a report.
//!
//! The product logs neither. But the errors of functions, imports and `sync` can quote items, and a URL
//! can hold a token. So these are left out, and known secrets are replaced as a second guard.

use std::path::{Path, PathBuf};

use api::v1::StatusResponse;

use crate::folder;

const HIDDEN: &str = "(hidden)";
/// A shorter secret would also match harmless text, which would show what it is.
const SHORTEST_SECRET: usize = 8;
/// Log lines with these words are left out. Libraries log whole requests at the lowest levels.
const MAY_QUOTE_ITEMS: [&str; 9] = [
    "DEBUG",
    "TRACE",
    "::triggers",
    "::functions",
    "::jobs",
    "::import",
    "::sync:",
    " sync::",
    "\"sync::",
];

/// The secrets that this machine knows.
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// Reads files of access keys, the server's file of variables, and the variables of this process.
    pub(super) fn collect(keys: impl Iterator<Item = PathBuf>, environment: &Path) -> Self {
        let mut all = Vec::new();
        for keys in keys.filter_map(|it| folder::keys(&it).ok()) {
            all.extend(keys.iter().map(|it| it.secret().to_owned()));
            all.extend_from_slice(keys.token_secrets());
        }
        let text = folder::read(environment).unwrap_or_default();
        let own: Vec<_> = std::env::vars_os().collect();
        let own = own
            .iter()
            .filter_map(|(name, value)| name.to_str().zip(value.to_str()));
        for (name, value) in text.lines().filter_map(|it| it.split_once('=')).chain(own) {
            if ["KEY", "SECRET", "TOKEN", "PASSWORD", "AUTH"]
                .iter()
                .any(|it| name.contains(it))
            {
                all.extend(
                    value
                        .trim()
                        .trim_matches(['"', '\''])
                        .rsplit(':')
                        .next()
                        .map(str::to_owned),
                );
            }
        }
        all.retain(|it| it.len() >= SHORTEST_SECRET);
        Self(all)
    }

    /// Also hides the users and the queries of URLs.
    pub(super) fn hide(&self, text: &str) -> String {
        let text = self
            .0
            .iter()
            .fold(text.to_owned(), |text, it| text.replace(it, HIDDEN));
        let mut parts = text.split("://");
        let mut hidden = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let end = part.find(|c: char| c.is_whitespace() || "\"\\".contains(c));
            let (url, rest) = part.split_at(end.unwrap_or(part.len()));
            let url = url.split_once('?').map_or(url, |it| it.0);
            hidden.extend(["://", url.rsplit_once('@').map_or(url, |it| it.1), rest]);
        }
        hidden
    }
}

/// The configuration without its comments, its functions and the parameters of its seed.
pub(super) fn settings(text: &str) -> Option<String> {
    let mut file: toml::Table = text.parse().ok()?;
    for (section, settings) in &mut file {
        for (name, value) in settings.as_table_mut()? {
            if section == "functions" || section == "triggers" || name == "parameter" {
                *value = HIDDEN.into();
            }
        }
    }
    toml::to_string(&file).ok()
}

pub(super) fn status(status: &mut StatusResponse) {
    for trigger in status
        .triggers
        .iter_mut()
        .filter(|it| !it.last_error.is_empty())
    {
        HIDDEN.clone_into(&mut trigger.last_error);
    }
}

/// A line without a time continues the one before it, or is the rest of a cut one.
pub(super) fn log(text: &str) -> String {
    let mut is_kept = false;
    let lines = text.split_inclusive('\n').filter(|line| {
        let start = line.trim_start_matches("{\"timestamp\":\"").as_bytes();
        is_kept |= matches!(
            start,
            [b'2', _, _, _, b'-', _, _, b'-', _, _, b'T' | b' ', ..]
        );
        is_kept |= line.starts_with("error: ");
        is_kept &= !MAY_QUOTE_ITEMS.iter().any(|it| line.contains(it));
        is_kept
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_and_what_may_quote_items_are_left_out() {
        let secrets = Secrets(vec!["horse-battery".to_owned()]);
        assert_eq!(
            secrets.hide("a horse-battery \"https://u:p@h/b?t=1\" s3://b/ü"),
            "a (hidden) \"https://h/b\" s3://b/ü"
        );
        let file = "# private\n[server]\nzone = 'a'\n[functions.f]\nurl = 'private'\n[dev]\nparameter = ['private']";
        let shown = settings(file).unwrap();
        assert!(
            shown.contains("zone") && !shown.contains("private"),
            "{shown}"
        );
        let kept = "2027-01-01T00:00:01Z INFO router: fine\n  and more\n";
        let text = format!(
            "cut item\n2027-01-01T00:00:00Z WARN router::work::triggers::run: item\n item\n{kept}"
        );
        assert_eq!(log(&text), kept);
    }
}
