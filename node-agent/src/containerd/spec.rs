//! The OCI runtime specification of a container.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use nix::sys::statvfs::{FsFlags, statvfs};
use serde_json::{Value, json};
use xebec_node_plan::pod::processes::ProcessNamespace;
use xebec_node_plan::user_range::COUNT;

use super::runtime::{ContainerSpec, Device, Mount};
use super::users::User;

/// Containers of one pod share runc's shim by this annotation.
const GROUP: &str = "io.containerd.runc.v2.group";
/// What other shims know of a pod, in the words of containerd's CRI: whether a container makes the sandbox or joins it, and which that is.
const CONTAINER_TYPE: &str = "io.kubernetes.cri.container-type";
const SANDBOX_ID: &str = "io.kubernetes.cri.sandbox-id";
const CONTAINER_NAME: &str = "io.kubernetes.cri.container-name";

/// Kernel files that containers neither see nor need.
const MASKED: [&str; 12] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];

const CPUS: &str = "/sys/devices/system/cpu";

/// Kernel files that containers must not change.
const READ_ONLY: [&str; 5] = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

/// What this process may hand on. Asking for more fails the container, so specs are clamped to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Bounds {
    /// Names of capabilities.
    pub(super) capabilities: BTreeSet<String>,
    /// Lowest score that may be set.
    pub(super) oom_score_adj: i32,
    /// Whether cgroups are version 2 only.
    pub(super) unified_cgroups: bool,
    /// Whether the kernel bounds how much a cgroup may swap.
    pub(super) swap_limits: bool,
}

/// The specification; `volumes` are mounts of the image's own.
pub(super) fn oci_spec(spec: &ContainerSpec, user: &User, volumes: &[Mount], bounds: &Bounds) -> Value {
    let mut oci = json!({
        "ociVersion": "1.0.2",
        "process": process(spec, user, bounds),
        "root": { "path": "rootfs", "readonly": spec.security.read_only_root },
        "mounts": mounts(spec, volumes),
        "annotations": annotations(spec),
        "linux": linux(spec, bounds),
    });
    // Without a UTS namespace of its own the container would rename the node.
    if let (Some(hostname), Some(_)) = (&spec.hostname, &spec.namespaces.uts) {
        oci["hostname"] = json!(hostname);
    }
    oci
}

/// By which a shim knows which containers are one pod, and what the pod itself tells its runtime.
fn annotations(spec: &ContainerSpec) -> BTreeMap<&str, &str> {
    let of_pod = spec.runner.runtime.iter().flat_map(|runtime| &runtime.annotations);
    let mut all: BTreeMap<&str, &str> = of_pod.map(|(key, value)| (key.as_str(), value.as_str())).collect();
    if !spec.runner.has_sandbox() {
        all.insert(GROUP, &spec.owner.pod_uid);
        return all;
    }
    match &spec.runner.sandbox {
        None => all.extend([(CONTAINER_TYPE, "sandbox"), (SANDBOX_ID, spec.id.as_str())]),
        Some(sandbox) => {
            let name = spec.owner.container.as_str();
            all.extend([(CONTAINER_TYPE, "container"), (SANDBOX_ID, sandbox.as_str()), (CONTAINER_NAME, name)]);
        }
    }
    all
}

fn process(spec: &ContainerSpec, user: &User, bounds: &Bounds) -> Value {
    let capabilities: Vec<&String> = spec.security.capabilities.intersection(&bounds.capabilities).collect();
    let env: Vec<String> = spec.process.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
    // For every user: `execve` clears them for all but root, and under `no_new_privs` a file grants only what was permitted before.
    json!({
        "terminal": spec.terminal,
        "user": { "uid": user.uid, "gid": user.gid, "additionalGids": user.additional },
        "args": spec.process.args,
        "env": env,
        "cwd": spec.process.cwd,
        "capabilities": { "bounding": capabilities, "effective": capabilities, "permitted": capabilities },
        "noNewPrivileges": spec.security.no_new_privileges,
        "oomScoreAdj": spec.oom_score_adj.max(bounds.oom_score_adj),
    })
}

