//! Secrets encryption keys and their ids.

use std::fmt;
use std::str::FromStr;

use ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use xebec_proto::token::{hex, unhex};

const ID_DIGITS: usize = 16;
/// The HKDF info string. Anything else derived from a key in the future must use a different one.
static HKDF_INFO: [&[u8]; 1] = [b"xebec: one value"];

/// Identifies a key by a prefix of its hash, which reveals nothing about the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct KeyId(pub(super) u64);

/// A secret 256-bit key. `Debug` prints only the id.
#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    id: KeyId,
    secret: [u8; 32],
}

/// The input is not a valid key or key id. The message never includes the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("a Secrets encryption key must have 64 hexadecimal digits")]
    Key,
    #[error("a Secrets encryption key id must have {ID_DIGITS} hexadecimal digits")]
    Id,
}

impl Key {
    /// `secret` must be unique and unknown to others.
    pub fn new(secret: [u8; 32]) -> Key {
        let hash = <[u8; 32]>::from(Sha256::new().chain_update("xebec: id of a key").chain_update(secret).finalize());
        Key { id: KeyId(u64::from_be_bytes(std::array::from_fn(|index| hash[index]))), secret }
    }

    /// Derives a key from another secret, which must be equally hard to guess.
    pub fn derived(secret: &[u8]) -> Key {
        Key::new(Sha256::new().chain_update("xebec: first key of Secrets").chain_update(secret).finalize().into())
    }

    pub fn id(&self) -> KeyId {
        self.id
    }

    /// Returns the key in hexadecimal, for files with mode 0600 and for other masters.
    pub fn reveal(&self) -> String {
        hex(&self.secret)
    }

    /// Derives the key for a single value. This avoids the limit on the number of encryptions per key that random
    /// 96-bit nonces would impose.
    pub(super) fn value_key(&self, salt: &[u8]) -> LessSafeKey {
        let secret = Salt::new(HKDF_SHA256, salt).extract(&self.secret);
        let derived = secret.expand(&HKDF_INFO, &AES_256_GCM).expect("HKDF can output far more than 32 bytes");
        LessSafeKey::new(UnboundKey::from(derived))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.id)
    }
}

impl FromStr for Key {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Key, KeyError> {
        unhex(text.trim()).map(Key::new).ok_or(KeyError::Key)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for KeyId {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<KeyId, KeyError> {
        // Accept only the canonical form, because ids are used as file names.
        let is_id = text.len() == ID_DIGITS && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let number = u64::from_str_radix(text, 16).ok().filter(|_| is_id);
        number.map(KeyId).ok_or(KeyError::Id)
    }
}

impl TryFrom<String> for KeyId {
    type Error = KeyError;

    fn try_from(text: String) -> Result<KeyId, KeyError> {
        text.parse()
    }
}

impl From<KeyId> for String {
    fn from(id: KeyId) -> String {
        id.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_round_trips_and_debug_hides_it() {
        let key = Key::new([0xab; 32]);
        assert_eq!(format!("{}\n", key.reveal()).parse(), Ok(key.clone()));
        assert_eq!(key.id().to_string().parse(), Ok(key.id()));
        assert_eq!(format!("{key:?}"), format!("Key({})", key.id()));
        assert_ne!(key.id(), Key::new([0xac; 32]).id());
    }

    /// Existing clusters encrypt with a derived key and store it nowhere, so the derivation must not change.
    #[test]
    fn key_derivation_is_stable() {
        assert_eq!(
            Key::derived(b"the key of tokens").reveal(),
            "06a72bed1e29164c8b1964d21f030443b05fbd26b1cd10a84560e5c5c66babeb"
        );
    }

    #[test]
    fn invalid_keys_and_ids_are_rejected() {
        for text in ["", "ab", &"+a".repeat(32)] {
            assert_eq!(text.parse::<Key>(), Err(KeyError::Key), "{text}");
        }
        for text in ["", "ab", "+123456789abcdef", "0123456789ABCDEF", "0123456789abcdefg"] {
            assert_eq!(text.parse::<KeyId>(), Err(KeyError::Id), "{text}");
        }
    }
}
