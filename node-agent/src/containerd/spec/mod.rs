//! Builds the OCI runtime spec of a container.
//!
//! The `Default` values of `Spec`, `Process`, `LinuxCapabilities`, `Root` and `Linux`, which their builders use too,
//! describe a sample container with its own host name, capabilities, rlimits, mounts and namespaces. Every field that
//! they fill in is overwritten or cleared here.
//!
//! The result is JSON, because seccomp profiles and CDI edits from the node's files are added to it afterwards. They
//! may contain fields and names that the runtime supports but `oci_spec` would drop or reject.

mod devices;
mod host_bounds;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use nix::sys::statvfs::{FsFlags, statvfs};
use oci_spec::runtime::{
    self as oci, Capabilities, Capability, Linux, LinuxCapabilities, LinuxCpu, LinuxDevice, LinuxDeviceCgroup,
    LinuxIdMapping, LinuxIdMappingBuilder, LinuxMemory, LinuxNamespace, LinuxNamespaceType, LinuxResources, Process,
    Root, Spec,
};
use serde_json::{Value, json};
use xebec_node_plan::pod::pid_namespace::ProcessNamespace;
use xebec_node_plan::sandbox::user_range::IDS_PER_POD;

pub(super) use self::devices::{device_node, host_devices};
use self::devices::{device_rule, devices_below, oci_device};
pub(super) use self::host_bounds::HostBounds;
use super::runtime::{ContainerSpec, Mount, PodUserNamespace, RuntimeError};
use super::users::User;

/// The annotation that makes the containers of a pod share one runc shim.
const SHIM_GROUP_ANNOTATION: &str = "io.containerd.runc.v2.group";
/// The CRI annotations that indicate to other shims whether a container creates or joins a sandbox, and which one.
const CONTAINER_TYPE: &str = "io.kubernetes.cri.container-type";
const SANDBOX_ID: &str = "io.kubernetes.cri.sandbox-id";
const CONTAINER_NAME: &str = "io.kubernetes.cri.container-name";

/// Kernel paths that are masked in containers.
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

const CPU_SYSFS: &str = "/sys/devices/system/cpu";

/// Kernel paths that are read-only in containers.
const READ_ONLY: [&str; 5] = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

/// Returns the OCI spec. `volumes` are the mounts for the volumes that the image declares.
pub(super) fn oci_spec(
    spec: &ContainerSpec,
    user: &User,
    volumes: &[Mount],
    bounds: &HostBounds,
) -> Result<Value, RuntimeError> {
    let mut root = Root::default();
    root.set_path("rootfs".into()).set_readonly(Some(spec.security.read_only_root));
    // Without its own UTS namespace, the container would change the node's host name.
    let hostname = spec.hostname.clone().filter(|_| spec.namespaces.uts.is_some());
    let annotations = annotations(spec).into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
    let mut oci = Spec::default();
    oci.set_version("1.0.2".to_owned())
        .set_process(Some(process(spec, user, bounds)?))
        .set_root(Some(root))
        .set_hostname(hostname)
        .set_mounts(Some(mounts(spec, volumes)))
        .set_annotations(Some(annotations.collect()))
        .set_linux(Some(linux(spec, bounds)));
    to_json(&oci)
}

/// Sorts the capabilities, which are hash sets, so that equal specs give equal bytes. Fails if a path is not UTF-8.
fn to_json(oci: &Spec) -> Result<Value, RuntimeError> {
    let mut json = serde_json::to_value(oci)
        .map_err(|error| RuntimeError::Invalid(format!("cannot encode the OCI runtime spec: {error}")))?;
    let sets = json["process"]["capabilities"].as_object_mut().into_iter().flat_map(|sets| sets.values_mut());
    for names in sets.filter_map(Value::as_array_mut) {
        names.sort_by(|left, right| left.as_str().cmp(&right.as_str()));
    }
    Ok(json)
}

/// Returns the annotations by which a shim groups containers into a pod, plus the pod's own annotations for its
/// runtime.
fn annotations(spec: &ContainerSpec) -> HashMap<&str, &str> {
    let pod_annotations = spec.runner.runtime.iter().flat_map(|runtime| &runtime.annotations);
    let mut merged: HashMap<&str, &str> = pod_annotations.map(|(key, value)| (key.as_str(), value.as_str())).collect();
    if !spec.runner.has_sandbox() {
        merged.insert(SHIM_GROUP_ANNOTATION, &spec.owner.pod_uid);
        return merged;
    }
    match &spec.runner.sandbox {
        None => merged.extend([(CONTAINER_TYPE, "sandbox"), (SANDBOX_ID, spec.id.as_str())]),
        Some(sandbox) => {
            let name = spec.owner.container.as_str();
            merged.extend([(CONTAINER_TYPE, "container"), (SANDBOX_ID, sandbox.as_str()), (CONTAINER_NAME, name)]);
        }
    }
    merged
}

