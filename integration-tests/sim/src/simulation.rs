//! Runs one simulation from start to finish.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use xebec_store::{StoreStatus, Tuning};

use crate::checks;
use crate::cluster::Cluster;
use crate::faults::{Fault, plan};
use crate::hooks::simulated;
use crate::member::{COMMAND_TIMEOUT, Command, SharedState};
use crate::mutant::Mutant;
use crate::record::{Record, Recorder};
use crate::rng::SeededRng;
use crate::watchers::WatcherPool;

const WATCHERS: u64 = 3;
/// Timeout for each step of forming the cluster.
const FORM_TIMEOUT: Duration = Duration::from_secs(20);
/// How long clients keep working after all faults are healed.
const CLIENT_TIME_AFTER_HEAL: Duration = Duration::from_millis(1_500);
/// Timeout for all members to reach the same state after all faults are healed.
const CONVERGE_TIMEOUT: Duration = Duration::from_secs(40);
/// Interval between attempts to complete membership changes.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for leases to expire and watchers to catch up.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// Determines the whole simulation.
    pub seed: u64,
    /// How long faults are injected, in simulated time.
    pub faults_for: Duration,
    /// A deliberately injected bug.
    pub mutant: Option<Mutant>,
}

/// The result of a simulation.
#[derive(Debug)]
pub struct Report {
    pub seed: u64,
    /// A hash of the whole record.
    pub fingerprint: u64,
    /// Number of client requests.
    pub requests: usize,
    /// Number of revisions created.
    pub revisions: u64,
    /// Number of injected faults by type.
    pub faults: BTreeMap<Fault, u64>,
    /// Elapsed simulated time.
    pub simulated: Duration,
    /// Violated invariants.
    pub violations: Vec<String>,
    /// The message of a member's panic. A panic ends the simulation; the history up to that point is still checked.
    pub panic: Option<String>,
}

impl Report {
    /// Whether there were no violations and no panic.
    pub fn passed(&self) -> bool {
        self.violations.is_empty() && self.panic.is_none()
    }
}

impl Scenario {
    /// The default scenario for a seed.
    pub fn with_seed(seed: u64) -> Scenario {
        Scenario { seed, faults_for: Duration::from_secs(8), mutant: None }
    }

    /// Runs the scenario on its own thread.
    pub fn run(self) -> Report {
        let recorder = Recorder::default();
        let thread_recorder = recorder.clone();
        simulated(self.seed, move || self.simulate(&thread_recorder)).unwrap_or_else(|panic| {
            let mut report = self.report(&recorder.take());
            report.panic = Some(panic);
            report
        })
    }

    fn simulate(self, recorder: &Recorder) -> Report {
        let mut rng = SeededRng::new(self.seed);
        let quiet = Arc::new(AtomicBool::new(false));
        let shared = SharedState {
            recorder: recorder.clone(),
            pool: WatcherPool::with_watchers(WATCHERS),
            tuning: tuning(),
            mutant: self.mutant,
            quiet: quiet.clone(),
        };
        let members = if rng.percent(75) { 3 } else { 5 };
        let mut cluster = Cluster::new(rng.next(), members, shared);
        let mut problems = Vec::new();
        if form(&mut cluster, members) {
            inject_faults(&mut cluster, &mut rng, self.faults_for);
            problems.extend(recover(&mut cluster, &quiet));
        } else {
            problems.push("no cluster was formed".to_owned());
        }
        let (simulated, faults) = (cluster.now(), std::mem::take(&mut cluster.injected));
        drop(cluster);
        let mut record = recorder.lock();
        record.problems.extend(problems);
        record.is_complete = true;
        Report { faults, simulated, ..self.report(&record) }
    }

    fn report(self, record: &Record) -> Report {
        Report {
            seed: self.seed,
            fingerprint: fingerprint(record),
            requests: record.calls.len(),
            revisions: record.samples.iter().map(|sample| sample.revision).max().unwrap_or_default(),
            faults: BTreeMap::new(),
            simulated: record.observed.last().map_or(Duration::ZERO, |event| event.at),
            violations: checks::violations(record),
            panic: None,
        }
    }
}

/// Small limits, so that segments roll over, snapshots are taken and history is compacted within seconds.
pub(crate) fn tuning() -> Tuning {
    Tuning {
        segment_bytes: 16 << 10,
        snapshot_entries: 150,
        snapshot_bytes: 64 << 10,
        history_revisions: 400,
        history_age: Duration::from_secs(4),
        checkpoint_interval: Duration::from_millis(700),
        watch_bytes: 4 << 10,
        ..Tuning::default()
    }
}

fn fingerprint(record: &impl fmt::Debug) -> u64 {
    let mut hasher = DefaultHasher::new();
    format!("{record:?}").hash(&mut hasher);
    hasher.finish()
}

