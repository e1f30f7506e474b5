//! Merges the parts of a Node object that come from its agent.

use serde_json::{Map, Value, json};
use xebec_controllers::nodes::lifecycle::NODE_STATUS_UNKNOWN;
use xebec_kinds::kinds::NODE;
use xebec_model::fit::NOT_READY;
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::networking::family::{Cidrs, Family};
use xebec_model::node::{EXTERNAL_IPS, NETWORK_ENCRYPTED, WIREGUARD_KEYS};
use xebec_model::value;
use xebec_proto::v1::{DeviceResource, Heartbeat, Hello};

/// The Node as its agent describes it in the Hello message.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::agent_sessions) struct HelloNode {
    name: String,
    labels: Map<String, Value>,
    annotations: Map<String, Value>,
    taints: Value,
    /// Capacity, allocatable, addresses, nodeInfo: all but conditions, which come with heartbeats.
    status: Map<String, Value>,
}

/// The status that a node reports in its heartbeats.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::agent_sessions) struct ReportedNodeStatus {
    conditions: Vec<Value>,
    /// `None` until the node has reported its images.
    images: Option<Vec<Value>>,
    /// `None` until the node has reported its devices.
    devices: Option<Vec<DeviceResource>>,
    /// The public keys with which other nodes encrypt traffic to this node. Agents of older releases have none.
    wireguard_keys: String,
}

/// Twice the length of two keys. Bounded because the keys are sent to all nodes.
const MAX_KEYS_LEN: usize = 256;

impl ReportedNodeStatus {
    /// Applies the updates in a heartbeat. Returns whether there were any.
    pub(in crate::agent_sessions) fn apply_heartbeat(&mut self, heartbeat: &Heartbeat) -> serde_json::Result<bool> {
        let Heartbeat { conditions_json, images_json, devices, wireguard_keys, .. } = heartbeat;
        if !conditions_json.is_empty() {
            self.conditions = serde_json::from_slice(conditions_json)?;
        }
        if !images_json.is_empty() {
            let images: Value = serde_json::from_slice(images_json)?;
            // Canonicalize as the store does, so that comparisons with the stored object match.
            let mut node = json!({"status": {"images": images}});
            NODE.canonicalize(&mut node);
            self.images = Some(value::list(&node, "/status/images").to_vec());
        }
        if let Some(devices) = devices {
            self.devices = Some(devices.resources.clone());
        }
        if let Some(keys) = wireguard_keys {
            self.wireguard_keys = if keys.len() <= MAX_KEYS_LEN { keys.clone() } else { String::new() };
        }
        let is_empty =
            conditions_json.is_empty() && images_json.is_empty() && devices.is_none() && wireguard_keys.is_none();
        Ok(!is_empty)
    }

    /// Whether the node has reported its conditions.
    pub(super) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    fn is_ready(&self) -> bool {
        self.conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    }

    /// Whether the node reports an encryption condition. One that has just started and has keys will do so soon.
    fn reports_encryption(&self) -> bool {
        !self.wireguard_keys.is_empty()
            || self.conditions.iter().any(|condition| condition["type"] == NETWORK_ENCRYPTED)
    }

    /// Returns the new value of the keys annotation if it must change; `Null` removes it. An agent reports its keys, if
    /// any, before its conditions.
    pub(super) fn keys_to_write(&self, written: Option<&str>) -> Option<Value> {
        let keys = Some(self.wireguard_keys.as_str()).filter(|keys| !keys.is_empty());
        (!self.conditions.is_empty() && keys != written).then(|| json!(keys))
    }
}

impl HelloNode {
    /// Parses a Hello. The error is returned to the agent.
    pub(in crate::agent_sessions) fn parse(hello: &Hello) -> Result<HelloNode, String> {
        let mut node: Value = if hello.node_json.is_empty() {
            json!({})
        } else {
            serde_json::from_slice(&hello.node_json).map_err(|error| format!("cannot parse node_json: {error}"))?
        };
        // Canonicalize as the store does, so that comparisons with the stored object match.
        NODE.canonicalize(&mut node);
        let map = |pointer: &str| node.pointer(pointer).and_then(Value::as_object).cloned().unwrap_or_default();
        let mut status = map("/status");
        status.remove("conditions");
        Ok(HelloNode {
            name: hello.node_name.clone(),
            labels: map("/metadata/labels"),
            annotations: map("/metadata/annotations"),
            taints: node.pointer("/spec/taints").cloned().unwrap_or(Value::Null),
            status,
        })
    }

