//! Processors for single containers, under the CPU manager's static policy.
//!
//! Who gets which is decided in [`xebec_node_plan::cpus`]; here all others are kept off them, by their cgroups. What a container has is kept
//! with it by the container runtime, so the next agent knows from what runs.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_node_plan::cpus::{CpuSet, CpuShortage, Pool};
use xebec_node_plan::resources::{Limits, limits_in};

use crate::cgroups::Cgroups;
use crate::config::AgentConfig;
use crate::containerd::ContainerInfo;
use crate::facts::{SYSTEM, topology};

/// The node's processors.
pub struct Cpus {
    cgroups: Cgroups,
    /// Absent: all containers share all of them.
    state: Option<Mutex<State>>,
}

struct State {
    pool: Pool,
    /// The cgroups of containers that have some for themselves, by pod and name.
    apart: BTreeMap<(String, String), String>,
}

impl Cpus {
    /// Those of this machine.
    pub fn new(config: &AgentConfig, cgroups: Cgroups) -> Cpus {
        let pool = || Pool::new(topology(Path::new(SYSTEM)), &config.reserved_cpus).with_options(config.cpu_options);
        let pool = config.whole_cpus.then(pool);
        Cpus::of(pool, cgroups)
    }

    pub(crate) fn of(pool: Option<Pool>, cgroups: Cgroups) -> Cpus {
        Cpus { cgroups, state: pool.map(|pool| Mutex::new(State { pool, apart: BTreeMap::new() })) }
    }

    /// What another agent process gave to a container that is still there.
    pub fn take_up(&self, container: &ContainerInfo) {
        let Some((mut state, owner)) = self.lock().zip(container.owner.as_ref()) else { return };
        state.pool.take_up(&owner.pod_uid, &owner.container, &container.hardware.cpus);
        if !container.hardware.cpus.is_empty() {
            let cgroup = self.cgroups.container(&owner.pod_uid, &container.id);
            state.apart.insert((owner.pod_uid.clone(), owner.container.clone()), cgroup);
        }
    }

    /// Refuses a pod that could never have processors for itself here as it asks for them.
    pub fn check(&self, spec: &PodSpec) -> Result<(), CpuShortage> {
        self.lock().map_or(Ok(()), |state| state.pool.check(spec))
    }

    /// Gives a container that is about to start processors for itself, if it is to have some. Others have left them when this returns.
    pub fn give(&self, uid: &str, spec: &PodSpec, container: &Container) -> Result<CpuSet, CpuShortage> {
        self.change(|pool| pool.map_or_else(|| Ok(CpuSet::default()), |pool| pool.give(uid, spec, container)))
    }

    /// Lets somebody say who has which; `None`: all containers share all of them. Others have left them when this returns.
    pub fn change<T>(&self, change: impl FnOnce(Option<&mut Pool>) -> T) -> T {
        let Some(mut state) = self.lock() else { return change(None) };
        let before = state.pool.shared();
        let changed = change(Some(&mut state.pool));
        if state.pool.shared() != before {
            self.keep_off(&state, &self.cgroups.containers());
        }
        changed
    }

    /// Puts a container that was made and does not run yet where it belongs.
    pub fn place(&self, uid: &str, container: &str, cgroup: &str) -> io::Result<()> {
        let Some(mut state) = self.lock() else { return Ok(()) };
        let own = state.pool.own(uid, container).cloned();
        if own.is_some() {
            state.apart.insert((uid.to_owned(), container.to_owned()), cgroup.to_owned());
        }
        self.cgroups.set_cpus(cgroup, &own.unwrap_or_else(|| state.pool.shared()))
    }

    /// The same for one in a sandbox of its runtime. None has processors for itself there.
    pub fn place_sandbox(&self, uid: &str) {
        if let Some(state) = self.lock() {
            self.keep_off(&state, &self.cgroups.containers_of(uid));
        }
    }

    /// Takes back what a pod has. Its containers are gone.
    pub fn release(&self, uid: &str) {
        let Some(mut state) = self.lock() else { return };
        state.apart.retain(|(pod, _), _| pod != uid);
        if state.pool.release(uid) {
            self.keep_off(&state, &self.cgroups.containers());
        }
    }

    /// A container's limits. Who has processors for itself is not held up on them.
    pub fn limits(&self, uid: &str, container: &Container) -> Limits {
        self.limits_in(uid, &PodSpec::default(), container)
    }

    /// The same in a pod that may have limits as a whole.
    pub fn limits_in(&self, uid: &str, spec: &PodSpec, container: &Container) -> Limits {
        let limits = limits_in(spec, container);
        if self.own(uid, &container.name).is_empty() { limits } else { Limits { cpu_quota_us: None, ..limits } }
    }

    /// What a container has for itself.
    pub fn own(&self, uid: &str, container: &str) -> CpuSet {
        self.lock().and_then(|state| state.pool.own(uid, container).cloned()).unwrap_or_default()
    }

    /// Those that single containers may have, whether some have them or not.
    pub fn allocatable(&self) -> CpuSet {
        self.lock().map(|state| state.pool.allocatable()).unwrap_or_default()
    }

    /// Has these containers run on what is left, but for those that have some for themselves.
    fn keep_off(&self, state: &State, cgroups: &[String]) {
        let (shared, apart) = (state.pool.shared(), BTreeSet::from_iter(state.apart.values()));
        for cgroup in cgroups.iter().filter(|cgroup| !apart.contains(cgroup)) {
            if let Err(error) = self.cgroups.set_cpus(cgroup, &shared)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(cgroup, %shared, %error, "a container cannot be kept off others' CPUs");
            }
        }
    }

    fn lock(&self) -> Option<MutexGuard<'_, State>> {
        self.state.as_ref().map(|state| state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_node_plan::cpus::choice::Topology;
    use xebec_node_plan::devices::Hardware;

    use super::*;
    use crate::containerd::{Owner, TaskState};

    fn cpus(mount: &Path) -> Cpus {
        let pool = Pool::new(Topology::new("0-3".parse().unwrap(), Vec::new(), Vec::new()), &CpuSet::default());
        Cpus::of(Some(pool), Cgroups::at(mount))
    }

    #[test]
    fn others_are_kept_off_whoever_runs_the_node() {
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
        let own = before.give("u", &spec, &spec.containers[0]).unwrap();
        before.place("u", "a", "/xebec/podu/2").unwrap();
        assert_eq!([set("podother/1"), set("podu/2")], ["0,3", "1-2"]);
        assert_eq!(before.limits("u", &spec.containers[0]).cpu_quota_us, None);

        let after = cpus(mount.path());
        let owner = Some(Owner { pod_uid: "u".to_owned(), container: "a".to_owned(), attempt: 0 });
        let hardware = Hardware { cpus: own.clone(), ..Hardware::default() };
        after.take_up(&ContainerInfo { id: "2".to_owned(), owner, hardware, state: TaskState::Running { pid: 1 } });
        assert_eq!(after.own("u", "a"), own);
        after.place("other", "b", "/xebec/podother/1").unwrap();
        assert_eq!(set("podother/1"), "0,3");
        std::fs::create_dir(mount.path().join("xebec/podother/kata_1")).unwrap();
        std::fs::write(file("podother/kata_1"), "\n").unwrap();
        after.place_sandbox("other");
        assert_eq!(set("podother/kata_1"), "0,3");
        after.release("u");
        assert_eq!(set("podother/1"), "0-3");
        assert!(after.place("other", "b", "/xebec/podother/3").is_err(), "there is no such cgroup");
    }
}
