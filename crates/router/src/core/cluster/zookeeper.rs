//! Finds the zones of ZooKeeper's servers, for `status`.
//!
//! Neither these servers nor routers have a label. But if a router is near a server, and near the
//! data nodes of only one zone, that is the server's zone. Each router announces what it finds.

use std::collections::BTreeMap;
use std::time::Duration;

use coordination::records::{RouterDistances, RouterRecord};
use coordination::{Coordination, Server};
use model::{CollectTree as _, RouterId};
use rpc::DISTANT;

use crate::core::admin::Admin;

/// Says so if a server's certificate expires within 30 days. A server reads a renewed one only at its
/// start.
pub(super) fn expiry_notice(admin: &Admin) -> Option<String> {
    let (seconds, address) = admin.options.coordination.certificate_expiry()?;
    (seconds < admin.now_millis() / 1000 + 30 * 86_400).then(|| {
        let time = ::dynamodb::time::utc(seconds * 1000);
        format!("The certificate of ZooKeeper server {address} expires at {time}: renew it, and restart that server.")
    })
}

/// What this router announces. Without distance it stays empty, and so causes no write.
pub(crate) fn distances(admin: &Admin, store: &dyn Coordination) -> RouterDistances {
    let snapshot = admin.directory.snapshot();
    let nodes = snapshot.members.values().filter_map(|it| {
        let round_trip = admin.data_nodes.pool.round_trip(it.id)?;
        Some((it.zone.as_deref(), round_trip))
    });
    let distance = store.round_trip().filter(|it| *it >= DISTANT);
    RouterDistances {
        zookeeper_millis: distance.unwrap_or_default().as_millis() as u64,
        zookeeper_zones: near_servers(admin.options.coordination.servers(), nodes),
    }
}

/// The zone of each near server. `nodes` has the zones and the round trips of the data nodes.
fn near_servers<'a>(
    servers: Vec<Server>,
    nodes: impl Iterator<Item = (Option<&'a str>, Duration)>,
) -> BTreeMap<String, String> {
    let (near, distant): (Vec<_>, Vec<_>) = nodes.partition(|it| it.1 < DISTANT);
    let zone = unanimous(near.iter().map(|it| it.0)).flatten();
    // If no node is known to be distant, the other zones may be near and down.
    let zone = zone.filter(|_| !distant.is_empty());
    let is_near = |server: &Server| server.round_trip.is_some_and(|it| it < DISTANT);
    let near = servers.into_iter().filter(is_near);
    near.filter_map(|it| Some((it.address, zone?.to_owned())))
        .collect_tree()
}

/// The address of ZooKeeper's leader, and its zone if the routers agree on one. After an election,
/// two servers may seem to lead until both were checked again.
pub(crate) fn leader(
    servers: &[Server],
    routers: &BTreeMap<RouterId, RouterRecord>,
) -> Option<(String, Option<String>)> {
    let address = unanimous(servers.iter().filter(|it| it.leads).map(|it| &it.address))?;
    let zones = routers
        .values()
        .filter_map(|it| it.distances.zookeeper_zones.get(address));
    Some((address.clone(), unanimous(zones).cloned()))
}

fn unanimous<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let first = values.next()?;
    values.all(|it| it == first).then_some(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(address: &str, millis: u64) -> Server {
        Server {
            address: address.to_owned(),
            trouble: None,
            leads: true,
            round_trip: Some(Duration::from_millis(millis)),
        }
    }

    #[test]
    fn a_server_gets_a_zone_only_if_no_other_one_is_near() {
        let cases: [(&[u64], _); 4] = [
            (&[60, 1, 60], Some("b")),
            (&[1, 1, 60], None),
            (&[60, 60, 60], None),
            (&[1], None),
        ];
        for (millis, zone) in cases {
            let trips = millis.iter().copied().map(Duration::from_millis);
            let nodes = ["a", "b", "c"].map(Some).into_iter().zip(trips);
            let found = near_servers(vec![server("near", 1), server("far", 60)], nodes);
            assert_eq!(found.get("near").map(String::as_str), zone, "{millis:?}");
            assert!(!found.contains_key("far"));
        }
    }

    #[test]
    fn contradictions_name_no_leader_and_no_zone() {
        let router = |zone| {
            let distances = serde_json::json!({"zookeeper_zones": {"one": zone}});
            serde_json::from_value(serde_json::json!({"address": "", "distances": distances}))
                .unwrap()
        };
        let servers = [server("one", 1), server("two", 1)];
        let mut routers = BTreeMap::from([(RouterId(1), router("a"))]);
        assert_eq!(leader(&servers, &routers), None);
        assert_eq!(
            leader(&servers[..1], &routers),
            Some(("one".into(), Some("a".into())))
        );
        routers.insert(RouterId(2), router("b"));
        assert_eq!(leader(&servers[..1], &routers), Some(("one".into(), None)));
    }
}
