//! The damage that a data node has found in its files.

use std::num::NonZeroU64;

use api::v1;
use serde::Serialize;

/// See [`v1::FileChecks`] for the fields. A time is null until it has come.
#[derive(Serialize)]
pub(super) struct FileChecks<'a> {
    checked_at_millis: Option<NonZeroU64>,
    found: u64,
    findings: Vec<Finding<'a>>,
    wrong_replicas: Vec<WrongReplica<'a>>,
    content_checks: u64,
    wrong_found: u64,
}

#[derive(Serialize)]
struct WrongReplica<'a> {
    table: &'a str,
    shard: u32,
    detail: &'a str,
    found_at_millis: u64,
    withdrawn: bool,
}

#[derive(Serialize)]
struct Finding<'a> {
    file: &'a str,
    detail: &'a str,
    found_at_millis: u64,
    repaired_at_millis: Option<NonZeroU64>,
    replicas: Vec<Replica<'a>>,
    prevents_start: bool,
}

#[derive(Serialize)]
struct Replica<'a> {
    table: &'a str,
    shard: u32,
    repaired: bool,
}

impl<'a> From<&'a v1::FileChecks> for FileChecks<'a> {
    fn from(checks: &'a v1::FileChecks) -> Self {
        let replica = |it: &'a v1::DamagedReplica| Replica {
            table: &it.table,
            shard: it.shard,
            repaired: it.repaired,
        };
        let findings = checks.findings.iter().map(|it| Finding {
            file: &it.file,
            detail: &it.detail,
            found_at_millis: it.found_at_millis,
            repaired_at_millis: NonZeroU64::new(it.repaired_at_millis),
            replicas: it.replicas.iter().map(replica).collect(),
            prevents_start: it.prevents_start,
        });
        let wrong = checks.wrong_replicas.iter().map(|it| WrongReplica {
            table: &it.table,
            shard: it.shard,
            detail: &it.detail,
            found_at_millis: it.found_at_millis,
            withdrawn: it.withdrawn,
        });
        Self {
            checked_at_millis: NonZeroU64::new(checks.checked_at_millis),
            found: checks.found,
            findings: findings.collect(),
            wrong_replicas: wrong.collect(),
            content_checks: checks.content_checks,
            wrong_found: checks.wrong_found,
        }
    }
}
