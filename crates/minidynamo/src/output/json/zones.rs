//! The zones and the homes of tables in `status`.

use std::collections::BTreeMap;

use api::v1;
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Zone<'a> {
    name: &'a str,
    nodes: u32,
    reachable_nodes: u32,
    leaders: u32,
    round_trip_micros: BTreeMap<&'a String, &'a u64>,
}

impl<'a> From<&'a v1::ZoneStatus> for Zone<'a> {
    fn from(zone: &'a v1::ZoneStatus) -> Self {
        Self {
            name: &zone.name,
            nodes: zone.nodes,
            reachable_nodes: zone.reachable_nodes,
            leaders: zone.leaders,
            round_trip_micros: zone.round_trip_micros.iter().collect(),
        }
    }
}

#[derive(Serialize)]
#[allow(clippy::struct_field_names)] // As in the output.
pub(super) struct Home<'a> {
    table: &'a str,
    zone: &'a str,
    shards: u32,
    led_at_home: u32,
    without_voter: u32,
}

impl<'a> From<&'a v1::TableHome> for Home<'a> {
    fn from(home: &'a v1::TableHome) -> Self {
        Self {
            table: &home.table,
            zone: &home.zone,
            shards: home.shards,
            led_at_home: home.led_at_home,
            without_voter: home.without_voter,
        }
    }
}
