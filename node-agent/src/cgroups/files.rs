//! The files of cgroups, versions 1 and 2.

use std::path::Path;

use xebec_node_plan::resources::Limits;

/// A limit: its hierarchy in version 1, its file, its value.
pub(super) type Setting = (&'static str, &'static str, String);

/// What something counts against what is beside it. Weights go from 1 to 10,000 where shares go from 2 to 262,144.
pub(super) fn weight(unified: bool, shares: u64) -> Setting {
    if unified {
        let weight = 1 + (shares.saturating_sub(2) * 9999) / 262_142;
        ("cpu", "cpu.weight", weight.to_string())
    } else {
        ("cpu", "cpu.shares", shares.to_string())
    }
}

/// The most processes and threads.
pub(super) fn processes(most: u64) -> Setting {
    ("pids", "pids.max", most.to_string())
}

/// The most bytes of memory. In version 1 they might swap, so both count together. The kernel takes no limit for both that is
/// below the one for memory: of the first and the last one counts, whether there may be more than before or less.
pub(super) fn memory(unified: bool, most: impl ToString) -> Vec<Setting> {
    let (alone, both) = ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes");
    let files = if unified { vec!["memory.max"] } else { vec![both, alone, both] };
    files.into_iter().map(|file| ("memory", file, most.to_string())).collect()
}

/// What a pod may use.
pub(super) fn settings_v1(limits: &Limits) -> Vec<Setting> {
    let quota = limits.cpu_quota_us.unwrap_or(-1);
    let cpu = [
        weight(false, limits.cpu_shares),
        ("cpu", "cpu.cfs_period_us", limits.cpu_period_us.to_string()),
        ("cpu", "cpu.cfs_quota_us", quota.to_string()),
    ];
    cpu.into_iter().chain(memory(false, limits.memory_bytes.unwrap_or(-1))).collect()
}

/// The same in version 2.
pub(super) fn settings_v2(limits: &Limits) -> Vec<Setting> {
    let most = |limit: Option<i64>| limit.map_or_else(|| "max".to_owned(), |limit| limit.to_string());
    vec![
        weight(true, limits.cpu_shares),
        ("cpu", "cpu.max", format!("{} {}", most(limits.cpu_quota_us), limits.cpu_period_us)),
        ("memory", "memory.max", most(limits.memory_bytes)),
        swap(limits),
    ]
}

/// A pod that swaps makes the whole node slow: it has to be allowed.
pub(super) fn swap(limits: &Limits) -> Setting {
    ("memory", "memory.swap.max", limits.swap_bytes.to_string())
}

pub(super) fn number(path: &Path) -> Option<u64> {
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// The numbers after these names in a file of `name number` lines.
pub(crate) fn fields<const N: usize>(path: &Path, names: [&str; N]) -> [Option<u64>; N] {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let (mut found, mut left) = ([None; N], N);
    for (name, number) in text.lines().filter_map(|line| line.split_once(' ')) {
        if let Some(place) = names.iter().position(|wanted| *wanted == name) {
            found[place] = number.trim().parse().ok();
            left -= 1;
        }
        if left == 0 {
            break;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_written_as_the_kernel_reads_them() {
        let memory_bytes = Some(4096);
        let limits = Limits { cpu_shares: 1024, cpu_period_us: 100_000, memory_bytes, ..Limits::default() };
        let values =
            |settings: Vec<Setting>| -> Vec<String> { settings.into_iter().map(|(_, _, value)| value).collect() };
        assert_eq!(values(settings_v1(&limits)), ["1024", "100000", "-1", "4096", "4096", "4096"]);
        assert_eq!(values(settings_v2(&limits)), ["39", "max 100000", "4096", "0"]);
        let unlimited = Limits { memory_bytes: None, ..limits };
        assert_eq!(values(settings_v2(&unlimited))[2..], ["max", "0"], "no pod swaps");
    }
}
