//! Starting a member: recover, then run.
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
use tokio::time::Instant;

use crate::checkpoint::{Checkpointer, Source};
use crate::clock::LeaderClock;
use crate::config::StoreConfig;
use crate::core::Core;
use crate::disk::{Disk, MeteredDisk};
use crate::election::Elections;
use crate::error::StoreError;
use crate::identity::Identity;
use crate::instruments::Instruments;
use crate::limits::Limits;
use crate::member::Member;
use crate::network::{Forwarder, PeerService, Peers, listen};
use crate::raft::metrics::MetricsWatch;
use crate::raft::types::Raft;
use crate::raft::{AppliedState, LinkFactory, Machine, RaftLog, raft_config};
use crate::reads::ReadQueue;
use crate::recovery::{self, Disks, Recovered, wal_options};
use crate::removal::Removal;
use crate::running::{MemberTasks, Running};
use crate::session::Session;
use crate::space::Space;
use crate::status::Leadership;
use crate::wal::Wal;
use crate::watchdog::Watchdog;
use crate::world::{Callers, Incoming, PeerListener, Timely};
use crate::writes::WriteQueue;
use crate::{election, leadership, maintenance, reads, removal, writes};

const FIRST_METRICS: Duration = Duration::from_secs(2);

/// What [`open`] becomes.
pub(crate) type Opening = BoxFuture<'static, Result<(Arc<Core>, Running), StoreError>>;

/// Opens a member and starts its tasks. It says no more than this about its type, so that openraft's code is compiled for this crate,
/// which is optimised in development builds too, and not for those that call it.
#[inline(never)]
pub(crate) fn open(config: StoreConfig) -> Opening {
    Box::pin(recover_and_start(config))
}

async fn recover_and_start(config: StoreConfig) -> Result<(Arc<Core>, Running), StoreError> {
    let instruments = Instruments::new(&config.tuning);
    let recovered = {
        let ours = Identity::new(&config.cluster_id, config.node_id);
        let (dir, history, options) = (config.data_dir.clone(), config.has_history, wal_options(&config.tuning));
        let disk = config.world.disk.clone();
        let log: Arc<dyn Disk> = Arc::new(MeteredDisk::new(disk.clone(), instruments.clone()));
        let workers = disk.workers();
        let disks = Disks { log, rest: disk, checkpoint: config.world.checkpoint.clone() };
        workers.run(move || recovery::claim_and_recover(&disks, &dir, &ours, history, options)).await
    };
    let recovered = recovered.map_err(|error| failed(&error))??;
    start(config, recovered, instruments).await
}

async fn start(
    config: StoreConfig,
    recovered: Recovered,
    instruments: Instruments,
) -> Result<(Arc<Core>, Running), StoreError> {
    let Recovered { wal, snapshots, backend, held, newest, lock } = recovered;
    let (snapshots, clock) = (Arc::new(snapshots), LeaderClock::new(config.world.clock.clone()));
    let applied_state = Arc::new(AppliedState::new(newest, config.observer.clone(), clock, config.tuning.watch_bytes));
    let peers = Arc::new(peers_of(&config));
    let elections = Arc::new(Elections::new(config.tuning.timing));
    let engine = Engine {
        node_id: config.node_id,
        config: raft_config(&config.cluster_id, config.tuning.timing).map_err(|error| failed(&error))?,
        wal: wal.clone(),
        machine: Machine::new(applied_state.clone(), snapshots.clone(), wal.clone(), instruments.clone()),
        links: LinkFactory {
            peers: peers.clone(),
            snapshots: snapshots.clone(),
            watchdog: Arc::new(Watchdog::new(&config.tuning, elections.clone())),
            elections: elections.clone(),
            instruments: instruments.clone(),
        },
        applied_state: applied_state.clone(),
    };
    let timely = config.world.disk.workers().timely().map_err(|error| failed(&error))?;
    let raft = engine.start(&timely).await?;
    let ((reads, asked_reads), (writes, asked_writes)) = (ReadQueue::new(), WriteQueue::new());
    let leadership = watch::Sender::new(Leadership::default());
    let core = Arc::new(Core {
        data_dir: config.data_dir.clone(),
        cluster_id: config.cluster_id.clone(),
        node_id: config.node_id,
        me: me(&config),
        tuning: config.tuning.clone(),
        applied_state: applied_state.clone(),
        recovered: wal.extent().last.map_or(0, |last| last.index),
        wal,
        snapshots,
        forwarder: Forwarder::new(peers.clone()),
        peers,
        reads,
        writes,
        leadership: leadership.subscribe(),
        session: Session::begin(config.world.session),
        limits: Limits::new(&config.tuning),
        roles: MetricsWatch::new(raft.server_metrics()),
        raft,
        changing: tokio::sync::Mutex::default(),
        elections,
        started: Instant::now(),
        removal: Removal::default(),
        space: Arc::new(Space::new(config.world.disk.clone(), &config.data_dir, config.tuning.space_reserve)),
        instruments: instruments.clone(),
    });
    timely.spawn(Box::pin(leadership::follow(core.clone(), leadership)));
    timely.spawn(Box::pin(election::run(core.clone())));
    let (stop, stopped) = watch::channel(false);
    let parts = MemberTasks {
        servers: serve(config.world.listener, &core, &timely, &stopped),
        queues: [spawn(reads::serve(core.clone(), asked_reads)), spawn(writes::serve(core.clone(), asked_writes))],
        maintenance: spawn(maintenance::maintain(core.clone(), stopped.clone())),
        removal: spawn(removal::watch(core.clone(), stopped)),
        checkpointer: Checkpointer::start(
            backend,
            held,
            Source { applied_state, space: core.space.clone(), instruments, wal: core.wal.clone() },
            config.tuning.checkpoint_interval,
            config.world.disk.workers(),
        ),
        timely,
        lock,
    };
    Ok((core, Running::new(stop, parts)))
}

