//! Compares cgroups with what the agent set, and restores settings that another process changed or removed.
//!
//! The check itself only reads. Files that this kernel lacks are skipped.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use xebec_node_plan::resources::{CgroupLimits, QosClass};

use super::{Cgroups, files};
use crate::linux::drift::Drift;

/// The kernel rounds memory limits down to whole pages; this is the largest page size.
const LARGEST_PAGE: u64 = 64 << 10;
/// The v1 hierarchies in which OCI runtimes put every container.
const HIERARCHIES: [&str; 9] = ["blkio", "cpu", "cpuacct", "cpuset", "devices", "freezer", "hugetlb", "memory", "pids"];
/// The v2 controllers that the agent uses.
const CONTROLLERS: [&str; 6] = ["cpu", "cpuset", "hugetlb", "io", "memory", "pids"];
/// Processes may fork while they are moved; their children are found by the next pass.
const PASSES: usize = 3;

/// Hierarchy, file and value.
type Setting<'a> = (&'a str, &'a str, String);

impl Cgroups {
    /// Restores the limits of all pods together.
    pub(crate) fn restore_root(&self) -> Vec<Drift> {
        let memory = self.pod_limits.memory.into_iter().flat_map(|limit| files::memory(self.unified, limit));
        let settings: Vec<Setting<'_>> = memory.chain(self.pod_limits.processes.map(files::processes)).collect();
        self.restore(&self.class(QosClass::Guaranteed), &settings)
    }

    /// Whether the root cgroup of all pods exists. The OCI runtime creates it with the first container.
    pub(crate) fn has_root(&self) -> bool {
        !self.root.is_empty() && self.path("cpu", &self.root).is_dir()
    }

    /// Restores what [`Cgroups::limit_pod`] and [`Cgroups::limit_huge_pages`] set.
    pub(crate) fn restore_pod(
        &self,
        cgroup: &str,
        limits: &CgroupLimits,
        huge_pages: &BTreeMap<String, i64>,
    ) -> Vec<Drift> {
        let suffix = if self.unified { "max" } else { "limit_in_bytes" };
        let pages: Vec<(String, i64)> =
            huge_pages.iter().map(|(size, bytes)| (format!("hugetlb.{size}.{suffix}"), *bytes)).collect();
        let mut settings: Vec<Setting<'_>> = self.settings(limits);
        settings.extend(self.pod_limits.processes_of_pod.map(files::processes));
        settings.extend(pages.iter().map(|(file, bytes)| ("hugetlb", file.as_str(), bytes.to_string())));
        self.restore(cgroup, &settings)
    }

    /// Restores the limits that the OCI runtime gave a container. `may_swap` is whether the node allows pods to swap.
    pub(crate) fn restore_container(&self, cgroup: &str, limits: &CgroupLimits, may_swap: bool) -> Vec<Drift> {
        let mut settings = self.settings(limits);
        // Runtimes and their releases convert shares to weights differently, and the weight only matters within the
        // pod.
        settings.retain(|(_, file, _)| *file != "cpu.weight");
        settings.retain(|(_, file, _)| *file != "memory.swap.max" || may_swap || limits.memory_bytes.is_some());
        self.restore(cgroup, &settings)
    }

    /// The CPUs and NUMA nodes of a cgroup, as the kernel lists them.
    pub(crate) fn cpuset(&self, cgroup: &str) -> [String; 2] {
        ["cpuset.cpus", "cpuset.mems"].map(|file| read(&self.path("cpuset", cgroup).join(file)).unwrap_or_default())
    }

    fn settings(&self, limits: &CgroupLimits) -> Vec<files::Setting> {
        if self.unified { files::settings_v2(limits) } else { files::settings_v1(limits) }
    }

