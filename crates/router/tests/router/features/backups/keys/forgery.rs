//! A router signs nothing that a plain file claims. These tests run on one thread, for their mutants.

use backup::{Header, Names};
use model::Timestamp;

use super::*;

#[tokio::test]
async fn a_round_does_not_repeat_the_time_of_a_plain_file() {
    let site = Site::start("a").await;
    site.begin_history().await;
    let folder = site.only_archive().await;
    let (last, _) = folder.change_files(0).await.unwrap().pop().unwrap();
    let claimed = Some(Timestamp::end_of_millis(now_millis() + 3_600_000));
    let header = Header {
        resolved: claimed,
        ..folder.read_header(&last).await.unwrap()
    };
    // Only a round that has seen the file gets beyond this number.
    let number = last.number + 500;
    folder
        .write_changes(number, header, Vec::new())
        .await
        .unwrap();
    let mut next = None;
    eventually("a round follows the plain file", async || {
        next = folder.change_files(number + 1).await.unwrap().pop();
        next.is_some()
    })
    .await;
    let (name, _) = next.unwrap();
    let header = folder.read_header(&name).await.unwrap();
    assert!(header.resolved < claimed, "the forgery is signed");
}

#[tokio::test]
async fn a_forged_catalogue_is_reported_and_neither_used_nor_signed() {
    let site = Site::start("a").await;
    site.back_up().await;
    site.until_catalogue_has('a').await;
    let cluster = site.only_archive().await.id.cluster;
    let repository = site.repository();
    // It keeps an id that ZooKeeper knows.
    let mut forged = site.catalogue().await.unwrap().content;
    forged.contents.tables.clear();
    let forge = async |_: &mut Options| repository.write_catalogue(cluster, forged).await.unwrap();
    let site = site.restart(forge).await;
    eventually("the router reports the file", async || {
        assert_eq!(
            site.catalogue().await.unwrap().key,
            None,
            "the forgery is signed"
        );
        site.says("is not signed, and ZooKeeper does not know it")
            .await
    })
    .await;
    let survey = json!({"TableName": null, "Survey": {"ClusterId": cluster}});
    site.things
        .refuses("ListBackups", survey, "may be forged")
        .await;
    site.store
        .delete(&[backup::catalogue::path(cluster)])
        .await
        .unwrap();
    site.until_catalogue_has('a').await;
}

#[tokio::test]
async fn a_plain_catalogue_gains_nothing_by_claiming_an_early_time() {
    let site = Site::start("a").await;
    let site = site
        .restart(async |it| it.accept_plain_until = Some(1000))
        .await;
    site.back_up().await;
    site.until_catalogue_has('a').await;
    let (cluster, repository) = (site.only_archive().await.id.cluster, site.repository());
    let mut forged = site.catalogue().await.unwrap().content;
    forged.written_millis = 1;
    let forge = async |_: &mut Options| repository.write_catalogue(cluster, forged).await.unwrap();
    let site = site.restart(forge).await;
    let survey = json!({"TableName": null, "Survey": {"ClusterId": cluster}});
    site.things
        .refuses("ListBackups", survey, "may be forged")
        .await;
}

#[tokio::test]
async fn a_plain_info_lends_its_name_to_no_encrypted_history() {
    let site = Site::start("a").await;
    let time = site.begin_history().await;
    site.end_history().await;
    let folder = site.only_archive().await;
    let mut info = folder.required_info().await.unwrap();
    info.table.name = "other".parse().unwrap();
    let arn = ::dynamodb::backup::arn(&info.table.name, folder.id, ::dynamodb::Region::default());
    let site = site
        .restart(async |_| folder.write_info(&info).await.unwrap())
        .await;
    let request = json!({"BackupArn": arn, "TargetTableName": "again", "RestoreDateTime": time});
    site.things
        .refuses("RestoreTableFromBackup", request, "has just changed")
        .await;
}

/// Makes a history seem to begin at `millis`. Plain copies have that time and later ones, and a plain
/// index puts the signed copy between them, where no reader looks first.
async fn forge_start(store: &Refusing, folder: Folder, millis: u64) {
    let (signed, _) = folder.copies().await.unwrap().complete.remove(0);
    let path = format!("{}/copies/{signed:016x}/manifest.json", folder.id);
    let original = store.get(&path, 0..u64::MAX).await.unwrap().unwrap();
    let mut manifest = folder.manifest(signed).await.unwrap();
    manifest.files = Names::default();
    for (later, copy) in (0..).zip([1, 2, signed, 3, 4]) {
        manifest.highest = Timestamp::from_millis(millis + later);
        folder.write_manifest(copy, &manifest).await.unwrap();
    }
    // This writes the index.
    folder.into_own().copies_for(Timestamp::ZERO).await.unwrap();
    store.put(&path, original).await.unwrap();
}

#[tokio::test]
async fn a_forged_start_of_a_history_does_not_round_a_whole_second_up() {
    let site = Site::start("a").await;
    let second = site.begin_history().await.as_f64().unwrap() as u64 + 1;
    eventually("the history has the whole second", async || {
        site.things.latest().await.as_f64() > Some(second as f64 + 1.0)
    })
    .await;
    let folder = site.only_archive().await;
    let store = Arc::clone(&site.store);
    // Only a router without the active key reads a plain index. No file gets that key.
    store.refuse(Some(""));
    site.set_keys("ab");
    site.until_key('b').await;
    let forge = async |options: &mut Options| {
        options.backup_keys.set(file("a"));
        store.refuse(None);
        forge_start(&store, folder, second * 1000 + 500).await;
    };
    let site = site.restart(forge).await;
    let request = at(&second.into());
    let begun = site.things.call("RestoreTableToPointInTime", request).await;
    let time = &begun["TableDescription"]["RestoreSummary"]["RestoreDateTime"];
    assert_eq!(time.as_f64(), Some(second as f64), "the time is rounded");
    assert_eq!(site.items_of("again").await, [FIRST]);
}

#[tokio::test]
async fn a_running_backup_does_not_follow_a_plain_info_without_its_time() {
    let site = Site::start("a").await;
    site.store.refuse(Some("copies"));
    site.things.begin_backup().await;
    let folder = site.only_archive().await;
    eventually("the backup stores changes", async || {
        site.things.put(SECOND).await;
        !site.paths_with("/changes/").await.is_empty()
    })
    .await;
    let mut info = folder.required_info().await.unwrap();
    info.time = None;
    folder.write_info(&info).await.unwrap();
    site.until_said("archive.json was changed: delete this backup")
        .await;
}

#[tokio::test]
async fn the_status_warns_while_new_plain_files_are_accepted() {
    let mut site = Site::start("a").await;
    for (until, warns) in [(now_millis(), false), (u64::MAX, true)] {
        site = site
            .restart(async |it| it.accept_plain_until = Some(until))
            .await;
        site.until_key('a').await;
        assert_eq!(site.says("new backups can be forged").await, warns);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn a_signed_forgery_is_noticed() {
    use mutants::{Mutant, assert_noticed};
    let said = "the forgery is signed";
    let test = a_round_does_not_repeat_the_time_of_a_plain_file;
    assert_noticed(Mutant("RoundSignsClaims"), test, said);
    let test = a_forged_catalogue_is_reported_and_neither_used_nor_signed;
    assert_noticed(Mutant("ForgedCatalogueSigned"), test, said);
}

#[cfg(feature = "mutants")]
#[test]
fn a_rounded_time_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("ForgedStartRoundsTime"),
        a_forged_start_of_a_history_does_not_round_a_whole_second_up,
        "the time is rounded",
    );
}
