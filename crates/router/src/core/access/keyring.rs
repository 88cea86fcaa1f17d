//! The access keys of a router.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ::dynamodb::access::{AccessKey, AccessKeys, InvalidAccessKeys, is_same_secret};
use ::dynamodb::signature::{SignedRequest, Verifier};
use arc_swap::ArcSwap;
use coordination::records::KeysUsedRecord;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::limits::{Bucket, Use};

/// The id of the [own key](Keyring::own_key). No file can have it, because of the blank.
const OWN_ID: &str = "own process";

/// Access keys that can be replaced. Every operation looks its key up anew, so a revoked key stops
/// working on open connections and streams too.
pub struct Keyring {
    keys: ArcSwap<Keys>,
    own_secret: String,
    last_used: Mutex<KeysUsedRecord>,
    /// Notified when [`last_used`](Self::last_used()) has news.
    pub(super) used: Notify,
}

struct Keys {
    verifier: Verifier,
    grants: HashMap<String, Arc<Grant>>,
    checksum: u32,
}

/// A key with the state of its limits.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) key: AccessKey,
    buckets: [Option<Bucket>; 2],
    /// A request only sets this, which is cheaper than reading the clock.
    was_used: AtomicBool,
}

impl Grant {
    pub(crate) fn bucket(&self, of: Use) -> Option<&Bucket> {
        self.buckets[of as usize].as_ref()
    }
}

/// Who has sent a valid id and secret.
#[derive(Clone)]
pub(crate) enum Holder {
    Key(Arc<Grant>),
    /// This process itself.
    Own,
}

impl Keys {
    /// Keys that are unchanged from `old` keep their debts.
    fn new(keys: Arc<AccessKeys>, checksum: u32, old: Option<&Self>) -> Self {
        let grant = |key: &AccessKey| {
            let kept = old.and_then(|old| old.grants.get(key.id()));
            let kept = kept.filter(|grant| grant.key == *key).cloned();
            let new = || {
                let buckets = key.limits().map(|limit| limit.map(Bucket::new));
                Arc::new(Grant {
                    key: key.clone(),
                    buckets,
                    was_used: AtomicBool::new(false),
                })
            };
            (key.id().to_owned(), kept.unwrap_or_else(new))
        };
        Self {
            grants: keys.iter().map(grant).collect(),
            verifier: Verifier::new(keys),
            checksum,
        }
    }
}

impl Keyring {
    /// The keys in the text of a file.
    pub fn parse(text: &str) -> Result<Self, InvalidAccessKeys> {
        let keys = Arc::new(AccessKeys::parse(text)?);
        Ok(Self::of(keys, crc32fast::hash(text.as_bytes())))
    }

    pub(crate) fn of(keys: Arc<AccessKeys>, checksum: u32) -> Self {
        Self {
            keys: ArcSwap::from_pointee(Keys::new(keys, checksum, None)),
            own_secret: format!("{:032x}", rand::random::<u128>()),
            last_used: Mutex::default(),
            used: Notify::new(),
        }
    }

    /// Uses the keys in the text of a file from now on, and returns whether that has changed. If the
    /// file could not be read or has a mistake, returns why, and the old keys stay in use.
    pub fn reload(&self, read: Result<String, String>) -> Result<bool, String> {
        let old = self.keys.load();
        if read.is_err() && mutant!(MissingKeysOpen) {
            let none = AccessKeys::parse("key = []").map_err(|error| error.to_string())?;
            self.keys
                .store(Arc::new(Keys::new(Arc::new(none), 0, None)));
        }
        let text = read?;
        let keys = AccessKeys::parse(&text).map_err(|error| error.to_string())?;
        let checksum = crc32fast::hash(text.as_bytes());
        let is_kept = |key: &AccessKey| old.grants.get(key.id()).is_some_and(|it| it.key == *key);
        let is_same = checksum == old.checksum && keys.iter().all(is_kept);
        if !is_same && !mutant!(KeysNotReloaded) {
            let keys = Keys::new(Arc::new(keys), checksum, Some(&old));
            self.keys.store(Arc::new(keys));
        }
        Ok(!is_same)
    }

    /// The id and the secret of a key for gRPC that only this process knows. It may do everything.
    pub fn own_key(&self) -> (&str, &str) {
        (OWN_ID, &self.own_secret)
    }

    /// Tells the file apart from those of other routers.
    pub(crate) fn checksum(&self) -> u32 {
        self.keys.load().checksum
    }

    pub(crate) fn knows(&self, id: &str) -> bool {
        self.keys.load().grants.contains_key(id)
    }

    /// `None` if there is no such key, or it has another secret.
    pub(crate) fn holder(&self, id: &str, secret: &str) -> Option<Holder> {
        let keys = self.keys.load();
        let is_own = id == OWN_ID && is_same_secret(secret, &self.own_secret);
        if is_own || mutant!(MissingKeysOpen) && keys.grants.is_empty() {
            return Some(Holder::Own);
        }
        let grant = keys.grants.get(id)?;
        let is_valid = is_same_secret(secret, grant.key.secret());
        is_valid.then(|| Holder::Key(self.hand_out(grant)))
    }

    /// The key that has signed a request.
    pub(crate) fn signer(
        &self,
        service: &str,
        request: &SignedRequest<'_>,
        now_seconds: u64,
    ) -> Result<Arc<Grant>, ::dynamodb::Error> {
        let keys = self.keys.load();
        let key = keys.verifier.verify_for(service, request, now_seconds)?;
        // The verifier has the same keys.
        Ok(self.hand_out(&keys.grants[key.id()]))
    }

    fn hand_out(&self, grant: &Arc<Grant>) -> Arc<Grant> {
        if !grant.was_used.load(Ordering::Relaxed) {
            grant.was_used.store(true, Ordering::Relaxed);
            self.used.notify_one();
        }
        Arc::clone(grant)
    }

    pub(super) fn ids(&self) -> BTreeSet<String> {
        self.keys.load().grants.keys().cloned().collect()
    }

    /// When keys were last used in this process. Uses since the previous call get the time `now`.
    pub(super) fn last_used(&self, now_millis: u64) -> KeysUsedRecord {
        let (keys, mut record) = (self.keys.load(), self.last_used.lock());
        let grants = keys.grants.iter();
        let used = grants.filter(|(_, grant)| grant.was_used.swap(false, Ordering::Relaxed));
        record.merge(used.map(|(id, _)| (id.clone(), now_millis)));
        record.clone()
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keyring")
    }
}
