//! Reconstructs a table that ZooKeeper has lost from its quarantined replicas.
//!
//! | found | can the table be listed again? |
//! |---|---|
//! | shards that [cover] all hashes, each with a working replica on a majority of live nodes | yes |
//! | fewer replicas of some shard | no: the missing replicas may have writes that these don't have |
//! | a sealed replica | no: the table was being deleted |
//! | replicas that contradict each other | no |

use std::collections::{BTreeMap, BTreeSet};

use api::internal::QuarantinedReplica;
use model::{
    Features, HashRange, NodeId, Schema, Shard, Table, TableId, TableSettings, TableState, codec,
};

use super::cover::{Found, candidates, contradiction, cover};
use crate::core::data_nodes::describe::Answers;

/// Quarantined replicas with their nodes.
pub(crate) type Replicas = Vec<(NodeId, QuarantinedReplica)>;

/// The quarantined replicas of each table.
pub(crate) fn by_table(answers: &Answers) -> BTreeMap<TableId, Replicas> {
    let mut tables: BTreeMap<TableId, Replicas> = BTreeMap::new();
    for (&node, answer) in answers {
        for replica in answer
            .iter()
            .flat_map(|answer| &answer.quarantined_replicas)
        {
            tables
                .entry(TableId(replica.table))
                .or_default()
                .push((node, replica.clone()));
        }
    }
    tables
}

/// Reconstructs a table. The error tells an operator why that is not possible.
pub(crate) fn table_of(
    id: TableId,
    replicas: &Replicas,
    live: &BTreeSet<NodeId>,
) -> Result<Table, String> {
    let (_, first) = replicas.first().ok_or("it has no replicas")?;
    for (node, replica) in replicas {
        if replica.table_name != first.table_name {
            return Err(contradiction(*node));
        }
        if replica.sealed {
            return Err("it was being deleted".to_owned());
        }
    }
    let found = replicas
        .iter()
        .map(|(node, it)| Found::quarantined(*node, it, live.contains(node)));
    let shards = cover(HashRange::ALL, &candidates(found))?;
    let created = replicas.iter().map(|(_, replica)| replica.created_millis);
    let configured = shards.iter().map(|shard| {
        let own = replicas.iter().filter(|(_, it)| it.shard == shard.number);
        newest_features(own).version
    });
    let configured = configured.min();
    let (settings_version, settings) = newest_settings(replicas)?;
    let features = newest_features(replicas.iter());
    let table = Table {
        id,
        name: first
            .table_name
            .parse()
            .map_err(|error| format!("{error}"))?,
        state: match features.backups.loading {
            Some(_) => TableState::Creating,
            None => TableState::Available,
        },
        features,
        configured: configured.unwrap_or_default(),
        settings,
        settings_version,
        replicas: shards
            .iter()
            .min_by_key(|shard| shard.is_recovered())
            .map_or(0, intended_replicas),
        created_millis: created.min().unwrap_or_default(),
        shards,
        former: BTreeSet::new(),
    };
    table.validate().map_err(|error| error.to_string())?;
    Ok(table)
}

/// The newest features that one of the replicas has applied.
fn newest_features<'a>(
    replicas: impl Iterator<Item = &'a (NodeId, QuarantinedReplica)>,
) -> Features {
    replicas
        .filter_map(|(_, replica)| {
            let schema = codec::decode::<Schema>(&replica.schema).ok()?;
            Some(
                schema
                    .features
                    .with_backups(codec::decode(&replica.backups).unwrap_or_default())
                    .with_sections(codec::decode(&replica.sections).unwrap_or_default()),
            )
        })
        .max_by_key(|features| features.version)
        .unwrap_or_default()
}

/// Whether a node that has answered holds a replica of the table, and none of them is sealed.
pub(crate) fn is_held(answers: &Answers, table: TableId) -> bool {
    let mut seals = Vec::new();
    for answer in answers.values().flatten() {
        let running = answer.replicas.iter().filter(|it| it.table == table.0);
        seals.extend(running.map(|it| it.sealed));
        let quarantined = answer.quarantined_replicas.iter();
        seals.extend(
            quarantined
                .filter(|it| it.table == table.0)
                .map(|it| it.sealed),
        );
    }
    !seals.is_empty() && !seals.contains(&true)
}

