//! Ensures that a pod runs as an existing ServiceAccount: the one it names, or the namespace's `default`. Unless the
//! pod or the account disables automounting, the token, the cluster CA and the namespace name are mounted into every
//! container at the standard path.
//!
//! A mirror pod has no account. It must not reference other objects, because a node may read whatever its pods
//! reference.

use std::sync::Arc;

use serde_json::{Map, Value, json};
use xebec_kinds::kinds::SERVICE_ACCOUNT;
use xebec_model::pod::mirror::is_mirror;
use xebec_model::pod::{decode_spec, references};
use xebec_model::{Status, Subresource, value};

use super::mountable_secrets;
use crate::admission::{Admission, AdmissionRequest};
use crate::authn::service_account::request::POD_DEFAULT_TOKEN_SECONDS;
use crate::cache::Cache;
use crate::request::Target;

/// The path at which Kubernetes clients expect the credentials.
const MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The name prefix of the token volume.
const VOLUME_NAME_PREFIX: &str = "kube-api-access-";
/// The ConfigMap in every namespace that holds the cluster CA.
const ROOT_CA: &str = "kube-root-ca.crt";

/// The `ServiceAccount` admission plugin.
pub struct ServiceAccount {
    cache: Arc<Cache>,
}

impl ServiceAccount {
    /// Looks up ServiceAccounts in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }
}

impl Admission for ServiceAccount {
    fn name(&self) -> &'static str {
        "ServiceAccount"
    }

    /// Waits for the account, because a new namespace gets its `default` account with a short delay.
    fn awaits(&self, request: &AdmissionRequest<'_>) -> Option<Target> {
        let name = has_account(request).then(|| account_name(request.object))?;
        Some(Target::new(&SERVICE_ACCOUNT, request.namespace, &name))
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        if !has_account(request) {
            return Ok(());
        }
        let (name, namespace) = (account_name(request.object), request.namespace.unwrap_or_default());
        let Some(account) = self.cache.get(&SERVICE_ACCOUNT, Some(namespace), &name) else {
            let reason =
                format!("error looking up service account {namespace}/{name}: serviceaccount \"{name}\" not found");
            return Err(Status::forbidden(request.kind, request.name, reason));
        };
        let volume_name = request.generate_name(VOLUME_NAME_PREFIX);
        apply_account(request.object, &name, &account.to_value(), &volume_name);
        Ok(())
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let adds_ephemeral_container =
            request.is("pods") && request.subresource == Some(Subresource::EphemeralContainers);
        if !request.creates("pods") && !adds_ephemeral_container {
            return Ok(());
        }
        if is_mirror(request.object) { validate_mirror_pod(request) } else { self.check_secrets(request) }
    }
}

impl ServiceAccount {
    fn check_secrets(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let name = account_name(request.object);
        let account = self.cache.get(&SERVICE_ACCOUNT, request.namespace, &name);
        let unlisted =
            account.and_then(|account| mountable_secrets::unlisted(request.object, request.old, &account.to_value()));
        let Some(secret) = unlisted else { return Ok(()) };
        let reason = format!("secret \"{secret}\" is not allowed, since service account {name} does not reference it");
        Err(Status::forbidden(request.kind, request.name, reason))
    }
}

fn validate_mirror_pod(request: &AdmissionRequest<'_>) -> Result<(), Status> {
    let spec = decode_spec(&request.object["spec"]);
    let spec = spec.map_err(|error| Status::bad_request(error.to_string()))?;
    let found = references::of(request.name, &spec).first().map(|reference| reference.to.plural());
    let devices = spec.resource_claims.iter().flatten().next().map(|_| "resourceclaims");
    found.or(devices).map_or(Ok(()), |plural| {
        Err(Status::forbidden(request.kind, request.name, format!("a mirror pod may not reference {plural}")))
    })
}

fn has_account(request: &AdmissionRequest<'_>) -> bool {
    request.creates("pods") && !is_mirror(request.object)
}

fn account_name(pod: &Value) -> String {
    let named = value::text(pod, "/spec/serviceAccountName").or_else(|| value::text(pod, "/spec/serviceAccount"));
    named.unwrap_or("default").to_owned()
}

/// Sets the pod's account, default image pull secrets and token mount.
fn apply_account(pod: &mut Value, name: &str, account: &Value, volume_name: &str) {
    let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut) else { return };
    spec.insert("serviceAccountName".into(), json!(name));
    spec.insert("serviceAccount".into(), json!(name));
    let has_pull_secrets = spec.get("imagePullSecrets").and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    if let (false, Some(secrets)) = (has_pull_secrets, account.get("imagePullSecrets")) {
        spec.insert("imagePullSecrets".into(), secrets.clone());
    }
    let as_bool = |field: Option<&Value>| field.and_then(Value::as_bool);
    let automount = as_bool(spec.get("automountServiceAccountToken"))
        .or_else(|| as_bool(account.get("automountServiceAccountToken")))
        .unwrap_or(true);
    if automount {
        mount(spec, volume_name);
    }
}

