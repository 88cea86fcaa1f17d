//! Checks whether the process that is recorded as this node still runs. Needs no session with the
//! coordination store.

use std::sync::Arc;
use std::time::Duration;

use api::internal::DescribeRequest;
use coordination::records::{LiveNodeRecord, MemberRecord};
use coordination::registry;
use environment::Network;
use rpc::{Timing, client_of, connect};
use tokio::time::timeout;

/// How long a healthy process may take to answer. If its machine is gone, there is no answer, and
/// the directory may have been moved here.
const PATIENCE: Duration = Duration::from_secs(2);

/// Returns the other process of this node, if one answers at the recorded address. An answer from
/// anything else doesn't count.
pub(super) async fn other_process(
    network: &Arc<dyn Network>,
    recorded: &MemberRecord,
    own: &LiveNodeRecord,
) -> Option<registry::Error> {
    // This process listens at that address, so no other process does.
    if recorded.address == own.address {
        return None;
    }
    let ask = async {
        let channel = connect(network, &recorded.address, &Timing::default())
            .await
            .ok()?;
        let request = DescribeRequest {
            table: 0,
            totals_only: true,
            ..DescribeRequest::default()
        };
        let answer = client_of(channel).describe(request).await.ok()?;
        Some(answer.into_inner())
    };
    let answer = timeout(PATIENCE, ask).await.ok()??;
    let other = answer.node == own.id.0 && answer.incarnation != own.incarnation;
    other.then_some(registry::Error::NodeAlive {
        node: own.id,
        host: answer.host,
        data_dir: answer.data_dir,
    })
}