    /// Drops node addresses of IP families that the cluster does not use.
    pub(in crate::agent_sessions) fn for_families(mut self, cluster: &Cidrs) -> HelloNode {
        let is_needed = |address: &Value| {
            let family = value::text(address, "/address").map(Family::of_text);
            let is_ip = matches!(value::text(address, "/type"), Some("InternalIP" | "ExternalIP"));
            !is_ip || family.is_none_or(|ip_family| cluster.of(ip_family).is_some())
        };
        if let Some(addresses) = self.status.get_mut("addresses").and_then(Value::as_array_mut) {
            addresses.retain(is_needed);
        }
        self
    }

    /// Returns the object to create, without a status. The agent's taints apply only at creation; afterwards others
    /// manage them.
    pub(super) fn object(&self, reported: &ReportedNodeStatus) -> Value {
        let mut node = json!({"apiVersion": "v1", "kind": "Node",
            "metadata": {"name": self.name, "labels": self.labels, "annotations": self.annotations}, "spec": {}});
        let mut taints = self.taints.as_array().cloned().unwrap_or_default();
        if !reported.is_ready() && taints.iter().all(|taint| taint["key"] != NOT_READY) {
            // Third-party schedulers rely on this taint, so it must be present from the start.
            taints.push(json!({"key": NOT_READY, "effect": "NoSchedule"}));
        }
        if !taints.is_empty() {
            node["spec"]["taints"] = json!(taints);
        }
        if let Some(keys) = reported.keys_to_write(None) {
            node["metadata"]["annotations"][WIREGUARD_KEYS] = keys;
        }
        node
    }

    /// Merges in the agent's labels and annotations, preserving those of others. Returns `None` if nothing changes.
    pub(super) fn with_metadata(&self, node: &Value) -> Option<Value> {
        let mut updated = node.clone();
        merge_map(&mut updated["metadata"], "labels", &self.labels);
        merge_map(&mut updated["metadata"], "annotations", &self.annotations);
        (&updated != node).then_some(updated)
    }

    /// Returns the external IPs configured on a previous agent, if this agent has none configured.
    pub(super) fn stale_external_ips<'a>(&self, annotations: impl FnOnce(&str) -> Option<&'a str>) -> Option<&'a str> {
        if self.annotations.contains_key(EXTERNAL_IPS) { None } else { annotations(EXTERNAL_IPS) }
    }

    /// Merges in the agent's status and conditions, preserving those of others. Returns `None` if nothing changes. A
    /// condition that the leader has set to Unknown stays until the leader clears it, because another master may
    /// receive heartbeats that the leader does not.
    pub(super) fn with_status(&self, node: &Value, reported: &ReportedNodeStatus, now: &str) -> Option<Value> {
        let mut updated = node.clone();
        if updated["status"].is_null() {
            updated["status"] = json!({});
        }
        for (field, value) in &self.status {
            updated["status"][field] = value.clone();
        }
        // Agents of older releases report no runtime handlers, and lack some features of newer ones.
        if let Some(status) = updated["status"].as_object_mut().filter(|_| !self.status.contains_key("runtimeHandlers"))
        {
            status.remove("runtimeHandlers");
        }
        let stale_external_ips = self.stale_external_ips(|key| node["metadata"]["annotations"][key].as_str());
        preserve_foreign_addresses(&mut updated["status"], &node["status"], stale_external_ips.unwrap_or_default());
        preserve_extended_resources(&mut updated["status"], &node["status"]);
        reported.devices.iter().flatten().for_each(|devices| set_device_resource(&mut updated["status"], devices));
        match reported.images.as_deref() {
            None => {}
            // An empty image list omits the field.
            Some([]) => _ = updated["status"].as_object_mut().and_then(|status| status.remove("images")),
            Some(images) => updated["status"]["images"] = json!(images),
        }
        for condition in reported.conditions.iter().filter(|condition| !is_set_by_leader(node, condition)) {
            set_condition(&mut updated, condition, now);
        }
        if !reported.conditions.is_empty() && !reported.reports_encryption() {
            let conditions = updated["status"]["conditions"].as_array_mut();
            conditions.into_iter().for_each(|list| list.retain(|condition| condition["type"] != NETWORK_ENCRYPTED));
        }
        (updated["status"] != node["status"]).then_some(updated)
    }
}

