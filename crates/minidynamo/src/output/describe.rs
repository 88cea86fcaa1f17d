//! The output of `describe-table`.

use api::v1::{ReplicaDescription, ReplicaState, ShardDescription, TableDescription, TableState};
use comfy_table::Cell;

use super::table::{self, Column, alarm, cell};
use super::{list, units};

/// The table in one line.
pub fn headline(table: &TableDescription) -> String {
    let summary = table.summary.clone().unwrap_or_default();
    format!(
        "table {}: {}, {}, {} each\n",
        summary.name,
        list::state(summary.state()),
        units::count(summary.shards, "shard"),
        units::count(summary.replicas, "replica"),
    )
}

/// The table, one line per shard, and then the problems of replicas. `wide` shows all columns.
pub fn table(table: &TableDescription, wide: bool) -> String {
    let verified = table
        .shards
        .iter()
        .any(|shard| shard.verification.is_some());
    let mut columns = vec![
        Column::Number("SHARD"),
        Column::Text("STATE"),
        Column::Text("LEADER"),
        Column::Number("REPLICAS"),
        Column::Number("ITEMS"),
        Column::Number("SIZE"),
    ];
    if verified {
        columns.push(Column::Text("VERIFIED"));
    }
    if wide {
        columns.extend([
            Column::Number("TERM"),
            Column::Text("HASHES"),
            Column::Text("OTHER REPLICAS"),
        ]);
    }
    let mut shown = table::new(&columns);
    for shard in &table.shards {
        shown.add_row(row(shard, verified, wide));
    }
    let summary = table.summary.clone().unwrap_or_default();
    let created = if wide {
        let time = units::time(summary.created_at_millis);
        format!("created {time}, id {}\n", summary.id)
    } else {
        String::new()
    };
    [
        super::outdated(&table.outdated),
        headline(table),
        created,
        standing(table),
        "\n".to_owned(),
        table::render(&shown),
        troubles(table),
    ]
    .concat()
}

/// A line about the table's state and problems.
fn standing(table: &TableDescription) -> String {
    let summary = table.summary.clone().unwrap_or_default();
    let of = |number: u32| format!("{number} of {}", units::count(summary.shards, "shard"));
    match (&table.progress, summary.state()) {
        (Some(progress), TableState::Deleting) => {
            let mut parts = vec![format!("{} sealed", of(progress.sealed_shards))];
            if !progress.unconfirmed.is_empty() {
                let nodes = progress.unconfirmed.join(", ");
                parts.push(format!("not confirmed yet by data node {nodes}"));
            }
            if !progress.waits_for.is_empty() {
                let nodes = progress.waits_for.join(", ");
                parts.push(format!(
                    "WAITS for data node {nodes}, which could still serve the other shards: start it, or `forget-node` it if it will never return"
                ));
            }
            parts.join("; ") + "\n"
        }
        (Some(progress), _) => format!("{} led\n", of(progress.led_shards)),
        (None, _) => {
            let leaderless = table.shards.iter().filter(|shard| shard.leader.is_empty());
            let counts = [
                (leaderless.count() as u32, "WITHOUT A LEADER"),
                (table.under_replicated_shards, "UNDER-REPLICATED"),
            ];
            super::lines_above_0(counts.map(|(count, state)| (count, of(count) + " " + state)))
        }
    }
}

fn row(shard: &ShardDescription, verified: bool, wide: bool) -> Vec<Cell> {
    let leader = shard
        .replicas
        .iter()
        .find(|replica| !shard.leader.is_empty() && replica.node == shard.leader);
    // The leader's data counts as the shard's data. Without a leader, the replica with the newest
    // data counts.
    let reference = leader.or_else(|| {
        shard
            .replicas
            .iter()
            .max_by_key(|replica| replica.applied_index)
    });
    let whole = shard.replicas.iter().filter(|replica| is_whole(replica));
    let (whole, all) = (whole.count(), shard.replicas.len());
    let state = if shard.leader.is_empty() {
        alarm("NO LEADER")
    } else if whole < all {
        alarm("UNDER-REPLICATED")
    } else if is_damaged(shard) {
        alarm("DAMAGED")
    } else if shard.splitting {
        cell("splitting")
    } else if !shard.split_obstacle.is_empty() {
        alarm("TOO LARGE")
    } else {
        cell("ok")
    };
    let mut cells = vec![
        cell(shard.index),
        state,
        cell(leader.map_or(&shard.leader, |leader| &leader.address)),
        cell(format!("{whole} of {all}")),
        cell(reference.map_or(0, |replica| replica.items)),
        cell(units::bytes(reference.map_or(0, |replica| replica.bytes))),
    ];
    if verified {
        cells.push(verification(shard, wide));
    }
    if wide {
        cells.extend([
            cell(shard.term),
            cell(format!(
                "{:016x}..={:016x}",
                shard.first_hash, shard.last_hash
            )),
            others(shard),
        ]);
    }
    cells
}

