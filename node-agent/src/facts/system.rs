//! What the kernel and the distribution say of this machine.

use std::path::Path;

use nix::sys::statvfs::statvfs;
use xebec_node_plan::eviction::thresholds::Room;
use xebec_node_plan::kernel::Kernel;
use xebec_node_plan::resources::NodeSize;

/// The node's CPU and memory, and the disk that pods write to.
pub fn node_size(data_dir: &Path) -> NodeSize {
    let [disk, _] = rooms_of_disk(data_dir);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    NodeSize {
        cpu_milli: i64::try_from(cores).unwrap_or(1) * 1000,
        memory_bytes: i64::try_from(memory("MemTotal:").unwrap_or(0)).unwrap_or(i64::MAX),
        storage_bytes: disk.and_then(|disk| i64::try_from(disk.all).ok()).unwrap_or(0),
    }
}

/// Bytes of a line of /proc/meminfo.
pub(super) fn memory(name: &str) -> Option<u64> {
    memory_in(&std::fs::read_to_string("/proc/meminfo").ok()?, name)
}

/// The same of the text of such a file. That of a NUMA node names the node in each line.
pub(super) fn memory_in(text: &str, name: &str) -> Option<u64> {
    let (_, amount) = text.lines().find_map(|line| line.split_once(name))?;
    let kibibytes: u64 = amount.trim().trim_end_matches("kB").trim().parse().ok()?;
    Some(kibibytes * 1024)
}

/// The kernel's version.
pub(crate) fn kernel() -> Kernel {
    Kernel::new(&line("/proc/sys/kernel/osrelease"))
}

/// Whether the kernel can give pods users of their own, and lets anybody have some.
pub(crate) fn has_user_namespaces() -> bool {
    let most = line("/proc/sys/user/max_user_namespaces").parse::<u64>();
    kernel() >= Kernel::OWN_USERS && most.is_ok_and(|most| most > 0)
}

/// Whether the kernel has SELinux and a policy for it, enforced or not.
pub(crate) fn has_selinux() -> bool {
    Path::new("/sys/fs/selinux/class/process").exists()
}

/// Another one each time the machine is started.
pub(crate) fn boot_id() -> String {
    line("/proc/sys/kernel/random/boot_id")
}

/// What memory there is and is left.
pub(crate) fn memory_room() -> Option<Room> {
    Some(Room { all: memory("MemTotal:")?, left: memory("MemAvailable:")? })
}

/// What memory can go to disks, and how much more; `None`: there is no place for it.
pub(crate) fn swap_room() -> Option<Room> {
    Some(Room { all: memory("SwapTotal:")?, left: memory("SwapFree:")? }).filter(|room| room.all > 0)
}

/// Bytes and files that a file system holds, and can still take.
pub(crate) fn rooms_of_disk(path: &Path) -> [Option<Room>; 2] {
    let Ok(stat) = statvfs(path) else { return [None, None] };
    let unit = stat.fragment_size();
    let bytes = Room { all: stat.blocks().saturating_mul(unit), left: stat.blocks_available().saturating_mul(unit) };
    // Some file systems make files as they are needed, and count none.
    let files = (stat.files() > 0).then(|| Room { all: stat.files(), left: stat.files_available() });
    [Some(bytes), files]
}

/// Numbers for processes that there are and are left.
pub(crate) fn process_room() -> Option<Room> {
    let limits = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"].map(line);
    processes(&line("/proc/loadavg"), &limits)
}

/// Both limits are on all processes and threads together. On small machines the second is by far the lower.
fn processes(load: &str, limits: &[String]) -> Option<Room> {
    let now: u64 = load.split_whitespace().nth(3)?.split_once('/')?.1.parse().ok()?;
    let all: u64 = limits.iter().filter_map(|limit| limit.parse().ok()).min()?;
    Some(Room { all, left: all.saturating_sub(now) })
}

/// A file of one line; empty if it cannot be read.
pub(super) fn line(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

/// The distribution's name.
pub(super) fn os_image() -> String {
    let text = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = text.lines().find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map_or_else(|| "Linux".to_owned(), |name| name.trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_as_many_processes_as_the_lower_limit_allows() {
        let room = |limits: [&str; 2]| processes("0.20 0.18 0.12 1/900 11206", &limits.map(str::to_owned));
        assert_eq!(room(["4194304", "1000"]), Some(Room { all: 1000, left: 100 }));
        assert_eq!(room(["32768", ""]), Some(Room { all: 32768, left: 31868 }));
        assert_eq!(room(["", ""]), None);
    }
}
