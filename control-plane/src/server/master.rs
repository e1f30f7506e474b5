//! Starts and shuts down a master.
//!
//! ```text
//! identity and ports ─► store opened, feeding the cache ─► services ─► listener ─► cluster member ─► running
//! ```
//!
//! The listener starts before this master is a member, so that `/livez` responds in the meantime. [`Master::start`]
//! returns once it is a member. A restarting master does not wait for the others, which may be restarting too, unless
//! it is adding IPv6 to the cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use jiff::Timestamp;
use rustls::server::ResolvesServerCert;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_apiserver::blocking::run_blocking;
use xebec_apiserver::cache::Cache;
use xebec_apiserver::encryption;
use xebec_proto::task::{self, TaskTrackerExt};
use xebec_store::{ApplyObserver, Environment, PeerTls, Store, StoreConfig, StoreError, Tuning};

use super::assembly::Assembly;
use super::config::{ServerConfig, StartOptions};
use super::console::{ConsoleAccess, LinkIssuer, Location};
use super::error::ServerError;
use super::health::{Health, Tasks};
use super::history::HistorySetup;
use super::listener::{Listener, file_descriptors};
use super::master_file::{MasterFile, Phase};
use super::secrets::SecretsEncryptionManager;
use super::shared_address::holder::AddressHolder;
use super::shared_address::{SharedAddress, SharedAddressSync};
use super::startup::identity::{MasterIdentity, establish, random_member_id, rename_to_old, save_phase};
use super::startup::membership_check::{MembershipCheck, MembershipLoss};
use super::startup::{ipv6, membership, membership_check, rebuild, saved_settings};
use super::{ca_rotation, disaster, view};
use crate::bootstrap::record::{DEFAULT_TTL, TokenRole};
use crate::bootstrap::tokens::Tokens;
use crate::cluster::peers::MasterClient;
use crate::pki::directory::{KUBECONFIG, MasterNames};
use crate::pki::{OwnCertificates, Pki, tls};

/// The only master of a new cluster elects itself and writes the default objects. Startup fails if it writes nothing
/// for this long.
const BOOTSTRAP_STALL_TIMEOUT: Duration = Duration::from_secs(300);
const TOKEN_TIMEOUT: Duration = Duration::from_secs(300);
/// How often certificates are checked, so that a clock change is noticed quickly.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// How long shutdown waits for tasks before it continues without them.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The commands for joining machines to a new cluster, each with a fresh token.
#[derive(Clone)]
pub struct JoinCommands {
    /// The command for additional masters.
    pub server: String,
    /// The command for workers.
    pub agent: String,
}

/// A running master.
pub struct Master {
    data_dir: PathBuf,
    file: MasterFile,
    store: Store,
    join_commands: Option<JoinCommands>,
    shutdown: CancellationToken,
    tasks: TaskTracker,
    /// Makes `serving` take this master out of the `kubernetes` Service, and end.
    drain: CancellationToken,
    serving: JoinHandle<()>,
    loss: watch::Receiver<Option<MembershipLoss>>,
    console: ConsoleAccess,
    pki: Arc<Pki>,
}