/// What openraft is started with.
struct Engine {
    node_id: u64,
    config: Arc<openraft::Config>,
    wal: Wal,
    machine: Machine,
    links: LinkFactory,
    applied_state: Arc<AppliedState>,
}

impl Engine {
    /// Applies the committed part of the log, then takes part in the cluster.
    async fn start(self, timely: &Timely) -> Result<Raft, StoreError> {
        let watchdog = self.links.watchdog.clone();
        let raft = Raft::new(self.node_id, self.config, self.links, RaftLog::new(self.wal), self.machine);
        let raft = timely.spawn(Box::pin(raft)).await.map_err(|error| failed(&error))?;
        let raft = raft.map_err(|fatal| failed(&fatal))?;
        watchdog.watch(MetricsWatch::new(raft.metrics()));
        await_metrics(&raft, &self.applied_state).await;
        Ok(raft)
    }
}

fn failed(reason: &(dyn Display + Sync)) -> StoreError {
    StoreError::Stopped { reason: reason.to_string() }
}

/// openraft shows its membership a moment after it has started; whoever asks for the status must not see none.
async fn await_metrics(raft: &Raft, applied_state: &AppliedState) {
    if applied_state.image().membership.nodes().next().is_none() {
        return;
    }
    let mut metrics = MetricsWatch::new(raft.metrics());
    let shown = metrics.wait_for(|metrics| metrics.membership_config.nodes().next().is_some());
    if tokio::time::timeout(FIRST_METRICS, shown).await.is_err() {
        tracing::warn!("the consensus engine is slow to start");
    }
}

fn me(config: &StoreConfig) -> Member {
    Member {
        id: config.node_id,
        name: config.name.clone(),
        peer_address: config.peer_address.clone(),
        api_address: config.api_address.clone(),
    }
}

/// What must be on time does not wait behind what followers forward: that is done among the requests of this member's own users.
fn serve(
    listener: Box<dyn PeerListener>,
    core: &Arc<Core>,
    timely: &Timely,
    stopped: &watch::Receiver<bool>,
) -> [JoinHandle<()>; 2] {
    let Callers { consensus, requests } = timely.enter(|| listener.incoming());
    let serving = |callers| Box::pin(serve_callers(callers, core.clone(), stopped.clone()));
    [timely.spawn(serving(consensus)), spawn(serving(requests))]
}

async fn serve_callers(callers: Incoming, core: Arc<Core>, stopped: watch::Receiver<bool>) {
    let service = PeerService::new(core, stopped.clone());
    if let Err(error) = listen(callers, service, stopped).await {
        tracing::error!(%error, "the peer port is closed");
    }
}

fn peers_of(config: &StoreConfig) -> Peers {
    Peers::new(config.world.network.clone(), &config.cluster_id, config.node_id).with_timing(config.tuning.timing)
}
