//! LimitRanges: default requests and limits for containers, and bounds for containers, pods and claims.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::kinds::LIMIT_RANGE;
use xebec_model::pod::decode_spec;
use xebec_model::pod_resources::pod::{RequirementKind, from_spec};
use xebec_model::pod_resources::{self, Amounts, containers_in};
use xebec_model::quantity::Quantity;
use xebec_model::value::{list, text};
use xebec_model::{Status, Subresource};

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// The annotation that records which defaults were applied.
const ANNOTATION: &str = "kubernetes.io/limit-ranger";

/// The `LimitRanger` admission plugin.
pub struct LimitRanger {
    cache: Arc<Cache>,
}

impl LimitRanger {
    /// Looks up LimitRanges in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    /// Returns the limits of all LimitRanges in a namespace, in name order.
    fn limits(&self, namespace: Option<&str>) -> Vec<Value> {
        let ranges = self.cache.list(&LIMIT_RANGE, namespace).into_iter().map(|stored| stored.object.to_value());
        ranges.flat_map(|range| list(&range, "/spec/limits").to_vec()).collect()
    }
}

impl Admission for LimitRanger {
    fn name(&self) -> &'static str {
        "LimitRanger"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        if sets_resources(request) && request.is("pods") {
            let limits = self.limits(request.namespace);
            let filled = apply_defaults(request.object, &limits);
            if !filled.is_empty() {
                let note = format!("LimitRanger plugin set: {}", filled.join("; "));
                request.object["metadata"]["annotations"][ANNOTATION] = json!(note);
            }
        }
        Ok(())
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let check: fn(&Value, &Value) -> Vec<String> = match () {
            () if !sets_resources(request) => return Ok(()),
            () if request.is("pods") => pod_violations,
            () => claim_violations,
        };
        let limits = self.limits(request.namespace);
        let violations: Vec<String> = limits.iter().flat_map(|limit| check(request.object, limit)).collect();
        match violations.as_slice() {
            [] => Ok(()),
            [only] => Err(Status::forbidden(request.kind, request.name, only)),
            several => Err(Status::forbidden(request.kind, request.name, format!("[{}]", several.join(", ")))),
        }
    }
}

/// Whether the write can set a pod's or claim's resources. An existing pod's resources change only through `resize`.
/// Objects that are being deleted are exempt.
fn sets_resources(request: &AdmissionRequest<'_>) -> bool {
    if request.old.is_some_and(|old| text(old, "/metadata/deletionTimestamp").is_some()) {
        return false;
    }
    match (request.operation, request.subresource) {
        (Operation::Create, None) => request.is("pods") || request.is("persistentvolumeclaims"),
        (Operation::Update, None) => request.is("persistentvolumeclaims"),
        (Operation::Update, Some(Subresource::Resize)) => request.is("pods"),
        _ => false,
    }
}

/// Applies the default requests and limits to containers that lack them, and returns a description of each.
fn apply_defaults(pod: &mut Value, limits: &[Value]) -> Vec<String> {
    let mut filled = Vec::new();
    for limit in limits.iter().filter(|limit| is_for(limit, "Container")) {
        for (field, container_type) in [("containers", "container"), ("initContainers", "init container")] {
            let containers = pod.pointer_mut(&format!("/spec/{field}")).and_then(Value::as_array_mut);
            let containers = containers.into_iter().flatten();
            filled.extend(containers.flat_map(|container| apply_container_defaults(container, container_type, limit)));
        }
    }
    filled
}

fn apply_container_defaults(container: &mut Value, container_type: &str, limit: &Value) -> Vec<String> {
    let name = text(container, "/name").unwrap_or_default().to_owned();
    let mut filled = Vec::new();
    for (field, default, requirement) in [("requests", "defaultRequest", "request"), ("limits", "default", "limit")] {
        let applied = set_missing(container, field, &limit[default]);
        filled.extend(
            applied.into_iter().map(|resource| format!("{resource} {requirement} for {container_type} {name}")),
        );
    }
    filled
}

fn set_missing(container: &mut Value, field: &str, defaults: &Value) -> Vec<String> {
    let missing = defaults.as_object().into_iter().flatten().filter(|(resource, _)| {
        container.pointer(&format!("/resources/{field}")).is_none_or(|amounts| amounts.get(resource.as_str()).is_none())
    });
    let missing: Vec<(String, Value)> = missing.map(|(resource, amount)| (resource.clone(), amount.clone())).collect();
    for (resource, amount) in &missing {
        container["resources"][field][resource] = amount.clone();
    }
    missing.into_iter().map(|(resource, _)| resource).collect()
}

