//! Control groups: where pods' are, what they use, whether the kernel killed for memory, and their removal.
//!
//! They lie as a kubelet's do, in every hierarchy of version 1 or in the one of version 2. The OCI runtime makes them.
//!
//! ```text
//! /<root>                             all pods: what the node can spare
//!   pod<uid>/<container>              of class Guaranteed
//!   burstable/pod<uid>/<container>    together they weigh what they request
//!   besteffort/pod<uid>/<container>   together they weigh as little as one would
//! ```
//!
//! A pod stays where its first container was made: agents of older releases have put all pods directly below the root. Statistics are read
//! from files: a tenth of the cost of asking containerd.

mod files;
mod limits;
mod repair;
mod usage;

use std::io;
use std::path::{Path, PathBuf};

use xebec_node_plan::cpus::CpuSet;
use xebec_node_plan::numa::NumaNodes;
use xebec_node_plan::resources::QosClass;

pub(crate) use files::fields;
pub use limits::PodLimits;
pub use usage::Usage;

/// The node's cgroups.
#[derive(Clone, Debug)]
pub struct Cgroups {
    mount: PathBuf,
    root: String,
    unified: bool,
    most: PodLimits,
}

impl Cgroups {
    /// Cgroups under `root`, such as `xebec`.
    pub fn new(root: &str) -> Cgroups {
        let mount = PathBuf::from("/sys/fs/cgroup");
        let unified = mount.join("cgroup.controllers").exists();
        Cgroups { mount, root: root.trim_matches('/').to_owned(), unified, most: PodLimits::default() }
    }

    /// The same where pods may take no more than this.
    #[must_use]
    pub fn with_most(self, most: PodLimits) -> Cgroups {
        Cgroups { most, ..self }
    }

    /// Whether they are of version 2.
    pub fn is_unified(&self) -> bool {
        self.unified
    }

    /// Cgroups that are directories, for tests.
    #[cfg(test)]
    pub(crate) fn at(mount: &Path) -> Cgroups {
        Cgroups { mount: mount.to_owned(), root: "xebec".to_owned(), unified: true, most: PodLimits::default() }
    }

    /// A pod's cgroup, from the root of the hierarchies.
    pub fn pod(&self, uid: &str) -> String {
        self.find(uid).unwrap_or_else(|| self.place(uid, QosClass::Guaranteed))
    }

    /// A container's cgroup, from the root of the hierarchies.
    pub fn container(&self, uid: &str, id: &str) -> String {
        Self::container_of(&self.pod(uid), id)
    }

    /// The same where the pod's cgroup is known.
    pub fn container_of(pod: &str, id: &str) -> String {
        format!("{pod}/{id}")
    }

    /// Where the cgroup of a new container belongs: beside others of its pod, if there are any, else to the pod's class.
    pub fn new_container(&self, uid: &str, class: QosClass, id: &str) -> String {
        Self::container_of(&self.pod_of_class(uid, class), id)
    }

    /// Where a pod's cgroup is, or belongs if it does not exist.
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

    /// The cgroup that pods of a class are in.
    fn class(&self, class: QosClass) -> String {
        format!("/{}{}", self.root, class.cgroup())
    }

    /// How many processes and threads a cgroup has.
    pub fn processes(&self, cgroup: &str) -> u64 {
        files::number(&self.path("pids", cgroup).join("pids.current")).unwrap_or(0)
    }

    /// How often the kernel killed a process of the cgroup because it needed more memory than it may use.
    pub fn oom_kills(&self, cgroup: &str) -> u64 {
        let file = if self.unified { "memory.events" } else { "memory.oom_control" };
        let [kills] = files::fields(&self.path("memory", cgroup).join(file), ["oom_kill"]);
        kills.unwrap_or(0)
    }

    /// The cgroups of all containers, from the root of the hierarchies.
    pub fn containers(&self) -> Vec<String> {
        self.pods().iter().flat_map(|uid| self.containers_of(uid)).collect()
    }

    /// The same of one pod. Runtimes with sandboxes name them as they like.
    pub fn containers_of(&self, uid: &str) -> Vec<String> {
        let pod = self.pod(uid);
        names_in(&self.path("cpuset", &pod)).into_iter().map(|name| format!("{pod}/{name}")).collect()
    }

    /// Says on which processors a cgroup's processes may run.
    pub fn set_cpus(&self, cgroup: &str, cpus: &CpuSet) -> io::Result<()> {
        self.set_list(cgroup, "cpuset.cpus", cpus)
    }

