//! Encrypted backups. A letter stands for a key, and a word for a file of keys.

mod activation;
mod forgery;
mod locked;
mod offers;
mod retirement;

use api::v1;
use backup::catalogue::Catalogue;
use backup::{BackupKey, Encryption, Folder, KeyFile, KeyId, Keyed, Repository};
use router::{BackupKeyring, Options};

use super::shares::{address, with_store};
use super::*;
use crate::support::flaky::Flaky;
use crate::support::within;

const FIRST: &str = "p=a s=a v=first";
const SECOND: &str = "p=a s=a v=second";

fn key(letter: char) -> BackupKey {
    BackupKey::from_secret([letter as u8; 32])
}

fn id(letter: char) -> KeyId {
    key(letter).id()
}

fn file(letters: &str) -> KeyFile {
    letters.chars().map(key).collect()
}

fn needs(letter: char) -> String {
    format!("needs backup key {}", id(letter))
}

fn at(time: &Value) -> Value {
    json!({"SourceTableName": TABLE, "TargetTableName": "again", "RestoreDateTime": time})
}

async fn set_encryption(router: &Client, is_on: bool) {
    let request = within(
        router.deadline,
        v1::SetBackupEncryptionRequest { off: !is_on },
    );
    router
        .operator()
        .set_backup_encryption(request)
        .await
        .unwrap();
}

/// A cluster with one node and one router, whose table has the item [`FIRST`].
struct Site {
    things: Things,
    /// The router's mount.
    store: Arc<Refusing>,
    /// The router's connection to ZooKeeper.
    way: Flaky,
    options: Options,
}

impl Site {
    async fn start(keys: &str) -> Self {
        let cluster = Cluster::start(1).await;
        let store = Refusing::new();
        let way = Flaky::new(&cluster.store);
        let mut options = with_store(cluster.options_through(&way), &store);
        options.allow_single_replica = true;
        options.backup_keys.set(file(keys));
        let router = Client::start(options.clone()).await;
        let things = Things { cluster, router };
        things.create(TABLE, "", &json!({})).await;
        things.put(FIRST).await;
        Self {
            things,
            store,
            way,
            options,
        }
    }

    /// `meanwhile` runs while the router is down.
    async fn restart(mut self, meanwhile: impl AsyncFnOnce(&mut Options)) -> Self {
        self.things.router.router.shutdown().await;
        meanwhile(&mut self.options).await;
        self.things.router = Client::start(self.options.clone()).await;
        self
    }

    async fn add_router(&self, keys: &str) -> (Client, Arc<BackupKeyring>) {
        let options = with_store(self.things.cluster.options(), &self.store.another_mount());
        let keyring = Arc::clone(&options.backup_keys);
        keyring.set(file(keys));
        (Client::start(options).await, keyring)
    }

    fn set_keys(&self, keys: &str) {
        self.options.backup_keys.set(file(keys));
    }

    /// Reads with all keys, and writes plain files.
    fn repository(&self) -> Repository {
        large::repository(&self.store.another_mount()).with_encryption(Encryption {
            keys: file("abc"),
            ..Encryption::default()
        })
    }

    async fn only_archive(&self) -> Folder {
        let ids = self.repository().archives(|_, _| true).await.unwrap();
        assert_eq!(ids.len(), 1, "{ids:?}");
        self.repository().folder(ids[0])
    }

    async fn paths_with(&self, part: &str) -> Vec<String> {
        let files = self.store.list("", "").await.unwrap().into_iter();
        files
            .map(|it| it.path)
            .filter(|it| it.contains(part))
            .collect()
    }

    /// Returns a time that can be restored.
    async fn begin_history(&self) -> Value {
        self.things.set_recovery(true).await;
        self.things.next_moment().await
    }

    async fn back_up(&self) -> Value {
        let backup = self.things.begin_backup().await;
        self.things.until_available(&backup).await;
        backup
    }

    /// Restores the history to a new table, and returns its items.
    async fn restored(&self, time: &Value, target: &str) -> Vec<String> {
        let request = merged(at(time), &json!({"TargetTableName": target}));
        self.things.call("RestoreTableToPointInTime", request).await;
        self.items_of(target).await
    }

    /// Turns the history off. Returns the request that names it.
    async fn end_history(&self) -> Value {
        self.things.set_recovery(false).await;
        let mut listed = Vec::new();
        eventually("the history has ended", async || {
            listed = self.things.listed(json!({"BackupType": "SYSTEM"})).await;
            listed.iter().any(|it| it["EndReason"].is_string())
        })
        .await;
        json!({"BackupArn": listed[0]["BackupArn"], "TargetTableName": "again"})
    }

    async fn items_of(&self, table: &str) -> Vec<String> {
        self.things.until_active(table).await;
        let scan = json!({"TableName": table, "ConsistentRead": true});
        self.things.read("Scan", scan).await.unwrap()
    }

    async fn encryption(&self) -> v1::BackupEncryption {
        let status = self.things.router.status().await.unwrap();
        status.backup_encryption.unwrap_or_default()
    }

    async fn until_key(&self, letter: char) {
        eventually("the key is active", async || {
            self.encryption().await.active_key == id(letter).to_string()
        })
        .await;
    }

    /// Whether a notice or a table's trouble in the status has this text.
    async fn says(&self, text: &str) -> bool {
        let status = self.things.router.status().await.unwrap();
        let troubles = status.backups.iter().map(|it| &it.trouble);
        troubles.chain(&status.notices).any(|it| it.contains(text))
    }

    async fn until_said(&self, text: &str) {
        eventually(text, async || self.says(text).await).await;
    }

