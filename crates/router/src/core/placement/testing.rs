//! Shows the [`World`] of a test as a [`Cluster`].

use std::sync::Arc;

use super::Cluster;
use crate::core::data_nodes::testing::World;
use crate::core::directory::TableEntry;

impl World {
    pub(crate) fn cluster(&mut self) -> Cluster<'_> {
        let value = self.table.clone();
        self.snapshot
            .set_table(value.id, Some(Arc::new(TableEntry { value, version: 0 })));
        Cluster::new(&self.snapshot, &self.answers)
    }
}
