//! A master's certificates and keys, in use and on disk (`<data_dir>/pki`, mode 0700, files 0600).
//!
//! A master holds the keys of all four authorities, so each can admit joiners, and renews its own certificates itself.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use rustls::ServerConfig;
use tokio::sync::watch;
use xebec_proto::join::{self, Joined, KeyedChain};
use xebec_proto::tls;
use xebec_proto::v1::Role;
use xebec_proto::validity::Validity;

use super::authorities::{Authorities, PURPOSES};
use super::leaf::{Leaf, Purpose};
use super::rotating::Rotating;
use super::{Authority, PkiError, files, kubeconfig, renewal, secrets_keys, tls as own_tls};
use crate::authn::service_account::TokenKeys;
use crate::authn::user::MASTERS;
use crate::encryption::Keyring;

/// The admin of a new cluster.
const ADMIN: &str = "kubernetes-admin";
/// Name of the admin's kubeconfig in the data directory.
pub const KUBECONFIG: &str = "admin.kubeconfig";

/// Whom a master is to servers of aggregated APIs, who believe it what it says of its callers.
pub const FRONT_PROXY: &str = "front-proxy-client";

/// Whom a master's own certificates name.
#[derive(Clone, Debug)]
pub struct MasterNames {
    /// The master's name.
    pub name: String,
    /// Where the API is reached: IP addresses and DNS names.
    pub serving: Vec<String>,
    /// Where its Raft is reached.
    pub peer: Vec<String>,
    /// Which member of the store it is.
    pub member: u64,
}

/// A master's certificates.
pub struct Pki {
    pub(super) directory: PathBuf,
    /// With their keys.
    authorities: watch::Sender<Arc<Authorities>>,
    /// For the API's listener: whom it believes depends on them.
    api: watch::Sender<Arc<ServerConfig>>,
    /// The keys of ServiceAccount tokens as they were loaded.
    #[deprecated(note = "a rotation replaces the keys; use `Pki::token_keys`")]
    pub service_account_key: String,
    /// What Secrets are encrypted with; the same on all masters.
    pub secrets_keys: Arc<Keyring>,
    /// Shown by the API.
    pub serving: Arc<Rotating>,
    /// This master as a caller of another.
    pub client: Arc<Rotating>,
    /// This master as a Raft peer.
    pub peer: Arc<Rotating>,
    /// This master as a client of servers of aggregated APIs.
    pub front_proxy: Arc<Rotating>,
}

impl Pki {
    /// For the first master of a new cluster: authorities, and certificates of its own.
    pub fn create(data_dir: &Path, cluster_id: &str, names: &MasterNames, now: Timestamp) -> Result<Self, PkiError> {
        let authorities = Authorities::create(cluster_id, now)?;
        let directory = store_authorities(data_dir, &authorities)?;
        secrets_keys::write(&directory, &secrets_keys::first(&authorities.token_keys.to_pem())?)?;
        for purpose in PURPOSES {
            let keyed = authorities.of(purpose).issue(&own_leaf(names, purpose), now)?;
            write_keyed(&directory, purpose, &keyed)?;
        }
        Self::load(data_dir)
    }

    /// For a master that has joined: what it was given.
    pub fn adopt(data_dir: &Path, joined: &Joined, now: Timestamp) -> Result<Self, PkiError> {
        let given = &joined.response;
        let authorities = Authorities {
            serving: Authority::from_pem(&given.serving_ca, &given.serving_ca_key)?,
            client: Authority::from_pem(&given.client_ca, &given.client_ca_key)?,
            peer: Authority::from_pem(&given.peer_ca, &given.peer_ca_key)?,
            front_proxy: Authority::from_pem(&given.front_proxy_ca, &given.front_proxy_ca_key)?,
            token_keys: TokenKeys::from_pem(&given.service_account_key).map_err(|_| PkiError::TokenKey)?,
        };
        let directory = store_authorities(data_dir, &authorities)?;
        write_keyed(&directory, Purpose::Client, &joined.client)?;
        write_keyed(&directory, Purpose::Serving, joined.serving.as_ref().unwrap_or(&KeyedChain::default()))?;
        write_keyed(&directory, Purpose::Peer, joined.peer.as_ref().unwrap_or(&KeyedChain::default()))?;
        let front_proxy = authorities.front_proxy.issue(&front_proxy_leaf(), now)?;
        write_keyed(&directory, Purpose::FrontProxy, &front_proxy)?;
        Self::load(data_dir)
    }

    /// For a master of a restored cluster: the authorities in `source`, and certificates of its own by them.
    pub fn take_over(data_dir: &Path, source: &Path, names: &MasterNames, now: Timestamp) -> Result<(), PkiError> {
        let authorities = Authorities::load(source)?;
        let directory = store_authorities(data_dir, &authorities)?;
        if let Some(next) = Authorities::load_next(source)? {
            next.store_next(&directory)?;
        }
        for key in secrets_keys::load(source)?.all() {
            secrets_keys::write(&directory, &key)?;
        }
        for purpose in PURPOSES {
            let keyed = authorities.of(purpose).issue(&own_leaf(names, purpose), now)?;
            write_keyed(&directory, purpose, &keyed)?;
        }
        Ok(())
    }

