//! Encrypts a file of lines in Tink's streaming format `AES256_GCM_HKDF_1MB`.
//!
//! ```text
//! header:   its length (1 byte) | salt (32) | prefix of the nonces (7)
//! segments: ciphertext | tag (16)        each ends at a multiple of 1 MiB, except the last
//! nonce:    prefix (7) | the segment's number (4) | 1 for the last segment, else 0
//! ```
//!
//! HKDF derives each file's key from the backup key, the random salt and the file's *place*, which
//! is Tink's associated data. So writers share no counter, and a file is valid in one folder only.
//! The nonces keep segments from being swapped or cut off.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::error::Unspecified;

use crate::keys::{BackupKey, random_bytes};

const SALT_BYTES: usize = 32;
const PREFIX_BYTES: usize = 7;
const HEADER_BYTES: usize = 1 + SALT_BYTES + PREFIX_BYTES;
const TAG_BYTES: usize = 16;
const SEGMENT_BYTES: usize = 1 << 20;

type Header = [u8; HEADER_BYTES];

/// Each call draws a new salt, so it returns other bytes.
pub(crate) fn encrypt(key: &BackupKey, place: &str, plain: &[u8]) -> Result<Vec<u8>, String> {
    let mut header: Header = random_bytes()?;
    header[0] = HEADER_BYTES as u8;
    encrypt_with(&header, key, place, plain).map_err(|_| "a file can't be encrypted".to_owned())
}

fn encrypt_with(
    header: &Header,
    key: &BackupKey,
    place: &str,
    plain: &[u8],
) -> Result<Vec<u8>, Unspecified> {
    let cipher = cipher(header, key, place)?;
    let segments = segments(plain, SEGMENT_BYTES - TAG_BYTES);
    let mut file = Vec::with_capacity(HEADER_BYTES + plain.len() + segments.len() * TAG_BYTES);
    file.extend_from_slice(header);
    for (number, segment) in segments.iter().enumerate() {
        environment::give_way();
        let start = file.len();
        file.extend_from_slice(segment);
        let nonce = nonce(header, number, segments.len())?;
        let tag = cipher.seal_in_place_separate_tag(nonce, Aad::empty(), &mut file[start..])?;
        file.extend_from_slice(tag.as_ref());
    }
    Ok(file)
}

/// Returns nothing unless the whole file is authentic.
pub(crate) fn decrypt(key: &BackupKey, place: &str, file: &[u8]) -> Result<Vec<u8>, Unspecified> {
    let (header, body): (&Header, _) = file.split_first_chunk().ok_or(Unspecified)?;
    if usize::from(header[0]) != HEADER_BYTES {
        return Err(Unspecified);
    }
    let cipher = cipher(header, key, place)?;
    let segments = segments(body, SEGMENT_BYTES);
    let mut plain = Vec::with_capacity(body.len());
    for (number, segment) in segments.iter().enumerate() {
        environment::give_way();
        let start = plain.len();
        plain.extend_from_slice(segment);
        let nonce = nonce(header, number, segments.len())?;
        cipher.open_in_place(nonce, Aad::empty(), &mut plain[start..])?;
        plain.truncate(plain.len() - TAG_BYTES);
    }
    Ok(plain)
}

/// At least one. The first one is shorter, to leave room for the header.
fn segments(bytes: &[u8], len: usize) -> Vec<&[u8]> {
    let (first, rest) = bytes.split_at(bytes.len().min(len - HEADER_BYTES));
    std::iter::once(first).chain(rest.chunks(len)).collect()
}

fn cipher(header: &Header, key: &BackupKey, place: &str) -> Result<LessSafeKey, Unspecified> {
    let place = if mutant!(NoAssociatedData) { "" } else { place };
    let derived = key.for_file(&header[1..=SALT_BYTES], place);
    UnboundKey::new(&AES_256_GCM, &derived).map(LessSafeKey::new)
}

fn nonce(header: &Header, segment: usize, segments: usize) -> Result<Nonce, Unspecified> {
    let number = u32::try_from(segment).map_err(|_| Unspecified)?;
    let mut nonce = [0; NONCE_LEN];
    nonce[..PREFIX_BYTES].copy_from_slice(&header[1 + SALT_BYTES..]);
    nonce[PREFIX_BYTES..NONCE_LEN - 1].copy_from_slice(&number.to_be_bytes());
    nonce[NONCE_LEN - 1] = u8::from(segment + 1 == segments);
    Ok(Nonce::assume_unique_for_key(nonce))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{checksum, hex};

    const PLACE: &str = "cluster/table/archive/changes";

    fn key() -> BackupKey {
        BackupKey::from_secret([7; 32])
    }

    fn plain(len: usize) -> Vec<u8> {
        (0..len).map(|it| (it % 251) as u8).collect()
    }

    #[test]
    fn with_the_same_header_a_file_equals_that_of_tink() {
        let samples = include_str!("../samples/tink.txt").lines();
        let samples: Vec<_> = samples.filter(|it| !it.starts_with('#')).collect();
        assert_eq!(samples.len(), 8);
        for line in samples {
            let words: Vec<_> = line.split(' ').collect();
            let plain = plain(words[0].parse().unwrap());
            let header = hex::decode(words[1]).unwrap();
            let file = encrypt_with(&header, &key(), PLACE, &plain).unwrap();
            assert_eq!(checksum::sha256(&file), words[2], "{line}");
            assert!(decrypt(&key(), PLACE, &file) == Ok(plain), "{line}");
        }
    }

    #[test]
    fn each_file_has_its_own_salt() {
        let [first, second] = [(); 2].map(|()| encrypt(&key(), PLACE, b"same").unwrap());
        assert_ne!(first[..=SALT_BYTES], second[..=SALT_BYTES]);
    }

    #[test]
    fn a_changed_cut_or_reordered_file_is_refused() {
        let is_refused = |file: &[u8]| decrypt(&key(), PLACE, file).is_err();
        let small = encrypt(&key(), PLACE, b"text").unwrap();
        for at in 0..small.len() {
            let mut changed = small.clone();
            changed[at] ^= 1;
            assert!(is_refused(&changed) && is_refused(&small[..at]), "{at}");
        }
        let large = encrypt(&key(), PLACE, &plain(3 * SEGMENT_BYTES)).unwrap();
        let parts: Vec<_> = large.chunks(SEGMENT_BYTES).collect();
        for order in [
            &[0][..],
            &[0, 1, 2],
            &[0, 2, 1, 3],
            &[0, 1, 3],
            &[0, 1, 2, 3, 3],
        ] {
            let chosen: Vec<_> = order.iter().map(|it| parts[*it]).collect();
            assert!(is_refused(&chosen.concat()), "{order:?}");
        }
    }
}
