//! A master's certificates and keys, in memory and on disk (`<data_dir>/pki`, mode 0700, files 0600).
//!
//! Every master holds the keys of all four CAs, so each can admit joining nodes and renew its own certificates.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use rustls::ServerConfig;
use tokio::sync::watch;
pub use xebec_apiserver::aggregation::identity::FRONT_PROXY;
use xebec_apiserver::authn::service_account::TokenKeys;
use xebec_apiserver::authn::user::MASTERS;
use xebec_apiserver::encryption::Keyring;
use xebec_proto::join::{self, ChainAndKey, JoinCredentials};
use xebec_proto::tls;
use xebec_proto::v1::Role;
use xebec_proto::validity::Validity;

use super::ca_set::{CaSet, PURPOSES};
use super::leaf::{Leaf, Purpose};
use super::rotating::ReloadableCert;
use super::{Ca, PkiError, files, kubeconfig, renewal, secrets_keys, tls as own_tls};

/// User name of a new cluster's administrator.
pub(crate) const ADMIN: &str = "kubernetes-admin";
/// Name of the admin's kubeconfig in the data directory.
pub const KUBECONFIG: &str = "admin.kubeconfig";

/// The names in a master's own certificates.
#[derive(Clone, Debug)]
pub struct MasterNames {
    pub name: String,
    /// IP addresses and DNS names of the API.
    pub serving: Vec<String>,
    /// IP addresses and DNS names of the Raft port.
    pub peer: Vec<String>,
    /// The master's member id in the store.
    pub member: u64,
}

/// How clients reach whichever master is available.
#[derive(Clone, Default)]
pub(crate) struct SharedNames {
    /// For the serving certificate.
    pub(crate) names: Vec<String>,
    /// For kubeconfigs and join commands.
    pub(crate) url: Option<String>,
}

/// A master's certificates.
pub struct Pki {
    pub(super) directory: PathBuf,
    /// The CAs, including their keys.
    cas: watch::Sender<Arc<CaSet>>,
    /// TLS configuration of the API listener, whose trusted client CAs change with them.
    api: watch::Sender<Arc<ServerConfig>>,
    shared_names: watch::Sender<SharedNames>,
    /// The ServiceAccount token keys at the time of loading.
    #[deprecated(note = "a rotation replaces the keys; use `Pki::token_keys`")]
    pub service_account_key: String,
    /// The Secrets encryption keys, which are the same on all masters.
    pub secrets_keys: Arc<Keyring>,
    /// The API server certificate.
    pub serving: Arc<ReloadableCert>,
    /// The client certificate for requests to other masters.
    pub client: Arc<ReloadableCert>,
    /// The Raft peer certificate.
    pub peer: Arc<ReloadableCert>,
    /// The client certificate for aggregated API servers.
    pub front_proxy: Arc<ReloadableCert>,
}

impl Pki {
    /// Generates the CAs and its own certificates for the first master of a new cluster.
    pub fn create(data_dir: &Path, cluster_id: &str, names: &MasterNames, now: Timestamp) -> Result<Self, PkiError> {
        Self::create_with(data_dir, CaSet::create(cluster_id, now)?, names, now)
    }

    pub(crate) fn create_with(
        data_dir: &Path,
        cas: CaSet,
        names: &MasterNames,
        now: Timestamp,
    ) -> Result<Self, PkiError> {
        let directory = store_cas(data_dir, &cas)?;
        secrets_keys::write(&directory, &secrets_keys::first_key(&cas.token_keys.to_pem())?)?;
        for purpose in PURPOSES {
            let keyed = cas.for_purpose(purpose).issue(&own_leaf(names, purpose), now)?;
            write_keyed(&directory, purpose, &keyed)?;
        }
        Self::load(data_dir)
    }

    /// Stores the CAs and certificates that a master received when it joined.
    pub fn adopt(data_dir: &Path, joined: &JoinCredentials, now: Timestamp) -> Result<Self, PkiError> {
        let response = &joined.response;
        let cas = CaSet {
            serving: Ca::from_pem(&response.serving_ca, &response.serving_ca_key)?,
            client: Ca::from_pem(&response.client_ca, &response.client_ca_key)?,
            peer: Ca::from_pem(&response.peer_ca, &response.peer_ca_key)?,
            front_proxy: Ca::from_pem(&response.front_proxy_ca, &response.front_proxy_ca_key)?,
            token_keys: TokenKeys::from_pem(&response.service_account_key).map_err(|_| PkiError::TokenKey)?,
        };
        let directory = store_cas(data_dir, &cas)?;
        write_keyed(&directory, Purpose::Client, &joined.client)?;
        write_keyed(&directory, Purpose::Serving, joined.serving.as_ref().unwrap_or(&ChainAndKey::default()))?;
        write_keyed(&directory, Purpose::Peer, joined.peer.as_ref().unwrap_or(&ChainAndKey::default()))?;
        let front_proxy = cas.front_proxy.issue(&front_proxy_leaf(), now)?;
        write_keyed(&directory, Purpose::FrontProxy, &front_proxy)?;
        Self::load(data_dir)
    }

