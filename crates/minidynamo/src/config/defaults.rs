//! Defaults shared by the configuration and the roles.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// Any free port of this machine.
pub const FREE_PORT: SocketAddr = SocketAddr::new(LOOPBACK, 0);
pub const ROUTER_LISTEN: SocketAddr = SocketAddr::new(LOOPBACK, 7400);
pub const ROUTER_ADMIN_LISTEN: SocketAddr = SocketAddr::new(LOOPBACK, 7480);
pub const DATANODE_LISTEN: SocketAddr = SocketAddr::new(LOOPBACK, 7500);
pub const DATANODE_ADMIN_LISTEN: SocketAddr = SocketAddr::new(LOOPBACK, 7580);
/// Region `local` of the AWS SDKs is this address.
pub const DYNAMODB_LISTEN: SocketAddr = SocketAddr::new(LOOPBACK, 8000);
/// For sessions with ZooKeeper.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
