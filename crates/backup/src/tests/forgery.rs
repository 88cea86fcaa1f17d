//! A forger can change any file and repair its checksum, but has no key.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::value::RawValue;

use super::*;

const KEYS: &[u8] = &[1, 2];
/// The first encrypted copy of [`Archive::rotated`].
const ENCRYPTED_FROM: u64 = 50;

/// Another archive in the same store and with the same keys. It has other items at the same positions.
async fn neighbour(archive: &Archive) -> Archive {
    let keyed = archive.with_keys(KEYS, None);
    let id = ArchiveId { number: 0, ..ID };
    let other = keyed.with_folder(keyed.folder.repository.folder(id));
    let info = keyed.folder.required_info().await.unwrap();
    other.folder.write_info(&info).await.unwrap();
    other.changes(5, 5, &[(60, "a=other")], 65).await;
    other.changes(7, 7, &[(80, "a=other")], 85).await;
    other.copy(70, (7, 6), "a=other", &[]).await;
    // Once it was empty, so this manifest needs no file.
    let mut manifest = other.folder.manifest(70).await.unwrap();
    manifest.files = Names::default();
    other.folder.write_manifest(71, &manifest).await.unwrap();
    other
}

/// Replaces a file, and repairs the checksum in its name or in its envelope.
async fn replace(archive: &Archive, path: &str, mut content: Vec<u8>) {
    archive.store.delete(&[path.to_owned()]).await.unwrap();
    let mut path = path.to_owned();
    let name = path.rfind('/').unwrap() + 1;
    if FileName::parse(&path[name..]).is_some() {
        path.replace_range(name + 15..name + 79, &checksum::sha256(&content));
    } else if let Ok(fields) = serde_json::from_slice::<BTreeMap<&str, &RawValue>>(&content) {
        let text = |name| fields.get(name).map_or("", |it| it.get().trim_matches('"'));
        let sum = checksum::sha256(["key", "hmac", "content"].map(text).concat().as_bytes());
        content = String::from_utf8_lossy(&content)
            .replacen(text("sha256"), &sum, 1)
            .into();
    }
    archive.store.put(&path, content.into()).await.unwrap();
}

/// To a reader, the forger's key looks like one that its file lacks.
async fn forge_with_own_key(plain: &Archive, number: u64, random: &mut StdRng) {
    let forger = plain.with_keys(&[9], None);
    match (
        random.random_range(0..3),
        plain.folder.described().await.unwrap(),
    ) {
        (0, Some(mut info)) => {
            info.time = random
                .random_bool(0.5)
                .then(|| Timestamp::end_of_millis(60));
            forger.folder.write_info(&info).await.unwrap();
        }
        (1, _) => drop(forger.changes(number, number, &[(1, "a=forged")], 99).await),
        _ => {
            forger
                .copy(10 * number, (number, number), "b=forged", &[])
                .await;
        }
    }
}

/// `plain` writes without a key.
async fn tamper(plain: &Archive, random: &mut StdRng) {
    let all = plain.paths().await;
    let own: Vec<_> = all
        .iter()
        .filter(|it| it.starts_with(&ID.to_string()))
        .collect();
    let path = *own.choose(random).unwrap();
    let mut content = plain.file(path).await.to_vec();
    let at = random.random_range(0..content.len());
    let number = random.random_range(3..8);
    match random.random_range(0..8) {
        0 => content[at] ^= 1,
        1 => content.truncate(at.max(1)),
        2..5 => {
            let alike = |it: &&String| it.len() == path.len();
            let others: Vec<_> = all.iter().filter(alike).collect();
            content = plain.file(others.choose(random).unwrap()).await.to_vec();
        }
        5 => {
            let real = plain.folder.change_files(number).await.unwrap();
            let real = real.into_iter().take(random.random_range(0..2));
            let real: Vec<_> = real.map(|(_, entry)| entry.path).collect();
            plain.store.delete(&real).await.unwrap();
            plain.changes(number, number, &[(1, "a=forged")], 99).await;
            return;
        }
        6 => return forge_with_own_key(plain, number, random).await,
        _ => {
            return plain
                .copy(10 * number, (number, number), "b=forged", &[])
                .await;
        }
    }
    replace(plain, path, content).await;
}