/// The replicas other than the leader. Those with a problem are marked.
fn others(shard: &ShardDescription) -> Cell {
    let others = shard
        .replicas
        .iter()
        .filter(|replica| shard.leader.is_empty() || replica.node != shard.leader);
    let texts: Vec<_> = others
        .map(|replica| match trouble(replica) {
            None => place(replica).to_owned(),
            Some(word) => format!("{} ({word})", place(replica)),
        })
        .collect();
    cell(texts.join(", "))
}

/// A replica's address. That of a forgotten node is unknown.
fn place(replica: &ReplicaDescription) -> &str {
    if replica.address.is_empty() {
        &replica.node
    } else {
        &replica.address
    }
}

/// One line for each problem of a data node's replicas or of splits, however many shards have it.
fn troubles(table: &TableDescription) -> String {
    let replicas = table.shards.iter().flat_map(|shard| {
        let replicas = shard.replicas.iter();
        replicas.map(|replica| (replica, shard.index))
    });
    let troubles = replicas.clone().filter_map(|(replica, shard)| {
        let word = trouble(replica)?;
        Some(((place(replica), word, &*replica.detail), shard))
    });
    let damaged = replicas.filter(|(replica, _)| !replica.damage.is_empty());
    let damaged = damaged.map(|(it, shard)| ((place(it), "DAMAGED", &*it.damage), shard));
    let lines = super::by_reason(troubles.chain(damaged), |(place, word, detail), shards| {
        let because = if detail.is_empty() { "" } else { ": " };
        format!("data node {place} {word} in {shards}{because}{detail}\n")
    });
    let oversized = table
        .shards
        .iter()
        .filter(|it| !it.split_obstacle.is_empty());
    let obstacles = oversized.map(|it| (&it.split_obstacle, it.index));
    let lines = lines
        + &super::by_reason(obstacles, |reason, shards| {
            format!(
                "{shards} can't split: {reason}
"
            )
        });
    if lines.is_empty() {
        return lines;
    }
    format!("\n{lines}")
}

/// Whether one of its replicas has damaged data.
pub(crate) fn is_damaged(shard: &ShardDescription) -> bool {
    shard.replicas.iter().any(|it| !it.damage.is_empty())
}

/// Whether it counts as a working replica of its shard. It may be behind.
fn is_whole(replica: &ReplicaDescription) -> bool {
    let state = replica.state();
    trouble(replica).is_none() || matches!(state, ReplicaState::Candidate | ReplicaState::Behind)
}

fn trouble(replica: &ReplicaDescription) -> Option<&'static str> {
    match replica.state() {
        ReplicaState::Follower | ReplicaState::Leader => None,
        ReplicaState::Candidate => Some("STANDS FOR ELECTION"),
        ReplicaState::Unspecified | ReplicaState::Unreachable => Some("UNREACHABLE"),
        ReplicaState::Absent => Some("ABSENT"),
        ReplicaState::Stopped => Some("STOPPED"),
        ReplicaState::Behind => Some("BEHIND"),
    }
}