    /// Says on which NUMA nodes a cgroup's memory may be.
    pub fn set_memory_nodes(&self, cgroup: &str, nodes: NumaNodes) -> io::Result<()> {
        self.set_list(cgroup, "cpuset.mems", &nodes.list())
    }

    fn set_list(&self, cgroup: &str, name: &str, numbers: &CpuSet) -> io::Result<()> {
        let file = self.path("cpuset", cgroup).join(name);
        let is_so = std::fs::read_to_string(&file)?.parse().is_ok_and(|now: CpuSet| now == *numbers);
        if is_so { Ok(()) } else { std::fs::write(file, numbers.to_string()) }
    }

    /// Where the files of a cgroup are that have to do with this. Version 2 has one place for all.
    fn path(&self, hierarchy: &str, cgroup: &str) -> PathBuf {
        let hierarchy = if self.unified { self.mount.clone() } else { self.mount.join(hierarchy) };
        hierarchy.join(cgroup.trim_start_matches('/'))
    }

    /// Removes a pod's cgroup and what is left below it, in every hierarchy.
    pub fn remove_pod(&self, uid: &str) {
        for hierarchy in self.hierarchies() {
            for class in QosClass::ALL {
                remove(&hierarchy.join(self.place(uid, class).trim_start_matches('/')));
            }
        }
    }

    /// Removes the cgroups that pods are below, in every hierarchy; nothing may be in them any more.
    pub fn remove_root(&self) -> io::Result<()> {
        if self.root.is_empty() {
            return Ok(());
        }
        // Beside the hierarchies, nothing can be written, and then the kernel does not even say that nothing is there.
        self.classes().into_iter().rev().filter(|class| class.is_dir()).try_for_each(std::fs::remove_dir)
    }

    /// The uids of pods that have cgroups.
    pub fn pods(&self) -> Vec<String> {
        let mut uids: Vec<String> = self.classes().iter().flat_map(|class| pods_in(class)).collect();
        uids.sort();
        uids.dedup();
        uids
    }

    /// The directories that pods of each class are in, in every hierarchy. What is below another one comes after it.
    fn classes(&self) -> Vec<PathBuf> {
        let classes = QosClass::ALL.map(|class| self.class(class));
        let below = |hierarchy: PathBuf| classes.clone().map(|class| hierarchy.join(class.trim_start_matches('/')));
        self.hierarchies().into_iter().flat_map(below).collect()
    }

    /// Version 1 has a directory for each hierarchy, `systemd` and `unified` among them.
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

/// The cgroups in a cgroup.
fn names_in(directory: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let directories = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    directories.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// A cgroup is removed with `rmdir`, after those below it.
fn remove(directory: &Path) {
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    for entry in entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        remove(&entry.path());
    }
    if let Err(error) = std::fs::remove_dir(directory) {
        tracing::debug!(path = %directory.display(), %error, "a cgroup could not be removed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_lie_by_class_and_stay_where_they_began() {
        for unified in [true, false] {
            let mount = tempfile::tempdir().unwrap();
            let cgroups = Cgroups { unified, ..Cgroups::at(mount.path()) };
            let make = |uid: &str, class| {
                let container = cgroups.new_container(uid, class, "c");
                let paths = ["cpu", "cpuset", "memory"].map(|hierarchy| cgroups.path(hierarchy, &container));
                paths.iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
                container
            };
            // As agents of older releases have put all pods.
            std::fs::create_dir_all(cgroups.path("cpu", "xebec/podold")).unwrap();
            assert_eq!(make("old", QosClass::BestEffort), "/xebec/podold/c");
            assert_eq!(make("g", QosClass::Guaranteed), "/xebec/podg/c");
            assert_eq!(make("b", QosClass::Burstable), "/xebec/burstable/podb/c");
            assert_eq!(make("e", QosClass::BestEffort), "/xebec/besteffort/pode/c");
            assert_eq!(cgroups.container("e", "c"), "/xebec/besteffort/pode/c");
            assert_eq!(cgroups.pods(), ["b", "e", "g", "old"]);
            assert_eq!(cgroups.containers().len(), 4);

            assert!(cgroups.remove_root().is_err(), "there are pods");
            cgroups.pods().iter().for_each(|uid| cgroups.remove_pod(uid));
            assert_eq!(cgroups.pods(), Vec::<String>::new());
            cgroups.remove_root().unwrap();
            assert!(!cgroups.path("cpu", "xebec").exists());
        }
    }
}
