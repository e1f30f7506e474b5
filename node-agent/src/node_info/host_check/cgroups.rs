//! Checks that the cgroup controllers that limit and measure containers are available, in cgroup v1 or v2.

use std::path::Path;

use nix::sys::statvfs::{FsFlags, statvfs};

use super::Finding;

const CHECK: &str = "cgroups";
const MEMORY_REMEDY: &str = "add `cgroup_enable=memory cgroup_memory=1` to the kernel command line (on a Raspberry Pi: \
                             /boot/firmware/cmdline.txt), remove any `cgroup_disable=memory`, and reboot";

/// `pins_cpus` is whether the CPU or memory manager is enabled; they require cpuset.
pub(super) fn check(mount: &Path, pins_cpus: bool) -> Vec<Finding> {
    let list = mount.join("cgroup.controllers");
    let unified = match list.exists().then(|| std::fs::read_to_string(&list)).transpose() {
        Ok(unified) => unified,
        Err(error) => return vec![Finding::untested(CHECK, error)],
    };
    let has = |controller: &str| match &unified {
        Some(list) => list.split_whitespace().any(|name| name == controller),
        None => mount.join(controller).join("cgroup.procs").exists(),
    };
    let mut wanted = vec![("cpu", true), ("memory", true), ("pids", true), ("cpuset", pins_cpus)];
    if unified.is_none() {
        wanted.extend([("devices", true), ("cpuacct", false), ("freezer", false)]);
    }
    if unified.is_none() && !wanted.iter().any(|(controller, _)| has(controller)) {
        let remedy =
            format!("mount them: `mount -t cgroup2 none {}`; with OpenRC, `rc-service cgroups start`", mount.display());
        return vec![Finding::failed(CHECK, format!("no cgroups are mounted at {}", mount.display()), remedy)];
    }
    let missing_controllers = wanted.iter().filter(|(controller, _)| !has(controller));
    let mut findings: Vec<Finding> =
        missing_controllers.map(|(controller, is_needed)| missing(controller, *is_needed)).collect();
    let hierarchy = if unified.is_some() { mount.to_owned() } else { mount.join("cpu") };
    if has("cpu") && statvfs(&hierarchy).is_ok_and(|stat| stat.flags().contains(FsFlags::ST_RDONLY)) {
        let remedy = format!("`mount -o remount,rw {}`; a container must be privileged", hierarchy.display());
        findings.push(Finding::failed(CHECK, "cgroups are mounted read-only", remedy));
    }
    if findings.is_empty() {
        let names: Vec<&str> = wanted.iter().map(|(controller, _)| *controller).collect();
        let version = if unified.is_some() { 2 } else { 1 };
        findings.push(Finding::passed(CHECK, format!("version {version} with {}", names.join(", "))));
    }
    findings
}

fn missing(controller: &str, is_needed: bool) -> Finding {
    let remedy = match controller {
        "memory" => MEMORY_REMEDY.to_owned(),
        _ => format!(
            "add `cgroup_enable={controller}` to the kernel command line and reboot; in a container, delegate it"
        ),
    };
    let finding = Finding::failed(CHECK, format!("the {controller} cgroup controller is not available"), remedy);
    if is_needed { finding } else { finding.into_warning() }
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    fn check_with_files(files: &[(&str, &str)], pins_cpus: bool) -> Vec<Finding> {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = mount.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        check(mount.path(), pins_cpus)
    }

    #[test]
    fn missing_memory_controller_fails_with_the_kernel_parameter_as_remedy() {
        let [finding] = check_with_files(&[("cgroup.controllers", "cpuset cpu io pids\n")], false).try_into().unwrap();
        assert!(finding.is_failure() && finding.remedy.contains("cgroup_enable=memory"), "{finding:?}");
        assert_eq!(
            check_with_files(&[("cgroup.controllers", "cpuset cpu io memory pids\n")], true)[0].status,
            Status::Passed
        );
    }

    #[test]
    fn cpuset_is_required_only_for_pinning() {
        let status = |pins_cpus| check_with_files(&[("cgroup.controllers", "cpu memory pids")], pins_cpus)[0].status;
        assert_eq!([status(false), status(true)], [Status::Warning, Status::Failed]);
    }

    #[test]
    fn empty_cgroup_v1_mount_point_counts_as_a_missing_controller() {
        let names =
            ["cpu", "cpuacct", "cpuset", "devices", "freezer", "pids"].map(|name| format!("{name}/cgroup.procs"));
        let mut files: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
        files.push(("memory/other", ""));
        assert_eq!(check_with_files(&files, false), [missing("memory", true)]);
        files.push(("memory/cgroup.procs", ""));
        assert_eq!(check_with_files(&files, false)[0].status, Status::Passed);
        assert!(check_with_files(&[], false)[0].message.starts_with("no cgroups are mounted"));
    }
}