    /// For a master of a restored cluster: copies the CAs from `source` and issues its own certificates with them.
    pub fn restore_from(data_dir: &Path, source: &Path, names: &MasterNames, now: Timestamp) -> Result<(), PkiError> {
        let cas = CaSet::load(source)?;
        let directory = store_cas(data_dir, &cas)?;
        if let Some(next) = CaSet::load_next(source)? {
            next.store_next(&directory)?;
        }
        for key in secrets_keys::load(source)?.all() {
            secrets_keys::write(&directory, &key)?;
        }
        for purpose in PURPOSES {
            let keyed = cas.for_purpose(purpose).issue(&own_leaf(names, purpose), now)?;
            write_keyed(&directory, purpose, &keyed)?;
        }
        Ok(())
    }

    /// Like [`Pki::load`], but first reissues this master's certificates that are missing or damaged.
    pub(crate) fn load_or_reissue(data_dir: &Path, names: &MasterNames, now: Timestamp) -> Result<Self, PkiError> {
        let directory = data_dir.join("pki");
        let cas = CaSet::load(&directory)?;
        for purpose in PURPOSES {
            if let Err(error) = read_keyed(&directory, purpose).and_then(|keyed| ReloadableCert::new(&keyed)) {
                tracing::warn!(%error, purpose = purpose.as_str(), "reissuing an unusable certificate");
                write_keyed(&directory, purpose, &cas.for_purpose(purpose).issue(&own_leaf(names, purpose), now)?)?;
            }
        }
        Self::load(data_dir)
    }

    /// Loads the files of an earlier run.
    #[expect(deprecated, reason = "the field is set for callers that still read it")]
    pub fn load(data_dir: &Path) -> Result<Self, PkiError> {
        let directory = data_dir.join("pki");
        let rotating = |purpose| ReloadableCert::new(&read_keyed(&directory, purpose)?);
        let (cas, serving) = (CaSet::load(&directory)?, rotating(Purpose::Serving)?);
        Ok(Self {
            api: watch::Sender::new(own_tls::api_server(&cas.client, serving.clone())?),
            shared_names: watch::Sender::default(),
            service_account_key: cas.token_keys.to_pem(),
            cas: watch::Sender::new(Arc::new(cas)),
            secrets_keys: Arc::new(secrets_keys::load(&directory)?),
            serving,
            client: rotating(Purpose::Client)?,
            peer: rotating(Purpose::Peer)?,
            front_proxy: rotating(Purpose::FrontProxy)?,
            directory,
        })
    }

    /// Returns the current signing CAs with their keys, and the other CAs that this master trusts.
    pub fn cas(&self) -> Arc<CaSet> {
        self.cas.borrow().clone()
    }

    /// Returns the current keys for signing and verifying ServiceAccount tokens.
    pub fn token_keys(&self) -> TokenKeys {
        self.cas.borrow().token_keys.clone()
    }

    /// Watches the CAs, so that each TLS handshake uses the latest.
    pub(super) fn watch_cas(&self) -> watch::Receiver<Arc<CaSet>> {
        self.cas.subscribe()
    }

    /// Watches the TLS configuration of the API listener.
    pub fn api_server(&self) -> watch::Receiver<Arc<ServerConfig>> {
        self.api.subscribe()
    }

    /// Sets the names that the next renewal puts into the serving certificate and the kubeconfig.
    pub(crate) fn set_shared_names(&self, names: SharedNames) {
        self.shared_names.send_replace(names);
    }

    /// Returns the URL that clients should use, given this master's own.
    pub(crate) fn client_url(&self, own_url: &str) -> String {
        self.shared_names.borrow().url.clone().unwrap_or_else(|| own_url.to_owned())
    }

    fn leaf(&self, names: &MasterNames, purpose: Purpose) -> Leaf {
        let mut leaf = own_leaf(names, purpose);
        if purpose == Purpose::Serving {
            let shared = self.shared_names.borrow();
            leaf.addresses.extend(shared.names.iter().filter(|name| !names.serving.contains(name)).cloned());
        }
        leaf
    }

    /// Switches to these CAs.
    pub(super) fn activate_cas(&self, cas: CaSet) -> Result<(), PkiError> {
        let api = own_tls::api_server(&cas.client, self.serving.clone())?;
        self.cas.send_replace(Arc::new(cas));
        self.api.send_replace(api);
        Ok(())
    }

    /// Reissues, on disk and in memory, each certificate that is due for renewal, lacks a name, is for another member,
    /// or was signed by a CA that no longer signs. Returns how many were renewed.
    pub fn renew(&self, names: &MasterNames, now: Timestamp) -> Result<usize, PkiError> {
        let (cas, mut renewed) = (self.cas(), 0);
        for purpose in PURPOSES {
            let current = read_keyed(&self.directory, purpose)?;
            let chain = tls::certificates(current.chain.as_bytes()).map_err(PkiError::pem("own certificate"))?;
            let is_signed = chain.last() == Some(cas.for_purpose(purpose).certificate());
            if !is_signed || renewal::is_due(&chain[0], &self.leaf(names, purpose), now)? {
                self.issue(names, purpose, now)?;
                renewed += 1;
            }
        }
        Ok(renewed)
    }

