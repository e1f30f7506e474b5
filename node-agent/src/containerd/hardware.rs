//! Adds a container's allocated devices and huge pages to its OCI spec.

use std::path::Path;

use serde_json::{Value, json};
use xebec_node_plan::resources::devices::cdi;
use xebec_node_plan::resources::devices::cdi::{CdiSpec, Edits, Hook, Mount, Node};
use xebec_node_plan::resources::devices::{DeviceNode, Hardware, HostMount};

use super::runtime::RuntimeError;
use super::spec::{device_node, host_devices};

/// Directories of Container Device Interface (CDI) specs. The last one has the highest priority.
pub(super) const CDI_DIRS: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];
/// Prefix of the annotations with which older device plugins name CDI devices.
const CDI_ANNOTATION: &str = "cdi.k8s.io/";
/// The OCI lifecycle hooks.
const HOOKS: [&str; 6] = ["prestart", "createRuntime", "createContainer", "startContainer", "poststart", "poststop"];

/// Adds `hardware` to the OCI spec. `directories` contain the CDI specs.
pub(super) fn add(oci: &mut Value, hardware: &Hardware, directories: &[&Path]) -> Result<(), RuntimeError> {
    let limit = |(size, bytes): (&String, &i64)| json!({ "pageSize": size, "limit": bytes });
    array_field(&mut oci["linux"]["resources"], "hugepageLimits").extend(hardware.huge_pages.iter().map(limit));
    for (name, value) in hardware.access().flat_map(|access| &access.annotations) {
        if oci["annotations"][name].is_null() {
            oci["annotations"][name] = json!(value);
        }
    }
    let mounts: Vec<Mount> =
        hardware.access().flat_map(|access| &access.mounts).filter_map(|mount| bind(oci, mount)).collect();
    put_mounts(oci, &mounts);
    hardware.access().flat_map(|access| &access.nodes).try_for_each(|hardware_with| put_nodes(oci, hardware_with))?;
    let names = cdi_names(hardware);
    if names.is_empty() {
        return Ok(());
    }
    let specs: Vec<Vec<CdiSpec>> = directories.iter().map(|directory| read(directory)).collect();
    let edits = cdi::edits(&specs, &names).map_err(|error| RuntimeError::Invalid(error.to_string()))?;
    edits.into_iter().try_for_each(|edits| apply(oci, edits))
}

fn cdi_names(hardware: &Hardware) -> Vec<String> {
    let named = hardware.access().flat_map(|access| &access.cdi).cloned();
    let annotations = hardware.access().flat_map(|access| &access.annotations);
    let annotated = annotations.filter(|(name, _)| name.starts_with(CDI_ANNOTATION));
    let annotated = annotated.flat_map(|(_, names)| names.split(',').map(str::to_owned));
    named.chain(annotated).chain(hardware.claimed.iter().cloned()).collect()
}

/// Returns the bind mount that a device plugin requests, or `None` if the pod already mounts something there.
fn bind(oci: &Value, mount: &HostMount) -> Option<Mount> {
    let HostMount { source, destination, read_only } = mount;
    let is_at = |other: &Value| other["destination"].as_str().map(Path::new) == Some(Path::new(destination));
    let is_taken = oci["mounts"].as_array().is_some_and(|mounts| mounts.iter().any(is_at));
    let options = ["rbind", "rprivate", if *read_only { "ro" } else { "rw" }].map(str::to_owned).into();
    let (host_path, container_path) = (source.clone(), destination.clone());
    (!is_taken).then_some(Mount { host_path, container_path, options, ..Mount::default() })
}

