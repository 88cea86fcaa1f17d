//! Archives of a table with plain values, written by hand.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use environment::Offload;
use items::{EncodedItem, View};
use model::{ArchiveId, ClusterId, IndexWrite, Key, NodeId, Table, TableId, Timestamp};

use super::*;

mod clock;
mod encryption;
mod expiry;
mod forecasts;
mod forgery;
mod forks;
mod large_copies;
mod leftovers;
mod long_histories;
mod many_copies;
mod offers;
mod parts;
mod removal;
mod splits;

const ID: ArchiveId = ArchiveId {
    number: 1,
    table: TableId(2),
    cluster: ClusterId(3),
};
const DAY: u64 = 100;

struct Archive {
    store: Arc<MemoryStore>,
    clock: Arc<AtomicU64>,
    folder: Folder,
}

fn definition() -> Definition {
    let table = Table::new(ID.table, "things".parse().unwrap(), vec![vec![NodeId(1)]]);
    Definition {
        recovery_days: Some(1),
        ..Definition::of(&table)
    }
}

/// `"a=1"` is an item, and `"a="` its absence.
fn entry(text: &str) -> (Key, Option<Bytes>) {
    let (key, value) = text.split_once('=').unwrap();
    let item = EncodedItem::of_binary(&[("key", key.as_bytes()), ("value", value.as_bytes())]);
    (
        Key::new(key.to_owned().into()).unwrap(),
        (!value.is_empty()).then(|| item.into_bytes()),
    )
}

impl Archive {
    async fn new(time: Option<u64>) -> Self {
        let clock = Arc::new(AtomicU64::new(0));
        let read = Arc::clone(&clock);
        let store = Arc::new(MemoryStore::new(move || read.load(Ordering::Relaxed)));
        let folder =
            Repository::new(store.clone(), Offload::Inline, Duration::from_secs(60)).folder(ID);
        let time = time.map(Timestamp::from_millis);
        let info = Info {
            table: definition(),
            items: 0,
            bytes: 0,
            name: None,
            time,
            sources: vec![0],
            gap: None,
            has_subfolders: false,
            may_have_subfolders: false,
            scheduled: None,
            may_be_of_copy: false,
        };
        folder.write_info(&info).await.unwrap();
        Self {
            store,
            clock,
            folder,
        }
    }

    /// A continuous archive in which `a` is the time, from 10 to 40.
    async fn counting() -> Self {
        let archive = Self::new(None).await;
        archive.copy(10, (0, 0), "a=10 b=1", &[]).await;
        archive.changes(1, 0, &[(20, "a=20")], 25).await;
        archive.changes(2, 1, &[(30, "a=30"), (30, "b=")], 35).await;
        archive.changes(3, 3, &[(40, "a=40")], 45).await;
        archive
    }

    /// The copy's id is the time from which it serves.
    async fn copy(
        &self,
        millis: u64,
        (start, first_change): (u64, u64),
        items: &str,
        changes: &[String],
    ) {
        self.clock.fetch_max(millis, Ordering::Relaxed);
        let items: Vec<_> = items.split(' ').filter_map(|it| entry(it).1).collect();
        let count = items.len() as u64;
        let name = self.folder.write_items(millis, count, items).await.unwrap();
        let encryption = self.folder.encryption();
        let mut archive = self.folder.described().await.unwrap().map(Box::new);
        archive.take_if(|it| it.time.is_some() || encryption.active().is_none());
        let manifest = Manifest {
            highest: Timestamp::from_millis(millis),
            start: [(0, start)].into(),
            first_change,
            items: count,
            bytes: 0,
            files: [name].into_iter().collect(),
            changes: changes
                .iter()
                .map(|it| FileName::parse(it).unwrap())
                .collect(),
            backup_time: None,
            key_generation: encryption.generation,
            archive,
        };
        self.folder.write_manifest(millis, &manifest).await.unwrap();
    }

    async fn changes(
        &self,
        number: u64,
        before: u64,
        changes: &[(u64, &str)],
        resolved: u64,
    ) -> String {
        self.clock.fetch_max(resolved, Ordering::Relaxed);
        let line = |(position, (millis, text)): (u64, &(u64, &str))| {
            let (key, item) = entry(text);
            ChangeLine {
                source: 0,
                position,
                timestamp: Timestamp::from_millis(*millis),
                key,
                item,
            }
        };
        let header = Header {
            backup_time: None,
            table: definition(),
            before: [(0, before)].into(),
            after: [(0, before + changes.len() as u64)].into(),
            resolved: Some(Timestamp::end_of_millis(resolved)),
            origin: None,
        };
        let lines = (before + 1..).zip(changes).map(line).collect();
        self.folder
            .write_changes(number, header, lines)
            .await
            .unwrap()
            .to_string()
    }

