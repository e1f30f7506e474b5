//! Reads and formats cgroup v1 and v2 interface files.

use std::path::Path;

use xebec_node_plan::resources::CgroupLimits;

/// A limit as (v1 hierarchy, file, value).
pub(super) type Setting = (&'static str, &'static str, String);

/// Returns the relative CPU weight setting. v2 weights range from 1 to 10,000, v1 shares from 2 to 262,144.
pub(super) fn weight(unified: bool, shares: u64) -> Setting {
    if unified {
        let weight = 1 + (shares.saturating_sub(2) * 9999) / 262_142;
        ("cpu", "cpu.weight", weight.to_string())
    } else {
        ("cpu", "cpu.shares", shares.to_string())
    }
}

/// Returns the limit on processes and threads.
pub(super) fn processes(max: u64) -> Setting {
    ("pids", "pids.max", max.to_string())
}

/// Returns the memory limit settings, in bytes. In v1, memory+swap is limited too, to prevent swapping. The kernel
/// rejects a memory+swap limit below the memory limit, so it is written both first and last: one of the writes
/// succeeds, whether the limit goes up or down.
pub(super) fn memory(unified: bool, max: impl ToString) -> Vec<Setting> {
    let (memory_only, memory_and_swap) = ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes");
    let files = if unified { vec!["memory.max"] } else { vec![memory_and_swap, memory_only, memory_and_swap] };
    files.into_iter().map(|file| ("memory", file, max.to_string())).collect()
}

/// Returns a pod's limits as cgroup v1 settings.
pub(super) fn settings_v1(limits: &CgroupLimits) -> Vec<Setting> {
    let quota = limits.cpu_quota_us.unwrap_or(-1);
    let cpu = [
        weight(false, limits.cpu_shares),
        ("cpu", "cpu.cfs_period_us", limits.cpu_period_us.to_string()),
        ("cpu", "cpu.cfs_quota_us", quota.to_string()),
    ];
    cpu.into_iter().chain(memory(false, limits.memory_bytes.unwrap_or(-1))).collect()
}

/// Returns a pod's limits as cgroup v2 settings.
pub(super) fn settings_v2(limits: &CgroupLimits) -> Vec<Setting> {
    let limit_or_max = |limit: Option<i64>| limit.map_or_else(|| "max".to_owned(), |limit| limit.to_string());
    vec![
        weight(true, limits.cpu_shares),
        ("cpu", "cpu.max", format!("{} {}", limit_or_max(limits.cpu_quota_us), limits.cpu_period_us)),
        ("memory", "memory.max", limit_or_max(limits.memory_bytes)),
        swap(limits),
    ]
}

/// Swap must be allowed explicitly, because a swapping pod slows down the whole node.
pub(super) fn swap(limits: &CgroupLimits) -> Setting {
    ("memory", "memory.swap.max", limits.swap_bytes.to_string())
}

pub(super) fn number(path: &Path) -> Option<u64> {
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// Returns the values of `names` from a file of `name number` lines.
pub(crate) fn fields<const N: usize>(path: &Path, names: [&str; N]) -> [Option<u64>; N] {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let (mut found, mut remaining) = ([None; N], N);
    for (name, number) in text.lines().filter_map(|line| line.split_once(' ')) {
        if let Some(index) = names.iter().position(|wanted| *wanted == name) {
            found[index] = number.trim().parse().ok();
            remaining -= 1;
        }
        if remaining == 0 {
            break;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_use_kernel_format() {
        let memory_bytes = Some(4096);
        let limits = CgroupLimits { cpu_shares: 1024, cpu_period_us: 100_000, memory_bytes, ..CgroupLimits::default() };
        let values =
            |settings: Vec<Setting>| -> Vec<String> { settings.into_iter().map(|(_, _, value)| value).collect() };
        assert_eq!(values(settings_v1(&limits)), ["1024", "100000", "-1", "4096", "4096", "4096"]);
        assert_eq!(values(settings_v2(&limits)), ["39", "max 100000", "4096", "0"]);
        let unlimited = CgroupLimits { memory_bytes: None, ..limits };
        assert_eq!(values(settings_v2(&unlimited))[2..], ["max", "0"], "swap is disabled");
    }
}