    /// What an earlier run has left.
    #[expect(deprecated, reason = "the field is filled for those who still read it")]
    pub fn load(data_dir: &Path) -> Result<Self, PkiError> {
        let directory = data_dir.join("pki");
        let rotating = |purpose| Rotating::new(&read_keyed(&directory, purpose)?);
        let (authorities, serving) = (Authorities::load(&directory)?, rotating(Purpose::Serving)?);
        Ok(Self {
            api: watch::Sender::new(own_tls::api_server(&authorities.client, serving.clone())?),
            service_account_key: authorities.token_keys.to_pem(),
            authorities: watch::Sender::new(Arc::new(authorities)),
            secrets_keys: Arc::new(secrets_keys::load(&directory)?),
            serving,
            client: rotating(Purpose::Client)?,
            peer: rotating(Purpose::Peer)?,
            front_proxy: rotating(Purpose::FrontProxy)?,
            directory,
        })
    }

    /// The authorities that sign now, with their keys, and whom this master trusts beside them.
    pub fn authorities(&self) -> Arc<Authorities> {
        self.authorities.borrow().clone()
    }

    /// The keys that sign and verify ServiceAccount tokens now.
    pub fn token_keys(&self) -> TokenKeys {
        self.authorities.borrow().token_keys.clone()
    }

    /// The authorities for handshakes, each of which takes the newest.
    pub(super) fn authorities_in_use(&self) -> watch::Receiver<Arc<Authorities>> {
        self.authorities.subscribe()
    }

    /// How the API's listener shakes hands, as it changes.
    pub fn api_server(&self) -> watch::Receiver<Arc<ServerConfig>> {
        self.api.subscribe()
    }

    /// From now on, these.
    pub(super) fn put_to_use(&self, authorities: Authorities) -> Result<(), PkiError> {
        let api = own_tls::api_server(&authorities.client, self.serving.clone())?;
        self.authorities.send_replace(Arc::new(authorities));
        self.api.send_replace(api);
        Ok(())
    }

    /// Issues anew what has aged, lacks a name, is for another member, or is by an authority that does not sign any more, on disk and in
    /// use. How many were renewed.
    pub fn renew(&self, names: &MasterNames, now: Timestamp) -> Result<usize, PkiError> {
        let (authorities, mut renewed) = (self.authorities(), 0);
        for purpose in PURPOSES {
            let current = read_keyed(&self.directory, purpose)?;
            let chain = tls::certificates(current.chain.as_bytes()).map_err(PkiError::pem("own certificate"))?;
            let is_signed = chain.last() == Some(authorities.of(purpose).certificate());
            if !is_signed || renewal::is_due(&chain[0], &own_leaf(names, purpose), now)? {
                self.issue(names, purpose, now)?;
                renewed += 1;
            }
        }
        Ok(renewed)
    }

    /// Issues one anew, on disk and in use, however young it is.
    pub(super) fn issue(&self, names: &MasterNames, purpose: Purpose, now: Timestamp) -> Result<(), PkiError> {
        let keyed = self.authorities().of(purpose).issue(&own_leaf(names, purpose), now)?;
        write_keyed(&self.directory, purpose, &keyed)?;
        self.rotating(purpose).replace(&keyed)
    }

    /// Writes the admin's kubeconfig, for the API at `server` (a URL).
    pub fn write_kubeconfig(&self, data_dir: &Path, server: &str, now: Timestamp) -> Result<PathBuf, PkiError> {
        let leaf = Leaf {
            common_name: ADMIN.to_owned(),
            organization: Some(MASTERS.to_owned()),
            addresses: Vec::new(),
            member: None,
            purpose: Purpose::Client,
        };
        let authorities = self.authorities();
        let admin = authorities.client.issue(&leaf, now)?;
        let path = data_dir.join(KUBECONFIG);
        files::write(&path, kubeconfig::render(server, &authorities.serving.bundle(), &admin).as_bytes())?;
        Ok(path)
    }

    /// Writes it anew when a third of its certificate's life is left, or the authorities have changed, unless somebody has taken it away.
    /// Whether it did.
    pub fn renew_kubeconfig(&self, data_dir: &Path, server: &str, now: Timestamp) -> Result<bool, PkiError> {
        let Ok(text) = files::read(&data_dir.join(KUBECONFIG)) else { return Ok(false) };
        let validity = kubeconfig::certificate(&text).and_then(|certificate| Validity::of(&certificate).ok());
        let is_aged = validity.is_none_or(|validity| validity.until_due(now.as_second()).is_zero());
        let is_due = is_aged || !kubeconfig::is_by(&text, &self.authorities());
        if is_due {
            self.write_kubeconfig(data_dir, server, now)?;
        }
        Ok(is_due)
    }

    pub(super) fn rotating(&self, purpose: Purpose) -> &Rotating {
        match purpose {
            Purpose::Serving => &self.serving,
            Purpose::Client => &self.client,
            Purpose::Peer => &self.peer,
            Purpose::FrontProxy => &self.front_proxy,
        }
    }
}