    /// Reissues one certificate, on disk and in memory, regardless of its age.
    pub(super) fn issue(&self, names: &MasterNames, purpose: Purpose, now: Timestamp) -> Result<(), PkiError> {
        let keyed = self.cas().for_purpose(purpose).issue(&self.leaf(names, purpose), now)?;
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
        let cas = self.cas();
        let admin = cas.client.issue(&leaf, now)?;
        let path = data_dir.join(KUBECONFIG);
        let text = kubeconfig::render_shared(&self.client_url(server), server, &cas.serving.bundle(), &admin);
        files::write(&path, text.as_bytes())?;
        Ok(path)
    }

    /// Rewrites the admin's kubeconfig if a third of its certificate's lifetime remains or the CAs have changed, unless
    /// the file was removed. Returns whether it was rewritten.
    pub fn renew_kubeconfig(&self, data_dir: &Path, server: &str, now: Timestamp) -> Result<bool, PkiError> {
        let Ok(text) = files::read(&data_dir.join(KUBECONFIG)) else { return Ok(false) };
        let validity = kubeconfig::certificate(&text).and_then(|certificate| Validity::of(&certificate).ok());
        let is_aged = validity.is_none_or(|validity| validity.time_until_renewal(now.as_second()).is_zero());
        let is_due = is_aged || !kubeconfig::matches_cas(&text, &self.cas());
        if is_due {
            self.write_kubeconfig(data_dir, server, now)?;
        }
        Ok(is_due)
    }

    pub(super) fn rotating(&self, purpose: Purpose) -> &ReloadableCert {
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

fn store_cas(data_dir: &Path, cas: &CaSet) -> Result<PathBuf, PkiError> {
    let directory = data_dir.join("pki");
    files::create_directory(&directory)?;
    // A master that was removed during a rotation may still have next CAs.
    CaSet::remove_next(&directory)?;
    cas.store(&directory)?;
    Ok(directory)
}

/// Chain and key share one file, so that a crash cannot leave one without the other.
fn write_keyed(directory: &Path, purpose: Purpose, keyed: &ChainAndKey) -> Result<(), PkiError> {
    files::write(
        &directory.join(format!("{}.pem", purpose.as_str())),
        format!("{}{}", keyed.key, keyed.chain).as_bytes(),
    )
}

fn read_keyed(directory: &Path, purpose: Purpose) -> Result<ChainAndKey, PkiError> {
    let text = files::read(&directory.join(format!("{}.pem", purpose.as_str())))?;
    Ok(ChainAndKey { chain: text.clone(), key: text })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(serving: &[&str]) -> MasterNames {
        let serving = serving.iter().map(|name| (*name).to_owned()).collect();
        MasterNames { name: "m1".into(), serving, peer: vec!["10.0.0.1".into()], member: 7 }
    }

    #[test]
    fn master_reloads_its_cas_and_renews_its_certificates() {
        let now = Timestamp::now();
        let dir = tempfile::tempdir().unwrap();
        let created = Pki::create(dir.path(), "c1", &names(&["m1"]), now).unwrap();
        let loaded = Pki::load(dir.path()).unwrap();
        assert_eq!(created.cas().id(), loaded.cas().id());
        assert_ne!(loaded.cas().serving.hash(), loaded.cas().client.hash());
        assert_eq!(loaded.renew(&names(&["m1"]), now).unwrap(), 0);
        assert_eq!(loaded.renew(&names(&["m1", "vip.example"]), now).unwrap(), 1);
        let later = now + jiff::SignedDuration::from_hours(300 * 24);
        assert_eq!(loaded.renew(&names(&["m1", "vip.example"]), later).unwrap(), 4);
    }

    #[test]
    fn restored_master_reuses_cas_and_issues_its_own_certificates() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let created = Pki::create(old.path(), "c1", &names(&["m1"]), Timestamp::now()).unwrap();
        Pki::restore_from(new.path(), &old.path().join("pki"), &names(&["m9"]), Timestamp::now()).unwrap();
        let loaded = Pki::load(new.path()).unwrap();
        assert_eq!(created.cas().peer.hash(), loaded.cas().peer.hash());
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
        let user = xebec_apiserver::authn::certificate::ClientCertificate::read(&leaf).unwrap().user;
        assert_eq!((user.name.as_str(), user.in_group(MASTERS)), (ADMIN, true));
    }

    #[test]
    fn admin_kubeconfig_is_renewed_before_it_expires() {
        let (now, dir) = (Timestamp::now(), tempfile::tempdir().unwrap());
        let pki = Pki::create(dir.path(), "c1", &names(&["m1"]), now).unwrap();
        let renew = |days: i64| {
            let now = now + jiff::SignedDuration::from_hours(24 * days);
            pki.renew_kubeconfig(dir.path(), "https://10.0.0.1:6443", now).unwrap()
        };
        assert!(!renew(0), "there is no kubeconfig yet");
        pki.write_kubeconfig(dir.path(), "https://10.0.0.1:6443", now).unwrap();
        assert_eq!([renew(1), renew(250), renew(251)], [false, true, false]);
    }
}
