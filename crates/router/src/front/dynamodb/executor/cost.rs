//! The reads before a write whose response reports its [`Cost`].

use std::time::Duration;

use ::dynamodb::cost::{Cost, Wanted};
use items::EncodedItem;
use model::{Consistency, Write};
use tokio::time::Instant;

use super::Executor;
use crate::core::access::limits::Use;
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;
use crate::front::dynamodb::stream::some_at_a_time;

/// How long a write may wait for these reads. What can't be read counts as absent.
const PATIENCE: Duration = Duration::from_secs(1);

impl Executor<'_> {
    /// One cost for each write, or none if the request wants to know nothing. It reads nothing for a
    /// key in debt.
    pub(super) async fn costs(
        self,
        writes: &[(&OpenTable, &Write)],
        wanted: Wanted,
        in_transaction: bool,
    ) -> Result<Vec<Cost>, api::Error> {
        if wanted == Wanted::default() {
            return Ok(Vec::new());
        }
        if !mutant!(ThrottledWriteReads) {
            self.database().check_rate(self.context.call, Use::Write)?;
        }
        let call = Call {
            deadline: self.context.call.deadline.min(Instant::now() + PATIENCE),
            waits_for_leader: false,
            is_free: true,
            ..self.context.call
        };
        let reads = writes.iter();
        let reads =
            reads.map(|(table, write)| self.cost(call, table, write, wanted, in_transaction));
        // In a box, so that the futures of all other writes stay small.
        Ok(Box::pin(some_at_a_time(reads)).await)
    }

    async fn cost(
        self,
        call: Call<'_>,
        entry: &OpenTable,
        write: &Write,
        wanted: Wanted,
        in_transaction: bool,
    ) -> Cost {
        let (database, table, key) = (self.database(), &entry.value, &write.key);
        let mut cost = Cost::default();
        if wanted.capacity() && (in_transaction || table.features.indexes().next().is_some()) {
            let old = database.get(call, entry.reference(), key, Consistency::Eventual);
            let old = old.await.ok().flatten();
            let old = old.map(|item| EncodedItem::from_bytes(item.value));
            cost.set_item(table, write, old.as_ref());
        }
        if wanted.collections(table) {
            let bytes = database.collection_bytes(entry.reference(), key, call.deadline);
            cost.set_collection(table, write, bytes.await.unwrap_or(0));
        }
        cost
    }
}
