//! Starts a member: recovers its state, then runs it.
//!
//! ```text
//!  lock ─ identity ─ wal ─ snapshots ─ checkpoint ─► newest usable state ─► openraft (applies the log after it)
//! ```

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn};

use super::core::{Core, CoreParts};
use super::running::{MemberTasks, Running};
use crate::checkpoint::{CheckpointSource, Checkpointer};
use crate::config::StoreConfig;
use crate::disk::{Disk, MeteredDisk};
use crate::error::StoreError;
use crate::maintenance;
use crate::membership::{comparison, removal};
use crate::metrics::Instruments;
use crate::peer_service::PeerService;
use crate::raft::agreement::Agreement;
use crate::raft::election::{self, Elections};
use crate::raft::metrics::MetricsWatch;
use crate::raft::watchdog::Watchdog;
use crate::raft::{Raft, RaftLog, RaftNode, StateMachineAdapter, leadership, raft_config};
use crate::recovery::identity::Identity;
use crate::recovery::{self, Disks, Recovered, wal_options};
use crate::requests::{ReadQueue, WriteQueue, reads, writes};
use crate::runtime::PriorityRuntime;
use crate::state::{AppliedState, LeaderClock};
use crate::status::Leadership;
use crate::transport::{Incoming, IncomingConnections, LinkFactory, PeerListener, Peers, listen};
use crate::wal::Wal;

const FIRST_METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// The future returned by [`open`].
pub(crate) type OpenFuture = BoxFuture<'static, Result<(Arc<Core>, Running), StoreError>>;

/// Opens a member and starts its tasks. The future is boxed so that openraft's generic code is compiled in this crate,
/// which is optimized even in development builds, and not in the calling crates.
#[inline(never)]
pub(crate) fn open(config: StoreConfig) -> OpenFuture {
    Box::pin(recover_and_start(config))
}

async fn recover_and_start(config: StoreConfig) -> Result<(Arc<Core>, Running), StoreError> {
    let instruments = Instruments::new(&config.tuning);
    let recovered = {
        let identity = Identity::new(&config.cluster_id, config.node_id);
        let (dir, history, options) = (config.data_dir.clone(), config.has_history, wal_options(&config.tuning));
        let disk = config.world.disk.clone();
        let log: Arc<dyn Disk> = Arc::new(MeteredDisk::new(disk.clone(), instruments.clone()));
        let workers = disk.workers();
        let disks = Disks { log, rest: disk, checkpoint: config.world.checkpoint.clone() };
        workers.run(move || recovery::claim_and_recover(&disks, &dir, &identity, history, options)).await
    };
    let recovered = recovered.map_err(|error| startup_error(&error))??;
    start(config, recovered, instruments).await
}

async fn start(
    config: StoreConfig,
    recovered: Recovered,
    instruments: Instruments,
) -> Result<(Arc<Core>, Running), StoreError> {
    let Recovered { wal, snapshots, backend, checkpointed: held, newest, lock } = recovered;
    let (snapshots, clock) = (Arc::new(snapshots), LeaderClock::new(config.world.clock.clone()));
    let applied_state = Arc::new(AppliedState::new(newest, config.observer.clone(), clock, config.tuning.watch_bytes));
    applied_state.trail().resume(comparison::saved_terms(&*config.world.disk, &config.data_dir));
    let peers = Arc::new(peers_of(&config));
    let elections = Arc::new(Elections::new(config.tuning.timing));
    let findings = comparison::saved_findings(&*config.world.disk, &config.data_dir)?;
    let agreement = Arc::new(Agreement::new(applied_state.clone(), wal.clone(), findings.clone(), elections.timeout()));
    let raft_parts = RaftParts {
        node_id: config.node_id,
        config: raft_config(&config.cluster_id, config.tuning.timing).map_err(|error| startup_error(&error))?,
        wal: wal.clone(),
        machine: StateMachineAdapter::new(applied_state.clone(), snapshots.clone(), wal.clone(), instruments.clone()),
        links: LinkFactory {
            peers: peers.clone(),
            snapshots: snapshots.clone(),
            watchdog: Arc::new(Watchdog::new(&config.tuning, elections.clone())),
            elections: elections.clone(),
            agreement: agreement.clone(),
            instruments: instruments.clone(),
        },
        applied_state: applied_state.clone(),
    };
    let raft_threads = config.world.disk.workers().priority_runtime().map_err(|error| startup_error(&error))?;
    let raft = raft_parts.start(&raft_threads).await?;
    let ((reads, read_requests), (writes, write_requests)) = (ReadQueue::new(), WriteQueue::new());
    let leadership = watch::Sender::new(Leadership::default());
    let node = Arc::new(RaftNode::new(config.node_id, raft, leadership.subscribe(), elections, agreement));
    let core = Arc::new(Core::new(
        &config,
        CoreParts { node, applied_state, wal, snapshots, peers, reads, writes, instruments },
    ));
    raft_threads.spawn(Box::pin(leadership::track_leadership(core.node.clone(), core.instruments.clone(), leadership)));
    raft_threads.spawn(Box::pin(election::run(core.node.clone())));
    let (stop, stopped) = watch::channel(false);
    let comparing = core.comparison.clone().run(config.world.disk.clone(), config.data_dir, findings);
    let parts = MemberTasks {
        comparison: raft_threads.spawn(Box::pin(comparing)),
        servers: serve(config.world.listener, &core, &raft_threads, &stopped),
        queues: [
            spawn(reads::serve(core.reader.clone(), read_requests)),
            spawn(writes::serve(core.node.clone(), write_requests)),
        ],
        maintenance: spawn(maintenance::maintain(core.maintenance(&config.tuning), stopped.clone())),
        removal: spawn(removal::watch(core.removal.clone(), stopped)),
        checkpointer: Checkpointer::start(
            backend,
            held,
            CheckpointSource {
                applied_state: core.applied_state.clone(),
                space: core.space.clone(),
                instruments: core.instruments.clone(),
                wal: core.wal.clone(),
            },
            config.tuning.checkpoint_interval,
            config.world.disk.workers(),
        ),
        timely: raft_threads,
        lock,
    };
    Ok((core, Running::new(stop, parts)))
}

