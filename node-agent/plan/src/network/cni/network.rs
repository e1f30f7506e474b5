//! Parses a CNI network configuration file.

use k8s_openapi::api::core::v1::{ContainerPort, PodSpec};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The supported CNI specification versions, newest first. Older versions have a different result format.
const VERSIONS: [&str; 5] = ["1.1.0", "1.0.0", "0.4.0", "0.3.1", "0.3.0"];
/// The versions in which plugins support CHECK and receive their previous result on DEL.
const VERSIONS_WITH_CHECK: &[&str] = &["1.1.0", "1.0.0", "0.4.0"];
/// File extensions of network configurations.
const EXTENSIONS: [&str; 3] = [".conflist", ".conf", ".json"];

/// An invalid network configuration file.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("not a valid JSON network configuration")]
    Json(#[source] serde_json::Error),
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("cniVersion {0:?} is not supported; supported versions are 0.3.0 to 1.1.0")]
    Version(String),
    /// A plugin's type must be the file name of its executable.
    #[error("plugins: type {0:?} is not a valid executable name")]
    Type(String),
}

/// A CNI operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CniCommand {
    /// Attach the pod to the network.
    Add,
    /// Verify that the attachment is still intact.
    Check,
    /// Detach the pod. Resources that are already gone are not an error.
    Del,
}

impl CniCommand {
    /// Returns the value of `CNI_COMMAND`.
    pub fn as_str(self) -> &'static str {
        match self {
            CniCommand::Add => "ADD",
            CniCommand::Check => "CHECK",
            CniCommand::Del => "DEL",
        }
    }
}

/// A parsed network configuration. It is stored with each pod, so that the pod is detached with the configuration that
/// attached it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PluginNetwork {
    name: String,
    version: String,
    plugins: Vec<Map<String, Value>>,
    /// Whether the plugins may be called with CHECK.
    pub checks: bool,
}

/// A host port that is forwarded to the pod.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PortMapping {
    host_port: i32,
    container_port: i32,
    protocol: String,
    #[serde(rename = "hostIP")]
    host_ip: String,
}

/// Selects the configuration file to use from a directory listing: the first in alphabetical order.
pub fn select_config_file(names: impl Iterator<Item = String>) -> Option<String> {
    names.filter(|name| EXTENSIONS.iter().any(|extension| name.ends_with(extension))).min()
}

impl PluginNetwork {
    /// Parses a plugin list, or the older single-plugin format.
    pub fn read(text: &str) -> Result<PluginNetwork, ConfigError> {
        let file: Map<String, Value> = serde_json::from_str(text).map_err(ConfigError::Json)?;
        let string = |field: &str| file.get(field).and_then(Value::as_str).filter(|string| !string.is_empty());
        let name = string("name").ok_or(ConfigError::Missing("name"))?.to_owned();
        let version = version(&file, string("cniVersion"))?;
        let listed = file.get("plugins").and_then(Value::as_array);
        let plugins: Vec<Map<String, Value>> = match listed {
            Some(plugins) => plugins.iter().filter_map(Value::as_object).cloned().collect(),
            None if file.contains_key("type") => vec![file.clone()],
            None => Vec::new(),
        };
        if plugins.is_empty() {
            return Err(ConfigError::Missing("plugins"));
        }
        for plugin in &plugins {
            let executable = plugin.get("type").and_then(Value::as_str).ok_or(ConfigError::Missing("plugins: type"))?;
            if executable.is_empty() || executable.starts_with('.') || executable.contains('/') {
                return Err(ConfigError::Type(executable.to_owned()));
            }
        }
        let supports_check = VERSIONS_WITH_CHECK.contains(&version.as_str()) && !is_true(file.get("disableCheck"));
        Ok(PluginNetwork { name, version, plugins, checks: supports_check })
    }

    /// Returns the index and executable name of each plugin, in ADD order.
    pub fn executables(&self) -> impl DoubleEndedIterator<Item = (usize, &str)> {
        self.plugins.iter().map(|plugin| plugin.get("type").and_then(Value::as_str).unwrap_or_default()).enumerate()
    }

    /// Whether any plugin has the `portMappings` capability.
    pub fn maps_ports(&self) -> bool {
        self.plugins.iter().any(maps_ports)
    }

    /// Builds a plugin's stdin. `prev_result` is the previous plugin's result, or the final result from when the pod
    /// was attached.
    pub fn input(&self, plugin: usize, ports: &[PortMapping], prev_result: Option<&Value>) -> Vec<u8> {
        let mut input = self.plugins.get(plugin).cloned().unwrap_or_default();
        input.insert("name".to_owned(), json!(self.name));
        input.insert("cniVersion".to_owned(), json!(self.version));
        input.extend(prev_result.map(|prev_result| ("prevResult".to_owned(), prev_result.clone())));
        if maps_ports(&input) && !ports.is_empty() {
            input.insert("runtimeConfig".to_owned(), json!({"portMappings": ports}));
        }
        Value::Object(input).to_string().into_bytes()
    }
}