fn mounts(spec: &ContainerSpec, volumes: &[Mount]) -> Vec<Value> {
    let sys = if spec.security.privileged { "rw" } else { "ro" };
    let standard = [
        ("/proc", "proc", "proc", vec!["nosuid", "noexec", "nodev"]),
        ("/dev", "tmpfs", "tmpfs", vec!["nosuid", "strictatime", "mode=755", "size=65536k"]),
        (
            "/dev/pts",
            "devpts",
            "devpts",
            vec!["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"],
        ),
        ("/dev/mqueue", "mqueue", "mqueue", vec!["nosuid", "noexec", "nodev"]),
        ("/dev/shm", "tmpfs", "shm", vec!["nosuid", "noexec", "nodev", "mode=1777", "size=65536k"]),
        ("/sys", "sysfs", "sysfs", vec!["nosuid", "noexec", "nodev", sys]),
        // Runtimes take this for either version. runc would give a `cgroup2` the label of SELinux, which the kernel refuses.
        ("/sys/fs/cgroup", "cgroup", "cgroup", vec!["nosuid", "noexec", "nodev", "relatime", sys]),
    ];
    // A volume may stand in for a standard mount, such as one for /dev/shm. One for /dev brings what belongs below it.
    let is_mounted = |destination: &str| spec.mounts.iter().any(|mount| mount.is_at(destination));
    let replaced =
        |destination: &str| is_mounted(destination) || (destination.starts_with("/dev/") && is_mounted("/dev"));
    let standard = standard.into_iter().filter(|(destination, ..)| !replaced(destination));
    let standard = standard.map(|(destination, kind, source, options)| {
        json!({ "destination": destination, "type": kind, "source": source, "options": options })
    });
    let own_users = spec.namespaces.users.is_some();
    // The image's volumes first, so that none can hide a volume of the pod.
    let binds = volumes.iter().chain(outermost_first(&spec.mounts)).map(|mount| bind(mount, own_users));
    standard.chain(binds).collect()
}

/// A mount hides what was mounted below it before.
fn outermost_first(mounts: &[Mount]) -> Vec<&Mount> {
    let mut mounts: Vec<&Mount> = mounts.iter().collect();
    mounts.sort_by_key(|mount| Path::new(&mount.destination).components().count());
    mounts
}

fn bind(mount: &Mount, own_users: bool) -> Value {
    let access = match (mount.read_only, mount.recursive_read_only) {
        (true, true) => "rro",
        (true, false) => "ro",
        (false, _) => "rw",
    };
    let mut options = vec!["rbind", mount.propagation, access];
    options.extend(mount.no_exec.then_some("noexec"));
    if own_users {
        options.extend(locked(&mount.source));
    }
    json!({ "destination": mount.destination, "type": "bind", "source": mount.source, "options": options })
}

/// How something is mounted on the node. A pod with users of its own may not undo it, so it has to ask for the same.
fn locked(source: &Path) -> Vec<&'static str> {
    let flags = statvfs(source).map_or(FsFlags::empty(), |stat| stat.flags());
    let all = [
        (FsFlags::ST_NOSUID, "nosuid"),
        (FsFlags::ST_NODEV, "nodev"),
        (FsFlags::ST_NOEXEC, "noexec"),
        (FsFlags::ST_RDONLY, "ro"),
    ];
    all.into_iter().filter(|(flag, _)| flags.contains(*flag)).map(|(_, option)| option).collect()
}

fn linux(spec: &ContainerSpec, bounds: &Bounds) -> Value {
    let masked = if spec.security.unmasked { Vec::new() } else { masked_paths(Path::new(CPUS)) };
    let read_only: &[&str] = if spec.security.unmasked { &[] } else { &READ_ONLY };
    let without_devices = spec.runner.runtime.as_ref().is_some_and(|runtime| runtime.handler.without_devices);
    let has_devices = spec.security.privileged && !without_devices;
    let of_node = if has_devices { host_devices(Path::new("/dev")) } else { Vec::new() };
    let is_replaced = |path: &Value| spec.devices.iter().any(|device| *path == device.path);
    let of_node = of_node.into_iter().filter(|device| !is_replaced(&device["path"]));
    let devices: Vec<Value> = of_node.chain(spec.devices.iter().map(given_device)).collect();
    let mut linux = json!({
        "cgroupsPath": spec.cgroup,
        "namespaces": namespaces(spec, bounds),
        "resources": resources(spec, bounds),
        "devices": devices,
        "maskedPaths": masked,
        "readonlyPaths": read_only,
    });
    let is_asked = |mode: &&str| spec.mounts.iter().any(|mount| mount.propagation == *mode);
    if let Some(mode) = ["rshared", "rslave"].into_iter().find(is_asked) {
        linux["rootfsPropagation"] = json!(mode);
    }
    if let Some(users) = &spec.namespaces.users {
        let ids = json!([{ "containerID": 0, "hostID": users.range.root(), "size": COUNT }]);
        (linux["uidMappings"], linux["gidMappings"]) = (ids.clone(), ids);
    }
    linux
}

/// The counters of thermal throttling tell a container what runs beside it.
fn masked_paths(cpus: &Path) -> Vec<String> {
    let counters =
        std::fs::read_dir(cpus).into_iter().flatten().flatten().map(|cpu| cpu.path().join("thermal_throttle"));
    let counters: BTreeSet<String> =
        counters.filter(|path| path.exists()).map(|path| path.display().to_string()).collect();
    MASKED.map(str::to_owned).into_iter().chain(counters).collect()
}

