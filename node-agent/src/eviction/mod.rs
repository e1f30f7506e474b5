//! The eviction manager: evicts pods one at a time when the node is under pressure, or when a pod exceeds its storage
//! limits.
//!
//! The rules are in `xebec_node_plan::resources::eviction`. Memory and PIDs are checked every second. Disk usage, of
//! the node and of pods, requires walking directories, which can be slow: it is checked every ten seconds, concurrently
//! with the rest.

pub(crate) mod image_gc;
mod measure;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use image_gc::ImageGc;
pub(crate) use measure::SignalMeter;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_node_host::clock::now;
use xebec_node_plan::pod::observed::Preparation;
use xebec_node_plan::resources::eviction::disk::DiskShortage;
use xebec_node_plan::resources::eviction::policy::EvictionPolicy;
use xebec_node_plan::resources::eviction::pressure::PressureConditions;
use xebec_node_plan::resources::eviction::rank::{EvictionCandidate, select_victim};
use xebec_node_plan::resources::eviction::shortages::{Shortage, Shortages};
use xebec_node_plan::resources::eviction::storage::{excess, is_limited};
use xebec_node_plan::resources::eviction::thresholds::Signal;
use xebec_proto::ticks::every;

use crate::pods::{PodView, Pods};

const PRESSURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum time between two node-pressure evictions, so that pods are not all evicted at once when the cause is not a
/// pod. Less than [`DISK_CHECK_INTERVAL`], so that every disk check can evict.
const MIN_EVICTION_INTERVAL: Duration = Duration::from_secs(8);
/// How long to wait for an evicted pod to release its resources before evicting the next one anyway.
const POD_CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Signals that are handled by the check that runs every second.
const MEMORY_AND_PID_SIGNALS: [Signal; 3] = [Signal::Memory, Signal::PodMemory, Signal::Processes];
/// Signals for which a pod's usage is known only after walking its directories.
const DISK_SIGNALS: [Signal; 2] = [Signal::Disk, Signal::Inodes];

/// Evicts pods when the node is under resource pressure.
pub(crate) struct Evictor {
    policy: EvictionPolicy,
    meter: SignalMeter,
    pods: Pods,
    images: ImageGc,
    pressures: watch::Sender<PressureConditions>,
    /// Time of the last eviction. Initially the start time, because the previous agent may have just evicted a pod.
    last_eviction: Mutex<Instant>,
    shortages: Mutex<Shortages>,
    disk_shortages: Mutex<BTreeMap<Signal, DiskShortage>>,
}

impl Evictor {
    pub(crate) fn new(policy: EvictionPolicy, meter: SignalMeter, pods: Pods, images: ImageGc) -> Evictor {
        let (pressures, last_eviction) = (watch::Sender::default(), Mutex::new(Instant::now()));
        Evictor {
            policy,
            meter,
            pods,
            images,
            pressures,
            last_eviction,
            shortages: Mutex::default(),
            disk_shortages: Mutex::default(),
        }
    }

    /// Subscribes to the node's pressure conditions.
    pub(crate) fn pressures(&self) -> watch::Receiver<PressureConditions> {
        self.pressures.subscribe()
    }

