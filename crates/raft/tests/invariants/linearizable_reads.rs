//! A read is served at an index that includes everything committed at the time of the request
//! (thesis, 6.4). That includes every write that any leader can have confirmed.

use std::collections::BTreeMap;

use raft::{Index, ReadToken, Replica, ReplicaId, Term, Voucher};

use super::{Invariant, Step};

#[derive(Default)]
pub struct LinearizableReads {
    asked: BTreeMap<ReadToken, Index>,
    /// For each replica and term: what was committed when it last vouched.
    vouchers: BTreeMap<(ReplicaId, Term), Index>,
    pub served: usize,
    pub vouched: usize,
}

impl LinearizableReads {
    /// Records a read that was requested when everything up to this index was committed.
    pub fn asked(&mut self, read: ReadToken, committed: Index) {
        self.asked.insert(read, committed);
    }

    /// The same for a read that a replica passes on.
    pub fn passed_on(&mut self, voucher: Voucher, committed: Index) {
        let Voucher { replica, term } = voucher;
        if self.vouchers.insert((replica, term), committed).is_none() {
            // To save time, only the vouchers of the last terms are kept.
            self.vouchers.retain(|(_, old), _| old.0 + 2 >= term.0);
        }
    }

    /// Presents all vouchers to a replica.
    pub fn present_vouchers(&mut self, to: &mut Replica) -> Result<(), String> {
        for (&(replica, term), &floor) in &self.vouchers {
            let voucher = Voucher { replica, term };
            let Some(index) = to.vouched_index(voucher) else {
                continue;
            };
            if index < floor {
                return Err(format!(
                    "Linearizable reads: {voucher:?} is served at {index}, but {floor} was committed"
                ));
            }
            self.vouched += 1;
        }
        Ok(())
    }
}

impl Invariant for LinearizableReads {
    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        for read in &step.effects.reads_failed {
            if self.asked.remove(read).is_none() {
                return Err(format!(
                    "Linearizable reads: {read} has failed twice or was never asked"
                ));
            }
        }
        for (read, index) in &step.effects.reads {
            let Some(floor) = self.asked.remove(read) else {
                return Err(format!(
                    "Linearizable reads: {read} is answered twice or was never asked"
                ));
            };
            if *index < floor {
                return Err(format!(
                    "Linearizable reads: {read} is served by {} at {index}, but {floor} was committed",
                    step.id
                ));
            }
            self.served += 1;
        }
        Ok(())
    }
}