/// Adds one device, or all devices in a directory.
fn put_nodes(oci: &mut Value, requested: &DeviceNode) -> Result<(), RuntimeError> {
    let (source, destination) = (requested.source.trim_end_matches('/'), requested.destination.trim_end_matches('/'));
    let path = Path::new(source);
    let found = stat(path)?;
    let nodes = if found.is_dir() { host_devices(path) } else { device_node(path, &found).into_iter().collect() };
    if nodes.is_empty() {
        return Err(RuntimeError::Invalid(format!("{source} on the node is not a device")));
    }
    for mut node in nodes {
        let suffix = node["path"].as_str().and_then(|path| path.strip_prefix(source)).unwrap_or_default();
        node["path"] = json!(format!("{destination}{suffix}"));
        put_node(oci, node, &requested.permissions);
    }
    Ok(())
}

/// Adds a device, replacing any device that the container has at the same path.
fn put_node(oci: &mut Value, node: Value, permissions: &str) {
    let access = if permissions.is_empty() { "rwm" } else { permissions };
    let (kind, major, minor) = (&node["type"], &node["major"], &node["minor"]);
    if (*kind == "c" || *kind == "b") && access != "none" {
        let rule = json!({ "allow": true, "type": kind, "major": major, "minor": minor, "access": access });
        array_field(&mut oci["linux"]["resources"], "devices").push(rule);
    }
    let devices = array_field(&mut oci["linux"], "devices");
    devices.retain(|other| other["path"] != node["path"]);
    devices.push(node);
}

/// Reads the CDI specs in a directory. An unreadable file is skipped: it belongs to one vendor and must not block
/// containers that use other devices.
fn read(directory: &Path) -> Vec<CdiSpec> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = entries.filter(|path| path.extension().is_some_and(|kind| kind == "json" || kind == "yaml"));
    let spec = |path: std::path::PathBuf| {
        let read = std::fs::read(&path).map_err(|error| error.to_string()).and_then(|bytes| cdi::read(&bytes));
        let failed =
            |reason: &String| tracing::warn!(path = %path.display(), why = reason, "ignoring an invalid CDI spec");
        read.inspect_err(failed).ok()
    };
    files.filter_map(spec).collect()
}

fn apply(oci: &mut Value, edits: &Edits) -> Result<(), RuntimeError> {
    for variable in &edits.env {
        put_variable(oci, variable);
    }
    for node in &edits.device_nodes {
        let described = oci_device(node, &oci["process"]["user"])?;
        put_node(oci, described, node.permissions.as_deref().unwrap_or_default());
    }
    put_mounts(oci, &edits.mounts);
    edits.hooks.iter().try_for_each(|hook| put_hook(oci, hook))?;
    array_field(&mut oci["process"]["user"], "additionalGids")
        .extend(edits.additional_gids.iter().map(|group| json!(group)));
    if let Some(rdt) = &edits.intel_rdt {
        oci["linux"]["intelRdt"] = rdt.clone();
    }
    Ok(())
}

fn put_variable(oci: &mut Value, variable: &str) {
    let name = variable.split_inclusive('=').next().unwrap_or_default();
    let env = array_field(&mut oci["process"], "env");
    env.retain(|other| !other.as_str().is_some_and(|other| other.starts_with(name)));
    env.push(json!(variable));
}