    /// Runs the checks until the agent stops.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let work = async { tokio::join!(self.pressure_check_loop(), self.disk_check_loop()) };
        stop.run_until_cancelled(work).await;
    }

    async fn pressure_check_loop(&self) {
        let mut tick = every(PRESSURE_CHECK_INTERVAL);
        loop {
            tick.tick().await;
            self.check_pressure().await;
        }
    }

    async fn disk_check_loop(&self) {
        let mut tick = every(DISK_CHECK_INTERVAL);
        loop {
            tick.tick().await;
            self.check_disk().await;
        }
    }

    async fn check_pressure(&self) {
        let shortages = self.current_shortages();
        let signals: Vec<Signal> = shortages.iter().map(|shortage| shortage.signal).collect();
        let transition = self.policy.transition;
        self.pressures.send_modify(|pressures| pressures.observe(&signals, transition, now()));
        self.relieve_pressure(&MEMORY_AND_PID_SIGNALS, &shortages).await;
    }

    /// Checks pods' storage limits and the node's disk. Deleted data, then unused images, go before any pod.
    pub(crate) async fn check_disk(&self) {
        self.enforce_storage_limits().await;
        self.pods.volume_tasks.clean_up().await;
        let mut shortages = self.current_shortages();
        shortages.retain(|shortage| shortage.is_due && DISK_SIGNALS.contains(&shortage.signal));
        let persists = |signal: &Signal, _: &mut DiskShortage| shortages.iter().any(|other| other.signal == *signal);
        self.disk_shortages.lock().expect("the shortages lock is not poisoned").retain(persists);
        if !self.pods.volume_tasks.expects_relief() && !shortages.is_empty() {
            let disk = shortages.iter().filter(|shortage| shortage.signal == Signal::Disk);
            self.images.ensure_free_space(disk.map(|shortage| shortage.wanted).max().unwrap_or(0)).await;
            self.relieve_pressure(&DISK_SIGNALS, &self.current_shortages()).await;
        }
    }

    fn current_shortages(&self) -> Vec<Shortage> {
        let mut shortages = self.shortages.lock().expect("the shortages lock is not poisoned");
        shortages.observe(&self.policy, &self.meter.available_resources(), now())
    }

    /// Whether the next pod may be evicted. The resources of a pod that is still terminating are not free yet, and it
    /// may have a `grace` period.
    fn may_evict_next_pod(&self, grace: Duration) -> bool {
        let is_terminating = |view: &PodView| {
            let observed = view.observed.borrow();
            let has_resources =
                [&observed.sandbox, &observed.volumes].into_iter().any(|part| *part != Preparation::Absent);
            observed.eviction.is_some() && (has_resources || observed.any_running())
        };
        let last = *self.last_eviction.lock().expect("the eviction time lock is not poisoned");
        last.elapsed()
            >= if self.pods.views().iter().any(is_terminating) {
                POD_CLEANUP_TIMEOUT + grace
            } else {
                MIN_EVICTION_INTERVAL
            }
    }

    fn evict(&self, uid: &str, message: &str, grace: Duration) {
        *self.last_eviction.lock().expect("the eviction time lock is not poisoned") = Instant::now();
        self.pods.evict(uid, message, grace);
    }

    /// Evicts a pod if one of `signals` is past its threshold and the pressure has been reported to the control plane.
    async fn relieve_pressure(&self, signals: &[Signal], shortages: &[Shortage]) {
        let requires_eviction = |shortage: &&Shortage| {
            let is_reported = self.pressures.borrow().has_propagated(shortage.signal, now());
            shortage.is_due && signals.contains(&shortage.signal) && is_reported
        };
        // A shortage that no eviction relieves must not hide the next one.
        for shortage in shortages.iter().filter(requires_eviction) {
            if !self.may_evict_next_pod(shortage.grace) {
                return;
            }
            self.evict_top_ranked_pod(shortage).await;
        }
    }

    /// Evicts the pod that ranks first for this shortage.
    async fn evict_top_ranked_pod(&self, shortage: &Shortage) {
        let mut candidates = Vec::new();
        for view in self.eviction_candidates() {
            let desired = view.desired.borrow().clone();
            let uid = desired.pod.metadata.uid.clone().unwrap_or_default();
            let used = self.meter.pod_usage(&view, shortage.signal).await;
            candidates.extend(EvictionCandidate::new(&uid, desired.spec(), shortage.signal, used));
        }
        let victim = if DISK_SIGNALS.contains(&shortage.signal) {
            let mut shortages = self.disk_shortages.lock().expect("the shortages lock is not poisoned");
            shortages.entry(shortage.signal).or_default().select_victim(candidates, shortage)
        } else {
            select_victim(candidates, shortage.wanted.saturating_sub(shortage.left))
        };
        if let Some(pod) = victim {
            self.evict(&pod.uid, &pod.message(shortage), shortage.grace);
        }
    }

    /// Evicts pods that exceed their ephemeral storage limits.
    async fn enforce_storage_limits(&self) {
        for view in self.eviction_candidates() {
            let desired = view.desired.borrow().clone();
            if !is_limited(desired.spec()) {
                continue;
            }
            let written = self.meter.storage_usage(&view).await;
            if let Some(message) = excess(desired.spec(), &written) {
                self.evict(desired.pod.metadata.uid.as_deref().unwrap_or_default(), &message, Duration::ZERO);
            }
        }
    }

    /// Returns the running pods that are not being evicted yet.
    fn eviction_candidates(&self) -> Vec<PodView> {
        let runs = |view: &PodView| {
            let observed = view.observed.borrow();
            observed.eviction.is_none() && observed.any_running()
        };
        self.pods.views().into_iter().filter(runs).collect()
    }
}