fn verification(shard: &ShardDescription, wide: bool) -> Cell {
    let Some(result) = shard.verification else {
        return alarm("NO");
    };
    let at = if wide {
        format!(" at index {}", result.index)
    } else {
        String::new()
    };
    if result.equal {
        return cell(format!("equal{at}"));
    }
    let mut hashes: Vec<_> = shard
        .replicas
        .iter()
        .map(|replica| replica.content_hash.as_str())
        .filter(|hash| !hash.is_empty())
        .collect();
    hashes.sort_unstable();
    hashes.dedup();
    if hashes.len() > 1 {
        alarm(format!("DIFFERENT{at}"))
    } else if is_damaged(shard) {
        alarm("DAMAGED")
    } else {
        alarm("PARTLY")
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use api::v1::{Progress, TableSummary, Verification};

    fn replica(node: &str, port: u16, state: ReplicaState) -> ReplicaDescription {
        ReplicaDescription {
            node: node.to_owned(),
            address: format!("127.0.0.1:{port}"),
            state: state as i32,
            applied_index: 40,
            last_index: 41,
            items: 7,
            bytes: 2048,
            ..Default::default()
        }
    }

    pub(in crate::output) fn example() -> TableDescription {
        TableDescription {
            summary: Some(TableSummary {
                name: "people".to_owned(),
                id: "00000000000000ab".to_owned(),
                state: TableState::Available as i32,
                shards: 2,
                replicas: 3,
                created_at_millis: 1000,
            }),
            shards: vec![
                ShardDescription {
                    index: 0,
                    first_hash: 0,
                    last_hash: u64::MAX / 2,
                    replicas: vec![
                        replica("a", 1, ReplicaState::Follower),
                        replica("b", 2, ReplicaState::Leader),
                        replica("c", 3, ReplicaState::Unreachable),
                    ],
                    leader: "b".to_owned(),
                    term: 3,
                    ..ShardDescription::default()
                },
                ShardDescription {
                    index: 1,
                    first_hash: u64::MAX / 2 + 1,
                    last_hash: u64::MAX,
                    replicas: vec![ReplicaDescription {
                        detail: "a sync failed".to_owned(),
                        ..replica("a", 1, ReplicaState::Stopped)
                    }],
                    leader: String::new(),
                    term: 0,
                    ..ShardDescription::default()
                },
            ],
            progress: None,
            under_replicated_shards: 1,
            outdated: String::new(),
        }
    }

    #[test]
    fn a_split_and_its_obstacle_are_shown() {
        let mut description = example();
        description.shards[0].replicas.pop();
        description.shards[1] = ShardDescription {
            index: 1,
            splitting: true,
            ..description.shards[0].clone()
        };
        description.shards[0].split_obstacle = "no room".to_owned();
        let text = table(&description, false);
        for part in ["splitting", "TOO LARGE", "shard 0 can't split: no room"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn a_table_on_its_way_says_how_far_it_is() {
        let mut description = example();
        description.progress = Some(Progress {
            led_shards: 1,
            sealed_shards: 2,
            unconfirmed: vec!["a".to_owned(), "c".to_owned()],
            waits_for: Vec::new(),
        });
        let mut second_line = |state: TableState| {
            let summary = description.summary.as_mut().unwrap();
            summary.state = state.into();
            let text = table(&description, false);
            text.lines().nth(1).unwrap().to_owned()
        };
        assert_eq!(second_line(TableState::Creating), "1 of 2 shards led");
        assert_eq!(
            second_line(TableState::Deleting),
            "2 of 2 shards sealed; not confirmed yet by data node a, c"
        );
        description.progress = Some(Progress {
            sealed_shards: 1,
            waits_for: vec!["b".to_owned()],
            ..Progress::default()
        });
        let text = table(&description, false);
        let line = text.lines().nth(1).unwrap();
        assert!(
            line.starts_with("1 of 2 shards sealed; WAITS for data node b, which")
                && line.contains("forget-node"),
            "{line}"
        );
    }

    #[test]
    fn a_node_without_an_address_is_named_by_its_id() {
        let mut description = example();
        let lost = &mut description.shards[0].replicas[2];
        lost.set_state(ReplicaState::Unreachable);
        lost.address.clear();
        let text = table(&description, false);
        assert!(
            text.contains("\ndata node c UNREACHABLE in shard 0\n"),
            "{text}"
        );
    }

    #[test]
    fn a_replica_that_is_behind_and_an_old_answer_are_called_so() {
        let mut description = example();
        for shard in &mut description.shards {
            let behind = &mut shard.replicas[0];
            behind.set_state(ReplicaState::Behind);
            "installs a snapshot".clone_into(&mut behind.detail);
        }
        description.outdated = "no ZooKeeper".to_owned();
        let text = table(&description, false);
        let reason = "data node 127.0.0.1:1 BEHIND in shards 0-1: installs a snapshot\n";
        assert_eq!(text.matches(reason).count(), 1, "{text}");
        assert!(text.starts_with("OUTDATED"), "{text}");
    }

    #[test]
    fn shards_stand_in_short_lines_and_reasons_once_below() {
        let text = table(&example(), false);
        assert_eq!(
            text,
            "\
table people: available, 2 shards, 3 replicas each
1 of 2 shards WITHOUT A LEADER
1 of 2 shards UNDER-REPLICATED

SHARD  STATE             LEADER       REPLICAS  ITEMS     SIZE
    0  UNDER-REPLICATED  127.0.0.1:2    2 of 3      7  2.0 KiB
    1  NO LEADER                        0 of 1      7  2.0 KiB

data node 127.0.0.1:1 STOPPED in shard 1: a sync failed
data node 127.0.0.1:3 UNREACHABLE in shard 0
"
        );
        assert!(text.lines().all(|line| line.len() <= 80));
    }

    #[test]
    fn everything_is_shown_on_request() {
        let text = table(&example(), true);
        assert_eq!(
            text.lines().nth(1),
            Some("created 1970-01-01 00:00:01 UTC, id 00000000000000ab")
        );
        assert!(
            text.contains(
                "  TERM  HASHES                               OTHER REPLICAS\n"
            ) && text.contains(
                "     3  0000000000000000..=7fffffffffffffff  127.0.0.1:1, 127.0.0.1:3 (UNREACHABLE)\n"
            ),
            "{text}"
        );
    }

    #[test]
    fn verification_tells_different_data_from_missing_replicas() {
        let mut description = example();
        let result = |equal| Some(Verification { index: 40, equal });
        description.shards[0].verification = result(true);
        description.shards[1].verification = result(false);
        let text = table(&description, false);
        assert!(text.contains("  equal\n"), "{text}");
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
        assert!(text.contains("  PARTLY\n"), "{text}");
        let replicas = &mut description.shards[0].replicas;
        replicas[0].content_hash = "1".to_owned();
        replicas[1].content_hash = "2".to_owned();
        description.shards[0].verification = result(false);
        assert!(table(&description, true).contains("DIFFERENT at index 40"));
    }
}
