//! The stored format of an encrypted value.
//!
//! | offset | size | content |
//! | --- | --- | --- |
//! | 0 | 4 | `XBS1`; a plaintext object starts with `{` |
//! | 4 | 8 | key id |
//! | 12 | 32 | random salt from which this value's key is derived |
//! | 44 | | AES-256-GCM ciphertext and a 16-byte authentication tag |
//!
//! The storage key, which contains the Secret's namespace and name, is authenticated as associated data, so a value
//! cannot be decrypted under another name.

use bytes::Bytes;
use ring::aead::{Aad, MAX_TAG_LEN, NONCE_LEN, Nonce};

use super::{Key, KeyId};

const MAGIC: &[u8; 4] = b"XBS1";
const SALT_LEN: usize = 32;
const HEADER_LEN: usize = 4 + 8 + SALT_LEN;
/// Number of bytes that encryption adds to a value.
pub const OVERHEAD: usize = HEADER_LEN + MAX_TAG_LEN;

/// Returns the id of the key that a value is encrypted with, or `None` for plaintext.
pub fn key_id_of(value: &[u8]) -> Option<KeyId> {
    let id = value.strip_prefix(MAGIC)?.first_chunk::<8>()?;
    Some(KeyId(u64::from_be_bytes(*id)))
}

/// Encrypts a value that will be stored at `storage_key`. The salt must be unique for each value.
pub fn seal(key: &Key, storage_key: &[u8], value: &[u8], salt: &[u8; SALT_LEN]) -> Bytes {
    let mut sealed = Vec::with_capacity(OVERHEAD + value.len());
    sealed.extend_from_slice(MAGIC);
    sealed.extend_from_slice(&key.id().0.to_be_bytes());
    sealed.extend_from_slice(salt);
    sealed.extend_from_slice(value);
    let tag = key.value_key(salt).seal_in_place_separate_tag(
        fixed_nonce(),
        Aad::from(storage_key),
        &mut sealed[HEADER_LEN..],
    );
    sealed.extend_from_slice(tag.expect("values are shorter than the AES-GCM limit").as_ref());
    sealed.into()
}

/// Decrypts the value stored at `storage_key`. Returns `None` if it is damaged, or was encrypted with another key or
/// for another storage key.
pub(crate) fn open(key: &Key, storage_key: &[u8], sealed: &[u8]) -> Option<Bytes> {
    let (header, value) = sealed.split_at_checked(HEADER_LEN)?;
    let mut value = value.to_vec();
    let salt = &header[HEADER_LEN - SALT_LEN..];
    let length = key.value_key(salt).open_in_place(fixed_nonce(), Aad::from(storage_key), &mut value).ok()?.len();
    value.truncate(length);
    Some(value.into())
}

/// A fixed nonce is safe, because each derived key encrypts only one value.
fn fixed_nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORAGE_KEY: &[u8] = b"/registry/core/secrets/shop/till";
    const TEXT: &[u8] = br#"{"data":{"password":"c2VjcmV0"}}"#;

    fn sealed() -> (Key, Bytes) {
        let key = Key::new([1; 32]);
        let sealed = seal(&key, STORAGE_KEY, TEXT, &[2; 32]);
        (key, sealed)
    }

    #[test]
    fn value_round_trips_and_records_its_key_id() {
        let (key, sealed) = sealed();
        assert_eq!((key_id_of(&sealed), key_id_of(TEXT)), (Some(key.id()), None));
        assert_eq!(sealed.len(), TEXT.len() + OVERHEAD);
        assert!(!sealed.windows(8).any(|part| TEXT.windows(8).any(|other| part == other)));
        assert_eq!(open(&key, STORAGE_KEY, &sealed).as_deref(), Some(TEXT));
        assert_ne!(seal(&key, STORAGE_KEY, TEXT, &[3; 32])[HEADER_LEN..], sealed[HEADER_LEN..]);
    }

    /// Existing disks contain this format, and it must stay readable.
    #[test]
    fn encrypted_format_is_stable() {
        let written = "5842533189660fd3cf4adbb90202020202020202020202020202020202020202020202020202020202020202\
                       1590ab081181a938499bb8d45098368937873c2d3f08ca8012f680";
        let sealed = seal(&Key::new([1; 32]), STORAGE_KEY, br#"{"data":{}}"#, &[2; 32]);
        assert_eq!(xebec_proto::token::hex(&sealed), written);
    }

    #[test]
    fn decryption_fails_with_wrong_key_or_storage_key() {
        let (key, sealed) = sealed();
        assert_eq!(open(&Key::new([3; 32]), STORAGE_KEY, &sealed), None);
        assert_eq!(open(&key, b"/registry/core/secrets/shop/other", &sealed), None);
    }

    #[test]
    fn corruption_after_the_key_id_is_detected() {
        let (key, sealed) = sealed();
        for index in 12..sealed.len() {
            let mut damaged = sealed.to_vec();
            damaged[index] ^= 1;
            assert_eq!(open(&key, STORAGE_KEY, &damaged), None, "{index}");
        }
        for length in 0..sealed.len() {
            assert_eq!(open(&key, STORAGE_KEY, &sealed[..length]), None, "{length}");
        }
    }
}
