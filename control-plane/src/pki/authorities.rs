//! The four authorities of a cluster, and those that are to take their place, made and kept in `pki/`.
//!
//! | file | |
//! | --- | --- |
//! | `serving-ca.crt` | the authority that signs; after it any that is trusted beside it, while they are replaced |
//! | `serving-ca.key` | the key of the first |
//! | `serving-ca.next` | the authority that is to sign next, with its key; only while they are replaced |
//!
//! The same for `client-ca`, `peer-ca` and `front-proxy-ca`. The key of ServiceAccount tokens is replaced with them:
//! `service-account.key` has the key that signs, followed by any other that is accepted, and `service-account.next` the one to come.

use std::fmt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use xebec_proto::tls;
use xebec_proto::token::hex;
use xebec_proto::v1::AuthorityKeys;

use super::leaf::Purpose;
use super::{Authority, PkiError, files};
use crate::authn::jwt::TokenKey;
use crate::authn::service_account::TokenKeys;

pub(super) const SERVICE_ACCOUNT_KEY: &str = "service-account.key";
const NEXT_SERVICE_ACCOUNT_KEY: &str = "service-account.next";

/// What a master has certificates for.
pub(super) const PURPOSES: [Purpose; 4] = [Purpose::Serving, Purpose::Client, Purpose::Peer, Purpose::FrontProxy];

/// One authority for each purpose.
pub struct Authorities {
    /// Signs what the API shows.
    pub serving: Authority,
    /// Signs who callers are.
    pub client: Authority,
    /// Signs Raft peers.
    pub peer: Authority,
    /// Signs who may speak for others to servers of aggregated APIs. Apart from `client`, for else every caller might.
    pub front_proxy: Authority,
    /// Sign and verify ServiceAccount tokens. Empty in successors made by a release that does not rotate them.
    pub token_keys: TokenKeys,
}

impl fmt::Debug for Authorities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authorities({})", self.id())
    }
}

impl Authorities {
    /// Those of a new cluster.
    pub fn create(cluster_id: &str, now: Timestamp) -> Result<Self, PkiError> {
        Self::each(|purpose| Authority::create(&format!("xebec-{}@{cluster_id}", authority_name(purpose)), now))?
            .with_new_token_key()
    }

    /// New ones that can take the place of these.
    pub fn successors(&self, now: Timestamp) -> Result<Self, PkiError> {
        Self::each(|purpose| self.of(purpose).successor(now))?.with_new_token_key()
    }

    fn with_new_token_key(self) -> Result<Self, PkiError> {
        self.with_token_keys(&TokenKey::new_pem().map_err(PkiError::certificate("service account key"))?)
    }

    /// The same, with the token keys of this PEM text.
    pub(super) fn with_token_keys(self, pem: &str) -> Result<Self, PkiError> {
        let token_keys = TokenKeys::from_pem(pem).map_err(|_| PkiError::TokenKey)?;
        Ok(Self { token_keys, ..self })
    }

    /// What `one` gives for each purpose, without token keys.
    pub fn each<E>(mut one: impl FnMut(Purpose) -> Result<Authority, E>) -> Result<Self, E> {
        Ok(Self {
            client: one(Purpose::Client)?,
            peer: one(Purpose::Peer)?,
            front_proxy: one(Purpose::FrontProxy)?,
            serving: one(Purpose::Serving)?,
            token_keys: TokenKeys::default(),
        })
    }

    /// The one that signs for this purpose.
    pub fn of(&self, purpose: Purpose) -> &Authority {
        match purpose {
            Purpose::Serving => &self.serving,
            Purpose::Client => &self.client,
            Purpose::Peer => &self.peer,
            Purpose::FrontProxy => &self.front_proxy,
        }
    }

    /// By which masters name authorities that were made together.
    pub fn id(&self) -> String {
        hex(&tls::fingerprint_of_all(&PURPOSES.map(|purpose| self.of(purpose).certificate().clone())))
    }

    /// Whether the same sign, and the same are trusted.
    pub fn are(&self, others: &Self) -> bool {
        self.token_keys == others.token_keys
            && PURPOSES.into_iter().all(|purpose| self.of(purpose).trusted() == others.of(purpose).trusted())
    }

    /// Whether one that signs [is ending](Authority::is_ending).
    pub fn are_ending(&self, now: Timestamp) -> bool {
        PURPOSES.into_iter().any(|purpose| self.of(purpose).is_ending(now))
    }

    /// For another master, keys included.
    pub fn reveal(&self) -> AuthorityKeys {
        AuthorityKeys {
            serving: keyed(&self.serving),
            client: keyed(&self.client),
            peer: keyed(&self.peer),
            front_proxy: keyed(&self.front_proxy),
            service_account: self.token_keys.signer().to_pem(),
        }
    }

    /// Those that another master has [revealed](Self::reveal).
    pub fn from_keys(keys: &AuthorityKeys) -> Result<Self, PkiError> {
        let given = Self::each(|purpose| {
            let text = match purpose {
                Purpose::Serving => &keys.serving,
                Purpose::Client => &keys.client,
                Purpose::Peer => &keys.peer,
                Purpose::FrontProxy => &keys.front_proxy,
            };
            Authority::from_pem(text, text)
        })?;
        if keys.service_account.is_empty() { Ok(given) } else { given.with_token_keys(&keys.service_account) }
    }