impl Master {
    /// Starts the master and returns once it is a member of its cluster. If its store is damaged, it rejoins the
    /// cluster, provided that a majority of the other masters responds.
    ///
    /// The future is boxed, like that of [`Master::shutdown`], so that it is compiled once in this crate and not again
    /// in each caller.
    #[inline(never)]
    pub fn start(config: ServerConfig) -> BoxFuture<'static, Result<Self, ServerError>> {
        Self::start_with(config, StartOptions::default())
    }

    /// Like [`Master::start`], with further settings. Call [`preflight`](super::preflight) first.
    #[inline(never)]
    pub fn start_with(config: ServerConfig, options: StartOptions) -> BoxFuture<'static, Result<Self, ServerError>> {
        Box::pin(Self::start_or_rebuild(config, options))
    }

    async fn start_or_rebuild(config: ServerConfig, options: StartOptions) -> Result<Self, ServerError> {
        match Self::start_once(config.clone(), &options).await {
            Err(ServerError::Store { source: StoreError::Corrupt { path, reason }, .. }) => {
                rebuild::leave(&config.data_dir, path, reason).await?;
                Self::start_once(config, &options).await
            }
            started => started,
        }
    }

    async fn start_once(config: ServerConfig, options: &StartOptions) -> Result<Self, ServerError> {
        let MasterIdentity { mut file, pki, names, api, peers } = establish(&config, options).await?;
        let masters = MasterClient::new(tls::api_client(&pki)?);
        switch_if_superseded(&config, &mut file, &masters).await?;
        let own_certificates = own_certificates(&config, options, &file, &pki, names, &masters).await?;
        let cache = Cache::with_keys(config.history, pki.secrets_keys.clone());
        let history = HistorySetup::new(options.journal, &cache);
        let store = Store::open(store_config(&config, &file, &pki, peers, history.observer.clone())?)
            .await
            .map_err(|source| open_error(source, &config, &file))?;
        let secrets = SecretsEncryptionManager {
            store: store.clone(),
            cache: cache.clone(),
            pki: pki.clone(),
            masters: masters.clone(),
        };
        if let Err(error) = prepare(&secrets, &config, options, &mut file).await {
            store.shutdown().await;
            return Err(error);
        }
        let (known, known_masters) = watch::channel(view::masters(&store.status()));
        let recovery = Arc::new(Notify::new());
        let links = LinkIssuer::new(&store);
        let assembly = Assembly {
            config: &config,
            file: &file,
            pki: &pki,
            own_certificates: &own_certificates,
            store: &store,
            cache: &cache,
            client: &masters,
            masters: known_masters,
            recovery: &recovery,
            secrets: &secrets,
            links: &links,
            oidc: &options.oidc,
            history: &history,
            volume_backups: &options.volume_backups,
            configured_toleration: config.configured_toleration(options),
        };
        let (shutdown, tasks) = (CancellationToken::new(), TaskTracker::new());
        let (handler, serving) = assembly.build(&tasks, &shutdown)?;
        let console = ConsoleAccess::new(links, options.oidc.clone(), handler.clone(), shutdown.clone());
        let max_connections = file_descriptors::max_connections(config.max_connections);
        let listener = Listener::new(api, pki.api_server(), handler, max_connections)?;
        tasks.spawn_boxed(listener.run(shutdown.clone()));
        tasks.spawn_boxed(view::watch_masters(store.clone(), known, shutdown.clone()));
        let warnings = serving.hub.warnings().clone();
        let name = file.name.clone();
        let holder = AddressHolder { store: store.clone(), cache, name, listen: file.listen, warnings };
        let shared = SharedAddressSync::new(&holder, &own_certificates, &config.data_dir, &file, options);
        tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(serving.republish_on(shared.current.subscribe())));
        tasks.spawn_boxed(holder.run(shared.current.subscribe(), shutdown.clone()));
        tasks.spawn_boxed(renew_certificates(own_certificates, shutdown.clone()));
        let (loss_sender, loss) = watch::channel(None);
        let drain = CancellationToken::new();
        let serving = task::spawn(serving.run(drain.clone()));
        let data_dir = config.data_dir;
        let mut master =
            Self { data_dir, file, store, join_commands: None, shutdown, tasks, drain, serving, loss, console, pki };
        if let Err(error) = master.become_member(&secrets, options, shared).await {
            master.shutdown().await;
            return Err(error);
        }
        master.watch_membership(masters, options, recovery, loss_sender);
        Ok(master)
    }

    async fn become_member(
        &mut self,
        parts: &SecretsEncryptionManager,
        options: &StartOptions,
        mut shared: SharedAddressSync,
    ) -> Result<(), ServerError> {
        let SecretsEncryptionManager { masters, pki, cache, .. } = parts;
        let phase = self.file.phase.clone();
        membership::complete(&mut self.file, masters, &self.data_dir, &self.store).await?;
        if phase == Phase::Founding {
            self.wait_for_default_objects(cache.clone()).await?;
        }
        if phase == Phase::Founding && options.init_token.is_none() {
            self.create_join_commands(pki.clone()).await?;
        }
        // The caller copies the kubeconfig next.
        if phase != Phase::Member {
            shared.sync().await;
        }
        self.tasks.spawn_boxed(self.shutdown.clone().run_until_cancelled_owned(shared.run()));
        let publishing = membership::publish_addresses(
            self.file.clone(),
            masters.clone(),
            self.data_dir.clone(),
            self.store.clone(),
        );
        self.tasks.spawn_boxed(self.shutdown.clone().run_until_cancelled_owned(publishing));
        Ok(())
    }

    /// Waits until this master no longer belongs to its cluster. The caller must then call [`Master::step_down`].
    pub async fn membership_lost(&self) -> MembershipLoss {
        let mut loss = self.loss.clone();
        match loss.wait_for(Option::is_some).await.map(|loss| loss.clone()) {
            Ok(Some(loss)) => loss,
            // The master is already shutting down.
            Ok(None) | Err(_) => std::future::pending().await,
        }
    }

    /// Shuts down after a loss of membership. A master that was left behind is prepared to join the new cluster on its
    /// next start; a recovered one becomes a single-member cluster. A removed one returns an error, now and on every
    /// later start.
    pub async fn step_down(self, loss: MembershipLoss) -> Result<(), ServerError> {
        let (data_dir, mut file) = (self.data_dir.clone(), self.file.clone());
        self.shutdown().await;
        match loss {
            MembershipLoss::Removed => {
                save_phase(&mut file, Phase::Removed, &data_dir)?;
                Err(ServerError::Removed { path: data_dir })
            }
            MembershipLoss::Recovered => disaster::force_recover(&data_dir, file).await.map(drop),
            left_behind => switch_to_successor(&mut file, left_behind, &data_dir),
        }
    }

    fn watch_membership(
        &self,
        masters: MasterClient,
        options: &StartOptions,
        recovery: Arc<Notify>,
        loss_sender: watch::Sender<Option<MembershipLoss>>,
    ) {
        let check = MembershipCheck {
            store: self.store.clone(),
            masters,
            own_address: self.file.api_address(),
            contact: options.contact.as_ref().map(ToString::to_string),
            data_dir: self.data_dir.clone(),
            recovery,
        };
        self.tasks.spawn_boxed(ipv6::watch(self.store.clone(), self.file.ipv6, self.shutdown.clone()));
        let shutdown = self.shutdown.clone();
        self.tasks.spawn_boxed(async move {
            if let Some(loss) = check.lost(shutdown).await {
                tracing::error!(?loss, "this master no longer belongs to its cluster");
                loss_sender.send_replace(Some(loss));
            }
        });
    }

    /// Returns the join commands. They are available only on the start that creates the cluster, because tokens are
    /// shown once.
    pub fn join_commands(&self) -> Option<&JoinCommands> {
        self.join_commands.as_ref()
    }

    /// Returns the path of this master's admin kubeconfig.
    pub fn admin_kubeconfig(&self) -> PathBuf {
        self.data_dir.join(KUBECONFIG)
    }

    /// `host:port` of this master's API.
    pub fn api_address(&self) -> String {
        self.file.api_address()
    }

    /// The store, for tests and tools in the same process.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the sessions and the API for the `app` of [`Master::serve_console`].
    pub fn console_access(&self) -> ConsoleAccess {
        self.console.clone()
    }

    /// Serves the web console over TLS until shutdown, by default with the API's certificate. `url` is for sign-in links.
    pub fn serve_console(
        &self,
        tcp: tokio::net::TcpListener,
        certificate: Option<Arc<dyn ResolvesServerCert>>,
        url: Option<String>,
        app: axum::Router,
    ) -> std::io::Result<()> {
        let port = tcp.local_addr()?.port();
        let config =
            tls::console(certificate.unwrap_or_else(|| self.pki.serving.clone())).map_err(std::io::Error::other)?;
        self.console.links.location.get_or_init(|| Location { port, url });
        self.tasks.spawn_boxed(Listener::console(tcp, watch::channel(config).1, app).run(self.shutdown.clone()));
        Ok(())
    }

    /// Stops accepting connections, ends all tasks and transfers leadership. All data stays on disk.
    #[inline(never)]
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop())
    }

    async fn stop(self) {
        self.drain.cancel();
        if let Err(error) = self.serving.await {
            tracing::warn!(%error, "failed to leave the kubernetes Service");
        }
        self.shutdown.cancel();
        self.tasks.close();
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::warn!("timed out waiting for tasks to stop");
        }
        drop(self.console);
        self.store.shutdown().await;
    }

    /// For a new cluster: waits for a leader and the default objects.
    async fn wait_for_default_objects(&self, cache: Arc<Cache>) -> Result<(), ServerError> {
        let health = Health { store: self.store.clone(), cache, tasks: Tasks::new(), log: Arc::default() };
        let mut revision = health.cache.revision();
        while tokio::time::timeout(BOOTSTRAP_STALL_TIMEOUT, health.ready()).await.is_err() {
            if std::mem::replace(&mut revision, health.cache.revision()) == revision {
                return Err(ServerError::NoLeader { seconds: BOOTSTRAP_STALL_TIMEOUT.as_secs() });
            }
        }
        Ok(())
    }

    async fn create_join_commands(&mut self, pki: Arc<Pki>) -> Result<(), ServerError> {
        let url = pki.client_url(&format!("https://{}", self.file.api_address()));
        let tokens = Tokens::new(self.store.clone(), pki);
        let mut commands = Vec::new();
        for role in [TokenRole::Server, TokenRole::Agent] {
            let deadline = Instant::now() + TOKEN_TIMEOUT;
            let token = tokens.create(role, "made when the cluster was created", DEFAULT_TTL, deadline).await?;
            // The token goes in the environment, because a flag would be visible to every user on the machine.
            commands.push(format!("XEBEC_TOKEN={} xebec {} --server {url}", token.reveal(), role.as_str()));
        }
        let [server, agent] = <[String; 2]>::try_from(commands).expect("one command for each of two roles");
        self.join_commands = Some(JoinCommands { server, agent });
        Ok(())
    }
}

