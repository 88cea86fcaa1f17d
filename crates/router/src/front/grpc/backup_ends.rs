//! `Cluster.ListBackupEnds`.

use std::sync::Arc;

use ::dynamodb::Region;
use ::dynamodb::access::Right;
use ::dynamodb::backup::arn;
use api::{Error, v1};
use backup::{Fate, Holder};
use tokio::time::Instant;

use super::backup_store::in_time;
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::work::backups::ends::{self, Entry};
use crate::work::backups::{BackupAdmin, Backups};

pub(crate) async fn list(
    database: &Database,
    backups: &Arc<Backups>,
    request: v1::ListBackupEndsRequest,
    call: Call<'_>,
) -> Result<v1::ListBackupEndsResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let admin = &BackupAdmin::new(admin, backups);
    let after = match request.after.parse::<Holder>() {
        Ok(Holder::Archive(id)) => Some(id),
        _ if request.after.is_empty() => None,
        _ => return Err(Error::invalid("after", "expected the `next` of a page")),
    };
    let until = call.deadline - call.deadline.saturating_duration_since(Instant::now()) / 2;
    let page = Box::pin(ends::page(admin, request.before_millis, after, until));
    let page = in_time(call, page).await?;
    Ok(v1::ListBackupEndsResponse {
        archives: page.entries.into_iter().map(archive).collect(),
        next: page.next.map_or_default(|it| it.to_string()),
    })
}

fn archive(entry: Entry) -> v1::ArchiveEnd {
    let stays = matches!(entry.forecast.fate, Fate::Stays(_));
    let (end_millis, reason) = match entry.forecast.fate {
        Fate::GoneBy(millis) => (Some(millis), String::new()),
        Fate::Stays(reason) | Fate::Unknown(reason) => (None, reason),
    };
    let kind = if entry.is_history {
        "history"
    } else {
        "backup"
    };
    let table = entry.table.as_ref();
    let backed_up = table.filter(|_| !entry.is_history);
    v1::ArchiveEnd {
        path: entry.id.to_string(),
        kind: kind.to_owned(),
        table: table.map_or_default(ToString::to_string),
        table_exists: entry.table_exists,
        name: entry.name.unwrap_or_default(),
        arn: backed_up.map_or_default(|it| arn(it, entry.id, Region::default())),
        cluster: entry.id.cluster.to_string(),
        own: entry.is_own,
        since_millis: entry.forecast.since_millis,
        end_millis,
        stays,
        reason,
        freed_by: entry.cure.name().to_owned(),
        recovery_days: entry.cure.recovery_days(),
    }
}
