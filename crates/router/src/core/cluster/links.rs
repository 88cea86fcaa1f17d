//! Names the cut links between processes that all run.

use std::collections::BTreeMap;

use coordination::records::MemberRecord;

use super::security::named;
use crate::core::placement::Cluster;

/// Without zones, one fault can cut very many pairs of nodes.
const MOST_LINKS: usize = 6;

pub(super) fn notices(cluster: &Cluster<'_>) -> Vec<String> {
    let mut notices = between_nodes(cluster);
    let members = cluster.snapshot.members.values();
    let relayed = members.filter(|it| cluster.answer(it.id).is_some_and(|it| it.relayed_by != 0));
    let relayed: Vec<_> = relayed.collect();
    if !relayed.is_empty() {
        notices.push(format!(
            "This router reaches data node {} only through other nodes: check the network between them.",
            addresses(&relayed)
        ));
    }
    notices
}

/// Both ends must report a link, because the others reconnect to a restarted node a moment late.
fn between_nodes(cluster: &Cluster<'_>) -> Vec<String> {
    let misses = |from: &MemberRecord, to: &MemberRecord| {
        let answer = cluster.answer(from.id);
        answer.is_some_and(|it| it.unreachable.contains(&to.id.0))
    };
    let mut members: Vec<_> = cluster.snapshot.members.values().collect();
    members.sort_by_key(|&it| (&it.zone, &it.address));
    let mut links = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
    for (position, &one) in members.iter().enumerate() {
        for &other in &members[position + 1..] {
            if misses(one, other) && misses(other, one) {
                // All pairs between two zones are one link.
                let within = (one.zone == other.zone).then_some(&one.address);
                let ends = links.entry((&one.zone, &other.zone, within)).or_default();
                ends.0.push(one);
                ends.1.push(other);
            }
        }
    }
    let notices = links.values().take(MOST_LINKS).map(|(one, other)| {
        let (one, other) = (end(one), end(other));
        format!(
            "Data nodes {one} and {other} can't reach each other: check the network between them."
        )
    });
    notices.collect()
}

/// Names nodes of one zone.
fn end(nodes: &[&MemberRecord]) -> String {
    match nodes.first().and_then(|it| it.zone.as_ref()) {
        Some(zone) => format!("{} in zone {zone}", addresses(nodes)),
        None => addresses(nodes),
    }
}

fn addresses(nodes: &[&MemberRecord]) -> String {
    named(nodes.iter().map(|it| it.address.as_str()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::data_nodes::testing::World;

    #[test]
    fn a_link_is_named_once_if_both_of_its_ends_report_it() {
        let mut world = World::new(&[[1, 2, 3]]);
        world.node(1).unreachable = vec![3, 5];
        world.node(2).unreachable = vec![3];
        assert!(notices(&world.cluster()).is_empty());
        world.node(3).unreachable = vec![1, 2];
        let found = notices(&world.cluster());
        assert!(found[1].starts_with("Data nodes host:2 and host:3 can't"));
        for (member, zone) in world.snapshot.members.values_mut().zip("aabbcc".chars()) {
            member.zone = Some(zone.into());
        }
        let found = notices(&world.cluster());
        let link = "host:1, host:2 in zone a and host:3 in zone b can't reach each other";
        assert!(found.len() == 1 && found[0].contains(link), "{found:?}");
    }
}