/// The newest settings, with their version. Routers of older levels don't raise it, so among equal
/// versions most nodes win, and then protection.
fn newest_settings(replicas: &Replicas) -> Result<(u64, TableSettings), String> {
    let mut nodes: BTreeMap<_, BTreeSet<NodeId>> = BTreeMap::new();
    for (node, replica) in replicas {
        let same = nodes.entry((replica.settings_version, &replica.table_settings));
        same.or_default().insert(*node);
    }
    let mut found = Vec::new();
    for ((version, encoded), same) in nodes {
        let settings = codec::decode::<TableSettings>(encoded);
        found.push((
            version,
            same.len(),
            settings.map_err(|error| error.to_string())?,
        ));
    }
    found
        .into_iter()
        .max_by_key(|(version, nodes, settings)| (*version, *nodes, settings.protected))
        .map(|(version, _, settings)| (version, settings))
        .ok_or_else(|| "it has no replicas".to_owned())
}

/// A recovered shard may not have all of its 3 or 5 replicas yet.
fn intended_replicas(shard: &Shard) -> u32 {
    match shard.nodes.len() as u32 {
        present if shard.is_recovered() => (present | 1).max(3),
        all => all,
    }
}

#[cfg(test)]
mod tests {
    use api::internal::{Configuration, Member};

    use super::*;

    const ID: TableId = TableId(7);

    fn replica(shard: u32) -> QuarantinedReplica {
        let range = HashRange::divide(2)[shard as usize];
        QuarantinedReplica {
            table: ID.0,
            shard,
            table_name: "people".to_owned(),
            table_shards: 2,
            table_settings: codec::encode_to(&TableSettings::default(), Vec::new()).into(),
            first_hash: range.first,
            last_hash: range.last,
            voters: vec![1, 2, 3],
            created_millis: 9,
            items: 2,
            ..QuarantinedReplica::default()
        }
    }

    /// Two shards, both on nodes 1 and 2.
    fn found() -> Replicas {
        let places = [(1, 0), (1, 1), (2, 0), (2, 1)];
        places
            .map(|(node, shard)| (NodeId(node), replica(shard)))
            .into()
    }

    fn judge(replicas: &Replicas) -> Result<Table, String> {
        let live = [NodeId(1), NodeId(2), NodeId(3)].into();
        table_of(ID, replicas, &live)
    }

    fn refused(change: impl Fn(&mut Replicas)) -> String {
        let mut found = found();
        change(&mut found);
        judge(&found).unwrap_err()
    }

    fn all(found: &mut Replicas, change: fn(&mut QuarantinedReplica)) {
        for (_, replica) in found {
            change(replica);
        }
    }

    #[test]
    fn a_majority_of_each_shard_says_what_the_table_was() {
        let table = judge(&found()).unwrap();
        assert_eq!((table.id, table.name.as_str()), (ID, "people"));
        assert_eq!(table.state, TableState::Available);
        assert_eq!((table.replicas, table.created_millis), (3, 9));
        assert_eq!(table.shards[1].nodes, [NodeId(1), NodeId(2), NodeId(3)]);
    }

    #[test]
    fn the_table_gets_the_newest_features_and_knows_which_all_shards_have() {
        let features = |version| Features {
            version,
            expiry: Some(format!("expires-{version}")),
            ..Features::default()
        };
        let mut found = found();
        for (position, version) in [(1, 5), (2, 8), (3, 6)] {
            let schema = Schema {
                keys: TableSettings::default().schema,
                features: features(version),
                max_collection_bytes: 1,
            };
            found[position].1.schema = codec::encode_to(&schema, Vec::new()).into();
        }
        let table = judge(&found).unwrap();
        assert_eq!((table.features, table.configured), (features(8), 6));
    }

    #[test]
    fn children_take_their_parent_s_place_once_they_have_a_majority() {
        let mut found = found();
        let children = judge(&found).unwrap().shards[0].children(100).unwrap();
        for (node, expected) in [(1, vec![0, 1]), (2, vec![4096, 4097, 1])] {
            for child in &children {
                let replica = QuarantinedReplica {
                    shard: child.number,
                    first_hash: child.range.first,
                    last_hash: child.range.last,
                    table_shards: 0,
                    ..replica(0)
                };
                found.push((NodeId(node), replica));
            }
            let shards = judge(&found).unwrap().shards;
            assert_eq!(
                shards.iter().map(|it| it.number).collect::<Vec<_>>(),
                expected
            );
            assert!(shards.iter().all(|it| it.given_up.is_empty()));
        }
    }

