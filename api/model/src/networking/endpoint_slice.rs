//! The EndpointSlice fields needed on every change, decoded once for the controllers, delivery to nodes and callers of
//! the Service.
//!
//! Every change to a pod behind a Service rewrites a slice of up to 100 endpoints, so endpoints are stored compactly,
//! with all their strings in one buffer.

use k8s_openapi::api::discovery::v1::{Endpoint, EndpointPort};
use serde::Deserialize;

use crate::Meta;
use crate::kinds::POD;
use crate::meta::Metadata;

/// The frequently read fields of an EndpointSlice.
#[derive(Clone, Debug, PartialEq)]
pub struct SliceInfo {
    /// `IPv4`, `IPv6` or `FQDN`.
    pub address_type: Box<str>,
    /// The ports shared by all endpoints.
    pub ports: Box<[EndpointPort]>,
    endpoints: Box<[PackedEndpoint]>,
    /// The strings of all endpoints, concatenated.
    strings: Box<str>,
}

/// One endpoint. Unset fields are empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EndpointInfo<'a> {
    /// The first address.
    pub address: &'a str,
    pub hostname: &'a str,
    /// Whether the endpoint receives traffic. An unset condition counts as ready.
    pub is_ready: bool,
    /// Whether the endpoint is terminating but still serving.
    pub is_leaving: bool,
    /// Whether the target object is a pod.
    pub is_pod: bool,
    /// The namespace of the target object, if it differs from the slice's.
    pub namespace: &'a str,
    /// The name of the target object.
    pub name: &'a str,
    /// The UID of the target object.
    pub uid: &'a str,
    /// Zone hints, separated by spaces. Empty if there are none.
    pub zones: &'a str,
    /// Node hints, separated by spaces. Empty if there are none.
    pub nodes: &'a str,
}

#[derive(Clone, Debug, PartialEq)]
struct PackedEndpoint {
    /// Byte lengths of the address, hostname, namespace, name, UID, zones and nodes.
    lengths: [u32; 7],
    is_ready: bool,
    is_draining: bool,
    is_pod: bool,
}

/// The decoded part of a stored slice.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredSlice {
    address_type: String,
    api_version: String,
    endpoints: Option<Vec<Endpoint>>,
    kind: String,
    metadata: Metadata,
    ports: Option<Vec<EndpointPort>>,
}

impl SliceInfo {
    /// Returns the endpoints in order.
    pub fn endpoints(&self) -> impl Iterator<Item = EndpointInfo<'_>> {
        let mut rest = &*self.strings;
        self.endpoints.iter().map(move |packed| {
            let [address, hostname, namespace, name, uid, zones, nodes] = packed.lengths.map(|length| {
                let (text, tail) = rest.split_at(length as usize);
                rest = tail;
                text
            });
            let PackedEndpoint { is_ready, is_draining, is_pod, .. } = *packed;
            EndpointInfo {
                address,
                hostname,
                is_ready,
                is_leaving: is_draining,
                is_pod,
                namespace,
                name,
                uid,
                zones,
                nodes,
            }
        })
    }

    /// Decodes the metadata and slice fields in one pass. Returns `None` if the bytes are not an EndpointSlice.
    pub(crate) fn read(bytes: &[u8]) -> Option<(Meta, Self)> {
        let stored: StoredSlice = serde_json::from_slice(bytes).ok()?;
        let meta = Meta::new(stored.api_version, stored.kind, stored.metadata);
        if (meta.api_version.as_str(), meta.kind.as_str()) != ("discovery.k8s.io/v1", "EndpointSlice") {
            return None;
        }
        let mut strings = String::new();
        let endpoints = stored.endpoints.into_iter().flatten();
        let endpoints = endpoints.map(|endpoint| PackedEndpoint::new(endpoint, &meta, &mut strings)).collect();
        let ports = stored.ports.unwrap_or_default().into();
        Some((meta, Self { address_type: stored.address_type.into(), ports, endpoints, strings: strings.into() }))
    }
}

