//! The metrics of damage in a data node's state store.

use api::v1::FileChecks;

use super::exposition::Exposition;

pub(super) fn add(text: &mut Exposition, checks: &FileChecks) {
    text.gauge(
        "minidynamo_store_checked_timestamp_seconds",
        "When the last check of all files of the store ended. 0 if none has.",
        checks.checked_at_millis / 1000,
    );
    text.add(
        "minidynamo_store_findings_total",
        "counter",
        "Damaged files that the store has ever found.",
        &[],
        checks.found,
    );
    text.gauge(
        "minidynamo_store_damaged_files",
        "Damaged files that await their repair.",
        checks.unrepaired().count(),
    );
    text.gauge(
        "minidynamo_damaged_replicas",
        "Replicas that can't read a part of their data, or are withdrawn for wrong content.",
        checks.damaged_shards().len(),
    );
    text.gauge(
        "minidynamo_wrong_replicas",
        "Replicas whose last check of content has failed.",
        checks.wrong_replicas.len(),
    );
    text.add(
        "minidynamo_content_checks_total",
        "counter",
        "Comparisons of a replica's stored items with its running hash.",
        &[],
        checks.content_checks,
    );
    text.add(
        "minidynamo_content_findings_total",
        "counter",
        "Wrong replicas that those comparisons have found.",
        &[],
        checks.wrong_found,
    );
}
