//! The course of a drill: the run does what the script orders, and checks all invariants meanwhile.
//! In a large cluster that would take hours, so there the script checks alone.

use super::{Failure, RESTS, Run};
use crate::drill::{self, Order};
use crate::scenario::Drill;

impl Run<'_> {
    pub(super) fn scripted(&mut self, drill: Drill) -> Result<(), Failure> {
        // The script of this drill starts the nodes.
        let first = match drill {
            Drill::Widening => self.cluster.routers(),
            _ => self.cluster.servers(),
        };
        for host in first {
            self.cluster.start(host);
        }
        let is_large = self.scenario.is_large();
        let mut orders = drill::start(drill, &mut self.cluster);
        let mut has_faults = false;
        // Each wait of a script has a deadline.
        loop {
            match orders.try_recv() {
                Ok(Order::Call(call)) => call(&mut self.cluster),
                Ok(Order::BeginFaults) => has_faults = true,
                Ok(Order::EndFaults) => {
                    has_faults = false;
                    self.nemesis.end(&mut self.cluster);
                }
                Ok(Order::Finish(Ok(()))) if is_large => return self.check_broken(),
                Ok(Order::Finish(Ok(()))) => return self.come_to_rest(RESTS),
                Ok(Order::Finish(Err((property, seen)))) => {
                    return Err(self.failure(property, seen));
                }
                Err(_) if is_large => self.cluster.step(),
                Err(_) => self.step(has_faults)?,
            }
        }
    }
}