#[tokio::test]
async fn a_restore_after_encryption_began_returns_the_right_items_or_fails() {
    // The whole file of keys, the one from before the rotation, and one without the former key.
    let readers = [(KEYS, 50..=80), (&[1], 50..=60), (&[2], 70..=80)];
    let mut outcomes = BTreeMap::<(&[u8], bool), u32>::new();
    for seed in 0..1000 {
        let mut random = StdRng::seed_from_u64(seed);
        let plain = Archive::rotated().await;
        neighbour(&plain).await;
        for _ in 0..random.random_range(1..4) {
            tamper(&plain, &mut random).await;
        }
        for (keys, covered) in &readers {
            let reader = plain.with_keys(keys, Some(ENCRYPTED_FROM));
            for millis in [50, 60, 70, 80] {
                let case = format!("seed {seed}, keys {keys:?}, at {millis}");
                let restored = reader.restore(millis).await;
                if covered.contains(&millis) {
                    *outcomes.entry((keys, restored.is_ok())).or_default() += 1;
                }
                match restored {
                    Ok(items) => assert_eq!(items, format!("a={millis}"), "{case}"),
                    // Damage ends a restore, but a locked file makes it wait.
                    Err(error) if error.is_locked() => assert!(
                        reader.check(millis).await.is_err(),
                        "{case}: the call accepts a restore that gets stuck: {error}"
                    ),
                    Err(_) => {}
                }
            }
        }
    }
    assert_eq!(outcomes.len(), 2 * readers.len());
    assert!(outcomes.values().all(|it| *it > 250), "{outcomes:?}");
}

#[tokio::test]
async fn a_restore_checks_the_copy_that_was_chosen_for_it() {
    let folder = Archive::rotated().await.with_keys(KEYS, None).folder;
    let replayed = replay(
        &folder,
        70,
        Timestamp::end_of_millis(60),
        &mut Items::default(),
    )
    .await;
    assert!(replayed.unwrap_err().is_damage());
}

#[tokio::test]
async fn all_files_of_a_backup_must_agree_on_its_time() {
    for (asked, of_changes, of_copy) in [
        (10, Some(10), 10),
        (20, Some(10), 10),
        (10, Some(20), 10),
        (10, None, 10),
        (10, Some(10), 5),
    ] {
        let archive = Archive::new(Some(10)).await.with_keys(KEYS, None);
        let folder = &archive.folder;
        archive.sign_info().await;
        let header = Header {
            table: definition(),
            before: Positions::new(),
            after: Positions::new(),
            resolved: None,
            origin: None,
            backup_time: of_changes.map(Timestamp::from_millis),
        };
        let name = folder.write_changes(1, header, Vec::new()).await.unwrap();
        archive.copy(30, (0, 0), "a=1", &[name.to_string()]).await;
        let mut manifest = folder.manifest(30).await.unwrap();
        manifest.backup_time = Some(Timestamp::from_millis(of_copy));
        folder.write_manifest(30, &manifest).await.unwrap();

        let is_sound = of_changes == Some(10) && of_copy == 10;
        assert_eq!(
            verify(folder, |_| {}).await.unwrap().damage.is_empty(),
            is_sound
        );
        let replayed = replay(
            folder,
            30,
            Timestamp::from_millis(asked),
            &mut Items::default(),
        )
        .await;
        assert_eq!(replayed.is_ok(), is_sound && asked == 10);
    }
}

#[tokio::test]
async fn a_plain_backup_gains_nothing_by_claiming_an_early_time() {
    let early = Archive::new(Some(10)).await;
    let forged = early.with_folder(
        early
            .folder
            .repository
            .folder(ArchiveId { number: 90, ..ID }),
    );
    let info = early.folder.required_info().await.unwrap();
    forged.folder.write_info(&info).await.unwrap();
    forged.copy(10, (0, 0), "a=forged", &[]).await;
    let restored = forged.with_keys(KEYS, Some(50)).restore(10).await;
    assert!(restored.unwrap_err().is_locked());
}

#[cfg(feature = "mutants")]
#[test]
fn a_credulous_restore_is_noticed() {
    use mutants::{Mutant, is_noticed};
    let forged = a_restore_after_encryption_began_returns_the_right_items_or_fails;
    assert!(is_noticed(Mutant("NoAssociatedData"), forged));
    assert!(is_noticed(Mutant("SignatureWithoutPath"), forged));
    assert!(is_noticed(Mutant("PlainFileRestored"), forged));
    let chosen = a_restore_checks_the_copy_that_was_chosen_for_it;
    assert!(is_noticed(Mutant("RestoreTrustsChoice"), chosen));
}
