//! Reads machine information from the kernel and the distribution.

use std::path::Path;

use nix::sys::statvfs::statvfs;
use xebec_node_host::files::read_line;
use xebec_node_plan::node::kernel::KernelVersion;
use xebec_node_plan::resources::NodeResources;
use xebec_node_plan::resources::eviction::thresholds::Observation;

/// Returns the node's CPU and memory capacity, and the size of the disk that pods write to.
pub fn node_size(data_dir: &Path) -> NodeResources {
    let [disk, _] = disk_capacity(data_dir);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    NodeResources {
        cpu_milli: i64::try_from(cores).unwrap_or(1) * 1000,
        memory_bytes: i64::try_from(meminfo("MemTotal:").unwrap_or(0)).unwrap_or(i64::MAX),
        storage_bytes: disk.and_then(|disk| i64::try_from(disk.all).ok()).unwrap_or(0),
    }
}

/// Returns a field of /proc/meminfo in bytes.
pub(crate) fn meminfo(name: &str) -> Option<u64> {
    parse_meminfo(&std::fs::read_to_string("/proc/meminfo").ok()?, name)
}

/// Returns a field, in bytes, from the text of a meminfo file. A NUMA node's file has the node's name at the start of
/// each line.
pub(crate) fn parse_meminfo(text: &str, name: &str) -> Option<u64> {
    let (_, amount) = text.lines().find_map(|line| line.split_once(name))?;
    let kibibytes: u64 = amount.trim().trim_end_matches("kB").trim().parse().ok()?;
    Some(kibibytes * 1024)
}

pub(crate) fn kernel() -> KernelVersion {
    KernelVersion::new(&read_line("/proc/sys/kernel/osrelease"))
}

/// Whether the kernel supports user namespaces for pods, and they are not disabled.
pub(crate) fn has_user_namespaces() -> bool {
    let max = read_line("/proc/sys/user/max_user_namespaces").parse::<u64>();
    kernel() >= KernelVersion::USER_NAMESPACES && max.is_ok_and(|max| max > 0)
}

/// Whether SELinux is enabled with a loaded policy, enforcing or not.
pub(crate) fn has_selinux() -> bool {
    Path::new("/sys/fs/selinux/class/process").exists()
}

/// Returns the kernel's boot ID, which changes on every boot.
pub(crate) fn boot_id() -> String {
    read_line("/proc/sys/kernel/random/boot_id")
}

/// Returns the total and available memory.
pub(crate) fn memory_capacity() -> Option<Observation> {
    Some(Observation { all: meminfo("MemTotal:")?, left: meminfo("MemAvailable:")? })
}

/// Returns the total and free swap, or `None` if there is no swap.
pub(crate) fn swap_capacity() -> Option<Observation> {
    Some(Observation { all: meminfo("SwapTotal:")?, left: meminfo("SwapFree:")? }).filter(|capacity| capacity.all > 0)
}

/// Returns the total and available bytes and inodes of a file system.
pub(crate) fn disk_capacity(path: &Path) -> [Option<Observation>; 2] {
    let Ok(stat) = statvfs(path) else { return [None, None] };
    let unit = stat.fragment_size();
    let bytes =
        Observation { all: stat.blocks().saturating_mul(unit), left: stat.blocks_available().saturating_mul(unit) };
    // Some file systems allocate inodes on demand, and report a total of zero.
    let files = (stat.files() > 0).then(|| Observation { all: stat.files(), left: stat.files_available() });
    [Some(bytes), files]
}

/// Returns the total and available PIDs.
pub(crate) fn pid_capacity() -> Option<Observation> {
    let limits = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"].map(read_line);
    parse_pid_capacity(&read_line("/proc/loadavg"), &limits)
}

/// Both limits apply to all processes and threads together. On small machines `threads-max` is by far the lower.
fn parse_pid_capacity(load: &str, limits: &[String]) -> Option<Observation> {
    let in_use: u64 = load.split_whitespace().nth(3)?.split_once('/')?.1.parse().ok()?;
    let lowest_limit: u64 = limits.iter().filter_map(|limit| limit.parse().ok()).min()?;
    Some(Observation { all: lowest_limit, left: lowest_limit.saturating_sub(in_use) })
}

/// Returns the distribution's name.
pub(crate) fn os_image() -> String {
    let text = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map_or_else(|| "Linux".to_owned(), |name| name.trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pid_capacity_is_the_lower_of_both_limits() {
        let capacity = |limits: [&str; 2]| parse_pid_capacity("0.20 0.18 0.12 1/900 11206", &limits.map(str::to_owned));
        assert_eq!(capacity(["4194304", "1000"]), Some(Observation { all: 1000, left: 100 }));
        assert_eq!(capacity(["32768", ""]), Some(Observation { all: 32768, left: 31868 }));
        assert_eq!(capacity(["", ""]), None);
    }
}
