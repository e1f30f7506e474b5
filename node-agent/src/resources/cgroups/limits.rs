//! Sets cgroup limits for each pod, for each QoS class and for all pods together.

use std::collections::BTreeMap;

use xebec_node_plan::resources::eviction::thresholds::Observation;
use xebec_node_plan::resources::{CgroupLimits, QosClass, shares};

use super::files::{self, Setting};
use super::{Cgroups, pods_in};

/// Node-level limits that apply regardless of pod specs. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default)]
pub struct PodLimits {
    /// Maximum processes and threads per pod.
    pub processes_of_pod: Option<u64>,
    /// Maximum processes and threads of all pods together.
    pub processes: Option<u64>,
    /// Maximum bytes of memory of all pods together.
    pub memory: Option<u64>,
}

impl Cgroups {
    /// Sets the pod-level limits. The OCI runtime has already created the pod's cgroup, with the first container.
    pub fn limit_pod(&self, uid: &str, limits: &CgroupLimits) {
        let cgroup = self.pod(uid);
        let fits = limits.memory_bytes.is_none_or(|limit| self.fits(&cgroup, limit.unsigned_abs()));
        let settings = if self.unified { files::settings_v2(limits) } else { files::settings_v1(limits) };
        let settings = settings.into_iter().filter(|(_, file, _)| fits || *file != "memory.max");
        let processes = self.pod_limits.processes_of_pod.map(files::processes);
        settings.chain(processes).for_each(|setting| self.set(&cgroup, &setting));
    }

    /// Sets the pod-level huge page limits, in bytes by page size name.
    pub fn limit_huge_pages(&self, uid: &str, limits: &BTreeMap<String, i64>) {
        let suffix = if self.unified { "max" } else { "limit_in_bytes" };
        for (size, bytes) in limits {
            self.write(&self.pod(uid), "hugetlb", &format!("hugetlb.{size}.{suffix}"), &bytes.to_string());
        }
    }

    /// Sets a container's swap limit on cgroup v2. The OCI runtime cannot set it for a container without a memory
    /// limit.
    pub fn limit_swap(&self, cgroup: &str, limits: &CgroupLimits) {
        if self.unified {
            self.set(cgroup, &files::swap(limits));
        }
    }

    /// Sets the limits for all pods together and the CPU weights of the QoS classes. `requested` returns a pod's CPU
    /// request in millicores.
    pub fn limit_all(&self, requested: impl Fn(&str) -> i64) {
        let memory = self.pod_limits.memory.filter(|limit| self.fits(&self.root, *limit));
        let memory = memory.into_iter().flat_map(|limit| files::memory(self.unified, limit));
        let processes = self.pod_limits.processes.map(files::processes);
        memory.chain(processes).for_each(|setting| self.set(&self.root, &setting));
        self.set_qos_weights(requested);
    }

    /// Sets the CPU weights of the Burstable and BestEffort classes relative to Guaranteed pods.
    pub(crate) fn set_qos_weights(&self, requested: impl Fn(&str) -> i64) {
        let burstable = self.class(QosClass::Burstable);
        let uids = pods_in(&self.path("cpu", &burstable));
        let requested = uids.iter().map(|uid| requested(uid)).fold(0, i64::saturating_add);
        for (class, requested) in [(burstable, requested), (self.class(QosClass::BestEffort), 0)] {
            self.set(&class, &files::weight(self.unified, shares(requested)));
        }
    }

    /// Returns the total and remaining memory for all pods together, or `None` if it is unlimited.
    pub fn memory_room(&self) -> Option<Observation> {
        let limit = self.pod_limits.memory.filter(|_| !self.root.is_empty())?;
        Some(Observation { all: limit, left: limit.saturating_sub(self.usage(&self.root)?.unreclaimable_bytes()) })
    }

    /// Whether a cgroup's memory usage is within `limit`. A limit below the current usage would cause OOM kills. Usage
    /// is read only when the limit is lowered, because summing it over all pods is slow.
    pub(super) fn fits(&self, cgroup: &str, limit: u64) -> bool {
        let file = if self.unified { "memory.max" } else { "memory.limit_in_bytes" };
        let before = files::number(&self.path("memory", cgroup).join(file));
        before.is_some_and(|before| before <= limit)
            || self.usage(cgroup).is_none_or(|usage| usage.memory_bytes <= limit)
    }

    fn set(&self, cgroup: &str, (hierarchy, file, value): &Setting) {
        self.write(cgroup, hierarchy, file, value);
    }

