//! Tells the workers how far the other nodes are.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use model::CollectTree as _;
use rpc::{ConnectionPool, DISTANT};

use crate::runtime::Workers;
use crate::worker::Input;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(pool: Arc<ConnectionPool>, workers: Workers) -> Infallible {
    let members = pool.members();
    let mut told = None;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let millis = |&node| {
            let round_trip = pool.round_trip(node).filter(|it| *it >= DISTANT)?;
            Some((node, round_trip.as_millis() as u64))
        };
        let distant: BTreeMap<_, _> = members.borrow().iter().filter_map(millis).collect_tree();
        if told.as_ref() != Some(&distant) {
            workers.send_all(|| Input::Distances(distant.clone()));
            told = Some(distant);
        }
    }
}
