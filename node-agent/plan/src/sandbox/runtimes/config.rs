//! Parses the runtimes in containerd's configuration: `runtimes.NAME` of its CRI plugin, in config versions 2 and 3.
//!
//! ```toml
//! [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runsc]
//!   runtime_type = "io.containerd.runsc.v1"
//!   [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runsc.options]
//!     TypeUrl = "io.containerd.runsc.v1.options"
//!     ConfigPath = "/etc/containerd/runsc.toml"
//! ```

use std::collections::BTreeMap;

use serde::Deserialize;
use toml::{Table, Value};

use super::{Handler, RUNC_SHIM, ShimOptions};

/// The name of the plugin that defines runtimes, in config versions 2 and 3.
const PLUGINS: [&str; 2] = ["io.containerd.grpc.v1.cri", "io.containerd.cri.v1.runtime"];

/// The error for an invalid configuration file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(String);

/// The runtimes defined in a containerd configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerdConfig {
    /// The supported handlers, by name.
    pub handlers: BTreeMap<String, Handler>,
    /// The handlers that use an unsupported setting, each with the name of that setting.
    pub unserved: BTreeMap<String, &'static str>,
    /// The files to import; `*` in a file name is a wildcard.
    pub imports: Vec<String>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct File {
    imports: Vec<String>,
    plugins: Table,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Runtime {
    runtime_type: String,
    runtime_path: String,
    pod_annotations: Vec<String>,
    privileged_without_host_devices: bool,
    base_runtime_spec: String,
    cni_conf_dir: String,
    snapshotter: String,
    sandboxer: String,
    options: Table,
}

impl ContainerdConfig {
    /// Parses a configuration file.
    pub fn read(text: &str) -> Result<ContainerdConfig, ConfigError> {
        let invalid = |error: toml::de::Error| ConfigError(error.to_string());
        let file: File = toml::from_str(text).map_err(invalid)?;
        let mut config = ContainerdConfig { imports: file.imports, ..ContainerdConfig::default() };
        for plugin in PLUGINS {
            let runtimes = file.plugins.get(plugin).and_then(|plugin| plugin.get("containerd")?.get("runtimes"));
            let Some(runtimes) = runtimes.cloned() else { continue };
            let runtimes: BTreeMap<String, Runtime> = runtimes.try_into().map_err(invalid)?;
            runtimes.into_iter().for_each(|(name, runtime)| config.add(name, runtime));
        }
        Ok(config)
    }

    /// Merges an imported file, which takes precedence.
    pub fn extend(&mut self, imported: ContainerdConfig) {
        for (name, handler) in imported.handlers {
            self.unserved.remove(&name);
            self.handlers.insert(name, handler);
        }
        for (name, key) in imported.unserved {
            self.handlers.remove(&name);
            self.unserved.insert(name, key);
        }
    }

    fn add(&mut self, name: String, runtime: Runtime) {
        match runtime.unsupported() {
            Some(key) => _ = self.unserved.insert(name, key),
            None => _ = self.handlers.insert(name, runtime.handler()),
        }
    }
}

impl Runtime {
    /// Returns the first setting that this node does not support.
    fn unsupported(&self) -> Option<&'static str> {
        let keys = [
            ("no runtime_type", self.runtime_type.is_empty()),
            ("base_runtime_spec", !self.base_runtime_spec.is_empty()),
            ("cni_conf_dir", !self.cni_conf_dir.is_empty()),
            ("snapshotter", !["", "overlayfs"].contains(&self.snapshotter.as_str())),
            ("sandboxer", !["", "podsandbox"].contains(&self.sandboxer.as_str())),
        ];
        keys.into_iter().find(|(_, is_set)| *is_set).map(|(key, _)| key)
    }

    /// Of the options of runc's shim, only the executable is used. The agent decides where state and cgroups are
    /// located.
    fn handler(self) -> Handler {
        let text = |key: &str| self.options.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
        let is_runc = self.runtime_type == RUNC_SHIM;
        let executable = Some(text("BinaryName")).filter(|executable| is_runc && !executable.is_empty());
        let config_path = text("ConfigPath");
        let config_body = if config_path.is_empty() { self.options.to_string() } else { String::new() };
        let options = ShimOptions { type_url: text("TypeUrl"), config_path, config_body };
        let has_options = !is_runc && !self.options.is_empty();
        Handler {
            path: Some(self.runtime_path).filter(|path| !path.is_empty()).map(Into::into),
            program: executable.map(Into::into),
            options: has_options.then_some(options),
            shim: self.runtime_type,
            annotations: self.pod_annotations,
            without_devices: self.privileged_without_host_devices,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNTIMES: &str = r#"
        imports = ["conf.d/*.toml"]
        [plugins."PLUGIN".containerd]
          snapshotter = "overlayfs"
        [plugins."PLUGIN".containerd.runtimes.runc]
          runtime_type = "io.containerd.runc.v2"
          sandboxer = "podsandbox"
          [plugins."PLUGIN".containerd.runtimes.runc.options]
            BinaryName = "/usr/local/sbin/runc"
            SystemdCgroup = true
        [plugins."PLUGIN".containerd.runtimes.runsc]
          runtime_type = "io.containerd.runsc.v1"
          runtime_path = "/opt/gvisor/containerd-shim-runsc-v1"
          privileged_without_host_devices = true
          [plugins."PLUGIN".containerd.runtimes.runsc.options]
            TypeUrl = "io.containerd.runsc.v1.options"
            ConfigPath = "/etc/containerd/runsc.toml"
        [plugins."PLUGIN".containerd.runtimes.wasm]
          runtime_type = "io.containerd.wasm.v1"
          [plugins."PLUGIN".containerd.runtimes.wasm.options]
            Level = 3
    "#;

    #[test]
    fn config_versions_2_and_3_are_equivalent() {
        let read = |plugin| ContainerdConfig::read(&RUNTIMES.replace("PLUGIN", plugin)).unwrap();
        let [old, new] = PLUGINS.map(read);
        assert_eq!(old, new);
        assert_eq!(old.imports, ["conf.d/*.toml"]);
        let runc = &old.handlers["runc"];
        assert_eq!((runc.program.clone(), runc.options.is_none()), (Some("/usr/local/sbin/runc".into()), true));
        let runsc = &old.handlers["runsc"];
        assert_eq!(runsc.path, Some("/opt/gvisor/containerd-shim-runsc-v1".into()));
        let options = runsc.options.clone().unwrap();
        assert_eq!((options.config_path.as_str(), options.config_body.as_str()), ("/etc/containerd/runsc.toml", ""));
        assert!(runsc.without_devices && runsc.has_sandbox() && !runc.has_sandbox());
        let body = old.handlers["wasm"].options.clone().unwrap().config_body;
        assert_eq!(body.trim(), "Level = 3", "without a config file, all options are passed inline");
    }

    #[test]
    fn imported_file_takes_precedence() {
        let read_config = |kind: &str, extra_settings: &str| {
            let plugin = PLUGINS[1];
            ContainerdConfig::read(&format!(
                "[plugins.'{plugin}'.containerd.runtimes.a]\nruntime_type = '{kind}'\n{extra_settings}"
            ))
            .unwrap()
        };
        let mut config = read_config("io.containerd.a.v1", "");
        config.extend(read_config("io.containerd.a.v2", ""));
        assert_eq!(config.handlers["a"].shim, "io.containerd.a.v2");
        config.extend(read_config("io.containerd.a.v2", "cni_conf_dir = '/etc/cni/a'"));
        assert_eq!((config.handlers.len(), config.unserved["a"]), (0, "cni_conf_dir"));
    }

    #[test]
    fn invalid_config_is_rejected() {
        assert!(ContainerdConfig::read("[plugins").is_err());
        assert!(ContainerdConfig::read("plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.a = 1").is_err());
        assert_eq!(ContainerdConfig::read("version = 2"), Ok(ContainerdConfig::default()));
    }
}
