//! Applies the many writes of a restore, an import or a backfill.
//!
//! No client is about to use these items, so they stay out of the caches. A restore brings them in
//! the order of the store, so one search shows that all keys of a command are new. Neither shortcut
//! changes the resulting state.

use bytes::Bytes;
use model::IndexWrite;
use storage::keys;

use super::ahead::read_ahead;
use super::apply::{Found, Step};
use super::error::Broken;

impl Step<'_> {
    /// Calls `apply` for each write, with its stored key and the present content of that key.
    pub(super) fn in_bulk(
        &mut self,
        writes: Vec<IndexWrite>,
        apply: impl Fn(&mut Self, Bytes, &Found, IndexWrite) -> Result<(), Broken>,
    ) -> Result<(), Broken> {
        let at = |write: &IndexWrite| keys::item(self.shard, self.generation, &write.key);
        let stored: Vec<_> = writes.iter().map(at).collect();
        let Some((first, last)) = stored.iter().min().zip(stored.iter().max()) else {
            return Ok(());
        };
        let range = first.to_vec()..[&last[..], &[0]].concat();
        let are_new = self
            .store
            .view()
            .page(&range, false)
            .next()
            .transpose()?
            .is_none();
        if !are_new {
            read_ahead(self.store, stored.iter().cloned());
        }
        self.batch.set_cold();
        self.is_bulk = true;
        for (at, write) in stored.into_iter().zip(writes) {
            let is_new = are_new && (self.batch.get(&at).is_none() || mutant!(BulkMissesOwnWrites));
            let found = if is_new {
                Found::default()
            } else {
                self.load(&at)?
            };
            apply(self, at, &found, write)?;
        }
        self.is_bulk = false;
        Ok(())
    }
}
