//! Container Device Interface (CDI) specifications, in which vendors describe what containers need to use a device.
//!
//! A device is identified by kind and name, such as `nvidia.com/gpu=0`. The top-level edits of a file apply to each of
//! its devices.

use serde::Deserialize;
use serde_json::Value;

/// The contents of a CDI specification file.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CdiSpec {
    kind: String,
    devices: Vec<Device>,
    container_edits: Edits,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Device {
    name: String,
    container_edits: Edits,
}

/// Edits to a container's OCI spec. Unknown fields are rejected, because the container would otherwise run without
/// them.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Edits {
    /// Environment variables as `NAME=value`.
    pub env: Vec<String>,
    pub device_nodes: Vec<Node>,
    pub mounts: Vec<Mount>,
    /// Hooks for the OCI runtime to run.
    pub hooks: Vec<Hook>,
    /// Supplementary groups of the container's first process.
    pub additional_gids: Vec<u32>,
    /// Passed to the OCI spec unchanged.
    pub intel_rdt: Option<Value>,
}

/// A device node to create in the container.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Node {
    /// The path in the container.
    pub path: String,
    /// The path on the host; defaults to `path`.
    pub host_path: Option<String>,
    /// `c`, `b`, `u` or `p`. If unset, the type and device numbers are read from the host.
    pub r#type: Option<String>,
    pub major: Option<i64>,
    pub minor: Option<i64>,
    /// The file's permission bits.
    pub file_mode: Option<u32>,
    /// A combination of `r`, `w` and `m`, or `none`. Defaults to all three.
    pub permissions: Option<String>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
}

/// A host file or directory to mount.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Mount {
    pub host_path: String,
    pub container_path: String,
    /// The file system type, unless this is a bind mount.
    pub r#type: Option<String>,
    /// Options in the syntax of `mount`.
    pub options: Vec<String>,
}

/// An executable that the OCI runtime runs.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Hook {
    /// The lifecycle stage, such as `createContainer`.
    pub hook_name: String,
    pub path: String,
    /// The arguments, starting with the executable's name.
    pub args: Vec<String>,
    pub env: Vec<String>,
    /// Timeout in seconds.
    pub timeout: Option<i64>,
}

/// The reason why a CDI device name cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResolveError {
    #[error("{0:?} is not a valid CDI device name, such as vendor.com/class=name")]
    Name(String),
    #[error("device {0} not found in the CDI specifications of this node")]
    Unknown(String),
    /// Several files in one directory define the device.
    #[error("device {0} is defined by several CDI specifications of this node")]
    Ambiguous(String),
}

/// Parses a specification in JSON or YAML.
pub fn read(bytes: &[u8]) -> Result<CdiSpec, String> {
    let value = xebec_model::encoding::decode::json_or_yaml(bytes).map_err(|status| status.message)?;
    serde_json::from_value(value).map_err(|error| error.to_string())
}

/// Returns the container edits for the named devices. Later directories take precedence.
pub fn edits<'a>(directories: &'a [Vec<CdiSpec>], names: &[String]) -> Result<Vec<&'a Edits>, ResolveError> {
    let (mut edits, mut used): (Vec<&Edits>, Vec<&CdiSpec>) = (Vec::new(), Vec::new());
    for name in names {
        let (spec, device) = find(directories, name)?;
        if !used.iter().any(|known| std::ptr::eq(*known, spec)) {
            used.push(spec);
            edits.push(&spec.container_edits);
        }
        edits.push(&device.container_edits);
    }
    Ok(edits)
}

fn find<'a>(directories: &'a [Vec<CdiSpec>], name: &str) -> Result<(&'a CdiSpec, &'a Device), ResolveError> {
    let parts = name.split_once('=').filter(|(kind, device)| kind.contains('/') && !device.is_empty());
    let (kind, device) = parts.ok_or_else(|| ResolveError::Name(name.to_owned()))?;
    for specs in directories.iter().rev() {
        let of_kind = specs.iter().filter(|spec| spec.kind == kind);
        let mut found =
            of_kind.filter_map(|spec| Some((spec, spec.devices.iter().find(|candidate| candidate.name == device)?)));
        match (found.next(), found.next()) {
            (None, _) => {}
            (Some(only), None) => return Ok(only),
            (Some(_), Some(_)) => return Err(ResolveError::Ambiguous(name.to_owned())),
        }
    }
    Err(ResolveError::Unknown(name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GPUS: &str = "
cdiVersion: 0.6.0
kind: example.com/gpu
containerEdits:
  env: [DRIVER=7]
devices:
  - name: '0'
    containerEdits: {deviceNodes: [{path: /dev/gpu0}]}
  - name: '1'
    containerEdits: {deviceNodes: [{path: /dev/gpu1}]}
";

    fn spec(text: &str) -> CdiSpec {
        read(text.as_bytes()).unwrap()
    }

    fn resolve(directories: &[Vec<CdiSpec>], names: &[&str]) -> Result<Vec<String>, ResolveError> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let words = |edits: &&Edits| -> Vec<String> {
            edits.env.iter().cloned().chain(edits.device_nodes.iter().map(|node| node.path.clone())).collect()
        };
        edits(directories, &names).map(|edits| edits.iter().flat_map(words).collect())
    }

    #[test]
    fn top_level_edits_are_applied_once() {
        let directories = [vec![spec(GPUS)], Vec::new()];
        let both = resolve(&directories, &["example.com/gpu=0", "example.com/gpu=1"]).unwrap();
        assert_eq!(both, ["DRIVER=7", "/dev/gpu0", "/dev/gpu1"]);
    }

    #[test]
    fn last_directory_wins_and_duplicates_within_one_are_ambiguous() {
        let newer =
            spec(r#"{"kind": "example.com/gpu", "devices": [{"name": "0", "containerEdits": {"env": ["A=b"]}}]}"#);
        let name = "example.com/gpu=0";
        assert_eq!(resolve(&[vec![spec(GPUS)], vec![newer.clone()]], &[name]).unwrap(), ["A=b"]);
        let ambiguous = ResolveError::Ambiguous(name.to_owned());
        assert_eq!(resolve(&[vec![spec(GPUS), newer]], &[name]), Err(ambiguous));
        assert_eq!(resolve(&[], &[name]), Err(ResolveError::Unknown(name.to_owned())));
        assert_eq!(resolve(&[], &["gpu0"]), Err(ResolveError::Name("gpu0".to_owned())));
    }

    #[test]
    fn unknown_edits_are_rejected() {
        let spec = r#"{"kind": "a.b/c", "devices": [{"name": "0", "containerEdits": {"netDevices": []}}]}"#;
        assert!(read(spec.as_bytes()).unwrap_err().contains("netDevices"));
    }
}
