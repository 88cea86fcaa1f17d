//! Looks at the encryption of the store's files, without the product's readers.

use backup::{Encryption, KeyId, PlainFiles, Store};
use model::ArchiveId;
use serde_json::Value;

use super::{NOTHING_PLAIN, Violation};
use crate::backup_keys::{MOST_KEYS, key_file};

/// The key that a JSON file names.
async fn signer(files: &dyn Store, path: &str) -> Option<KeyId> {
    let content = files.get(path, 0..u64::MAX).await.ok()??;
    let envelope: Value = serde_json::from_slice(&content).ok()?;
    envelope["key"].as_str()?.parse().ok()
}

/// Only the marks and the clocks may be neither encrypted nor signed.
pub(super) async fn nothing_is_plain(files: &dyn Store) -> Result<(), Violation> {
    let listed = files.list("", "").await;
    for file in listed.map_err(|error| (NOTHING_PLAIN, error.0))? {
        let path = file.path;
        let needs_no_signature = [".enc", "/mark-", "clock", "/suspect"];
        if !needs_no_signature.iter().any(|it| path.contains(it))
            && signer(files, &path).await.is_none()
        {
            return Err((NOTHING_PLAIN, format!("{path} has no key")));
        }
    }
    Ok(())
}

/// A reader that takes no plain file, and has no key before that of a copy. `None` for a plain copy.
pub(super) async fn since_copy(files: &dyn Store, id: ArchiveId, copy: u64) -> Option<Encryption> {
    let key = signer(files, &format!("{id}/copies/{copy:016x}/manifest.json")).await?;
    let first = (0..MOST_KEYS).find(|&it| key_file(it..it + 1).get(key).is_some())?;
    Some(Encryption {
        keys: key_file(first..MOST_KEYS),
        plain: PlainFiles::Limited {
            until_millis: None,
            except: None,
        },
        ..Encryption::default()
    })
}
