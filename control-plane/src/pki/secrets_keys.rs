//! Stores the Secrets encryption keys next to the CAs, as `secrets-<id>.key` with 64 hexadecimal digits each.
//!
//! A cluster's first key is derived from its ServiceAccount token signing key. Every master therefore has it, whatever
//! release it joined with, and so does every copy of `pki/`, however old. It is written to its own file before the
//! signing key is rotated. Keys are never deleted, because backups may need them.

use std::path::{Path, PathBuf};

use xebec_apiserver::encryption::{Key, KeyId, Keyring};
use xebec_proto::tls;

use super::ca_set::SERVICE_ACCOUNT_KEY;
use super::{Pki, PkiError, files};

const FILE_PREFIX: &str = "secrets-";
const FILE_SUFFIX: &str = ".key";

impl Pki {
    /// The directory with the CAs, certificates and encryption keys.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the key that a cluster encrypts Secrets with until its first key rotation.
    pub fn first_secrets_key(&self) -> Result<Key, PkiError> {
        first_key(&self.token_keys().to_pem())
    }

    /// Adds a key, writing it to disk first so that no key is used that a crash could lose.
    pub fn store_secrets_key(&self, key: Key) -> Result<(), PkiError> {
        let is_known = self.secrets_keys.ids().contains(&key.id());
        if !is_known || !path(&self.directory, key.id()).exists() {
            write(&self.directory, &key)?;
        }
        self.secrets_keys.add(key);
        Ok(())
    }
}

pub(super) fn first_key(service_account_key: &str) -> Result<Key, PkiError> {
    let key = tls::private_key(service_account_key.as_bytes()).map_err(PkiError::pem("service account key"))?;
    Ok(Key::derived(key.secret_der()))
}

/// Loads the keys in a directory. A key that does not match the id in its file name counts as missing.
pub fn load(directory: &Path) -> Result<Keyring, PkiError> {
    let unreadable = |source| PkiError::File { operation: "read", path: directory.to_owned(), source };
    let keys = Keyring::default();
    // Ignore errors: without the token signing key, the master fails to start and reports that itself.
    if let Ok(first_key) = files::read(&directory.join(SERVICE_ACCOUNT_KEY)).and_then(|text| first_key(&text)) {
        keys.add(first_key);
    }
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let name = entry.map_err(unreadable)?.file_name();
        let Some(id) = name.to_str().and_then(id_of) else { continue };
        let path = path(directory, id);
        match files::read(&path).map(|text| text.parse::<Key>()) {
            Ok(Ok(key)) if key.id() == id => keys.add(key),
            _ => tracing::warn!(path = %path.display(), "Secrets encryption key file is corrupt"),
        }
    }
    Ok(keys)
}

fn id_of(name: &str) -> Option<KeyId> {
    name.strip_prefix(FILE_PREFIX)?.strip_suffix(FILE_SUFFIX)?.parse().ok()
}

pub(super) fn write(directory: &Path, key: &Key) -> Result<(), PkiError> {
    files::write(&path(directory, key.id()), format!("{}\n", key.reveal()).as_bytes())
}

fn path(directory: &Path, id: KeyId) -> PathBuf {
    directory.join(format!("{FILE_PREFIX}{id}{FILE_SUFFIX}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use xebec_apiserver::authn::jwt::TokenKey;

    use super::*;

    #[test]
    fn keys_are_loaded_from_files_unless_corrupt() {
        let directory = tempfile::tempdir().unwrap();
        let keys = [Key::new([1; 32]), Key::new([2; 32])];
        keys.iter().for_each(|key| write(directory.path(), key).unwrap());
        std::fs::write(directory.path().join("secrets-later.key"), "unrelated content").unwrap();
        assert_eq!(load(directory.path()).unwrap().ids(), BTreeSet::from(keys.each_ref().map(Key::id)));
        std::fs::write(path(directory.path(), keys[0].id()), keys[1].reveal()).unwrap();
        assert_eq!(load(directory.path()).unwrap().ids(), BTreeSet::from([keys[1].id()]));
    }

    /// Copying a key may change its line endings and the text around it.
    #[test]
    fn first_key_is_derived_from_the_token_signing_key() {
        let (directory, text) = (tempfile::tempdir().unwrap(), TokenKey::new_pem().unwrap());
        std::fs::write(directory.path().join(SERVICE_ACCOUNT_KEY), &text).unwrap();
        assert_eq!(load(directory.path()).unwrap().all(), [first_key(&text).unwrap()]);
        let copied = format!("of m1\r\n{}\r\n\r\n", text.trim().lines().collect::<Vec<_>>().join("\r\n"));
        assert_eq!(first_key(&copied).unwrap(), first_key(&text).unwrap());
        assert_ne!(first_key(&TokenKey::new_pem().unwrap()).unwrap(), first_key(&text).unwrap());
    }
}
