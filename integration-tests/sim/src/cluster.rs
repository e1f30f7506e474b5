//! The simulated cluster: its hosts, the network between them, and fault injection.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::faults::{Fault, ScheduledFault};
use crate::member::{Command, SharedState, SimHost, host};
use crate::record::{Sample, WatchResponse};
use crate::rng::SeededRng;

/// Simulated time per step.
pub(crate) const TICK: Duration = Duration::from_millis(1);
/// Interval between samples of all members.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Time for a joining member to open its port.
const JOINER_STARTUP: Duration = Duration::from_millis(100);
/// Limits the cluster size to keep simulations fast.
const MAX_MEMBERS: usize = 6;
/// Maximum message latency when no delay is injected.
const LATENCY: Duration = Duration::from_millis(10);
const LONG_LATENCY: Duration = Duration::from_millis(150);
/// Maximum number of messages in flight on a connection.
const TCP_CAPACITY: usize = 1 << 14;

/// The members and their simulated hosts.
pub(crate) struct Cluster {
    sim: turmoil::Sim<'static>,
    seats: BTreeMap<u64, Rc<SimHost>>,
    common: SharedState,
    rng: SeededRng,
    /// The members that are down, and when each restarts.
    down: BTreeMap<u64, Duration>,
    /// The partitioned (from, to) directions, and when each is restored.
    partitions: BTreeMap<(u64, u64), Duration>,
    slow: BTreeMap<u64, Duration>,
    delay_ends: Option<Duration>,
    loss_ends: Option<Duration>,
    /// Commands for the leader, and when each is due.
    pending_commands: Vec<(Duration, Command)>,
    /// Hosts whose members were permanently removed.
    retired: BTreeSet<u64>,
    /// How often each fault was injected.
    pub(crate) injected: BTreeMap<Fault, u64>,
}

impl Cluster {
    /// Creates `members` empty members that have not formed a cluster yet.
    pub(crate) fn new(seed: u64, members: u64, common: SharedState) -> Cluster {
        let mut rng = SeededRng::new(seed);
        let sim = turmoil::Builder::new()
            .rng_seed(rng.next())
            .epoch(std::time::UNIX_EPOCH)
            .simulation_duration(Duration::from_secs(3600))
            .tick_duration(TICK)
            .min_message_latency(TICK)
            .max_message_latency(LATENCY)
            .tcp_capacity(TCP_CAPACITY)
            .enable_random_order()
            .build();
        let mut cluster = Cluster {
            sim,
            seats: BTreeMap::new(),
            common,
            rng,
            down: BTreeMap::new(),
            partitions: BTreeMap::new(),
            slow: BTreeMap::new(),
            delay_ends: None,
            loss_ends: None,
            pending_commands: Vec::new(),
            retired: BTreeSet::new(),
            injected: BTreeMap::new(),
        };
        (1..=members).for_each(|id| cluster.add_host(id));
        cluster
    }

    /// Adds a host with an empty disk.
    fn add_host(&mut self, id: u64) {
        let seat = Rc::new(SimHost::new(id, self.rng.fork(), self.common.clone()));
        self.seats.insert(id, seat.clone());
        self.sim.host(host(id), move || seat.clone().run());
    }

    /// Sets the latency of all links between members.
    pub(crate) fn set_latency(&self, latency: Duration) {
        let ids = self.ids();
        let pairs = ids.iter().flat_map(|a| ids.iter().map(move |b| (*a, *b))).filter(|(a, b)| a < b);
        pairs.for_each(|(a, b)| self.sim.set_link_latency(host(a), host(b), latency));
    }

    /// Returns the highest term that any member knows.
    pub(crate) fn term(&self) -> u64 {
        let terms = self.seats().filter_map(|seat| Some(seat.store()?.leadership().borrow().term));
        terms.max().unwrap_or_default()
    }

    /// Returns the elapsed simulated time.
    pub(crate) fn now(&self) -> Duration {
        self.sim.elapsed()
    }

    pub(crate) fn is_before(&self, end: Duration) -> bool {
        self.now() < end
    }