/// Preserves addresses of types that the agent does not report, such as an ExternalIP written by a cloud controller.
/// Those in `stale_external_ips` came from a previous agent and are dropped.
fn preserve_foreign_addresses(status: &mut Value, before: &Value, stale_external_ips: &str) {
    let Some(reported_addresses) = status.get_mut("addresses").and_then(Value::as_array_mut) else { return };
    let is_stale = |address: &Value| {
        let text = value::text(address, "/address").unwrap_or_default();
        address["type"] == "ExternalIP" && stale_external_ips.split(',').any(|stale_ip| stale_ip == text)
    };
    let is_foreign = |address: &&Value| {
        !reported_addresses.iter().any(|reported| reported["type"] == address["type"]) && !is_stale(address)
    };
    let others: Vec<Value> = value::list(before, "/addresses").iter().filter(is_foreign).cloned().collect();
    reported_addresses.extend(others);
}

/// Preserves extended resources without a device plugin, such as `example.com/dongle`. Their capacity is whatever was
/// written to the node's status, and all of it is allocatable.
fn preserve_extended_resources(status: &mut Value, before: &Value) {
    for (name, amount) in value::entries(before, "/capacity").filter(|(name, _)| name.contains('/')) {
        for list in ["capacity", "allocatable"] {
            if let Some(amounts) = status.get_mut(list).and_then(Value::as_object_mut) {
                amounts.entry(name).or_insert_with(|| amount.clone());
            }
        }
    }
}

/// Sets the amounts of a device plugin's resource, overriding other writers.
fn set_device_resource(status: &mut Value, devices: &DeviceResource) {
    let DeviceResource { name, capacity, allocatable } = devices;
    for (list, amount) in [("capacity", capacity), ("allocatable", allocatable)] {
        status[list][name] = json!(amount.to_string());
    }
}

fn is_set_by_leader(node: &Value, reported: &Value) -> bool {
    let current = reported["type"].as_str().and_then(|condition_type| conditions::find(node, condition_type));
    current.is_some_and(|current| current["status"] == "Unknown" && current["reason"] == NODE_STATUS_UNKNOWN)
}

fn merge_map(metadata: &mut Value, field: &str, desired: &Map<String, Value>) {
    if desired.is_empty() {
        return;
    }
    if metadata[field].is_null() {
        metadata[field] = json!({});
    }
    for (key, value) in desired {
        metadata[field][key] = value.clone();
    }
}

/// `lastHeartbeatTime` changes only when the condition does; liveness itself is tracked in memory.
fn set_condition(node: &mut Value, condition: &Value, now: &str) {
    let text = |field: &str| condition[field].as_str().unwrap_or_default();
    let condition_type = text("type");
    let new = Condition { condition_type, status: text("status"), reason: text("reason"), message: text("message") };
    if condition_type.is_empty() || !conditions::set(node, new, now) {
        return;
    }
    let list = node["status"]["conditions"].as_array_mut().into_iter().flatten();
    for changed in list.filter(|other| other["type"] == condition_type) {
        changed["lastHeartbeatTime"] = json!(now);
    }
}

#[cfg(test)]
mod tests {
    use xebec_proto::v1::DeviceResources;

    use super::*;

    fn hello() -> HelloNode {
        let node = json!({"metadata": {"labels": {"zone": "a"}}, "spec": {"taints": [{"key": "k", "effect": "NoSchedule"}]},
            "status": {"capacity": {"cpu": "2"}, "conditions": [{"type": "Ready", "status": "True"}]}});
        let node_json = serde_json::to_vec(&node).unwrap().into();
        HelloNode::parse(&Hello { node_name: "n1".into(), node_json, ..Default::default() }).unwrap()
    }

