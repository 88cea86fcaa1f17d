//! A router signs nothing that a plain file claims. These tests run on one thread, for their mutants.

use backup::Header;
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
