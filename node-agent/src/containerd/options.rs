//! Option types of containerd's shims, which the client crate lacks.

use std::path::Path;

use containerd_client::services::v1::container::Runtime as RuntimeName;
use containerd_client::types::Mount;
use prost_types::Any;
use xebec_node_plan::sandbox::runtimes::{ContainerRunner, RUNC_SHIM, ShimOptions};

use super::client::Settings;
use super::runtime::PodUserNamespace;

/// The fields of `containerd.runc.v1.Options` that the agent sets.
#[derive(Clone, PartialEq, prost::Message)]
struct RuncOptions {
    /// Owner of the standard streams.
    #[prost(uint32, tag = "4")]
    io_uid: u32,
    /// Group of the standard streams.
    #[prost(uint32, tag = "5")]
    io_gid: u32,
    /// The OCI runtime.
    #[prost(string, tag = "6")]
    binary_name: String,
    /// The runtime's state directory. Nodes that share a machine must not share it.
    #[prost(string, tag = "7")]
    root: String,
}

/// `runtimeoptions.v1.Options`, for shims other than runc's.
#[derive(Clone, PartialEq, prost::Message)]
struct GenericOptions {
    /// The type by which the shim recognizes its options.
    #[prost(string, tag = "1")]
    type_url: String,
    /// Path of the shim's configuration file.
    #[prost(string, tag = "2")]
    config_path: String,
    /// Inline content in place of that file.
    #[prost(bytes = "vec", tag = "3")]
    config_body: Vec<u8>,
}

/// Returns the shim for a container and its options. `users` is the pod's user namespace, if any.
pub(super) fn shim(runner: &ContainerRunner, users: Option<&PodUserNamespace>, settings: &Settings) -> RuntimeName {
    let handler = runner.runtime.as_ref().map(|runtime| &runtime.handler);
    if let Some(other) = handler.filter(|handler| handler.has_sandbox()) {
        return RuntimeName { name: other.shim.clone(), options: other.options.as_ref().map(generic_options) };
    }
    let binary: &Path = match handler {
        Some(handler) => handler.program.as_deref().unwrap_or(Path::new("runc")),
        None => &settings.runtime,
    };
    // The container's root must own the streams, because processes reopen them as /dev/stdout.
    let root = users.map_or(0, |users| users.range.root());
    let (binary_name, state) = (binary.display().to_string(), settings.runtime_root.display().to_string());
    let options = RuncOptions { io_uid: root, io_gid: root, binary_name, root: state };
    RuntimeName { name: RUNC_SHIM.to_owned(), options: Some(runc_options(&options)) }
}

fn generic_options(options: &ShimOptions) -> Any {
    let ShimOptions { type_url, config_path, config_body } = options.clone();
    let options = GenericOptions { type_url, config_path, config_body: config_body.into_bytes() };
    Any { type_url: "runtimeoptions.v1.Options".to_owned(), value: prost::Message::encode_to_vec(&options) }
}

fn runc_options(options: &RuncOptions) -> Any {
    Any { type_url: "containerd.runc.v1.Options".to_owned(), value: prost::Message::encode_to_vec(options) }
}

/// Wraps an OCI object in the protobuf `Any` that containerd expects.
pub(super) fn oci(kind: &str, value: &serde_json::Value) -> Any {
    let value = serde_json::to_vec(value).expect("JSON values have string keys only");
    Any { type_url: format!("types.containerd.io/opencontainers/runtime-spec/1/{kind}"), value }
}

/// Returns the layer directories of a root file system from its mounts, topmost first.
pub(super) fn layers(mounts: &[Mount]) -> Vec<std::path::PathBuf> {
    let option = |mount: &Mount, name: &str| {
        mount.options.iter().find_map(|option| option.strip_prefix(name).map(str::to_owned)).unwrap_or_default()
    };
    let mount_layers = |mount: &Mount| match mount.r#type.as_str() {
        "overlay" => format!("{}:{}", option(mount, "upperdir="), option(mount, "lowerdir=")),
        _ => mount.source.clone(),
    };
    let joined = mounts.iter().map(mount_layers).collect::<Vec<_>>().join(":");
    joined.split(':').filter(|path| !path.is_empty()).map(std::path::PathBuf::from).collect()
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use xebec_node_plan::sandbox::runtimes::{Handler, PodRuntime};

    use super::*;

    #[test]
    fn each_shim_gets_only_its_own_options() {
        let settings = Settings {
            runtime: PathBuf::from("/opt/runc"),
            runtime_root: PathBuf::from("/data/runtime"),
            exec_dir: PathBuf::new(),
            profiles: PathBuf::new(),
            snapshotter: String::new(),
        };
        let shim_config = |handler: Option<Handler>| {
            let runtime = handler.map(|handler| PodRuntime { handler, ..PodRuntime::default() });
            let RuntimeName { name, options } = shim(&ContainerRunner { runtime, sandbox: None }, None, &settings);
            let text = options.map(|any| String::from_utf8_lossy(&any.value).into_owned()).unwrap_or_default();
            (name, text)
        };
        let like_runc = |binary: Option<&str>| Handler {
            shim: RUNC_SHIM.into(),
            program: binary.map(Into::into),
            ..Handler::default()
        };
        for (handler, binary) in
            [(None, "/opt/runc"), (Some(like_runc(Some("/bin/crun"))), "/bin/crun"), (Some(like_runc(None)), "runc")]
        {
            let (name, text) = shim_config(handler);
            assert_eq!(name, RUNC_SHIM);
            assert!(text.contains(binary) && text.contains("/data/runtime"), "{text}");
        }
        let options = ShimOptions { config_path: "/etc/runsc.toml".into(), ..ShimOptions::default() };
        let other = Handler { shim: "io.containerd.runsc.v1".into(), options: Some(options), ..Handler::default() };
        let (name, text) = shim_config(Some(other));
        assert_eq!(name, "io.containerd.runsc.v1");
        assert!(text.contains("/etc/runsc.toml") && !text.contains("/data/runtime"), "{text}");
    }
}