    #[test]
    fn single_stack_cluster_drops_addresses_of_the_other_family() {
        let address = |kind: &str, address: &str| json!({"type": kind, "address": address});
        let addresses =
            [address("InternalIP", "192.0.2.1"), address("InternalIP", "2001:db8::1"), address("Hostname", "n1")];
        let node_json = serde_json::to_vec(&json!({"status": {"addresses": addresses}})).unwrap().into();
        let hello = HelloNode::parse(&Hello { node_json, ..Default::default() }).unwrap();
        assert_eq!(hello.status["addresses"], json!(addresses));
        let known_to =
            |cluster: &str| hello.clone().for_families(&cluster.parse().unwrap()).status["addresses"].clone();
        assert_eq!(known_to("10.42.0.0/16"), json!([addresses[0], addresses[2]]));
        assert_eq!(known_to("fd00:42::/56"), json!([addresses[1], addresses[2]]));
        assert_eq!(known_to("10.42.0.0/16,fd00:42::/56"), json!(addresses));
    }

    fn reported_status(conditions: &Value, images: &Value) -> ReportedNodeStatus {
        let (conditions_json, images_json) = (conditions.to_string().into(), images.to_string().into());
        let mut reported = ReportedNodeStatus::default();
        assert!(reported.apply_heartbeat(&Heartbeat { conditions_json, images_json, ..Default::default() }).unwrap());
        assert!(!reported.apply_heartbeat(&Heartbeat::default()).unwrap(), "an empty heartbeat changes nothing");
        reported
    }

    #[test]
    fn foreign_labels_are_preserved() {
        let node = json!({"metadata": {"name": "n1", "labels": {"team": "x", "zone": "b"}}});
        let updated = hello().with_metadata(&node).unwrap();
        assert_eq!(updated["metadata"]["labels"], json!({"team": "x", "zone": "a"}));
        assert_eq!(hello().with_metadata(&updated), None);
    }

    #[test]
    fn node_becomes_ready_again_only_after_the_leader_clears_unknown() {
        let ready = json!([{"type": "Ready", "status": "True", "reason": "AgentReady", "message": ""}]);
        let ready = reported_status(&ready, &json!([{"names": ["shop:1"], "sizeBytes": 7}]));
        let node = hello().with_status(&json!({}), &ready, "2026-01-01T00:00:00Z").unwrap();
        assert_eq!(
            (&node["status"]["capacity"]["cpu"], &node["status"]["images"][0]["sizeBytes"]),
            (&json!("2"), &json!(7))
        );
        assert_eq!(hello().with_status(&node, &ready, "2026-01-01T00:00:09Z"), None);
        let mut unknown = node.clone();
        unknown["status"]["conditions"][0]["status"] = json!("Unknown");
        unknown["status"]["conditions"][0]["reason"] = json!(NODE_STATUS_UNKNOWN);
        unknown["status"]["conditions"].as_array_mut().unwrap().push(json!({"type": "Other", "status": "True"}));
        assert_eq!(hello().with_status(&unknown, &ready, "2026-01-01T00:00:09Z"), None);
        unknown["status"]["conditions"].as_array_mut().unwrap().remove(0);
        let again = hello().with_status(&unknown, &ready, "2026-01-01T00:00:09Z").unwrap();
        assert_eq!(again["status"]["conditions"][0]["type"], "Other");
        assert_eq!(again["status"]["conditions"][1]["status"], "True");
        assert_eq!(again["status"]["conditions"][1]["lastTransitionTime"], "2026-01-01T00:00:09Z");
    }

    #[test]
    fn registration_includes_reported_status_and_needs_no_further_write() {
        let ready = json!([{"type": "Ready", "status": "True", "reason": "AgentReady", "message": ""}]);
        let mut reported_status = reported_status(&ready, &json!([{"names": ["shop:1"], "sizeBytes": 0}]));
        reported_status.wireguard_keys = "7=A".to_owned();
        let mut stored =
            hello().with_status(&hello().object(&reported_status), &reported_status, "2026-01-01T00:00:00Z").unwrap();
        NODE.canonicalize(&mut stored);
        assert_eq!(stored["status"]["conditions"][0]["status"], "True");
        assert_eq!(stored["metadata"]["annotations"][WIREGUARD_KEYS], "7=A");
        assert_eq!(hello().with_status(&stored, &reported_status, "2026-01-01T00:00:09Z"), None);
        let unready = hello().object(&ReportedNodeStatus::default());
        let keys = |node: &Value| -> Vec<Value> {
            value::list(node, "/spec/taints").iter().map(|taint| taint["key"].clone()).collect()
        };
        assert_eq!((keys(&stored), keys(&unready)), (vec![json!("k")], vec![json!("k"), json!(NOT_READY)]));
    }

