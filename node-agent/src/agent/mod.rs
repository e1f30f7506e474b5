//! Starts the node agent and wires its components together.
//!
//! ```text
//! Supervisor ─▶ containerd        Link ──Work──▶ Pods ──▶ Workers ──▶ steps ─▶ containerd, Network
//! ImageDirectory ─▶ containerd      └─NetworkUpdate─▶ Network ──names─▶ NameServer
//!                    health, usage, statuses, events ──▶ Uplink ──▶ Link
//! ```

mod acknowledge;
mod identity;
mod reports;
pub(crate) mod subsystems;

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use rustls::ClientConfig;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use xebec_model::networking::family::Family;
use xebec_model::networking::reserved_ports::NODE_HEALTH;
use xebec_node_client::{Cluster, ImageFinder, Link, LinkConfig, LinkError, LinkGuard};
use xebec_node_host::layout::Layout;
use xebec_node_host::saved::SaveError;
use xebec_node_network::cni::{CniConfig, PluginNetworks};
use xebec_node_network::dns_standby;
use xebec_node_network::dns_standby::InheritedSockets;
use xebec_node_network::{Network, NetworkConfig, NetworkError, PodNetwork};
use xebec_node_plan::network::pseudo_ipv4::PLACEHOLDER_CIDR;
use xebec_proto::causes::chain;
use xebec_proto::task;

use crate::config::AgentConfig;
use crate::containerd::retry_timeouts;
use crate::containerd::{Containerd, Runtime, RuntimeError, Settings, Supervisor, SupervisorError};
use crate::images::ImageDirectory;
use crate::images::registry::{Peers, PullRetryPolicy};
use crate::kubelet_api::pod_resources;
use crate::kubelet_api::port;
use crate::kubelet_api::port::{ImageServer, KubeletPort};
use crate::linux::mount_table::MOUNTINFO;
use crate::linux::system::node_size;
use crate::node::Node;
use crate::node_info::host_check::HostMonitor;
use crate::node_info::{RestartGrace, has_run_since_boot, node_object};
use crate::pods::{AdoptError, Pods, adopt};
use crate::resources::devices::Registrar;
use crate::shutdown::{Shutdown, ShutdownDelays};
use crate::stats::VolumeMeter;
use crate::volumes::LocalVolumes;
use crate::volumes::csi::{Csi, CsiError};