    /// Returns the members that have not been permanently removed.
    pub(crate) fn seats(&self) -> impl Iterator<Item = &Rc<SimHost>> {
        self.seats.values().filter(|seat| !self.retired.contains(&seat.id))
    }

    fn ids(&self) -> Vec<u64> {
        self.seats().map(|seat| seat.id).collect()
    }

    /// Returns the leader, if one knows that it has a quorum.
    pub(crate) fn leader(&self) -> Option<&Rc<SimHost>> {
        let leads = |seat: &&Rc<SimHost>| seat.store().is_some_and(|store| store.leadership().borrow().is_leader);
        let term = |seat: &&Rc<SimHost>| seat.store().map(|store| store.leadership().borrow().term);
        self.seats().filter(leads).max_by_key(term)
    }

    /// Advances one tick. Stops members whose disk has failed, and ends expired faults.
    pub(crate) fn step(&mut self) {
        self.sim.step().expect("simulated hosts never return an error");
        let now = self.now();
        self.stop_failed(now);
        self.end_faults(now);
        self.send_due_commands(now);
    }

    /// Steps until the condition holds. Returns false if it does not within `timeout`.
    pub(crate) fn step_until(&mut self, timeout: Duration, condition: impl Fn(&Cluster) -> bool) -> bool {
        let end = self.now() + timeout;
        while self.is_before(end) {
            if self.is_sample_due() && condition(self) {
                return true;
            }
            self.step();
        }
        false
    }

    /// Whether to sample at this tick. Sampling costs more than a step, so it is not done on every tick.
    pub(crate) fn is_sample_due(&self) -> bool {
        self.now().as_millis().is_multiple_of(SAMPLE_INTERVAL.as_millis())
    }

    fn stop_failed(&mut self, now: Duration) {
        let failed: Vec<u64> = self.seats().filter(|seat| seat.disk.has_failed()).map(|seat| seat.id).collect();
        for id in failed {
            self.stop(id, true);
            self.down.insert(id, now + Duration::from_millis(300));
        }
    }

    fn end_faults(&mut self, now: Duration) {
        for (from, to) in take_expired(&mut self.partitions, now) {
            self.sim.repair_oneway(host(from), host(to));
        }
        for id in take_expired(&mut self.slow, now) {
            self.seats[&id].disk.set_slow(false);
        }
        for id in take_expired(&mut self.down, now) {
            self.seats[&id].prepare_stop();
            self.sim.bounce(host(id));
        }
        if self.delay_ends.take_if(|end| *end <= now).is_some() {
            self.sim.set_max_message_latency(LATENCY);
        }
        if self.loss_ends.take_if(|end| *end <= now).is_some() {
            self.sim.set_fail_rate(0.0);
        }
    }

    fn send_due_commands(&mut self, now: Duration) {
        let (ready, later) = std::mem::take(&mut self.pending_commands).into_iter().partition(|(due, _)| *due <= now);
        self.pending_commands = later;
        let ready: Vec<(Duration, Command)> = ready;
        for (_, command) in ready {
            self.send_to_leader(command);
        }
    }

    /// Sends a command to the leader, or drops it if there is none.
    pub(crate) fn send_to_leader(&self, command: Command) {
        if let Some(leader) = self.leader() {
            leader.command(command);
        }
    }

    /// Ends all injected faults.
    pub(crate) fn heal(&mut self) {
        self.pending_commands.clear();
        self.end_faults(Duration::MAX);
        self.seats().for_each(|seat| seat.clear_faults());
    }

    /// Stops a member's process. With `power_cut`, its disk loses unsynced writes and its peers are not notified.
    fn stop(&mut self, id: u64, power_cut: bool) {
        let others: Vec<u64> = self.ids().into_iter().filter(|other| *other != id).collect();
        self.seats[&id].prepare_stop();
        if power_cut {
            others.iter().for_each(|other| self.sim.partition(host(id), host(*other)));
        }
        self.sim.crash(host(id));
        if power_cut {
            self.seats[&id].power_cut();
            for other in others {
                self.sim.repair(host(id), host(other));
                self.restore_partition(id, other);
                self.restore_partition(other, id);
            }
        }
    }

    /// Restores a partition that is still in force after a link was repaired.
    fn restore_partition(&self, from: u64, to: u64) {
        if self.partitions.contains_key(&(from, to)) {
            self.sim.partition_oneway(host(from), host(to));
        }
    }

