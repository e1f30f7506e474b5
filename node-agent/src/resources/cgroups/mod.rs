//! Pod cgroups: paths, usage, OOM kill counts and removal.
//!
//! The layout follows the kubelet's, in every cgroup v1 hierarchy or in the single v2 hierarchy. The OCI runtime
//! creates the cgroups.
//!
//! ```text
//! /<root>                             all pods: limited to node allocatable
//!   pod<uid>/<container>              Guaranteed pods
//!   burstable/pod<uid>/<container>    CPU weight is the sum of their requests
//!   besteffort/pod<uid>/<container>   minimum CPU weight for all together
//! ```
//!
//! A pod stays where its first container was created, because older agent releases put all pods directly below the
//! root. Statistics are read from files, at a tenth of the cost of querying containerd.

mod files;
mod freezer;
mod limits;
mod repair;
mod usage;

use std::io;
use std::path::{Path, PathBuf};

pub(crate) use files::fields;
pub use limits::PodLimits;
pub use usage::Usage;
use xebec_node_plan::resources::QosClass;
use xebec_node_plan::resources::cpus::CpuSet;
use xebec_node_plan::resources::numa_nodes::NumaNodes;

/// The node's cgroups.
#[derive(Clone, Debug)]
pub struct Cgroups {
    mount: PathBuf,
    root: String,
    unified: bool,
    pod_limits: PodLimits,
    freezes: freezer::Freezes,
}

impl Cgroups {
    /// Cgroups under `root`, such as `xebec`.
    pub fn new(root: &str) -> Cgroups {
        let mount = PathBuf::from("/sys/fs/cgroup");
        let unified = mount.join("cgroup.controllers").exists();
        Cgroups {
            mount,
            root: root.trim_matches('/').to_owned(),
            unified,
            pod_limits: PodLimits::default(),
            freezes: freezer::Freezes::default(),
        }
    }

    /// Sets the limits that apply to pods.
    #[must_use]
    pub fn with_limits(self, pod_limits: PodLimits) -> Cgroups {
        Cgroups { pod_limits, ..self }
    }

    /// Whether the node uses cgroup v2.
    pub fn is_unified(&self) -> bool {
        self.unified
    }

    /// Uses plain directories as cgroups, for tests.
    #[cfg(test)]
    pub(crate) fn at(mount: &Path) -> Cgroups {
        Cgroups {
            mount: mount.to_owned(),
            root: "xebec".to_owned(),
            unified: true,
            pod_limits: PodLimits::default(),
            freezes: freezer::Freezes::default(),
        }
    }

    /// Returns a pod's cgroup path, relative to the hierarchy root.
    pub fn pod(&self, uid: &str) -> String {
        self.find(uid).unwrap_or_else(|| self.place(uid, QosClass::Guaranteed))
    }

    /// Returns a container's cgroup path, relative to the hierarchy root.
    pub fn container(&self, uid: &str, id: &str) -> String {
        Self::container_of(&self.pod(uid), id)
    }

    /// Returns a container's cgroup path, given that of its pod.
    pub fn container_of(pod: &str, id: &str) -> String {
        format!("{pod}/{id}")
    }

    /// Returns the cgroup path for a new container: in the pod's existing cgroup, or else under the pod's QoS class.
    pub fn new_container(&self, uid: &str, class: QosClass, id: &str) -> String {
        Self::container_of(&self.pod_of_class(uid, class), id)
    }

    /// Returns a pod's existing cgroup path, or the path for its QoS class if it has none.
    pub(crate) fn pod_of_class(&self, uid: &str, class: QosClass) -> String {
        self.find(uid).unwrap_or_else(|| self.place(uid, class))
    }

    fn find(&self, uid: &str) -> Option<String> {
        let mut places = QosClass::ALL.into_iter().map(|class| self.place(uid, class));
        places.find(|place| self.path("cpu", place).is_dir())
    }

    fn place(&self, uid: &str, class: QosClass) -> String {
        format!("{}/pod{uid}", self.class(class))
    }

    /// Returns the parent cgroup of the pods of a QoS class.
    fn class(&self, class: QosClass) -> String {
        format!("/{}{}", self.root, class.cgroup())
    }

    /// Returns the number of processes and threads in a cgroup.
    pub fn processes(&self, cgroup: &str) -> u64 {
        files::number(&self.path("pids", cgroup).join("pids.current")).unwrap_or(0)
    }

    /// Returns the number of OOM kills in a cgroup.
    pub fn oom_kills(&self, cgroup: &str) -> u64 {
        let file = if self.unified { "memory.events" } else { "memory.oom_control" };
        let [kills] = files::fields(&self.path("memory", cgroup).join(file), ["oom_kill"]);
        kills.unwrap_or(0)
    }

    /// Returns the cgroup paths of all containers, relative to the hierarchy root.
    pub fn containers(&self) -> Vec<String> {
        self.pods().iter().flat_map(|uid| self.containers_of(uid)).collect()
    }

    /// Returns the container cgroups of one pod. Sandboxed runtimes choose their own names for them.
    pub fn containers_of(&self, uid: &str) -> Vec<String> {
        let pod = self.pod(uid);
        names_in(&self.path("cpuset", &pod)).into_iter().map(|name| format!("{pod}/{name}")).collect()
    }

