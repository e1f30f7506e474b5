//! Converts a manifest into a static pod as the kubelet does: the node name is appended to the pod's name, and the pod
//! is bound to the node and tolerates all `NoExecute` taints.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use serde_json::{Value, json};
use xebec_model::kinds::POD;
use xebec_model::pod::PodValidator;
use xebec_model::pod::{decode, mirror, references};
use xebec_model::value::{child, fill, text};
use xebec_model::{FieldError, FieldErrors, FieldPath, Status};

use crate::unix_millis::UnixMillis;

/// The metadata fields that a manifest may set.
const METADATA: [&str; 4] = ["annotations", "labels", "name", "namespace"];
/// The highest pod priority, that of `system-node-critical`.
const PRIORITY: i32 = 2_000_001_000;

/// Parses a manifest. Returns the pod and warnings about ignored fields.
pub fn read(mut object: Value, node: &str, validator: &dyn PodValidator) -> Result<(Pod, Vec<String>), Status> {
    if (text(&object, "/apiVersion"), text(&object, "/kind")) != (Some("v1"), Some("Pod")) {
        return Err(Status::bad_request("the file must contain one object, with apiVersion v1 and kind Pod"));
    }
    let mut ignored = validator.prune(&mut object)?;
    ignored.extend(normalize_metadata(&mut object, node));
    normalize_spec(&mut object, node);
    let errors = validator.default_and_validate(&mut object);
    let name = text(&object, "/metadata/name").unwrap_or_default().to_owned();
    check_errors(&name, &errors)?;
    let mut pod = decode(&object).map_err(|error| Status::bad_request(error.to_string()))?;
    if let Some(spec) = &mut pod.spec {
        check_errors(&name, &api_reference_errors(&name, spec))?;
        spec.priority = Some(PRIORITY);
    }
    Ok((pod, ignored))
}

/// Sets the pod's UID and the annotations that record its source.
pub fn identify(pod: &mut Pod, uid: String, hash: String, first_seen: UnixMillis) {
    pod.metadata.uid = Some(uid);
    let annotations = pod.metadata.annotations.get_or_insert_default();
    annotations.remove(mirror::MIRROR);
    let first_seen = first_seen.timestamp().to_string();
    for (name, value) in [(mirror::HASH, hash), (mirror::SOURCE, "file".to_owned()), (mirror::SEEN, first_seen)] {
        annotations.insert(name.to_owned(), value);
    }
}

fn check_errors(name: &str, errors: &FieldErrors) -> Result<(), Status> {
    if errors.is_empty() { Ok(()) } else { Err(Status::invalid(&POD, name, errors)) }
}

/// Normalizes the metadata and returns warnings about the fields that it drops.
fn normalize_metadata(object: &mut Value, node: &str) -> Vec<String> {
    let Some(metadata) = child(object, "metadata") else { return Vec::new() };
    fill(metadata, "namespace", "default");
    if let Some(name) = text(metadata, "/name").map(|name| format!("{name}-{node}")) {
        metadata["name"] = json!(name);
    }
    let Some(fields) = metadata.as_object_mut() else { return Vec::new() };
    let is_known = |field: &String| METADATA.contains(&field.as_str());
    let ignored =
        fields.keys().filter(|field| !is_known(field)).map(|field| format!("ignored field \"metadata.{field}\""));
    let ignored = ignored.collect();
    fields.retain(|field, _| is_known(field));
    ignored
}

fn normalize_spec(object: &mut Value, node: &str) {
    let Some(spec) = child(object, "spec") else { return };
    spec["nodeName"] = json!(node);
    let Some(fields) = spec.as_object_mut() else { return };
    // The control plane derives the priority from the priority class.
    fields.remove("priority");
    let tolerate_all = json!({"operator": "Exists", "effect": "NoExecute"});
    if let Some(tolerations) = fields.entry("tolerations").or_insert_with(|| json!([])).as_array_mut()
        && !tolerations.contains(&tolerate_all)
    {
        tolerations.push(tolerate_all);
    }
}