    pub(super) fn load(directory: &Path) -> Result<Self, PkiError> {
        let next = Self::load_next(directory)?;
        Self::each(|purpose| {
            let certificates = files::read(&certificate_file(directory, purpose))?;
            let first = tls::certificates(certificates.as_bytes()).map_err(PkiError::pem("certificate of a CA"))?;
            // A crash may have come between certificate and key.
            let next = next.as_ref().map(|next| next.of(purpose)).filter(|next| *next.certificate() == first[0]);
            match next {
                Some(next) => Authority::from_pem(&certificates, &next.key_pem()),
                None => Authority::from_pem(&certificates, &files::read(&key_file(directory, purpose))?),
            }
        })?
        .with_token_keys(&files::read(&directory.join(SERVICE_ACCOUNT_KEY))?)
    }

    pub(super) fn store(&self, directory: &Path) -> Result<(), PkiError> {
        for purpose in PURPOSES {
            let authority = self.of(purpose);
            files::write(&certificate_file(directory, purpose), authority.bundle().as_bytes())?;
            files::write(&key_file(directory, purpose), authority.key_pem().as_bytes())?;
        }
        files::write(&directory.join(SERVICE_ACCOUNT_KEY), self.token_keys.to_pem().as_bytes())
    }

    /// Those that are to sign next, if there are any.
    pub(super) fn load_next(directory: &Path) -> Result<Option<Self>, PkiError> {
        // The last to be stored and the first to be removed.
        if !next_file(directory, Purpose::Serving).exists() {
            return Ok(None);
        }
        let next = Self::each(|purpose| {
            let text = files::read(&next_file(directory, purpose))?;
            Authority::from_pem(&text, &text)
        })?;
        let token_key = directory.join(NEXT_SERVICE_ACCOUNT_KEY);
        if token_key.exists() { next.with_token_keys(&files::read(&token_key)?).map(Some) } else { Ok(Some(next)) }
    }

    /// Stores these as those that are to sign next.
    pub(super) fn store_next(&self, directory: &Path) -> Result<(), PkiError> {
        let token_key = directory.join(NEXT_SERVICE_ACCOUNT_KEY);
        match self.token_keys.signer_id() {
            Some(_) => files::write(&token_key, self.token_keys.signer().to_pem().as_bytes())?,
            None => files::remove(&token_key)?,
        }
        for purpose in PURPOSES.into_iter().rev() {
            files::write(&next_file(directory, purpose), keyed(self.of(purpose)).as_bytes())?;
        }
        Ok(())
    }

    /// Forgets who was to sign next.
    pub(super) fn remove_next(directory: &Path) -> Result<(), PkiError> {
        PURPOSES.into_iter().try_for_each(|purpose| files::remove(&next_file(directory, purpose)))?;
        files::remove(&directory.join(NEXT_SERVICE_ACCOUNT_KEY))
    }
}

/// The authority that signs for this purpose, as its files are called.
fn authority_name(purpose: Purpose) -> String {
    format!("{}-ca", purpose.word())
}

/// The key first: it is looked for there.
fn keyed(authority: &Authority) -> String {
    format!("{}{}", authority.key_pem(), authority.pem())
}

fn certificate_file(directory: &Path, purpose: Purpose) -> PathBuf {
    directory.join(format!("{}.crt", authority_name(purpose)))
}

fn key_file(directory: &Path, purpose: Purpose) -> PathBuf {
    directory.join(format!("{}.key", authority_name(purpose)))
}

fn next_file(directory: &Path, purpose: Purpose) -> PathBuf {
    directory.join(format!("{}.next", authority_name(purpose)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_between_certificate_and_key_loses_neither() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let old = Authorities::create("c1", now).unwrap();
        let next = old.successors(now).unwrap();
        old.store(directory.path()).unwrap();
        assert!(Authorities::load_next(directory.path()).unwrap().is_none());
        next.store_next(directory.path()).unwrap();
        let certificate = certificate_file(directory.path(), Purpose::Peer);
        files::write(&certificate, next.peer.bundle().as_bytes()).unwrap();
        let loaded = Authorities::load(directory.path()).unwrap();
        assert_eq!((loaded.peer.key_pem(), loaded.client.key_pem()), (next.peer.key_pem(), old.client.key_pem()));
        Authorities::remove_next(directory.path()).unwrap();
        Authorities::remove_next(directory.path()).unwrap();
        assert!(Authorities::load_next(directory.path()).unwrap().is_none());
    }

    /// The disk was full before all were written.
    #[test]
    fn a_mix_of_two_is_neither() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let old = Authorities::create("c1", now).unwrap();
        let (one, other) = (old.successors(now).unwrap(), old.successors(now).unwrap());
        one.store_next(directory.path()).unwrap();
        files::write(&next_file(directory.path(), Purpose::Peer), keyed(&other.peer).as_bytes()).unwrap();
        let found = Authorities::load_next(directory.path()).unwrap().unwrap().id();
        assert!(found != one.id() && found != other.id());
    }

    #[test]
    fn another_master_gets_the_same() {
        let authorities = Authorities::create("c1", Timestamp::now()).unwrap();
        let given = Authorities::from_keys(&authorities.reveal()).unwrap();
        assert!(given.are(&authorities));
        assert_eq!(given.peer.key_pem(), authorities.peer.key_pem());
        assert!(Authorities::from_keys(&AuthorityKeys::default()).is_err());
        assert!(!format!("{authorities:?}").contains("KEY"));
    }
}