    #[test]
    fn a_table_is_held_until_a_replica_is_sealed() {
        let answers = |sealed| -> Answers {
            let replica = QuarantinedReplica {
                sealed,
                ..replica(0)
            };
            let answer = api::internal::DescribeResponse {
                quarantined_replicas: vec![replica],
                ..api::internal::DescribeResponse::default()
            };
            [(NodeId(1), Ok(answer))].into()
        };
        assert!(is_held(&answers(false), ID));
        assert!(!is_held(&answers(true), ID));
        assert!(!is_held(&answers(false), TableId(8)));
    }

    #[test]
    fn every_member_of_a_group_that_was_changing_keeps_its_place() {
        let member = |node| Member {
            replica: node,
            node,
        };
        let group = Configuration {
            version: 4,
            voters: [1, 2, 3].map(member).into(),
            outgoing: Vec::new(),
            learner: Some(member(9)),
        };
        let mut found = found();
        found[0].1.configuration = Some(group.clone());
        let shard = &judge(&found).unwrap().shards[0];
        assert_eq!((shard.version, shard.incoming), (4, Some(NodeId(9))));
        let joint = Configuration {
            voters: [9, 2, 3].map(member).into(),
            outgoing: group.voters,
            learner: None,
            ..group
        };
        found[0].1.configuration = Some(joint);
        let shard = &judge(&found).unwrap().shards[0];
        assert_eq!(shard.holders(), [1, 2, 3, 9].map(NodeId));
    }

    #[test]
    fn the_table_gets_the_newest_settings_and_then_those_of_most_nodes() {
        let cases: [(&[(u64, bool)], bool); 5] = [
            (&[(1, true), (1, true), (2, false)], false),
            (&[(0, false), (0, true), (0, true)], true),
            (&[(0, true), (0, false), (0, false)], false),
            (&[(0, false), (0, true)], true),
            (&[(0, true), (0, false)], true),
        ];
        for (protections, expected) in cases {
            let mut found = Replicas::new();
            for (node, &(version, protected)) in (1..).zip(protections) {
                let settings = TableSettings {
                    protected,
                    ..TableSettings::default()
                };
                for mut one in [replica(0), replica(1)] {
                    one.table_settings = codec::encode_to(&settings, Vec::new()).into();
                    one.settings_version = version;
                    found.push((NodeId(node), one));
                }
            }
            assert_eq!(judge(&found).unwrap().settings.protected, expected);
        }
    }

    #[test]
    fn less_than_a_majority_is_refused_by_the_shard_s_name() {
        let error = refused(|found| drop(found.pop()));
        assert!(error.contains("shard 1 has only 1 of 3"), "{error}");
        let error = refused(|found| found.retain(|(_, r)| r.shard == 0));
        assert!(
            error.contains("hash 8000000000000000 has no replica"),
            "{error}"
        );
        let error = refused(|found| found[0].1.fault = "no state".to_owned());
        assert!(error.contains("shard 0 has only 1 of 3"), "{error}");
        // A node that answers but is not registered does not count as alive.
        let error = table_of(ID, &found(), &[NodeId(1)].into()).unwrap_err();
        assert!(error.contains("shard 0 has only 1 of 3"), "{error}");
    }

    #[test]
    fn what_was_being_deleted_or_makes_no_sense_is_refused() {
        let sealed = refused(|found| found[0].1.sealed = true);
        assert!(sealed.contains("being deleted"), "{sealed}");
        let changes: [fn(&mut Replicas); 6] = [
            |found| found[3].1.table_name = "others".to_owned(),
            |found| found[3].1.shard = 2,
            |found| found[3].1.voters = vec![1, 2, 4],
            |found| found[3].1.first_hash += 1,
            |found| all(found, |r| r.last_hash = u64::MAX),
            |found| all(found, |r| r.first_hash = 1),
        ];
        for change in changes {
            refused(change);
        }
        assert!(judge(&Vec::new()).is_err());
    }
}
