use std::os::unix::fs::PermissionsExt;

use environment::{Clock, SystemClock};
use serde_json::{Value, json};
use tempfile::{TempDir, tempdir};

use super::*;
use crate::intake;
use crate::state::{Stage, Store};

/// A directory after a kill in a round. Each line has a file's name and its content.
const FORMAT_1: &str = include_str!("format-1.txt");

fn sample() -> TempDir {
    let root = tempdir().unwrap();
    fs::create_dir(root.path().join("table-1")).unwrap();
    fs::write(root.path().join(LOCK), "").unwrap();
    for line in FORMAT_1.split_inclusive('\n') {
        let (name, content) = line.split_once(' ').unwrap();
        fs::write(root.path().join(name), content).unwrap();
    }
    root
}

async fn open(path: &Path) -> Result<Directory, Error> {
    Directory::open(path, Offload::Inline).await
}

/// Reads every file of the first table.
async fn load(path: &Path) -> Result<Store, Error> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
    let store = Store::load(open(path).await?.tables()?.remove(0), &clock)?;
    store.doubtful_keys.read(store.state.doubts.offsets())?;
    Ok(store)
}

fn removal(key: &str) -> [Record; 1] {
    [Record::Remove(serde_json::from_value(json!(key)).unwrap())]
}

fn records(journal: &Journal, start: u64) -> Value {
    json!(journal.read(start..journal.end()).unwrap().0)
}

#[tokio::test]
async fn format_1_opens_and_its_killed_round_becomes_doubtful() {
    let root = sample();
    assert_eq!(open(root.path()).await.unwrap().id(), "5eed");
    let key = |id| json!({"id": {"S": id}}).to_string();
    for _ in 0..2 {
        let store = load(root.path()).await.unwrap();
        assert_eq!(
            (store.state.stage, store.state.doubts.keys()),
            (Stage::Following, 3)
        );
        assert_eq!(json!(store.state.refused), json!([key("d")]));
        let doubtful = ["c", "a", "b"].map(|id| json!({"copy": key(id)}));
        assert_eq!(records(&store.doubtful_keys, 0), json!(doubtful));
        let (journal, positions) = intake::load(&store).unwrap();
        let waiting = json!([{"put": [key("a"), {"id": {"S": "a"}}]}, {"remove": key("b")}]);
        assert_eq!(records(&journal, store.state.applied), waiting);
        assert_eq!(json!(positions)["shards"]["s2"]["after"]["number"], "7");
    }
}

#[tokio::test]
async fn a_changed_short_or_missing_file_is_damage() {
    for line in FORMAT_1.split_inclusive('\n') {
        let (name, content) = line.split_once(' ').unwrap();
        let changed = [0, 12, content.len() - 8].map(|at| {
            let mut bytes = content.as_bytes().to_vec();
            bytes[at] ^= 1;
            Some(bytes)
        });
        for bytes in changed
            .into_iter()
            .chain([Some(content.trim_end().into()), None])
        {
            let root = sample();
            let path = root.path().join(name);
            match &bytes {
                Some(bytes) => fs::write(path, bytes).unwrap(),
                None => fs::remove_file(path).unwrap(),
            }
            let error = load(root.path()).await.err().unwrap().to_string();
            assert!(error.contains("damaged"), "{name}: {error}");
        }
    }
}

#[tokio::test]
async fn a_journal_drops_an_unsaved_tail_and_applied_files() {
    let root = tempdir().unwrap();
    let folder = open(root.path()).await.unwrap().add_table().unwrap();
    let mut journal = Journal::open(&folder, "r-", 0..0).unwrap();
    journal.append(&removal("a")).unwrap();
    let saved = journal.end();
    journal.append(&removal("torn")).unwrap();
    private()
        .open(folder.path.join("r-0"))
        .unwrap()
        .set_len(saved + 20)
        .unwrap();

    let mut journal = Journal::open(&folder, "r-", 0..saved).unwrap();
    journal.append(&removal("b")).unwrap();
    journal.trim(saved).unwrap();
    assert_eq!(
        records(&journal, 0),
        json!([{"remove": "a"}, {"remove": "b"}])
    );

    let applied = journal.end();
    journal.trim(applied).unwrap();
    journal.append(&removal("c")).unwrap();
    assert_eq!(folder.list().unwrap(), [format!("r-{applied}")]);
    assert_eq!(records(&journal, applied), json!([{"remove": "c"}]));
}

#[tokio::test]
async fn a_journal_continues_in_new_files_and_misses_none() {
    let root = tempdir().unwrap();
    let folder = open(root.path()).await.unwrap().add_table().unwrap();
    let mut journal = Journal::open(&folder, "r-", 0..0).unwrap();
    let keys = ["a", "b", "c"].map(|key| key.repeat(journal::FILE_BYTES as usize));
    for key in &keys {
        journal.append(&removal(key)).unwrap();
    }
    let (end, each) = (journal.end(), journal.end() / 3);
    let journal = Journal::open(&folder, "r-", 0..end).unwrap();
    for (index, key) in (0..).zip(&keys) {
        assert_eq!(records(&journal, index * each), json!([{"remove": key}]));
    }
    fs::remove_file(folder.path.join(format!("r-{each}"))).unwrap();
    assert!(Journal::open(&folder, "r-", 0..end).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_directory_is_private_and_has_one_user_and_one_id() {
    let root = tempdir().unwrap();
    let path = root.path().join("a/b");
    let mut first = open(&path).await.unwrap();
    let (id, folder) = (first.id().to_owned(), first.add_table().unwrap());
    for name in ["", ID, "table-1"] {
        assert_eq!(
            path.join(name).metadata().unwrap().permissions().mode() & 0o77,
            0
        );
    }
    drop(first);
    assert!(
        open(&path)
            .await
            .err()
            .unwrap()
            .to_string()
            .contains("in use")
    );
    drop(folder);
    let second = open(&path).await.unwrap();
    assert_eq!(
        (second.id(), second.tables().unwrap().len()),
        (id.as_str(), 0)
    );
}

#[tokio::test]
async fn foreign_files_and_newer_formats_are_refused() {
    let root = tempdir().unwrap();
    for name in ["lost+found", "photos"] {
        fs::create_dir(root.path().join(name)).unwrap();
    }
    assert!(matches!(open(root.path()).await, Err(Error::Unfit(_))));
    assert_eq!(list(root.path()).unwrap().len(), 2);
    fs::remove_dir(root.path().join("photos")).unwrap();
    open(root.path())
        .await
        .unwrap()
        .root
        .save(ID, &json!({"format": 2}))
        .unwrap();
    assert!(
        open(root.path())
            .await
            .err()
            .unwrap()
            .to_string()
            .contains("has format 2")
    );
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_full_disk_leaves_the_last_state() {
    let root = tempdir().unwrap();
    let folder = open(root.path()).await.unwrap().add_table().unwrap();
    folder.save(STATE, &1).unwrap();
    std::os::unix::fs::symlink("/dev/full", folder.path.join("state.new")).unwrap();
    assert!(
        folder
            .save(STATE, &2)
            .unwrap_err()
            .to_string()
            .contains("is full")
    );
    assert_eq!(folder.load(STATE), Ok(1));
}
