//! Problems of shards, of their replicas and of their data.

use api::v1::{FileChecks, NoticeTopic, StatusResponse};
use model::TableName;

use super::{Finding, lines, named, noticed, processes};
use crate::output::status::file_checks;
use crate::output::units::count;
use crate::output::{by_reason, nodes};

pub(super) fn unavailable(status: &StatusResponse) -> Option<Finding> {
    if status.problems.is_empty() {
        return None;
    }
    let shards = status.problems.iter().map(|problem| {
        let why = (&problem.table, &problem.reason, &problem.detail);
        (why, problem.shard)
    });
    let reasons = by_reason(shards, |(table, reason, detail), shards| {
        format!("{} {reason} in {shards}: {detail}\n", table_or_index(table))
    });
    let down = processes::down_addresses(status);
    let cure = if down.is_empty() {
        "Look at the replicas with describe-table".to_owned()
    } else {
        format!("Bring back {}", named(&down))
    };
    Some(Finding {
        summary: count(status.problems.len() as u64, "shard") + " CAN'T SERVE",
        details: lines(&reasons),
        advice: format!("{cure}, or see docs/operating/failing-shards.md."),
    })
}

/// Names an index as its user knows it, and not by the table that holds its entries.
fn table_or_index(table: &str) -> String {
    let name = table.parse::<TableName>().ok();
    match name.as_ref().and_then(TableName::index_label) {
        Some(index) => format!("index {index}"),
        None => format!("table {table}"),
    }
}

pub(super) fn undecidable_transactions(status: &StatusResponse) -> Option<Finding> {
    let ids = &status.undecidable_transactions;
    let first = ids.first()?;
    Some(Finding {
        summary: count(ids.len() as u64, "transaction") + " WAITING for your decision",
        details: status.notices_about(NoticeTopic::UndecidableTransaction),
        advice: format!(
            "Run `minidynamo transaction {first}`, and see \
             docs/reference/transactions.md#deciding-a-transaction."
        ),
    })
}

pub(super) fn without_sound_copy(status: &StatusResponse) -> Option<Finding> {
    noticed(
        status,
        NoticeTopic::NoSoundCopy,
        "damaged shards have NO SOUND COPY",
        "Stop their writers, and see docs/operating/damaged-data.md#a-shard-without-a-sound-copy.",
    )
}

pub(super) fn damaged_files(status: &StatusResponse) -> Option<Finding> {
    let checks = status.nodes.iter().flat_map(|node| &node.file_checks);
    let files = checks.flat_map(FileChecks::unrepaired).count();
    (files > 0).then(|| Finding {
        summary: count(files as u64, "file") + " DAMAGED",
        details: lines(&file_checks::damaged_files(&status.nodes)),
        advice: "Follow the repair: see docs/operating/damaged-data.md#damaged-files.".to_owned(),
    })
}

pub(super) fn wrong_content(status: &StatusResponse) -> Option<Finding> {
    let checks = status.nodes.iter().flat_map(|node| &node.file_checks);
    let replicas = checks.flat_map(|it| &it.wrong_replicas).count();
    (replicas > 0).then(|| Finding {
        summary: count(replicas as u64, "replica") + " with WRONG CONTENT",
        details: lines(&file_checks::wrong_replicas(&status.nodes)),
        advice: "Follow the repair: see docs/operating/damaged-data.md#wrong-content.".to_owned(),
    })
}

pub(super) fn quarantined(status: &StatusResponse) -> Option<Finding> {
    (status.quarantined_replicas > 0).then(|| Finding {
        summary: count(status.quarantined_replicas, "replica") + " QUARANTINED",
        details: status.nodes.iter().filter_map(nodes::quarantine).collect(),
        advice: "Check whether ZooKeeper has lost data: see \
                 docs/operating/lost-zookeeper-data.md#quarantine."
            .to_owned(),
    })
}

pub(super) fn under_replicated(status: &StatusResponse) -> Option<Finding> {
    (status.under_replicated_shards > 0).then(|| Finding {
        summary: count(status.under_replicated_shards, "shard") + " UNDER-REPLICATED",
        details: Vec::new(),
        advice: "Stop no further node. Lost replicas are replaced if a node has room.".to_owned(),
    })
}

pub(super) fn behind(status: &StatusResponse) -> Option<Finding> {
    (status.behind_replicas > 0).then(|| Finding {
        summary: count(status.behind_replicas, "replica") + " BEHIND",
        details: Vec::new(),
        advice: "If that lasts, check the nodes' disks and the network.".to_owned(),
    })
}

pub(super) fn oversized(status: &StatusResponse) -> Option<Finding> {
    (status.oversized_shards > 0).then(|| Finding {
        summary: count(status.oversized_shards, "shard") + " TOO LARGE",
        details: Vec::new(),
        advice: "A notice has the reason: see \
                 docs/operating/failing-shards.md#a-shard-that-cant-split."
            .to_owned(),
    })
}

pub(super) fn badly_placed(status: &StatusResponse) -> Option<Finding> {
    noticed(
        status,
        NoticeTopic::Placement,
        "tables are BADLY PLACED in the zones",
        "Check the zones and the tables' homes: see docs/reference/status.md#zones.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_has_the_name_that_its_user_knows() {
        for (table, expected) in [
            ("shop.by-day.index-9270f43e00c0ffee", "index shop.by-day"),
            ("shop.index-2", "table shop.index-2"),
            ("shop", "table shop"),
        ] {
            assert_eq!(table_or_index(table), expected);
        }
    }
}
