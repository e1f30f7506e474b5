//! The keys that Secrets are encrypted with, beside the authorities: `secrets-<id>.key`, 64 hexadecimal digits each.
//!
//! The first one of a cluster follows from the key of its ServiceAccounts' tokens. So every master has it, whatever release it joined
//! with, and so has every copy of `pki/`, however old; it gets a file of its own before that key is rotated. None is ever erased:
//! backups may need it.

use std::path::{Path, PathBuf};

use xebec_proto::tls;

use super::authorities::SERVICE_ACCOUNT_KEY;
use super::{Pki, PkiError, files};
use crate::encryption::{Key, KeyId, Keyring};

const START: &str = "secrets-";
const END: &str = ".key";

impl Pki {
    /// Where authorities, certificates and these keys are.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// What a cluster encrypts Secrets with until it changes keys.
    pub fn first_secrets_key(&self) -> Result<Key, PkiError> {
        first(&self.token_keys().to_pem())
    }

    /// Keeps a key: on disk first, so that none is used that a crash could lose.
    pub fn hold(&self, key: Key) -> Result<(), PkiError> {
        let is_known = self.secrets_keys.ids().contains(&key.id());
        if !is_known || !path(&self.directory, key.id()).exists() {
            write(&self.directory, &key)?;
        }
        self.secrets_keys.add(key);
        Ok(())
    }
}

pub(super) fn first(service_account_key: &str) -> Result<Key, PkiError> {
    let key = tls::private_key(service_account_key.as_bytes()).map_err(PkiError::pem("service account key"))?;
    Ok(Key::derived(key.secret_der()))
}

/// The keys in a directory. One that is not what its name says counts as missing.
pub fn load(directory: &Path) -> Result<Keyring, PkiError> {
    let unreadable = |source| PkiError::File { operation: "read", path: directory.to_owned(), source };
    let keys = Keyring::default();
    // Without this one a master does not start, and says so itself.
    if let Ok(first) = files::read(&directory.join(SERVICE_ACCOUNT_KEY)).and_then(|text| first(&text)) {
        keys.add(first);
    }
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let name = entry.map_err(unreadable)?.file_name();
        let Some(id) = name.to_str().and_then(id_of) else { continue };
        let path = path(directory, id);
        match files::read(&path).map(|text| text.parse::<Key>()) {
            Ok(Ok(key)) if key.id() == id => keys.add(key),
            _ => tracing::warn!(path = %path.display(), "this key of Secrets is damaged"),
        }
    }
    Ok(keys)
}

fn id_of(name: &str) -> Option<KeyId> {
    name.strip_prefix(START)?.strip_suffix(END)?.parse().ok()
}

pub(super) fn write(directory: &Path, key: &Key) -> Result<(), PkiError> {
    files::write(&path(directory, key.id()), format!("{}\n", key.reveal()).as_bytes())
}

fn path(directory: &Path, id: KeyId) -> PathBuf {
    directory.join(format!("{START}{id}{END}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::authn::jwt::TokenKey;

    #[test]
    fn keys_are_found_by_their_files_unless_they_are_damaged() {
        let directory = tempfile::tempdir().unwrap();
        let keys = [Key::new([1; 32]), Key::new([2; 32])];
        keys.iter().for_each(|key| write(directory.path(), key).unwrap());
        std::fs::write(directory.path().join("secrets-later.key"), "of somebody else").unwrap();
        assert_eq!(load(directory.path()).unwrap().ids(), BTreeSet::from(keys.each_ref().map(Key::id)));
        std::fs::write(path(directory.path(), keys[0].id()), keys[1].reveal()).unwrap();
        assert_eq!(load(directory.path()).unwrap().ids(), BTreeSet::from([keys[1].id()]));
    }

    /// Copies go through many hands: line ends and what stands around the key may change.
    #[test]
    fn the_first_key_is_wherever_the_key_of_tokens_is() {
        let (directory, text) = (tempfile::tempdir().unwrap(), TokenKey::new_pem().unwrap());
        std::fs::write(directory.path().join(SERVICE_ACCOUNT_KEY), &text).unwrap();
        assert_eq!(load(directory.path()).unwrap().all(), [first(&text).unwrap()]);
        let copied = format!("of m1\r\n{}\r\n\r\n", text.trim().lines().collect::<Vec<_>>().join("\r\n"));
        assert_eq!(first(&copied).unwrap(), first(&text).unwrap());
        assert_ne!(first(&TokenKey::new_pem().unwrap()).unwrap(), first(&text).unwrap());
    }
}
