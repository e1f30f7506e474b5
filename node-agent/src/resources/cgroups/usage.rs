//! Reads resource usage from cgroup v1 and v2 files. Each file is read only once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use xebec_proto::v1::{CgroupUsage, DeviceUsage};

use super::{Cgroups, files};

/// Nanoseconds per tick, the unit in which cgroup v1 reports user and system CPU time.
const TICK_NS: u64 = 10_000_000;

/// Resource usage of a cgroup.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Usage {
    /// Cumulative CPU time in nanoseconds.
    pub cpu_ns: u64,
    /// Working set: bytes that cannot be reclaimed immediately.
    pub memory_bytes: u64,
    /// Further statistics from the same files.
    pub more: CgroupUsage,
    /// Swapped-out bytes, if the same files report them.
    swap_bytes: Option<u64>,
    /// Recently used page cache, which the working set includes.
    active_file_bytes: u64,
}

impl Usage {
    /// The memory that only the end of a process frees. The kernel reclaims page cache, however recently it was used.
    pub(crate) fn unreclaimable_bytes(&self) -> u64 {
        self.memory_bytes.saturating_sub(self.active_file_bytes)
    }
}

impl Cgroups {
    /// Returns a cgroup's usage, or `None` if it does not exist.
    pub fn usage(&self, cgroup: &str) -> Option<Usage> {
        let memory = self.path("memory", cgroup);
        if self.unified { usage_v2(&memory) } else { usage_v1(&memory, &self.path("cpuacct", cgroup)) }
    }

    /// Returns a cgroup's swapped-out bytes, or `None` if the kernel does not account for swap. `usage` must belong to
    /// the same cgroup.
    pub fn swap(&self, cgroup: &str, usage: &Usage) -> Option<u64> {
        match self.unified {
            true => files::number(&self.path("memory", cgroup).join("memory.swap.current")),
            false => usage.swap_bytes,
        }
    }

    /// Extends `known` with statistics from further files. Devices are named by their numbers, such as `8:0`.
    pub fn details(&self, cgroup: &str, known: CgroupUsage) -> CgroupUsage {
        let path = |hierarchy: &str| self.path(hierarchy, cgroup);
        if self.unified { details_v2(&path("memory"), known) } else { details_v1(path, known) }
    }
}

fn usage_v1(memory: &Path, cpuacct: &Path) -> Option<Usage> {
    let memory_usage_bytes = files::number(&memory.join("memory.usage_in_bytes"))?;
    let [cache, anonymous, mapped, swap_bytes, faults, major_faults, inactive, active] = files::fields(
        &memory.join("memory.stat"),
        [
            "total_cache",
            "total_rss",
            "total_mapped_file",
            "total_swap",
            "total_pgfault",
            "total_pgmajfault",
            "total_inactive_file",
            "total_active_file",
        ],
    );
    let details = CgroupUsage {
        memory_usage_bytes,
        anonymous_bytes: anonymous.unwrap_or(0),
        cache_bytes: cache.unwrap_or(0),
        mapped_bytes: mapped.unwrap_or(0),
        page_faults: faults.unwrap_or(0),
        major_page_faults: major_faults.unwrap_or(0),
        ..CgroupUsage::default()
    };
    let cpu_ns = files::number(&cpuacct.join("cpuacct.usage")).unwrap_or(0);
    let memory_bytes = memory_usage_bytes.saturating_sub(inactive.unwrap_or(0));
    Some(Usage { cpu_ns, memory_bytes, more: details, swap_bytes, active_file_bytes: active.unwrap_or(0) })
}

fn usage_v2(directory: &Path) -> Option<Usage> {
    let memory_usage_bytes = files::number(&directory.join("memory.current"))?;
    let names = ["anon", "file", "file_mapped", "inactive_file", "active_file", "pgfault", "pgmajfault"];
    let memory = files::fields(&directory.join("memory.stat"), names).map(Option::unwrap_or_default);
    let [anonymous_bytes, cache_bytes, mapped_bytes, inactive, active_file_bytes, page_faults, major_page_faults] =
        memory;
    let names = ["usage_usec", "user_usec", "system_usec", "nr_periods", "nr_throttled", "throttled_usec"];
    let cpu = files::fields(&directory.join("cpu.stat"), names).map(Option::unwrap_or_default);
    let [cpu, user, system, cpu_periods, throttled_periods, throttled] = cpu;
    let details = CgroupUsage {
        cpu_user_ns: user.saturating_mul(1000),
        cpu_system_ns: system.saturating_mul(1000),
        cpu_periods,
        throttled_periods,
        throttled_ns: throttled.saturating_mul(1000),
        memory_usage_bytes,
        anonymous_bytes,
        cache_bytes,
        mapped_bytes,
        page_faults,
        major_page_faults,
        ..CgroupUsage::default()
    };
    let memory_bytes = memory_usage_bytes.saturating_sub(inactive);
    Some(Usage { cpu_ns: cpu.saturating_mul(1000), memory_bytes, more: details, swap_bytes: None, active_file_bytes })
}

