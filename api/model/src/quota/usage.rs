//! Computes the quota usage of an object, by quota resource name.

use serde_json::Value;

use crate::devices::MAX_DEVICES;
use crate::kinds::KindDescriptor;
use crate::pod::{Phase, decode};
use crate::pod_resources::pod::{RequirementKind, occupied};
use crate::pod_resources::{self, Amounts};
use crate::quantity::Quantity;
use crate::value::{list, number, text};

/// Kinds that are also counted under their plain name besides `count/<resource>`, and use nothing else.
const LEGACY_COUNTED_RESOURCES: [&str; 5] =
    ["configmaps", "limitranges", "replicationcontrollers", "resourcequotas", "secrets"];

/// Returns the object's usage of every resource that a quota can limit.
pub fn of(kind: &KindDescriptor, object: &Value) -> Amounts {
    let mut used = Amounts::from([(format!("count/{}", kind.resource()), one())]);
    match (kind.group, kind.plural) {
        ("", "pods") => pod(object, &mut used),
        ("", "services") => service(object, &mut used),
        ("", "persistentvolumeclaims") => claim(object, &mut used),
        ("resource.k8s.io", "resourceclaims") => device_claim(object, &mut used),
        ("", plural) if LEGACY_COUNTED_RESOURCES.contains(&plural) => drop(used.insert(plural.to_owned(), one())),
        _ => {}
    }
    used
}

fn one() -> Quantity {
    Quantity::whole(1)
}

/// Whether the pod has terminated, so that it counts only as a stored object.
pub fn is_terminated(pod: &Value) -> bool {
    Phase::of_value(pod).is_final()
}

fn pod(pod: &Value, used: &mut Amounts) {
    if is_terminated(pod) {
        return;
    }
    used.insert("pods".to_owned(), one());
    // A pod that does not decode is rejected before it is counted.
    let pod = decode(pod).unwrap_or_default();
    for (name, amount) in occupied(&pod, RequirementKind::Requests) {
        if matches!(name.as_str(), "cpu" | "memory" | "ephemeral-storage") || name.starts_with("hugepages-") {
            used.insert(name.clone(), amount);
        }
        used.insert(format!("requests.{name}"), amount);
    }
    for (name, amount) in occupied(&pod, RequirementKind::Limits) {
        used.insert(format!("limits.{name}"), amount);
    }
}

fn service(service: &Value, used: &mut Amounts) {
    let count = |number: usize| Quantity::whole(i64::try_from(number).unwrap_or(i64::MAX));
    let ports = list(service, "/spec/ports");
    let is_load_balancer = text(service, "/spec/type") == Some("LoadBalancer");
    let node_ports = match text(service, "/spec/type") {
        Some("NodePort") => ports.len(),
        Some("LoadBalancer") => ports.iter().filter(|port| port["nodePort"].as_i64().unwrap_or(0) > 0).count(),
        _ => 0,
    };
    used.insert("services".to_owned(), one());
    used.insert("services.loadbalancers".to_owned(), count(usize::from(is_load_balancer)));
    used.insert("services.nodeports".to_owned(), count(node_ports));
}

fn claim(claim: &Value, used: &mut Amounts) {
    // After an expansion request is lowered, the larger size may already be allocated.
    let storage_at = |pointer: &str| pod_resources::at(claim, pointer).remove("storage");
    let storage = storage_at("/spec/resources/requests").max(storage_at("/status/allocatedResources"));
    let class = text(claim, "/spec/storageClassName");
    let prefixes =
        std::iter::once(String::new()).chain(class.map(|class| format!("{class}.storageclass.storage.k8s.io/")));
    for prefix in prefixes {
        used.insert(format!("{prefix}persistentvolumeclaims"), one());
        if let Some(storage) = storage {
            used.insert(format!("{prefix}requests.storage"), storage);
        }
    }
}

/// A claim counts the most that it can be allocated. Only one alternative is chosen, so the largest per class counts.
fn device_claim(claim: &Value, used: &mut Amounts) {
    for request in list(claim, "/spec/devices/requests") {
        let mut largest = Amounts::new();
        let alternatives = request.get("exactly").into_iter().chain(list(request, "/firstAvailable"));
        for (name, count) in alternatives.filter_map(devices) {
            let current = largest.entry(name).or_insert(count);
            *current = (*current).max(count);
        }
        pod_resources::add(used, &largest);
    }
}

