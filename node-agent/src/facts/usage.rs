//! What node, pods and containers use, most of it from cgroup files: CPU as the difference between two looks. What was seen only once has no
//! rate yet, and is left out.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use xebec_node_plan::moment::Moment;
use xebec_node_plan::pod::observed::Running;
use xebec_node_plan::pod::processes::INIT;
use xebec_proto::v1::{CgroupUsage, ContainerUsage, NodeUsage, PodUsage};

use super::VolumeMeter;
use super::details::{Details, FileSystem};
use super::system::memory_in;
use crate::cgroups::{Cgroups, Usage};
use crate::node::Node;
use crate::pods::{PodView, Pods};

/// The columns of /proc/stat that are CPU time of programs: user and nice.
const USER: [usize; 2] = [0, 1];
/// Of the kernel: system, irq and softirq.
const SYSTEM: [usize; 3] = [2, 5, 6];
/// Which other machines have had instead.
const STEAL: [usize; 1] = [7];

/// Remembers the last look.
pub struct UsageMeter {
    node: Arc<Node>,
    volumes: VolumeMeter,
    last: CpuSamples,
    was_detailed: bool,
    file_systems: OnceLock<Vec<FileSystem>>,
}

/// When it was looked at, and how much CPU time it had used: by cgroup, the node's under no name.
type CpuSamples = BTreeMap<String, (Moment, u64)>;

impl UsageMeter {
    /// A meter that has not looked yet.
    pub fn new(node: Arc<Node>, volumes: VolumeMeter) -> UsageMeter {
        UsageMeter { node, volumes, last: BTreeMap::new(), was_detailed: false, file_systems: OnceLock::new() }
    }

    /// Whether a master waits for details that the last look did not have.
    pub fn is_awaited(&self) -> bool {
        !self.was_detailed && Details::are_wanted(&self.node)
    }

    /// What is used now; nothing the first time.
    pub fn measure(&mut self, pods: &Pods, now: Moment) -> Option<NodeUsage> {
        let mut look = Measurement { before: &self.last, now, seen: BTreeMap::new() };
        let details = Details::wanted(&self.node);
        let pods = pods.views().iter().filter_map(|view| self.pod(&mut look, details.as_ref(), view)).collect();
        let [stat, memory] =
            ["/proc/stat", "/proc/meminfo"].map(|file| std::fs::read_to_string(file).unwrap_or_default());
        let [user, system, steal] = [&USER[..], &SYSTEM, &STEAL].map(|columns| cpu_ns(&stat, columns));
        let cpu_time_ns = user + system + steal;
        let cpu_nanocores = look.rate("", cpu_time_ns);
        let bytes = |name: &str| memory_in(&memory, name).unwrap_or(0);
        let details = details.map(|details| {
            let known = CgroupUsage { cpu_user_ns: user, cpu_system_ns: system, ..node_memory(bytes) };
            let file_systems = self.file_systems.get_or_init(|| FileSystem::all(&self.node.config.data_dir));
            Box::new(details.of_node(known, started_at_ms(&stat), file_systems))
        });
        (self.last, self.was_detailed) = (look.seen, details.is_some());
        Some(NodeUsage {
            cpu_nanocores: cpu_nanocores?,
            memory_bytes: bytes("MemTotal:").saturating_sub(bytes("MemAvailable:")),
            pods,
            cpu_time_ns,
            images: None,
            swap_bytes: node_swap(bytes),
            details,
        })
    }

    fn pod(&self, look: &mut Measurement<'_>, details: Option<&Details<'_>>, view: &PodView) -> Option<PodUsage> {
        let desired = view.desired.borrow().clone();
        let metadata = &desired.pod.metadata;
        let uid = metadata.uid.as_deref().unwrap_or_default();
        let cgroups = &self.node.cgroups;
        let (cgroup, running) = (cgroups.pod(uid), running(view));
        let disk = details.and_then(|_| self.volumes.written.of_pod(uid));
        let containers = running.iter().filter_map(|(name, running)| {
            let cgroup = Cgroups::container_of(&cgroup, &running.id);
            let (cpu_nanocores, usage) = look.at(cgroups, &cgroup)?;
            let swap_bytes = cgroups.swap(&cgroup, &usage);
            let Usage { cpu_ns: cpu_time_ns, memory_bytes, more, .. } = usage;
            let started_at_ms = u64::try_from(running.started_at.0).unwrap_or_default();
            let disk = disk.as_ref().and_then(|disk| disk.containers.get(name));
            let details = details.map(|details| Box::new(details.of_container(&cgroup, more, disk)));
            let name = name.clone();
            Some(ContainerUsage { name, cpu_nanocores, memory_bytes, cpu_time_ns, started_at_ms, swap_bytes, details })
        });
        let containers = containers.collect();
        let (cpu_nanocores, usage) = look.at(cgroups, &cgroup)?;
        let has_network = desired.spec().host_network != Some(true);
        let process = running.first().filter(|_| has_network).map(|(_, running)| running.pid);
        let details = details.map(|details| Box::new(details.of_pod(&cgroup, usage.more, disk.as_deref(), process)));
        Some(PodUsage {
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
            cpu_nanocores,
            memory_bytes: usage.memory_bytes,
            containers,
            cpu_time_ns: usage.cpu_ns,
            volumes: self.volumes.of_pod(uid),
            probes: view.probes.told(),
            details,
        })
    }
}