fn is_for(limit: &Value, limit_type: &str) -> bool {
    text(limit, "/type") == Some(limit_type)
}

fn pod_violations(pod: &Value, limit: &Value) -> Vec<String> {
    match text(limit, "/type") {
        Some("Container") => {
            let requirements = |container| ResourceRequirements {
                limit_type: "Container",
                requests: pod_resources::at(container, "/resources/requests"),
                limits: pod_resources::at(container, "/resources/limits"),
            };
            containers_in(pod).flat_map(|container| requirements(container).violations(limit)).collect()
        }
        Some("Pod") => {
            // The pod has been validated, so it decodes.
            let spec = decode_spec(&pod["spec"]).unwrap_or_default();
            let (requests, limits) =
                (from_spec(&spec, RequirementKind::Requests), from_spec(&spec, RequirementKind::Limits));
            ResourceRequirements { limit_type: "Pod", requests, limits }.violations(limit)
        }
        _ => Vec::new(),
    }
}

/// A claim has no limits; only its requests are checked.
fn claim_violations(claim: &Value, limit: &Value) -> Vec<String> {
    if !is_for(limit, "PersistentVolumeClaim") {
        return Vec::new();
    }
    let requests = pod_resources::at(claim, "/spec/resources/requests");
    let limit_type = "PersistentVolumeClaim";
    let mut violations = Vec::new();
    for (resource, min_value) in pod_resources::at(limit, "/min") {
        match requests.get(&resource) {
            Some(requested) if *requested >= min_value => {}
            requested => violations.push(format!(
                "minimum {resource} usage per {limit_type} is {min_value}{}",
                actual_value_suffix("request", requested)
            )),
        }
    }
    for (resource, max_value) in pod_resources::at(limit, "/max") {
        match requests.get(&resource) {
            Some(requested) if *requested <= max_value => {}
            requested => violations.push(format!(
                "maximum {resource} usage per {limit_type} is {max_value}{}",
                actual_value_suffix("request", requested)
            )),
        }
    }
    violations
}

/// The requests and limits of a container or pod.
struct ResourceRequirements {
    limit_type: &'static str,
    requests: Amounts,
    limits: Amounts,
}

impl ResourceRequirements {
    fn violations(&self, limit: &Value) -> Vec<String> {
        let min = pod_resources::at(limit, "/min")
            .into_iter()
            .filter_map(|(resource, min_value)| self.below(&resource, min_value));
        let max = pod_resources::at(limit, "/max")
            .into_iter()
            .filter_map(|(resource, max_value)| self.above(&resource, max_value));
        let ratio = pod_resources::at(limit, "/maxLimitRequestRatio").into_iter();
        let ratio = ratio.filter_map(|(resource, max_value)| self.exceeds_ratio(&resource, max_value));
        min.chain(max).chain(ratio).collect()
    }

    fn below(&self, resource: &str, min_value: Quantity) -> Option<String> {
        let message =
            |rest: String| Some(format!("minimum {resource} usage per {} is {min_value}{rest}", self.limit_type));
        match (self.requests.get(resource), self.limits.get(resource)) {
            (None, _) => message(actual_value_suffix("request", None)),
            (request @ Some(requested), _) if *requested < min_value => {
                message(actual_value_suffix("request", request))
            }
            (_, limit @ Some(limited)) if *limited < min_value => message(actual_value_suffix("limit", limit)),
            _ => None,
        }
    }

    fn above(&self, resource: &str, max_value: Quantity) -> Option<String> {
        let message =
            |rest: String| Some(format!("maximum {resource} usage per {} is {max_value}{rest}", self.limit_type));
        match (self.requests.get(resource), self.limits.get(resource)) {
            (_, None) => message(actual_value_suffix("limit", None)),
            (_, limit @ Some(limited)) if *limited > max_value => message(actual_value_suffix("limit", limit)),
            (request @ Some(requested), _) if *requested > max_value => {
                message(actual_value_suffix("request", request))
            }
            _ => None,
        }
    }