fn process(spec: &ContainerSpec, user: &User, bounds: &HostBounds) -> Result<Process, RuntimeError> {
    let env = spec.process.env.iter().map(|(name, value)| format!("{name}={value}"));
    let mut ids = oci::User::default();
    ids.set_uid(user.uid).set_gid(user.gid).set_additional_gids(Some(user.additional.clone()));
    let mut process = Process::default();
    process
        .set_terminal(Some(spec.terminal))
        .set_user(ids)
        .set_args(Some(spec.process.args.clone()))
        .set_env(Some(env.collect()))
        .set_cwd(PathBuf::from(&spec.process.cwd))
        .set_capabilities(Some(capabilities(&spec.security.capabilities, bounds)?))
        .set_rlimits(None)
        .set_no_new_privileges(Some(spec.security.no_new_privileges))
        .set_oom_score_adj(Some(spec.oom_score_adj.max(bounds.oom_score_adj)));
    Ok(process)
}

/// Capabilities are set for every user: `execve` clears them for non-root users, and under `no_new_privs` file
/// capabilities grant only what was already permitted. Ambient capabilities would survive `execve`, so there are none.
fn capabilities(requested: &BTreeSet<String>, bounds: &HostBounds) -> Result<LinuxCapabilities, RuntimeError> {
    let granted = requested.intersection(&bounds.capabilities).map(|name| capability(name));
    let granted: Capabilities = granted.collect::<Result<_, _>>()?;
    let mut sets = LinuxCapabilities::default();
    sets.set_bounding(Some(granted.clone()))
        .set_effective(Some(granted.clone()))
        .set_permitted(Some(granted))
        .set_inheritable(None)
        .set_ambient(None);
    Ok(sets)
}

fn capability(name: &str) -> Result<Capability, RuntimeError> {
    let known = name.strip_prefix("CAP_").and_then(|name| name.parse().ok());
    known.ok_or_else(|| RuntimeError::Invalid(format!("cannot grant the unknown capability {name}")))
}

fn mounts(spec: &ContainerSpec, volumes: &[Mount]) -> Vec<oci::Mount> {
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
        // Runtimes accept the type `cgroup` for both versions. runc would put the SELinux label on a `cgroup2` mount,
        // which the kernel rejects.
        ("/sys/fs/cgroup", "cgroup", "cgroup", vec!["nosuid", "noexec", "nodev", "relatime", sys]),
    ];
    // A volume may replace a standard mount such as /dev/shm. A volume at /dev also replaces the mounts below it.
    let is_mounted = |destination: &str| spec.mounts.iter().any(|mount| mount.is_at(destination));
    let replaced =
        |destination: &str| is_mounted(destination) || (destination.starts_with("/dev/") && is_mounted("/dev"));
    let standard = standard.into_iter().filter(|(destination, ..)| !replaced(destination));
    let standard =
        standard.map(|(destination, kind, source, options)| oci_mount(destination, kind, Path::new(source), &options));
    let has_userns = spec.namespaces.users.is_some();
    // The image's volumes first, so that none can hide a volume of the pod.
    let binds = volumes.iter().chain(outermost_first(&spec.mounts)).map(|mount| bind(mount, has_userns));
    standard.chain(binds).collect()
}

/// Sorts mounts by depth, because a mount hides earlier mounts below it.
fn outermost_first(mounts: &[Mount]) -> Vec<&Mount> {
    let mut mounts: Vec<&Mount> = mounts.iter().collect();
    mounts.sort_by_key(|mount| Path::new(&mount.destination).components().count());
    mounts
}

fn bind(mount: &Mount, has_userns: bool) -> oci::Mount {
    let access = match (mount.read_only, mount.recursive_read_only) {
        (true, true) => "rro",
        (true, false) => "ro",
        (false, _) => "rw",
    };
    let mut options = vec!["rbind", mount.propagation, access];
    options.extend(mount.no_exec.then_some("noexec"));
    if has_userns {
        options.extend(locked_flags(&mount.source));
    }
    oci_mount(&mount.destination, "bind", &mount.source, &options)
}

