//! Validates plugins that register on the node, and determines their type.

use xebec_model::names;

pub use crate::compat::deprecated_plugins_aliases::*;
use crate::resources::devices::registration;
use crate::resources::devices::registration::DevicePluginError;

/// A plugin's response to `GetInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PluginInfo {
    /// The plugin type, such as `CSIPlugin`.
    pub kind: String,
    pub name: String,
    /// The API versions or services that it supports.
    pub versions: Vec<String>,
}

/// The type of a supported plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PluginType {
    /// A CSI driver.
    Storage,
    /// A DRA driver, with the newest of its services that this node supports.
    Devices(DraService),
    /// A device plugin, which is named after the resource that it manages.
    Resource,
}

/// The gRPC service of a DRA driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DraService {
    /// `v1.DRAPlugin`.
    V1,
    /// `v1beta1.DRAPlugin`.
    V1Beta1,
}

/// The reason why a plugin is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("plugin type {0} is not supported; this node supports CSIPlugin, DRAPlugin and DevicePlugin")]
    Kind(String),
    /// The CSI driver does not support version 1.
    #[error("driver {name} supports CSI versions {versions:?}, but this node requires version 1")]
    Version { name: String, versions: Vec<String> },
    /// The DRA driver offers no supported service.
    #[error(
        "driver {name} offers the services {services:?}, but this node requires v1.DRAPlugin or \
         v1beta1.DRAPlugin"
    )]
    Service { name: String, services: Vec<String> },
    /// The name is invalid, and so cannot be used for directories and devices.
    #[error("driver name {name:?}: {why}")]
    Name { name: String, why: String },
    /// The device plugin's registration is invalid.
    #[error(transparent)]
    Unfit(#[from] DevicePluginError),
    /// Without a node ID, no volume can be attached to the node.
    #[error("driver {0} reported no ID for this node")]
    NoId(String),
}

/// Validates a plugin and returns its type.
pub fn check(plugin: &PluginInfo) -> Result<PluginType, Refusal> {
    let PluginInfo { kind, name, versions } = plugin;
    let misnamed = |reason| Refusal::Name { name: name.clone(), why: reason };
    match kind.as_str() {
        "CSIPlugin" => {
            names::csi_driver(name).map_err(misnamed)?;
            let major = |version: &String| version.trim_start_matches('v').split('.').next() == Some("1");
            let error = || Refusal::Version { name: name.clone(), versions: versions.clone() };
            versions.iter().any(major).then_some(PluginType::Storage).ok_or_else(error)
        }
        "DRAPlugin" => {
            names::dns_subdomain(name).map_err(misnamed)?;
            let services = [("v1.DRAPlugin", DraService::V1), ("v1beta1.DRAPlugin", DraService::V1Beta1)];
            let offered = services.into_iter().find(|(service, _)| versions.iter().any(|version| version == service));
            let error = || Refusal::Service { name: name.clone(), services: versions.clone() };
            offered.map(|(_, service)| PluginType::Devices(service)).ok_or_else(error)
        }
        "DevicePlugin" => Ok(registration::check(versions, name).map(|()| PluginType::Resource)?),
        _ => Err(Refusal::Kind(kind.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(kind: &str, name: &str, versions: &[&str]) -> Result<PluginType, String> {
        let versions = versions.iter().map(|version| (*version).to_owned()).collect();
        let plugin = PluginInfo { kind: kind.into(), name: name.into(), versions };
        check(&plugin).map_err(|error| error.to_string())
    }

    #[test]
    fn csi_drivers_must_support_version_1() {
        assert_eq!(found("CSIPlugin", "nfs.csi.k8s.io", &["1.0.0"]), Ok(PluginType::Storage));
        assert_eq!(found("CSIPlugin", "nfs.csi.k8s.io", &["v1.9.0"]), Ok(PluginType::Storage));
        assert!(found("CSIPlugin", "nfs.csi.k8s.io", &["0.3.0"]).unwrap_err().contains("0.3.0"));
        assert!(found("CSIPlugin", "../nfs", &["1.0.0"]).unwrap_err().starts_with("driver name \"../nfs\""));
        assert!(found("NetworkPlugin", "net", &["1.0.0"]).unwrap_err().contains("NetworkPlugin"));
    }

    #[test]
    fn device_plugins_are_named_after_their_resource() {
        assert_eq!(found("DevicePlugin", "example.com/nic", &["v1alpha", "v1beta1"]), Ok(PluginType::Resource));
        assert!(found("DevicePlugin", "example.com/nic", &["v1"]).unwrap_err().starts_with("version v1 of the"));
        assert!(found("DevicePlugin", "nic", &["v1beta1"]).unwrap_err().starts_with("resource name \"nic\""));
    }

    #[test]
    fn dra_drivers_use_their_newest_supported_service() {
        let found = |name, services: &[&str]| found("DRAPlugin", name, services);
        let (new, old) = (Ok(PluginType::Devices(DraService::V1)), Ok(PluginType::Devices(DraService::V1Beta1)));
        assert_eq!(found("gpu.example.com", &["v1beta1.DRAPlugin", "v1.DRAPlugin"]), new);
        assert_eq!(found("gpu.example.com", &["v1beta1.DRAPlugin", "v1alpha1.NodeHealth"]), old);
        assert!(found("gpu.example.com", &["1.0.0"]).unwrap_err().contains("1.0.0"));
        assert!(found("GPU", &["v1.DRAPlugin"]).unwrap_err().starts_with("driver name \"GPU\""));
    }
}
