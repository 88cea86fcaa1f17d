//! The settings that all routers of a cluster should share.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::size::Size;
use crate::{duration, moment};

const UNSET: &str = "not set";

/// Their values by their flags, for `status`. Those that are not set are there too.
///
/// Functions have only their names, because their addresses may hold secrets, and may differ.
pub(crate) fn of(options: &router::Options) -> BTreeMap<String, String> {
    let policy = options.backup_policy;
    let functions = options.functions.as_deref();
    let has_endpoint = functions.is_some_and(router::Functions::has_all_names);
    let mut settings = vec![
        (
            "--backup-accept-plain-until",
            options
                .accept_plain_until
                .map_or_else(|| UNSET.to_owned(), moment::format),
        ),
        ("--backup-every", period(policy.every_millis)),
        ("--backup-keep", period(policy.keep_millis)),
        ("--backup-recovery-days", number(policy.recovery_days)),
        (
            "--export-buckets",
            list(options.export_buckets.keys().cloned().collect()),
        ),
        (
            "--function",
            list(functions.map_or_default(router::Functions::names)),
        ),
        (
            "--lambda-endpoint",
            if has_endpoint { "set" } else { UNSET }.to_owned(),
        ),
        (
            "--replace-after",
            duration::format(options.timing.replace_after),
        ),
        ("--split-load", options.split_by_load.units.to_string()),
        (
            "--split-load-after",
            duration::format(options.split_by_load.after),
        ),
        ("--split-size", Size(options.split_bytes).to_string()),
        (
            "--stream-shard-age",
            duration::format(options.stream_shard_age),
        ),
    ];
    if let Some(dynamodb) = &options.dynamodb {
        settings.extend([
            ("--default-replicas", number(dynamodb.default_replicas)),
            ("--default-shards", number(dynamodb.default_shards)),
            ("--encrypted-disks", dynamodb.encrypted_disks.to_string()),
            (
                "--eventual-as-strong",
                dynamodb.eventual_as_strong.to_string(),
            ),
        ]);
    }
    let owned = |(flag, value): (&str, String)| (flag.to_owned(), value);
    settings.into_iter().map(owned).collect()
}

fn period(millis: Option<u64>) -> String {
    let period = millis.map(Duration::from_millis);
    period.map_or_else(|| UNSET.to_owned(), duration::format)
}

fn number(value: Option<u32>) -> String {
    value.map_or_else(|| UNSET.to_owned(), |it| it.to_string())
}

fn list(mut names: Vec<String>) -> String {
    if names.is_empty() {
        return UNSET.to_owned();
    }
    names.sort();
    names.join(",")
}
