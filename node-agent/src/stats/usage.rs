//! Measures the resource usage of the node, pods and containers, mostly from cgroup files. CPU usage is the difference
//! between two samples; a cgroup that has been sampled only once has no rate yet, and is omitted.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::OnceLock;

use xebec_node_client::Uplink;
use xebec_node_plan::pod::observed::Running;
use xebec_node_plan::pod_spec::lookup::INIT;
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::v1::{CgroupUsage, ContainerUsage, NodeUsage, PodUsage};

use super::VolumeMeter;
use super::usage_details::{FileSystem, UsageDetails};
use crate::linux::system::parse_meminfo;
use crate::pods::{PodView, Pods};
use crate::resources::cgroups::{Cgroups, Usage};

/// The /proc/stat columns for user CPU time: user and nice.
const USER: [usize; 2] = [0, 1];
/// The columns for kernel CPU time: system, irq and softirq.
const SYSTEM: [usize; 3] = [2, 5, 6];
/// The column for CPU time that the hypervisor gave to other machines.
const STEAL: [usize; 1] = [7];

/// Measures usage, and retains the previous sample.
pub struct UsageMeter {
    cgroups: Cgroups,
    /// Whether a master has requested details.
    uplink: Uplink,
    data_dir: PathBuf,
    volumes: VolumeMeter,
    last: CpuSamples,
    was_detailed: bool,
    file_systems: OnceLock<Vec<FileSystem>>,
}

/// Sample time and cumulative CPU time by cgroup. The node's entry has an empty name.
type CpuSamples = BTreeMap<String, (UnixMillis, u64)>;

impl UsageMeter {
    pub fn from_parts(cgroups: Cgroups, uplink: Uplink, data_dir: PathBuf, volumes: VolumeMeter) -> UsageMeter {
        UsageMeter {
            cgroups,
            uplink,
            data_dir,
            volumes,
            last: BTreeMap::new(),
            was_detailed: false,
            file_systems: OnceLock::new(),
        }
    }

    /// Whether a master is waiting for details that the last measurement did not include.
    pub fn are_details_pending(&self) -> bool {
        !self.was_detailed && UsageDetails::are_requested(&self.uplink)
    }

    /// Measures the current usage. Returns `None` on the first call.
    pub fn measure(&mut self, pods: &Pods, now: UnixMillis) -> Option<NodeUsage> {
        let mut measurement = Measurement { before: &self.last, now, samples: BTreeMap::new() };
        let details = UsageDetails::if_requested(&self.uplink, &self.cgroups);
        let pods = pods.views().iter().filter_map(|view| self.pod(&mut measurement, details.as_ref(), view)).collect();
        let [stat, memory] =
            ["/proc/stat", "/proc/meminfo"].map(|file| std::fs::read_to_string(file).unwrap_or_default());
        let [user, system, steal] = [&USER[..], &SYSTEM, &STEAL].map(|columns| cpu_ns(&stat, columns));
        let cpu_time_ns = user + system + steal;
        let cpu_nanocores = measurement.rate("", cpu_time_ns);
        let bytes = |name: &str| parse_meminfo(&memory, name).unwrap_or(0);
        let details = details.map(|details| {
            let known = CgroupUsage { cpu_user_ns: user, cpu_system_ns: system, ..node_memory(bytes) };
            let file_systems = self.file_systems.get_or_init(|| FileSystem::all(&self.data_dir));
            Box::new(details.of_node(known, started_at_ms(&stat), file_systems))
        });
        (self.last, self.was_detailed) = (measurement.samples, details.is_some());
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

    fn pod(
        &self,
        measurement: &mut Measurement<'_>,
        details: Option<&UsageDetails<'_>>,
        view: &PodView,
    ) -> Option<PodUsage> {
        let desired = view.desired.borrow().clone();
        let metadata = &desired.pod.metadata;
        let uid = metadata.uid.as_deref().unwrap_or_default();
        let cgroups = &self.cgroups;
        let (cgroup, running) = (cgroups.pod(uid), running(view));
        let disk = details.and_then(|_| self.volumes.ephemeral.of_pod(uid));
        let containers = running.iter().filter_map(|(name, running)| {
            let cgroup = Cgroups::container_of(&cgroup, &running.id);
            let (cpu_nanocores, usage) = measurement.sample(cgroups, &cgroup)?;
            let swap_bytes = cgroups.swap(&cgroup, &usage);
            let Usage { cpu_ns: cpu_time_ns, memory_bytes, more: cgroup_usage, .. } = usage;
            let started_at_ms = u64::try_from(running.started_at.0).unwrap_or_default();
            let disk = disk.as_ref().and_then(|disk| disk.containers.get(name));
            let details = details.map(|details| Box::new(details.of_container(&cgroup, cgroup_usage, disk)));
            let name = name.clone();
            Some(ContainerUsage { name, cpu_nanocores, memory_bytes, cpu_time_ns, started_at_ms, swap_bytes, details })
        });
        let containers = containers.collect();
        let (cpu_nanocores, usage) = measurement.sample(cgroups, &cgroup)?;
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
            probes: view.probes.report(),
            details,
        })
    }
}