    async fn restore(&self, millis: u64) -> Result<String, Error> {
        let mut items = Items::default();
        self.load(millis, &mut items).await?;
        Ok(items.0.into_values().collect::<Vec<_>>().join(" "))
    }

    /// Returns the first locked file that it has passed.
    async fn load(&self, millis: u64, items: &mut Items) -> Result<Option<Error>, Error> {
        let reader = self.folder.for_restore(millis);
        let time = Timestamp::end_of_millis(millis);
        let copies = reader.copies().await?;
        let (copy, _) = copies
            .serving(time)
            .ok_or_else(|| self.folder.lacks_copy(&copies))?;
        let time = reader.info_for(*copy).await?.time.unwrap_or(time);
        replay(&self.folder, *copy, time, items).await
    }

    /// Adds a copy to [`Self::counting`]. Returns the path of its file.
    async fn second_copy(&self) -> String {
        self.copy(41, (4, 3), "a=40", &[]).await;
        let (mut files, _) = self.folder.first_copy_files(41).await.unwrap();
        files.remove(0).1.path
    }

    async fn paths(&self) -> Vec<String> {
        let files = self.store.list("", "").await.unwrap();
        files.into_iter().map(|file| file.path).collect()
    }

    async fn collect(&self, now_millis: u64, days: Option<u32>) {
        collect(
            &self.folder,
            Retention {
                now_millis,
                day_millis: DAY,
                days,
            },
        )
        .await
        .unwrap();
    }
}

/// It has no cursors, so it shows every write that a restore repeats.
#[derive(Default)]
struct Items(BTreeMap<Key, String>);

#[async_trait]
impl Target for Items {
    type Error = Error;

    async fn loaded(&mut self, _: u32) -> Result<u64, Error> {
        Ok(0)
    }