fn oci_mount(destination: &str, kind: &str, source: &Path, options: &[&str]) -> oci::Mount {
    let mut mount = oci::Mount::default();
    mount
        .set_destination(destination.into())
        .set_typ(Some(kind.to_owned()))
        .set_source(Some(source.to_owned()))
        .set_options(Some(options.iter().copied().map(str::to_owned).collect()));
    mount
}

/// Returns the flags of the host mount. They are locked in a user namespace, so the bind mount must request the same
/// ones.
fn locked_flags(source: &Path) -> Vec<&'static str> {
    let flags = statvfs(source).map_or(FsFlags::empty(), |stat| stat.flags());
    let all = [
        (FsFlags::ST_NOSUID, "nosuid"),
        (FsFlags::ST_NODEV, "nodev"),
        (FsFlags::ST_NOEXEC, "noexec"),
        (FsFlags::ST_RDONLY, "ro"),
    ];
    all.into_iter().filter(|(flag, _)| flags.contains(*flag)).map(|(_, option)| option).collect()
}

fn linux(spec: &ContainerSpec, bounds: &HostBounds) -> Linux {
    let masked = if spec.security.unmasked { Vec::new() } else { masked_paths(Path::new(CPU_SYSFS)) };
    let read_only = if spec.security.unmasked { Vec::new() } else { READ_ONLY.map(str::to_owned).into() };
    let is_requested = |mode: &&str| spec.mounts.iter().any(|mount| mount.propagation == *mode);
    let propagation = ["rshared", "rslave"].into_iter().find(is_requested);
    let ids = spec.namespaces.users.as_ref().map(|users| vec![id_mapping(users)]);
    let mut linux = Linux::default();
    linux
        .set_cgroups_path(Some(PathBuf::from(&spec.cgroup)))
        .set_namespaces(Some(namespaces(spec, bounds)))
        .set_resources(Some(resources(spec, bounds)))
        .set_devices(Some(devices(spec)))
        .set_masked_paths(Some(masked))
        .set_readonly_paths(Some(read_only))
        .set_rootfs_propagation(propagation.map(str::to_owned))
        .set_uid_mappings(ids.clone())
        .set_gid_mappings(ids);
    linux
}

fn id_mapping(users: &PodUserNamespace) -> LinuxIdMapping {
    let mapping = LinuxIdMappingBuilder::default().container_id(0_u32).host_id(users.range.root()).size(IDS_PER_POD);
    mapping.build().expect("all fields are set")
}

/// Returns the container's block devices, after the node's devices if it is privileged.
fn devices(spec: &ContainerSpec) -> Vec<LinuxDevice> {
    let without_devices = spec.runner.runtime.as_ref().is_some_and(|runtime| runtime.handler.without_devices);
    let has_devices = spec.security.privileged && !without_devices;
    let node_devices = if has_devices { devices_below(Path::new("/dev")) } else { Vec::new() };
    let is_replaced = |path: &Path| spec.devices.iter().any(|device| path.as_os_str() == device.path.as_str());
    let node_devices = node_devices.into_iter().filter(|device| !is_replaced(device.path()));
    node_devices.chain(spec.devices.iter().map(oci_device)).collect()
}

/// Also masks the thermal throttle counters, which leak information about other workloads.
fn masked_paths(cpus: &Path) -> Vec<String> {
    let counters =
        std::fs::read_dir(cpus).into_iter().flatten().flatten().map(|cpu| cpu.path().join("thermal_throttle"));
    let counters: BTreeSet<String> =
        counters.filter(|path| path.exists()).map(|path| path.display().to_string()).collect();
    MASKED.map(str::to_owned).into_iter().chain(counters).collect()
}

