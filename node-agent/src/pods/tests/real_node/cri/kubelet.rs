//! The request that a kubelet with default settings makes for the container `main` of a pod.
//!
//! It follows Kubernetes' `pkg/kubelet/kuberuntime`, `kubelet_pods.go` and `qos/policy.go`. It uses none of the agent's own translation,
//! which is what is tested.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, VolumeMount};
use xebec_model::pod_resources::containers;
use xebec_node_plan::resources::huge_pages;
use xebec_node_plan::resources::milli;

use super::messages::*;
use crate::node::Node;

const MASKED: &str = "/proc/asound /proc/acpi /proc/interrupts /proc/kcore /proc/keys /proc/latency_stats /proc/timer_list \
    /proc/timer_stats /proc/sched_debug /proc/scsi /sys/firmware /sys/devices/virtual/powercap";
const READ_ONLY: &str = "/proc/bus /proc/fs /proc/irq /proc/sys /proc/sysrq-trigger";

/// Values of `NamespaceMode`.
const POD: i32 = 0;
const CONTAINER: i32 = 1;
const NODE: i32 = 2;

pub(super) struct Kubelet {
    /// Provides information about the machine.
    pub(super) node: Arc<Node>,
    /// The directory for its pods' files.
    pub(super) directory: PathBuf,
}

impl Kubelet {
    pub(super) fn request(&self, pod: &Pod, image: Image) -> CreateContainerRequest {
        let (name, spec) = (pod.metadata.name.clone().unwrap(), pod.spec.as_ref().unwrap());
        let main = containers(spec).find(|container| container.name == "main").unwrap();
        let mut envs: Vec<KeyValue> = Vec::new();
        for variable in main.env.iter().flatten() {
            let value = expand(variable.value.as_deref().unwrap_or_default(), &envs);
            envs.push(KeyValue { key: variable.name.clone(), value });
        }
        let words = |words: &Option<Vec<String>>| words.iter().flatten().map(|word| expand(word, &envs)).collect();
        let security = security_context(spec, main, image);
        let sandbox = LinuxPodSandboxConfig {
            cgroup_parent: format!("/{}{}/pod{name}", self.node.config.root_cgroup, class(spec)),
            security_context: Some(LinuxSandboxSecurityContext {
                namespace_options: Some(namespaces(spec)),
                privileged: security.privileged,
            }),
        };
        let config = ContainerConfig {
            // The name must be unique in the sandbox, which the pods share here.
            metadata: Some(Id { id: name.clone() }),
            image: main.image.clone().map(|id| Id { id }),
            command: words(&main.command),
            args: words(&main.args),
            working_dir: main.working_dir.clone().unwrap_or_default(),
            mounts: self.mounts(spec, main),
            stdin: main.stdin == Some(true),
            tty: main.tty == Some(true),
            linux: Some(LinuxContainerConfig {
                resources: Some(self.resources(spec, main)),
                security_context: Some(security),
            }),
            envs,
        };
        let hostname =
            if spec.host_network == Some(true) { String::new() } else { spec.hostname.clone().unwrap_or(name.clone()) };
        let metadata = Some(PodSandboxMetadata { uid: name.clone(), name, namespace: "shop".to_owned() });
        let sandbox_config = Some(PodSandboxConfig { metadata, hostname, linux: Some(sandbox) });
        CreateContainerRequest { pod_sandbox_id: String::new(), config: Some(config), sandbox_config }
    }

    fn mounts(&self, spec: &PodSpec, container: &Container) -> Vec<Mount> {
        std::fs::create_dir_all(&self.directory).unwrap();
        let pod_dir = self.directory.display().to_string();
        let volume_mount = |mount: &VolumeMount| {
            let volume = spec.volumes.iter().flatten().find(|volume| volume.name == mount.name).unwrap();
            let on_host = volume.host_path.as_ref().filter(|_| mount.sub_path.is_none());
            let modes = [None, Some("HostToContainer"), Some("Bidirectional")];
            Mount {
                container_path: mount.mount_path.clone(),
                host_path: on_host.map_or(pod_dir.clone(), |source| source.path.clone()),
                readonly: mount.read_only == Some(true) || volume.config_map.is_some(),
                propagation: (0..).zip(modes).find(|(_, mode)| *mode == mount.mount_propagation.as_deref()).unwrap().0,
            }
        };
        let mut mounts: Vec<Mount> = container.volume_mounts.iter().flatten().map(volume_mount).collect();
        let has_hosts = mounts.iter().any(|mount| mount.container_path == "/etc/hosts");
        let message = container.termination_message_path.as_deref().unwrap_or("/dev/termination-log");
        let files = (!has_hosts).then_some("/etc/hosts").into_iter().chain([message]);
        mounts.extend(files.map(|path| Mount {
            container_path: path.to_owned(),
            host_path: pod_dir.clone(),
            ..Mount::default()
        }));
        mounts
    }