/// Returns the quota resource name of a device request's class, and the number of devices requested.
fn devices(request: &Value) -> Option<(String, Quantity)> {
    let class = text(request, "/deviceClassName")?;
    let is_all = text(request, "/allocationMode") == Some("All");
    let count = if is_all { MAX_DEVICES as i64 } else { number(request, "/count").unwrap_or(1) };
    Some((format!("{class}.deviceclass.resource.k8s.io/devices"), Quantity::whole(count)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(plural: &str, object: Value, expect: &[&str]) {
        let used = of(crate::kinds::resolve(plural).unwrap(), &object);
        let formatted: Vec<String> = used.iter().map(|(name, amount)| format!("{name}={amount}")).collect();
        assert_eq!(formatted, expect);
    }

    #[test]
    fn pod_counts_until_terminated() {
        let resources = json!({"requests": {"cpu": "1", "vendor.example/gpu": "2"}, "limits": {"cpu": "2"}});
        let mut pod = json!({"spec": {"containers": [{"resources": resources}]}});
        let expect =
            ["count/pods=1", "cpu=1", "limits.cpu=2", "pods=1", "requests.cpu=1", "requests.vendor.example/gpu=2"];
        check("pods", pod.clone(), &expect);
        pod["status"]["phase"] = json!("Succeeded");
        check("pods", pod, &["count/pods=1"]);
    }

    #[test]
    fn service_counts_load_balancers_and_node_ports() {
        let balancer = json!({"spec": {"type": "LoadBalancer", "ports": [{"nodePort": 30000}, {}]}});
        check(
            "services",
            balancer,
            &["count/services=1", "services=1", "services.loadbalancers=1", "services.nodeports=1"],
        );
    }

    #[test]
    fn claim_counts_larger_of_requested_and_allocated_storage() {
        let check = |allocated: &str, storage: &str| {
            let spec = json!({"resources": {"requests": {"storage": "2Gi"}}});
            let claim = json!({"spec": spec, "status": {"allocatedResources": {"storage": allocated}}});
            let count = ["count/persistentvolumeclaims=1", "persistentvolumeclaims=1", storage];
            check("persistentvolumeclaims", claim, &count);
        };
        check("1Gi", "requests.storage=2Gi");
        check("3Gi", "requests.storage=3Gi");
    }

    #[test]
    fn device_claim_counts_maximum_per_class() {
        let check = |requests: Value, devices: &[&str]| {
            let count = ["count/resourceclaims.resource.k8s.io=1"];
            let claim = json!({"spec": {"devices": {"requests": requests}}});
            check("resourceclaims", claim, &[&count[..], devices].concat());
        };
        let request =
            |class: &str, count: i64| json!({"deviceClassName": class, "allocationMode": "ExactCount", "count": count});
        let all_devices = json!({"deviceClassName": "gold", "allocationMode": "All"});
        let (gold, tin) = (request("gold", 2), request("tin", 1));
        check(json!([]), &[]);
        check(json!([{"exactly": gold}]), &["gold.deviceclass.resource.k8s.io/devices=2"]);
        check(json!([{"exactly": all_devices}]), &["gold.deviceclass.resource.k8s.io/devices=32"]);
        check(json!([{"exactly": gold}, {"exactly": gold}]), &["gold.deviceclass.resource.k8s.io/devices=4"]);
        let both = ["gold.deviceclass.resource.k8s.io/devices=2", "tin.deviceclass.resource.k8s.io/devices=1"];
        check(json!([{"exactly": gold}, {"exactly": tin}]), &both);
        check(json!([{"firstAvailable": [request("gold", 1), gold, tin]}]), &both);
        let more = ["gold.deviceclass.resource.k8s.io/devices=34", "tin.deviceclass.resource.k8s.io/devices=1"];
        check(json!([{"firstAvailable": [all_devices, tin]}, {"exactly": gold}]), &more);
    }

    #[test]
    fn every_kind_has_an_object_count() {
        check("deployments", json!({}), &["count/deployments.apps=1"]);
        check("secrets", json!({}), &["count/secrets=1", "secrets=1"]);
    }
}
