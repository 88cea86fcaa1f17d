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
use ring::hmac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::checksum::{CHANGED, FORGED, sha256};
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

/// The only field that every later format has too.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

#[derive(Serialize, Deserialize)]
struct Envelope<'a> {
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

impl Envelope<'_> {
    fn checksum(&self) -> String {
        let key = self.key.map(String::from).unwrap_or_default();
        let hmac = self.hmac.as_deref().unwrap_or_default();
        sha256([&key, hmac, self.content.get()].concat().as_bytes())
    }

    /// What the signature covers. The path ties the file to its place.
    fn signed_bytes(&self, path: &str) -> Vec<u8> {
        let path = if mutant!(SignatureWithoutPath) {
            ""
        } else {
            path
        };
        let format = self.format.to_be_bytes();
        let path_len = (path.len() as u64).to_be_bytes();
        [
            &format[..],
            &path_len,
            path.as_bytes(),
            self.content.get().as_bytes(),
        ]
        .concat()
    }

    fn is_signed_by(&self, key: &BackupKey, path: &str) -> bool {
        let signature = self.hmac.as_deref().and_then(hex::decode::<HMAC_BYTES>);
        signature.is_some_and(|it| {
            hmac::verify(&key.for_signatures(), &self.signed_bytes(path), &it).is_ok()
        })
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
    let sealed = serde_json::value::to_raw_value(content).and_then(|content| {
        let mut envelope = Envelope {
            format: key.map_or(plain_format, |_| SIGNED),
            sha256: String::new(),
            key: key.map(BackupKey::id),
            hmac: None,
            content: &content,
        };
        if let Some(key) = key {
            let signature = hmac::sign(&key.for_signatures(), &envelope.signed_bytes(path));
            envelope.hmac = Some(hex::encode(signature.as_ref()));
        }
        envelope.sha256 = envelope.checksum();
        serde_json::to_vec(&envelope)
    });
    sealed.unwrap_or_default().into()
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
        let malformed = |error| Error::damaged(path, format!("is cut or changed: {error}"));
        let Format { format } = serde_json::from_slice(file).map_err(malformed)?;
        if format > SIGNED {
            let problem = format!(
                "has format {format}, and this version knows formats up to {SIGNED}: use the release that wrote it, or a later one"
            );
            return Err(Error::locked(path, problem));
        }
        let envelope: Envelope<'_> = serde_json::from_slice(file).map_err(malformed)?;
        let fits_format = format >= PLAIN && envelope.key.is_some() == (format == SIGNED);
        if !fits_format || envelope.checksum() != envelope.sha256 {
            return Err(Error::damaged(path, CHANGED));
        }
        let key = match self.reading_key(path, envelope.key) {
            Err(_) if self.trust == Trust::Unverified => None,
            key => key?,
        };
        if key.is_some_and(|it| !envelope.is_signed_by(it, path)) {
            return Err(Error::damaged(path, FORGED));
        }
        let content = serde_json::from_str(envelope.content.get())
            .map_err(|error| Error::damaged(path, format!("can't be read: {error}")))?;
        Ok(Keyed {
            content,
            key: envelope.key,
        })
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
            read => Ok(read?.map(|it| it.content).unwrap_or_default()),
        }
    }
}
