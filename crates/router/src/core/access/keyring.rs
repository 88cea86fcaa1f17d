//! The access keys of a router.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ::dynamodb::access::{
    AccessKey, AccessKeys, InvalidAccessKeys, KeyFiles, Principal, Role, is_same_secret,
};
use ::dynamodb::signature::{
    CACHED_TEMPORARY_KEYS, Signatory, SignedRequest, TemporaryKey, Verifier,
};
use ::dynamodb::sts::Opened;
use ::dynamodb::{Error, Exception};
use arc_swap::ArcSwap;
use coordination::records::KeysUsedRecord;
use locks::Mutex;
use model::CollectTree as _;
use quick_cache::sync::Cache;
use rustc_hash::FxHashMap;
use tokio::sync::Notify;

use super::issuers::Issuers;
use super::limits::Use;
use super::rates::{Buckets, Rate};
use super::tenants::Tenant;

/// The id of the [own key](Keyring::own_key). No file can have it, because of the blank.
const OWN_ID: &str = "own process";

/// Access keys that can be replaced. Every operation looks its key up anew, so a revoked key stops
/// working on open connections and streams too.
pub struct Keyring {
    keys: ArcSwap<Keys>,
    /// The fingerprints of the [revoked](crate::core::cluster::revoked) keys. Locked while `keys` is replaced.
    revoked: Mutex<BTreeSet<String>>,
    own_secret: String,
    last_used: Mutex<KeysUsedRecord>,
    /// Notified when [`last_used`](Self::last_used()) has news.
    pub(in crate::core) used: Notify,
}

/// One version of the file of access keys.
pub(crate) struct Keys {
    pub(crate) file: Arc<AccessKeys>,
    /// The revoked keys, which were taken out of `file`.
    pub(crate) refused: Vec<AccessKey>,
    pub(crate) issuers: Issuers,
    verifier: Verifier,
    grants: FxHashMap<String, Arc<Grant>>,
    /// The limits of each role, which all its sessions share.
    roles: HashMap<String, Buckets>,
    /// By session token. A new version begins without any, so it looks their roles, keys and issuers
    /// up again.
    temporary: Cache<String, Arc<Temporary>>,
    checksum: u32,
    /// `None`: the keys were not loaded from files.
    source: Option<KeyFiles>,
}

/// A key with the state of its limits. A temporary key has the key and the limits of its role.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) key: AccessKey,
    pub(crate) principal: Principal,
    /// Whether policies see TLS on every connection. Only for the role of a function in a template.
    pub(crate) assumes_tls: bool,
    /// Only for a session of a role with `tenant_tag`.
    pub(crate) tenant: Option<Tenant>,
    buckets: Buckets,
    /// A request only sets this, which is cheaper than reading the clock.
    was_used: AtomicBool,
}

impl Grant {
    pub(crate) fn new(key: AccessKey, principal: Principal) -> Self {
        Self {
            buckets: Buckets::new(&key),
            tenant: None,
            key,
            principal,
            assumes_tls: false,
            was_used: AtomicBool::new(false),
        }
    }

    /// `None` if nothing limits this use.
    pub(crate) fn rate(&self, of: Use) -> Option<Rate<'_>> {
        self.buckets.rate(of, self.tenant.as_ref())
    }

    fn has_ended(&self, now_seconds: u64) -> bool {
        self.key.has_expired(now_seconds) && !mutant!(KeyOutlivesItsEnd)
    }
}

struct Temporary {
    opened: Opened,
    grant: Arc<Grant>,
}