fn namespaces(spec: &ContainerSpec, bounds: &HostBounds) -> Vec<LinuxNamespace> {
    let paths = &spec.namespaces;
    let pinned = [
        (LinuxNamespaceType::User, paths.users.as_ref().map(|users| &users.namespace)),
        (LinuxNamespaceType::Network, paths.net.as_ref()),
        (LinuxNamespaceType::Ipc, paths.ipc.as_ref()),
        (LinuxNamespaceType::Uts, paths.uts.as_ref()),
    ];
    let pinned = pinned.into_iter().filter_map(|(kind, path)| Some(namespace(kind, Some(path?.clone()))));
    let pid = match &paths.processes {
        ProcessNamespace::Own => Some(namespace(LinuxNamespaceType::Pid, None)),
        ProcessNamespace::Joined { pid, .. } => {
            Some(namespace(LinuxNamespaceType::Pid, Some(format!("/proc/{pid}/ns/pid").into())))
        }
        ProcessNamespace::Node => None,
    };
    let has_cgroup_namespace = bounds.unified_cgroups && !spec.security.privileged;
    let cgroup = has_cgroup_namespace.then(|| namespace(LinuxNamespaceType::Cgroup, None));
    pinned.chain(pid).chain(cgroup).chain([namespace(LinuxNamespaceType::Mount, None)]).collect()
}

/// The container joins the namespace at `path`, or gets a new one if there is no path.
fn namespace(kind: LinuxNamespaceType, path: Option<PathBuf>) -> LinuxNamespace {
    let mut namespace = LinuxNamespace::default();
    namespace.set_typ(kind).set_path(path);
    namespace
}

fn resources(spec: &ContainerSpec, bounds: &HostBounds) -> LinuxResources {
    let limits = &spec.limits;
    let mut cpu = LinuxCpu::default();
    cpu.set_shares(Some(limits.cpu_shares)).set_period(Some(limits.cpu_period_us)).set_quota(limits.cpu_quota_us);
    let mut all_devices = LinuxDeviceCgroup::default();
    all_devices.set_allow(spec.security.privileged).set_access(Some("rwm".to_owned()));
    let devices = [all_devices].into_iter().chain(spec.devices.iter().map(device_rule));
    // OOM-kill the whole container: a server that loses one process would keep running in a broken state.
    let unified = bounds.unified_cgroups.then(|| HashMap::from([("memory.oom.group".to_owned(), "1".to_owned())]));
    let mut resources = LinuxResources::default();
    resources
        .set_devices(Some(devices.collect()))
        .set_cpu(Some(cpu))
        .set_memory(limits.memory_bytes.map(|bytes| memory_limit(bytes, bounds)))
        .set_unified(unified);
    resources
}

/// Returns a memory limit that cannot be exceeded by swapping. The `swap` value is memory plus swap.
fn memory_limit(bytes: i64, bounds: &HostBounds) -> LinuxMemory {
    let mut memory = LinuxMemory::default();
    memory.set_limit(Some(bytes)).set_swap(bounds.swap_limits.then_some(bytes));
    memory
}