impl PackedEndpoint {
    /// Packs an endpoint, appending its strings to `strings`.
    fn new(endpoint: Endpoint, slice: &Meta, strings: &mut String) -> Self {
        let target = endpoint.target_ref.unwrap_or_default();
        let is_pod = POD.is_referenced_by(&target);
        let conditions = endpoint.conditions.unwrap_or_default();
        let is_ready = conditions.ready != Some(false);
        let is_draining = !is_ready && conditions.terminating == Some(true) && conditions.serving == Some(true);
        let namespace = target.namespace.filter(|namespace| slice.namespace.as_ref() != Some(namespace));
        let address = endpoint.addresses.into_iter().next();
        let hints = endpoint.hints.unwrap_or_default();
        let zones = hints.for_zones.map(|zones| joined(zones.into_iter().map(|zone| zone.name)));
        let nodes = hints.for_nodes.map(|nodes| joined(nodes.into_iter().map(|node| node.name)));
        let lengths = [address, endpoint.hostname, namespace, target.name, target.uid, zones, nodes].map(|text| {
            let text = text.unwrap_or_default();
            strings.push_str(&text);
            u32::try_from(text.len()).expect("objects are at most a few megabytes")
        });
        Self { lengths, is_ready, is_draining, is_pod }
    }
}

/// Joins with spaces, which zone and node names cannot contain.
fn joined(names: impl Iterator<Item = String>) -> String {
    names.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::Object;

    fn slice() -> Value {
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": "db-1", "namespace": "shop"}, "ports": [{"name": "sql", "port": 5432, "protocol": "TCP"}],
            "endpoints": [
                {"addresses": ["10.42.0.2", "10.42.0.3"], "hostname": "db-0", "conditions": {"ready": false},
                    "targetRef": {"kind": "Pod", "name": "db-0", "namespace": "shop", "uid": "\"ü\""}},
                {"addresses": ["192.0.2.7"]},
                {"addresses": ["10.42.0.4"], "conditions": {"ready": true},
                    "hints": {"forNodes": [{"name": "n1"}], "forZones": [{"name": "a"}, {"name": "b"}]},
                    "targetRef": {"kind": "Machine", "name": "m", "namespace": "hall"}},
                {"addresses": ["10.42.0.5"], "conditions": {"ready": false, "serving": true, "terminating": true}},
                {"addresses": ["10.42.0.6"], "conditions": {"ready": false, "serving": false, "terminating": true}},
            ],
        })
    }

    #[test]
    fn slice_info_matches_stored_slice() {
        let bytes = Object::from_value(slice()).unwrap().bytes().clone();
        let object = Object::from_stored_with_info(bytes).unwrap();
        let info = object.endpoint_slice().unwrap();
        assert_eq!((&*info.address_type, json!(info.ports)), ("IPv4", slice()["ports"].clone()));
        let ready = EndpointInfo { is_ready: true, ..EndpointInfo::default() };
        let expect = [
            EndpointInfo {
                address: "10.42.0.2",
                hostname: "db-0",
                is_pod: true,
                name: "db-0",
                uid: "\"ü\"",
                ..EndpointInfo::default()
            },
            EndpointInfo { address: "192.0.2.7", ..ready },
            EndpointInfo { address: "10.42.0.4", namespace: "hall", name: "m", zones: "a b", nodes: "n1", ..ready },
            EndpointInfo { address: "10.42.0.5", is_leaving: true, ..EndpointInfo::default() },
            EndpointInfo { address: "10.42.0.6", ..EndpointInfo::default() },
        ];
        assert_eq!(info.endpoints().collect::<Vec<_>>(), expect);
        assert_eq!((object.meta().name.as_str(), object.decode_count()), ("db-1", 1));
    }

    #[test]
    fn custom_resource_with_slice_prefix_is_not_a_slice() {
        let mut custom = slice();
        custom["apiVersion"] = json!("example.com/v1");
        let object = Object::from_value(custom).unwrap();
        let object = Object::from_stored_with_info(object.bytes().clone()).unwrap();
        assert_eq!((object.meta().api_version.as_str(), object.endpoint_slice()), ("example.com/v1", None));
    }
}