    fn restore(&self, cgroup: &str, settings: &[Setting<'_>]) -> Vec<Drift> {
        let changed = settings.iter().filter_map(|setting| Some((setting, self.changed_value(cgroup, setting)?)));
        let changed: Vec<(&Setting<'_>, String)> = changed.collect();
        // If a file is written twice, the last result is reported.
        let mut drifts = BTreeMap::new();
        for (setting, found) in changed {
            let (_, file, value) = setting;
            let found = format!("{file} of cgroup {cgroup} was {found} instead of {value}");
            drifts.insert(*file, Drift::new(found, self.write_back(cgroup, setting)));
        }
        drifts.into_values().collect()
    }

    /// Returns the file's content if it differs from the setting.
    fn changed_value(&self, cgroup: &str, (hierarchy, file, value): &Setting<'_>) -> Option<String> {
        let directory = self.path(hierarchy, cgroup);
        match read(&directory.join(file)) {
            Ok(found) => (!is_same(file, value, &found)).then_some(found),
            Err(_) if self.unified && self.is_disabled(&directory, hierarchy) => Some("disabled".to_owned()),
            Err(_) => None,
        }
    }

    /// Whether a v2 cgroup lacks a controller that the machine has.
    fn is_disabled(&self, directory: &Path, controller: &str) -> bool {
        let has = |directory: &Path| {
            let listed = read(&directory.join("cgroup.controllers")).ok()?;
            Some(listed.split(' ').any(|listed_name| listed_name == controller))
        };
        has(directory) == Some(false) && has(&self.mount) == Some(true)
    }

    fn write_back(&self, cgroup: &str, (hierarchy, file, value): &Setting<'_>) -> io::Result<()> {
        let path = self.path(hierarchy, cgroup).join(file);
        if !path.exists() {
            self.create(hierarchy, cgroup)?;
        }
        if *file == "memory.max" && value.parse().is_ok_and(|limit| !self.fits(cgroup, limit)) {
            return Err(io::Error::other("memory usage is above the limit, so restoring it would cause an OOM kill"));
        }
        fs::write(path, value)
    }

    /// Returns the hierarchies in which a process is outside its container's cgroup. A privileged container may move
    /// itself, so it is reported only if its cgroup was removed.
    pub(crate) fn misplaced(&self, cgroup: &str, pid: u32, is_privileged: bool) -> Vec<&'static str> {
        let id = cgroup.rsplit('/').next().unwrap_or_default();
        let memberships = read(Path::new(&format!("/proc/{pid}/cgroup"))).unwrap_or_default();
        let outside = memberships.lines().filter(|line| !line.contains(id));
        let hierarchies = outside.filter_map(|line| match line.split(':').nth(1)? {
            "" => self.unified.then_some("unified"),
            _ if self.unified => None,
            controllers => {
                HIERARCHIES.into_iter().find(|name| controllers.split(',').any(|listed_name| listed_name == *name))
            }
        });
        let is_relevant =
            |name: &&str| self.path(name, "").is_dir() && !(is_privileged && self.path(name, cgroup).is_dir());
        hierarchies.filter(is_relevant).collect()
    }

    /// Moves a container's processes back into its cgroup, recreating the cgroup if it was removed. `pid` is the
    /// container's init process.
    pub(crate) fn restore_members(&self, cgroup: &str, pid: u32, hierarchies: &[&'static str]) -> Vec<Drift> {
        let has_devices = |name: &&str| ["unified", "devices"].contains(name);
        let lost_devices =
            hierarchies.iter().copied().filter(has_devices).any(|name| !self.path(name, cgroup).is_dir());
        let moved = hierarchies.iter().try_for_each(|hierarchy| self.move_members(hierarchy, cgroup, pid));
        let found = format!("the processes of cgroup {cgroup} were outside it ({})", hierarchies.join(", "));
        let devices = lost_devices.then(|| {
            let found = format!("the device restrictions of cgroup {cgroup} were removed");
            Drift::new(found, Err("only the OCI runtime can set them: restart the container"))
        });
        std::iter::once(Drift::new(found, moved)).chain(devices).collect()
    }

    fn move_members(&self, hierarchy: &str, cgroup: &str, init_pid: u32) -> io::Result<()> {
        self.create(hierarchy, cgroup)?;
        let members = self.path(hierarchy, cgroup).join("cgroup.procs");
        fs::write(&members, init_pid.to_string())?;
        for _ in 0..PASSES {
            let mut outside = processes_in_mount_namespace(init_pid)?;
            outside.retain(|pid| self.misplaced(cgroup, *pid, false).contains(&hierarchy));
            outside.into_iter().try_for_each(|pid| add_member(&members, pid))?;
        }
        Ok(())
    }

    /// Creates a cgroup and its ancestors, as an OCI runtime does.
    fn create(&self, hierarchy: &str, cgroup: &str) -> io::Result<()> {
        let mut parent = self.path(hierarchy, "");
        for name in cgroup.split('/').filter(|name| !name.is_empty()) {
            let child = parent.join(name);
            match fs::create_dir(&child) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                _ if self.unified => enable_controllers(&parent)?,
                _ if hierarchy == "cpuset" => inherit_cpuset(&parent, &child)?,
                _ => {}
            }
            parent = child;
        }
        Ok(())
    }
}

/// Ignores a process that has already exited.
fn add_member(members: &Path, pid: u32) -> io::Result<()> {
    match fs::write(members, pid.to_string()) {
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(()),
        written => written,
    }
}

fn enable_controllers(parent: &Path) -> io::Result<()> {
    let available = read(&parent.join("cgroup.controllers"))?;
    let wanted = available.split(' ').filter(|name| CONTROLLERS.contains(name));
    fs::write(parent.join("cgroup.subtree_control"), wanted.map(|name| format!("+{name} ")).collect::<String>())
}

/// In cgroup v1, a cpuset without CPUs or memory nodes accepts no processes.
fn inherit_cpuset(parent: &Path, child: &Path) -> io::Result<()> {
    for file in ["cpuset.cpus", "cpuset.mems"] {
        if read(&child.join(file))?.is_empty() {
            fs::write(child.join(file), read(&parent.join(file))?)?;
        }
    }
    Ok(())
}

/// Returns the processes in the mount namespace of `pid`. Each container has its own namespace.
fn processes_in_mount_namespace(pid: u32) -> io::Result<Vec<u32>> {
    let namespace = |pid: u32| -> io::Result<PathBuf> { fs::read_link(format!("/proc/{pid}/ns/mnt")) };
    let target_namespace = namespace(pid)?;
    let pids = fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Ok(pids
        .filter(|other| namespace(*other).is_ok_and(|other_namespace| other_namespace == target_namespace))
        .collect())
}

fn read(path: &Path) -> io::Result<String> {
    fs::read_to_string(path).map(|text| text.trim().to_owned())
}

/// Whether `found` is what the kernel reports after `wanted` was written to the file.
fn is_same(file: &str, wanted: &str, found: &str) -> bool {
    let is_bytes = file.starts_with("memory.") || file.starts_with("hugetlb.");
    match (wanted.parse::<u64>(), found.parse::<u64>()) {
        (Ok(wanted), Ok(found)) if is_bytes => found <= wanted && wanted - found < LARGEST_PAGE,
        // cgroup v1 reports "no limit" as the maximum number of pages.
        (Err(_), Ok(found)) if is_bytes && wanted == "-1" => found > 1 << 62,
        _ => wanted == found,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_rounding_is_not_drift() {
        assert!(is_same("memory.max", "100000000", "99999744"));
        assert!(is_same("memory.limit_in_bytes", "-1", "9223372036854771712"));
        assert!(!is_same("memory.limit_in_bytes", "-1", "4096") && !is_same("memory.max", "4096", "max"));
        assert!(!is_same("cpu.shares", "1024", "1000"));
    }

    #[test]
    fn v2_limits_are_restored_unless_that_would_cause_oom_kill() {
        let mount = tempfile::tempdir().unwrap();
        let (cgroups, pod) = (Cgroups::at(mount.path()), mount.path().join("xebec/podu"));
        fs::create_dir_all(&pod).unwrap();
        let limits = CgroupLimits { memory_bytes: Some(1 << 20), cpu_period_us: 100_000, ..CgroupLimits::default() };
        cgroups.limit_pod("u", &limits);
        let restore = || -> Vec<bool> {
            let drifts = cgroups.restore_pod("/xebec/podu", &limits, &BTreeMap::new());
            drifts.iter().map(|drift| drift.failure.is_none()).collect()
        };
        assert_eq!(restore(), [true; 0]);
        for (file, value) in [("cpu.max", "1000 100000"), ("memory.max", "max"), ("memory.current", "2000000")] {
            fs::write(pod.join(file), value).unwrap();
        }
        assert_eq!(restore(), [true, false]);
        fs::write(pod.join("memory.current"), "5").unwrap();
        assert_eq!(restore(), [true]);
        assert_eq!(["cpu.max", "memory.max"].map(|file| read(&pod.join(file)).unwrap()), ["max 100000", "1048576"]);
    }
}
