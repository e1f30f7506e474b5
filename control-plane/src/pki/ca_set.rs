//! The four CAs of a cluster and their successors, generated and stored in `pki/`.
//!
//! | file | content |
//! | --- | --- |
//! | `serving-ca.crt` | the signing CA, followed during a rotation by any other trusted CA |
//! | `serving-ca.key` | the key of the signing CA |
//! | `serving-ca.next` | the next signing CA and its key; only during a rotation |
//!
//! The same files exist for `client-ca`, `peer-ca` and `front-proxy-ca`. The ServiceAccount token signing key is
//! rotated with them: `service-account.key` has the signing key, followed by any other accepted key, and
//! `service-account.next` has the next key.

use std::fmt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use xebec_apiserver::authn::jwt::TokenKey;
use xebec_apiserver::authn::service_account::TokenKeys;
use xebec_proto::tls;
use xebec_proto::token::hex;
use xebec_proto::v1::AuthorityKeys;

use super::leaf::Purpose;
use super::{Ca, PkiError, files};

pub(super) const SERVICE_ACCOUNT_KEY: &str = "service-account.key";
const NEXT_SERVICE_ACCOUNT_KEY: &str = "service-account.next";

/// The purposes for which a master has certificates.
pub(super) const PURPOSES: [Purpose; 4] = [Purpose::Serving, Purpose::Client, Purpose::Peer, Purpose::FrontProxy];

/// One CA for each purpose.
pub struct CaSet {
    /// Signs API server certificates.
    pub serving: Ca,
    /// Signs client certificates.
    pub client: Ca,
    /// Signs Raft peer certificates.
    pub peer: Ca,
    /// Signs the certificates with which masters proxy users' requests to aggregated API servers. Separate from
    /// `client`, since otherwise any client could act for other users.
    pub front_proxy: Ca,
    /// The keys that sign and verify ServiceAccount tokens. Empty in successors created by a release that does not
    /// rotate them.
    pub token_keys: TokenKeys,
}

impl fmt::Debug for CaSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authorities({})", self.id())
    }
}

impl CaSet {
    /// Generates the CAs of a new cluster.
    pub fn create(cluster_id: &str, now: Timestamp) -> Result<Self, PkiError> {
        Self::each(|purpose| Ca::create(&format!("xebec-{}@{cluster_id}", ca_name(purpose)), now))?.with_new_token_key()
    }

    /// Generates new CAs to replace these.
    pub fn successors(&self, now: Timestamp) -> Result<Self, PkiError> {
        Self::each(|purpose| self.for_purpose(purpose).successor(now))?.with_new_token_key()
    }

    fn with_new_token_key(self) -> Result<Self, PkiError> {
        self.with_token_keys(&TokenKey::new_pem().map_err(PkiError::certificate("service account key"))?)
    }

    /// Replaces the token keys with those in the PEM text.
    pub(super) fn with_token_keys(self, pem: &str) -> Result<Self, PkiError> {
        let token_keys = TokenKeys::from_pem(pem).map_err(|_| PkiError::TokenKey)?;
        Ok(Self { token_keys, ..self })
    }

    /// Builds a set by calling `create` for each purpose. It has no token keys.
    pub fn each<E>(mut create: impl FnMut(Purpose) -> Result<Ca, E>) -> Result<Self, E> {
        Ok(Self {
            client: create(Purpose::Client)?,
            peer: create(Purpose::Peer)?,
            front_proxy: create(Purpose::FrontProxy)?,
            serving: create(Purpose::Serving)?,
            token_keys: TokenKeys::default(),
        })
    }

    /// Returns the CA that signs for this purpose.
    pub fn for_purpose(&self, purpose: Purpose) -> &Ca {
        match purpose {
            Purpose::Serving => &self.serving,
            Purpose::Client => &self.client,
            Purpose::Peer => &self.peer,
            Purpose::FrontProxy => &self.front_proxy,
        }
    }

    /// Returns the id by which masters refer to a set of CAs that were generated together.
    pub fn id(&self) -> String {
        hex(&tls::fingerprint_of_all(&PURPOSES.map(|purpose| self.for_purpose(purpose).certificate().clone())))
    }