fn namespaces(spec: &ContainerSpec, bounds: &Bounds) -> Vec<Value> {
    let paths = &spec.namespaces;
    let users = paths.users.as_ref().map(|users| &users.namespace);
    let pinned =
        [("user", users), ("network", paths.net.as_ref()), ("ipc", paths.ipc.as_ref()), ("uts", paths.uts.as_ref())];
    let pinned = pinned.into_iter().filter_map(|(kind, path)| Some(json!({ "type": kind, "path": path? })));
    let pid = match &paths.processes {
        ProcessNamespace::Own => Some(json!({ "type": "pid" })),
        ProcessNamespace::Joined { pid, .. } => Some(json!({ "type": "pid", "path": format!("/proc/{pid}/ns/pid") })),
        ProcessNamespace::Node => None,
    };
    let cgroup = (bounds.unified_cgroups && !spec.security.privileged).then(|| json!({ "type": "cgroup" }));
    pinned.chain(pid).chain(cgroup).chain([json!({ "type": "mount" })]).collect()
}

fn resources(spec: &ContainerSpec, bounds: &Bounds) -> Value {
    let limits = &spec.limits;
    let mut cpu = json!({ "shares": limits.cpu_shares, "period": limits.cpu_period_us });
    if let Some(quota) = limits.cpu_quota_us {
        cpu["quota"] = json!(quota);
    }
    let mut devices = vec![json!({ "allow": spec.security.privileged, "access": "rwm" })];
    devices.extend(spec.devices.iter().map(device_rule));
    let mut resources = json!({ "devices": devices, "cpu": cpu });
    if let Some(bytes) = limits.memory_bytes {
        resources["memory"] = memory(bytes, bounds);
    }
    if bounds.unified_cgroups {
        // A server that lost one of its processes would go on half dead.
        resources["unified"] = json!({ "memory.oom.group": "1" });
    }
    resources
}

/// Whoever may use so much memory may not use more by swapping. `swap` counts both.
pub(super) fn memory(bytes: i64, bounds: &Bounds) -> Value {
    if bounds.swap_limits { json!({ "limit": bytes, "swap": bytes }) } else { json!({ "limit": bytes }) }
}

fn given_device(device: &Device) -> Value {
    let Device { path, major, minor, mode, owner: (uid, gid), .. } = device;
    json!({
        "path": path, "type": "b", "major": major, "minor": minor, "fileMode": mode, "uid": uid, "gid": gid,
    })
}

/// What the container may do with a device that it is given.
fn device_rule(device: &Device) -> Value {
    let access = if device.read_only { "rm" } else { "rwm" };
    json!({ "allow": true, "type": "b", "major": device.major, "minor": device.minor, "access": access })
}

/// The node's devices, for privileged containers.
pub(super) fn host_devices(directory: &Path) -> Vec<Value> {
    const OWN: [&str; 6] = ["pts", "shm", "mqueue", "fd", "console", "ptmx"];
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let named = entries.flatten().filter(|entry| !OWN.iter().any(|own| entry.file_name() == *own));
    named.flat_map(|entry| device(&entry)).collect()
}

fn device(entry: &std::fs::DirEntry) -> Vec<Value> {
    match entry.metadata() {
        Ok(found) if found.is_dir() => host_devices(&entry.path()),
        Ok(found) => device_node(&entry.path(), &found).into_iter().collect(),
        Err(_) => Vec::new(),
    }
}

/// A device of the node as a container has it; `None` if it is something else.
pub(super) fn device_node(path: &Path, found: &std::fs::Metadata) -> Option<Value> {
    use std::os::unix::fs::MetadataExt;
    let kind = found.file_type();
    let letter = match (kind.is_char_device(), kind.is_block_device()) {
        (true, _) => "c",
        (_, true) => "b",
        _ => return None,
    };
    let (major, minor) = (nix::sys::stat::major(found.rdev()), nix::sys::stat::minor(found.rdev()));
    Some(json!({
        "path": path, "type": letter, "major": major, "minor": minor,
        "fileMode": found.mode() & 0o777, "uid": found.uid(), "gid": found.gid(),
    }))
}

impl Bounds {
    /// What this process may hand on, read from /proc.
    pub(super) fn of_this_process() -> Bounds {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name));
            line.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok()).unwrap_or(0)
        };
        let own = std::fs::read_to_string("/proc/self/oom_score_adj").unwrap_or_default();
        let own = own.trim().parse().unwrap_or(0);
        Bounds {
            capabilities: names(mask("CapBnd:") & mask("CapPrm:")),
            oom_score_adj: if mask("CapEff:") & (1 << SYS_RESOURCE) == 0 { own } else { -1000 },
            unified_cgroups: Path::new("/sys/fs/cgroup/cgroup.controllers").exists(),
            swap_limits: has_swap_limits(),
        }
    }
}