    async fn load(&mut self, _: u32, writes: Vec<IndexWrite>, _: u64) -> Result<(), Error> {
        for IndexWrite { key, entry, .. } in writes {
            self.0.remove(&key);
            if let Some(View::B(value)) = EncodedItem::from_bytes(entry)
                .get("value")
                .map(items::ValueRef::view)
            {
                let text = format!("{}={}", key.partition.escape_ascii(), value.escape_ascii());
                self.0.insert(key, text);
            }
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_continuous_archive_has_every_time_of_its_window() {
    let archive = Archive::counting().await;
    let timeline = Timeline::read(&archive.folder).await.unwrap();
    assert_eq!(
        [0, 20, 99].map(|from| timeline.window(from).unwrap()),
        [10..=45, 20..=45, 45..=45]
    );
    for (millis, items) in [
        (10, "a=10 b=1"),
        (29, "a=20 b=1"),
        (30, "a=30"),
        (45, "a=40"),
    ] {
        assert_eq!(archive.restore(millis).await.unwrap(), items);
    }
    assert!(archive.restore(46).await.is_err());
}

#[tokio::test]
async fn the_files_of_two_writers_may_overlap_and_be_numbered_differently() {
    let archive = Archive::new(None).await;
    archive
        .changes(1, 0, &[(20, "a=20"), (30, "a=30")], 30)
        .await;
    archive.changes(2, 0, &[(20, "a=20")], 20).await;
    archive.changes(5, 0, &[], 10).await;
    archive.copy(10, (0, 5), "a=10", &[]).await;
    archive.changes(6, 2, &[], 40).await;
    archive.changes(7, 0, &[(20, "a=20")], 21).await;
    archive.changes(8, 2, &[], 50).await;
    assert_eq!(archive.restore(50).await.unwrap(), "a=30");
}

#[tokio::test]
async fn many_attempts_under_one_number_do_not_hide_the_latest_time() {
    let archive = Archive::counting().await;
    for resolved in 46..66 {
        archive.changes(4, 4, &[], resolved).await;
        let timeline = Timeline::read(&archive.folder).await.unwrap();
        assert_eq!(timeline.window(0), Some(10..=resolved));
    }
}

#[tokio::test]
async fn files_that_repeat_an_old_time_hide_no_newer_one() {
    let archive = Archive::counting().await;
    archive.changes(4, 4, &[], 50).await;
    for number in 4..20 {
        archive.changes(number, 4, &[], 45).await;
    }
    let timeline = Timeline::read(&archive.folder).await.unwrap();
    assert_eq!(timeline.window(0), Some(10..=50));
}

#[tokio::test]
async fn a_backup_on_demand_undoes_what_followed_its_time() {
    let archive = Archive::new(Some(10)).await;
    let names = [
        archive
            .changes(1, 0, &[(10, "c="), (20, "a=old"), (20, "b=")], 0)
            .await,
        archive
            .changes(2, 3, &[(30, "a=20"), (30, "d=old")], 0)
            .await,
    ];
    archive.copy(10, (0, 0), "a=30 b=20 c=10", &names).await;
    assert_eq!(archive.restore(10).await.unwrap(), "a=old c=10 d=old");
}

#[tokio::test]
async fn any_file_that_is_cut_changed_or_missing_fails_the_restore_and_is_named() {
    let archive = Archive::counting().await;
    let paths = archive.paths().await;
    assert_eq!(paths.len(), 6);
    for path in paths {
        let good = archive
            .store
            .get(&path, 0..u64::MAX)
            .await
            .unwrap()
            .unwrap();
        let mut changed = good.to_vec();
        changed[good.len() / 2] ^= 1;
        for bad in [
            Some(good.slice(..good.len() - 1)),
            Some(changed.into()),
            None,
        ] {
            let is_missing = bad.is_none();
            match bad {
                Some(bad) => archive.store.put(&path, bad).await.unwrap(),
                None => archive
                    .store
                    .delete(std::slice::from_ref(&path))
                    .await
                    .unwrap(),
            }
            // The checksum of a missing change file is not known.
            let name = if is_missing {
                path.split('-').next().unwrap()
            } else {
                &path
            };
            let error = archive.restore(45).await.unwrap_err();
            assert!(
                error.is_damage() && error.to_string().contains(name),
                "{path}: {error}"
            );
            let found = verify(&archive.folder, |_| {}).await.unwrap().damage;
            // Without its last file, an archive is whole and shorter.
            let is_shorter = is_missing && path.contains("changes/00000000000003");
            assert_eq!(
                found,
                if is_shorter { vec![] } else { vec![error] },
                "{path}"
            );
        }
        archive.store.put(&path, good).await.unwrap();
    }
    assert_eq!(verify(&archive.folder, |_| {}).await.unwrap().damage, []);
}

#[tokio::test]
async fn a_restore_prefers_an_earlier_copy_to_one_that_has_failed() {
    let archive = Archive::counting().await;
    let file = archive.second_copy().await;
    archive.store.delete(&[file]).await.unwrap();
    let error = archive.restore(45).await.unwrap_err();
    archive.folder.suspect(41, &error).await.unwrap();
    assert_eq!(archive.restore(45).await.unwrap(), "a=40");
}

#[tokio::test]
async fn garbage_collection_keeps_the_period_and_a_day_and_at_last_removes_an_ended_archive() {
    let archive = Archive::counting().await;
    archive.copy(50, (4, 3), "a=40", &[]).await;
    archive.changes(4, 4, &[], 55).await;
    archive.changes(5, 4, &[(58, "a=58")], 60).await;
    let all = archive.paths().await;
    archive.collect(2 * DAY + 20, Some(1)).await;
    assert_eq!(archive.paths().await, all);

    archive.collect(2 * DAY + 52, Some(1)).await;
    // The first copy, and the three files of changes that precede the second one.
    assert_eq!(archive.paths().await.len(), all.len() - 5);
    assert_eq!(archive.restore(52).await.unwrap(), "a=40");

    archive.collect(100 * DAY, Some(1)).await;
    assert_eq!(archive.restore(60).await.unwrap(), "a=58");
    archive.collect(2 * DAY + 60, None).await;
    assert_eq!(archive.restore(60).await.unwrap(), "a=58");
    archive.collect(2 * DAY + 61, None).await;
    assert_eq!(archive.paths().await, [""; 0]);
}

#[tokio::test]
async fn garbage_collection_keeps_backups_on_demand_and_the_copies_before_a_damaged_one() {
    let backup = Archive::new(Some(10)).await;
    backup.copy(10, (0, 0), "a=1", &[]).await;
    backup.collect(100 * DAY, None).await;
    assert_eq!(backup.restore(10).await.unwrap(), "a=1");

    let archive = Archive::counting().await;
    let file = archive.second_copy().await;
    archive.store.put(&file, Bytes::new()).await.unwrap();
    let retention = Retention {
        now_millis: 100 * DAY,
        day_millis: DAY,
        days: Some(1),
    };
    assert!(
        collect(&archive.folder, retention)
            .await
            .unwrap_err()
            .is_damage()
    );
    assert_eq!(archive.restore(40).await.unwrap(), "a=40");
}

/// `dev` has written these files. They never change: a new format gets a sample of its own.
#[tokio::test]
async fn the_archives_of_each_format_are_restored() {
    assert_eq!(
        restored_sample("samples/format-1", Encryption::default()).await,
        ["a=2 c=3", "a=2 b=1"]
    );
    assert_eq!(
        restored_sample("samples/format-2", Encryption::default()).await,
        ["a=2 c=3"]
    );
    let encryption = Encryption {
        keys: KeyFile::parse(include_str!("../samples/format-3.keys")).unwrap(),
        plain: PlainFiles::Limited {
            until_millis: None,
            except: None,
        },
        ..Encryption::default()
    };
    assert_eq!(
        restored_sample("samples/format-3", encryption).await,
        ["a=2 c=3", "a=2 b=1"]
    );
}

async fn restored_sample(path: &str, encryption: Encryption) -> Vec<String> {
    let store = Arc::new(MemoryStore::new(|| 0));
    let root = std::path::PathBuf::from(path);
    let mut paths = vec![root.clone()];
    while let Some(path) = paths.pop() {
        if let Ok(entries) = path.read_dir() {
            paths.extend(entries.map(|entry| entry.unwrap().path()));
        } else {
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
            store
                .put(name, std::fs::read(&path).unwrap().into())
                .await
                .unwrap();
        }
    }
    let repository = Repository::new(store, Offload::Inline, Duration::from_secs(60))
        .with_encryption(encryption);
    let mut restored = Vec::new();
    for id in repository.archives(|_, _| true).await.unwrap() {
        let folder = repository.folder(id);
        assert_eq!(verify(&folder, |_| {}).await.unwrap().damage, []);
        let timeline = Timeline::read(&folder).await.unwrap();
        let time = folder
            .required_info()
            .await
            .unwrap()
            .time
            .or(timeline.resolved());
        let mut items = Items::default();
        replay(
            &folder,
            timeline.copies.complete[0].0,
            time.unwrap(),
            &mut items,
        )
        .await
        .unwrap();
        restored.push(items.0.into_values().collect::<Vec<_>>().join(" "));
    }
    restored
}

#[tokio::test]
async fn garbage_collection_keeps_later_changes_under_an_earlier_number() {
    let archive = Archive::new(None).await;
    archive.changes(3, 0, &[], 50).await;
    archive.copy(50, (0, 3), "a=10", &[]).await;
    archive.changes(2, 0, &[(52, "a=52")], 53).await;
    archive.changes(4, 1, &[], 60).await;
    archive.collect(2 * DAY + 55, Some(1)).await;
    assert_eq!(archive.restore(60).await.unwrap(), "a=52");
}

#[cfg(feature = "mutants")]
#[test]
fn garbage_collection_by_file_number_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("GcByFileNumber"),
        garbage_collection_keeps_later_changes_under_an_earlier_number
    ));
}