/// The components needed to start openraft.
struct RaftParts {
    node_id: u64,
    config: Arc<openraft::Config>,
    wal: Wal,
    machine: StateMachineAdapter,
    links: LinkFactory,
    applied_state: Arc<AppliedState>,
}

impl RaftParts {
    /// Applies the committed part of the log, then starts participating in the cluster.
    async fn start(self, raft_threads: &PriorityRuntime) -> Result<Raft, StoreError> {
        let watchdog = self.links.watchdog.clone();
        let raft = Raft::new(self.node_id, self.config, self.links, RaftLog::new(self.wal), self.machine);
        let raft = raft_threads.spawn(Box::pin(raft)).await.map_err(|error| startup_error(&error))?;
        let raft = raft.map_err(|fatal| startup_error(&fatal))?;
        watchdog.watch(MetricsWatch::new(raft.metrics()));
        await_metrics(&raft, &self.applied_state).await;
        Ok(raft)
    }
}

fn startup_error(reason: &(dyn Display + Sync)) -> StoreError {
    StoreError::Stopped { reason: reason.to_string() }
}

/// Waits for openraft to publish its membership, which happens shortly after startup, so that a status query never sees
/// an empty one.
async fn await_metrics(raft: &Raft, applied_state: &AppliedState) {
    if applied_state.image().membership.nodes().next().is_none() {
        return;
    }
    let mut metrics = MetricsWatch::new(raft.metrics());
    let published = metrics.wait_for(|metrics| metrics.membership_config.nodes().next().is_some());
    if tokio::time::timeout(FIRST_METRICS_TIMEOUT, published).await.is_err() {
        tracing::warn!("raft is slow to start");
    }
}

/// Serves consensus traffic on the Raft threads and forwarded requests on the API runtime, so that heartbeats never
/// wait behind forwarded requests.
fn serve(
    listener: Box<dyn PeerListener>,
    core: &Core,
    raft_threads: &PriorityRuntime,
    stopped: &watch::Receiver<bool>,
) -> [JoinHandle<()>; 2] {
    let IncomingConnections { consensus, requests } = raft_threads.enter(|| listener.incoming());
    let serving =
        |connections| Box::pin(serve_connections(connections, core.peer_service(stopped.clone()), stopped.clone()));
    [raft_threads.spawn(serving(consensus)), spawn(serving(requests))]
}

async fn serve_connections(connections: Incoming, service: PeerService, stopped: watch::Receiver<bool>) {
    if let Err(error) = listen(connections, service, stopped).await {
        tracing::error!(%error, "peer listener stopped");
    }
}

fn peers_of(config: &StoreConfig) -> Peers {
    Peers::new(config.world.network.clone(), &config.cluster_id, config.node_id).with_timing(config.tuning.timing)
}
