//! Publishes the CA of the API server's serving certificate as a ConfigMap in every namespace, so that pods can verify
//! the server.

use std::collections::BTreeSet;

use serde_json::json;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};

const NAME: &str = "kube-root-ca.crt";
const KEY: &str = "ca.crt";

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let namespace = match change.object.resource {
        Resource::NAMESPACES if change.after.is_some() => &change.object.name,
        Resource::CONFIG_MAPS if &*change.object.name == NAME => &change.object.namespace,
        _ => return,
    };
    keys.insert(Key::new(Controller::RootCa, ObjectRef::cluster(Resource::NAMESPACES, namespace)));
}

/// Returns the keys of all namespaces.
pub(crate) fn all_keys(state: &ClusterState) -> impl Iterator<Item = Key> {
    state.all(Resource::NAMESPACES).map(|namespace| Key::new(Controller::RootCa, namespace.reference.clone()))
}

pub(crate) fn reconcile(state: &ClusterState, namespace: &ObjectRef) -> Outcome {
    let active = state.get(namespace).is_some_and(|entry| !entry.is_deleting());
    if !active {
        return Outcome::default();
    }
    let data = json!({KEY: state.settings().serving_ca});
    let Some(existing) = state.get(&ObjectRef::new(Resource::CONFIG_MAPS, &namespace.name, NAME)) else {
        let namespace = namespace.name.to_string();
        let object = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME, "namespace": namespace}, "data": data,
        });
        return Outcome::of(vec![Action::Create { resource: Resource::CONFIG_MAPS, namespace, object }]);
    };
    if existing.is_deleting() || existing.object.to_value()["data"] == data {
        return Outcome::default();
    }
    Outcome::of(vec![Action::Patch { target: existing.exact_target(), status: false, patch: json!({"data": data}) }])
}
