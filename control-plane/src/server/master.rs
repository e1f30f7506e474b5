//! A running master: assembled here, shut down here.
//!
//! ```text
//! identity (who am I, ports) ─► store opened, cache fed by it ─► services ─► listener ─► member of the cluster ─► running
//! ```
//!
//! The listener runs before this master is a member, so that `/livez` answers while it waits. [`Master::start`] returns when it is
//! a member; a master that starts again does not wait for the others, who may be starting again too, unless it brings the cluster IPv6.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_store::{PeerTls, Store, StoreConfig, StoreError, Tuning, World};

use super::assembly::Assembly;
use super::config::ServerConfig;
use super::error::ServerError;
use super::health::{Health, Tasks};
use super::identity::{MasterIdentity, establish, fresh_id, remember, set_aside};
use super::listener::Listener;
use super::master_file::{MasterFile, Phase};
use super::membership_check::{self, MembershipCheck, MembershipLoss};
use super::secrets::SecretsKeeper;
use super::{authorities, descriptors, disaster, ipv6, membership, rebuild, view};
use crate::aside::aside;
use crate::bootstrap::record::{DEFAULT_TTL, TokenRole};
use crate::bootstrap::tokens::Tokens;
use crate::cache::Cache;
use crate::cluster::peers::MasterClient;
use crate::encryption;
use crate::pki::directory::KUBECONFIG;
use crate::pki::{OwnCertificates, Pki, tls};

/// A new cluster's one master elects itself and writes its first objects. It has failed when it writes nothing for so long.
const FIRST_LEADER: Duration = Duration::from_secs(300);
const TOKEN_DEADLINE: Duration = Duration::from_secs(300);
/// How soon certificates are checked after the clock was set.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// What tasks are given to end before the process goes on without them.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(10);

/// The commands that a new cluster's operator types next, each with a fresh token in it.
#[derive(Clone)]
pub struct JoinCommands {
    /// On the next masters.
    pub server: String,
    /// On the nodes.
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
    loss: watch::Receiver<Option<MembershipLoss>>,
}

