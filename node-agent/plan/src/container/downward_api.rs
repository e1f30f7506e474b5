//! The downward API: pod fields and resources as text, for environment variables and volume files.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, ObjectFieldSelector, Pod, ResourceFieldSelector};
use xebec_go_template::quoted;

use crate::network::addresses::Addresses;
use crate::resources::{self, NodeResources, as_container, downward_api_value};

/// The pod and node information that the downward API exposes.
#[derive(Clone, Copy, Debug)]
pub struct DownwardApiContext<'a> {
    pub pod: &'a Pod,
    /// The pod's addresses.
    pub addresses: Option<Addresses>,
    /// The node's addresses.
    pub host: Addresses,
    pub node_name: &'a str,
    /// The node's resources.
    pub node: NodeResources,
}

impl DownwardApiContext<'_> {
    /// Returns the value of a field, or `None` if there is no such field.
    pub fn field(&self, selector: &ObjectFieldSelector) -> Option<String> {
        let metadata = &self.pod.metadata;
        let spec = self.pod.spec.as_ref();
        match selector.field_path.as_str() {
            "metadata.name" => metadata.name.clone(),
            "metadata.namespace" => metadata.namespace.clone(),
            "metadata.uid" => metadata.uid.clone(),
            "metadata.labels" => Some(lines(metadata.labels.as_ref())),
            "metadata.annotations" => Some(lines(metadata.annotations.as_ref())),
            "spec.nodeName" => Some(self.node_name.to_owned()),
            "spec.serviceAccountName" => Some(spec?.service_account_name.clone().unwrap_or_default()),
            "status.hostIP" => Some(self.host.first.to_string()),
            "status.hostIPs" => Some(list(self.host)),
            "status.podIP" => Some(self.addresses.map(|pod| pod.first.to_string()).unwrap_or_default()),
            "status.podIPs" => Some(self.addresses.map(list).unwrap_or_default()),
            path => self.keyed(path),
        }
    }

    /// Resolves `metadata.labels['key']` and `metadata.annotations['key']`.
    fn keyed(&self, path: &str) -> Option<String> {
        let (map, rest) = if let Some(rest) = path.strip_prefix("metadata.labels['") {
            (self.pod.metadata.labels.as_ref(), rest)
        } else {
            (self.pod.metadata.annotations.as_ref(), path.strip_prefix("metadata.annotations['")?)
        };
        let key = rest.strip_suffix("']")?;
        Some(map.and_then(|map| map.get(key)).cloned().unwrap_or_default())
    }

    /// Returns a container's request or limit, falling back to the pod's limit if the container has none. Returns
    /// `None` for an unknown resource or container.
    pub fn resource(&self, selector: &ResourceFieldSelector, container: Option<&Container>) -> Option<String> {
        let spec = self.pod.spec.as_ref()?;
        let named = selector.container_name.as_deref().filter(|name| !name.is_empty());
        let container = match named {
            Some(name) => crate::pod_spec::lookup::container_of(spec, name),
            None => container.map(Cow::Borrowed),
        }?;
        let pod_level = as_container(spec);
        let limit = selector.resource.strip_prefix("limits.");
        let inherits = limit.is_some_and(|name| resources::limit(&container, name).is_none());
        downward_api_value(
            if inherits { &pod_level } else { &container },
            &selector.resource,
            selector.divisor.as_ref(),
            &self.node,
        )
    }
}

fn list(addresses: Addresses) -> String {
    addresses.all().map(|address| address.to_string()).collect::<Vec<_>>().join(",")
}

/// Formats one `key="value"` per line, with the value quoted as Go does.
fn lines(map: Option<&BTreeMap<String, String>>) -> String {
    let line = |(key, value): (&String, &String)| format!("{key}={}", quoted(value));
    map.into_iter().flatten().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_as_in_go() {
        let notes = [("a", "1"), ("b", "\u{1b}[1m\n")].map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(lines(Some(&notes.into())), "a=\"1\"\nb=\"\\x1b[1m\\n\"");
        assert_eq!(lines(None), "");
    }
}