/// Mounts the token volume in every container that has no mount at that path, and adds the volume if any container uses
/// it. An existing token volume, as in a copied pod, is reused.
fn mount(spec: &mut Map<String, Value>, new_name: &str) {
    let existing = spec.get("volumes").and_then(Value::as_array).into_iter().flatten();
    let mut names = existing.filter_map(|volume| value::text(volume, "/name"));
    let existing = names.find(|name| name.starts_with(VOLUME_NAME_PREFIX)).map(str::to_owned);
    let name = existing.clone().unwrap_or_else(|| new_name.to_owned());
    let mut mounted = false;
    for list in ["initContainers", "containers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for container in containers {
            mounted |= mount_in(container, &name);
        }
    }
    if mounted && existing.is_none() {
        let volumes = spec.entry("volumes").or_insert_with(|| json!([]));
        volumes.as_array_mut().into_iter().for_each(|volumes| volumes.push(volume(&name)));
    }
}

fn mount_in(container: &mut Value, volume: &str) -> bool {
    let Some(container) = container.as_object_mut() else { return false };
    let mounts = container.entry("volumeMounts").or_insert_with(|| json!([]));
    let Some(mounts) = mounts.as_array_mut() else { return false };
    if mounts.iter().any(|mount| value::text(mount, "/mountPath") == Some(MOUNT_PATH)) {
        return false;
    }
    mounts.push(json!({"name": volume, "readOnly": true, "mountPath": MOUNT_PATH}));
    true
}

fn volume(name: &str) -> Value {
    let namespace = json!({"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}});
    let sources = json!([
        {"serviceAccountToken": {"expirationSeconds": POD_DEFAULT_TOKEN_SECONDS, "path": "token"}},
        {"configMap": {"name": ROOT_CA, "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [namespace]}},
    ]);
    json!({"name": name, "projected": {"defaultMode": 0o644, "sources": sources}})
}

#[cfg(test)]
mod tests {
    use xebec_model::pod_resources::containers_in;

    use super::*;

    fn check(mut pod: Value, account: Value, expect_mounts: &[usize], expect_volumes: usize) -> Value {
        apply_account(&mut pod, "till", &account, "kube-api-access-abcde");
        let mounts: Vec<usize> =
            containers_in(&pod).map(|container| value::list(container, "/volumeMounts").len()).collect();
        assert_eq!(mounts, expect_mounts, "{pod}");
        assert_eq!(value::list(&pod, "/spec/volumes").len(), expect_volumes, "{pod}");
        pod
    }

    #[test]
    fn token_is_mounted_in_every_container() {
        let pod = json!({"spec": {"containers": [{"name": "a"}, {"name": "b"}], "initContainers": [{"name": "i"}]}});
        let pod = check(pod, json!({"imagePullSecrets": [{"name": "pull"}]}), &[1, 1, 1], 1);
        assert_eq!(pod["spec"]["serviceAccount"], "till");
        assert_eq!(pod["spec"]["imagePullSecrets"], json!([{"name": "pull"}]));
        assert_eq!(pod["spec"]["volumes"][0]["projected"]["sources"][0]["serviceAccountToken"]["path"], "token");
        assert_eq!(pod["spec"]["containers"][0]["volumeMounts"][0]["name"], "kube-api-access-abcde");
    }

    #[test]
    fn pod_automount_setting_overrides_account() {
        let pod = |automount: Value| json!({"spec": {"automountServiceAccountToken": automount, "containers": [{"name": "a"}]}});
        let account = |automount: Value| json!({"automountServiceAccountToken": automount});
        check(pod(json!(false)), account(json!(true)), &[0], 0);
        check(pod(json!(true)), account(json!(false)), &[1], 1);
        check(pod(Value::Null), account(json!(false)), &[0], 0);
        check(pod(Value::Null), account(Value::Null), &[1], 1);
    }

    #[test]
    fn existing_mounts_volumes_and_pull_secrets_are_preserved() {
        let custom_mount = json!({"name": "mine", "mountPath": MOUNT_PATH});
        check(json!({"spec": {"containers": [{"name": "a", "volumeMounts": [custom_mount]}]}}), json!({}), &[1], 0);
        let copied = json!({"spec": {
            "containers": [{"name": "a"}], "volumes": [{"name": "kube-api-access-zzzzz", "projected": {}}],
            "imagePullSecrets": [{"name": "own"}],
        }});
        let copied = check(copied, json!({"imagePullSecrets": [{"name": "pull"}]}), &[1], 1);
        assert_eq!(copied["spec"]["containers"][0]["volumeMounts"][0]["name"], "kube-api-access-zzzzz");
        assert_eq!(copied["spec"]["imagePullSecrets"], json!([{"name": "own"}]));
    }
}
