//! Recognises a cluster of the release 0bad24e, whose data directories have format 1.
//!
//! Its records have the same format number as today's, but its nodes would misread today's
//! operations. Only its member records have the field `tenure`.

use serde_json::Value;

use super::Error;
use crate::Coordination;
use crate::tree::Node;

/// Whether a data node of 0bad24e is a member of the cluster.
pub async fn has_nodes_of_format_1(store: &dyn Coordination) -> Result<bool, Error> {
    let parent = Node::Members.path();
    let names = store.children(&parent).await?.unwrap_or_default();
    let paths: Vec<String> = names
        .iter()
        .map(|name| format!("{parent}/{name}"))
        .collect();
    let members = store.get_all(&paths).await?;
    Ok(members.iter().flatten().any(|member| {
        serde_json::from_slice::<Value>(&member.data).is_ok_and(|it| it.get("tenure").is_some())
    }))
}
