//! Lets the proxy read the Secrets that Ingresses and Gateways name, and no others: in each namespace a Role lists them by name. So the proxy
//! gets and watches them one by one; a list of all is refused to it. A Secret that holds something else, such as a token, is left out
//! even if an Ingress names it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_api::gateway::spec::GatewaySpec;

use super::{COMPONENT, NAME, NAMESPACE, ROLE, is_served};
use crate::action::{Action, EventType, Outcome};
use crate::controller::{Controller, Key};
use crate::gateway;
use crate::resource::{ObjectRef, Resource};
use crate::world::{Entry, IngressFacts, Transition, World};

const GROUP: &str = "rbac.authorization.k8s.io";

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let key =
        |namespace: &str| Key::new(Controller::IngressSecrets, ObjectRef::cluster(Resource::NAMESPACES, namespace));
    let object = change.object;
    match object.resource {
        Resource::INGRESSES if change.before.and_then(facts) != change.after.and_then(facts) => {
            keys.insert(key(&object.namespace));
        }
        Resource::INGRESS_CLASSES => {
            keys.extend(world.all(Resource::INGRESSES).map(|ingress| key(&ingress.reference.namespace)));
        }
        Resource::GATEWAYS if gateway::asks_otherwise(change) => {
            keys.extend(change.sides().flat_map(namespaces).map(key))
        }
        Resource::GATEWAY_CLASSES if gateway::asks_otherwise(change) => {
            keys.extend(world.all(Resource::GATEWAYS).flat_map(namespaces).map(key));
        }
        Resource::SECRETS if world.get(&ObjectRef::new(Resource::ROLES, &object.namespace, ROLE)).is_some() => {
            keys.insert(key(&object.namespace));
        }
        // Without a Role, every Secret that is named there is unsuitable, or none is named.
        Resource::SECRETS if is_named(world, object) => {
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

/// The namespaces from which a Gateway wants to have certificates.
fn namespaces(gateway: &Entry) -> impl Iterator<Item = &str> {
    let named = gateway.facts.gateway().into_iter().flat_map(GatewaySpec::certificates);
    named.map(|named| named.namespace_or(&gateway.reference.namespace))
}

fn facts(ingress: &Entry) -> Option<&IngressFacts> {
    ingress.facts.ingress()
}

fn is_named(world: &World, secret: &ObjectRef) -> bool {
    let mut ingresses = world.in_namespace(Resource::INGRESSES, &secret.namespace).filter_map(facts);
    world.naming(secret).next().is_some() || ingresses.any(|facts| facts.secrets.contains(&*secret.name))
}

/// Why the proxy may not read a Secret. One that is missing is allowed, so that the proxy gets it as soon as it is created.
fn unsuitable(world: &World, namespace: &str, name: &str, is_for_passwords: bool) -> Option<&'static str> {
    let secret = world.get(&ObjectRef::new(Resource::SECRETS, namespace, name))?.object.to_value();
    match secret["type"].as_str().unwrap_or("Opaque") {
        "Opaque" if is_for_passwords || secret["data"].get("tls.key").is_some() => None,
        "Opaque" => Some("it has no tls.key"),
        _ if is_for_passwords => Some("passwords must be in a Secret of type Opaque"),
        "kubernetes.io/tls" => None,
        _ => Some("a certificate must be in a Secret of type kubernetes.io/tls or Opaque"),
    }
}

pub(crate) fn reconcile(world: &World, namespace: &ObjectRef) -> Outcome {
    let mut secrets = gateway::certificates(world, &namespace.name);
    secrets.retain(|name| unsuitable(world, &namespace.name, name, false).is_none());
    let mut warnings = Vec::new();
    let ingresses = world.in_namespace(Resource::INGRESSES, &namespace.name);
    for ingress in ingresses.filter(|ingress| is_served(world, ingress)) {
        let Some(facts) = facts(ingress) else { continue };
        for name in &facts.secrets {
            let Some(why) = unsuitable(world, &namespace.name, name, facts.passwords.as_ref() == Some(name)) else {
                secrets.insert(name.as_str());
                continue;
            };
            let message = format!("The proxy is not allowed to read Secret {name}: {why}");
            warnings.push(Action::Emit(ingress.event(COMPONENT, EventType::Warning, "UnsuitableSecret", message)));
        }
    }
    let mut outcome = allow(world, namespace, &secrets);
    outcome.actions.extend(warnings);
    outcome
}

/// Lets the proxy read exactly these Secrets of the namespace.
fn allow(world: &World, namespace: &ObjectRef, secrets: &BTreeSet<&str>) -> Outcome {
    let [role, binding] =
        [Resource::ROLES, Resource::ROLE_BINDINGS].map(|resource| ObjectRef::new(resource, &namespace.name, ROLE));
    if secrets.is_empty() {
        return Outcome::of([role, binding].iter().filter_map(|object| remove(world.get(object)?)).collect());
    }
    let verbs = ["get", "list", "watch"];
    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": secrets, "verbs": verbs});
    let proxy = json!({"kind": "ServiceAccount", "name": NAME, "namespace": NAMESPACE});
    let metadata = json!({"name": ROLE, "namespace": &*namespace.name});
    let version = format!("{GROUP}/v1");
    let wanted_role = json!({"apiVersion": version, "kind": "Role", "metadata": metadata, "rules": [rule]});
    let wanted_binding = json!({
        "apiVersion": version, "kind": "RoleBinding", "metadata": metadata, "subjects": [proxy],
        "roleRef": {"apiGroup": GROUP, "kind": "Role", "name": ROLE},
    });
    // Nobody may bind a role that is not there.
    let steps = [settle(world, &role, wanted_role, "rules"), settle(world, &binding, wanted_binding, "subjects")];
    let steps: Vec<Action> = steps.into_iter().flatten().collect();
    Outcome::of(if steps.is_empty() { steps } else { vec![Action::InOrder(steps)] })
}

fn remove(entry: &Entry) -> Option<Action> {
    let delete = Action::Delete { target: entry.anyhow(), grace_seconds: None, propagation: None };
    (!entry.is_deleting()).then_some(delete)
}

/// Makes an object, or gives it back its `field`.
fn settle(world: &World, object: &ObjectRef, wanted: Value, field: &str) -> Option<Action> {
    let Some(entry) = world.get(object) else {
        let namespace = object.namespace.to_string();
        return Some(Action::Create { resource: object.resource, namespace, object: wanted });
    };
    let differs = entry.object.to_value()[field] != wanted[field] && !entry.is_deleting();
    let patch = json!({field: wanted[field]});
    differs.then(|| Action::Patch { target: entry.exactly(), status: false, patch })
}
