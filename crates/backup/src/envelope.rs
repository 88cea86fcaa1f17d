//! The *envelope* of a JSON file. Such a file has a fixed name, so it contains its checksum.
//!
//! With a key, the content stays readable, and the envelope has the key's id and a signature. A
//! reader judges a file in this order:
//!
//! | if the file | it is |
//! |---|---|
//! | has a later format | locked |
//! | has a wrong checksum | damaged |
//! | has an unknown key, or is plain and not accepted | locked |
//! | has a wrong signature | damaged |

use bytes::Bytes;
use ring::{digest, hmac};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::checksum::{CHANGED, FORGED, in_steps};
use crate::encryption::Trust;
use crate::{BackupKey, Error, KeyId, Repository, hex};

/// The format of most plain files.
pub(crate) const PLAIN: u32 = 1;
/// That of a plain `archive.json` with [`crate::Info::has_subfolders`]. A version that does not look
/// into subfolders must refuse it, or it would miss the newest changes.
pub(crate) const WITH_SUBFOLDERS: u32 = 2;
/// That of all signed files.
const SIGNED: u32 = 3;
const HMAC_BYTES: usize = 32;

/// The only field that every later format has too. It comes first.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope<'a> {
    format: u32,
    sha256: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<KeyId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hmac: Option<String>,
    #[serde(borrow)]
    content: &'a RawValue,
}

/// The content of a JSON file, with the key that the file names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyed<T> {
    /// The content.
    pub content: T,
    /// `None` if the file is plain. If the reader has this key, it has verified the signature.
    pub key: Option<KeyId>,
}

fn malformed(path: &str, error: &serde_json::Error) -> Error {
    Error::damaged(path, format!("is cut or changed: {error}"))
}

/// Fails if a file has a later format.
pub(crate) fn check_format(path: &str, file: &[u8]) -> Result<(), Error> {
    let Format { format } = serde_json::from_slice(file).map_err(|it| malformed(path, &it))?;
    if format > SIGNED {
        let problem = format!(
            "has format {format}, and this version knows formats up to {SIGNED}: use the release that wrote it, or a later one"
        );
        return Err(Error::locked(path, problem));
    }
    Ok(())
}

impl<'a> Envelope<'a> {
    /// Checks neither the checksum nor the signature.
    pub(crate) fn open(path: &str, file: &'a [u8]) -> Result<Self, Error> {
        check_format(path, file)?;
        let envelope: Self = serde_json::from_slice(file).map_err(|it| malformed(path, &it))?;
        if envelope.format < PLAIN || envelope.key.is_some() != (envelope.format == SIGNED) {
            return Err(Error::damaged(path, CHANGED));
        }
        Ok(envelope)
    }

    pub(crate) fn text(&self) -> &str {
        self.content.get()
    }

    pub(crate) fn content<T: DeserializeOwned>(&self, path: &str) -> Result<Keyed<T>, Error> {
        let content = serde_json::from_str(self.text())
            .map_err(|error| Error::damaged(path, format!("can't be read: {error}")))?;
        Ok(Keyed {
            content,
            key: self.key,
        })
    }

    /// The text of the content completes it.
    fn begin_checksum(&self) -> digest::Context {
        let mut checksum = digest::Context::new(&digest::SHA256);
        checksum.update(self.key.map_or_default(String::from).as_bytes());
        checksum.update(self.hmac.as_deref().unwrap_or_default().as_bytes());
        checksum
    }

    /// The text of the content completes it. The path ties the file to its place.
    fn begin_signature(&self, key: &hmac::Key, path: &str) -> hmac::Context {
        let path = if mutant!(SignatureWithoutPath) {
            ""
        } else {
            path
        };
        let mut signature = hmac::Context::with_key(key);
        signature.update(&self.format.to_be_bytes());
        signature.update(&(path.len() as u64).to_be_bytes());
        signature.update(path.as_bytes());
        signature
    }
}

/// Compares a content with its envelope. It takes the content in pieces.
pub(crate) struct Check {
    checksum: digest::Context,
    claimed_checksum: String,
    /// `None` if there is none to verify, and an error if the file is locked.
    signature: Result<Option<Signature>, Error>,
}

struct Signature {
    key: hmac::Key,
    computed: hmac::Context,
    claimed: Option<[u8; HMAC_BYTES]>,
}

impl Check {
    pub(crate) fn add(&mut self, text: &[u8]) {
        in_steps(text, |step| self.checksum.update(step));
        if let Ok(Some(signature)) = &mut self.signature {
            in_steps(text, |step| signature.computed.update(step));
        }
    }