/// Builds the OCI device entry. Missing fields are read from the host device, and the owner defaults to the container's
/// user.
fn oci_device(node: &Node, user: &Value) -> Result<Value, RuntimeError> {
    let mut device = json!({ "path": node.path, "type": node.r#type, "major": node.major, "minor": node.minor });
    if node.r#type.is_none() || (node.major.is_none() && node.r#type.as_deref() != Some("p")) {
        let path = Path::new(node.host_path.as_ref().unwrap_or(&node.path));
        let found = device_node(path, &stat(path)?);
        let found =
            found.ok_or_else(|| RuntimeError::Invalid(format!("{} on the node is not a device", path.display())))?;
        for field in ["type", "major", "minor"] {
            device[field] = found[field].clone();
        }
    }
    device["uid"] = node.uid.map_or_else(|| user["uid"].clone(), Value::from);
    device["gid"] = node.gid.map_or_else(|| user["gid"].clone(), Value::from);
    if let Some(mode) = node.file_mode {
        device["fileMode"] = json!(mode);
    }
    Ok(device)
}

/// Adds mounts and sorts all of them by depth, because a mount hides earlier mounts below it.
fn put_mounts(oci: &mut Value, extra: &[Mount]) {
    if extra.is_empty() {
        return;
    }
    let mounts = array_field(oci, "mounts");
    for Mount { host_path, container_path, r#type, options } in extra {
        mounts.retain(|other| other["destination"] != *container_path);
        let kind = r#type.as_deref().unwrap_or("bind");
        mounts.push(json!({ "destination": container_path, "type": kind, "source": host_path, "options": options }));
    }
    mounts.sort_by_key(|mount| Path::new(mount["destination"].as_str().unwrap_or_default()).components().count());
}

fn put_hook(oci: &mut Value, hook: &Hook) -> Result<(), RuntimeError> {
    let Hook { hook_name, path, args, env, timeout } = hook;
    if !HOOKS.contains(&hook_name.as_str()) {
        return Err(RuntimeError::Invalid(format!("a CDI spec names the unknown hook {hook_name:?}")));
    }
    let mut entry = json!({ "path": path, "args": args, "env": env });
    if let Some(seconds) = timeout {
        entry["timeout"] = json!(seconds);
    }
    array_field(&mut oci["hooks"], hook_name).push(entry);
    Ok(())
}

/// Returns an array field of a JSON object, creating it if necessary.
fn array_field<'a>(object: &'a mut Value, field: &str) -> &'a mut Vec<Value> {
    let array_field = &mut object[field];
    if !array_field.is_array() {
        *array_field = json!([]);
    }
    array_field.as_array_mut().expect("the array was created above")
}

