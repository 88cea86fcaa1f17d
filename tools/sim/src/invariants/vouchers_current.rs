//! A published voucher is that of a running replica, and has its present term. Routers take it without
//! asking the worker, so it must be replaced in the turn that raises the term, before any vote is sent.

use std::collections::BTreeMap;

use super::{Invariant, Turn};

pub struct VouchersAreCurrent;

impl Invariant for VouchersAreCurrent {
    fn name(&self) -> &'static str {
        "vouchers-are-current"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        let replicas: BTreeMap<_, _> = turn.worker.replicas().collect();
        for (shard, published) in turn.published {
            let current = replicas.get(shard).map(|replica| replica.vouch());
            if current != Some(*published) {
                return Err(format!(
                    "{} publishes {published:?} for shard {shard}, and its replica has {current:?}",
                    turn.node
                ));
            }
        }
        Ok(())
    }
}