/// Brings the certificates and the admin kubeconfig up to date, once the member id is final.
async fn own_certificates(
    config: &ServerConfig,
    options: &StartOptions,
    file: &MasterFile,
    pki: &Arc<Pki>,
    mut names: MasterNames,
    masters: &MasterClient,
) -> Result<Arc<OwnCertificates>, ServerError> {
    if let Phase::Joining { masters: known } = &file.phase {
        ca_rotation::trust_newest(pki, masters, known).await?;
    }
    names.member = file.node_id;
    pki.set_shared_names(SharedAddress::at_start(&config.data_dir, file, options).names(file.listen.port()));
    pki.renew(&names, Timestamp::now())?;
    let kubeconfig_url = format!("https://{}", file.api_address());
    pki.write_kubeconfig(&config.data_dir, &kubeconfig_url, Timestamp::now())?;
    Ok(Arc::new(OwnCertificates::new(pki.clone(), names, config.data_dir.clone(), kubeconfig_url)))
}

/// Before anything is served, ensures that Secrets can be decrypted and that addresses are allocated from the cluster's
/// CIDRs.
async fn prepare(
    secrets: &SecretsEncryptionManager,
    config: &ServerConfig,
    options: &StartOptions,
    file: &mut MasterFile,
) -> Result<(), ServerError> {
    for warning in saved_settings::ignored_flags(file, config, options) {
        tracing::warn!("{warning}");
    }
    secrets.prepare(&file.phase).await?;
    // Machines may already be trying these tokens, and give up if one is unknown.
    if let Some(token) = options.init_token.as_ref().filter(|_| file.phase == Phase::Founding) {
        let written = membership::write_with_retries(&secrets.store, &token.activation(Timestamp::now())).await;
        written.map_err(|source| ServerError::Store { operation: "record the join tokens", source })?;
    }
    ipv6::sync_cidrs(&secrets.store, config, file).await
}

