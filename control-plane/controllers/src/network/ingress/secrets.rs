//! Lets the proxy read only the Secrets that Ingresses and Gateways refer to: a Role in each namespace lists them by
//! name. The proxy therefore gets and watches them individually, and may not list all Secrets. A Secret that holds
//! something else, such as a token, is excluded even if an Ingress refers to it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_gateway::spec::GatewaySpec;

use super::{COMPONENT, NAME, NAMESPACE, ROLE, is_served};
use crate::action::{Action, EventType, Outcome};
use crate::key::{Controller, Key};
use crate::network::gateway_lookup;
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, IngressInfo, Transition};

const GROUP: &str = "rbac.authorization.k8s.io";

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key =
        |namespace: &str| Key::new(Controller::IngressSecrets, ObjectRef::cluster(Resource::NAMESPACES, namespace));
    let object = change.object;
    match object.resource {
        Resource::INGRESSES if change.before.and_then(info) != change.after.and_then(info) => {
            keys.insert(key(&object.namespace));
        }
        Resource::INGRESS_CLASSES => {
            keys.extend(state.all(Resource::INGRESSES).map(|ingress| key(&ingress.reference.namespace)));
        }
        Resource::GATEWAYS if change.spec_changed() => keys.extend(change.sides().flat_map(namespaces).map(key)),
        Resource::GATEWAY_CLASSES if change.spec_changed() => {
            keys.extend(state.all(Resource::GATEWAYS).flat_map(namespaces).map(key));
        }
        Resource::SECRETS if state.get(&ObjectRef::new(Resource::ROLES, &object.namespace, ROLE)).is_some() => {
            keys.insert(key(&object.namespace));
        }
        // Without a Role, the namespace has no referenced Secrets, or all of them are unsuitable.
        Resource::SECRETS if is_referenced(state, object) => {
            keys.insert(key(&object.namespace));
        }
        Resource::REFERENCE_GRANTS => {
            keys.insert(key(&object.namespace));
        }
        Resource::ROLES | Resource::ROLE_BINDINGS if &*object.name == ROLE => {
            keys.insert(key(&object.namespace));
        }
        _ => {}
    }
}

/// Returns the namespaces of the certificates that a Gateway refers to.
fn namespaces(gateway: &Entry) -> impl Iterator<Item = &str> {
    let references = gateway.facts.gateway().into_iter().flat_map(GatewaySpec::certificates);
    references.map(|references| references.namespace_or(&gateway.reference.namespace))
}

fn info(ingress: &Entry) -> Option<&IngressInfo> {
    ingress.facts.ingress()
}

fn is_referenced(state: &ClusterState, secret: &ObjectRef) -> bool {
    let mut ingresses = state.in_namespace(Resource::INGRESSES, &secret.namespace).filter_map(info);
    state.referrers(secret).next().is_some() || ingresses.any(|info| info.secrets.contains(&*secret.name))
}

/// Returns the reason why the proxy may not read a Secret, if any. A missing Secret is allowed, so that the proxy gets
/// it as soon as it is created.
fn unsuitable(state: &ClusterState, namespace: &str, name: &str, is_for_passwords: bool) -> Option<&'static str> {
    let secret = state.get(&ObjectRef::new(Resource::SECRETS, namespace, name))?.object.to_value();
    match secret["type"].as_str().unwrap_or("Opaque") {
        "Opaque" if is_for_passwords || secret["data"].get("tls.key").is_some() => None,
        "Opaque" => Some("it has no tls.key"),
        _ if is_for_passwords => Some("passwords must be in a Secret of type Opaque"),
        "kubernetes.io/tls" => None,
        _ => Some("a certificate must be in a Secret of type kubernetes.io/tls or Opaque"),
    }
}

pub(crate) fn reconcile(state: &ClusterState, namespace: &ObjectRef) -> Outcome {
    let mut secrets = gateway_lookup::certificates(state, &namespace.name);
    secrets.retain(|name| unsuitable(state, &namespace.name, name, false).is_none());
    let mut warnings = Vec::new();
    let ingresses = state.in_namespace(Resource::INGRESSES, &namespace.name);
    for ingress in ingresses.filter(|ingress| is_served(state, ingress)) {
        let Some(info) = info(ingress) else { continue };
        for name in &info.secrets {
            let Some(reason) = unsuitable(state, &namespace.name, name, info.passwords.as_ref() == Some(name)) else {
                secrets.insert(name.as_str());
                continue;
            };
            let message = format!("The proxy is not allowed to read Secret {name}: {reason}");
            warnings.push(Action::Emit(ingress.event(COMPONENT, EventType::Warning, "UnsuitableSecret", message)));
        }
    }
    let mut outcome = allow(state, namespace, &secrets);
    outcome.actions.extend(warnings);
    outcome
}

/// Lets the proxy read exactly these Secrets of the namespace.
fn allow(state: &ClusterState, namespace: &ObjectRef, secrets: &BTreeSet<&str>) -> Outcome {
    let [role, binding] =
        [Resource::ROLES, Resource::ROLE_BINDINGS].map(|resource| ObjectRef::new(resource, &namespace.name, ROLE));
    if secrets.is_empty() {
        return Outcome::of([role, binding].iter().filter_map(|object| remove(state.get(object)?)).collect());
    }
    let verbs = ["get", "list", "watch"];
    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": secrets, "verbs": verbs});
    let proxy = json!({"kind": "ServiceAccount", "name": NAME, "namespace": NAMESPACE});
    let metadata = json!({"name": ROLE, "namespace": &*namespace.name});
    let version = format!("{GROUP}/v1");
    let desired_role = json!({"apiVersion": version, "kind": "Role", "metadata": metadata, "rules": [rule]});
    let desired_binding = json!({
        "apiVersion": version, "kind": "RoleBinding", "metadata": metadata, "subjects": [proxy],
        "roleRef": {"apiGroup": GROUP, "kind": "Role", "name": ROLE},
    });
    // The Role comes first: a binding to a missing role is rejected.
    let steps = [ensure(state, &role, desired_role, "rules"), ensure(state, &binding, desired_binding, "subjects")];
    let steps: Vec<Action> = steps.into_iter().flatten().collect();
    Outcome::of(if steps.is_empty() { steps } else { vec![Action::InOrder(steps)] })
}

fn remove(entry: &Entry) -> Option<Action> {
    let delete = Action::Delete { target: entry.uid_target(), grace_seconds: None, propagation: None };
    (!entry.is_deleting()).then_some(delete)
}

/// Creates the object, or restores its `field`.
fn ensure(state: &ClusterState, object: &ObjectRef, desired: Value, field: &str) -> Option<Action> {
    let Some(entry) = state.get(object) else {
        let namespace = object.namespace.to_string();
        return Some(Action::Create { resource: object.resource, namespace, object: desired });
    };
    let differs = entry.object.to_value()[field] != desired[field] && !entry.is_deleting();
    let patch = json!({field: desired[field]});
    differs.then(|| Action::Patch { target: entry.exact_target(), status: false, patch })
}