    fn resources(&self, spec: &PodSpec, container: &Container) -> LinuxContainerResources {
        let (cpu_request, cpu_limit) = amounts(container, "cpu");
        let memory = amounts(container, "memory").1 / 1000;
        let sizes = huge_pages::effective_limits(spec, container, &self.node.page_sizes).into_keys();
        let has_swap_limit = Path::new("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes").exists();
        let unified = [("memory.oom.group", "1"), ("memory.swap.max", "0")]
            .map(|(file, value)| (file.to_owned(), value.to_owned()));
        LinuxContainerResources {
            cpu_period: 100_000,
            cpu_quota: if cpu_limit == 0 { 0 } else { (cpu_limit * 100).max(1000) },
            cpu_shares: (cpu_request * 1024 / 1000).clamp(2, 262_144),
            memory_limit_in_bytes: memory,
            memory_swap_limit_in_bytes: if has_swap_limit { memory } else { 0 },
            oom_score_adj: self.oom_score(spec, container),
            hugepage_limits: sizes.map(|page_size| HugepageLimit { page_size, limit: 0 }).collect(),
            unified: if self.node.cgroups.is_unified() { unified.into() } else { BTreeMap::new() },
        }
    }

    fn oom_score(&self, spec: &PodSpec, container: &Container) -> i64 {
        let score = |container: &Container| 1000 - amounts(container, "memory").0 / self.node.size.memory_bytes;
        match class(spec) {
            _ if spec.priority_class_name.as_deref() == Some("system-node-critical") => -997,
            "" => -997,
            "/besteffort" => 1000,
            _ => {
                let regular_score =
                    spec.containers.iter().map(score).max().filter(|_| container.restart_policy.is_some());
                score(container).min(regular_score.unwrap_or(1000)).clamp(3, 999)
            }
        }
    }
}

/// Returns the request and limit in thousandths. The API server defaults the request to the limit.
fn amounts(container: &Container, name: &str) -> (i64, i64) {
    let resources = container.resources.clone().unwrap_or_default();
    let limit = resources.limits.unwrap_or_default().get(name).map_or(0, milli);
    (resources.requests.unwrap_or_default().get(name).map_or(limit, milli), limit)
}

/// Returns the cgroup of the pod's QoS class.
fn class(spec: &PodSpec) -> &'static str {
    let all: Vec<(i64, i64)> =
        containers(spec).flat_map(|item| ["cpu", "memory"].map(|name| amounts(item, name))).collect();
    if all.iter().all(|amounts| *amounts == (0, 0)) {
        "/besteffort"
    } else if all.iter().all(|(request, limit)| request == limit && *limit != 0) {
        ""
    } else {
        "/burstable"
    }
}

fn expand(word: &str, envs: &[KeyValue]) -> String {
    envs.iter().fold(word.to_owned(), |word, item| word.replace(&format!("$({})", item.key), &item.value))
}

fn namespaces(spec: &PodSpec) -> NamespaceOption {
    let mode = |uses_host: Option<bool>, otherwise| if uses_host == Some(true) { NODE } else { otherwise };
    let own_pid = if spec.share_process_namespace == Some(true) { POD } else { CONTAINER };
    NamespaceOption {
        network: mode(spec.host_network, POD),
        pid: mode(spec.host_pid, own_pid),
        ipc: mode(spec.host_ipc, POD),
    }
}

fn security_context(spec: &PodSpec, container: &Container, image: Image) -> LinuxContainerSecurityContext {
    let (pod, container_context) =
        (spec.security_context.clone().unwrap_or_default(), container.security_context.clone().unwrap_or_default());
    let user = container_context.run_as_user.or(pod.run_as_user);
    // An image that specifies no user runs as UID 0.
    let image_uid = image.uid.map(|uid| uid.value).or(image.username.is_empty().then_some(0));
    let paths = |paths: Vec<String>| {
        if container_context.proc_mount.as_deref() == Some("Unmasked") { Vec::new() } else { paths }
    };
    let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let throttles = (0..4096).map(|cpu| format!("/sys/devices/system/cpu/cpu{cpu}"));
    let throttles = throttles.take_while(|cpu| Path::new(cpu).exists()).map(|cpu| cpu + "/thermal_throttle");
    let profile = container_context.seccomp_profile.as_ref().or(pod.seccomp_profile.as_ref());
    let is_unconfined = profile.is_none_or(|profile| profile.type_ == "Unconfined");
    LinuxContainerSecurityContext {
        capabilities: container_context.capabilities.clone().map(|requested| Capability {
            add_capabilities: requested.add.unwrap_or_default(),
            drop_capabilities: requested.drop.unwrap_or_default(),
        }),
        privileged: container_context.privileged == Some(true),
        namespace_options: Some(namespaces(spec)),
        run_as_user: user.or(image_uid).map(|value| Int64Value { value }),
        run_as_username: if user.is_none() { image.username } else { String::new() },
        run_as_group: container_context.run_as_group.or(pod.run_as_group).map(|value| Int64Value { value }),
        readonly_rootfs: container_context.read_only_root_filesystem == Some(true),
        supplemental_groups: pod.fs_group.iter().chain(pod.supplemental_groups.iter().flatten()).copied().collect(),
        no_new_privs: container_context.allow_privilege_escalation == Some(false),
        masked_paths: paths(
            words(MASKED).into_iter().chain(throttles.filter(|path| Path::new(path).exists())).collect(),
        ),
        readonly_paths: paths(words(READ_ONLY)),
        seccomp: Some(SecurityProfile { profile_type: i32::from(is_unconfined) }),
    }
}