fn front_proxy_leaf() -> Leaf {
    Leaf {
        common_name: FRONT_PROXY.to_owned(),
        organization: None,
        addresses: Vec::new(),
        member: None,
        purpose: Purpose::FrontProxy,
    }
}

fn own_leaf(names: &MasterNames, purpose: Purpose) -> Leaf {
    let addresses = match purpose {
        Purpose::FrontProxy => return front_proxy_leaf(),
        Purpose::Serving => names.serving.clone(),
        Purpose::Client => Vec::new(),
        Purpose::Peer => names.peer.clone(),
    };
    Leaf {
        common_name: join::user_name(Role::Server, &names.name),
        organization: Some(join::group(Role::Server).to_owned()),
        addresses,
        member: (purpose == Purpose::Peer).then_some(names.member),
        purpose,
    }
}

fn store_authorities(data_dir: &Path, authorities: &Authorities) -> Result<PathBuf, PkiError> {
    let directory = data_dir.join("pki");
    files::create_directory(&directory)?;
    // A master that was removed may have some from then.
    Authorities::remove_next(&directory)?;
    authorities.store(&directory)?;
    Ok(directory)
}

/// Chain and key stand in one file, so that no crash can leave one without the other.
fn write_keyed(directory: &Path, purpose: Purpose, keyed: &KeyedChain) -> Result<(), PkiError> {
    files::write(&directory.join(format!("{}.pem", purpose.word())), format!("{}{}", keyed.key, keyed.chain).as_bytes())
}

fn read_keyed(directory: &Path, purpose: Purpose) -> Result<KeyedChain, PkiError> {
    let text = files::read(&directory.join(format!("{}.pem", purpose.word())))?;
    Ok(KeyedChain { chain: text.clone(), key: text })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(serving: &[&str]) -> MasterNames {
        let serving = serving.iter().map(|name| (*name).to_owned()).collect();
        MasterNames { name: "m1".into(), serving, peer: vec!["10.0.0.1".into()], member: 7 }
    }

    #[test]
    fn a_master_finds_its_authorities_again_and_renews_its_own() {
        let now = Timestamp::now();
        let dir = tempfile::tempdir().unwrap();
        let created = Pki::create(dir.path(), "c1", &names(&["m1"]), now).unwrap();
        let loaded = Pki::load(dir.path()).unwrap();
        assert_eq!(created.authorities().id(), loaded.authorities().id());
        assert_ne!(loaded.authorities().serving.hash(), loaded.authorities().client.hash());
        assert_eq!(loaded.renew(&names(&["m1"]), now).unwrap(), 0);
        assert_eq!(loaded.renew(&names(&["m1", "vip.example"]), now).unwrap(), 1);
        let later = now + jiff::SignedDuration::from_hours(300 * 24);
        assert_eq!(loaded.renew(&names(&["m1", "vip.example"]), later).unwrap(), 4);
    }

    #[test]
    fn authorities_are_taken_over_with_certificates_of_ones_own() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let created = Pki::create(old.path(), "c1", &names(&["m1"]), Timestamp::now()).unwrap();
        Pki::take_over(new.path(), &old.path().join("pki"), &names(&["m9"]), Timestamp::now()).unwrap();
        let loaded = Pki::load(new.path()).unwrap();
        assert_eq!(created.authorities().peer.hash(), loaded.authorities().peer.hash());
        assert_eq!(loaded.renew(&names(&["m9"]), Timestamp::now()).unwrap(), 0);
        assert_eq!(created.token_keys(), loaded.token_keys());
        assert_eq!(created.secrets_keys.all(), loaded.secrets_keys.all());
    }

    #[test]
    fn the_admin_is_in_the_masters_group() {
        let dir = tempfile::tempdir().unwrap();
        let pki = Pki::create(dir.path(), "c1", &names(&["m1"]), Timestamp::now()).unwrap();
        let path = pki.write_kubeconfig(dir.path(), "https://10.0.0.1:6443", Timestamp::now()).unwrap();
        let text = files::read(&path).unwrap();
        assert!(text.contains("server: https://10.0.0.1:6443"));
        let leaf = kubeconfig::certificate(&text).unwrap();
        let user = crate::authn::certificate::ClientCertificate::read(&leaf).unwrap().user;
        assert_eq!((user.name.as_str(), user.in_group(MASTERS)), (ADMIN, true));
    }

    #[test]
    fn the_admins_kubeconfig_is_made_anew_before_it_ends() {
        let (now, dir) = (Timestamp::now(), tempfile::tempdir().unwrap());
        let pki = Pki::create(dir.path(), "c1", &names(&["m1"]), now).unwrap();
        let renew = |days: i64| {
            let now = now + jiff::SignedDuration::from_hours(24 * days);
            pki.renew_kubeconfig(dir.path(), "https://10.0.0.1:6443", now).unwrap()
        };
        assert!(!renew(0), "there is none");
        pki.write_kubeconfig(dir.path(), "https://10.0.0.1:6443", now).unwrap();
        assert_eq!([renew(1), renew(250), renew(251)], [false, true, false]);
    }
}
