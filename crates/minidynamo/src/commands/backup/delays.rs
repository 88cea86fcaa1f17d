//! Finds out from `status` why backups or restores don't advance.

use std::collections::BTreeSet;
use std::time::Duration;

use api::v1::StatusResponse;
use client::Reason;

use crate::commands::Context;
use crate::failure::Failure;

/// Enough for a status that waits for a dead data node.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Remembers which reasons the user has got.
#[derive(Default)]
pub(super) struct Delays {
    told: BTreeSet<String>,
    /// The key may not read the status. Each further attempt would be in the audit log.
    is_denied: bool,
}

impl Delays {
    /// The reasons for these tables that no earlier call has returned.
    pub(super) async fn news(&mut self, context: &Context, tables: &[String]) -> Vec<String> {
        if self.is_denied {
            return Vec::new();
        }
        let status = context.client.with_timeout(STATUS_TIMEOUT).status().await;
        let mut found = match status.map_err(Failure::from) {
            Ok(status) => reasons(&status, tables),
            Err(failure) if failure.reason == Reason::PermissionDenied.as_str() => {
                self.is_denied = true;
                vec![
                    "if this lasts, `minidynamo status` with an operator's key says why".to_owned(),
                ]
            }
            Err(failure) => vec![failure.message],
        };
        found.retain(|reason| self.told.insert(reason.clone()));
        found
    }
}

fn reasons(status: &StatusResponse, tables: &[String]) -> Vec<String> {
    let routers = status
        .routers
        .iter()
        .filter(|it| !it.backup_store_trouble.is_empty());
    let routers = routers.map(|it| format!("router {}: {}", it.address, it.backup_store_trouble));
    let tables = status
        .backups
        .iter()
        .filter(|it| tables.contains(&it.table));
    let all = tables
        .map(|it| it.trouble.clone())
        .chain(routers)
        .chain([status.outdated.clone()]);
    all.filter(|reason| !reason.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use api::v1::{RouterStatus, TableBackups};

    use super::*;

    #[test]
    fn the_reasons_are_those_of_the_tables_and_of_the_routers() {
        let table = |(table, trouble): (&str, &str)| TableBackups {
            table: table.to_owned(),
            trouble: trouble.to_owned(),
            ..TableBackups::default()
        };
        let router = |(address, trouble): (&str, &str)| RouterStatus {
            address: address.to_owned(),
            backup_store_trouble: trouble.to_owned(),
            ..RouterStatus::default()
        };
        let status = StatusResponse {
            backups: [("one", "full"), ("two", ""), ("other", "late")]
                .map(table)
                .into(),
            routers: [("a:1", ""), ("b:1", "no store")].map(router).into(),
            ..StatusResponse::default()
        };
        let found = reasons(&status, &["one", "two"].map(str::to_owned));
        assert_eq!(found, ["full", "router b:1: no store"]);
    }
}