    /// Waits until the newest copy of the history has this key.
    async fn until_copied(&self, key: Option<char>) {
        let folder = self.only_archive().await;
        let ending = key.map_or(".gz".to_owned(), |it| format!("{}.enc", id(it)));
        eventually("the history has a new copy", async || {
            let Some((newest, _)) = folder.copies().await.unwrap().complete.pop() else {
                return false;
            };
            let manifest = folder.manifest(newest).await;
            manifest.is_ok_and(|it| it.files[0].to_string().ends_with(&ending))
        })
        .await;
    }

    async fn catalogue(&self) -> Option<Keyed<Catalogue>> {
        let repository = self.repository();
        let cluster = repository.clusters().await.unwrap()[0];
        repository.unverified_catalogue(cluster).await.unwrap()
    }

    async fn until_catalogue_has(&self, key: char) {
        eventually("the catalogue is signed", async || {
            self.catalogue()
                .await
                .is_some_and(|it| it.key == Some(id(key)))
        })
        .await;
    }

    async fn key_page(&self, after: String) -> v1::ListBackupKeysResponse {
        let router = &self.things.router;
        let request = within(router.deadline, v1::ListBackupKeysRequest { after });
        router
            .operator()
            .list_backup_keys(request)
            .await
            .unwrap()
            .into_inner()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_continues_when_encryption_is_turned_on_rotated_and_turned_off_and_on() {
    let site = Site::start("").await;
    let site = site
        .restart(async |it| it.accept_plain_until = Some(u64::MAX))
        .await;
    let things = &site.things;
    let mut moments = vec![(site.begin_history().await, FIRST.to_owned())];
    let mut write_with = async |key| {
        let item = format!("p=a s=a v={}", moments.len());
        things.put(&item).await;
        moments.push((things.next_moment().await, item));
        site.until_copied(key).await;
        let info = site.only_archive().await.keyed_info().await.unwrap();
        assert_eq!(info.unwrap().key, key.map(id));
    };
    site.set_keys("a");
    write_with(Some('a')).await;
    site.set_keys("ab");
    write_with(Some('b')).await;
    set_encryption(&things.router, false).await;
    write_with(None).await;
    assert_eq!(site.encryption().await.state, "off");
    set_encryption(&things.router, true).await;
    write_with(Some('b')).await;
    for (number, (time, item)) in moments.into_iter().enumerate() {
        assert_eq!(
            site.restored(&time, &format!("again-{number}")).await,
            [item]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_needs_plain_files_is_refused_with_the_line_that_allows_it() {
    let site = Site::start("").await;
    let plain = site.begin_history().await;
    site.set_keys("a");
    site.until_copied(Some('a')).await;
    let things = &site.things;
    things.put(SECOND).await;
    let encrypted = things.next_moment().await;
    assert_eq!(site.restored(&encrypted, "later").await, [SECOND]);

    let until = (plain.as_f64().unwrap() * 1000.0).round() as u64 + 1;
    let line = backup::accepting_line(until);
    things
        .refuses("RestoreTableToPointInTime", at(&plain), &line)
        .await;
    let site = site
        .restart(async |it| it.accept_plain_until = Some(until))
        .await;
    assert_eq!(site.restored(&plain, "again").await, [FIRST]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_the_list_of_keys_count_each_file_once() {
    let site = Site::start("").await;
    let site = site
        .restart(async |it| it.timing.backups.page_names = 2)
        .await;
    site.back_up().await;
    let plain = site.only_archive().await;
    for number in 0..50 {
        plain.write_items(1, number, Vec::new()).await.unwrap();
    }
    site.set_keys("a");
    site.until_key('a').await;
    site.back_up().await;
    site.set_keys("ab");
    site.until_catalogue_has('b').await;

    let mut page = site.key_page(String::new()).await;
    assert_eq!(page.keys, ['a', 'b'].map(|it| id(it).to_string()));
    let mut archives = page.archives;
    while !page.next.is_empty() {
        page = site.key_page(page.next).await;
        archives.extend(page.archives);
    }
    let (parts, others): (Vec<_>, Vec<_>) = archives
        .iter()
        .partition(|it| it.path == plain.id.to_string());
    assert_eq!(parts.len(), 3, "{parts:?}");
    let counted: u64 = parts.iter().map(|it| it.plain_files).sum();
    // The other two are `archive.json` and the manifest.
    assert_eq!(counted, site.paths_with(".gz").await.len() as u64 + 2);
    let found: Vec<_> = others
        .iter()
        .map(|it| (it.kind.as_str(), it.keys.concat(), it.plain_files))
        .collect();
    assert_eq!(
        found,
        [
            ("catalogue", id('b').into(), 0),
            ("backup", id('a').into(), 0)
        ]
    );
}

/// A round confirms its key with ZooKeeper after it has closed the shards.
#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_that_loses_zookeeper_in_its_round_does_not_blame_the_history() {
    let site = Site::start("a").await;
    site.until_key('a').await;
    site.begin_history().await;
    let relay = &site.things.cluster.relay;
    let rounds = Arc::new(locks::Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&rounds);
    relay.rule(move |_, operation| {
        let Some(time) = closing_time(operation) else {
            return Fate::Pass;
        };
        seen.lock().insert(time);
        Fate::Hold
    });
    eventually("the archiver waits", async || !rounds.lock().is_empty()).await;
    let cut = async {
        eventually("the deletion waits too", async || rounds.lock().len() > 1).await;
        site.way.cut();
        relay.pass_all();
    };
    let (deleted, ()) = tokio::join!(site.things.attempt("DeleteTable", json!({})), cut);
    let error = deleted.unwrap_err();
    assert!(error.contains("ZooKeeper can't be reached"), "{error}");
    assert!(!error.contains("point-in-time"), "{error}");
}
