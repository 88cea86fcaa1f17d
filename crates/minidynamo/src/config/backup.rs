//! Where routers keep backups, and the buckets for `ExportTableToPointInTime` and `ImportTable`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::backup::Store;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[group(id = "backup_settings")]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// Place for backups, the same for all routers: file:///DIR or s3://BUCKET/PREFIX [default:
    /// none, for `dev` and `local` their data directory]
    #[arg(
        id = "backup_store",
        long = "backup-store",
        value_name = "URL",
        env = "MINIDYNAMO_BACKUP_STORE",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// Buckets that clients may export to and import from, with commas: NAME of an S3 bucket,
    /// NAME=file:///DIR or NAME=s3://BUCKET/PREFIX [default: none]
    #[arg(
        long,
        value_name = "BUCKETS",
        value_delimiter = ',',
        env = "MINIDYNAMO_EXPORT_BUCKETS",
        hide_env = true
    )]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub export_buckets: Option<Vec<String>>,
}

/// The stores that the settings name.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stores {
    pub(crate) backups: Option<Arc<dyn Store>>,
    pub(crate) export_buckets: BTreeMap<String, Arc<dyn Store>>,
    pub(crate) export_bucket_urls: BTreeMap<String, String>,
}

impl Settings {
    /// Checks the settings. It makes no request, so the stores may be away.
    pub(crate) fn open(&self) -> Result<Stores, Failure> {
        let backups = self.store.as_deref().map(objects::open).transpose();
        let backups =
            backups.map_err(|error| Failure::usage(format!("--backup-store: {error}")))?;
        let (mut export_buckets, mut export_bucket_urls) = (BTreeMap::new(), BTreeMap::new());
        let refused = |why: String| Failure::usage(format!("--export-buckets: {why}"));
        for entry in self.export_buckets.iter().flatten() {
            let (name, store) = open_bucket(entry).map_err(refused)?;
            if export_buckets.insert(name.to_owned(), store).is_some() {
                return Err(refused(format!("{name} is given twice")));
            }
            let url = match entry.split_once('=') {
                Some((_, url)) => url.trim_end_matches('/').to_owned(),
                None => format!("s3://{name}"),
            };
            export_bucket_urls.insert(name.to_owned(), url);
        }
        Ok(Stores {
            backups,
            export_buckets,
            export_bucket_urls,
        })
    }
}

fn open_bucket(entry: &str) -> Result<(&str, Arc<dyn Store>), String> {
    let (name, url) = match entry.split_once('=') {
        Some((name, url)) => (name, Some(url)),
        None => (entry, None),
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    if name.is_empty() || !name.chars().all(is_allowed) {
        return Err(
            "expected NAME, NAME=file:///DIR or NAME=s3://BUCKET/PREFIX, where NAME has only \
             letters, digits, `.`, `-` and `_`"
                .to_owned(),
        );
    }
    let store = url.map_or_else(|| objects::bucket(name), objects::open);
    Ok((name, store.map_err(|error| format!("{name}: {error}"))?))
}

impl Stores {
    pub(crate) fn give_to(self, options: &mut router::Options) {
        options.backup_store = self.backups;
        options.export_buckets = self.export_buckets;
        options.export_bucket_urls = self.export_bucket_urls;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(buckets: &str) -> Result<Stores, Failure> {
        let settings = Settings {
            store: None,
            export_buckets: Some(buckets.split(',').map(str::to_owned).collect()),
        };
        settings.open()
    }

    #[test]
    fn every_bucket_needs_a_name_of_its_own_and_a_valid_url() {
        let stores = open("a=file:///x=y,b=file:///z/").unwrap();
        let urls = stores.export_bucket_urls.values();
        assert!(urls.eq(["file:///x=y", "file:///z"]));
        assert!(stores.export_buckets.keys().eq(["a", "b"]));
        for (buckets, said) in [
            ("file:///x", "expected NAME"),
            ("=file:///x", "expected NAME"),
            ("a=x", "a: expected file:///DIR"),
            ("a=file:///x,a=file:///y", "a is given twice"),
        ] {
            let failure = open(buckets).unwrap_err();
            assert!(failure.message.contains(said), "{}", failure.message);
        }
    }
}
