//! Selects the runtime for a pod's containers: the node's default, or the handler of the pod's RuntimeClass.
//!
//! Handlers come from containerd's configuration and from executables found on the node (`runc`, `crun`, shims such as
//! `containerd-shim-runsc-v1`), under the names that k3s uses. A pod that requests any other handler does not start,
//! because it would be less isolated than its author expects.
//!
//! runc's shim runs each container separately. All other shims (gVisor, Kata, Wasm) run a pod's containers in one
//! sandbox, which starts and exits with the first of them: the pod's init (`pod/pid_namespace.rs`).

mod config;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub use config::{ConfigError, ContainerdConfig};
use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};

use crate::desired::references::References;
use crate::wildcard::matches;

/// The shim for runc and all runtimes with the same command line.
pub const RUNC_SHIM: &str = "io.containerd.runc.v2";

/// Handler names and executables of runc-compatible runtimes.
const RUNC_COMPATIBLE: [(&str, &str); 4] = [
    ("runc", "runc"),
    ("crun", "crun"),
    ("nvidia", "nvidia-container-runtime"),
    ("nvidia-cdi", "nvidia-container-runtime.cdi"),
];

/// A runtime handler.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handler {
    /// containerd's name of the shim, such as `io.containerd.runsc.v1`.
    pub shim: String,
    /// The path of the shim; if `None`, containerd searches for it.
    pub path: Option<PathBuf>,
    /// The executable that runc's shim runs; `runc` if `None`.
    pub program: Option<PathBuf>,
    /// The options for any other shim.
    pub options: Option<ShimOptions>,
    /// Patterns of the pod annotations that are passed on to containers; `*` is a wildcard.
    pub annotations: Vec<String>,
    /// Whether privileged containers do not get the host's devices.
    pub without_devices: bool,
}

/// The options for a shim other than runc's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShimOptions {
    /// The protobuf type URL by which the shim recognizes its options.
    pub type_url: String,
    /// The path of the shim's configuration file.
    pub config_path: String,
    /// The configuration as TOML, if there is no file.
    pub config_body: String,
}

impl Handler {
    fn runc_compatible(executable: &Path) -> Handler {
        Handler { shim: RUNC_SHIM.to_owned(), program: Some(executable.to_owned()), ..Handler::default() }
    }

    /// Whether a pod's containers run in a sandbox that the first of them creates.
    pub fn has_sandbox(&self) -> bool {
        self.shim != RUNC_SHIM
    }
}

/// The runtime of one pod, selected when its sandbox is created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodRuntime {
    pub handler: Handler,
    /// The pod annotations that are passed to the runtime.
    pub annotations: BTreeMap<String, String>,
}

/// The runtime and sandbox of one container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerRunner {
    /// `None` is the node's default runtime.
    pub runtime: Option<PodRuntime>,
    /// The container whose sandbox it joins; `None` if it has no sandbox or creates its own.
    pub sandbox: Option<String>,
}

impl ContainerRunner {
    /// Whether the container runs in a sandbox of its runtime.
    pub fn has_sandbox(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| runtime.handler.has_sandbox())
    }
}

/// The reason why a pod has no runtime.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuntimeError {
    /// The RuntimeClass was deleted, or was not sent to this node.
    #[error(
        "failed to get sandbox runtime: the handler of RuntimeClass \"{0}\" is unknown; the RuntimeClass does \
         not exist, or the control plane is older than this node"
    )]
    Class(String),
    /// The node has no such handler.
    #[error("failed to get sandbox runtime: no runtime for \"{0}\" is configured")]
    Handler(String),
    /// containerd defines the handler with a setting that this node does not support.
    #[error(
        "failed to get sandbox runtime: no runtime for \"{handler}\" is configured: containerd's \
         configuration gives it {key}, which this node does not support"
    )]
    Unserved {
        handler: String,
        /// The unsupported setting.
        key: &'static str,
    },
}

/// The runtime handlers of a node, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Runtimes {
    handlers: BTreeMap<String, Handler>,
    unsupported: BTreeMap<String, &'static str>,
}

impl Runtimes {
    /// Combines the node's default runtime, the executables found on the node, and containerd's configuration, which
    /// takes precedence.
    pub fn new(default: &Path, executables: &BTreeMap<String, PathBuf>, config: ContainerdConfig) -> Runtimes {
        let default_name = default.file_name().map(|name| name.to_string_lossy().into_owned());
        let default = default_name.map(|name| (name, Handler::runc_compatible(default)));
        // Of two versions of a shim, the newer sorts later and wins.
        let found = executables.iter().filter_map(|(name, path)| handler_of(name, path));
        let mut handlers: BTreeMap<String, Handler> = found.chain(default).chain(config.handlers).collect();
        handlers.retain(|name, _| !config.unserved.contains_key(name));
        Runtimes { handlers, unsupported: config.unserved }
    }

