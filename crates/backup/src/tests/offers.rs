//! What is offered restores, and what can restore is offered.

use std::ops::RangeInclusive;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::encryption::key;
use super::*;

const ALL_KEYS: &[u8] = &[1, 2, 3];

impl Archive {
    /// The same archive for a writer of this generation. Key 0 stands for plain files.
    fn writing(&self, number: u8, generation: u64) -> Self {
        let encryption = Encryption {
            keys: ALL_KEYS.iter().copied().map(key).collect(),
            writing: match number {
                0 => Writing::Plain,
                _ => Writing::With(key(number)),
            },
            generation: Some(generation),
            plain: PlainFiles::Accepted,
        };
        let repository = self.folder.repository.clone().with_encryption(encryption);
        self.with_folder(repository.folder(ID))
    }

    async fn offer(&self) -> Offer {
        let timeline = Timeline::read(&self.folder).await.unwrap();
        self.folder.offer(&timeline, 0).await.unwrap()
    }

    /// What a router checks when it gets the call. Returns the copy, and a locked file on the way.
    pub(super) async fn check(&self, millis: u64) -> Result<(u64, Option<Error>), Error> {
        let (folder, time) = (
            self.folder.for_restore(millis),
            Timestamp::end_of_millis(millis),
        );
        let timeline = Timeline::read_for(&folder, Some(millis)).await?;
        let copies = &timeline.copies;
        let (copy, manifest) = copies
            .serving(time)
            .ok_or_else(|| folder.lacks_copy(copies))?;
        folder.info_for(*copy).await?;
        Ok((
            *copy,
            folder.check_history(&timeline, manifest, time).await?,
        ))
    }
}

/// A history of some periods, each with another key. Returns it, and the value of `a` at each tenth
/// millisecond from 10 on.
async fn random_history(random: &mut StdRng) -> (Archive, Vec<u64>) {
    let archive = Archive::new(None).await;
    let (mut values, mut position, mut value) = (Vec::new(), 0, 0);
    for generation in 0..random.random_range(2..6) {
        let writer = archive.writing(random.random_range(0..4), generation);
        writer.sign_info().await;
        let is_idle = random.random_bool(0.2);
        for round in 0..random.random_range(1..5) {
            let number = values.len() as u64 + 1;
            let millis = 10 * number;
            let item = format!("a={millis}");
            let changes = Vec::from_iter((!is_idle).then_some((millis, &*item)));
            writer.changes(number, position, &changes, millis + 9).await;
            if !is_idle {
                position += 1;
                value = millis;
            }
            values.push(value);
            // The key may change again before its first copy is complete.
            let chance = if round == 0 { 0.8 } else { 0.3 };
            if number == 1 || random.random_bool(chance) {
                let item = format!("a={value}");
                writer.copy(millis, (position, number), &item, &[]).await;
            }
        }
    }
    (archive, values)
}

#[tokio::test]
async fn a_time_is_offered_and_accepted_if_and_only_if_it_restores() {
    let mut outcomes = BTreeMap::<bool, u32>::new();
    for seed in 0..300 {
        let mut random = StdRng::seed_from_u64(seed);
        let (archive, values) = random_history(&mut random).await;
        let keys = ALL_KEYS.iter().copied().filter(|_| random.random_bool(0.7));
        let keys: Vec<_> = keys.collect();
        let until = random
            .random_bool(0.6)
            .then(|| random.random_range(10..150));
        let reader = archive.with_keys(&keys, until);
        let offer = reader.offer().await;
        let mut is_whole = true;
        for (millis, value) in (10..).step_by(10).zip(values) {
            let case = format!("seed {seed} at {millis}: {offer:?}");
            let is_offered = offer.windows.iter().any(|it| it.contains(&millis));
            let checked = reader.check(millis).await;
            let restored = reader.restore(millis).await;
            assert_eq!(is_offered, restored.is_ok(), "{case} {restored:?}");
            if let Ok(items) = &restored {
                assert_eq!(*items, format!("a={value}"), "{case}");
            }
            assert_eq!(checked.is_ok(), restored.is_ok(), "{case} {checked:?}");
            assert!(checked.err().is_none_or(|it| it.is_locked()), "{case}");
            is_whole &= is_offered;
            *outcomes.entry(is_offered).or_default() += 1;
        }
        assert!(is_whole || offer.locked.is_some(), "seed {seed}");
    }
    assert!(
        outcomes[&true] > 500 && outcomes[&false] > 500,
        "{outcomes:?}"
    );
}

