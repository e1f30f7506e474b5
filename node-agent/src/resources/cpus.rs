//! Exclusive CPUs for containers under the CPU manager's static policy.
//!
//! Assignments are decided in [`xebec_node_plan::resources::cpus`]. This module keeps all other containers off those CPUs through
//! their cgroups. Each assignment is stored with its container in the runtime, so a restarted agent can recover it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_node_plan::resources::cpus::{CpuPool, CpuSet, CpuShortage};
use xebec_node_plan::resources::{CgroupLimits, effective_limits};

use crate::config::AgentConfig;
use crate::containerd::ContainerInfo;
use crate::linux::topology::SYSFS_SYSTEM_DIR;
use crate::linux::topology::topology;
use crate::resources::cgroups::Cgroups;

/// The node's CPU manager. Clones share their state.
#[derive(Clone)]
pub struct CpuManager {
    cgroups: Cgroups,
    /// `None` if the static policy is off and all containers share all CPUs.
    state: Option<Arc<Mutex<CpuState>>>,
}

struct CpuState {
    pool: CpuPool,
    /// Cgroups of the containers with exclusive CPUs, by pod UID and container name.
    exclusive_cgroups: BTreeMap<(String, String), String>,
}

impl CpuManager {
    /// Creates the manager for this machine's CPUs.
    pub fn new(config: &AgentConfig, cgroups: Cgroups) -> CpuManager {
        let pool = || {
            CpuPool::new(topology(Path::new(SYSFS_SYSTEM_DIR)), &config.reserved_cpus).with_options(config.cpu_options)
        };
        let pool = config.whole_cpus.then(pool);
        CpuManager::with_pool(pool, cgroups)
    }

    pub(crate) fn with_pool(pool: Option<CpuPool>, cgroups: Cgroups) -> CpuManager {
        CpuManager {
            cgroups,
            state: pool.map(|pool| Arc::new(Mutex::new(CpuState { pool, exclusive_cgroups: BTreeMap::new() }))),
        }
    }

    /// Restores the assignment that an earlier agent process made for an existing container.
    pub fn restore(&self, container: &ContainerInfo) {
        let Some((mut state, owner)) = self.lock().zip(container.owner.as_ref()) else { return };
        state.pool.adopt(&owner.pod_uid, &owner.container, &container.hardware.cpus);
        if !container.hardware.cpus.is_empty() {
            let cgroup = self.cgroups.container(&owner.pod_uid, &container.id);
            state.exclusive_cgroups.insert((owner.pod_uid.clone(), owner.container.clone()), cgroup);
        }
    }

    /// Rejects a pod whose request for exclusive CPUs can never be satisfied on this node.
    pub fn check(&self, spec: &PodSpec) -> Result<(), CpuShortage> {
        self.lock().map_or(Ok(()), |state| state.pool.check(spec))
    }

    /// Assigns exclusive CPUs to a container that is about to start, if it qualifies. On return, other containers have
    /// been moved off them.
    pub fn allocate(&self, uid: &str, spec: &PodSpec, container: &Container) -> Result<CpuSet, CpuShortage> {
        self.change(|pool| pool.map_or_else(|| Ok(CpuSet::default()), |pool| pool.allocate(uid, spec, container)))
    }

    /// Runs `change` on the pool, which is `None` if the static policy is off. On return, shared containers have been
    /// moved off any newly assigned CPUs.
    pub fn change<T>(&self, change: impl FnOnce(Option<&mut CpuPool>) -> T) -> T {
        let Some(mut state) = self.lock() else { return change(None) };
        let before = state.pool.shared();
        let changed = change(Some(&mut state.pool));
        if state.pool.shared() != before {
            self.apply_shared_cpus(&state, &self.cgroups.containers());
        }
        changed
    }

    /// Sets the cpuset of a container that was created but not started.
    pub fn place(&self, uid: &str, container: &str, cgroup: &str) -> io::Result<()> {
        let Some(mut state) = self.lock() else { return Ok(()) };
        let exclusive = state.pool.exclusive(uid, container).cloned();
        if exclusive.is_some() {
            state.exclusive_cgroups.insert((uid.to_owned(), container.to_owned()), cgroup.to_owned());
        }
        self.cgroups.set_cpus(cgroup, &exclusive.unwrap_or_else(|| state.pool.shared()))
    }

    /// Sets the cpusets of a pod in a sandboxed runtime. Such containers never have exclusive CPUs.
    pub fn place_sandbox(&self, uid: &str) {
        if let Some(state) = self.lock() {
            self.apply_shared_cpus(&state, &self.cgroups.containers_of(uid));
        }
    }