/// `path` returns the cgroup's directory in a hierarchy.
fn details_v1(path: impl Fn(&str) -> PathBuf, known: CgroupUsage) -> CgroupUsage {
    let (cpu, memory, disks) = (path("cpu"), path("memory"), path("blkio"));
    let names = ["nr_periods", "nr_throttled", "throttled_time"];
    let periods = files::fields(&cpu.join("cpu.stat"), names).map(Option::unwrap_or_default);
    let [cpu_periods, throttled_periods, throttled_ns] = periods;
    let times = files::fields(&path("cpuacct").join("cpuacct.stat"), ["user", "system"]);
    let [cpu_user_ns, cpu_system_ns] = times.map(|ticks| ticks.unwrap_or(0).saturating_mul(TICK_NS));
    let [oom_kills] = files::fields(&memory.join("memory.oom_control"), ["oom_kill"]);
    // Older kernels have no files that include child cgroups.
    let read = |name: &str| {
        let recursive = std::fs::read_to_string(disks.join(format!("{name}_recursive")));
        recursive.or_else(|_| std::fs::read_to_string(disks.join(name))).unwrap_or_default()
    };
    CgroupUsage {
        cpu_user_ns,
        cpu_system_ns,
        cpu_periods,
        throttled_periods,
        throttled_ns,
        memory_limit_hits: files::number(&memory.join("memory.failcnt")).unwrap_or(0),
        oom_kills: oom_kills.unwrap_or(0),
        devices: devices_v1(&read("blkio.throttle.io_service_bytes"), &read("blkio.throttle.io_serviced")),
        ..known
    }
}

fn details_v2(directory: &Path, known: CgroupUsage) -> CgroupUsage {
    let events = files::fields(&directory.join("memory.events"), ["max", "oom_kill"]).map(Option::unwrap_or_default);
    let [memory_limit_hits, oom_kills] = events;
    let devices = devices_v2(&std::fs::read_to_string(directory.join("io.stat")).unwrap_or_default());
    CgroupUsage { memory_limit_hits, oom_kills, devices, ..known }
}

fn devices_v1(bytes: &str, operations: &str) -> Vec<DeviceUsage> {
    let mut found: BTreeMap<&str, DeviceUsage> = BTreeMap::new();
    for (device, operation, number) in bytes.lines().filter_map(device_line) {
        let usage = found.entry(device).or_default();
        match operation {
            "Read" => usage.read_bytes = number,
            "Write" => usage.written_bytes = number,
            _ => {}
        }
    }
    for (device, operation, number) in operations.lines().filter_map(device_line) {
        let usage = found.entry(device).or_default();
        match operation {
            "Read" => usage.reads = number,
            "Write" => usage.writes = number,
            _ => {}
        }
    }
    found.into_iter().map(|(device, usage)| DeviceUsage { device: device.to_owned(), ..usage }).collect()
}

/// Parses a line such as `8:0 Read 4096`. The last line, the total of all devices, is shorter.
fn device_line(line: &str) -> Option<(&str, &str, u64)> {
    let mut words = line.split_whitespace();
    Some((words.next()?, words.next()?, words.next()?.parse().ok()?))
}

fn devices_v2(text: &str) -> Vec<DeviceUsage> {
    text.lines().map(device_v2).collect()
}

