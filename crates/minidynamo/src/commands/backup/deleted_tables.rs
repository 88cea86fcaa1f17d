//! Finds the backups of deleted tables, for `backup delete --expired` and `--deleted-table`.
//!
//! The cluster deletes an expired backup once a newer one is sound. A deleted table gets no newer
//! one. A table that exists keeps its expired backups here too, because they may be its only good ones.

use std::collections::BTreeSet;

use api::v1::{ListTablesResponse, TableState};
use client::Reason;
use dynamodb::backup::survey::{Request, Standing};
use serde_json::json;

use super::catalog::{self, Backup};
use crate::commands::Context;
use crate::commands::call::{Call, Operation};
use crate::commands::restore::survey::Survey;
use crate::failure::Failure;

/// The backups of this cluster's deleted tables that have expired by the retention clock.
pub(super) async fn expired(context: &Context) -> Result<Vec<Backup>, Failure> {
    let clock = context.client.advance_retention_clock(None).await?;
    let cluster = context.client.backup_cluster().await?;
    let mut backups = catalog::stored(context, &[], json!({})).await?;
    backups.retain(|it| has_expired(it, &cluster, clock.clock_millis));
    let names: BTreeSet<_> = backups.iter().map(|it| &it.table).collect();
    for name in names {
        // This fails for a table that ZooKeeper has lost, and that may return.
        let request = json!({ "TableName": name });
        match Call::admin(context, Operation::DescribeTable, &request).await {
            Err(failure) if failure.reason != Reason::TableNotFound.as_str() => {
                return Err(failure);
            }
            _ => {}
        }
    }
    let lost = lost_tables(context, &cluster).await?;
    backups.retain(|it| it.table_id.as_ref().is_some_and(|id| !lost.contains(id)));
    of_deleted_tables(backups, &context.client.list_tables().await?)
}

/// The backups and histories of this cluster's deleted tables with this name.
pub(super) async fn with_name(context: &Context, name: &str) -> Result<Vec<Backup>, Failure> {
    let cluster = context.client.backup_cluster().await?;
    let request = json!({ "BackupType": "ALL" });
    let mut backups = catalog::stored(context, &[name.to_owned()], request).await?;
    backups.retain(|it| it.cluster == cluster);
    let listed = context.client.list_tables().await?;
    let mut tables = listed.tables.iter();
    if tables.any(|it| it.name == name && it.state() == TableState::Deleting) {
        return Err(Failure::new(format!(
            "nothing was deleted, because table {name} is still being deleted: try again when it is gone"
        )));
    }
    let backups = of_deleted_tables(backups, &listed)?;
    if !backups.is_empty() && listed.tables.iter().all(|it| it.name != name) {
        let request = json!({ "TableName": name });
        let described = Call::admin(context, Operation::DescribeTable, &request).await;
        check_absent(name, described.err())?;
    }
    Ok(backups)
}

/// Fails unless the `refusal` of `DescribeTable` confirms that a table which the list lacks is gone.
/// A key's policies may allow it to delete a table's backups, while its list omits that table.
fn check_absent(name: &str, refusal: Option<Failure>) -> Result<(), Failure> {
    match refusal {
        Some(failure) if failure.is(Reason::TableNotFound) => Ok(()),
        Some(failure) => Err(failure),
        None => Err(Failure::new(format!(
            "nothing was deleted, because table {name} exists, but the list of tables lacks it: \
             use a key that may list it"
        ))),
    }
}

/// The ids of the tables that ZooKeeper has lost, also if an operator has freed their names.
async fn lost_tables(context: &Context, cluster: &str) -> Result<BTreeSet<String>, Failure> {
    let cluster = cluster.parse().map_err(|_| {
        Failure::new(format!(
            "nothing was deleted, because {cluster:?} is no id of a cluster: check --router"
        ))
    })?;
    let request = Request {
        cluster,
        after: None,
        with_deleted: false,
    };
    lost_in(&Survey::read(context, request, None).await?)
}

