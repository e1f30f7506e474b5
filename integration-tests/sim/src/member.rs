//! A member as a simulated host: the real store, together with its clients and watchers.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::Instant;
use xebec_store::environment::{Checkpoint, Clock};
use xebec_store::kv::{Event, State, Txn};
use xebec_store::testing::{Fault, Faults, MemoryCheckpoint, Operation, When};
use xebec_store::{ApplyObserver, Environment, Member, Store, StoreConfig, StoreError, Tuning};

use crate::clients::Client;
use crate::connections::Connections;
use crate::disk::SimDisk;
use crate::mutant::Mutant;
use crate::network::{PORT, SimListener, SimNetwork};
use crate::record::{ObserverEvent, Recorder};
use crate::rng::SeededRng;
use crate::watchers::{WatcherPool, WatcherSpawner};

/// Number of clients per member.
const CLIENTS: u64 = 3;
const COMMAND_QUEUE: usize = 64;
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// The start time of all simulations: 2026-01-01, in Unix milliseconds.
const EPOCH_MS: i64 = 1_767_225_600_000;

/// A command from the simulation to a member.
#[derive(Clone, Debug)]
pub(crate) enum Command {
    /// Initialize a new cluster.
    Initialize,
    /// Add a member.
    Add(Member),
    /// Remove a member.
    Remove(u64),
    /// Transfer leadership to this member.
    Transfer(u64),
    /// Compact most of the history.
    Compact,
    /// Shut down gracefully.
    Shutdown,
    /// Read every key, as a client.
    ReadAll,
    /// Run a transaction or, without one, a linearizable read, and report whether it succeeded.
    Request(Option<Txn>, Arc<OnceLock<bool>>),
}

/// State shared by all members of a simulation.
#[derive(Clone)]
pub(crate) struct SharedState {
    pub(crate) recorder: Recorder,
    pub(crate) pool: WatcherPool,
    /// Limits and timeouts of the stores.
    pub(crate) tuning: Tuning,
    /// A deliberately injected bug.
    pub(crate) mutant: Option<Mutant>,
    /// When set, clients send no new requests.
    pub(crate) quiet: Arc<AtomicBool>,
}

/// A member's host, which outlives the member's processes.
pub(crate) struct SimHost {
    pub(crate) id: u64,
    pub(crate) disk: SimDisk,
    /// Offset of the wall clock.
    pub(crate) skew_ms: Arc<AtomicI64>,
    /// Limits what each connection of the next process receives.
    pub(crate) bytes_per_second: Cell<Option<u32>>,
    shared: SharedState,
    pub(crate) checkpoint: MemoryCheckpoint,
    checkpoint_faults: Faults,
    rng: RefCell<SeededRng>,
    incarnation: Cell<u64>,
    running: RefCell<Option<Running>>,
    connections: RefCell<Connections>,
}

struct Running {
    store: Store,
    commands: mpsc::Sender<Command>,
}

impl SimHost {
    pub(crate) fn new(id: u64, mut rng: SeededRng, shared: SharedState) -> SimHost {
        let skips_sync = shared.mutant == Some(Mutant::SkippedSync);
        SimHost {
            id,
            disk: SimDisk::new(rng.fork(), skips_sync),
            skew_ms: Arc::default(),
            bytes_per_second: Cell::new(None),
            shared,
            checkpoint: MemoryCheckpoint::default(),
            checkpoint_faults: Faults::default(),
            rng: RefCell::new(rng),
            incarnation: Cell::new(0),
            running: RefCell::new(None),
            connections: RefCell::default(),
        }
    }

    pub(crate) fn host(&self) -> String {
        host(self.id)
    }

    /// Returns its membership entry.
    pub(crate) fn member(&self) -> Member {
        Member {
            id: self.id,
            name: self.host(),
            peer_address: format!("{}:{PORT}", self.host()),
            api_address: format!("{}:6443", self.host()),
        }
    }

    /// Returns the store if the member is running.
    pub(crate) fn store(&self) -> Option<Store> {
        self.running.borrow().as_ref().map(|running| running.store.clone())
    }

