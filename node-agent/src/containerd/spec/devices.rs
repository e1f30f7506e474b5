//! Describes assigned devices and the node's device files as OCI entries.

use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use oci_spec::runtime::{LinuxDevice, LinuxDeviceCgroup, LinuxDeviceType};
use serde_json::{Value, json};

use crate::containerd::runtime::Device;

pub(super) fn oci_device(device: &Device) -> LinuxDevice {
    let (uid, gid) = device.owner;
    let mut entry = LinuxDevice::default();
    entry
        .set_path(PathBuf::from(&device.path))
        .set_typ(LinuxDeviceType::B)
        .set_major(device_number(device.major))
        .set_minor(device_number(device.minor))
        .set_file_mode(Some(device.mode))
        .set_uid(Some(uid))
        .set_gid(Some(gid));
    entry
}

/// Returns the device cgroup rule for a device assigned to the container.
pub(super) fn device_rule(device: &Device) -> LinuxDeviceCgroup {
    let access = if device.read_only { "rm" } else { "rwm" };
    let mut rule = LinuxDeviceCgroup::default();
    rule.set_allow(true)
        .set_typ(Some(LinuxDeviceType::B))
        .set_major(Some(device_number(device.major)))
        .set_minor(Some(device_number(device.minor)))
        .set_access(Some(access.to_owned()));
    rule
}

fn device_number(number: u64) -> i64 {
    i64::try_from(number).expect("the kernel's major and minor numbers have at most 32 bits")
}

/// Returns the devices in a directory of the node and its subdirectories, except those that are created per container.
pub(super) fn devices_below(directory: &Path) -> Vec<LinuxDevice> {
    const PER_CONTAINER: [&str; 6] = ["pts", "shm", "mqueue", "fd", "console", "ptmx"];
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let named = entries
        .flatten()
        .filter(|entry| !PER_CONTAINER.iter().any(|per_container| entry.file_name() == *per_container));
    named.flat_map(|entry| entry_devices(&entry)).collect()
}

/// Returns [`devices_below`] as JSON.
pub(in crate::containerd) fn host_devices(directory: &Path) -> Vec<Value> {
    devices_below(directory).iter().map(|device| json!(device)).collect()
}

fn entry_devices(entry: &std::fs::DirEntry) -> Vec<LinuxDevice> {
    match entry.metadata() {
        Ok(found) if found.is_dir() => devices_below(&entry.path()),
        Ok(found) => host_device(&entry.path(), &found).into_iter().collect(),
        Err(_) => Vec::new(),
    }
}

/// Returns the OCI entry for a host device, or `None` if the file is not a device.
fn host_device(path: &Path, found: &std::fs::Metadata) -> Option<LinuxDevice> {
    let kind = found.file_type();
    let kind = match (kind.is_char_device(), kind.is_block_device()) {
        (true, _) => LinuxDeviceType::C,
        (_, true) => LinuxDeviceType::B,
        _ => return None,
    };
    let mut device = LinuxDevice::default();
    device
        .set_path(path.to_owned())
        .set_typ(kind)
        .set_major(device_number(nix::sys::stat::major(found.rdev())))
        .set_minor(device_number(nix::sys::stat::minor(found.rdev())))
        .set_file_mode(Some(found.mode() & 0o777))
        .set_uid(Some(found.uid()))
        .set_gid(Some(found.gid()));
    Some(device)
}

/// Returns [`host_device`] as JSON.
pub(in crate::containerd) fn device_node(path: &Path, found: &std::fs::Metadata) -> Option<Value> {
    host_device(path, found).map(|device| json!(device))
}