/// The containers that run. What the pod's own init uses is the pod's.
fn running(view: &PodView) -> Vec<(String, Running)> {
    let observed = view.observed.borrow();
    let all = observed.containers.iter().filter(|(name, _)| *name != INIT);
    all.filter_map(|(name, record)| Some((name.clone(), record.running()?.clone()))).collect()
}

/// One look at everything.
struct Measurement<'a> {
    before: &'a CpuSamples,
    now: Moment,
    seen: CpuSamples,
}

impl Measurement<'_> {
    /// Nanocores and totals of a cgroup, if it is there and was there before.
    fn at(&mut self, cgroups: &Cgroups, cgroup: &str) -> Option<(u64, Usage)> {
        let usage = cgroups.usage(cgroup)?;
        Some((self.rate(cgroup, usage.cpu_ns)?, usage))
    }

    /// Nanocores since the look before.
    fn rate(&mut self, cgroup: &str, cpu_ns: u64) -> Option<u64> {
        let rate = self.before.get(cgroup).map(|(then, before)| {
            let elapsed = u64::try_from(self.now.since(*then).as_millis()).unwrap_or(u64::MAX).max(1);
            cpu_ns.saturating_sub(*before) / elapsed * 1000
        });
        self.seen.insert(cgroup.to_owned(), (self.now, cpu_ns));
        rate
    }
}

/// As far as a cgroup has it, from what the lines of /proc/meminfo say.
fn node_memory(bytes: impl Fn(&str) -> u64) -> CgroupUsage {
    CgroupUsage {
        memory_usage_bytes: bytes("MemTotal:").saturating_sub(bytes("MemFree:")),
        anonymous_bytes: bytes("AnonPages:"),
        cache_bytes: bytes("Cached:"),
        mapped_bytes: bytes("Mapped:"),
        ..CgroupUsage::default()
    }
}

/// Nothing, where there is no room for any.
fn node_swap(bytes: impl Fn(&str) -> u64) -> Option<u64> {
    let all = bytes("SwapTotal:");
    (all > 0).then(|| all.saturating_sub(bytes("SwapFree:")))
}

/// CPU time of the whole node, from the first line of /proc/stat, which has it in ticks of 10 ms.
fn cpu_ns(stat: &str, columns: &[usize]) -> u64 {
    let fields = stat.lines().next().unwrap_or_default().split_whitespace().skip(1);
    let ticks: Vec<u64> = fields.filter_map(|field| field.parse().ok()).collect();
    let used: u64 = columns.iter().filter_map(|column| ticks.get(*column)).sum();
    used.saturating_mul(10_000_000)
}

/// When the machine started; the file has it in seconds.
fn started_at_ms(stat: &str) -> u64 {
    let seconds = stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok());
    seconds.unwrap_or(0_u64).saturating_mul(1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_seen_once_has_no_rate() {
        let mut look = Measurement { before: &CpuSamples::new(), now: Moment(0), seen: CpuSamples::new() };
        assert_eq!(look.rate("/p", 5_000_000), None);
        let before = look.seen;
        let mut look = Measurement { before: &before, now: Moment(10_000), seen: CpuSamples::new() };
        assert_eq!(look.rate("/p", 1_005_000_000), Some(100_000_000), "a tenth of a core");
        assert_eq!(look.rate("/q", 1_005_000_000), None);
    }

    #[test]
    fn the_kernel_tells_of_the_node_in_ticks_and_seconds() {
        let stat = "cpu  100 20 30 4000 50 6 7 8 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\nintr 9\nbtime 1700000000\n";
        let times = [&USER[..], &SYSTEM, &STEAL].map(|columns| cpu_ns(stat, columns));
        assert_eq!(times, [1_200_000_000, 430_000_000, 80_000_000]);
        assert_eq!((started_at_ms(stat), started_at_ms("")), (1_700_000_000_000, 0));
    }
}