    /// Returns how often the member has been started.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation.get()
    }

    /// Sends a command. It is dropped if the member is not running.
    pub(crate) fn command(&self, command: Command) {
        if let Some(running) = &*self.running.borrow()
            && running.commands.try_send(command).is_err()
        {
            self.shared
                .recorder
                .lock()
                .problems
                .push(format!("the command queue of member {} is full or closed", self.id));
        }
    }

    /// Simulates a power cut: unsynced disk sectors are randomly lost, and the checkpoint may lose its newest data or
    /// all of it.
    pub(crate) fn power_cut(&self) {
        self.disk.power_cut();
        self.checkpoint.power_cut(self.rng.borrow_mut().within(0..3) as usize);
    }

    /// Makes the next sync fail: usually that of the disk, sometimes that of the checkpoint.
    pub(crate) fn fail_next_sync(&self) {
        if self.rng.borrow_mut().percent(25) {
            self.checkpoint_faults.add(Operation::Sync, "", When::Nth(1), Fault::EIO);
        } else {
            self.disk.fail_next_sync();
        }
    }

    /// Clears pending checkpoint faults and clock skew.
    pub(crate) fn clear_faults(&self) {
        self.checkpoint_faults.clear();
        self.skew_ms.store(0, Ordering::Relaxed);
    }

    fn clear_process(&self) {
        *self.running.borrow_mut() = None;
    }

    /// Must be called before the process, if any, is stopped.
    pub(crate) fn prepare_stop(&self) {
        self.clear_process();
        self.connections.borrow().close_together();
    }

    /// The host's main function.
    pub(crate) async fn run(self: Rc<Self>) -> turmoil::Result {
        self.incarnation.set(self.incarnation.get() + 1);
        *self.connections.borrow_mut() = Connections::with_rate(self.bytes_per_second.get());
        let store = match Store::open(self.config()).await {
            Ok(store) => store,
            Err(StoreError::Io { .. }) if self.disk.is_failing() => {
                self.disk.mark_failed();
                return Ok(());
            }
            Err(error) => {
                let problem = format!("member {} failed to start: {error}", self.id);
                self.shared.recorder.lock().problems.push(problem);
                return Ok(());
            }
        };
        let (commands, receiver) = mpsc::channel(COMMAND_QUEUE);
        *self.running.borrow_mut() = Some(Running { store: store.clone(), commands });
        self.spawn_clients(&store);
        self.execute(store, receiver).await;
        Ok(())
    }

    fn config(&self) -> StoreConfig {
        let Member { name, peer_address, api_address, .. } = self.member();
        let connections = self.connections.borrow().clone();
        StoreConfig {
            data_dir: "/store".into(),
            cluster_id: "simulated".to_owned(),
            node_id: self.id,
            has_history: false,
            name,
            peer_address,
            api_address,
            world: Environment {
                disk: Arc::new(self.disk.clone()),
                clock: Arc::new(SimClock(self.skew_ms.clone())),
                network: Arc::new(SimNetwork { mutant: self.shared.mutant, connections: connections.clone() }),
                listener: Box::new(SimListener { connections }),
                checkpoint: self.checkpoint(),
                session: self.id << 32 | self.incarnation.get(),
            },
            observer: Arc::new(RecordingObserver {
                member: self.id,
                incarnation: self.incarnation.get(),
                recorder: self.shared.recorder.clone(),
                panics: self.shared.mutant == Some(Mutant::Panic),
            }),
            tuning: self.shared.tuning.clone(),
        }
    }

    fn checkpoint(&self) -> Checkpoint {
        Checkpoint::Faulty(Checkpoint::Memory(self.checkpoint.clone()).into(), self.checkpoint_faults.clone())
    }

    fn spawn_clients(&self, store: &Store) {
        for n in 0..CLIENTS {
            spawn_local(self.client(store, n).run(self.shared.quiet.clone()));
        }
        let (recorder, mutant) = (self.shared.recorder.clone(), self.shared.mutant);
        let (pool, rng, store) = (self.shared.pool.clone(), self.rng.borrow_mut().fork(), store.clone());
        spawn_local(WatcherSpawner { pool, store, recorder, rng, mutant }.run());
    }

    fn client(&self, store: &Store, n: u64) -> Client {
        Client {
            number: (self.id << 32 | self.incarnation.get()) << 8 | n,
            member: self.id,
            store: store.clone(),
            recorder: self.shared.recorder.clone(),
            rng: self.rng.borrow_mut().fork(),
            mutant: self.shared.mutant,
        }
    }

    async fn execute(&self, store: Store, mut receiver: mpsc::Receiver<Command>) {
        while let Some(command) = receiver.recv().await {
            match command {
                Command::Shutdown => {
                    self.clear_process();
                    return store.shutdown().await;
                }
                Command::ReadAll => {
                    spawn_local(self.client(&store, CLIENTS).read_all());
                    continue;
                }
                _ => {}
            }
            let store = store.clone();
            spawn_local(async move {
                // Commands that are rejected or time out during faults are retried after the faults have ended.
                let _outcome = execute(&store, command).await.is_ok();
            });
        }
    }
}

/// Returns the host name of a member.
pub(crate) fn host(id: u64) -> String {
    format!("m{id}")
}

async fn execute(store: &Store, command: Command) -> Result<(), StoreError> {
    let deadline = Instant::now() + COMMAND_TIMEOUT;
    match command {
        Command::Initialize => store.initialize().await,
        Command::Add(member) => store.add_member(member, deadline).await,
        Command::Remove(id) => store.remove_member(id, deadline).await,
        Command::Transfer(to) => store.transfer_leader(to, deadline).await,
        Command::Compact => {
            let state = store.state();
            let revision = (state.compact_revision() + 3 * state.revision()) / 4;
            store.compact(revision, deadline).await
        }
        Command::Request(txn, succeeded) => {
            let result = match txn {
                Some(txn) => store.txn(txn, deadline).await.map(drop),
                None => store.read_barrier(deadline).await.map(drop),
            };
            succeeded.get_or_init(|| result.is_ok());
            result
        }
        Command::Shutdown | Command::ReadAll => Ok(()),
    }
}

/// The simulated wall clock of one member.
struct SimClock(Arc<AtomicI64>);

impl Clock for SimClock {
    fn now_ms(&self) -> u64 {
        let elapsed = turmoil::sim_elapsed().unwrap_or_default().as_millis() as i64;
        (EPOCH_MS + elapsed + self.0.load(Ordering::Relaxed)) as u64
    }
}

/// Records what a member applies.
struct RecordingObserver {
    member: u64,
    incarnation: u64,
    recorder: Recorder,
    panics: bool,
}

/// The revision at which the `Panic` mutant panics.
const PANICS_AT: u64 = 100;

impl RecordingObserver {
    fn record(&self, state: &State, events: &[Event]) {
        let (member, incarnation, revision, events) =
            (self.member, self.incarnation, state.revision(), events.to_vec());
        let at = turmoil::sim_elapsed().unwrap_or_default();
        self.recorder.lock().observed.push(ObserverEvent { member, incarnation, at, revision, events });
    }
}

impl ApplyObserver for RecordingObserver {
    fn restored(&self, state: &State) {
        self.record(state, &[]);
    }

    fn applied(&self, state: &State, events: &[Event]) {
        assert!(!self.panics || state.revision() < PANICS_AT, "injected panic");
        self.record(state, events);
    }
}