    #[test]
    fn encryption_keys_and_condition_are_removed_when_no_longer_reported() {
        let report = |keys: Option<&str>, encrypted: bool| {
            let mut conditions = vec![json!({"type": "Ready", "status": "True"})];
            conditions.extend(encrypted.then(|| json!({"type": NETWORK_ENCRYPTED, "status": "True"})));
            let conditions_json = json!(conditions).to_string().into();
            let wireguard_keys = keys.map(str::to_owned);
            let mut reported = ReportedNodeStatus::default();
            reported.apply_heartbeat(&Heartbeat { conditions_json, wireguard_keys, ..Default::default() }).unwrap();
            reported
        };
        let (on, restarted, off) = (report(Some("7=A"), true), report(Some("7=A"), false), report(None, false));
        assert_eq!(on.keys_to_write(None), Some(json!("7=A")));
        assert_eq!(on.keys_to_write(Some("7=A")), None);
        assert_eq!(off.keys_to_write(Some("7=A")), Some(Value::Null), "an agent of an older release has none");
        assert_eq!(ReportedNodeStatus::default().keys_to_write(Some("7=A")), None, "the node has reported nothing yet");
        let too_long = "A".repeat(MAX_KEYS_LEN + 1);
        assert_eq!(report(Some(&too_long), true).keys_to_write(None), None);

        let node = hello().with_status(&json!({}), &on, "2026-01-01T00:00:00Z").unwrap();
        let after = |reported| hello().with_status(&node, reported, "2026-01-01T00:00:09Z");
        assert_eq!(after(&restarted), None);
        let updated = after(&off).unwrap();
        assert!(
            conditions::find(&updated, "Ready").is_some() && conditions::find(&updated, NETWORK_ENCRYPTED).is_none()
        );
    }

    #[test]
    fn non_canonical_status_is_written_only_once() {
        let status =
            json!({"capacity": {"hugepages-1Gi": "0Ki", "memory": "2048Mi"}, "runtimeHandlers": [{"name": ""}]});
        let node_json = serde_json::to_vec(&json!({ "status": status })).unwrap().into();
        let hello = HelloNode::parse(&Hello { node_json, ..Default::default() }).unwrap();
        let update = |node: &Value| hello.with_status(node, &ReportedNodeStatus::default(), "2026-01-01T00:00:00Z");
        let mut stored = update(&json!({"metadata": {"name": "n1"}})).unwrap();
        NODE.canonicalize(&mut stored);
        assert_eq!(stored["status"]["capacity"], json!({"hugepages-1Gi": "0", "memory": "2Gi"}));
        assert_eq!(update(&stored), None);
    }

    #[test]
    fn runtime_handlers_are_removed_for_an_older_agent() {
        let node = json!({"status": {"capacity": {"cpu": "2"}, "runtimeHandlers": [{"name": ""}]}});
        let updated = hello().with_status(&node, &ReportedNodeStatus::default(), "2026-01-01T00:00:00Z").unwrap();
        assert_eq!(updated["status"], json!({"capacity": {"cpu": "2"}}));
    }