#[tokio::test]
async fn an_offer_names_the_cure_and_says_whether_it_ends_with_the_latest_state() {
    let archive = Archive::rotated().await;
    let (first, second) = (key(1).id().to_string(), key(2).id().to_string());
    let line = accepting_line(50);
    let one = |window: RangeInclusive<u64>| vec![window];
    for (keys, until, windows, cure, is_newest_locked) in [
        (&[1, 2][..], Some(50), one(10..=85), None, false),
        (&[1, 2], None, one(50..=85), Some(&line), false),
        (
            &[1, 2],
            Some(30),
            vec![10..=29, 50..=85],
            Some(&line),
            false,
        ),
        (&[2], Some(99), vec![10..=45, 70..=85], Some(&first), false),
        (&[1], None, one(50..=65), Some(&second), true),
        (&[], Some(99), one(10..=45), Some(&first), true),
    ] {
        let offer = archive.with_keys(keys, until).offer().await;
        let said = offer.locked.as_ref().map(ToString::to_string);
        assert_eq!(offer.windows, windows, "{keys:?} {until:?}");
        assert_eq!(offer.is_newest_locked, is_newest_locked, "{keys:?}");
        assert_eq!(said.is_some(), cure.is_some(), "{said:?}");
        assert!(
            said.zip(cure)
                .is_none_or(|(said, cure)| said.contains(cure)),
            "{offer:?}"
        );
    }
}

#[tokio::test]
async fn locked_times_before_the_recovery_period_are_not_reported() {
    let folder = Archive::rotated().await.with_keys(&[2], None).folder;
    let timeline = Timeline::read(&folder).await.unwrap();
    for (keep_from, is_reported) in [(69, true), (70, false)] {
        let offer = folder.offer(&timeline, keep_from).await.unwrap();
        assert_eq!(offer.locked.is_some(), is_reported);
    }
}

#[tokio::test]
async fn the_last_readable_time_is_found_before_any_number_of_locked_files() {
    let archive = Archive::new(None).await;
    let old = archive.writing(1, 1);
    old.copy(1, (0, 1), "a=1", &[]).await;
    for number in 1..=100 {
        old.changes(number, 0, &[], number).await;
    }
    let new = archive.writing(2, 2);
    new.sign_info().await;
    for number in (101..3 * MOST_LAG).step_by(100) {
        new.changes(number, 0, &[], number).await;
    }
    let repository = archive.with_keys(&[1], None).folder.repository;
    let reader = archive.with_folder(repository.with_page(10).folder(ID));
    let window = 1..=100;
    assert_eq!(reader.offer().await.windows, [window]);
    assert_eq!(reader.check(100).await, Ok((1, None)));
    assert!(reader.check(101).await.unwrap_err().is_locked());
}

#[tokio::test]
async fn a_restore_names_a_locked_file_that_may_mark_an_earlier_end() {
    for file in ["a later change", "a rival", "a passed change", "the end"] {
        let archive = Archive::rotated().await;
        let other = archive.writing(3, 3);
        match file {
            "a later change" => drop(other.changes(8, 8, &[], 95).await),
            "a rival" => drop(other.changes(7, 7, &[], 95).await),
            "a passed change" => drop(other.changes(6, 7, &[], 76).await),
            _ => {
                let cause = Ending::Broken("a shard has set its clock back".to_owned());
                other
                    .folder
                    .write_end(End { millis: 76, cause })
                    .await
                    .unwrap();
            }
        }
        let reader = archive.with_keys(&[1, 2], None);
        let (_, passed) = reader.check(80).await.unwrap();
        let names_key = passed.is_some_and(|it| it.to_string().contains(&key(3).id().to_string()));
        assert_eq!(names_key, file != "a later change", "{file}");
        assert_eq!(reader.restore(80).await.unwrap(), "a=80");
    }
}

