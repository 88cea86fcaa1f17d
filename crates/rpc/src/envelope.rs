use api::internal::{self, operation::Shortcut};
use environment::Demand;
use model::{Operation, ShardId};

/// What a data node gets with an operation.
#[derive(Debug, Clone, Copy)]
pub struct Envelope {
    pub shard: ShardId,
    /// The sender is another data node, so the operation must not be forwarded again.
    pub forwarded: bool,
    /// Which clients the sender has.
    pub demand: Demand,
    /// What can spare a consistent read the leader's round.
    pub shortcut: Option<Shortcut>,
}

impl Envelope {
    /// One that only names the shard.
    pub fn to(shard: ShardId) -> Self {
        Self {
            shard,
            forwarded: false,
            demand: Demand::default(),
            shortcut: None,
        }
    }

    /// The envelope of a message from another process.
    pub fn of(message: &internal::Operation) -> Self {
        Self {
            shard: ShardId::new(message.table, message.shard),
            forwarded: message.forwarded,
            demand: Demand(message.demand),
            shortcut: message.shortcut,
        }
    }

    /// The message for another process. The multiplexer adds the id and the time.
    pub(crate) fn message(self, operation: &Operation) -> internal::Operation {
        internal::Operation {
            table: self.shard.table.0,
            shard: self.shard.number,
            forwarded: self.forwarded,
            demand: self.demand.0,
            shortcut: self.shortcut,
            kind: Some(operation.into()),
            ..internal::Operation::default()
        }
    }
}
