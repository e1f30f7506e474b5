//! What an object counts for, by the names that quotas use.

use serde_json::Value;

use crate::Kind;
use crate::amounts::pod::{Sort, taken};
use crate::amounts::{self, Amounts};
use crate::devices::MOST_DEVICES;
use crate::pod::{Phase, decode};
use crate::quantity::Quantity;
use crate::value::{list, number, text};

/// Kinds that have a name of their own beside `count/<resource>`, and count for nothing else.
const NAMED: [&str; 5] = ["configmaps", "limitranges", "replicationcontrollers", "resourcequotas", "secrets"];

/// What the object uses of every resource that a quota could bound.
pub fn of(kind: &Kind, object: &Value) -> Amounts {
    let mut used = Amounts::from([(format!("count/{}", kind.resource()), one())]);
    match (kind.group, kind.plural) {
        ("", "pods") => pod(object, &mut used),
        ("", "services") => service(object, &mut used),
        ("", "persistentvolumeclaims") => claim(object, &mut used),
        ("resource.k8s.io", "resourceclaims") => device_claim(object, &mut used),
        ("", plural) if NAMED.contains(&plural) => drop(used.insert(plural.to_owned(), one())),
        _ => {}
    }
    used
}

fn one() -> Quantity {
    Quantity::whole(1)
}

/// Whether the pod has come to its end, and uses nothing but its place in the store.
pub fn is_over(pod: &Value) -> bool {
    Phase::of_value(pod).is_final()
}

fn pod(pod: &Value, used: &mut Amounts) {
    if is_over(pod) {
        return;
    }
    used.insert("pods".to_owned(), one());
    // A pod that does not decode is refused before it is counted.
    let pod = decode(pod).unwrap_or_default();
    for (name, amount) in taken(&pod, Sort::Requests) {
        if matches!(name.as_str(), "cpu" | "memory" | "ephemeral-storage") || name.starts_with("hugepages-") {
            used.insert(name.clone(), amount);
        }
        used.insert(format!("requests.{name}"), amount);
    }
    for (name, amount) in taken(&pod, Sort::Limits) {
        used.insert(format!("limits.{name}"), amount);
    }
}

fn service(service: &Value, used: &mut Amounts) {
    let count = |what: usize| Quantity::whole(i64::try_from(what).unwrap_or(i64::MAX));
    let ports = list(service, "/spec/ports");
    let balanced = text(service, "/spec/type") == Some("LoadBalancer");
    let node_ports = match text(service, "/spec/type") {
        Some("NodePort") => ports.len(),
        Some("LoadBalancer") => ports.iter().filter(|port| port["nodePort"].as_i64().unwrap_or(0) > 0).count(),
        _ => 0,
    };
    used.insert("services".to_owned(), one());
    used.insert("services.loadbalancers".to_owned(), count(usize::from(balanced)));
    used.insert("services.nodeports".to_owned(), count(node_ports));
}

fn claim(claim: &Value, used: &mut Amounts) {
    // Who took back a wish for more may have room that was made for it.
    let storage_at = |place: &str| amounts::at(claim, place).remove("storage");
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

/// A claim counts for what it may be given. Of alternatives it is given one, so the largest of each class counts.
fn device_claim(claim: &Value, used: &mut Amounts) {
    for request in list(claim, "/spec/devices/requests") {
        let mut most = Amounts::new();
        let alternatives = request.get("exactly").into_iter().chain(list(request, "/firstAvailable"));
        for (name, count) in alternatives.filter_map(devices) {
            let there = most.entry(name).or_insert(count);
            *there = (*there).max(count);
        }
        amounts::add(used, &most);
    }
}

/// How many devices are asked for, by the name that quotas have for those of the class.
fn devices(asked: &Value) -> Option<(String, Quantity)> {
    let class = text(asked, "/deviceClassName")?;
    let is_all = text(asked, "/allocationMode") == Some("All");
    let count = if is_all { MOST_DEVICES as i64 } else { number(asked, "/count").unwrap_or(1) };
    Some((format!("{class}.deviceclass.resource.k8s.io/devices"), Quantity::whole(count)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(plural: &str, object: Value, expect: &[&str]) {
        let used = of(crate::resolve(plural).unwrap(), &object);
        let told: Vec<String> = used.iter().map(|(name, amount)| format!("{name}={amount}")).collect();
        assert_eq!(told, expect);
    }

    #[test]
    fn a_pod_counts_until_it_is_over() {
        let resources = json!({"requests": {"cpu": "1", "vendor.example/gpu": "2"}, "limits": {"cpu": "2"}});
        let mut pod = json!({"spec": {"containers": [{"resources": resources}]}});
        let expect =
            ["count/pods=1", "cpu=1", "limits.cpu=2", "pods=1", "requests.cpu=1", "requests.vendor.example/gpu=2"];
        check("pods", pod.clone(), &expect);
        pod["status"]["phase"] = json!("Succeeded");
        check("pods", pod, &["count/pods=1"]);
    }

    #[test]
    fn services_count_by_what_they_open() {
        let balancer = json!({"spec": {"type": "LoadBalancer", "ports": [{"nodePort": 30000}, {}]}});
        check(
            "services",
            balancer,
            &["count/services=1", "services=1", "services.loadbalancers=1", "services.nodeports=1"],
        );
    }

    #[test]
    fn a_claim_counts_for_the_room_that_is_made_for_it() {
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
    fn a_claim_of_devices_counts_for_the_most_that_it_may_be_given_of_each_class() {
        let check = |requests: Value, devices: &[&str]| {
            let count = ["count/resourceclaims.resource.k8s.io=1"];
            let claim = json!({"spec": {"devices": {"requests": requests}}});
            check("resourceclaims", claim, &[&count[..], devices].concat());
        };
        let asked =
            |class: &str, count: i64| json!({"deviceClassName": class, "allocationMode": "ExactCount", "count": count});
        let all = json!({"deviceClassName": "gold", "allocationMode": "All"});
        let (gold, tin) = (asked("gold", 2), asked("tin", 1));
        check(json!([]), &[]);
        check(json!([{"exactly": gold}]), &["gold.deviceclass.resource.k8s.io/devices=2"]);
        check(json!([{"exactly": all}]), &["gold.deviceclass.resource.k8s.io/devices=32"]);
        check(json!([{"exactly": gold}, {"exactly": gold}]), &["gold.deviceclass.resource.k8s.io/devices=4"]);
        let both = ["gold.deviceclass.resource.k8s.io/devices=2", "tin.deviceclass.resource.k8s.io/devices=1"];
        check(json!([{"exactly": gold}, {"exactly": tin}]), &both);
        check(json!([{"firstAvailable": [asked("gold", 1), gold, tin]}]), &both);
        let more = ["gold.deviceclass.resource.k8s.io/devices=34", "tin.deviceclass.resource.k8s.io/devices=1"];
        check(json!([{"firstAvailable": [all, tin]}, {"exactly": gold}]), &more);
    }

    #[test]
    fn everything_can_be_counted() {
        check("deployments", json!({}), &["count/deployments.apps=1"]);
        check("secrets", json!({}), &["count/secrets=1", "secrets=1"]);
    }
}
