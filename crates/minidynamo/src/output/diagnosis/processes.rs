//! Problems of data nodes and routers, and of the network between them.

use api::v1::{Inodes, NodeStatus, NoticeTopic, StatusResponse};

use super::{Finding, named, noticed};
use crate::output::status::zones;
use crate::output::units::count;
use crate::output::{erasure, nodes};

fn addresses(status: &StatusResponse, is_chosen: impl Fn(&NodeStatus) -> bool) -> Vec<&str> {
    let chosen = status.nodes.iter().filter(|it| is_chosen(it));
    chosen.map(|it| it.address.as_str()).collect()
}

/// Such as `1 of 3 data nodes`.
fn share(status: &StatusResponse, nodes: usize) -> String {
    format!("{nodes} of {} data nodes", status.nodes.len())
}

pub(super) fn down_addresses(status: &StatusResponse) -> Vec<&str> {
    addresses(status, |it| !it.live || !it.reachable)
}

/// Whether their shards can serve is unknown.
pub(super) fn stuck_leaders(status: &StatusResponse) -> Option<Finding> {
    let blocks = |node: &NodeStatus| node.leaders > 0 && node.symptoms().may_block_its_shards();
    let blocking = status.nodes.iter().filter(|it| blocks(it));
    let shards: u32 = blocking.map(|it| it.leaders).sum();
    (shards > 0).then(|| Finding {
        summary: count(shards, "shard") + " with a STUCK LEADER",
        details: Vec::new(),
        advice: format!(
            "No node takes over from {}: start the nodes that are down, and check all disks.",
            named(&addresses(status, blocks))
        ),
    })
}

pub(super) fn too_old(status: &StatusResponse) -> Option<Finding> {
    let old = &status.too_old_processes;
    let noun = if old.len() == 1 {
        "process"
    } else {
        "processes"
    };
    (!old.is_empty()).then(|| Finding {
        summary: format!("{} {noun} TOO OLD for the others", old.len()),
        details: Vec::new(),
        advice: format!("Restart {} with the others' version.", named(old)),
    })
}

pub(super) fn no_data_node(status: &StatusResponse) -> Option<Finding> {
    status.nodes.is_empty().then(|| Finding {
        summary: "the cluster has NO DATA NODE".to_owned(),
        details: Vec::new(),
        advice: "Start one with `minidynamo server`.".to_owned(),
    })
}

pub(super) fn lost_zones(status: &StatusResponse) -> Option<Finding> {
    let lost = status.zones.iter().filter(|it| zones::is_lost(it));
    let lost: Vec<_> = lost.map(|it| &it.name).collect();
    (!lost.is_empty()).then(|| Finding {
        summary: format!("{} of {} zones LOST", lost.len(), status.zones.len()),
        details: Vec::new(),
        advice: format!("Check the machines and the network of {}.", named(&lost)),
    })
}

pub(super) fn down_nodes(status: &StatusResponse) -> Option<Finding> {
    let down = down_addresses(status);
    (!down.is_empty()).then(|| Finding {
        summary: share(status, down.len()) + " DOWN",
        details: Vec::new(),
        advice: format!(
            "Bring back {}, or see docs/operating/failing-processes.md.",
            named(&down)
        ),
    })
}

pub(super) fn cut_links(status: &StatusResponse) -> Option<Finding> {
    noticed(
        status,
        NoticeTopic::CutLink,
        "the network has a CUT LINK",
        "Check routes and firewalls: see docs/operating/failing-processes.md#a-cut-link.",
    )
}

pub(super) fn full_disks(status: &StatusResponse) -> Option<Finding> {
    let full = addresses(status, |it| it.symptoms().lacks_room());
    (!full.is_empty()).then(|| Finding {
        summary: share(status, full.len()) + " with a FULL DISK",
        details: Vec::new(),
        advice: format!(
            "Make room on {}: see docs/operating/failing-disks.md#full-disks.",
            named(&full)
        ),
    })
}

pub(super) fn few_inodes(status: &StatusResponse) -> Option<Finding> {
    let describe = |node: &NodeStatus| {
        let Inodes { total, free, .. } = node.inodes.filter(|it| it.scarce)?;
        let address = &node.address;
        Some(format!(
            "data node {address}: its disk has {free} of {total} inodes free"
        ))
    };
    let details: Vec<_> = status.nodes.iter().filter_map(describe).collect();
    (!details.is_empty()).then(|| Finding {
        summary: share(status, details.len()) + " with FEW INODES",
        details,
        advice: "Remove other programs' files: see \
                 docs/operating/failing-disks.md#a-disk-without-free-inodes."
            .to_owned(),
    })
}

pub(super) fn overdue_erasure(status: &StatusResponse) -> Option<Finding> {
    let overdue = status.nodes.iter().filter(|it| erasure::is_overdue(it));
    let delays: Vec<_> = overdue
        .filter_map(|node| Some(erasure::delay(node, node.erasure.as_ref()?)))
        .collect();
    (!delays.is_empty()).then(|| Finding {
        summary: share(status, delays.len()) + " with OVERDUE ERASURE",
        details: delays.concat(),
        advice: "End what holds the data: see docs/reference/erasure.md.".to_owned(),
    })
}

pub(super) fn stalling_disks(status: &StatusResponse) -> Option<Finding> {
    let stalling = addresses(status, |node| {
        let symptoms = node.symptoms();
        symptoms.stalled || symptoms.stalls_repeatedly
    });
    (!stalling.is_empty()).then(|| Finding {
        summary: share(status, stalling.len()) + " with a STALLING DISK",
        details: Vec::new(),
        advice: format!(
            "Check the disks of {}: see docs/operating/failing-disks.md#a-disk-is-slow.",
            named(&stalling)
        ),
    })
}

pub(super) fn troubled_nodes(status: &StatusResponse) -> Option<Finding> {
    let details: Vec<_> = status.nodes.iter().filter_map(nodes::trouble).collect();
    (!details.is_empty()).then(|| Finding {
        summary: share(status, details.len()) + " IN TROUBLE",
        details,
        advice: "Look up the reason in docs/operating/troubleshooting.md.".to_owned(),
    })
}

pub(super) fn troubled_routers(status: &StatusResponse) -> Option<Finding> {
    let troubled = status.routers.iter().filter(|it| !it.trouble.is_empty());
    let details = troubled.map(|it| format!("router {}: {}", it.address, it.trouble));
    let details: Vec<_> = details.collect();
    (!details.is_empty()).then(|| Finding {
        summary: count(details.len() as u64, "router") + " IN TROUBLE",
        details,
        advice: "Look up the reason in docs/operating/troubleshooting.md.".to_owned(),
    })
}

pub(super) fn different_settings(status: &StatusResponse) -> Option<Finding> {
    noticed(
        status,
        NoticeTopic::Settings,
        "the routers have DIFFERENT SETTINGS",
        "Make them equal, because chance decides which value applies.",
    )
}