impl TemporaryKey for Temporary {
    fn secret(&self) -> &str {
        &self.opened.secret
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
    /// Keys and roles that are unchanged from `old` keep their debts.
    fn new(file: Arc<AccessKeys>, checksum: u32, old: Option<&Self>) -> Self {
        let grant = |key: &AccessKey| {
            let kept = old.and_then(|old| old.grants.get(key.id()));
            let kept = kept.filter(|it| it.key == *key && it.principal.scope == *file.scope());
            let new = || Arc::new(Grant::new(key.clone(), Principal::user(key, file.scope())));
            (key.id().to_owned(), kept.cloned().unwrap_or_else(new))
        };
        let limits = |role: &Role| {
            let updated = old.and_then(|old| {
                let before = &old.file.role(&role.name)?.key;
                Some(old.roles.get(&role.name)?.updated(before, &role.key))
            });
            let buckets = updated.unwrap_or_else(|| Buckets::new(&role.key));
            (role.name.clone(), buckets)
        };
        let grants = file.iter().map(grant).collect();
        let roles = file.roles().map(limits).collect();
        Self {
            issuers: Issuers::new(file.issuers(), old.map(|old| &old.issuers)),
            verifier: Verifier::new(Arc::clone(&file)),
            grants,
            roles,
            temporary: Cache::new(CACHED_TEMPORARY_KEYS),
            checksum,
            source: None,
            refused: Vec::new(),
            file,
        }
    }

    fn loaded(file: AccessKeys, files: KeyFiles, old: Option<&Self>) -> Self {
        let mut keys = Self::new(Arc::new(file), files.checksum(), old);
        keys.source = Some(files);
        keys
    }

    /// The grant of a session. `None` if there is no such role.
    pub(crate) fn grant_of_role(&self, role: &str, principal: Principal) -> Option<Arc<Grant>> {
        let key = self.file.role(role)?.key.clone();
        let tenancy = key.tenancy();
        let tenant = tenancy.map(|it| Tenant::new(role, principal.tag(&it.tag)));
        Some(Arc::new(Grant {
            key,
            tenant,
            assumes_tls: false,
            principal,
            buckets: self.roles.get(role)?.clone(),
            was_used: AtomicBool::new(false),
        }))
    }

    /// The temporary key with this id and session token.
    fn open(&self, id: &str, token: &str, now_seconds: u64) -> Result<Arc<Temporary>, Error> {
        if let Some(known) = self.temporary.get(token) {
            known.opened.check(id, now_seconds)?;
            return Ok(known);
        }
        let opened = Opened::of(token, &self.file)?;
        opened.check(id, now_seconds)?;
        let grant = self.grant_of_role(&opened.role, opened.principal.clone());
        let grant = grant.ok_or_else(Error::unrecognized_client)?;
        let new = Arc::new(Temporary { opened, grant });
        self.temporary.insert(token.to_owned(), Arc::clone(&new));
        Ok(new)
    }
}

impl Keyring {
    /// The keys in a file, with their policies.
    pub fn load(files: &KeyFiles) -> Result<Self, InvalidAccessKeys> {
        let keys = Keys::loaded(AccessKeys::load(files)?, files.clone(), None);
        Ok(Self::holding(keys))
    }

    pub(crate) fn of(keys: Arc<AccessKeys>, checksum: u32) -> Self {
        Self::holding(Keys::new(keys, checksum, None))
    }

    fn holding(keys: Keys) -> Self {
        Self {
            keys: ArcSwap::from_pointee(keys),
            revoked: Mutex::default(),
            own_secret: format!("{:032x}", rand::random::<u128>()),
            last_used: Mutex::default(),
            used: Notify::new(),
        }
    }

    /// Collects the files for [`Self::reload_files`]. `text` is the file of access keys.
    pub fn read(
        &self,
        text: Result<String, String>,
        open: impl FnMut(&str) -> Result<String, String>,
    ) -> KeyFiles {
        KeyFiles::read(text, Some(&self.current().file), open)
    }

    /// Uses these files from now on, and returns whether they have changed. One that can't be loaded keeps
    /// its last good version.
    pub fn reload_files(&self, files: KeyFiles) -> bool {
        let revoked = self.revoked.lock();
        let old = self.current();
        if old.source.as_ref() == Some(&files) {
            return false;
        }
        let mut file = old.file.updated(&files);
        if !files.unread.is_empty() && mutant!(MissingKeysOpen) {
            file = AccessKeys::default();
        }
        if !mutant!(KeysNotReloaded) {
            let refused =
                file.remove(|it| revoked.contains(&it.fingerprint()) && !mutant!(ReloadRevivesKey));
            self.keys.store(Arc::new(Keys {
                refused,
                ..Keys::loaded(file, files, Some(&old))
            }));
        }
        true
    }