fn lost_in(survey: &Survey) -> Result<BTreeSet<String>, Failure> {
    if let Some(damage) = &survey.cluster.damage {
        return Err(Failure::new(format!(
            "nothing was deleted, because the lost tables are unknown ({damage}): try again in a minute"
        )));
    }
    let tables = survey.tables.iter();
    // The catalogue marks a lost table only after a minute, and only if the store takes writes.
    let lost = tables.filter(|it| matches!(it.standing, Standing::Lost | Standing::Listed));
    Ok(lost.map(|it| it.id.to_string()).collect())
}

fn has_expired(backup: &Backup, cluster: &str, now_millis: u64) -> bool {
    backup.cluster == cluster && backup.expiry_millis.is_some_and(|it| it <= now_millis)
}

/// Ids decide, because a new table can have the name of a deleted one.
fn of_deleted_tables(
    mut backups: Vec<Backup>,
    listed: &ListTablesResponse,
) -> Result<Vec<Backup>, Failure> {
    if !listed.outdated.is_empty() {
        return Err(Failure::new(format!(
            "nothing was deleted, because the list of tables is outdated ({}): try again",
            listed.outdated
        )));
    }
    let living: BTreeSet<_> = listed.tables.iter().map(|it| &it.id).collect();
    backups.retain(|it| it.table_id.as_ref().is_some_and(|id| !living.contains(id)));
    Ok(backups)
}

#[cfg(test)]
mod tests {
    use api::v1::TableSummary;
    use dynamodb::backup::survey::Table;
    use model::TableId;

    use super::*;

    #[test]
    fn only_this_clusters_backups_expire_and_only_after_their_time() {
        for (cluster, expiry, expected) in [
            ("own", Some(5), true),
            ("own", Some(6), false),
            ("own", None, false),
            ("lost", Some(5), false),
        ] {
            let details = json!({ "ClusterId": cluster, "BackupExpiryDateTime": expiry });
            assert_eq!(
                has_expired(&Backup::of(&details), "own", 5000),
                expected,
                "{details}"
            );
        }
    }

    #[test]
    fn the_lost_tables_are_known_only_from_a_sound_catalogue() {
        let table = |id, standing| Table {
            id: TableId(id),
            name: None,
            standing,
            backups: Vec::new(),
            slot_millis: None,
            trouble: None,
            triggers: Vec::new(),
        };
        let mut survey = Survey {
            tables: vec![
                table(1, Standing::Deleted),
                table(2, Standing::Lost),
                table(3, Standing::Listed),
            ],
            ..Survey::default()
        };
        assert_eq!(
            lost_in(&survey).unwrap(),
            [2, 3].map(|it| TableId(it).to_string()).into()
        );
        survey.cluster.damage = Some("its checksum is wrong".to_owned());
        assert!(lost_in(&survey).is_err());
    }

    #[test]
    fn a_table_that_the_key_does_not_see_is_not_absent() {
        let refused = |reason| check_absent("orders", Some(Failure::of(reason, "why")));
        assert!(refused(Reason::TableNotFound).is_ok());
        assert!(refused(Reason::PermissionDenied).is_err());
        assert!(check_absent("orders", None).is_err());
    }

    #[test]
    fn a_table_counts_as_deleted_only_if_a_current_list_lacks_its_id() {
        let backup = |path: &str| Backup::of(&json!({ "ArchivePath": path }));
        let backups = ["own/living/1", "own/deleted/2", ""].map(backup).to_vec();
        let mut listed = ListTablesResponse::default();
        listed.tables.push(TableSummary {
            id: "living".to_owned(),
            ..TableSummary::default()
        });
        assert_eq!(
            of_deleted_tables(backups.clone(), &listed).unwrap(),
            backups[1..2]
        );
        listed.outdated = "ZooKeeper is away".to_owned();
        assert!(of_deleted_tables(backups, &listed).is_err());
    }
}
