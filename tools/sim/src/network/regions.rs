//! Three regions, with a delay between each two of them.
//!
//! Data nodes take turns among the regions, and so do routers. A client is near each router.

use super::HostId;
use crate::rng::Rng;

/// The network between the regions.
#[derive(Debug, Clone, Copy)]
pub struct Regions {
    /// Between regions 0 and 1, 0 and 2, and 1 and 2, in milliseconds. For 0, the seed chooses.
    pub round_trips: [u64; 3],
    /// What one connection carries each second. Packet loss limits TCP in this way.
    pub bytes_per_second: u64,
}

impl Regions {
    /// The same with the round trips that the seed chooses.
    #[must_use]
    pub fn drawn(mut self, seed: u64) -> Self {
        let mut rng = Rng::new(seed, "regions");
        for millis in self.round_trips.iter_mut().filter(|it| **it == 0) {
            *millis = rng.between(1, 150);
        }
        self
    }

    /// The delay of one way in microseconds. `None` within a region.
    pub(super) fn delay(self, from: HostId, to: HostId) -> Option<u64> {
        let (from, to) = (from.region()?, to.region()?);
        (from != to).then(|| 500 * self.round_trips[usize::from(from + to - 1)])
    }
}

impl HostId {
    /// The region of a data node or a router, if the cluster has regions.
    pub fn region(self) -> Option<u8> {
        (self.0 < 200).then(|| (self.0 - 1) % 100 % 3)
    }
}
