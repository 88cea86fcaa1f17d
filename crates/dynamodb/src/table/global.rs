//! Global tables on a cluster whose three zones are regions.
//!
//! Every table is in all three zones anyway, so a replica is only an entry, as in `local`. But
//! tools believe that each region has a table of its own. They delete one, or turn its backups off,
//! and expect the others to stay. So each region has its own *wish* for deletion protection and
//! point-in-time restore, and the table follows the safest one. A removed region decides nothing.
//!
//! Callers choose the region of their signature. So these rules stop mistakes, and grant no rights.

use std::collections::{BTreeMap, BTreeSet};

use model::{CollectTree as _, Table, TableSettings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::encryption::DESCRIPTION;
use super::replicas::{self, ReplicaChanges, STORED};
use super::settings::{merge, stored};
use crate::{Error, Region};

/// The member of [`STORED`] with the [`Regions`], see [`TableSettings::REGIONS`].
const CLUSTER: &str = "Cluster";

/// What a cluster records of a table that is or was global.
#[derive(Default, Serialize, Deserialize)]
struct Regions {
    /// Of the replicas and the witness, or of the one region that is left.
    wishes: BTreeMap<String, Wish>,
    removed: BTreeSet<String>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Wish {
    protected: bool,
    recovery_days: Option<u32>,
}

impl Wish {
    /// What the table does.
    fn of(table: &Table) -> Self {
        let archive = table.features.backups.continuous();
        Self {
            protected: table.settings.protected,
            recovery_days: archive.and_then(|it| it.recovery_days),
        }
    }

    fn join(self, other: Self) -> Self {
        Self {
            protected: self.protected || other.protected,
            recovery_days: self.recovery_days.max(other.recovery_days),
        }
    }
}

impl Regions {
    /// An archive can end without a change of the settings. So the wishes follow the archive here, and
    /// no region reads of a period that the table lacks.
    fn of(table: &Table) -> Option<Self> {
        let stored = stored(&table.settings);
        let mut regions = Self::deserialize(stored.pointer(TableSettings::REGIONS)?).ok()?;
        let longest = regions.joined().recovery_days;
        let actual = Wish::of(table).recovery_days;
        for Wish { recovery_days, .. } in regions.wishes.values_mut() {
            if *recovery_days == longest || *recovery_days > actual {
                *recovery_days = actual;
            }
        }
        Some(regions)
    }

    fn joined(&self) -> Wish {
        let wishes = self.wishes.values().copied();
        wishes.fold(Wish::default(), Wish::join)
    }

    fn store(&self, settings: &mut TableSettings) {
        let mut stored = stored(settings);
        merge(&mut stored, &json!({STORED: {CLUSTER: null}}));
        merge(&mut stored, &json!({STORED: {CLUSTER: self}}));
        settings.description = stored.to_string();
        settings.protected = self.joined().protected;
    }

    fn refuse_removed(&self, region: &str) -> Result<(), Error> {
        if self.removed.contains(region) && !mutant!(RemovedRegionDecides) {
            return Err(Error::validation(format!(
                "The table's replica in {region} was deleted: sign this request for one of {}",
                listed(self.wishes.keys())
            )));
        }
        Ok(())
    }

    /// A region without a wish, such as that of the command line, changes all wishes.
    fn change(&mut self, region: &str, change: impl Fn(&mut Wish)) -> Result<(), Error> {
        self.refuse_removed(region)?;
        match self.wishes.get_mut(region) {
            Some(wish) if !mutant!(RegionWishesForAll) => change(wish),
            _ => self.wishes.values_mut().for_each(change),
        }
        Ok(())
    }

    /// Keeps `own` and these regions. The wishes of the others pass to `own`.
    fn keep(&mut self, own: &str, kept: &BTreeSet<&str>) -> Result<(), Error> {
        let mut inherited = self.wishes.remove(own).unwrap_or_default();
        let is_gone = |region: &String, _: &mut Wish| !kept.contains(region.as_str());
        for (region, wish) in self.wishes.extract_if(.., is_gone) {
            if wish.protected && !mutant!(ProtectedReplicaDeleted) {
                return Err(Error::validation(format!(
                    "The replica in {region} is protected against deletion: disable deletion \
                     protection in that region first"
                )));
            }
            inherited = inherited.join(wish);
            self.removed.insert(region);
        }
        self.wishes.insert(own.to_owned(), inherited);
        for &region in kept {
            self.removed.remove(region);
            self.wishes.entry(region.to_owned()).or_default();
        }
        Ok(())
    }
}

fn listed<'a>(regions: impl Iterator<Item = &'a String>) -> String {
    let regions: Vec<_> = regions.map(String::as_str).collect();
    format!("[{}]", regions.join(", "))
}

/// The regions with a replica. A witness is none of them.
fn replica_regions(stored: &Value) -> Vec<&String> {
    replicas::regions(stored).map(|it| it.0).collect()
}

/// Whether these rules hold for the table. They do from its first replica on a cluster, for good.
pub fn has_regions(table: &Table) -> bool {
    Regions::of(table).is_some()
}

/// The caller must then give changed features their next version.
pub(super) fn change_replicas(
    changes: &ReplicaChanges,
    table: &mut Table,
    now_millis: u64,
) -> Result<(), Error> {
    let (own, before) = (&changes.own, stored(&table.settings));
    let mut regions = Regions::of(table).unwrap_or_else(|| Regions {
        wishes: [(own.clone(), Wish::of(table))].into(),
        ..Regions::default()
    });
    regions.refuse_removed(own)?;
    let mut signers = replica_regions(&before);
    if signers.is_empty() {
        signers.extend(regions.wishes.keys());
    }
    if !signers.contains(&own) {
        return Err(Error::validation(format!(
            "The table has no replica in {own}: sign this request for one of {}",
            listed(signers.into_iter())
        )));
    }
    let (settings, features) = (&mut table.settings, &mut table.features);
    changes.apply(&table.name, settings, features, now_millis)?;
    // Only `local` claims to encrypt with a replica's key.
    let mut after = stored(settings);
    merge(&mut after, &json!({ DESCRIPTION: null }));
    merge(&mut after, &json!({ DESCRIPTION: before[DESCRIPTION] }));
    settings.description = after.to_string();
    let kept = replica_regions(&after).into_iter().map(String::as_str);
    regions.keep(own, &kept.chain(replicas::witness(&after)).collect_tree())?;
    regions.store(settings);
    Ok(())
}

/// Refuses a `DeleteTable` that would take the items from another region.
pub fn check_deletion(table: &Table, region: Region<'_>) -> Result<(), Error> {
    let Some(regions) = Regions::of(table) else {
        return Ok(());
    };
    if regions.wishes.len() > 1 && !mutant!(GlobalTableDeleted) {
        return Err(Error::validation(format!(
            "The regions {} share table {}: first delete its replicas with ReplicaUpdates of \
             UpdateTable",
            listed(regions.wishes.keys()),
            table.name,
        )));
    }
    regions.refuse_removed(region.name())
}

/// A region without a wish sees what the table does.
fn seen_from(table: &Table, region: Region<'_>) -> Wish {
    let own = Regions::of(table).and_then(|it| it.wishes.get(region.name()).copied());
    own.unwrap_or_else(|| Wish::of(table))
}

pub(super) fn is_protected(table: &Table, region: Region<'_>) -> bool {
    seen_from(table, region).protected
}

/// The period of point-in-time restore that a region sees. `None` stands for off.
pub fn recovery_days(table: &Table, region: Region<'_>) -> Option<u32> {
    seen_from(table, region).recovery_days
}

/// Does nothing to a table without regions.
pub(super) fn wish_protection(table: &mut Table, region: &str, is_on: bool) -> Result<(), Error> {
    if let Some(mut regions) = Regions::of(table) {
        regions.change(region, |it| it.protected = is_on)?;
        regions.store(&mut table.settings);
    }
    Ok(())
}

/// The settings with a region's new wish, and the period that the table then needs. The caller must
/// record both in one write.
pub fn wish_recovery(
    table: &Table,
    region: Region<'_>,
    days: Option<u32>,
) -> Result<(TableSettings, Option<u32>), Error> {
    let mut settings = table.settings.clone();
    let Some(mut regions) = Regions::of(table) else {
        return Ok((settings, days));
    };
    regions.change(region.name(), |it| it.recovery_days = days)?;
    regions.store(&mut settings);
    Ok((settings, regions.joined().recovery_days))
}