    pub(crate) fn finish(self, path: &str) -> Result<(), Error> {
        if hex::encode(self.checksum.finish().as_ref()) != self.claimed_checksum {
            return Err(Error::damaged(path, CHANGED));
        }
        if self.signature?.is_some_and(|it| !it.verifies()) {
            return Err(Error::damaged(path, FORGED));
        }
        Ok(())
    }
}

impl Signature {
    /// `ring` compares in constant time only what it signs itself, so both are signed once more.
    fn verifies(self) -> bool {
        let computed = hmac::sign(&self.key, self.computed.sign().as_ref());
        self.claimed
            .is_some_and(|it| hmac::verify(&self.key, &it, computed.as_ref()).is_ok())
    }
}

/// The bytes of a file. Without a key, it gets `plain_format`.
pub(crate) fn seal(
    path: &str,
    content: &impl Serialize,
    key: Option<&BackupKey>,
    plain_format: u32,
) -> Bytes {
    // Can't fail: the keys of all maps are numbers or strings.
    let mut file = serde_json::to_vec(content).unwrap_or_default();
    let mut envelope = Envelope {
        format: key.map_or(plain_format, |_| SIGNED),
        sha256: String::new(),
        key: key.map(BackupKey::id),
        hmac: None,
        content: RawValue::NULL,
    };
    if let Some(key) = key {
        let mut signature = envelope.begin_signature(&key.for_signatures(), path);
        in_steps(&file, |step| signature.update(step));
        envelope.hmac = Some(hex::encode(signature.sign().as_ref()));
    }
    let mut checksum = envelope.begin_checksum();
    in_steps(&file, |step| checksum.update(step));
    envelope.sha256 = hex::encode(checksum.finish().as_ref());
    // The envelope goes around the content in place, because a manifest may have gigabytes.
    let empty = serde_json::to_string(&envelope).unwrap_or_default();
    file.splice(..0, empty.trim_end_matches("null}").bytes());
    file.push(b'}');
    file.into()
}

impl Repository {
    pub(crate) fn seal(&self, path: &str, content: &impl Serialize) -> Result<Bytes, Error> {
        Ok(seal(path, content, self.writing_key(path)?, PLAIN))
    }

    pub(crate) fn unseal<T: DeserializeOwned>(
        &self,
        path: &str,
        file: &[u8],
    ) -> Result<Keyed<T>, Error> {
        let envelope = Envelope::open(path, file)?;
        let mut check = self.begin_check(path, &envelope);
        check.add(envelope.text().as_bytes());
        check.finish(path)?;
        envelope.content(path)
    }

    /// The key with which this reader verifies a file. Fails if it can't take the file.
    pub(crate) fn checking_key(
        &self,
        path: &str,
        id: Option<KeyId>,
    ) -> Result<Option<&BackupKey>, Error> {
        match self.reading_key(path, id) {
            Err(_) if self.trust == Trust::Unverified => Ok(None),
            key => key,
        }
    }

    pub(crate) fn begin_check(&self, path: &str, envelope: &Envelope<'_>) -> Check {
        let signature = |key: hmac::Key| Signature {
            computed: envelope.begin_signature(&key, path),
            claimed: envelope.hmac.as_deref().and_then(hex::decode),
            key,
        };
        let key = self.checking_key(path, envelope.key);
        Check {
            checksum: envelope.begin_checksum(),
            claimed_checksum: envelope.sha256.clone(),
            signature: key.map(|it| it.map(BackupKey::for_signatures).map(signature)),
        }
    }

    pub(crate) async fn write_json(
        &self,
        path: &str,
        content: &(impl Serialize + Sync),
    ) -> Result<(), Error> {
        self.put(path, self.seal(path, content)?).await
    }

    /// `None` if there is no such file.
    pub(crate) async fn read_keyed<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<Keyed<T>>, Error> {
        let file = self.get(path).await?;
        file.map(|it| self.unseal(path, &it)).transpose()
    }

    /// A cache that is missing, damaged or locked counts as empty. So does a plain one, if its
    /// entries would get a signature.
    pub(crate) async fn read_cache<T: DeserializeOwned + Default>(
        &self,
        path: &str,
    ) -> Result<T, Error> {
        match self.read_keyed(path).await {
            Err(error) if error.is_about_file() => Ok(T::default()),
            Ok(Some(Keyed { key: None, .. })) if self.encryption.active().is_some() => {
                Ok(T::default())
            }
            read => Ok(read?.map_or_default(|it| it.content)),
        }
    }
}
