//! Problems of the routers' background work: triggers and backups.

use api::v1::{NoticeTopic, StatusResponse};

use super::{Finding, lines, noticed};
use crate::output::status::backups::troubles;
use crate::output::triggers;
use crate::output::units::count;

pub(super) fn failing_triggers(status: &StatusResponse) -> Option<Finding> {
    let failing = status.triggers.iter().filter(|it| triggers::is_failing(it));
    let failing: Vec<_> = failing.collect();
    (!failing.is_empty()).then(|| Finding {
        summary: count(failing.len() as u64, "trigger") + " FAILING",
        details: lines(&triggers::errors(failing)),
        advice: "Check the functions: see docs/reference/triggers.md#monitoring.".to_owned(),
    })
}

pub(super) fn backups(status: &StatusResponse) -> Option<Finding> {
    let held_up = status.backups.iter().filter(|it| !it.trouble.is_empty());
    let tables = held_up.count();
    (tables > 0).then(|| Finding {
        summary: count(tables as u64, "table") + " with BACKUP TROUBLE",
        details: lines(&troubles(&status.backups)),
        advice: "Look up the reason in docs/operating/failing-backups.md.".to_owned(),
    })
}

pub(super) fn backup_store(status: &StatusResponse) -> Option<Finding> {
    let routers = status.routers.iter();
    let routers = routers.filter(|it| !it.backup_store_trouble.is_empty());
    let routers = routers.count();
    (routers > 0).then(|| Finding {
        summary: count(routers as u64, "router") + " with BACKUP STORE TROUBLE",
        details: status.notices_about(NoticeTopic::BackupStore),
        advice: "Look up the reason in docs/operating/failing-backups.md.".to_owned(),
    })
}

pub(super) fn encryption(status: &StatusResponse) -> Option<Finding> {
    let encryption = status.backup_encryption.as_ref()?;
    (!encryption.trouble.is_empty()).then(|| Finding {
        summary: "the ENCRYPTION of backups is held up".to_owned(),
        details: status.notices_about(NoticeTopic::BackupEncryption),
        advice: "Check the keys with `minidynamo backup key list`.".to_owned(),
    })
}

pub(super) fn expired_backups(status: &StatusResponse) -> Option<Finding> {
    noticed(
        status,
        NoticeTopic::ExpiredBackup,
        "a deleted table still has an expired backup",
        "Delete it, unless you may need the table again.",
    )
}