    #[test]
    fn foreign_addresses_are_preserved_and_stale_external_ips_removed() {
        let address = |kind: &str, address: &str| json!({"type": kind, "address": address});
        let (internal, external) = (address("InternalIP", "10.0.0.1"), address("ExternalIP", "198.51.100.1"));
        let hello = |addresses: &[&Value], configured: Option<&str>| {
            let annotations: Map<String, Value> =
                configured.map(|configured| (EXTERNAL_IPS.to_owned(), json!(configured))).into_iter().collect();
            let node = json!({"metadata": {"annotations": annotations}, "status": {"addresses": addresses}});
            let node_json = serde_json::to_vec(&node).unwrap().into();
            HelloNode::parse(&Hello { node_json, ..Default::default() }).unwrap()
        };
        let after = |hello: &HelloNode, node: &Value| {
            let updated = hello.with_status(node, &ReportedNodeStatus::default(), "2026-01-01T00:00:00Z");
            updated.unwrap_or_else(|| node.clone())["status"]["addresses"].clone()
        };
        let node = |annotations: Value, addresses: &[&Value]| {
            let (metadata, status) = (json!({"annotations": annotations}), json!({"addresses": addresses}));
            json!({"metadata": metadata, "status": status})
        };
        let (plain, configured) = (hello(&[&internal], None), hello(&[&internal, &external], Some("198.51.100.1")));
        let (older, dns) = (address("InternalIP", "10.0.0.9"), address("ExternalDNS", "n1.example"));
        let by_cloud = node(json!({}), &[&older, &external, &dns]);
        assert_eq!(after(&plain, &by_cloud), json!([internal, external, dns]));
        let by_agent = node(json!({EXTERNAL_IPS: "198.51.100.1"}), &[&internal, &external, &dns]);
        assert_eq!(after(&configured, &by_agent), json!([internal, external, dns]));
        assert_eq!(after(&plain, &by_agent), json!([internal, dns]), "the external IP is no longer configured");
        let other = hello(&[&internal, &address("ExternalIP", "198.51.100.2")], Some("198.51.100.2"));
        assert_eq!(after(&other, &by_cloud)[1]["address"], "198.51.100.2", "the agent's address takes precedence");
    }

    #[test]
    fn foreign_extended_resources_are_preserved_and_allocatable() {
        let status = json!({"capacity": {"cpu": "2"}, "allocatable": {"cpu": "1"}});
        let node_json = serde_json::to_vec(&json!({ "status": status })).unwrap().into();
        let hello = HelloNode::parse(&Hello { node_json, ..Default::default() }).unwrap();
        let amounts = |capacity: Value, allocatable: Value| {
            let node = json!({"status": {"capacity": capacity, "allocatable": allocatable}});
            let updated =
                hello.with_status(&node, &ReportedNodeStatus::default(), "2026-01-01T00:00:00Z").unwrap_or(node);
            (updated["status"]["capacity"].clone(), updated["status"]["allocatable"].clone())
        };
        let dongles =
            amounts(json!({"cpu": "9", "hugepages-2Mi": "1", "example.com/dongle": "4"}), json!({"cpu": "9"}));
        let (two, ip_family) =
            (json!({"cpu": "2", "example.com/dongle": "4"}), json!({"cpu": "1", "example.com/dongle": "4"}));
        assert_eq!(dongles, (two, ip_family), "the agent's values take precedence for its own resources");
        let removed = amounts(json!({"cpu": "2"}), json!({"cpu": "1", "example.com/dongle": "4"}));
        assert_eq!(removed, (json!({"cpu": "2"}), json!({"cpu": "1"})));
    }

    #[test]
    fn device_plugin_amounts_take_precedence() {
        let resource = |name: &str, capacity, allocatable| DeviceResource { name: name.into(), capacity, allocatable };
        let resources = vec![resource("example.com/gpu", 4, 3), resource("example.com/gone", 0, 0)];
        let mut reported = ReportedNodeStatus::default();
        let devices = Some(DeviceResources { resources });
        assert!(reported.apply_heartbeat(&Heartbeat { devices, ..Default::default() }).unwrap());
        let before = json!({"example.com/gone": "2", "example.com/dongle": "1"});
        let node = json!({"status": {"capacity": before, "allocatable": before}});
        let status = hello().with_status(&node, &reported, "2026-01-01T00:00:00Z").unwrap()["status"].clone();
        let has = |list: &str, resource: &str| status[list][resource].as_str().map(str::to_owned).unwrap_or_default();
        let capacity_and_allocatable = |resource: &str| [has("capacity", resource), has("allocatable", resource)];
        assert_eq!(capacity_and_allocatable("example.com/gpu"), ["4", "3"]);
        assert_eq!(capacity_and_allocatable("example.com/gone"), ["0", "0"]);
        assert_eq!(capacity_and_allocatable("example.com/dongle")[0], "1", "no device plugin manages this resource");
    }

    #[test]
    fn invalid_node_json_is_rejected() {
        let hello = Hello { node_json: bytes::Bytes::from_static(b"{"), ..Default::default() };
        assert!(HelloNode::parse(&hello).unwrap_err().starts_with("cannot parse node_json"));
    }
}