/// Initializes the cluster on the first member and adds the others.
pub(crate) fn form(cluster: &mut Cluster, members: u64) -> bool {
    let all_running = |cluster: &Cluster| cluster.seats().all(|host| host.store().is_some());
    if !cluster.step_until(FORM_TIMEOUT, all_running) {
        return false;
    }
    if let Some(first) = cluster.seats().next() {
        first.command(Command::Initialize);
    }
    if !cluster.step_until(FORM_TIMEOUT, |cluster| cluster.leader().is_some()) {
        return false;
    }
    (2..=members).all(|id| {
        let member = cluster.seats().find(|host| host.id == id).map(|host| host.member());
        member.into_iter().for_each(|member| cluster.send_to_leader(Command::Add(member)));
        cluster.step_until(FORM_TIMEOUT, |cluster| status(cluster).is_some_and(|status| is_voter(&status, id)))
    })
}

/// Returns the leader's view of the cluster.
fn status(cluster: &Cluster) -> Option<StoreStatus> {
    Some(cluster.leader()?.store()?.status())
}

fn is_voter(status: &StoreStatus, id: u64) -> bool {
    status.committed_members.contains(&id) && status.members.iter().any(|member| member.member.id == id && member.voter)
}

fn inject_faults(cluster: &mut Cluster, rng: &mut SeededRng, faults_for: Duration) {
    let end = cluster.now() + faults_for;
    let mut planned = plan(rng, cluster.now(), end).into_iter().peekable();
    while cluster.is_before(end) {
        while let Some(due) = planned.next_if(|planned| planned.at <= cluster.now()) {
            cluster.inject(&due);
        }
        step_and_sample(cluster);
    }
}

fn step_and_sample(cluster: &mut Cluster) {
    cluster.step();
    if cluster.is_sample_due() {
        cluster.sample();
    }
}

/// Heals all faults and returns the problems that remain.
fn recover(cluster: &mut Cluster, quiet: &AtomicBool) -> Vec<String> {
    cluster.heal();
    // Wait for pending membership changes to succeed or fail; clients can stop earlier.
    let (clients_stop, settled) = (cluster.now() + CLIENT_TIME_AFTER_HEAL, cluster.now() + COMMAND_TIMEOUT);
    while cluster.is_before(settled) {
        step_and_sample(cluster);
        quiet.fetch_or(cluster.now() >= clients_stop, Ordering::Relaxed);
    }
    let end = cluster.now() + CONVERGE_TIMEOUT;
    while cluster.is_before(end) {
        reconcile(cluster);
        let next = cluster.now() + RECONCILE_INTERVAL;
        while cluster.is_before(next) {
            step_and_sample(cluster);
        }
        if differences(cluster).is_empty() {
            return drain(cluster);
        }
    }
    differences(cluster).into_iter().map(|difference| format!("does not converge: {difference}")).collect()
}

/// Promotes learners to voters and retires hosts that are not members.
fn reconcile(cluster: &mut Cluster) {
    let Some(status) = status(cluster) else { return };
    let outside: Vec<u64> =
        cluster.seats().map(|host| host.id).filter(|id| !status.members.iter().any(|m| m.member.id == *id)).collect();
    outside.into_iter().for_each(|id| cluster.retire(id));
    for member in status.members.iter().filter(|member| !member.voter) {
        cluster.send_to_leader(Command::Add(member.member.clone()));
    }
}

/// Describes how the members have not converged yet.
fn differences(cluster: &Cluster) -> Vec<String> {
    let Some(leader) = status(cluster) else { return vec!["there is no leader".to_owned()] };
    let mut differences = Vec::new();
    if leader.members.iter().any(|member| !member.voter) {
        differences.push("there are learners left".to_owned());
    }
    for host in cluster.seats() {
        let Some(store) = host.store() else {
            differences.push(format!("member {} is not running", host.id));
            continue;
        };
        let status = store.status();
        if status.applied_index != leader.applied_index {
            let (id, applied, leader_applied) = (host.id, status.applied_index, leader.applied_index);
            differences.push(format!("member {id} has applied {applied}, the leader {leader_applied}"));
        }
        if status.committed_members != leader.committed_members {
            let (id, committed) = (host.id, status.committed_members);
            differences
                .push(format!("member {id} has the members {committed:?}, the leader {:?}", leader.committed_members));
        }
    }
    differences
}

/// Waits until the final requests complete, leases expire and watchers have received all changes.
fn drain(cluster: &mut Cluster) -> Vec<String> {
    cluster.seats().for_each(|host| host.command(Command::ReadAll));
    let ended = |cluster: &Cluster| leftovers(cluster).is_empty();
    if cluster.step_until(DRAIN_TIMEOUT, ended) {
        cluster.sample();
        return Vec::new();
    }
    leftovers(cluster)
}

/// Skips removed members: one may learn of its removal only now, and keeps the state that it had then.
fn leftovers(cluster: &Cluster) -> Vec<String> {
    let mut problems = Vec::new();
    let mut newest = 0;
    for store in cluster.seats().filter_map(|host| host.store()).filter(|store| !store.status().removed) {
        let state = store.state();
        newest = state.revision().max(newest);
        if state.count(b"/lease/") > 0 {
            problems.push("keys outlive their lease".to_owned());
        }
    }
    problems.extend(cluster.lagging_watchers(newest));
    problems
}
