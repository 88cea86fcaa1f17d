//! What `status` and `erase-deleted` say about the erasure of deleted data on the data nodes.

use api::v1::{Erasure, ErasureHold, ErasureHoldReason as Reason, NodeStatus};

use super::units;
use crate::moment;

/// The time before which all deletions are erased on all these nodes. `None` if one doesn't know.
pub(crate) fn erased_before<'a>(nodes: impl IntoIterator<Item = &'a NodeStatus>) -> Option<u64> {
    let times = nodes.into_iter().map(erased_on);
    times.min().flatten()
}

pub(crate) fn erased_on(node: &NodeStatus) -> Option<u64> {
    let millis = node.erasure.as_ref()?.erased_before_millis;
    (millis > 0).then_some(millis)
}

/// One line for the whole cluster.
pub(crate) fn headline<'a>(nodes: impl IntoIterator<Item = &'a NodeStatus> + Clone) -> String {
    if let Some(millis) = erased_before(nodes.clone()) {
        let time = moment::format(millis);
        return format!("the data nodes have erased all that was deleted before {time}\n");
    }
    let unknown = nodes.into_iter().filter(|it| erased_on(it).is_none());
    let nodes = units::count(unknown.count() as u64, "data node");
    format!("it is not known up to when deleted data is erased on {nodes}\n")
}

/// For `status`: the headline, and the holds of the nodes that are not overdue yet. Empty if no
/// node reports on its erasure.
pub(super) fn summary(nodes: &[NodeStatus]) -> String {
    if nodes.iter().all(|it| it.erasure.is_none()) {
        return String::new();
    }
    let in_time = nodes.iter().filter(|it| !is_overdue(it));
    let lines = in_time.flat_map(holds).map(|line| line + "\n");
    headline(nodes) + &lines.collect::<String>()
}

pub(super) fn is_overdue(node: &NodeStatus) -> bool {
    node.erasure
        .as_ref()
        .is_some_and(|it| it.overdue_millis > 0)
}

/// A line for each thing that the node's erasure waits for.
pub(crate) fn holds(node: &NodeStatus) -> Vec<String> {
    let holds = node.erasure.iter().flat_map(|it| &it.holds);
    let address = &node.address;
    let line = |hold| format!("data node {address} can't erase yet: {}", describe(hold));
    holds.map(line).collect()
}

/// The lines for an overdue node.
pub(super) fn delay(node: &NodeStatus, erasure: &Erasure) -> Vec<String> {
    let address = &node.address;
    let age = units::age(erasure.overdue_millis / 1000);
    let mut lines = vec![format!("data node {address}: its erasure is {age} overdue")];
    lines.extend(holds(node));
    lines
}

/// What the hold is, and when it ends or what ends it.
fn describe(hold: &ErasureHold) -> String {
    let until = units::time(hold.until_millis + 999);
    let what = match hold.reason() {
        Reason::Stream => &format!("its stream keeps records until {until} at the latest"),
        Reason::Responses => &format!("it keeps responses for retries until {until} at the latest"),
        Reason::History => "changes wait until the backup store has them",
        Reason::Index => "a global index must first catch up, or be deleted if it has failed",
        Reason::Transaction => "a transaction must first be decided",
        Reason::Export => "an export or `changes` has restored old items, until it ends",
        Reason::DeletedTable => "it is still being deleted",
        Reason::Split => "a split shard stays until all its nodes have the new shards",
        Reason::DamagedFile => "a damaged file stays until its replicas are replaced or moved",
        Reason::Quarantine => "a replica is in quarantine, until ZooKeeper lists its table again",
        Reason::Replica => "a replica must first start, or be replaced",
        Reason::NoLeader => "a shard needs a leader, and this node must catch up with it",
        Reason::LaggingMember => "the log stays for another node that has missed writes",
        Reason::Clock => "the node's clock must first be corrected",
        Reason::NoRoom => "the disk needs free space to rewrite files",
        Reason::Reader => "a snapshot or a check reads replaced files, until it ends",
        Reason::Arrival => "older data has just arrived, and needs another round",
        Reason::Other => "this version can't name the reason",
    };
    match hold.table.as_str() {
        "" => what.to_owned(),
        table => format!("table {table}: {what}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::status::{cluster, tests::example};

    fn erased(millis: u64) -> Erasure {
        Erasure {
            erased_before_millis: millis,
            ..Erasure::default()
        }
    }

    #[test]
    fn the_cluster_has_the_earliest_time_and_none_beside_a_node_without_one() {
        let mut nodes = example().nodes;
        nodes[0].erasure = Some(erased(9000));
        for (other, expected) in [(Some(5000), Some(5000)), (Some(0), None), (None, None)] {
            nodes[1].erasure = other.map(erased);
            assert_eq!(erased_before(&nodes), expected);
            assert_eq!(summary(&nodes).contains("not known"), expected.is_none());
        }
    }

    #[test]
    fn the_status_names_a_hold_once_and_an_overdue_node_is_a_problem() {
        let mut status = example();
        for overdue_millis in [0, 7_200_000] {
            status.nodes[0].erasure = Some(Erasure {
                overdue_millis,
                holds: vec![ErasureHold {
                    reason: Reason::Stream.into(),
                    table: "people".to_owned(),
                    until_millis: 59_500,
                }],
                ..Erasure::default()
            });
            let text = cluster(&status, false);
            let hold = "data node 127.0.0.1:1 can't erase yet: table people: its stream keeps \
                        records until 1970-01-01 00:01:00 UTC at the latest\n";
            assert_eq!(text.matches(hold).count(), 1, "{text}");
            let is_problem = text.contains("\n1 of 2 data nodes with OVERDUE ERASURE\n");
            assert_eq!(is_problem, overdue_millis > 0, "{text}");
        }
    }
}
