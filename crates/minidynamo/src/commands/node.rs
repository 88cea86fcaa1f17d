//! Finds the data node that an argument names, by its id or by its address.

use api::v1::NodeDescription;

use super::Context;
use crate::failure::Failure;

/// The id of a node. Anything but an address is left for the router to check.
pub(super) async fn id_of(node: &str, context: &Context) -> Result<String, Failure> {
    if !node.contains(':') {
        return Ok(node.to_owned());
    }
    id_at(node, &context.client.list_nodes().await?)
}

/// A node with an emptied directory shares its address with its predecessor. Commands can destroy
/// data, so this function does not guess which one is meant.
fn id_at(address: &str, nodes: &[NodeDescription]) -> Result<String, Failure> {
    let ids: Vec<&str> = nodes
        .iter()
        .filter_map(|node| node.status.as_ref())
        .filter(|status| status.address == address)
        .map(|status| status.id.as_str())
        .collect();
    match ids[..] {
        [id] => Ok(id.to_owned()),
        [] => Err(Failure::usage(format!(
            "there is no data node at {address}: see list-nodes"
        ))),
        _ => Err(Failure::usage(format!(
            "several data nodes have the address {address}: name one of {}",
            ids.join(", ")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use api::v1::NodeStatus;

    use super::*;

    #[test]
    fn an_address_must_belong_to_exactly_one_node() {
        let nodes = [("1", "a:1"), ("2", "b:1"), ("3", "b:1")].map(|(id, address)| {
            let status = NodeStatus {
                id: id.to_owned(),
                address: address.to_owned(),
                ..NodeStatus::default()
            };
            NodeDescription {
                status: Some(status),
                ..NodeDescription::default()
            }
        });
        assert_eq!(id_at("a:1", &nodes).unwrap(), "1");
        for (address, said) in [("b:1", "one of 2, 3"), ("c:1", "no data node at c:1")] {
            let failure = id_at(address, &nodes).unwrap_err();
            assert!(failure.message.contains(said), "{}", failure.message);
        }
    }
}