/// Returns [`memory_limit`] as JSON.
pub(super) fn memory(bytes: i64, bounds: &HostBounds) -> Value {
    json!(memory_limit(bytes, bounds))
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt;

    use xebec_node_plan::sandbox::user_range::UserRange;

    use super::super::runtime::{Device, NamespacePaths};
    use super::host_bounds::capability_names;
    use super::*;

    fn all_capabilities() -> HostBounds {
        let capabilities = capability_names(u64::MAX);
        HostBounds { capabilities, oom_score_adj: -1000, unified_cgroups: false, swap_limits: false }
    }

    #[test]
    fn library_defaults_do_not_reach_the_spec() {
        let mut spec = ContainerSpec { hostname: Some("web".to_owned()), ..ContainerSpec::default() };
        spec.security.unmasked = true;
        spec.namespaces.processes = ProcessNamespace::Node;
        let mut oci = oci_spec(&spec, &User::default(), &[], &all_capabilities()).unwrap();
        let mounts = oci["mounts"].take();
        let expected = json!({
            "ociVersion": "1.0.2",
            "process": {
                "terminal": false, "user": { "uid": 0, "gid": 0, "additionalGids": [] },
                "args": [], "env": [], "cwd": "",
                "capabilities": { "bounding": [], "effective": [], "permitted": [] },
                "noNewPrivileges": false, "oomScoreAdj": 0,
            },
            "root": { "path": "rootfs", "readonly": false },
            "mounts": null,
            "annotations": { SHIM_GROUP_ANNOTATION: "" },
            "linux": {
                "cgroupsPath": "", "namespaces": [{ "type": "mount" }],
                "resources": { "devices": [{ "allow": false, "access": "rwm" }], "cpu": { "shares": 0, "period": 0 } },
                "devices": [], "maskedPaths": [], "readonlyPaths": [],
            },
        });
        assert_eq!(oci, expected);
        let options = ["nosuid", "noexec", "nodev"];
        assert_eq!(mounts[0], json!({ "destination": "/proc", "type": "proc", "source": "proc", "options": options }));
        assert_eq!(mounts.as_array().unwrap().len(), 7);
    }

    #[test]
    fn every_capability_of_the_node_can_be_granted_and_names_are_sorted() {
        let (mut spec, bounds) = (ContainerSpec::default(), all_capabilities());
        let names = &bounds.capabilities;
        spec.security.capabilities = names.iter().cloned().chain(["CAP_UNKNOWN".to_owned()]).collect();
        let oci = oci_spec(&spec, &User::default(), &[], &bounds).unwrap();
        assert_eq!(
            oci["process"]["capabilities"],
            json!({ "bounding": names, "effective": names, "permitted": names })
        );
    }

    #[test]
    fn path_that_is_not_utf8_is_an_error() {
        let source = PathBuf::from(std::ffi::OsStr::from_bytes(b"/\xff"));
        let spec = ContainerSpec { mounts: vec![Mount { source, ..Mount::default() }], ..ContainerSpec::default() };
        let error = oci_spec(&spec, &User::default(), &[], &all_capabilities()).unwrap_err().to_string();
        assert!(error.contains("UTF-8"), "{error}");
    }

    #[test]
    fn memory_limit_includes_swap() {
        let mut bounds = HostBounds::of_this_process();
        bounds.swap_limits = true;
        assert_eq!(memory(1 << 20, &bounds), json!({ "limit": 1 << 20, "swap": 1 << 20 }));
        bounds.swap_limits = false;
        assert_eq!(memory(1 << 20, &bounds), json!({ "limit": 1 << 20 }));
    }

    #[test]
    fn oom_kills_whole_container_on_cgroup_v2() {
        let bounds = HostBounds { unified_cgroups: true, ..HostBounds::of_this_process() };
        let oci = oci_spec(&ContainerSpec::default(), &User::default(), &[], &bounds).unwrap();
        assert_eq!(oci["linux"]["resources"]["unified"], json!({ "memory.oom.group": "1" }));
    }

    #[test]
    fn read_only_device_denies_writes() {
        let device = Device { path: "/dev/xvda".to_owned(), major: 8, minor: 16, read_only: true, ..Device::default() };
        assert_eq!(json!(oci_device(&device))["path"], "/dev/xvda");
        assert_eq!(json!(device_rule(&device))["access"], "rm");
        assert_eq!(json!(device_rule(&Device { read_only: false, ..device }))["access"], "rwm");
    }

    #[test]
    fn mounts_are_sorted_outermost_first() {
        let mount = |destination: &str| Mount { destination: destination.to_owned(), ..Mount::default() };
        let mounts = ["/data/cache/", "/srv", "/data", "/data/cache/hot"].map(mount);
        let order: Vec<&str> = outermost_first(&mounts).iter().map(|mount| mount.destination.as_str()).collect();
        assert_eq!(order, ["/srv", "/data", "/data/cache/", "/data/cache/hot"]);
        assert!(mounts[0].is_at("/data/cache") && !mounts[0].is_at("/data"));
    }

    #[test]
    fn container_joins_pod_user_namespace() {
        let range = UserRange::free(&BTreeSet::new()).unwrap();
        let users = Some(PodUserNamespace { range, namespace: "/pods/u/ns/users".into() });
        let namespaces = NamespacePaths { users, ..NamespacePaths::default() };
        let spec = ContainerSpec { namespaces, ..ContainerSpec::default() };
        let oci = oci_spec(&spec, &User::default(), &[], &HostBounds::of_this_process()).unwrap();
        let ids = json!([{ "containerID": 0, "hostID": range.root(), "size": 65_536 }]);
        assert_eq!([&oci["linux"]["uidMappings"], &oci["linux"]["gidMappings"]], [&ids, &ids]);
        assert_eq!(oci["linux"]["namespaces"][0], json!({ "type": "user", "path": "/pods/u/ns/users" }));
        let plain = oci_spec(&ContainerSpec::default(), &User::default(), &[], &HostBounds::of_this_process()).unwrap();
        assert_eq!(plain["linux"].get("uidMappings"), None);
    }

    #[test]
    fn recursive_read_only_uses_rro_option() {
        let option = |read_only, recursive_read_only| {
            let mount = Mount { read_only, recursive_read_only, ..Mount::default() };
            json!(bind(&mount, false))["options"][2].as_str().unwrap().to_owned()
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