/// Parses a line such as `8:0 rbytes=4096 wbytes=0 rios=1 wios=0`. Some kernels prefix it with further devices that had
/// no I/O.
fn device_v2(line: &str) -> DeviceUsage {
    let mut usage = DeviceUsage::default();
    for word in line.split_whitespace() {
        match word.split_once('=') {
            None => word.clone_into(&mut usage.device),
            Some(("rbytes", number)) => usage.read_bytes = number.parse().unwrap_or(0),
            Some(("wbytes", number)) => usage.written_bytes = number.parse().unwrap_or(0),
            Some(("rios", number)) => usage.reads = number.parse().unwrap_or(0),
            Some(("wios", number)) => usage.writes = number.parse().unwrap_or(0),
            Some(_) => {}
        }
    }
    usage
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates cgroups with these files; the tests use the one named `p`.
    fn cgroups(mount: &Path, unified: bool, files: &[(&str, &str)]) -> Cgroups {
        for (path, text) in files {
            let path = mount.join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        Cgroups { unified, ..Cgroups::at(mount) }
    }

    fn device(reads: u64, writes: u64, read_bytes: u64, written_bytes: u64) -> Vec<DeviceUsage> {
        vec![DeviceUsage { device: "8:0".into(), reads, writes, read_bytes, written_bytes }]
    }

    #[test]
    fn v1_usage_is_read_from_all_hierarchies() {
        let mount = tempfile::tempdir().unwrap();
        let stat = "cache 1\ntotal_cache 600\ntotal_rss 350\ntotal_mapped_file 20\ntotal_swap 4\ntotal_pgfault 9\n\
            total_pgmajfault 2\ntotal_inactive_file 300\ntotal_active_file 300\n";
        let cgroups = cgroups(
            mount.path(),
            false,
            &[
                ("memory/p/memory.usage_in_bytes", "1000\n"),
                ("memory/p/memory.stat", stat),
                ("memory/p/memory.failcnt", "5\n"),
                ("memory/p/memory.oom_control", "oom_kill_disable 0\nunder_oom 0\noom_kill 1\n"),
                ("cpuacct/p/cpuacct.usage", "77\n"),
                ("cpuacct/p/cpuacct.stat", "user 3\nsystem 2\n"),
                ("cpu/p/cpu.stat", "nr_periods 10\nnr_throttled 4\nthrottled_time 800\n"),
                (
                    "blkio/p/blkio.throttle.io_service_bytes",
                    "8:0 Read 4096\n8:0 Write 512\n8:0 Total 4608\nTotal 4608\n",
                ),
                ("blkio/p/blkio.throttle.io_serviced_recursive", "8:0 Read 2\n8:0 Write 1\nTotal 3\n"),
            ],
        );
        let usage = cgroups.usage("/p").unwrap();
        assert_eq!(usage.unreclaimable_bytes(), 400);
        assert_eq!((usage.cpu_ns, usage.memory_bytes, cgroups.swap("/p", &usage)), (77, 700, Some(4)));
        let details = CgroupUsage {
            cpu_user_ns: 30_000_000,
            cpu_system_ns: 20_000_000,
            cpu_periods: 10,
            throttled_periods: 4,
            throttled_ns: 800,
            memory_usage_bytes: 1000,
            anonymous_bytes: 350,
            cache_bytes: 600,
            mapped_bytes: 20,
            page_faults: 9,
            major_page_faults: 2,
            memory_limit_hits: 5,
            oom_kills: 1,
            devices: device(2, 1, 4096, 512),
        };
        assert_eq!(cgroups.details("/p", usage.more), details);
        assert_eq!(cgroups.usage("/none"), None);
    }

    #[test]
    fn v2_usage_is_read_from_one_directory() {
        let mount = tempfile::tempdir().unwrap();
        let memory =
            "anon 350\nfile 500\nfile_mapped 20\ninactive_file 100\nactive_file 400\npgfault 9\npgmajfault 2\n";
        let cpu = "usage_usec 5\nuser_usec 3\nsystem_usec 2\nnr_periods 10\nnr_throttled 4\nthrottled_usec 8\n";
        let cgroups = cgroups(
            mount.path(),
            true,
            &[
                ("p/memory.current", "900\n"),
                ("p/memory.swap.current", "5\n"),
                ("p/memory.stat", memory),
                ("p/memory.events", "low 0\nhigh 0\nmax 6\noom 1\noom_kill 1\n"),
                ("p/cpu.stat", cpu),
                ("p/io.stat", "7:0 8:0 rbytes=4096 wbytes=512 rios=2 wios=1 dbytes=0 dios=0\n"),
            ],
        );
        let usage = cgroups.usage("/p").unwrap();
        assert_eq!(usage.unreclaimable_bytes(), 400);
        assert_eq!((usage.cpu_ns, usage.memory_bytes, cgroups.swap("/p", &usage)), (5000, 800, Some(5)));
        let details = CgroupUsage {
            cpu_user_ns: 3000,
            cpu_system_ns: 2000,
            cpu_periods: 10,
            throttled_periods: 4,
            throttled_ns: 8000,
            memory_usage_bytes: 900,
            anonymous_bytes: 350,
            cache_bytes: 500,
            mapped_bytes: 20,
            page_faults: 9,
            major_page_faults: 2,
            memory_limit_hits: 6,
            oom_kills: 1,
            devices: device(2, 1, 4096, 512),
        };
        assert_eq!(cgroups.details("/p", usage.more), details);
        assert_eq!(cgroups.usage("/none"), None);
        assert_eq!(cgroups.swap("/none", &Usage::default()), None);
    }
}