fn maps_ports(plugin: &Map<String, Value>) -> bool {
    is_true(plugin.get("capabilities").and_then(|capabilities| capabilities.get("portMappings")))
}

fn is_true(value: Option<&Value>) -> bool {
    value.is_some_and(|value| *value == true || *value == "true")
}

/// Returns the newest supported version among `cniVersion` and `cniVersions`.
fn version(file: &Map<String, Value>, named: Option<&str>) -> Result<String, ConfigError> {
    let several = file.get("cniVersions").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let all: Vec<&str> = named.into_iter().chain(several).collect();
    let found = VERSIONS.into_iter().find(|version| all.contains(version)).map(str::to_owned);
    found.ok_or_else(|| {
        all.first().map_or(ConfigError::Missing("cniVersion"), |first| ConfigError::Version((*first).to_owned()))
    })
}

impl PortMapping {
    /// Returns the host ports that a pod requests.
    pub fn of(spec: &PodSpec) -> Vec<PortMapping> {
        let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
        let ports = containers.flat_map(|container| container.ports.iter().flatten());
        let mapping = |port: &ContainerPort| {
            Some(PortMapping {
                host_port: port.host_port.filter(|port| *port > 0)?,
                container_port: port.container_port,
                protocol: port.protocol.as_deref().unwrap_or("TCP").to_lowercase(),
                host_ip: port.host_ip.clone().unwrap_or_default(),
            })
        };
        ports.filter_map(mapping).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: Value) -> PluginNetwork {
        PluginNetwork::read(&file.to_string()).unwrap()
    }

    #[test]
    fn first_config_file_is_selected() {
        let names = ["99-last.conflist", "10-first.conflist", "05-notes.txt", "10-first.conflist.old"];
        assert_eq!(select_config_file(names.map(str::to_owned).into_iter()).as_deref(), Some("10-first.conflist"));
        assert_eq!(select_config_file(["README".to_owned()].into_iter()), None);
    }

    #[test]
    fn each_plugin_gets_its_own_config_and_capabilities() {
        let bridge = json!({"type": "bridge", "ipam": {"type": "host-local"}});
        let portmap = json!({"type": "portmap", "capabilities": {"portMappings": true}});
        let network = read(json!({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge, portmap]}));
        assert_eq!(network.executables().map(|(_, executable)| executable).collect::<Vec<_>>(), ["bridge", "portmap"]);
        assert!(network.checks && network.maps_ports());
        let port = json!({"containerPort": 8080, "hostPort": 80});
        let spec = json!({"containers": [{"name": "c", "ports": [port, {"containerPort": 9}]}]});
        let ports = PortMapping::of(&serde_json::from_value(spec).unwrap());
        let prev_result = json!({"ips": []});
        let input =
            |plugin, prev_result| serde_json::from_slice::<Value>(&network.input(plugin, &ports, prev_result)).unwrap();
        let first = json!({"type": "bridge", "ipam": {"type": "host-local"}, "name": "pods", "cniVersion": "1.0.0"});
        assert_eq!(input(0, None), first);
        let mapped = json!([{"hostPort": 80, "containerPort": 8080, "protocol": "tcp", "hostIP": ""}]);
        let second = json!({
            "type": "portmap", "capabilities": {"portMappings": true}, "name": "pods", "cniVersion": "1.0.0",
            "prevResult": prev_result, "runtimeConfig": {"portMappings": mapped},
        });
        assert_eq!(input(1, Some(&prev_result)), second);
    }

    #[test]
    fn newest_common_version_is_used() {
        let network = |fields: Value| {
            let mut file = json!({"name": "pods", "type": "ptp"});
            file.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            let network = read(file);
            (network.version, network.checks)
        };
        assert_eq!(network(json!({"cniVersion": "0.3.1"})), ("0.3.1".to_owned(), false));
        assert_eq!(network(json!({"cniVersions": ["0.4.0", "1.1.0", "9.0.0"]})), ("1.1.0".to_owned(), true));
        assert_eq!(network(json!({"cniVersion": "1.0.0", "disableCheck": true})), ("1.0.0".to_owned(), false));
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let error = |file: &str| PluginNetwork::read(file).unwrap_err().to_string();
        let file = |version: &str, executable: &str| {
            json!({"name": "pods", "cniVersion": version, "plugins": [{"type": executable}]}).to_string()
        };
        assert_eq!(error("[]"), "not a valid JSON network configuration");
        assert_eq!(error("{}"), "name is missing");
        assert_eq!(error(r#"{"name": "pods"}"#), "cniVersion is missing");
        assert_eq!(error(r#"{"name": "pods", "cniVersion": "1.0.0"}"#), "plugins is missing");
        assert_eq!(
            error(&file("2.0.0", "ptp")),
            "cniVersion \"2.0.0\" is not supported; supported versions are 0.3.0 to 1.1.0"
        );
        assert_eq!(error(&file("1.0.0", "../sh")), "plugins: type \"../sh\" is not a valid executable name");
    }
}