impl Master {
    /// Starts, and returns when this master is a member of its cluster. One whose store is damaged joins its cluster anew, if a
    /// majority of the others answers.
    ///
    /// Boxed, as [`Master::shutdown`] is, so that the work behind it is compiled with this crate and not again with each that calls it.
    #[inline(never)]
    pub fn start(config: ServerConfig) -> BoxFuture<'static, Result<Self, ServerError>> {
        Box::pin(Self::begin(config))
    }

    async fn begin(config: ServerConfig) -> Result<Self, ServerError> {
        match Self::start_once(config.clone()).await {
            Err(ServerError::Store { source: StoreError::Corrupt { path, reason }, .. }) => {
                rebuild::leave(&config.data_dir, path, reason).await?;
                Self::start_once(config).await
            }
            started => started,
        }
    }

    async fn start_once(config: ServerConfig) -> Result<Self, ServerError> {
        let MasterIdentity { mut file, pki, mut names, api, peers } = establish(&config).await?;
        let masters = MasterClient::new(tls::api_client(&pki)?);
        follow_the_cluster(&config, &mut file, &masters).await?;
        if let Phase::Joining { masters: known } = &file.phase {
            authorities::trust_newest(&pki, &masters, known).await?;
        }
        // Only now it is certain which member this master is.
        names.member = file.node_id;
        pki.renew(&names, Timestamp::now())?;
        let kubeconfig_url = format!("https://{}", file.api_address());
        pki.write_kubeconfig(&config.data_dir, &kubeconfig_url, Timestamp::now())?;
        let own = Arc::new(OwnCertificates::new(pki.clone(), names, config.data_dir.clone(), kubeconfig_url));
        let cache = Cache::with_keys(config.history, pki.secrets_keys.clone());
        let store = Store::open(store_config(&config, &file, &pki, peers, cache.clone())?)
            .await
            .map_err(|source| cannot_open(source, &config, &file))?;
        let secrets =
            SecretsKeeper { store: store.clone(), cache: cache.clone(), pki: pki.clone(), masters: masters.clone() };
        if let Err(error) = prepare(&secrets, &config, &mut file).await {
            store.shutdown().await;
            return Err(error);
        }
        let is_new_cluster = file.phase == Phase::Founding;
        let (known, known_masters) = watch::channel(view::masters(&store.status()));
        let recovery = Arc::new(Notify::new());
        let assembly = Assembly {
            config: &config,
            file: &file,
            pki: &pki,
            own: &own,
            store: &store,
            cache: &cache,
            client: &masters,
            masters: known_masters,
            recovery: &recovery,
            secrets: &secrets,
        };
        let (shutdown, tasks) = (CancellationToken::new(), TaskTracker::new());
        let handler = assembly.build(&tasks, &shutdown)?;
        let max_connections = descriptors::connections(config.max_connections);
        let listener = Listener::new(api, pki.api_server(), handler, max_connections)?;
        tasks.spawn(listener.run(shutdown.clone()));
        tasks.spawn(view::follow_masters(store.clone(), known, shutdown.clone()));
        tasks.spawn(keep_fresh(own, shutdown.clone()));
        let (lost, loss) = watch::channel(None);
        let mut master =
            Self { data_dir: config.data_dir, file: file.clone(), store, join_commands: None, shutdown, tasks, loss };
        let completed = membership::complete(&mut file, &masters, &master.data_dir, &master.store).await;
        let invited = match completed {
            Ok(()) if is_new_cluster => master.open_the_cluster(pki, cache).await,
            other => other,
        };
        if let Err(error) = invited {
            master.shutdown().await;
            return Err(error);
        }
        master.file = file;
        master.watch_membership(masters, recovery, lost);
        Ok(master)
    }

    /// Waits until this master does not belong to its cluster any more. Then [`Master::step_down`] is the only thing to do.
    pub async fn membership_lost(&self) -> MembershipLoss {
        let mut loss = self.loss.clone();
        match loss.wait_for(Option::is_some).await.map(|loss| loss.clone()) {
            Ok(Some(loss)) => loss,
            // It shuts down already.
            Ok(None) | Err(_) => std::future::pending().await,
        }
    }

    /// Stops. A master that was left behind has been made ready to join the new cluster when it starts again; one that is
    /// recovered, to be a cluster of its own. One that was removed says so, now and at each start.
    pub async fn step_down(self, loss: MembershipLoss) -> Result<(), ServerError> {
        let (data_dir, mut file) = (self.data_dir.clone(), self.file.clone());
        self.shutdown().await;
        match loss {
            MembershipLoss::Removed => {
                remember(&mut file, Phase::Removed, &data_dir)?;
                Err(ServerError::Removed { path: data_dir })
            }
            MembershipLoss::Recovered => disaster::recover_now(&data_dir, file).await.map(drop),
            left_behind => follow(&mut file, left_behind, &data_dir),
        }
    }

    fn watch_membership(
        &self,
        masters: MasterClient,
        recovery: Arc<Notify>,
        lost: watch::Sender<Option<MembershipLoss>>,
    ) {
        let check = MembershipCheck {
            store: self.store.clone(),
            masters,
            own_address: self.file.api_address(),
            data_dir: self.data_dir.clone(),
            recovery,
        };
        self.tasks.spawn(ipv6::watch(self.store.clone(), self.file.ipv6, self.shutdown.clone()));
        let shutdown = self.shutdown.clone();
        self.tasks.spawn(async move {
            if let Some(loss) = check.lost(shutdown).await {
                tracing::error!(?loss, "this master does not belong to its cluster any more");
                lost.send_replace(Some(loss));
            }
        });
    }

    /// What to type on the other machines. Only the start that creates a cluster knows: tokens are shown once.
    pub fn join_commands(&self) -> Option<&JoinCommands> {
        self.join_commands.as_ref()
    }

    /// The admin's kubeconfig, for this master.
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

    /// Stops accepting, ends what runs, hands leadership over, and leaves everything on disk.
    #[inline(never)]
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(self.end())
    }

    async fn end(self) {
        self.shutdown.cancel();
        self.tasks.close();
        if tokio::time::timeout(SHUTDOWN_DEADLINE, self.tasks.wait()).await.is_err() {
            tracing::warn!("some tasks did not end in time");
        }
        self.store.shutdown().await;
    }

    /// A new cluster: waits for its first leader and its first objects, and makes the first tokens.
    async fn open_the_cluster(&mut self, pki: Arc<Pki>, cache: Arc<Cache>) -> Result<(), ServerError> {
        let health = Health { store: self.store.clone(), cache, tasks: Tasks::new(), log: Arc::default() };
        let mut revision = health.cache.revision();
        while tokio::time::timeout(FIRST_LEADER, health.ready()).await.is_err() {
            if std::mem::replace(&mut revision, health.cache.revision()) == revision {
                return Err(ServerError::NoLeader { seconds: FIRST_LEADER.as_secs() });
            }
        }
        let tokens = Tokens::new(self.store.clone(), pki);
        let url = format!("https://{}", self.file.api_address());
        let mut commands = Vec::new();
        for role in [TokenRole::Server, TokenRole::Agent] {
            let deadline = Instant::now() + TOKEN_DEADLINE;
            let token = tokens.create(role, "made when the cluster was created", DEFAULT_TTL, deadline).await?;
            // In a flag, everybody on the machine would see it.
            commands.push(format!("XEBEC_TOKEN={} xebec {} --server {url}", token.reveal(), role.word()));
        }
        let [server, agent] = <[String; 2]>::try_from(commands).expect("one command for each of two roles");
        self.join_commands = Some(JoinCommands { server, agent });
        Ok(())
    }
}

