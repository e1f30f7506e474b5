//! The downward API: fields of the pod as text, for environment variables and files.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, ObjectFieldSelector, Pod, ResourceFieldSelector};
use xebec_go_template::quoted;

use crate::addresses::Addresses;
use crate::resources::{self, NodeSize, as_container, shown};

/// What a container may be told of its pod and node.
#[derive(Clone, Copy, Debug)]
pub struct Surroundings<'a> {
    /// The pod.
    pub pod: &'a Pod,
    /// The pod's addresses.
    pub addresses: Option<Addresses>,
    /// The node's addresses.
    pub host: Addresses,
    /// The node's name.
    pub node_name: &'a str,
    /// The node's size.
    pub node: NodeSize,
}

impl Surroundings<'_> {
    /// The value of a field; absent if there is no such field.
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

    /// `metadata.labels['key']` and `metadata.annotations['key']`.
    fn keyed(&self, path: &str) -> Option<String> {
        let (map, rest) = if let Some(rest) = path.strip_prefix("metadata.labels['") {
            (self.pod.metadata.labels.as_ref(), rest)
        } else {
            (self.pod.metadata.annotations.as_ref(), path.strip_prefix("metadata.annotations['")?)
        };
        let key = rest.strip_suffix("']")?;
        Some(map.and_then(|map| map.get(key)).cloned().unwrap_or_default())
    }

    /// The value of a container's request or limit, or of its pod's limit where it has none; absent if there is no such resource or container.
    pub fn resource(&self, selector: &ResourceFieldSelector, container: Option<&Container>) -> Option<String> {
        let spec = self.pod.spec.as_ref()?;
        let named = selector.container_name.as_deref().filter(|name| !name.is_empty());
        let container = match named {
            Some(name) => crate::pod::event::container_of(spec, name),
            None => container.map(Cow::Borrowed),
        }?;
        let whole = as_container(spec);
        let limit = selector.resource.strip_prefix("limits.");
        let inherits = limit.is_some_and(|name| resources::limit(&container, name).is_none());
        shown(if inherits { &whole } else { &container }, &selector.resource, selector.divisor.as_ref(), &self.node)
    }
}

fn list(addresses: Addresses) -> String {
    addresses.all().map(|address| address.to_string()).collect::<Vec<_>>().join(",")
}

/// One `key="value"` a line, the value escaped as programs written in Go expect it.
fn lines(map: Option<&BTreeMap<String, String>>) -> String {
    let line = |(key, value): (&String, &String)| format!("{key}={}", quoted(value));
    map.into_iter().flatten().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_seen_is_escaped_as_go_does() {
        let notes = [("a", "1"), ("b", "\u{1b}[1m\n")].map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(lines(Some(&notes.into())), "a=\"1\"\nb=\"\\x1b[1m\\n\"");
        assert_eq!(lines(None), "");
    }
}