    fn partition(&mut self, from: &[u64], to: &[u64], until: Duration) {
        for (from, to) in from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to))) {
            if from == to {
                continue;
            }
            self.sim.partition_oneway(host(from), host(to));
            let end = self.partitions.entry((from, to)).or_default();
            *end = until.max(*end);
        }
    }

    pub(crate) fn partition_both_ways(&mut self, side_a: &[u64], side_b: &[u64], until: Duration) {
        self.partition(side_a, side_b, until);
        self.partition(side_b, side_a, until);
    }

    /// Records the revision and state hash of every member.
    pub(crate) fn sample(&self) {
        let mut record = self.common.recorder.lock();
        for seat in self.seats() {
            let Some(store) = seat.store() else { continue };
            if store.divergence().is_some() && self.common.mutant.is_none() && record.problems.is_empty() {
                record.problems.push(format!("member {} reports a divergence", seat.id));
            }
            let (state, index) = (store.state(), store.status().applied_index);
            let (hash, revision) = (state.hash(), state.revision());
            record.samples.push(Sample { member: seat.id, incarnation: seat.incarnation(), index, hash, revision });
        }
    }

    /// Describes the watchers that have received something but have not reached `revision`.
    pub(crate) fn lagging_watchers(&self, revision: u64) -> Vec<String> {
        let mut seen = BTreeMap::new();
        for watched in &self.common.recorder.lock().watched {
            let last_revision = match &watched.response {
                WatchResponse::Batch { events } => events.first().map_or(0, |event| event.revision),
                WatchResponse::Progress { .. } => continue,
                WatchResponse::Resumed { after: last_revision }
                | WatchResponse::Compacted { resume_after: last_revision } => *last_revision,
            };
            seen.insert(watched.watcher, last_revision);
        }
        let behind = seen.into_iter().filter(|(_, seen)| *seen < revision);
        behind.map(|(watcher, seen)| format!("watcher {watcher} has seen {seen} of {revision}")).collect()
    }

    /// Injects a planned fault.
    pub(crate) fn inject(&mut self, planned: &ScheduledFault) {
        let until = self.now() + planned.duration;
        if self.try_inject(planned.fault, until).is_some() {
            *self.injected.entry(planned.fault).or_default() += 1;
        }
    }

    /// Returns `None` if the fault has no possible target.
    fn try_inject(&mut self, fault: Fault, until: Duration) -> Option<()> {
        match fault {
            Fault::Kill | Fault::PowerCut => {
                let id = self.random_running_member()?;
                self.kill(id, fault == Fault::PowerCut, until);
            }
            Fault::KillLeader => {
                let id = self.leader()?.id;
                self.kill(id, false, until);
            }
            Fault::PowerCutOfAll => self.running_ids().into_iter().for_each(|id| self.kill(id, true, until)),
            Fault::Shutdown => {
                let id = self.random_running_member()?;
                self.seats[&id].command(Command::Shutdown);
                self.down.insert(id, until + Duration::from_secs(4));
            }
            Fault::TransferLeader | Fault::AddMember | Fault::RemoveMember | Fault::ReplaceMember | Fault::Compact => {
                self.inject_via_leader(fault)?;
            }
            Fault::SlowDisk | Fault::FailingDisk | Fault::ClockJump => {
                let id = self.random_member()?;
                self.inject_host_fault(fault, id, until);
            }
            _ => self.inject_network_fault(fault, until)?,
        }
        Some(())
    }

    fn inject_host_fault(&mut self, fault: Fault, id: u64, until: Duration) {
        let seat = self.seats[&id].clone();
        match fault {
            Fault::SlowDisk => {
                seat.disk.set_slow(true);
                self.slow.insert(id, until);
            }
            Fault::FailingDisk => seat.fail_next_sync(),
            _ => seat.skew_ms.store(self.rng.within(0..7_200_000) as i64 - 3_600_000, Ordering::Relaxed),
        }
    }

    fn inject_network_fault(&mut self, fault: Fault, until: Duration) -> Option<()> {
        let (side_a, side_b) = self.random_partition();
        match fault {
            Fault::Partition => self.partition_both_ways(&side_a, &side_b, until),
            Fault::OneWay => self.partition(&side_a, &side_b, until),
            Fault::IsolateLeader => {
                let (leader, others) = self.leader_and_others()?;
                self.partition_both_ways(&leader, &others, until);
            }
            Fault::DeafLeader => {
                let (leader, others) = self.leader_and_others()?;
                self.partition(&others, &leader, until);
            }
            Fault::Bridge => {
                let (_bridge, rest) = side_a.split_first()?;
                self.partition_both_ways(rest, &side_b, until);
            }
            Fault::Loss => {
                self.sim.set_fail_rate(0.002);
                self.loss_ends = Some(until);
            }
            _ => {
                self.sim.set_max_message_latency(LONG_LATENCY);
                self.delay_ends = Some(until);
            }
        }
        Some(())
    }

    /// Injects a fault that the leader carries out, such as a membership change.
    fn inject_via_leader(&mut self, fault: Fault) -> Option<()> {
        let (_, others) = self.leader_and_others()?;
        let other = self.rng.pick(&others).copied()?;
        match fault {
            Fault::TransferLeader => self.send_to_leader(Command::Transfer(other)),
            Fault::Compact => self.send_to_leader(Command::Compact),
            Fault::AddMember => self.add_member()?,
            Fault::RemoveMember if others.len() < 2 => return None,
            Fault::RemoveMember => self.send_to_leader(Command::Remove(other)),
            _ => {
                self.add_member()?;
                self.send_to_leader(Command::Remove(other));
            }
        }
        Some(())
    }

    /// Adds a host and schedules the leader to add its member once it is up.
    fn add_member(&mut self) -> Option<()> {
        let last = self.seats.keys().next_back().copied()?;
        if self.ids().len() >= MAX_MEMBERS || self.seats.len() >= 2 * MAX_MEMBERS {
            return None;
        }
        self.add_host(last + 1);
        let member = self.seats[&(last + 1)].member();
        self.pending_commands.push((self.now() + JOINER_STARTUP, Command::Add(member)));
        Some(())
    }

    /// Stops a host permanently.
    pub(crate) fn retire(&mut self, id: u64) {
        self.stop(id, true);
        self.down.remove(&id);
        self.retired.insert(id);
    }

    /// Starts a member that is down.
    pub(crate) fn start(&mut self, id: u64) {
        self.down.insert(id, Duration::ZERO);
    }

    pub(crate) fn seat(&self, id: u64) -> &SimHost {
        &self.seats[&id]
    }

    pub(crate) fn kill(&mut self, id: u64, power_cut: bool, until: Duration) {
        self.stop(id, power_cut);
        self.down.insert(id, until);
    }

    fn running_ids(&self) -> Vec<u64> {
        self.ids().into_iter().filter(|id| !self.down.contains_key(id)).collect()
    }

    fn leader_and_others(&self) -> Option<(Vec<u64>, Vec<u64>)> {
        let leader = self.leader()?.id;
        Some((vec![leader], self.ids().into_iter().filter(|id| *id != leader).collect()))
    }

    /// Splits the members into two random halves.
    fn random_partition(&mut self) -> (Vec<u64>, Vec<u64>) {
        let mut ids = self.ids();
        for index in (1..ids.len()).rev() {
            ids.swap(index, self.rng.within(0..index as u64 + 1) as usize);
        }
        let side_b = ids.split_off(ids.len() / 2);
        (side_b, ids)
    }

    fn random_member(&mut self) -> Option<u64> {
        let ids = self.ids();
        self.rng.pick(&ids).copied()
    }

    fn random_running_member(&mut self) -> Option<u64> {
        let running = self.running_ids();
        self.rng.pick(&running).copied()
    }
}

/// Removes and returns the keys whose end time has been reached.
fn take_expired<K: Copy + Ord>(ends: &mut BTreeMap<K, Duration>, now: Duration) -> Vec<K> {
    let expired: Vec<K> = ends.iter().filter(|(_, end)| **end <= now).map(|(key, _)| *key).collect();
    for key in &expired {
        ends.remove(key);
    }
    expired
}
