//! A client that keeps asking each router for the tables that nobody deletes.
//!
//! It checks `never-missing`: whatever ZooKeeper has lost, no router says that such a table does not
//! exist, leaves it out of a list, or gives its name to a new table. Any other error is allowed.

use std::time::Duration;

use client::{Client, Consistency, Reason};
use futures::future::join_all;

use super::{Worker, Workload};

const INTERVAL: Duration = Duration::from_millis(300);

/// Each has its own loop, because the client library repeats a request until the table is back.
#[derive(Debug, Clone, Copy)]
enum Probe {
    Get,
    Describe,
    List,
    Create,
}

impl Probe {
    async fn misses(self, router: &Client, table: &str) -> bool {
        // DynamoDB's protocol reports both as `ResourceNotFoundException`.
        let is_absence = |error: client::Error| {
            matches!(
                error.reason(),
                Some(Reason::TableNotFound | Reason::TableNotReady)
            )
        };
        match self {
            Self::Get => router
                .get(table, "absent", Consistency::Eventual)
                .await
                .is_err_and(is_absence),
            Self::Describe => router.describe_table(table).await.is_err_and(is_absence),
            Self::List => router.list_tables().await.is_ok_and(|list| {
                let listed = list.tables.iter().map(|it| &it.name);
                !listed.chain(&list.held_names).any(|it| it == table)
            }),
            Self::Create => router.create_table(table, 1, 3).await.is_ok(),
        }
    }
}

impl Worker {
    /// Asks until the run stops it.
    pub async fn audit_presence(self, workload: &Workload) {
        let mut loops = Vec::new();
        for router in &self.each_router {
            for probe in [Probe::Get, Probe::Describe, Probe::List, Probe::Create] {
                loops.push(self.repeat_probe(probe, router, workload));
            }
        }
        join_all(loops).await;
    }

    async fn repeat_probe(&self, probe: Probe, router: &Client, workload: &Workload) {
        while !self.record.stopped() {
            for table in &workload.tables {
                if probe.misses(router, &table.name).await {
                    let what = format!("{probe:?} takes table {} for absent", table.name);
                    return self.record.complain("never-missing", what);
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
