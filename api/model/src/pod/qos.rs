//! The quality of service (QoS) class of a pod, derived from its requests and limits.
//!
//! `Guaranteed`: every container has CPU and memory limits equal to its requests. `BestEffort`: no container sets
//! either. `Burstable`: everything else. Pod-level resources, if set, are used instead of those of the containers.
//! Node-pressure eviction and the kernel's OOM killer terminate pods in the order BestEffort, Burstable, Guaranteed.

use serde_json::Value;

use crate::pod_resources::containers_in;
use crate::quantity::Quantity;
use crate::value::text;

const RESOURCES: [&str; 2] = ["cpu", "memory"];

/// Returns the QoS class of a defaulted pod.
pub fn class(pod: &Value) -> &'static str {
    let owners: Vec<&Value> = match pod.get("spec") {
        Some(spec) if has_resources(spec) => vec![spec],
        _ => containers_in(pod).collect(),
    };
    if !owners.iter().any(|owner| has_resources(owner)) {
        "BestEffort"
    } else if owners.iter().all(|owner| is_guaranteed(owner)) {
        "Guaranteed"
    } else {
        "Burstable"
    }
}

/// Whether a container or pod spec sets a CPU or memory request or limit.
fn has_resources(owner: &Value) -> bool {
    RESOURCES.iter().any(|r| amount(owner, "limits", r).is_some() || amount(owner, "requests", r).is_some())
}

/// Whether both CPU and memory have limits equal to their requests.
fn is_guaranteed(owner: &Value) -> bool {
    RESOURCES.iter().all(|r| {
        let limit = amount(owner, "limits", r);
        limit.is_some() && limit == amount(owner, "requests", r)
    })
}

fn amount(owner: &Value, section: &str, resource: &str) -> Option<Quantity> {
    let found = text(owner, &format!("/resources/{section}/{resource}"))?;
    Quantity::parse(found).ok().filter(|quantity| !quantity.is_zero())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(resources: Value) -> Value {
        json!({ "spec": { "containers": [{ "name": "c", "resources": resources }] } })
    }

    #[test]
    fn class_follows_from_requests_and_limits() {
        assert_eq!(class(&pod(json!({}))), "BestEffort");
        assert_eq!(class(&pod(json!({ "requests": { "cpu": "1" } }))), "Burstable");
        let cpu_and_memory = json!({ "cpu": "1", "memory": "1Gi" });
        assert_eq!(class(&pod(json!({ "requests": cpu_and_memory, "limits": cpu_and_memory }))), "Guaranteed");
        let half = json!({ "cpu": "500m", "memory": "1Gi" });
        assert_eq!(class(&pod(json!({ "requests": half, "limits": cpu_and_memory }))), "Burstable");
        let mut with_pod_resources = pod(json!({ "requests": half, "limits": cpu_and_memory }));
        with_pod_resources["spec"]["resources"] = json!({ "requests": cpu_and_memory, "limits": cpu_and_memory });
        assert_eq!(class(&with_pod_resources), "Guaranteed", "pod-level resources take precedence");
    }
}