    fn write(&self, cgroup: &str, hierarchy: &str, file: &str, value: &str) {
        if let Err(error) = std::fs::write(self.path(hierarchy, cgroup).join(file), value) {
            tracing::debug!(cgroup, file, value, %error, "failed to set a pod cgroup limit");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn make(mount: &Path, cgroups: &[&str]) {
        cgroups.iter().for_each(|cgroup| std::fs::create_dir_all(mount.join(cgroup)).unwrap());
    }

    fn read(mount: &Path, file: &str) -> String {
        std::fs::read_to_string(mount.join(file)).unwrap()
    }

    #[test]
    fn pod_memory_limit_is_not_lowered_below_usage() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["xebec/podu"]);
        let cgroups =
            Cgroups::at(mount.path()).with_limits(PodLimits { processes_of_pod: Some(100), ..PodLimits::default() });
        let limit = |bytes: i64| {
            cgroups.limit_pod("u", &CgroupLimits { memory_bytes: Some(bytes), ..CgroupLimits::default() });
            read(mount.path(), "xebec/podu/memory.max")
        };
        assert_eq!(limit(4096), "4096");
        std::fs::write(mount.path().join("xebec/podu/memory.current"), "3000\n").unwrap();
        assert_eq!([limit(2048), limit(3000)], ["4096", "3000"]);
        assert_eq!(read(mount.path(), "xebec/podu/pids.max"), "100");
        cgroups.limit_huge_pages("u", &BTreeMap::from([("2MB".to_owned(), 4 << 20)]));
        assert_eq!(read(mount.path(), "xebec/podu/hugetlb.2MB.max"), "4194304");
    }

    #[test]
    fn swap_limits_are_set_for_pods_and_containers() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["xebec/podu/1"]);
        let cgroups = Cgroups::at(mount.path());
        let swap = |cgroup: &str| read(mount.path(), &format!("xebec/{cgroup}/memory.swap.max"));
        cgroups.limit_pod("u", &CgroupLimits::default());
        assert_eq!(swap("podu"), "0");
        cgroups.limit_pod("u", &CgroupLimits { swap_bytes: 8192, ..CgroupLimits::default() });
        cgroups.limit_swap("/xebec/podu/1", &CgroupLimits { swap_bytes: 4096, ..CgroupLimits::default() });
        assert_eq!([swap("podu"), swap("podu/1")], ["8192", "4096"]);
    }

    #[test]
    fn root_cgroup_limits_all_pods() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["xebec"]);
        let limits = PodLimits { processes: Some(900), memory: Some(8192), ..PodLimits::default() };
        let apply = |limits: PodLimits| Cgroups::at(mount.path()).with_limits(limits).limit_all(|_| 0);
        apply(limits);
        assert_eq!(["xebec/pids.max", "xebec/memory.max"].map(|file| read(mount.path(), file)), ["900", "8192"]);
        std::fs::write(mount.path().join("xebec/memory.current"), "9000\n").unwrap();
        apply(PodLimits { memory: Some(4096), ..limits });
        assert_eq!(read(mount.path(), "xebec/memory.max"), "8192", "usage is above the new limit");
        apply(PodLimits { memory: Some(8500), ..limits });
        assert_eq!(read(mount.path(), "xebec/memory.max"), "8500", "raising a limit does not check usage");
        assert_eq!(
            Cgroups::at(mount.path()).with_limits(limits).memory_room(),
            Some(Observation { all: 8192, left: 0 })
        );
        assert_eq!(Cgroups::at(mount.path()).memory_room(), None);
    }

    #[test]
    fn v1_limits_memory_and_swap_together() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["memory/xebec", "pids/xebec"]);
        let limits = PodLimits { processes: Some(900), memory: Some(8192), ..PodLimits::default() };
        Cgroups { unified: false, ..Cgroups::at(mount.path()) }.with_limits(limits).limit_all(|_| 0);
        let files = ["pids/xebec/pids.max", "memory/xebec/memory.limit_in_bytes"];
        assert_eq!(files.map(|file| read(mount.path(), file)), ["900", "8192"]);
        assert_eq!(read(mount.path(), "memory/xebec/memory.memsw.limit_in_bytes"), "8192");
        make(mount.path(), &["memory/xebec/podu"]);
        let limits = CgroupLimits { memory_bytes: Some(4096), ..CgroupLimits::default() };
        Cgroups { unified: false, ..Cgroups::at(mount.path()) }.limit_pod("u", &limits);
        assert_eq!(read(mount.path(), "memory/xebec/podu/memory.memsw.limit_in_bytes"), "4096");
    }

    #[test]
    fn qos_weights_follow_cpu_requests_not_pod_count() {
        let requested = |uid: &str| if uid == "a" { 1000 } else { 500 };
        for (unified, hierarchy, file, expect) in
            [(true, "", "cpu.weight", ["59", "1"]), (false, "cpu/", "cpu.shares", ["1536", "2"])]
        {
            let mount = tempfile::tempdir().unwrap();
            let pods = ["burstable/poda", "burstable/podb", "besteffort/podc", "besteffort/podd", "pode"];
            let pods = pods.map(|pod| format!("{hierarchy}xebec/{pod}"));
            make(mount.path(), &pods.each_ref().map(String::as_str));
            Cgroups { unified, ..Cgroups::at(mount.path()) }.limit_all(requested);
            let weight = |class: &str| read(mount.path(), &format!("{hierarchy}xebec/{class}/{file}"));
            assert_eq!(["burstable", "besteffort"].map(weight), expect);
        }
    }
}