/// Switches to the new cluster if this master was offline while its own was recovered or restored.
async fn switch_if_superseded(
    config: &ServerConfig,
    file: &mut MasterFile,
    masters: &MasterClient,
) -> Result<(), ServerError> {
    if file.phase != Phase::Member {
        return Ok(());
    }
    let found = membership_check::left_behind(&config.data_dir, &file.cluster_id, &file.api_address(), masters).await;
    found.map_or(Ok(()), |loss| switch_to_successor(file, loss, &config.data_dir))
}

/// Prepares a master to join the cluster that has superseded its own, without its store and under a new id. Its
/// certificates are valid there, so it needs no token.
fn switch_to_successor(file: &mut MasterFile, loss: MembershipLoss, data_dir: &Path) -> Result<(), ServerError> {
    let MembershipLoss::LeftBehind { cluster_id, supersedes, masters } = loss else { return Ok(()) };
    tracing::warn!(old = file.cluster_id, new = cluster_id, "joining the cluster that has superseded this one");
    // Move the store first: a crash after that leaves a member without a store, which queries the others again and ends
    // up here again.
    rename_to_old(&data_dir.join("store"))?;
    file.cluster_id = cluster_id;
    file.supersedes = supersedes;
    file.node_id = random_member_id();
    save_phase(file, Phase::Joining { masters }, data_dir)
}

