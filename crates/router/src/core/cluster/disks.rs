//! What `status` says about disks that limit the speed of data nodes.

use std::collections::BTreeMap;

use coordination::records::MemberRecord;

use super::security::named;
use crate::core::data_nodes::describe::Answers;

/// One notice for each limit, with the nodes that have it.
pub(super) fn notices(members: &[MemberRecord], answers: &Answers) -> impl Iterator<Item = String> {
    let nodes = members.iter().filter_map(|member| {
        let answer = answers.get(&member.id)?.as_ref().ok()?;
        Some((&member.address, answer.storage.as_ref()?))
    });
    let mut limits = BTreeMap::<&str, Vec<&str>>::new();
    for (address, storage) in nodes {
        for limit in &storage.limits {
            limits.entry(limit).or_default().push(address);
        }
    }
    let notice = |(limit, nodes)| format!("The disk is the limit on {}: {limit}.", named(nodes));
    limits.into_iter().map(notice)
}

#[cfg(test)]
mod tests {
    use api::internal::DescribeResponse;
    use api::v1::StorageStatus;
    use model::{Level, NodeId};

    use super::*;

    #[test]
    fn each_limit_is_named_once_with_its_nodes() {
        let reports: [Option<&[&str]>; 4] =
            [Some(&["reads", "syncs"]), Some(&[]), None, Some(&["reads"])];
        let (mut members, mut answers) = (Vec::new(), Answers::new());
        for (limits, id) in reports.into_iter().zip(1..) {
            members.push(MemberRecord {
                id: NodeId(id),
                address: format!("n{id}"),
                zone: None,
                epoch: None,
                void_to: None,
                draining: false,
                level: Level::CURRENT,
            });
            let storage = limits.map(|limits| StorageStatus {
                limits: limits.iter().map(ToString::to_string).collect(),
                ..StorageStatus::default()
            });
            let answer = DescribeResponse {
                storage,
                ..DescribeResponse::default()
            };
            answers.insert(NodeId(id), Ok(answer));
        }
        assert_eq!(
            notices(&members, &answers).collect::<Vec<_>>(),
            [
                "The disk is the limit on n1, n4: reads.",
                "The disk is the limit on n1: syncs."
            ]
        );
    }
}