/// Before anything is served: it can read the Secrets, and gives addresses of the ranges that the cluster has.
async fn prepare(secrets: &SecretsKeeper, config: &ServerConfig, file: &mut MasterFile) -> Result<(), ServerError> {
    secrets.prepare(&file.phase).await?;
    ipv6::agree(&secrets.store, config, file).await
}

/// A master that was away while its cluster was recovered or restored goes over to the new one.
async fn follow_the_cluster(
    config: &ServerConfig,
    file: &mut MasterFile,
    masters: &MasterClient,
) -> Result<(), ServerError> {
    if file.phase != Phase::Member {
        return Ok(());
    }
    let found = membership_check::left_behind(&config.data_dir, &file.cluster_id, &file.api_address(), masters).await?;
    found.map_or(Ok(()), |loss| follow(file, loss, &config.data_dir))
}

/// Makes a master ready to join the cluster that has taken the place of its own: without its store, under a new id. Its
/// certificates are good there, so it needs no token.
fn follow(file: &mut MasterFile, loss: MembershipLoss, data_dir: &Path) -> Result<(), ServerError> {
    let MembershipLoss::LeftBehind { cluster_id, supersedes, masters } = loss else { return Ok(()) };
    tracing::warn!(old = file.cluster_id, new = cluster_id, "joining the cluster that has taken the place of this one");
    // The store first: a crash after it leaves a member without one, which asks again and ends here again.
    set_aside(&data_dir.join("store"))?;
    file.cluster_id = cluster_id;
    file.supersedes = supersedes;
    file.node_id = fresh_id();
    remember(file, Phase::Joining { masters }, data_dir)
}

fn cannot_open(source: StoreError, config: &ServerConfig, file: &MasterFile) -> ServerError {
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
    observer: Arc<Cache>,
) -> Result<StoreConfig, ServerError> {
    let (peers, usual) = (tls::peers(pki)?, Tuning::default());
    // A Secret that fits in clear text must fit encrypted.
    let max_value_bytes = usual.max_value_bytes + encryption::OVERHEAD;
    Ok(StoreConfig {
        data_dir: config.data_dir.join("store"),
        cluster_id: file.cluster_id.clone(),
        node_id: file.node_id,
        has_history: file.phase == Phase::Member,
        name: file.name.clone(),
        peer_address: file.peer_address(),
        api_address: file.api_address(),
        world: World::real(peer_listener, PeerTls { server: peers.server, client: peers.client }),
        observer,
        tuning: Tuning { timing: config.timing, max_value_bytes, ..usual },
    })
}

/// Keeps this master's certificates from ending, and that of the admin's kubeconfig.
async fn keep_fresh(own: Arc<OwnCertificates>, shutdown: CancellationToken) {
    while shutdown.run_until_cancelled(tokio::time::sleep(RENEWAL_INTERVAL)).await.is_some() {
        match aside(true, || own.check(Timestamp::now())) {
            Ok(0) => {}
            Ok(count) => tracing::info!(count, "certificates renewed"),
            Err(error) => {
                tracing::error!(error = &error as &dyn std::error::Error, "certificates cannot be renewed");
            }
        }
    }
}
