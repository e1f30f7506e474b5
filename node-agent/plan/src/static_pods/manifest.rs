//! From a file to a pod, as kubelet has it: the pod is named for its node too, is bound to it, and stays whatever taints it gets.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use serde_json::{Value, json};
use xebec_api::kinds::POD;
use xebec_api::pod::{decode, mirror, references};
use xebec_api::value::{child, fill, text};
use xebec_api::{FieldError, FieldErrors, FieldPath, Status, schema};

use crate::moment::Moment;

/// What a file can say of a pod beside its spec.
const METADATA: [&str; 4] = ["annotations", "labels", "name", "namespace"];
/// Nothing on the node matters more.
const PRIORITY: i32 = 2_000_001_000;

/// Reads the pod of a file, with what in it means nothing.
pub fn read(mut object: Value, node: &str) -> Result<(Pod, Vec<String>), Status> {
    if (text(&object, "/apiVersion"), text(&object, "/kind")) != (Some("v1"), Some("Pod")) {
        return Err(Status::bad_request("the file must hold one object, with apiVersion v1 and kind Pod"));
    }
    POD.fill_null_entries(&mut object);
    POD.drop_nulls(&mut object);
    let unknown = POD.check_schema(&object)?;
    schema::prune(&mut object, &unknown);
    let mut ignored: Vec<String> = schema::complaints(&unknown).collect();
    ignored.extend(settle_metadata(&mut object, node));
    settle_spec(&mut object, node);
    POD.apply_defaults(&mut object);
    POD.prepare_create(&mut object);
    let name = text(&object, "/metadata/name").unwrap_or_default().to_owned();
    refuse(&name, &POD.validate_create(&object))?;
    let mut pod = decode(&object).map_err(|error| Status::bad_request(error.to_string()))?;
    if let Some(spec) = &mut pod.spec {
        refuse(&name, &of_the_cluster(&name, spec))?;
        spec.priority = Some(PRIORITY);
    }
    Ok((pod, ignored))
}

/// Gives a pod its uid, and says where it is from.
pub fn identify(pod: &mut Pod, uid: String, hash: String, seen: Moment) {
    pod.metadata.uid = Some(uid);
    let annotations = pod.metadata.annotations.get_or_insert_default();
    annotations.remove(mirror::MIRROR);
    let seen = seen.timestamp().to_string();
    for (name, value) in [(mirror::HASH, hash), (mirror::SOURCE, "file".to_owned()), (mirror::SEEN, seen)] {
        annotations.insert(name.to_owned(), value);
    }
}

fn refuse(name: &str, errors: &FieldErrors) -> Result<(), Status> {
    if errors.is_empty() { Ok(()) } else { Err(Status::invalid(&POD, name, errors)) }
}

/// Gives what else there was.
fn settle_metadata(object: &mut Value, node: &str) -> Vec<String> {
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

fn settle_spec(object: &mut Value, node: &str) {
    let Some(spec) = child(object, "spec") else { return };
    spec["nodeName"] = json!(node);
    let Some(fields) = spec.as_object_mut() else { return };
    // The masters know it by its class.
    fields.remove("priority");
    let all = json!({"operator": "Exists", "effect": "NoExecute"});
    if let Some(tolerations) = fields.entry("tolerations").or_insert_with(|| json!([])).as_array_mut()
        && !tolerations.contains(&all)
    {
        tolerations.push(all);
    }
}

/// Objects that the pod needs and that only the cluster has. The node runs it without one.
fn of_the_cluster(name: &str, spec: &PodSpec) -> FieldErrors {
    let named = references::of(name, spec).into_iter().map(|one| format!("the {} {}", one.to.kind(), one.name));
    let devices = spec.resource_claims.iter().flatten().map(|claim| format!("the ResourceClaim of {}", claim.name));
    let class = spec.runtime_class_name.iter().map(|class| format!("the RuntimeClass {class}"));
    let projected = spec.volumes.iter().flatten().filter_map(|volume| volume.projected.as_ref());
    let mut sources = projected.flat_map(|projected| projected.sources.iter().flatten());
    let token = sources.find(|source| source.service_account_token.is_some()).map(|_| "a ServiceAccount".to_owned());
    let refused = |what: String| {
        let why = format!("a pod of a node's own files cannot refer to {what}, which only the cluster has");
        FieldError::forbidden(&FieldPath::new("spec"), why)
    };
    named.chain(devices).chain(class).chain(token).map(refused).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_spec(spec: Value) -> Result<(Pod, Vec<String>), String> {
        let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec});
        read(object, "n1").map_err(|status| status.message)
    }

    #[test]
    fn the_pod_belongs_to_its_node() {
        let spec = json!({"priority": 7, "priorityClassName": "system-node-critical", "nodeNam": "x",
            "containers": [{"name": "c", "image": "i"}]});
        let (mut pod, ignored) = read_spec(spec).unwrap();
        assert_eq!(ignored, ["unknown field \"spec.nodeNam\""]);
        identify(&mut pod, "u1".to_owned(), "h1".to_owned(), Moment(0));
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
    fn a_manifest_that_cannot_be_used_says_why() {
        let check = |spec: Value, expect: &str| {
            let refusal = read_spec(spec).unwrap_err();
            assert!(refusal.contains(expect), "{refusal}");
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
        assert!(read(deployment, "n1").unwrap_err().message.contains("kind Pod"));
    }

    #[test]
    fn what_a_file_cannot_say_is_named() {
        let metadata = json!({"name": "web", "uid": "u7", "creationTimestamp": null});
        let spec = json!({"containers": [{"name": "c", "image": "i"}]});
        let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": {}});
        let (pod, ignored) = read(object, "n1").unwrap();
        assert_eq!((pod.metadata.uid, ignored), (None, vec!["ignored field \"metadata.uid\"".to_owned()]));
    }
}
