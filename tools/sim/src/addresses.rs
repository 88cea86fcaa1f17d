//! The addresses of the simulated servers.

use crate::network::HostId;

/// The port on which data nodes listen.
pub(crate) const NODE_PORT: u16 = 7000;
/// The port on which routers speak gRPC.
pub(crate) const ROUTER_PORT: u16 = 7001;
/// The port on which routers speak DynamoDB's protocol.
pub(crate) const DYNAMODB_PORT: u16 = 8000;

/// The address at which clients reach a router.
pub(crate) fn grpc_address(router: HostId) -> String {
    router.at(ROUTER_PORT).to_string()
}

/// The zone of a node in a large cluster: 0 to 4 for the first hundred, and 5 for the others.
pub(crate) fn zone_of(node: HostId) -> u8 {
    (node.0 - 1) / 20
}