    /// Whether both sets have the same signing CAs, trusted CAs and token keys.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.token_keys == other.token_keys
            && PURPOSES
                .into_iter()
                .all(|purpose| self.for_purpose(purpose).trusted() == other.for_purpose(purpose).trusted())
    }

    /// Whether any signing CA [is about to expire](Ca::is_expiring).
    pub fn any_expiring(&self, now: Timestamp) -> bool {
        PURPOSES.into_iter().any(|purpose| self.for_purpose(purpose).is_expiring(now))
    }

    /// Exports the CAs, including their keys, for another master.
    pub fn reveal(&self) -> AuthorityKeys {
        AuthorityKeys {
            serving: key_and_cert_pem(&self.serving),
            client: key_and_cert_pem(&self.client),
            peer: key_and_cert_pem(&self.peer),
            front_proxy: key_and_cert_pem(&self.front_proxy),
            service_account: self.token_keys.signer().to_pem(),
        }
    }

    /// Imports CAs that another master has [exported](Self::reveal).
    pub fn from_keys(keys: &AuthorityKeys) -> Result<Self, PkiError> {
        let imported = Self::each(|purpose| {
            let text = match purpose {
                Purpose::Serving => &keys.serving,
                Purpose::Client => &keys.client,
                Purpose::Peer => &keys.peer,
                Purpose::FrontProxy => &keys.front_proxy,
            };
            Ca::from_pem(text, text)
        })?;
        if keys.service_account.is_empty() { Ok(imported) } else { imported.with_token_keys(&keys.service_account) }
    }

    pub(super) fn load(directory: &Path) -> Result<Self, PkiError> {
        let next = Self::load_next(directory)?;
        Self::each(|purpose| {
            let certificates = files::read(&certificate_file(directory, purpose))?;
            let first = tls::certificates(certificates.as_bytes()).map_err(PkiError::pem("CA certificate"))?;
            // After a crash between writing the certificate and the key, the matching key is in the `.next` file.
            let next =
                next.as_ref().map(|next| next.for_purpose(purpose)).filter(|next| *next.certificate() == first[0]);
            match next {
                Some(next) => Ca::from_pem(&certificates, &next.key_pem()),
                None => Ca::from_pem(&certificates, &files::read(&key_file(directory, purpose))?),
            }
        })?
        .with_token_keys(&files::read(&directory.join(SERVICE_ACCOUNT_KEY))?)
    }

    pub(super) fn store(&self, directory: &Path) -> Result<(), PkiError> {
        for purpose in PURPOSES {
            let ca = self.for_purpose(purpose);
            files::write(&certificate_file(directory, purpose), ca.bundle().as_bytes())?;
            files::write(&key_file(directory, purpose), ca.key_pem().as_bytes())?;
        }
        files::write(&directory.join(SERVICE_ACCOUNT_KEY), self.token_keys.to_pem().as_bytes())
    }

    /// Loads the next CAs, if there are any.
    pub(super) fn load_next(directory: &Path) -> Result<Option<Self>, PkiError> {
        // This file is written last and removed first.
        if !next_file(directory, Purpose::Serving).exists() {
            return Ok(None);
        }
        let next = Self::each(|purpose| {
            let text = files::read(&next_file(directory, purpose))?;
            Ca::from_pem(&text, &text)
        })?;
        let token_key = directory.join(NEXT_SERVICE_ACCOUNT_KEY);
        if token_key.exists() { next.with_token_keys(&files::read(&token_key)?).map(Some) } else { Ok(Some(next)) }
    }

    /// Stores these as the next CAs.
    pub(super) fn store_next(&self, directory: &Path) -> Result<(), PkiError> {
        let token_key = directory.join(NEXT_SERVICE_ACCOUNT_KEY);
        match self.token_keys.signer_id() {
            Some(_) => files::write(&token_key, self.token_keys.signer().to_pem().as_bytes())?,
            None => files::remove(&token_key)?,
        }
        for purpose in PURPOSES.into_iter().rev() {
            files::write(&next_file(directory, purpose), key_and_cert_pem(self.for_purpose(purpose)).as_bytes())?;
        }
        Ok(())
    }

    /// Removes the next CAs.
    pub(super) fn remove_next(directory: &Path) -> Result<(), PkiError> {
        PURPOSES.into_iter().try_for_each(|purpose| files::remove(&next_file(directory, purpose)))?;
        files::remove(&directory.join(NEXT_SERVICE_ACCOUNT_KEY))
    }
}

/// Returns the file stem of the CA for this purpose.
fn ca_name(purpose: Purpose) -> String {
    format!("{}-ca", purpose.as_str())
}

/// Returns key and certificate as PEM. The key must come first, where the parser expects it.
fn key_and_cert_pem(ca: &Ca) -> String {
    format!("{}{}", ca.key_pem(), ca.pem())
}

fn certificate_file(directory: &Path, purpose: Purpose) -> PathBuf {
    directory.join(format!("{}.crt", ca_name(purpose)))
}

fn key_file(directory: &Path, purpose: Purpose) -> PathBuf {
    directory.join(format!("{}.key", ca_name(purpose)))
}

fn next_file(directory: &Path, purpose: Purpose) -> PathBuf {
    directory.join(format!("{}.next", ca_name(purpose)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_between_certificate_and_key_loses_neither() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let old = CaSet::create("c1", now).unwrap();
        let next = old.successors(now).unwrap();
        old.store(directory.path()).unwrap();
        assert!(CaSet::load_next(directory.path()).unwrap().is_none());
        next.store_next(directory.path()).unwrap();
        let certificate = certificate_file(directory.path(), Purpose::Peer);
        files::write(&certificate, next.peer.bundle().as_bytes()).unwrap();
        let loaded = CaSet::load(directory.path()).unwrap();
        assert_eq!((loaded.peer.key_pem(), loaded.client.key_pem()), (next.peer.key_pem(), old.client.key_pem()));
        CaSet::remove_next(directory.path()).unwrap();
        CaSet::remove_next(directory.path()).unwrap();
        assert!(CaSet::load_next(directory.path()).unwrap().is_none());
    }

    /// Simulates the disk filling up before all files were written.
    #[test]
    fn partially_overwritten_set_matches_neither_id() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let old = CaSet::create("c1", now).unwrap();
        let (first, other) = (old.successors(now).unwrap(), old.successors(now).unwrap());
        first.store_next(directory.path()).unwrap();
        files::write(&next_file(directory.path(), Purpose::Peer), key_and_cert_pem(&other.peer).as_bytes()).unwrap();
        let found = CaSet::load_next(directory.path()).unwrap().unwrap().id();
        assert!(found != first.id() && found != other.id());
    }

    #[test]
    fn export_and_import_round_trip() {
        let cas = CaSet::create("c1", Timestamp::now()).unwrap();
        let imported = CaSet::from_keys(&cas.reveal()).unwrap();
        assert!(imported.is_same_as(&cas));
        assert_eq!(imported.peer.key_pem(), cas.peer.key_pem());
        assert!(CaSet::from_keys(&AuthorityKeys::default()).is_err());
        assert!(!format!("{cas:?}").contains("KEY"));
    }
}