fn open_error(source: StoreError, config: &ServerConfig, file: &MasterFile) -> ServerError {
    match source {
        StoreError::Emptied { path, .. } => {
            ServerError::Emptied { store: path, data_dir: config.data_dir.clone(), name: file.name.clone() }
        }
        source => ServerError::Store { operation: "be opened", source },
    }
}

fn store_config(
    config: &ServerConfig,
    file: &MasterFile,
    pki: &Pki,
    peer_listener: tokio::net::TcpListener,
    observer: Arc<dyn ApplyObserver>,
) -> Result<StoreConfig, ServerError> {
    let (peers, defaults) = (tls::peers(pki)?, Tuning::default());
    // A Secret that fits as plaintext must also fit when encrypted.
    let max_value_bytes = defaults.max_value_bytes + encryption::OVERHEAD;
    Ok(StoreConfig {
        data_dir: config.data_dir.join("store"),
        cluster_id: file.cluster_id.clone(),
        node_id: file.node_id,
        has_history: file.phase == Phase::Member,
        name: file.name.clone(),
        peer_address: file.peer_address(),
        api_address: file.api_address(),
        world: Environment::real(peer_listener, PeerTls { server: peers.server, client: peers.client }),
        observer,
        tuning: Tuning { timing: config.timing, max_value_bytes, ..defaults },
    })
}

/// Renews this master's certificates and that of the admin kubeconfig before they expire.
async fn renew_certificates(own_certificates: Arc<OwnCertificates>, shutdown: CancellationToken) {
    while shutdown.run_until_cancelled(tokio::time::sleep(RENEWAL_INTERVAL)).await.is_some() {
        match run_blocking(true, || own_certificates.check(Timestamp::now())) {
            Ok(0) => {}
            Ok(count) => tracing::info!(count, "certificates renewed"),
            Err(error) => {
                tracing::error!(error = &error as &dyn std::error::Error, "failed to renew certificates");
            }
        }
    }
}
