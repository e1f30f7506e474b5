//! What pods may take: each of them, those of a class, and all together.

use std::collections::BTreeMap;

use xebec_node_plan::eviction::thresholds::Room;
use xebec_node_plan::resources::{Limits, QosClass, shares};

use super::files::{self, Setting};
use super::{Cgroups, pods_in};

/// What pods may take, whatever they ask for; absent: as much as there is.
#[derive(Clone, Copy, Debug, Default)]
pub struct PodLimits {
    /// Processes and threads of one pod.
    pub processes_of_pod: Option<u64>,
    /// The same of all pods together.
    pub processes: Option<u64>,
    /// Bytes of memory of all pods together.
    pub memory: Option<u64>,
}

impl Cgroups {
    /// Sets what a pod's containers may use together. The OCI runtime has made the pod's cgroup with the first of them.
    pub fn limit_pod(&self, uid: &str, limits: &Limits) {
        let cgroup = self.pod(uid);
        let fits = limits.memory_bytes.is_none_or(|limit| self.fits(&cgroup, limit.unsigned_abs()));
        let settings = if self.unified { files::settings_v2(limits) } else { files::settings_v1(limits) };
        let settings = settings.into_iter().filter(|(_, file, _)| fits || *file != "memory.max");
        let processes = self.most.processes_of_pod.map(files::processes);
        settings.chain(processes).for_each(|setting| self.set(&cgroup, &setting));
    }

    /// Sets the bytes that a pod's containers may have together in huge pages, by the names of their sizes.
    pub fn limit_huge_pages(&self, uid: &str, limits: &BTreeMap<String, i64>) {
        let ending = if self.unified { "max" } else { "limit_in_bytes" };
        for (size, bytes) in limits {
            self.write(&self.pod(uid), "hugetlb", &format!("hugetlb.{size}.{ending}"), &bytes.to_string());
        }
    }

    /// Sets how much a container may swap, where cgroups are of version 2. The OCI runtime cannot say it of one whose memory has no limit.
    pub fn limit_swap(&self, cgroup: &str, limits: &Limits) {
        if self.unified {
            self.set(cgroup, &files::swap(limits));
        }
    }

    /// Sets what all pods may take together, and what their classes weigh: `requested` tells the thousandths of a core that a pod requests.
    pub fn limit_all(&self, requested: impl Fn(&str) -> i64) {
        let memory = self.most.memory.filter(|limit| self.fits(&self.root, *limit));
        let memory = memory.into_iter().flat_map(|limit| files::memory(self.unified, limit));
        let processes = self.most.processes.map(files::processes);
        memory.chain(processes).for_each(|setting| self.set(&self.root, &setting));
        self.weigh_classes(requested);
    }

    /// Sets what the classes weigh against Guaranteed pods.
    pub(crate) fn weigh_classes(&self, requested: impl Fn(&str) -> i64) {
        let burstable = self.class(QosClass::Burstable);
        let uids = pods_in(&self.path("cpu", &burstable));
        let requested = uids.iter().map(|uid| requested(uid)).fold(0, i64::saturating_add);
        for (class, requested) in [(burstable, requested), (self.class(QosClass::BestEffort), 0)] {
            self.set(&class, &files::weight(self.unified, shares(requested)));
        }
    }

    /// What there is of memory for all pods together, and is left; absent if nothing limits them.
    pub fn memory_room(&self) -> Option<Room> {
        let all = self.most.memory.filter(|_| !self.root.is_empty())?;
        Some(Room { all, left: all.saturating_sub(self.usage(&self.root)?.memory_bytes) })
    }

    /// Whether a cgroup uses no more memory than this. With a limit below what is in use, the kernel would end some of it. What is used is
    /// added up only for a limit that is lower than before: of all pods, that takes long.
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
            tracing::debug!(cgroup, file, value, %error, "a limit of pods could not be set");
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
    fn a_pod_is_limited_unless_the_kernel_would_end_it_for_that() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["xebec/podu"]);
        let cgroups =
            Cgroups::at(mount.path()).with_most(PodLimits { processes_of_pod: Some(100), ..PodLimits::default() });
        let limit = |bytes: i64| {
            cgroups.limit_pod("u", &Limits { memory_bytes: Some(bytes), ..Limits::default() });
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
    fn pods_and_containers_swap_what_they_may() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["xebec/podu/1"]);
        let cgroups = Cgroups::at(mount.path());
        let swap = |cgroup: &str| read(mount.path(), &format!("xebec/{cgroup}/memory.swap.max"));
        cgroups.limit_pod("u", &Limits::default());
        assert_eq!(swap("podu"), "0");
        cgroups.limit_pod("u", &Limits { swap_bytes: 8192, ..Limits::default() });
        cgroups.limit_swap("/xebec/podu/1", &Limits { swap_bytes: 4096, ..Limits::default() });
        assert_eq!([swap("podu"), swap("podu/1")], ["8192", "4096"]);
    }

    #[test]
    fn all_pods_together_leave_the_node_what_it_needs() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["xebec"]);
        let most = PodLimits { processes: Some(900), memory: Some(8192), ..PodLimits::default() };
        let limited = |most: PodLimits| Cgroups::at(mount.path()).with_most(most).limit_all(|_| 0);
        limited(most);
        assert_eq!(["xebec/pids.max", "xebec/memory.max"].map(|file| read(mount.path(), file)), ["900", "8192"]);
        std::fs::write(mount.path().join("xebec/memory.current"), "9000\n").unwrap();
        limited(PodLimits { memory: Some(4096), ..most });
        assert_eq!(read(mount.path(), "xebec/memory.max"), "8192", "they use more");
        limited(PodLimits { memory: Some(8500), ..most });
        assert_eq!(read(mount.path(), "xebec/memory.max"), "8500", "nobody has to look what they use");
        assert_eq!(Cgroups::at(mount.path()).with_most(most).memory_room(), Some(Room { all: 8192, left: 0 }));
        assert_eq!(Cgroups::at(mount.path()).memory_room(), None);
    }

    #[test]
    fn version_1_limits_memory_and_swap_together() {
        let mount = tempfile::tempdir().unwrap();
        make(mount.path(), &["memory/xebec", "pids/xebec"]);
        let most = PodLimits { processes: Some(900), memory: Some(8192), ..PodLimits::default() };
        Cgroups { unified: false, ..Cgroups::at(mount.path()) }.with_most(most).limit_all(|_| 0);
        let files = ["pids/xebec/pids.max", "memory/xebec/memory.limit_in_bytes"];
        assert_eq!(files.map(|file| read(mount.path(), file)), ["900", "8192"]);
        assert_eq!(read(mount.path(), "memory/xebec/memory.memsw.limit_in_bytes"), "8192");
        make(mount.path(), &["memory/xebec/podu"]);
        let limits = Limits { memory_bytes: Some(4096), ..Limits::default() };
        Cgroups { unified: false, ..Cgroups::at(mount.path()) }.limit_pod("u", &limits);
        assert_eq!(read(mount.path(), "memory/xebec/podu/memory.memsw.limit_in_bytes"), "4096");
    }

    #[test]
    fn classes_weigh_what_their_pods_request_however_many_there_are() {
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
