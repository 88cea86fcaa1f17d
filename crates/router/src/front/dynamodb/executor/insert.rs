//! `BatchInsertItem`. As in other [batches](super::batch), it fails if no item gets a result.

use ::dynamodb::insert::{BatchInsertItem, Outcome};
use ::dynamodb::{Exception, index};
use items::EncodedItem;
use model::{Condition, Consistency, Write};

use super::batch::{Fate, is_unknown, outcome};
use super::{Access, Executor, Failure, OpenTable, Part};
use crate::core::database::ItemRead;

impl Executor<'_> {
    /// Returns the response.
    pub(in crate::front::dynamodb) async fn insert_all(
        self,
        table: &OpenTable,
        batch: &BatchInsertItem,
    ) -> Result<Vec<u8>, Failure> {
        let mut writes = batch.writes(&table.value.settings.schema)?;
        if mutant!(InsertWithoutCondition) {
            for write in &mut writes {
                write.condition = Condition::Always;
            }
        }
        let mut taken = self.check_indexes(table, &writes).await?;
        let parts = writes.iter();
        self.admit(parts.map(|it| Part::item(&table.value, &it.key, Access::Write)))?;
        let mut positions: Vec<_> = (0..writes.len()).collect();
        positions.retain(|&it| self.check_part(it).is_ok() && !taken.contains(&it));
        let in_table: Vec<_> = writes.iter().map(|write| (table, write)).collect();
        let written = self.write_parts(&in_table, positions, false).await;

        let mut fates = Vec::with_capacity(written.len());
        let mut in_doubt = Vec::new();
        for (position, fate) in written.into_iter().enumerate() {
            fates.push(match fate {
                Fate::Done(_) => Fate::Done(Outcome::Inserted),
                Fate::Left => Fate::Left,
                Fate::Failed(failure) if is_taken(&failure) => {
                    taken.push(position);
                    Fate::Left
                }
                Fate::Failed(failure) => {
                    in_doubt.extend(is_unknown(&failure).then_some(position));
                    Fate::Failed(failure)
                }
            });
        }
        if !taken.is_empty() {
            let compared = self.compare(table, batch, &writes, &taken).await;
            for (position, fate) in taken.into_iter().zip(compared) {
                fates[position] = fate;
            }
        }

        let results = outcome(fates)?.into_iter();
        let mut outcomes: Vec<_> = results
            .map(|it| it.unwrap_or(Outcome::Unprocessed))
            .collect();
        for position in in_doubt {
            outcomes[position] = Outcome::Unknown;
        }
        Ok(BatchInsertItem::response(outcomes))
    }

    /// An item that does not fit an index refuses the whole batch, unless its key is taken: the table
    /// may have had that item before the index. Returns the positions of such items.
    async fn check_indexes(
        self,
        table: &OpenTable,
        writes: &[Write],
    ) -> Result<Vec<usize>, Failure> {
        let (call, mut taken) = (self.context.call, Vec::new());
        for (position, write) in writes.iter().enumerate() {
            let Err(refusal) = index::check(write, &table.value.features) else {
                continue;
            };
            let found =
                self.database()
                    .get(call, table.reference(), &write.key, Consistency::Strong);
            found.await?.ok_or(refusal)?;
            taken.push(position);
        }
        Ok(taken)
    }

    /// Reads the items at these positions, and compares them with those of the batch.
    async fn compare(
        self,
        table: &OpenTable,
        batch: &BatchInsertItem,
        writes: &[Write],
        positions: &[usize],
    ) -> Vec<Fate<Outcome>> {
        let read = |&position: &usize| ItemRead {
            table: table.reference(),
            key: &writes[position].key,
            consistency: Consistency::Strong,
        };
        let reads: Vec<_> = positions.iter().map(read).collect();
        let results = self.database().get_all(self.context.call, &reads).await;
        let results = positions.iter().zip(results);
        let fates = results.map(|(&position, result)| match result {
            Ok(found) => {
                let found = found.map(|it| EncodedItem::from_bytes(it.value));
                Fate::Done(batch.judge(position, found.as_ref()))
            }
            Err(error) => Fate::Failed(error.into()),
        });
        fates.collect()
    }
}

fn is_taken(failure: &Failure) -> bool {
    matches!(
        failure.error.exception,
        Exception::ConditionalCheckFailed { .. }
    )
}