fn has_swap_limits() -> bool {
    let own = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let own = own.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let root = Path::new("/sys/fs/cgroup");
    root.join("memory/memory.memsw.limit_in_bytes").exists() || root.join(own).join("memory.swap.max").exists()
}

const SYS_RESOURCE: u32 = 24;

/// Capabilities by their number in the kernel.
const BY_NUMBER: [&str; 41] = [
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

fn names(mask: u64) -> BTreeSet<String> {
    let held = BY_NUMBER.iter().enumerate().filter(|(number, _)| mask & (1 << number) != 0);
    held.map(|(_, name)| format!("CAP_{name}")).collect()
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::user_range::UserRange;

    use super::super::runtime::{NamespacePaths, PodUsers};
    use super::*;

    #[test]
    fn who_may_use_so_much_memory_may_not_swap_besides() {
        let mut bounds = Bounds::of_this_process();
        bounds.swap_limits = true;
        assert_eq!(memory(1 << 20, &bounds), json!({ "limit": 1 << 20, "swap": 1 << 20 }));
        bounds.swap_limits = false;
        assert_eq!(memory(1 << 20, &bounds), json!({ "limit": 1 << 20 }));
    }

    #[test]
    fn a_container_that_lacks_memory_ends_as_a_whole() {
        let bounds = Bounds { unified_cgroups: true, ..Bounds::of_this_process() };
        let oci = oci_spec(&ContainerSpec::default(), &User::default(), &[], &bounds);
        assert_eq!(oci["linux"]["resources"]["unified"], json!({ "memory.oom.group": "1" }));
    }

    #[test]
    fn a_device_that_is_only_read_is_given_so() {
        let device = Device { path: "/dev/xvda".to_owned(), major: 8, minor: 16, read_only: true, ..Device::default() };
        assert_eq!(given_device(&device)["path"], "/dev/xvda");
        assert_eq!(device_rule(&device)["access"], "rm");
        assert_eq!(device_rule(&Device { read_only: false, ..device })["access"], "rwm");
    }

    #[test]
    fn no_mount_hides_another_however_they_are_listed() {
        let mount = |destination: &str| Mount { destination: destination.to_owned(), ..Mount::default() };
        let mounts = ["/data/cache/", "/srv", "/data", "/data/cache/hot"].map(mount);
        let order: Vec<&str> = outermost_first(&mounts).iter().map(|mount| mount.destination.as_str()).collect();
        assert_eq!(order, ["/srv", "/data", "/data/cache/", "/data/cache/hot"]);
        assert!(mounts[0].is_at("/data/cache") && !mounts[0].is_at("/data"));
    }

    #[test]
    fn containers_have_the_users_of_their_pod() {
        let range = UserRange::free(&BTreeSet::new()).unwrap();
        let users = Some(PodUsers { range, namespace: "/pods/u/ns/users".into() });
        let namespaces = NamespacePaths { users, ..NamespacePaths::default() };
        let spec = ContainerSpec { namespaces, ..ContainerSpec::default() };
        let oci = oci_spec(&spec, &User::default(), &[], &Bounds::of_this_process());
        let ids = json!([{ "containerID": 0, "hostID": range.root(), "size": 65_536 }]);
        assert_eq!([&oci["linux"]["uidMappings"], &oci["linux"]["gidMappings"]], [&ids, &ids]);
        assert_eq!(oci["linux"]["namespaces"][0], json!({ "type": "user", "path": "/pods/u/ns/users" }));
        let plain = oci_spec(&ContainerSpec::default(), &User::default(), &[], &Bounds::of_this_process());
        assert_eq!(plain["linux"].get("uidMappings"), None);
    }

    #[test]
    fn mounts_below_a_read_only_one_are_read_only_if_that_is_asked_for() {
        let option = |read_only, recursive_read_only| {
            let mount = Mount { read_only, recursive_read_only, ..Mount::default() };
            bind(&mount, false)["options"][2].as_str().unwrap().to_owned()
        };
        assert_eq!([option(true, true), option(true, false), option(false, false)], ["rro", "ro", "rw"]);
    }

    #[test]
    fn thermal_throttle_counters_are_masked_where_they_exist() {
        let cpus = tempfile::tempdir().unwrap();
        ["cpu0/thermal_throttle", "cpufreq"]
            .iter()
            .for_each(|path| std::fs::create_dir_all(cpus.path().join(path)).unwrap());
        let counters = cpus.path().join("cpu0/thermal_throttle").display().to_string();
        assert_eq!(masked_paths(cpus.path())[MASKED.len()..], [counters]);
    }
}