    pub fn all(&self) -> impl Iterator<Item = (&str, &Handler)> {
        self.handlers.iter().map(|(name, handler)| (name.as_str(), handler))
    }

    /// Returns the runtime for a pod; `None` is the node's default runtime.
    pub fn of(&self, pod: &Pod, references: &References) -> Result<Option<PodRuntime>, RuntimeError> {
        let class = pod.spec.as_ref().and_then(|spec| spec.runtime_class_name.as_deref());
        let Some(class) = class.filter(|class| !class.is_empty()) else { return Ok(None) };
        let name = references.handler().ok_or_else(|| RuntimeError::Class(class.to_owned()))?;
        if let Some(&key) = self.unsupported.get(name) {
            return Err(RuntimeError::Unserved { handler: name.to_owned(), key });
        }
        let handler = self.handlers.get(name).ok_or_else(|| RuntimeError::Handler(name.to_owned()))?.clone();
        let is_passed = |key: &str| handler.annotations.iter().any(|pattern| matches(pattern, key));
        let passed_annotations = pod.metadata.annotations.iter().flatten().filter(|(key, _)| is_passed(key));
        let annotations = passed_annotations.map(|(key, value)| (key.clone(), value.clone())).collect();
        Ok(Some(PodRuntime { handler, annotations }))
    }
}

/// Returns the handler that an executable provides, if any.
fn handler_of(executable: &str, path: &Path) -> Option<(String, Handler)> {
    if let Some((name, _)) = RUNC_COMPATIBLE.iter().find(|(_, file)| *file == executable) {
        return Some(((*name).to_owned(), Handler::runc_compatible(path)));
    }
    let (name, version) = executable.strip_prefix("containerd-shim-")?.rsplit_once('-')?;
    let is_other = name != "runc" && version.starts_with('v');
    is_other
        .then(|| (name.to_owned(), Handler { shim: format!("io.containerd.{name}.{version}"), ..Handler::default() }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn runtimes(config: &str) -> Runtimes {
        let names = [
            "containerd-shim-runc-v2",
            "containerd-shim-runsc-v1",
            "containerd-shim-x-v1",
            "containerd-shim-x-v2",
            "crun",
            "ls",
        ];
        let executables = names.map(|name| (name.to_owned(), Path::new("/usr/bin").join(name)));
        Runtimes::new(Path::new("/opt/bin/runc"), &executables.into(), ContainerdConfig::read(config).unwrap())
    }

    fn chosen(runtimes: &Runtimes, handler: Option<&str>) -> Result<Option<PodRuntime>, RuntimeError> {
        let pod = json!({"metadata": {"annotations": {"dev.x.a": "1", "b": "2"}},
            "spec": {"containers": [], "runtimeClassName": "class"}});
        let mut references = References::default();
        references.set_handler(handler.map(str::to_owned));
        runtimes.of(&serde_json::from_value(pod).unwrap(), &references)
    }

    #[test]
    fn executables_on_the_node_provide_handlers() {
        let runtimes = runtimes("");
        assert_eq!(runtimes.all().map(|(name, _)| name).collect::<Vec<_>>(), ["crun", "runc", "runsc", "x"]);
        let shim = |name: &str| chosen(&runtimes, Some(name)).unwrap().unwrap().handler;
        assert_eq!((shim("x").shim.as_str(), shim("x").has_sandbox()), ("io.containerd.x.v2", true));
        assert_eq!((shim("runc").program, shim("runc").has_sandbox()), (Some("/opt/bin/runc".into()), false));
    }

    #[test]
    fn unknown_handler_does_not_fall_back_to_the_default() {
        let runtimes = runtimes("");
        let error = |handler| chosen(&runtimes, handler).unwrap_err().to_string();
        assert_eq!(error(Some("kata")), "failed to get sandbox runtime: no runtime for \"kata\" is configured");
        assert!(error(None).contains("RuntimeClass \"class\""));
        let plain = serde_json::from_value(json!({"spec": {"containers": []}})).unwrap();
        assert_eq!(runtimes.of(&plain, &References::default()), Ok(None));
    }

    #[test]
    fn containerd_config_overrides_discovered_handlers() {
        let config = |extra_settings: &str| {
            format!(
                "version = 3\n[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runsc]\n\
                runtime_type = 'io.containerd.runsc.v1'\npod_annotations = ['dev.x.*']\n{extra_settings}"
            )
        };
        let runtime = chosen(&runtimes(&config("")), Some("runsc")).unwrap().unwrap();
        assert_eq!(runtime.annotations, BTreeMap::from([("dev.x.a".to_owned(), "1".to_owned())]));
        let result = chosen(&runtimes(&config("snapshotter = 'devmapper'\n")), Some("runsc"));
        assert_eq!(result, Err(RuntimeError::Unserved { handler: "runsc".into(), key: "snapshotter" }));
    }
}
