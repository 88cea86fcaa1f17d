//! Counts the connections whose requests lack TLS or a key, while a cluster turns security on.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use locks::Mutex;
use tokio::time::Instant;

/// How long a connection counts after its last request. Many clients connect only for a moment.
const WINDOW: Duration = Duration::from_mins(1);
/// More connections are not told apart.
const MOST: usize = 1000;

/// When each of them last sent a request.
#[derive(Default)]
pub(crate) struct Insecure(Mutex<BTreeMap<SocketAddr, Instant>>);

impl Insecure {
    pub(crate) fn add(&self, peer: Option<SocketAddr>) {
        let mut seen = self.0.lock();
        seen.extend(peer.map(|peer| (peer, Instant::now())));
        if seen.len() > MOST {
            let oldest = seen
                .iter()
                .min_by_key(|(_, at)| **at)
                .map(|(peer, _)| *peer);
            oldest.map(|peer| seen.remove(&peer));
        }
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let mut seen = self.0.lock();
        seen.retain(|_, at| at.elapsed() < WINDOW);
        let (count, example) = (seen.len(), seen.keys().next()?.ip());
        Some(format!(
            "connections without TLS or a key in the last minute: {count}, for example from {example}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_connection_counts_once_and_for_a_minute() {
        let insecure = Insecure::default();
        for port in [1, 2, 1] {
            insecure.add(Some(([10, 0, 0, 9], port).into()));
        }
        assert!(
            insecure
                .warning()
                .unwrap()
                .ends_with(": 2, for example from 10.0.0.9")
        );
        tokio::time::advance(WINDOW).await;
        assert_eq!(insecure.warning(), None);
    }
}
