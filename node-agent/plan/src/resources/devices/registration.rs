//! Validates device plugin registrations.

use std::path::{Component, Path, PathBuf};

use xebec_model::names;

/// The supported version of the device plugin API.
const VERSION: &str = "v1beta1";

/// The reason why a registration is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DevicePluginError {
    #[error("version {0} of the device plugin API is not supported; this node supports v1beta1")]
    Version(String),
    /// Containers could not request a resource of this name.
    #[error("resource name {0:?} is not a valid extended resource name, such as example.com/device")]
    Resource(String),
    /// The socket is outside the plugin directory.
    #[error("endpoint {0:?} is not a socket in the device plugin directory")]
    Endpoint(String),
}

/// Checks that a plugin supports the API version and that the resource name is valid.
pub fn check(versions: &[String], resource: &str) -> Result<(), DevicePluginError> {
    if versions.iter().all(|version| version != VERSION) {
        return Err(DevicePluginError::Version(versions.join(", ")));
    }
    // ResourceQuotas refer to the resource by this name.
    let is_name = names::qualified_name(&format!("requests.{resource}")).is_ok();
    if !is_name || !resource.contains('/') || resource.contains("kubernetes.io/") || resource.starts_with("requests.") {
        return Err(DevicePluginError::Resource(resource.to_owned()));
    }
    Ok(())
}

/// Returns the path of a plugin's socket in the plugin directory.
pub fn socket(directory: &Path, endpoint: &str) -> Result<PathBuf, DevicePluginError> {
    let is_below =
        !endpoint.is_empty() && Path::new(endpoint).components().all(|part| matches!(part, Component::Normal(_)));
    if is_below { Ok(directory.join(endpoint)) } else { Err(DevicePluginError::Endpoint(endpoint.to_owned())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_and_extended_resource_name_are_validated() {
        let check = |version: &str, resource: &str| check(&[version.to_owned()], resource);
        assert_eq!(check("v1beta1", "nvidia.com/gpu"), Ok(()));
        assert_eq!(check("v1", "nvidia.com/gpu"), Err(DevicePluginError::Version("v1".to_owned())));
        for name in ["cpu", "kubernetes.io/gpu", "requests.example.com/gpu", "example.com/", ""] {
            assert_eq!(check("v1beta1", name), Err(DevicePluginError::Resource(name.to_owned())));
        }
    }

    #[test]
    fn socket_must_be_in_the_plugin_directory() {
        assert_eq!(socket(Path::new("/plugins"), "gpu.sock"), Ok(PathBuf::from("/plugins/gpu.sock")));
        for endpoint in ["", "/run/a.sock", "../a.sock"] {
            assert_eq!(socket(Path::new("/plugins"), endpoint), Err(DevicePluginError::Endpoint(endpoint.to_owned())));
        }
    }
}
