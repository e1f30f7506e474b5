//! Detects what the agent can grant to containers on this node.

use std::collections::BTreeSet;
use std::path::Path;

/// What this process can grant to containers. Requesting more makes container creation fail, so specs are clamped to
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::containerd) struct HostBounds {
    /// Capability names.
    pub(in crate::containerd) capabilities: BTreeSet<String>,
    /// The lowest OOM score adjustment that can be set.
    pub(in crate::containerd) oom_score_adj: i32,
    /// Whether the node uses only cgroup v2.
    pub(in crate::containerd) unified_cgroups: bool,
    /// Whether the kernel supports cgroup swap limits.
    pub(in crate::containerd) swap_limits: bool,
}

impl HostBounds {
    /// Reads this process's bounds from /proc.
    pub(in crate::containerd) fn of_this_process() -> HostBounds {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name));
            line.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok()).unwrap_or(0)
        };
        let agent_score = std::fs::read_to_string("/proc/self/oom_score_adj").unwrap_or_default();
        let agent_score = agent_score.trim().parse().unwrap_or(0);
        HostBounds {
            capabilities: capability_names(mask("CapBnd:") & mask("CapPrm:")),
            oom_score_adj: if mask("CapEff:") & (1 << SYS_RESOURCE) == 0 { agent_score } else { -1000 },
            unified_cgroups: Path::new("/sys/fs/cgroup/cgroup.controllers").exists(),
            swap_limits: has_swap_limits(),
        }
    }
}

fn has_swap_limits() -> bool {
    let agent_cgroup = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let agent_cgroup = agent_cgroup.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let root = Path::new("/sys/fs/cgroup");
    root.join("memory/memory.memsw.limit_in_bytes").exists() || root.join(agent_cgroup).join("memory.swap.max").exists()
}

const SYS_RESOURCE: u32 = 24;

/// Capability names, indexed by their kernel number.
const CAPABILITY_NAMES: [&str; 41] = [
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "LINUX_IMMUTABLE",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_ADMIN",
    "NET_RAW",
    "IPC_LOCK",
    "IPC_OWNER",
    "SYS_MODULE",
    "SYS_RAWIO",
    "SYS_CHROOT",
    "SYS_PTRACE",
    "SYS_PACCT",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_NICE",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "MKNOD",
    "LEASE",
    "AUDIT_WRITE",
    "AUDIT_CONTROL",
    "SETFCAP",
    "MAC_OVERRIDE",
    "MAC_ADMIN",
    "SYSLOG",
    "WAKE_ALARM",
    "BLOCK_SUSPEND",
    "AUDIT_READ",
    "PERFMON",
    "BPF",
    "CHECKPOINT_RESTORE",
];

pub(super) fn capability_names(mask: u64) -> BTreeSet<String> {
    let held = CAPABILITY_NAMES.iter().enumerate().filter(|(number, _)| mask & (1 << number) != 0);
    held.map(|(_, name)| format!("CAP_{name}")).collect()
}
