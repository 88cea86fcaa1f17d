//! Finds the data node that an argument names, by its id or by its address.

use api::v1::{NodeDescription, NodeStatus};

use super::Context;
use crate::failure::Failure;

/// The id of a node. Anything but an address is left for the router to check.
pub(super) async fn id_of(node: &str, context: &Context) -> Result<String, Failure> {
    find(node, context, |_| false).await
}

/// The same, but of several nodes with one address it takes the only member that is down.
pub(super) async fn id_of_dead(node: &str, context: &Context) -> Result<String, Failure> {
    find(node, context, is_dead_member).await
}

type Preference = fn(&NodeDescription) -> bool;

fn is_dead_member(node: &NodeDescription) -> bool {
    node.member
        && node
            .status
            .as_ref()
            .is_some_and(|it| !it.live && !it.reachable)
}

async fn find(node: &str, context: &Context, prefers: Preference) -> Result<String, Failure> {
    if !node.contains(':') {
        return Ok(node.to_owned());
    }
    id_at(node, &context.client.list_nodes().await?, prefers)
}

/// A node with an emptied directory shares its address with its predecessor. Commands can destroy
/// data, so this function does not guess which one is meant.
fn id_at(address: &str, nodes: &[NodeDescription], prefers: Preference) -> Result<String, Failure> {
    let at_address = |is_wanted: Preference| -> Vec<&NodeStatus> {
        let wanted = nodes.iter().filter(|node| is_wanted(node));
        let statuses = wanted.filter_map(|node| node.status.as_ref());
        statuses.filter(|it| it.address == address).collect()
    };
    match (&at_address(|_| true)[..], &at_address(prefers)[..]) {
        ([node], _) | (_, [node]) => Ok(node.id.clone()),
        ([], _) => Err(Failure::usage(format!(
            "there is no data node at {address}: see list-nodes"
        ))),
        (several, _) => {
            let name = |it: &&NodeStatus| {
                format!("{} ({})", it.id, if it.reachable { "up" } else { "down" })
            };
            Err(Failure::usage(format!(
                "several data nodes have the address {address}: name one of {}",
                several.iter().map(name).collect::<Vec<_>>().join(", ")
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_must_belong_to_exactly_one_node() {
        let nodes = [("1", "a:1"), ("2", "b:1"), ("3", "b:1")].map(|(id, address)| {
            let status = NodeStatus {
                id: id.to_owned(),
                address: address.to_owned(),
                live: id != "2",
                reachable: id != "2",
                ..NodeStatus::default()
            };
            NodeDescription {
                status: Some(status),
                member: true,
                ..NodeDescription::default()
            }
        });
        assert_eq!(id_at("a:1", &nodes, |_| false).unwrap(), "1");
        assert_eq!(id_at("b:1", &nodes, is_dead_member).unwrap(), "2");
        for (address, said) in [
            ("b:1", "one of 2 (down), 3 (up)"),
            ("c:1", "no data node at c:1"),
        ] {
            let failure = id_at(address, &nodes, |_| false).unwrap_err();
            assert!(failure.message.contains(said), "{}", failure.message);
        }
    }
}
