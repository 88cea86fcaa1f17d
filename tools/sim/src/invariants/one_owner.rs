//! No hash is served by two shards.
//!
//! * A child applies entries only after its parent is retired.
//! * A retired parent refuses all commands. Neither its state nor its members change.
//! * A shard has only items with its own hashes. No shard checks that, so it depends on the senders.
//!
//! A consistent read from a retired parent shows in the clients' history.

use std::collections::{BTreeMap, btree_map};
use std::sync::Arc;

use datanode::worker::ApplyJob;
use locks::Mutex;
use model::{Command, Cut, Response, ShardId};
use raft::{Entry, EntryKind};
use shard::CommandBatch;
use storage::keys::{self, Key};
use storage::meta::{ReplicaRecord, ReplicaState};
use storage::snapshot::current_generation;
use storage::state::{MemoryStore, StateStore as _, StateView};

use super::found::records;
use super::stored::Contents;
use super::{Disks, Invariant, Turn};
use crate::shadow::{AnyError, Shadow};

/// The retired shards, with their states at the end of the entry that split them.
pub(super) type Parents = Arc<Mutex<BTreeMap<ShardId, (Cut, Contents)>>>;

pub(super) struct OneOwner {
    shadows: BTreeMap<ShardId, Shadow>,
    parents: Parents,
}

impl Invariant for OneOwner {
    fn name(&self) -> &'static str {
        "one-owner-per-hash"
    }

    fn turned(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        for job in &turn.outputs.apply {
            if let ApplyJob::Entries { shard, entries, .. } = job {
                for entry in entries {
                    let followed = self.follow(*shard, entry, turn.store);
                    followed.map_err(|error| {
                        format!("shard {shard}, entry {}: {error}", entry.index)
                    })?;
                }
            }
        }
        Ok(())
    }

    fn disks(&mut self, disks: &Disks<'_>) -> Result<(), String> {
        let view = disks.store.view();
        for (shard, state) in records(&*view)? {
            if state == ReplicaState::Hosted {
                let checked = has_own_hashes(&*view, shard);
                checked
                    .map_err(|error| format!("host {}, shard {shard}: {error}", disks.host.0))?;
            }
        }
        Ok(())
    }
}

impl OneOwner {
    /// Creates the invariant. It fills `parents`.
    pub(super) fn new(parents: Parents) -> Self {
        Self {
            shadows: BTreeMap::new(),
            parents,
        }
    }

    /// Takes a committed entry, if no other replica has applied it before.
    fn follow(
        &mut self,
        shard: ShardId,
        entry: &Entry,
        store: &MemoryStore,
    ) -> Result<(), AnyError> {
        let mut parents = self.parents.lock();
        let shadow = match self.shadows.entry(shard) {
            btree_map::Entry::Occupied(known) => known.into_mut(),
            _ if shard.parent().is_some_and(|it| !parents.contains_key(&it)) => {
                return Err("its parent is not retired".into());
            }
            btree_map::Entry::Vacant(new) => new.insert(Shadow::new(shard, store)?),
        };
        if entry.index.0 <= shadow.applied_index() {
            return Ok(());
        }
        if entry.index.0 > shadow.applied_index() + 1 {
            return Err("no replica has applied the entry before it".into());
        }
        let responses = shadow.apply_entry(entry)?;
        let Some(retired) = shadow.retired() else {
            return Ok(());
        };
        if entry.kind == EntryKind::Commands {
            let mut is_retired = retired.index < entry.index.0;
            for (command, response) in CommandBatch::decode(&entry.payload)?
                .commands
                .iter()
                .zip(responses)
            {
                if response == Response::Moved(retired.cut.at) {
                    is_retired = true;
                } else if is_retired && !matches!(command, Command::Checkpoint { .. }) {
                    return Err(format!("after its split it answers {response:?}").into());
                }
            }
        }
        let mut now = Contents::read(&*shadow.view(), shard)?;
        let Some((_, frozen)) = parents.get(&shard) else {
            parents.insert(shard, (retired.cut, now));
            return Ok(());
        };
        now.meta.applied_index = frozen.meta.applied_index;
        now.meta.applied_term = frozen.meta.applied_term;
        if now != *frozen {
            let (before, after) = (&frozen.meta, now.meta);
            return Err(format!("it changes after its split, from {before:?} to {after:?}").into());
        }
        Ok(())
    }
}

fn has_own_hashes(view: &dyn StateView, shard: ShardId) -> Result<(), AnyError> {
    let record = view.get(&Key::Replica(shard).encode())?.unwrap_or_default();
    let (first, last) = ReplicaRecord::decode(&record)?.hashes;
    let generation = current_generation(view, shard)?.ok_or("its state is missing")?;
    for entry in view.scan(&keys::items(shard, generation)) {
        if let Key::Item { key, .. } = Key::decode(&entry?.0)?
            && !(first..=last).contains(&key.hash().0)
        {
            return Err(format!("it has {key:?}, which belongs to another shard").into());
        }
    }
    Ok(())
}