    /// Releases a pod's CPUs after its containers were deleted.
    pub fn release(&self, uid: &str) {
        let Some(mut state) = self.lock() else { return };
        state.exclusive_cgroups.retain(|(pod, _), _| pod != uid);
        if state.pool.release(uid) {
            self.apply_shared_cpus(&state, &self.cgroups.containers());
        }
    }

    /// Returns a container's limits. A container with exclusive CPUs has no CPU quota.
    pub fn limits(&self, uid: &str, container: &Container) -> CgroupLimits {
        self.limits_in(uid, &PodSpec::default(), container)
    }

    /// Like [`CpuManager::limits`], but takes pod-level limits into account.
    pub fn limits_in(&self, uid: &str, spec: &PodSpec, container: &Container) -> CgroupLimits {
        let limits = effective_limits(spec, container);
        if self.exclusive(uid, &container.name).is_empty() {
            limits
        } else {
            CgroupLimits { cpu_quota_us: None, ..limits }
        }
    }

    /// Returns a container's exclusive CPUs.
    pub fn exclusive(&self, uid: &str, container: &str) -> CpuSet {
        self.lock().and_then(|state| state.pool.exclusive(uid, container).cloned()).unwrap_or_default()
    }

    /// Returns the CPUs that can be assigned exclusively, whether or not they are in use.
    pub fn allocatable(&self) -> CpuSet {
        self.lock().map(|state| state.pool.allocatable()).unwrap_or_default()
    }

    /// Restricts these cgroups to the shared CPUs, skipping those with exclusive CPUs.
    fn apply_shared_cpus(&self, state: &CpuState, cgroups: &[String]) {
        let (shared, exclusive_cgroups) = (state.pool.shared(), BTreeSet::from_iter(state.exclusive_cgroups.values()));
        for cgroup in cgroups.iter().filter(|cgroup| !exclusive_cgroups.contains(cgroup)) {
            if let Err(error) = self.cgroups.set_cpus(cgroup, &shared)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(cgroup, %shared, %error, "failed to restrict a container to the shared CPUs");
            }
        }
    }

    fn lock(&self) -> Option<MutexGuard<'_, CpuState>> {
        self.state.as_ref().map(|state| state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_node_plan::resources::cpus::selection::CpuTopology;
    use xebec_node_plan::resources::devices::Hardware;

    use super::*;
    use crate::containerd::{ContainerOwner, TaskState};

    fn cpus(mount: &Path) -> CpuManager {
        let pool = CpuPool::new(CpuTopology::new("0-3".parse().unwrap(), Vec::new(), Vec::new()), &CpuSet::default());
        CpuManager::with_pool(Some(pool), Cgroups::at(mount))
    }

    #[test]
    fn exclusive_cpus_stay_exclusive_across_agent_restart() {
        let mount = tempfile::tempdir().unwrap();
        let file = |cgroup: &str| mount.path().join(format!("xebec/{cgroup}/cpuset.cpus"));
        let set = |cgroup: &str| std::fs::read_to_string(file(cgroup)).unwrap();
        for cgroup in ["podother/1", "podu/2"] {
            std::fs::create_dir_all(file(cgroup).parent().unwrap()).unwrap();
            std::fs::write(file(cgroup), "\n").unwrap();
        }
        let amounts = json!({"cpu": "2", "memory": "1Gi"});
        let container = json!({"name": "a", "resources": {"requests": amounts, "limits": amounts}});
        let spec: PodSpec = serde_json::from_value(json!({"containers": [container]})).unwrap();
        let before = cpus(mount.path());
        let exclusive = before.allocate("u", &spec, &spec.containers[0]).unwrap();
        before.place("u", "a", "/xebec/podu/2").unwrap();
        assert_eq!([set("podother/1"), set("podu/2")], ["0,3", "1-2"]);
        assert_eq!(before.limits("u", &spec.containers[0]).cpu_quota_us, None);

        let after = cpus(mount.path());
        let owner = Some(ContainerOwner { pod_uid: "u".to_owned(), container: "a".to_owned(), attempt: 0 });
        let hardware = Hardware { cpus: exclusive.clone(), ..Hardware::default() };
        after.restore(&ContainerInfo { id: "2".to_owned(), owner, hardware, state: TaskState::Running { pid: 1 } });
        assert_eq!(after.exclusive("u", "a"), exclusive);
        after.place("other", "b", "/xebec/podother/1").unwrap();
        assert_eq!(set("podother/1"), "0,3");
        std::fs::create_dir(mount.path().join("xebec/podother/kata_1")).unwrap();
        std::fs::write(file("podother/kata_1"), "\n").unwrap();
        after.place_sandbox("other");
        assert_eq!(set("podother/kata_1"), "0,3");
        after.release("u");
        assert_eq!(set("podother/1"), "0-3");
        assert!(after.place("other", "b", "/xebec/podother/3").is_err(), "the cgroup does not exist");
    }
}