    /// Refuses the keys with these fingerprints from now on, in every version of the file.
    pub(in crate::core) fn revoke(&self, fingerprints: impl IntoIterator<Item = String>) {
        let mut revoked = self.revoked.lock();
        revoked.extend(fingerprints);
        let is_revoked = |it: &AccessKey| revoked.contains(&it.fingerprint());
        let old = self.current();
        if old.file.iter().any(is_revoked) {
            let mut file = (*old.file).clone();
            let refused = [old.refused.clone(), file.remove(is_revoked)].concat();
            let keys = Keys::new(Arc::new(file), old.checksum, Some(&old));
            self.keys.store(Arc::new(Keys {
                refused,
                source: old.source.clone(),
                ..keys
            }));
        }
    }

    /// The fingerprints of all revoked keys.
    pub(crate) fn revoked(&self) -> BTreeSet<String> {
        self.revoked.lock().clone()
    }

    /// Tells them apart from those that other routers know. `None` if there are none.
    pub(crate) fn revoked_checksum(&self) -> Option<u32> {
        let all: String = self.revoked.lock().iter().map(String::as_str).collect();
        (!all.is_empty()).then(|| crc32fast::hash(all.as_bytes()))
    }

    /// Why the keys in use are not those of the files.
    pub fn mistakes(&self) -> Vec<String> {
        self.keys.load().file.mistakes().to_vec()
    }

    /// What is probably a mistake in the keys that are in use.
    pub fn warnings(&self) -> Vec<String> {
        self.keys.load().file.warnings()
    }

    pub(crate) fn current(&self) -> Arc<Keys> {
        self.keys.load_full()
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

    /// `None` if there is no such key, it has another secret, or it has ended.
    pub(crate) fn holder(&self, id: &str, secret: &str, now_seconds: u64) -> Option<Holder> {
        let keys = self.keys.load();
        let is_own = id == OWN_ID && is_same_secret(secret, &self.own_secret);
        if is_own || mutant!(MissingKeysOpen) && keys.grants.is_empty() {
            return Some(Holder::Own);
        }
        let grant = keys.grants.get(id)?;
        let is_valid = is_same_secret(secret, grant.key.secret()) && !grant.has_ended(now_seconds);
        is_valid.then(|| Holder::Key(self.hand_out(grant)))
    }

    /// The access key or temporary key that has signed a request.
    pub(crate) fn signer(
        &self,
        service: &str,
        request: &SignedRequest<'_>,
        now_seconds: u64,
    ) -> Result<Arc<Grant>, Error> {
        let keys = self.keys.load();
        let open = |id: &str, token: &str| keys.open(id, token, now_seconds);
        let grant = match keys
            .verifier
            .verify_with(service, request, now_seconds, open)?
        {
            // The verifier has the same keys.
            Signatory::Key(key) => &keys.grants[key.id()],
            Signatory::Temporary(key) => return Ok(Arc::clone(&key.grant)),
        };
        if grant.has_ended(now_seconds) {
            let message = "The access key has expired. Ask the operator for a new one";
            return Err(Error::new(Exception::UnrecognizedClient, message));
        }
        Ok(self.hand_out(grant))
    }

    fn hand_out(&self, grant: &Arc<Grant>) -> Arc<Grant> {
        if !grant.was_used.load(Ordering::Relaxed) {
            grant.was_used.store(true, Ordering::Relaxed);
            self.used.notify_one();
        }
        Arc::clone(grant)
    }

    pub(in crate::core) fn ids(&self) -> BTreeSet<String> {
        self.keys.load().grants.keys().cloned().collect_tree()
    }

    /// When keys were last used in this process. Uses since the previous call get the time `now`.
    pub(in crate::core) fn last_used(&self, now_millis: u64) -> KeysUsedRecord {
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ::dynamodb::signature::Signer;

    use super::*;

    /// A file whose role `app` has these fields.
    fn with_role(fields: &str) -> KeyFiles {
        let text = format!(
            "token_secret = '0123456789abcdef'\nkey = []\n\
             [[role]]\nname = 'app'\nrights = 'write'\n{fields}\ntrust = 'trust.json'\n"
        );
        let trust = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
            "Action": "sts:AssumeRole", "Principal": {"AWS": "arn:aws:iam::000000000000:user/a"}}}"#;
        KeyFiles::read(Ok(text), None, |_| Ok(trust.to_owned()))
    }

