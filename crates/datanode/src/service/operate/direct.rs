//! Takes the operations of a caller in this process, on the caller's thread.
//!
//! That thread reads only from memory: if the disk hangs, the caller must be free to ask another node.

use api::Error;
use model::Operation;
use rpc::local::{Caller, LocalStream};
use rpc::{Answer, Envelope};

use super::Intake;
use super::admit::{self, Admitted, Arrival, Gathered};

impl LocalStream for Intake {
    fn take(
        &self,
        envelope: Envelope,
        operations: &[Operation],
        timeout_millis: u32,
        caller: &mut dyn Caller,
    ) {
        let now_millis = self.clock.now().monotonic_millis;
        let deadline_millis = admit::deadline(now_millis, timeout_millis);
        let mut gathered = Gathered::default();
        for given in operations {
            let checked = given.checked().map_err(|it| Error::invalid("kind", it));
            let admitted = checked.and_then(|operation| {
                let arrival = Arrival {
                    envelope,
                    operation,
                    deadline_millis,
                };
                self.admit(arrival, now_millis, &mut gathered, || caller.wait(given))
            });
            if let Some(result) = Admitted::answer(admitted) {
                caller.answer(Answer {
                    demand: self.scheduler.demand_for_routers(),
                    ..Answer::new(result)
                });
            }
        }
        self.read_later(&mut gathered.disk_reads);
        self.hand_in(&mut gathered);
    }

    fn cancel(&self, correlations: Vec<u64>) {
        self.sink.cancelled.add(correlations);
    }
}