/// Returns the running containers. The pod's init process is excluded; its usage counts toward the pod.
fn running(view: &PodView) -> Vec<(String, Running)> {
    let observed = view.observed.borrow();
    let app_containers = observed.containers.iter().filter(|(name, _)| *name != INIT);
    app_containers.filter_map(|(name, record)| Some((name.clone(), record.running()?.clone()))).collect()
}

/// One round of measurements.
struct Measurement<'a> {
    before: &'a CpuSamples,
    now: UnixMillis,
    samples: CpuSamples,
}

impl Measurement<'_> {
    /// Returns a cgroup's CPU rate in nanocores and its totals, if it exists and was sampled before.
    fn sample(&mut self, cgroups: &Cgroups, cgroup: &str) -> Option<(u64, Usage)> {
        let usage = cgroups.usage(cgroup)?;
        Some((self.rate(cgroup, usage.cpu_ns)?, usage))
    }

    /// Returns the CPU rate in nanocores since the previous sample.
    fn rate(&mut self, cgroup: &str, cpu_ns: u64) -> Option<u64> {
        let rate = self.before.get(cgroup).map(|(sampled_at, before)| {
            let elapsed = u64::try_from(self.now.since(*sampled_at).as_millis()).unwrap_or(u64::MAX).max(1);
            cpu_ns.saturating_sub(*before) / elapsed * 1000
        });
        self.samples.insert(cgroup.to_owned(), (self.now, cpu_ns));
        rate
    }
}

/// Fills in the cgroup memory fields for the whole node from /proc/meminfo.
fn node_memory(bytes: impl Fn(&str) -> u64) -> CgroupUsage {
    CgroupUsage {
        memory_usage_bytes: bytes("MemTotal:").saturating_sub(bytes("MemFree:")),
        anonymous_bytes: bytes("AnonPages:"),
        cache_bytes: bytes("Cached:"),
        mapped_bytes: bytes("Mapped:"),
        ..CgroupUsage::default()
    }
}

/// Returns the swap in use, or `None` if there is no swap.
fn node_swap(bytes: impl Fn(&str) -> u64) -> Option<u64> {
    let swap_total = bytes("SwapTotal:");
    (swap_total > 0).then(|| swap_total.saturating_sub(bytes("SwapFree:")))
}

/// Returns the whole node's CPU time from the first line of /proc/stat, which counts in ticks of 10 ms.
fn cpu_ns(stat: &str, columns: &[usize]) -> u64 {
    let fields = stat.lines().next().unwrap_or_default().split_whitespace().skip(1);
    let ticks: Vec<u64> = fields.filter_map(|field| field.parse().ok()).collect();
    let used: u64 = columns.iter().filter_map(|column| ticks.get(*column)).sum();
    used.saturating_mul(10_000_000)
}

/// Returns the boot time; /proc/stat has it in seconds.
fn started_at_ms(stat: &str) -> u64 {
    let seconds = stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok());
    seconds.unwrap_or(0_u64).saturating_mul(1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_sample_has_no_cpu_rate() {
        let mut measurement =
            Measurement { before: &CpuSamples::new(), now: UnixMillis(0), samples: CpuSamples::new() };
        assert_eq!(measurement.rate("/p", 5_000_000), None);
        let before = measurement.samples;
        let mut measurement = Measurement { before: &before, now: UnixMillis(10_000), samples: CpuSamples::new() };
        assert_eq!(measurement.rate("/p", 1_005_000_000), Some(100_000_000), "a tenth of a core");
        assert_eq!(measurement.rate("/q", 1_005_000_000), None);
    }

    #[test]
    fn node_cpu_time_and_boot_time_are_parsed_from_proc_stat() {
        let stat = "cpu  100 20 30 4000 50 6 7 8 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\nintr 9\nbtime 1700000000\n";
        let times = [&USER[..], &SYSTEM, &STEAL].map(|columns| cpu_ns(stat, columns));
        assert_eq!(times, [1_200_000_000, 430_000_000, 80_000_000]);
        assert_eq!((started_at_ms(stat), started_at_ms("")), (1_700_000_000_000, 0));
    }
}