fn stat(path: &Path) -> Result<std::fs::Metadata, RuntimeError> {
    std::fs::metadata(path).map_err(|source| RuntimeError::Io { operation: "find", path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::resources::devices::{DeviceAccess, DeviceGrant};

    use super::*;

    fn hardware_with(access: DeviceAccess) -> Hardware {
        let grant = DeviceGrant { access: Some(access), ..DeviceGrant::default() };
        Hardware { devices: [("example.com/gpu".to_owned(), grant)].into(), ..Hardware::default() }
    }

    fn oci() -> Value {
        json!({
            "annotations": { "own": "1" },
            "process": { "env": ["PATH=/bin", "GPU=0"], "user": { "uid": 7, "gid": 8, "additionalGids": [9] } },
            "mounts": [{ "destination": "/a/b" }],
            "linux": { "devices": [{ "path": "/dev/gpu", "type": "b" }], "resources": { "devices": [{ "allow": false }] } },
        })
    }

    #[test]
    fn plugin_devices_are_added_and_allowed() {
        let node = |source: &str, permissions: &str| DeviceNode {
            source: source.to_owned(),
            destination: "/dev/gpu".to_owned(),
            permissions: permissions.to_owned(),
        };
        let annotations = [("own", "2"), ("more", "3")].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let mount = |destination: &str| HostMount {
            source: "/lib".to_owned(),
            destination: destination.to_owned(),
            read_only: true,
        };
        let (nodes, mounts) = (vec![node("/dev/null", "rw")], vec![mount("/a/b/"), mount("/a")]);
        let access = DeviceAccess { nodes, mounts, annotations, ..DeviceAccess::default() };
        let mut oci = oci();
        add(&mut oci, &hardware_with(access), &[]).unwrap();
        assert_eq!(oci["annotations"], json!({ "own": "1", "more": "3" }));
        let mount =
            json!({ "destination": "/a", "type": "bind", "source": "/lib", "options": ["rbind", "rprivate", "ro"] });
        assert_eq!(oci["mounts"], json!([mount, { "destination": "/a/b" }]), "the pod already has a mount at /a/b");
        let devices = oci["linux"]["devices"].as_array().unwrap();
        assert_eq!((devices.len(), &devices[0]["path"], &devices[0]["type"]), (1, &json!("/dev/gpu"), &json!("c")));
        let rule = json!({ "allow": true, "type": "c", "major": 1, "minor": 3, "access": "rw" });
        assert_eq!(oci["linux"]["resources"]["devices"], json!([{ "allow": false }, rule]));
        for not_a_device in ["/dev/null/none", "/etc/passwd"] {
            let access = DeviceAccess { nodes: vec![node(not_a_device, "")], ..DeviceAccess::default() };
            assert!(add(&mut oci, &hardware_with(access), &[]).is_err(), "{not_a_device} is not a device");
        }
    }

    #[test]
    fn huge_pages_are_limited() {
        let mut oci = oci();
        let huge_pages = [("2MB".to_owned(), 4 << 20)].into();
        add(&mut oci, &Hardware { huge_pages, ..Hardware::default() }, &[]).unwrap();
        let limits = json!([{ "pageSize": "2MB", "limit": 4 << 20 }]);
        assert_eq!(oci["linux"]["resources"]["hugepageLimits"], limits);
    }

    #[test]
    fn all_devices_in_directory_are_added() {
        let access = DeviceNode { source: "/dev/".into(), destination: "/node".into(), permissions: "r".into() };
        let mut oci = oci();
        add(&mut oci, &hardware_with(DeviceAccess { nodes: vec![access], ..DeviceAccess::default() }), &[]).unwrap();
        let devices = oci["linux"]["devices"].as_array().unwrap();
        assert!(devices.iter().any(|device| device["path"] == "/node/null"), "{devices:?}");
    }

    #[test]
    fn cdi_edits_are_applied() {
        let directory = tempfile::tempdir().unwrap();
        let hook = json!({ "hookName": "createContainer", "path": "/bin/true", "args": ["true"], "timeout": 5 });
        let mount = json!({ "hostPath": "/lib", "containerPath": "/a", "options": ["ro", "rbind"] });
        let edits = json!({
            "env": ["GPU=1"], "deviceNodes": [{ "path": "/dev/gpu", "hostPath": "/dev/null", "fileMode": 438 }],
            "mounts": [mount], "hooks": [hook], "additionalGids": [44],
        });
        let devices = json!([{ "name": "0", "containerEdits": edits }]);
        let spec = json!({ "cdiVersion": "0.6.0", "kind": "example.com/gpu", "devices": devices });
        std::fs::write(directory.path().join("gpu.json"), spec.to_string()).unwrap();
        std::fs::write(directory.path().join("broken.yaml"), "{").unwrap();
        let annotations = [("cdi.k8s.io/gpu".to_owned(), "example.com/gpu=0".to_owned())].into();
        let gpu = "example.com/gpu=0".to_owned();
        for hardware in [
            hardware_with(DeviceAccess { cdi: vec![gpu.clone()], ..DeviceAccess::default() }),
            hardware_with(DeviceAccess { annotations, ..DeviceAccess::default() }),
            Hardware { claimed: [gpu].into(), ..Hardware::default() },
        ] {
            let mut oci = oci();
            add(&mut oci, &hardware, &[directory.path()]).unwrap();
            assert_eq!(oci["process"]["env"], json!(["PATH=/bin", "GPU=1"]));
            assert_eq!(oci["process"]["user"]["additionalGids"], json!([9, 44]));
            assert_eq!(oci["mounts"][0]["destination"], "/a", "the parent mount must come first");
            assert_eq!(
                oci["hooks"]["createContainer"][0],
                json!({ "path": "/bin/true", "args": ["true"], "env": [], "timeout": 5 })
            );
            let device =
                json!({ "path": "/dev/gpu", "type": "c", "major": 1, "minor": 3, "uid": 7, "gid": 8, "fileMode": 438 });
            assert_eq!(oci["linux"]["devices"], json!([device]));
        }
        let unknown = DeviceAccess { cdi: vec!["example.com/gpu=1".to_owned()], ..DeviceAccess::default() };
        let error = add(&mut oci(), &hardware_with(unknown), &[directory.path()]).unwrap_err().to_string();
        assert!(error.contains("example.com/gpu=1"), "{error}");
    }
}