    /// Reads so many units in a new session of `app` with one tag. Returns the refusal, if any.
    fn read(keyring: &Keyring, tag: &str, value: &str, cost: f64) -> Option<String> {
        let keys = keyring.current();
        let tags = BTreeMap::from([(tag.to_owned(), value.to_owned())]);
        let session = Principal::session("app", "job", &tags, &BTreeMap::new(), keys.file.scope());
        let grant = keys.grant_of_role("app", session).unwrap();
        let rate = grant.rate(Use::Read)?;
        let checked = rate.check(grant.key.id());
        if checked.is_ok() {
            rate.charge(cost);
        }
        checked.err().map(|it| it.message)
    }

    #[tokio::test(start_paused = true)]
    async fn a_session_needs_units_of_its_tenant_and_of_its_role() {
        let fields = "read_units = 100\ntenant_tag = 'shop'\ntenant_read_units = 10";
        let keyring = Keyring::load(&with_role(fields)).unwrap();
        for (tag, value, expected) in [
            ("shop", "a", None),
            (
                "SHOP",
                "a",
                Some("the tenant \"a\" of role/app has used up"),
            ),
            ("shop", "b", None),
            ("other", "c", None),
            ("other", "d", Some("without a tenant")),
            ("shop", "", Some("their tenant_read_units")),
            ("shop", "e", None),
            ("shop", "f", Some("role/app has used up its read_units")),
        ] {
            let refusal = read(&keyring, tag, value, 30.0);
            assert_eq!(refusal.is_some(), expected.is_some(), "{tag}={value}");
            let refusal = refusal.unwrap_or_default();
            assert!(refusal.contains(expected.unwrap_or_default()), "{refusal}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_tenant_keeps_its_debt_until_the_limits_of_tenants_change() {
        const LIMITED: &str = "tenant_tag = 'shop'\ntenant_read_units = 10";
        for (fields, is_refused) in [
            (format!("{LIMITED}\ntables = ['a']"), true),
            (format!("{LIMITED}\nread_units = 1000"), true),
            (LIMITED.replace("10", "20"), false),
            ("tenant_tag = 'shop'".to_owned(), false),
        ] {
            let keyring = Keyring::load(&with_role(LIMITED)).unwrap();
            assert_eq!(read(&keyring, "shop", "a", 500.0), None);
            assert!(keyring.reload_files(with_role(&fields)));
            assert!(keyring.mistakes().is_empty());
            let refusal = read(&keyring, "shop", "a", 1.0);
            assert_eq!(refusal.is_some(), is_refused, "{fields}");
        }
    }

    #[test]
    fn a_key_ends_on_every_port() {
        const END: u64 = 1_814_313_600;
        let text =
            "[[key]]\nid = 'a'\nrights = 'read'\nexpires = 2027-06-30T00:00:00Z\nsecret = 's'\n";
        let keyring = Keyring::of(Arc::new(AccessKeys::parse(text).unwrap()), 0);
        let mut headers = http::HeaderMap::new();
        headers.insert("host", "localhost".parse().unwrap());
        let signer = Signer {
            id: "a",
            secret: "s",
            token: Some("an ordinary key ignores its token"),
            region: "local",
        };
        signer.sign_post("/", &mut headers, b"", END).unwrap();
        let request = SignedRequest {
            method: "POST",
            path: "/",
            query: "",
            headers: &headers,
            body: b"",
        };
        for (now, works) in [(END - 1, true), (END, false)] {
            assert_eq!(keyring.holder("a", "s", now).is_some(), works);
            assert_eq!(keyring.signer("dynamodb", &request, now).is_ok(), works);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_key_that_outlives_its_end_is_noticed() {
        let mutant = mutants::Mutant("KeyOutlivesItsEnd");
        assert!(mutants::is_noticed(mutant, a_key_ends_on_every_port));
    }
}