/// Why the agent failed to start.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The agent's own containerd failed to start.
    #[error("cannot run containerd")]
    Supervisor(#[from] SupervisorError),
    /// A containerd request failed.
    #[error("cannot use containerd")]
    Runtime(#[from] RuntimeError),
    /// A directory cannot be created or written.
    #[error("cannot prepare {path}")]
    Prepare {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("cannot join the cluster")]
    Link(#[from] LinkError),
    #[error("cannot prepare the network")]
    Network(#[from] NetworkError),
    #[error("cannot restore the state of CSI volumes")]
    Storage(#[from] CsiError),
    #[error("cannot adopt the running pods of this node")]
    Adopt(#[from] AdoptError),
    /// The node has no address in the IP family of the cluster's pods, which nodes and masters use to reach each other.
    #[error("nodes of this cluster need an {} address, and this node has none: set one with --node-address", .0.name())]
    Address(Family),
}

impl From<SaveError> for AgentError {
    fn from(SaveError { path, source, .. }: SaveError) -> AgentError {
        AgentError::Prepare { path, source }
    }
}

/// A running node agent.
pub struct Agent {
    supervisor: Option<Supervisor>,
    pods: Pods,
    node_shutdown: Shutdown,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
    /// Dropping these ends the sessions but leaves the network configuration in place.
    _link: LinkGuard,
    _network: Arc<Network>,
    _lock: File,
}

impl Agent {
    /// Starts the agent. On return, it has joined the cluster and adopted the pods that are still running.
    ///
    /// The future is boxed, like that of [`Agent::shutdown`], so that it is compiled once in this crate and not again
    /// in every caller.
    #[inline(never)]
    pub fn start(config: AgentConfig) -> BoxFuture<'static, Result<Agent, AgentError>> {
        let started = Self::start_unless(config, Box::pin(std::future::pending()));
        Box::pin(async move { started.await.map(|agent| agent.expect("the start is never cancelled")) })
    }

    /// Like [`Agent::start`], but returns `None` if `cancel` completes first.
    #[inline(never)]
    pub fn start_unless(
        config: AgentConfig,
        cancel: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<Option<Agent>, AgentError>> {
        Box::pin(Self::start_inner(config, cancel))
    }

    async fn start_inner(config: AgentConfig, mut cancel: BoxFuture<'static, ()>) -> Result<Option<Agent>, AgentError> {
        let lock = identity::lock(&config.data_dir).await?;
        tokio::select! {
            reviewed = identity::review(&config) => reviewed?,
            () = &mut cancel => return Ok(None),
        }
        prepare(&config)?;
        if let Err(error) = config.registries.check() {
            tracing::warn!(
                error = chain(&error),
                "invalid registry configuration; no image can be pulled until it is fixed"
            );
        }
        let host = HostMonitor::start(&config);
        let supervisor = tokio::select! {
            supervisor = start_containerd(&config) => supervisor?,
            () = &mut cancel => return Ok(None),
        };
        let own_containerd = supervisor.as_ref().map(Supervisor::address);
        let joined = tokio::select! {
            joined = Self::join(config, own_containerd, host, lock) => joined.map(Some),
            () = cancel => Ok(None),
        };
        if let Ok(Some(agent)) = joined {
            return Ok(Some(Agent { supervisor, ..agent }));
        }
        // The agent did not start, so nothing would supervise containerd.
        if let Some(supervisor) = supervisor {
            supervisor.shutdown().await;
        }
        joined
    }

    async fn join(
        mut config: AgentConfig,
        own_containerd: Option<PathBuf>,
        mut host: HostMonitor,
        lock: File,
    ) -> Result<Agent, AgentError> {
        let runtime = connect(&config, own_containerd).await?;
        let version = retry_timeouts(|| runtime.version()).await?;
        let images = ImageDirectory::new(Layout::new(&config.data_dir).images(), runtime.clone());
        let membership = identity::establish(&mut config).await?;
        let family = membership.cluster.primary_family();
        let config = config.with_primary_family(family).ok_or(AgentError::Address(family))?;
        let kubelet_port = KubeletPort::open(&config).await;
        let port = kubelet_port.as_ref().map(|_| config.kubelet_port);
        let size = node_size(&config.data_dir);
        let link = Link::start(membership, &node_object(&config, size, &version, runtime.handlers(), port));
        host.wait_for_nftables(&link.uplink).await;
        let network = network_config(&config, &link);
        // Must precede opening the health check port: the standby DNS server exits for an agent that has not requested
        // its sockets.
        let inherited = InheritedSockets::take(&config.data_dir).await;
        let network = Network::start(network, link.network, link.uplink.clone()).await?;
        let name_server = name_server(&config, &link.cluster, &network, inherited);
        let csi = Csi::open(&config, Path::new(MOUNTINFO), link.uplink.clone())?;
        if let Err(error) = csi.prepare() {
            tracing::warn!(%error, "CSI drivers cannot be used on this node");
        }
        let pod_networking = pod_network(&config, &network)?;
        let node = Node::new(config, runtime, pod_networking, link.uplink, (link.tokens, link.objects), csi)?;
        let image_peers = image_peers(&node.config, link.finder, &link.tls);
        let node = Arc::new(Node { images: node.images.with_peers(image_peers), ..node });
        let shares = node.config.share_images;
        let shared = shares.then(|| ImageServer::new(node.runtime.clone(), link.tls, node.images.traffic()));
        let shared_at = port.filter(|_| shares).map(|port| SocketAddr::new(node.config.node_address, port));
        let device_plugins = Registrar::open(&node.config, node.devices.clone())?;
        let pods = Pods::new(node.clone(), images.generation());
        let restart = RestartGrace::new(has_run_since_boot(&node.config.data_dir));
        let adopted = adopt(&node, &pods).await?;
        tracing::info!(adopted, version, "agent started");
        let reclaimer = subsystems::image_gc(&node, pods.clone());
        let evictor = subsystems::evictor(&node, pods.clone(), reclaimer.clone());
        let (stop, volumes, imported) = (CancellationToken::new(), VolumeMeter::default(), images.generation());
        let meter = subsystems::usage_meter(&node, volumes.clone());
        let lister = subsystems::pod_resources_lister(&node, pods.clone());
        let node_shutdown = subsystems::shutdown(&node, pods.clone(), ShutdownDelays::default());
        let tasks = vec![
            task::spawn(name_server.run(network.v6(), stop.clone())),
            task::spawn(images.run(stop.clone())),
            task::spawn(subsystems::watch_plugins(&node)),
            task::spawn(acknowledge::run(node.uplink.clone(), pods.clone(), stop.clone())),
            task::spawn(pods.clone().run(link.work)),
            task::spawn(reports::watch_health(
                node.clone(),
                pods.clone(),
                meter,
                evictor.pressures(),
                (host, restart),
                stop.clone(),
            )),
            task::spawn(subsystems::measure_volumes(&node, volumes, pods.clone(), stop.clone())),
            task::spawn(evictor.run(stop.clone())),
            task::spawn(reclaimer.run(stop.clone())),
            task::spawn(device_plugins.serve(stop.clone())),
            task::spawn(pod_resources::serve(node.config.kubelet_dir(), lister, stop.clone())),
            task::spawn(node_shutdown.clone().run(stop.clone())),
            task::spawn(subsystems::static_pods(&node, pods.clone()).run(stop.clone())),
            task::spawn(port::run(kubelet_port, node.config.node_name.clone(), link.anonymous, shared, stop.clone())),
            task::spawn(reports::list_images(node, imported, shared_at, stop.clone())),
        ];
        let (_link, _network) = (link.guard, network);
        Ok(Agent { supervisor: None, pods, node_shutdown, stop, tasks, _link, _network, _lock: lock })
    }

    /// Stops all containers with their grace periods before a machine shutdown. Call [`Agent::shutdown`] afterwards.
    #[inline(never)]
    pub fn stop_pods(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.node_shutdown.before_exit())
    }

    /// Stops the agent. Pods keep running.
    #[inline(never)]
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(self.shutdown_inner())
    }

    async fn shutdown_inner(self) {
        self.stop.cancel();
        self.pods.shutdown().await;
        for task in self.tasks {
            if let Err(error) = task.await {
                tracing::warn!(%error, "an agent task failed");
            }
        }
        if let Some(supervisor) = self.supervisor {
            supervisor.shutdown().await;
        }
    }
}

/// Creates the data directories, accessible only to root because they contain pod secrets.
fn prepare(config: &AgentConfig) -> Result<(), AgentError> {
    let layout = Layout::new(&config.data_dir);
    let subdirs =
        [layout.images(), layout.pods(), layout.local_volumes(), layout.logs(), layout.exec(), layout.seccomp()];
    for path in [config.data_dir.clone()].into_iter().chain(subdirs.into_iter().filter(|path| !path.is_symlink())) {
        let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&path);
        created.map_err(|source| AgentError::Prepare { path, source })?;
    }
    if let Err(error) = LocalVolumes::new(&layout.local_volumes()).record_existing() {
        tracing::warn!(%error, "failed to record which local volumes exist");
    }
    Ok(())
}

/// Returns `None` if an external containerd is configured.
async fn start_containerd(config: &AgentConfig) -> Result<Option<Supervisor>, AgentError> {
    if config.containerd_address.is_some() {
        return Ok(None);
    }
    let directory = Layout::new(&config.data_dir).containerd();
    Ok(Some(Supervisor::start(&directory, &config.containerd_binary).await?))
}

async fn connect(config: &AgentConfig, own_containerd: Option<PathBuf>) -> Result<Arc<dyn Runtime>, AgentError> {
    let settings = Settings::from_layout(&Layout::new(&config.data_dir), config.runtime.clone());
    let address =
        config.containerd_address.clone().or(own_containerd).expect("containerd is either external or supervised");
    Ok(Arc::new(retry_timeouts(|| Containerd::connect(&address, settings.clone())).await?))
}

fn link_config(config: &AgentConfig) -> LinkConfig {
    LinkConfig {
        node_name: config.node_name.clone(),
        data_dir: config.data_dir.clone(),
        servers: config.servers.clone(),
        token: config.token.clone(),
    }
}

fn network_config(config: &AgentConfig, link: &Link) -> NetworkConfig {
    NetworkConfig {
        node_name: config.node_name.clone(),
        data_dir: config.data_dir.clone(),
        node: config.addresses(),
        cluster_cidr: link.cluster.cluster_cidr,
        service_cidr: link.cluster.service_cidr,
        makes: CniConfig::managed_parts(config.cni.as_ref()),
    }
}

/// Selects the pod network implementation: CNI plugins or the built-in network.
fn pod_network(config: &AgentConfig, built_in: &Arc<Network>) -> Result<Arc<dyn PodNetwork>, NetworkError> {
    match &config.cni {
        Some(cni) => Ok(PluginNetworks::start(built_in.clone(), cni.clone(), &config.data_dir)?),
        None => Ok(built_in.clone()),
    }
}

/// Returns the peers from which this node pulls images.
fn image_peers(config: &AgentConfig, finder: Arc<dyn ImageFinder>, tls: &watch::Receiver<Arc<ClientConfig>>) -> Peers {
    match config.share_images {
        true => Peers::new(finder, tls.clone(), PullRetryPolicy::for_peers()),
        false => Peers::default(),
    }
}

fn name_server(
    config: &AgentConfig,
    cluster: &Cluster,
    network: &Network,
    inherited: InheritedSockets,
) -> dns_standby::Owner {
    let [pods, services] = [cluster.cluster_cidr, cluster.service_cidr].map(|range| range.unwrap_or(PLACEHOLDER_CIDR));
    let settings = dns_standby::Settings {
        data_dir: config.data_dir.clone(),
        domain: config.cluster_domain.to_ascii_lowercase(),
        pods,
        services,
        resolv_conf: config.resolv_conf.clone(),
        agent_port: (Ipv4Addr::LOCALHOST, NODE_HEALTH).into(),
    };
    let server = settings.name_server(network.local_addresses(), network.names());
    dns_standby::Owner { server, names: network.names(), settings, binary: config.program.clone(), inherited }
}