    fn exceeds_ratio(&self, resource: &str, max_value: Quantity) -> Option<String> {
        let limit_type = self.limit_type;
        let message = |rest: &str| {
            Some(format!("{resource} max limit to request ratio per {limit_type} is {max_value}, but {rest}"))
        };
        let (Some(request), Some(limit)) = (self.requests.get(resource), self.limits.get(resource)) else {
            return message("no request or no limit is specified");
        };
        if request.is_zero() {
            return message("the request is 0");
        }
        let ratio = limit.milli_value() as f64 / request.milli_value() as f64;
        if ratio <= max_value.milli_value() as f64 / 1000.0 {
            None
        } else {
            message(&format!("provided ratio is {ratio:.6}"))
        }
    }
}

fn actual_value_suffix(requirement: &str, found: Option<&Quantity>) -> String {
    match found {
        Some(found) => format!(", but {requirement} is {found}"),
        None => format!(".  No {requirement} is specified"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(requests: Value, limits: Value) -> Value {
        let resources = json!({"requests": requests, "limits": limits});
        json!({"metadata": {}, "spec": {"containers": [{"name": "c", "resources": resources}]}})
    }

    fn violations(pod: &Value, limit: Value) -> Vec<String> {
        pod_violations(pod, &limit)
    }

    #[test]
    fn containers_get_defaults_for_unset_resources() {
        let mut pod = pod(json!({"cpu": "1"}), json!({}));
        let limit = json!({"type": "Container", "default": {"cpu": "2", "memory": "1Gi"},
            "defaultRequest": {"cpu": "500m", "memory": "1Mi"}});
        let filled = apply_defaults(&mut pod, std::slice::from_ref(&limit));
        let expect = ["memory request for container c", "cpu limit for container c", "memory limit for container c"];
        assert_eq!(filled, expect);
        let resources = json!({"requests": {"cpu": "1", "memory": "1Mi"}, "limits": {"cpu": "2", "memory": "1Gi"}});
        assert_eq!(pod["spec"]["containers"][0]["resources"], resources);
        assert!(apply_defaults(&mut pod, &[limit]).is_empty());
    }

    #[test]
    fn limit_range_bounds_are_enforced_on_containers() {
        let pod = pod(json!({"cpu": "100m"}), json!({"cpu": "2"}));
        let container = |limit: Value| {
            let mut limit = limit;
            limit["type"] = json!("Container");
            violations(&pod, limit)
        };
        assert_eq!(container(json!({"max": {"cpu": "2"}, "min": {"cpu": "100m"}})), Vec::<String>::new());
        assert_eq!(container(json!({"max": {"cpu": "1"}})), ["maximum cpu usage per Container is 1, but limit is 2"]);
        assert_eq!(
            container(json!({"min": {"cpu": "200m"}})),
            ["minimum cpu usage per Container is 200m, but request is 100m"]
        );
        assert_eq!(
            container(json!({"max": {"memory": "1Gi"}})),
            ["maximum memory usage per Container is 1Gi.  No limit is specified"]
        );
        let ratio = container(json!({"maxLimitRequestRatio": {"cpu": "10"}}));
        assert_eq!(ratio, ["cpu max limit to request ratio per Container is 10, but provided ratio is 20.000000"]);
        assert!(container(json!({"maxLimitRequestRatio": {"cpu": "20"}})).is_empty());
    }

    #[test]
    fn pod_limits_apply_to_the_sum_of_its_containers() {
        let mut two = pod(json!({"cpu": "1"}), json!({"cpu": "1"}));
        let again = two["spec"]["containers"][0].clone();
        two["spec"]["containers"].as_array_mut().unwrap().push(again);
        let limit = json!({"type": "Pod", "max": {"cpu": "1500m"}});
        assert_eq!(violations(&two, limit), ["maximum cpu usage per Pod is 1500m, but limit is 2"]);
    }

    #[test]
    fn limit_range_bounds_are_enforced_on_claims() {
        let claim = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}});
        let limit = |limit: Value| json!({"type": "PersistentVolumeClaim", "max": limit["max"], "min": limit["min"]});
        assert!(
            claim_violations(&claim, &limit(json!({"max": {"storage": "2Gi"}, "min": {"storage": "1Gi"}}))).is_empty()
        );
        let expect = ["maximum storage usage per PersistentVolumeClaim is 1Gi, but request is 2Gi"];
        assert_eq!(claim_violations(&claim, &limit(json!({"max": {"storage": "1Gi"}}))), expect);
    }
}
