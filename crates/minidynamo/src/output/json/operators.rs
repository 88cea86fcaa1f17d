//! The JSON documents of the commands for operators.

use api::v1;
use serde::Serialize;

use super::render;

/// All data nodes. `live_since_millis` is null for a node that is not alive. `replicas` and
/// `quarantined` are null for a node that does not answer.
pub fn nodes(nodes: &[v1::NodeDescription]) -> String {
    #[derive(Serialize)]
    struct Document {
        nodes: Vec<Node>,
    }
    #[allow(clippy::struct_excessive_bools)] // Independent facts.
    #[derive(Serialize)]
    struct Node {
        id: String,
        address: String,
        zone: String,
        member: bool,
        live: bool,
        live_since_millis: Option<u64>,
        reachable: bool,
        placed: u32,
        lost: u32,
        replicas: Option<u32>,
        quarantined: Option<u32>,
        tombstones: u32,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        draining: bool,
        #[serde(skip_serializing_if = "String::is_empty")]
        trouble: String,
    }
    let node = |node: &v1::NodeDescription| {
        let status = node.status.clone().unwrap_or_default();
        Node {
            member: node.member,
            live: status.live,
            live_since_millis: status.live.then_some(node.live_since_millis),
            reachable: status.reachable,
            placed: node.placed,
            lost: if node.member { 0 } else { node.placed },
            replicas: status.reachable.then_some(status.replicas),
            quarantined: status.reachable.then_some(status.quarantined),
            tombstones: node.tombstones,
            draining: node.draining,
            trouble: status.trouble,
            id: status.id,
            address: status.address,
            zone: status.zone,
        }
    };
    render(&Document {
        nodes: nodes.iter().map(node).collect(),
    })
}

/// The result of `forget-node`.
pub fn forgotten(node: &str, done: &v1::ForgetNodeResponse) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        node: &'a str,
        lost_replicas: u32,
        tombstones: u32,
        already: bool,
    }
    render(&Document {
        node,
        lost_replicas: done.lost_replicas,
        tombstones: done.tombstones,
        already: done.already,
    })
}

/// The result of `drain-node`.
pub fn drained(node: &str, draining: bool, replicas: u32) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        node: &'a str,
        draining: bool,
        replicas: u32,
    }
    render(&Document {
        node,
        draining,
        replicas,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output;

    #[test]
    fn data_nodes_are_one_document() {
        assert_eq!(
            nodes(&output::nodes::tests::example()[..2]),
            concat!(
                r#"{"nodes":[{"id":"1","address":"127.0.0.1:1","zone":"b","member":true,"live":true,"#,
                r#""live_since_millis":1000,"reachable":true,"placed":12,"lost":0,"replicas":12,"#,
                r#""quarantined":2,"tombstones":0},{"id":"2","address":"127.0.0.1:2","zone":"b","#,
                r#""member":true,"live":false,"live_since_millis":null,"reachable":false,"placed":12,"#,
                r#""lost":0,"replicas":null,"quarantined":null,"tombstones":3}]}"#
            )
        );
        let forgotten = nodes(&output::nodes::tests::example()[2..]);
        assert!(forgotten.contains(r#""member":false"#) && forgotten.contains(r#""lost":4"#));
    }

    #[test]
    fn what_was_done_is_one_document() {
        assert_eq!(
            forgotten("1", &v1::ForgetNodeResponse::default()),
            r#"{"node":"1","lost_replicas":0,"tombstones":0,"already":false}"#
        );
    }
}