    /// Sets the CPUs on which a cgroup's processes may run.
    pub fn set_cpus(&self, cgroup: &str, cpus: &CpuSet) -> io::Result<()> {
        self.set_list(cgroup, "cpuset.cpus", cpus)
    }

    /// Sets the NUMA nodes from which a cgroup may allocate memory.
    pub fn set_memory_nodes(&self, cgroup: &str, nodes: NumaNodes) -> io::Result<()> {
        self.set_list(cgroup, "cpuset.mems", &nodes.list())
    }

    fn set_list(&self, cgroup: &str, name: &str, numbers: &CpuSet) -> io::Result<()> {
        let file = self.path("cpuset", cgroup).join(name);
        let is_unchanged = std::fs::read_to_string(&file)?.parse().is_ok_and(|current: CpuSet| current == *numbers);
        if is_unchanged { Ok(()) } else { std::fs::write(file, numbers.to_string()) }
    }

    /// Returns a cgroup's directory in the given v1 hierarchy. cgroup v2 has one directory for all controllers.
    fn path(&self, hierarchy: &str, cgroup: &str) -> PathBuf {
        let hierarchy = if self.unified { self.mount.clone() } else { self.mount.join(hierarchy) };
        hierarchy.join(cgroup.trim_start_matches('/'))
    }

    /// Removes a pod's cgroup and its remaining children from every hierarchy.
    pub fn remove_pod(&self, uid: &str) {
        for hierarchy in self.hierarchies() {
            for class in QosClass::ALL {
                remove(&hierarchy.join(self.place(uid, class).trim_start_matches('/')));
            }
        }
    }

    /// Removes the root and QoS cgroups from every hierarchy. They must be empty.
    pub fn remove_root(&self) -> io::Result<()> {
        if self.root.is_empty() {
            return Ok(());
        }
        // Skip missing directories: outside the hierarchies the mount is read-only, so `rmdir` does not return ENOENT
        // there.
        self.classes().into_iter().rev().filter(|class| class.is_dir()).try_for_each(std::fs::remove_dir)
    }

    /// Returns the UIDs of the pods that have a cgroup.
    pub fn pods(&self) -> Vec<String> {
        let mut uids: Vec<String> = self.classes().iter().flat_map(|class| pods_in(class)).collect();
        uids.sort();
        uids.dedup();
        uids
    }

    /// Returns the QoS class directories of every hierarchy, parents before children.
    fn classes(&self) -> Vec<PathBuf> {
        let classes = QosClass::ALL.map(|class| self.class(class));
        let class_dirs =
            |hierarchy: PathBuf| classes.clone().map(|class| hierarchy.join(class.trim_start_matches('/')));
        self.hierarchies().into_iter().flat_map(class_dirs).collect()
    }

    /// cgroup v1 has a directory for each hierarchy, including `systemd` and `unified`.
    fn hierarchies(&self) -> Vec<PathBuf> {
        if self.unified {
            return vec![self.mount.clone()];
        }
        let Ok(entries) = std::fs::read_dir(&self.mount) else { return Vec::new() };
        entries
            .flatten()
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
            .map(|entry| entry.path())
            .collect()
    }
}

fn pods_in(directory: &Path) -> Vec<String> {
    names_in(directory).iter().filter_map(|name| name.strip_prefix("pod").map(str::to_owned)).collect()
}

/// Returns the names of a cgroup's children.
fn names_in(directory: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let directories = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    directories.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Removes a cgroup with `rmdir`, children first.
fn remove(directory: &Path) {
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    for entry in entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        remove(&entry.path());
    }
    if let Err(error) = std::fs::remove_dir(directory) {
        tracing::debug!(path = %directory.display(), %error, "failed to remove a cgroup");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_placed_by_qos_class_unless_cgroup_exists() {
        for unified in [true, false] {
            let mount = tempfile::tempdir().unwrap();
            let cgroups = Cgroups { unified, ..Cgroups::at(mount.path()) };
            let create_pod_cgroup = |uid: &str, class| {
                let container = cgroups.new_container(uid, class, "c");
                let paths = ["cpu", "cpuset", "memory"].map(|hierarchy| cgroups.path(hierarchy, &container));
                paths.iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
                container
            };
            // Older agent releases put all pods directly below the root.
            std::fs::create_dir_all(cgroups.path("cpu", "xebec/podold")).unwrap();
            assert_eq!(create_pod_cgroup("old", QosClass::BestEffort), "/xebec/podold/c");
            assert_eq!(create_pod_cgroup("g", QosClass::Guaranteed), "/xebec/podg/c");
            assert_eq!(create_pod_cgroup("b", QosClass::Burstable), "/xebec/burstable/podb/c");
            assert_eq!(create_pod_cgroup("e", QosClass::BestEffort), "/xebec/besteffort/pode/c");
            assert_eq!(cgroups.container("e", "c"), "/xebec/besteffort/pode/c");
            assert_eq!(cgroups.pods(), ["b", "e", "g", "old"]);
            assert_eq!(cgroups.containers().len(), 4);

            assert!(cgroups.remove_root().is_err(), "pod cgroups still exist");
            cgroups.pods().iter().for_each(|uid| cgroups.remove_pod(uid));
            assert_eq!(cgroups.pods(), Vec::<String>::new());
            cgroups.remove_root().unwrap();
            assert!(!cgroups.path("cpu", "xebec").exists());
        }
    }
}
