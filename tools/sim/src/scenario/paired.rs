//! Scenarios in which each data node shares its process with a router.

use super::{Scenario, everything};

pub(super) fn servers() -> Scenario {
    Scenario {
        name: "servers",
        about: "each process is a router and a data node, under every fault",
        routers: 3,
        is_paired: true,
        seconds: 40,
        ..everything()
    }
}