#[tokio::test]
async fn a_file_that_goes_during_a_restore_counts_only_if_it_has_changes() {
    for (number, expected) in [(4, Some("a=60")), (5, None)] {
        let archive = Archive::counting().await;
        archive.changes(4, 4, &[], 55).await;
        archive.changes(5, 4, &[(60, "a=60")], 58).await;
        archive.changes(6, 5, &[], 65).await;
        let (_, file) = archive.folder.change_files(number).await.unwrap().remove(0);
        // The restore first waits when it has listed the files.
        let remove = async { archive.store.delete(&[file.path]).await.unwrap() };
        let (restored, ()) = futures::join!(archive.restore(60), remove);
        assert_eq!(restored.ok().as_deref(), expected);
    }
}

#[test]
fn a_definition_keeps_the_sections_of_its_features() {
    let mut written = definition();
    written
        .features
        .sections
        .insert(model::Level(99), "later".into());
    let vector = model::Vector {
        attribute: "v".into(),
        dimensions: 3,
        distance: model::Distance::Euclidean,
        filters: Vec::new(),
    };
    let index = model::Index {
        name: "similar".into(),
        partition: Vec::new(),
        sort: Vec::new(),
        projected: model::Projected::All,
        vector: Some(vector),
    };
    written.features.global.push(model::GlobalIndex {
        index,
        serving: None,
        building: None,
        is_damaged: false,
    });
    let text = serde_json::to_string(&written).unwrap();
    assert_eq!(serde_json::from_str::<Definition>(&text).unwrap(), written);
}