/// Returns an error for each API object that the pod references, because static pods must run without a control plane.
fn api_reference_errors(name: &str, spec: &PodSpec) -> FieldErrors {
    let named = references::of(name, spec)
        .into_iter()
        .map(|reference| format!("the {} {}", reference.to.kind(), reference.name));
    let devices = spec.resource_claims.iter().flatten().map(|claim| format!("the ResourceClaim of {}", claim.name));
    let class = spec.runtime_class_name.iter().map(|class| format!("the RuntimeClass {class}"));
    let projected = spec.volumes.iter().flatten().filter_map(|volume| volume.projected.as_ref());
    let mut sources = projected.flat_map(|projected| projected.sources.iter().flatten());
    let token = sources.find(|source| source.service_account_token.is_some()).map(|_| "a ServiceAccount".to_owned());
    let forbidden = |reference_name: String| {
        let reason = format!("static pods cannot reference API objects such as {reference_name}");
        FieldError::forbidden(&FieldPath::new("spec"), reason)
    };
    named.chain(devices).chain(class).chain(token).map(forbidden).collect()
}

#[cfg(test)]
mod tests {
    use xebec_kinds::ApiPodValidator;

    use super::*;

    fn read_spec(spec: Value) -> Result<(Pod, Vec<String>), String> {
        let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec});
        read(object, "n1", &ApiPodValidator).map_err(|status| status.message)
    }

    #[test]
    fn pod_is_named_for_and_bound_to_its_node() {
        let spec = json!({"priority": 7, "priorityClassName": "system-node-critical", "nodeNam": "x",
            "containers": [{"name": "c", "image": "i"}]});
        let (mut pod, ignored) = read_spec(spec).unwrap();
        assert_eq!(ignored, ["unknown field \"spec.nodeNam\""]);
        identify(&mut pod, "u1".to_owned(), "h1".to_owned(), UnixMillis(0));
        let metadata = &pod.metadata;
        assert_eq!((metadata.name.as_deref(), metadata.namespace.as_deref()), (Some("web-n1"), Some("default")));
        let annotations = metadata.annotations.as_ref().unwrap();
        assert_eq!((annotations[mirror::HASH].as_str(), annotations[mirror::SOURCE].as_str()), ("h1", "file"));
        let spec = pod.spec.unwrap();
        assert_eq!((spec.node_name.as_deref(), spec.priority), (Some("n1"), Some(PRIORITY)));
        assert_eq!(spec.restart_policy.as_deref(), Some("Always"));
        assert_eq!(spec.tolerations.unwrap()[0].effect.as_deref(), Some("NoExecute"));
    }

    #[test]
    fn invalid_manifest_errors_name_the_cause() {
        let check = |spec: Value, expect: &str| {
            let error = read_spec(spec).unwrap_err();
            assert!(error.contains(expect), "{error}");
        };
        let containers = json!([{"name": "c", "image": "i"}]);
        check(json!({"containers": []}), "spec.containers");
        check(json!({"containers": containers, "serviceAccountName": "till"}), "the ServiceAccount till");
        check(json!({"containers": containers, "runtimeClassName": "gvisor"}), "the RuntimeClass gvisor");
        let claim = json!({"name": "gpu", "resourceClaimTemplateName": "gpu"});
        check(json!({"containers": containers, "resourceClaims": [claim]}), "the ResourceClaim of gpu");
        let token = json!({"name": "t", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}});
        check(json!({"containers": containers, "volumes": [token]}), "a ServiceAccount");
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
        assert!(read(deployment, "n1", &ApiPodValidator).unwrap_err().message.contains("kind Pod"));
    }

    #[test]
    fn ignored_metadata_fields_are_reported() {
        let metadata = json!({"name": "web", "uid": "u7", "creationTimestamp": null});
        let spec = json!({"containers": [{"name": "c", "image": "i"}]});
        let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": {}});
        let (pod, ignored) = read(object, "n1", &ApiPodValidator).unwrap();
        assert_eq!((pod.metadata.uid, ignored), (None, vec!["ignored field \"metadata.uid\"".to_owned()]));
    }
}