#[tokio::test]
async fn the_loader_names_a_locked_change_file_that_the_call_could_read() {
    for (number, is_passed) in [(5, false), (6, true), (7, true), (8, false)] {
        // The order of two files with one number depends on their checksums.
        for resolved in 50..66 {
            let archive = Archive::rotated().await;
            archive
                .writing(3, 3)
                .changes(number, 7, &[], resolved)
                .await;
            let caller = archive.with_keys(ALL_KEYS, None);
            assert_eq!(caller.check(80).await, Ok((70, None)));
            let loader = archive.with_keys(&[1, 2], None);
            let passed = loader.load(80, &mut Items::default()).await.unwrap();
            let said = passed.map_or_default(|it| it.to_string());
            let names_key = said.contains(&key(3).id().to_string());
            assert_eq!(names_key, is_passed, "{number}: {said}");
        }
    }
}

#[tokio::test]
async fn a_file_that_is_missing_behind_a_locked_one_leaves_no_restore_waiting() {
    // The copy needs the files from 10 on.
    for (locked, missing, is_refused) in [
        (10, 12, true),
        (10, 50, true),
        (10, 80, true),
        (5, 50, false),
    ] {
        let archive = Archive::new(None).await;
        let writer = archive.writing(1, 1);
        writer.sign_info().await;
        writer.copy(10, (10, 10), "a=1", &[]).await;
        for number in (10..=80).filter(|it| *it != missing) {
            writer
                .changes(number, number, &[(number, "a=2")], number)
                .await;
        }
        archive.writing(2, 2).changes(locked, 0, &[], 1).await;
        let reader = archive.with_keys(&[1], None);
        let case = format!("locked {locked}, missing {missing}");
        assert!(reader.check(missing - 1).await.is_ok(), "{case}");
        let checked = reader.check(80).await;
        assert_eq!(
            checked.is_err_and(|it| it.is_locked()),
            is_refused,
            "{case}"
        );
        let error = reader.restore(80).await.unwrap_err();
        assert_eq!(error.is_locked(), is_refused, "{case}");
        assert!(
            error.to_string().contains(&key(2).id().to_string()),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_backup_needs_the_keys_of_its_changes_too() {
    let archive = Archive::new(Some(10)).await;
    let name = archive.writing(1, 1).changes(1, 0, &[], 20).await;
    archive.writing(2, 2).copy(30, (0, 0), "a=1", &[name]).await;
    for (keys, is_locked) in [(&[1, 2][..], false), (&[2], true)] {
        let folder = archive.with_keys(keys, None).folder;
        let checked = folder.check_backup(&folder.outline(30).await.unwrap());
        assert_eq!(checked.is_err_and(|it| it.is_locked()), is_locked);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_careless_offer_is_noticed() {
    use mutants::{Mutant, is_noticed};
    let exact = a_time_is_offered_and_accepted_if_and_only_if_it_restores;
    assert!(is_noticed(Mutant("LockedChangesUnchecked"), exact));
    let said = a_restore_names_a_locked_file_that_may_mark_an_earlier_end;
    assert!(is_noticed(Mutant("LockedEndUnsaid"), said));
    let loaded = the_loader_names_a_locked_change_file_that_the_call_could_read;
    assert!(is_noticed(Mutant("LoaderPassesInSilence"), loaded));
    let ends = a_file_that_is_missing_behind_a_locked_one_leaves_no_restore_waiting;
    assert!(is_noticed(Mutant("RestoreAwaitsAnyKey"), ends));
    let latest = an_offer_names_the_cure_and_says_whether_it_ends_with_the_latest_state;
    assert!(is_noticed(Mutant("OldStateTakenForLatest"), latest));
}
